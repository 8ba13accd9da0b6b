/**
 * `flowmq batch create`, `seal`, `get`, `ls`, `members`, `wait` and `cancel`.
 *
 * @module
 */

import { batchMembers, coreOf, jobIdProblem, parseJobId } from "../../../client/internal.ts";
import {
  BatchFailedError,
  type BatchMember,
  type BatchStatus,
  type Client,
  FlowMQError,
  RequestTimeoutError,
} from "../../../mod.ts";
import { jobJson } from "../../../server/ports/http/common/job_json.ts";
import { withTimestamps } from "../../../server/ports/http/common/json_schema.ts";
import {
  BATCH_FAILURE_RULES,
  cancelsMembers,
  isFinished,
  parseTicket,
} from "../../../format/job_batch.ts";
import { parseLossless } from "../../../lib/text/lossless_json.ts";
import { COMMAND_BOUNDS } from "../../../lib/wire/format/limits.ts";
import { collectHeaders, priorityFlag } from "../../flags/common_arguments.ts";
import { checkMessageId, checkTicket } from "../../flags/id_arguments.ts";
import {
  choiceFlag,
  durationFlag,
  headersFlag,
  integerFlag,
  switchFlag,
  textFlag,
} from "../../flags/flags.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { formatTimestamp } from "../../messages/schedule_text.ts";
import { type CommandOutput, listOutput } from "../../terminal/command_output.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../../terminal/failures.ts";
import { formatBytes, formatCount, formatRows, oneLine } from "../../terminal/format.ts";

const COUNTS = ["total", "pending", "succeeded", "failed", "canceled", "skipped"] as const;

/** The timeout of a read that only adds to the output of a command. */
const EXTRA_READ_MS = 3_000;

const batchArgument = {
  name: "BATCH",
  help: "The batch id, such as albums/0/17, or its ticket.",
  check: checkBatch,
};

/** Returns a valid id or ticket, or throws a usage error. */
function checkBatch(batch: string): string {
  if (parseTicket(batch) !== undefined || parseJobId(batch) !== undefined) return batch;
  throw new UsageError(
    `Invalid batch id ${JSON.stringify(batch)}: expected QUEUE/PARTITION/OFFSET or QUEUE/jobs/ID`,
  );
}

function outputOf(batch: BatchStatus): CommandOutput {
  const { id, state, reason, expiresAtMs, finishedAtMs } = batch;
  const counts = COUNTS.map((name) => `${formatCount(batch[name])} ${name}`).join(", ");
  const time = finishedAtMs === undefined
    ? `expires ${formatTimestamp(expiresAtMs)}`
    : `finished ${formatTimestamp(finishedAtMs)}`;
  return {
    json: withTimestamps(batch),
    text: [`batch ${id} is ${state}${reason === undefined ? "" : `: ${reason}`}`, counts, time],
  };
}

/** The output of a seal or cancel that came after the batch had ended in another way. */
function tooLate(verb: string, batch: BatchStatus): CommandOutput {
  const { id, state } = batch;
  const keepsMembers = state !== "completed" && !cancelsMembers(batch);
  const members = keepsMembers ? "; any unfinished members keep running" : "";
  const note = `could not ${verb} batch ${id}: it has already ended (${state})${members}`;
  return { ...outputOf(batch), notes: [note], exitCode: ExitCode.refused };
}

/**
 * The batch whose completion job has this id; `undefined` if there is none, or the lookup fails.
 */
export async function batchOfJob(client: Client, id: string): Promise<BatchStatus | undefined> {
  if (parseJobId(id) === undefined) return undefined;
  try {
    return await client.batches.status(id, { timeoutMs: EXTRA_READ_MS });
  } catch (error) {
    if (error instanceof FlowMQError) return undefined;
    throw error;
  }
}

/** A note for the completion job of a running batch, and none for any other id. */
export async function completionJobLines(client: Client, id: string): Promise<string[]> {
  const batch = await batchOfJob(client, id);
  if (batch === undefined || isFinished(batch.state)) return [];
  const { state, pending, total } = batch;
  return [
    `this is the completion job of batch ${id}, which is ${state}, with ${formatCount(pending)} ` +
    `of ${formatCount(total)} members pending. It runs when the batch completes. ` +
    "To stop the batch, use flowmq batch cancel",
  ];
}

const batchCreate = clusterCommand({
  name: "batch create",
  summary: "Create a job batch, whose completion job runs when its members have succeeded",
  synonyms: ["batch add", "batch new"],
  description: [
    "Prints the ticket of the batch. Add members with flowmq pub --join TICKET, and then run " +
    "flowmq batch seal. The ticket is a secret: it ends with the batch id, which is not.",
    "The completion job runs once. If the batch fails, expires or is canceled, the job is " +
    "dead-lettered instead. Its id is the batch id.",
    "With --unique, a script can be rerun after a crash. An open batch with that key is replaced: " +
    "its members are canceled, and its completion job never runs. If the batch with that key is " +
    "sealed or has finished, no batch is created and no ticket is printed.",
  ],
  positionals: [
    { name: "QUEUE", help: "The queue of the completion job. It is created if it does not exist." },
    { name: "BODY", help: "The body of the completion job.", optional: true },
  ],
  flags: {
    header: headersFlag({ short: "H", help: "A header of the completion job." }),
    priority: priorityFlag,
    jobId: textFlag({
      help: "The custom id of the completion job, which then names the batch too.",
    }),
    unique: textFlag({ help: "Deduplication key: keep one batch with this key in the queue." }),
    onFailure: choiceFlag(BATCH_FAILURE_RULES, {
      help: "Whether a failed member fails the batch, also cancels the others, or is only counted.",
      defaultText: "fail",
    }),
    expiresIn: durationFlag({
      help: "Expire the batch if it has not finished after this long. Its members keep running.",
      defaultText: "7d",
      minimumMs: 1,
      maximumMs: COMMAND_BOUNDS.batchExpiryMsMax,
    }),
  },
  examples: {
    "flowmq batch create albums album-7": "Create a batch, and print its ticket.",
    "flowmq batch create albums album-7 --on-failure cancel --expires-in 1h":
      "Stop at the first failure, and give up after an hour.",
  },

  async answer({ flags, positionals: [queue, body] }, withCluster) {
    const { header, priority, jobId, unique, onFailure, expiresIn: expiresInMs } = flags;
    const idProblem = jobId === undefined ? undefined : jobIdProblem(jobId);
    if (idProblem !== undefined) throw new UsageError(`--job-id is an ${idProblem}`);
    const headers = collectHeaders(header);
    const completion = { queue: queue!, body, headers, priority, jobId };
    const batch = await withCluster((client) =>
      client.batches.create({ completion, unique, onFailure, expiresInMs })
    );
    const { id, duplicate } = batch;
    if (duplicate) {
      const note = `batch ${id} has this key, and is sealed or has finished: created nothing`;
      return { json: { id, duplicate }, text: [], textNotes: [note] };
    }
    const { ticket } = batch;
    return { json: { id, ticket }, text: ticket, textNotes: [`created batch ${id}`] };
  },
});

const batchSeal = clusterCommand({
  name: "batch seal",
  summary: "Declare that all members of a batch are published",
  synonyms: ["batch close"],
  description: [
    "The batch ends when this many members, and all jobs that they add, have finished. With " +
    "too low a count, it can complete early. With too high a count, it expires.",
    "If the batch has already ended early, the exit code is 5.",
  ],
  positionals: [{ name: "TICKET", help: "The output of flowmq batch create." }],
  flags: {
    count: integerFlag({
      help: "Required: the number of members that were published, including duplicates.",
      minimum: 0,
    }),
  },
  examples: { "flowmq batch seal TICKET --count 500": "Complete after 500 members." },

  async answer({ flags: { count }, positionals: [ticket] }, withCluster) {
    checkTicket(ticket!);
    if (count === undefined) throw new UsageError("--count is required: the number of members");
    const status = await withCluster((client) => client.batches.open(ticket!).seal({ count }));
    // The exit code must not depend on whether the last member finishes before the seal.
    const { state, pending } = status;
    const hasRunOut = state === "failed" && pending === 0 && !cancelsMembers(status);
    const isSealed = state === "sealed" || state === "completed" || hasRunOut;
    return isSealed ? outputOf(status) : tooLate("seal", status);
  },
});

const batchGet = clusterCommand({
  name: "batch get",
  summary: "Show the state and counts of a batch",
  synonyms: ["batch info", "batch status"],
  description: [
    "The state is open, sealed, completed, failed, canceled, expired, removed or replaced.",
  ],
  positionals: [batchArgument],
  examples: { "flowmq batch get albums/0/17": "Show the progress of a batch." },

  async run({ positionals: [id] }, client) {
    return outputOf(await client.batches.status(id!));
  },
});

const batchLs = clusterCommand({
  name: "batch ls",
  summary: "List the batches of a completion queue",
  synonyms: ["batch list"],
  description: ["A batch is listed until 7 days after its completion job has ended."],
  positionals: [{ name: "QUEUE", help: "The queue of their completion jobs." }],
  flags: { unfinished: switchFlag({ help: "List only open and sealed batches." }) },
  examples: { "flowmq batch ls albums --unfinished": "List the running batches." },

  async run({ flags: { unfinished }, positionals: [queue] }, client, { stdout }) {
    const batches = await client.batches.list(queue!, { unfinished });
    const rows = batches.map((batch) => ({
      id: oneLine(batch.id, 300),
      state: batch.state,
      ...Object.fromEntries(COUNTS.map((name) => [name, batch[name]])),
      created: formatTimestamp(batch.createdAtMs),
    }));
    const none = `queue ${queue} has no ${unfinished ? "unfinished " : ""}batches`;
    return listOutput(withTimestamps(batches), formatRows(rows, stdout.paint), none);
  },
});

const batchMembersCommand = clusterCommand({
  name: "batch members",
  summary: "List the members of a batch, with their results and errors",
  synonyms: ["batch jobs", "batch results"],
  description: [
    "Prints one line per member: its id, its state, its result or last error, and its custom id, separated by " +
    "tabs. With --json, each line is an object, as in flowmq job get. The state is unrecorded if " +
    "the record of a finished member has expired.",
  ],
  positionals: [batchArgument],
  flags: {
    queue: textFlag({ help: "List only the members in this queue." }),
    after: textFlag({ help: "Continue after the member with this id." }),
    limit: integerFlag({ help: "List at most this many members.", minimum: 1 }),
  },
  examples: { "flowmq batch members albums/0/17 --json": "Print the status of each member." },

  async answer({ flags: { json, queue, after, limit }, positionals: [id] }, withCluster, terminal) {
    const { stdout, interrupted: signal } = terminal;
    const options = { queue, after: after && checkMessageId(after), limit, signal };
    const encoder = new TextEncoder();
    await withCluster(async (client) => {
      for await (const member of batchMembers(coreOf(client), id!, options, parseLossless)) {
        const line = json ? JSON.stringify(jobJson(member)) : memberLine(member);
        // Unlike `line()`, this waits for a slow reader.
        await stdout.write(encoder.encode(`${line}\n`));
      }
    });
    return ExitCode.ok;
  },
});

function memberLine({ id, jobId = "", state, result, error }: BatchMember): string {
  const detail = state === "completed" ? result : error;
  const shown = detail instanceof Uint8Array
    ? `${formatBytes(detail.length)} of binary data`
    : JSON.stringify(detail) ?? "";
  return [oneLine(id, 300), state, oneLine(shown, Infinity), oneLine(jobId, 500)].join("\t")
    .trimEnd();
}

const batchWait = clusterCommand({
  name: "batch wait",
  summary: "Wait until a batch has finished",
  description: [
    "Exits with 0 if the batch completed without a failed or canceled member, and otherwise with " +
    "1. It waits through outages, and does not wait for the completion job.",
  ],
  positionals: [batchArgument],
  flags: {
    maxWait: durationFlag({
      help: "Give up after this long, with exit code 8. The batch is not canceled.",
      minimumMs: 1,
      maximumMs: 86_400_000,
    }),
  },
  examples: { "flowmq batch wait albums/0/17": "Wait, and print the final counts." },

  async run({ flags: { maxWait }, positionals: [id] }, client, { interrupted: signal }) {
    const status = await client.batches.wait(id!, { signal, timeoutMs: maxWait })
      .catch(async (error) => {
        if (error instanceof BatchFailedError && isFinished(error.batch.state)) return error.batch;
        if (!(error instanceof RequestTimeoutError)) throw error;
        // In an outage this fails too, which has another exit code.
        const last = await client.batches.status(id!, { signal, timeoutMs: EXTRA_READ_MS });
        if (isFinished(last.state)) return last;
        const message = `Batch ${last.id} is still ${last.state}, with ${
          formatCount(last.pending)
        } pending`;
        throw new CommandError(message, ExitCode.nothingCame);
      });
    const isSuccess = status.state === "completed" && status.failed + status.canceled === 0;
    return { ...outputOf(status), exitCode: isSuccess ? ExitCode.ok : ExitCode.failed };
  },
});

const batchCancel = clusterCommand({
  name: "batch cancel",
  summary: "Cancel a batch and its waiting and running members",
  synonyms: ["batch stop", "batch abort"],
  description: [
    "The completion job is dead-lettered. If the batch has already ended in another way, the " +
    "exit code is 5.",
  ],
  positionals: [batchArgument],
  examples: { "flowmq batch cancel albums/0/17": "Cancel a batch." },

  async run({ positionals: [id] }, client) {
    const status = await client.batches.cancel(id!);
    return status.state === "canceled" ? outputOf(status) : tooLate("cancel", status);
  },
});

export const batchCommands = [
  batchCreate,
  batchSeal,
  batchGet,
  batchLs,
  batchMembersCommand,
  batchWait,
  batchCancel,
];
