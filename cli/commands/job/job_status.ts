/**
 * `flowmq job get` and `flowmq job wait`.
 *
 * @module
 */

import { coreOf, failureOf, finishedJob, jobStatus, jobTarget } from "../../../client/internal.ts";
import { jobJson } from "../../../server/ports/http/common/job_json.ts";
import { describeAttemptError } from "../../../lib/text/attempt_errors.ts";
import { type JobStatus, parseMessageId, RequestTimeoutError } from "../../../mod.ts";
import { parseLossless } from "../../../lib/text/lossless_json.ts";
import { jobIdArgument } from "../../flags/common_arguments.ts";
import { checkJobId } from "../../flags/id_arguments.ts";
import { durationFlag, switchFlag, textFlag } from "../../flags/flags.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { describeBlock } from "../../messages/message_report.ts";
import type { Paint } from "../../terminal/terminal.ts";
import { completionJobLines } from "../queue/batch.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { CommandError } from "../../terminal/failures.ts";
import {
  formatBytes,
  formatCount,
  formatRows,
  formatTable,
  oneLine,
} from "../../terminal/format.ts";

const encoder = new TextEncoder();

export const jobGet = clusterCommand({
  name: "job get",
  summary: "Show the state, progress and result of a job",
  synonyms: ["job show", "job status", "job info"],
  description: [
    "The id keeps working after the job is dead-lettered and redriven. If the job was never published, " +
    "or its record has expired, the exit code is 4.",
    "A delayed job that waits for another attempt is shown as retrying; with --json, its state " +
    "is delayed. With the permission consume, the command also shows the job's checkpoint, what " +
    "blocks it and, if the queue has a --history, its attempts.",
  ],
  positionals: [{ ...jobIdArgument, check: checkJobId }],
  examples: { "flowmq job get videos/0/17": "Show the status of a job." },

  async run({ positionals: [id] }, client, { stdout: { paint } }) {
    const job = await jobStatus(coreOf(client), jobTarget(id!), { details: true }, parseLossless);
    const facts = formatTable(["job", id!], detailRows(job), paint.bold);
    return {
      json: jobJson(job),
      text: [...facts, ...attemptTable(job, paint)],
      notes: job.state === "delayed" ? await completionJobLines(client, id!) : [],
    };
  },
});

export const jobWait = clusterCommand({
  name: "job wait",
  summary: "Wait until a job has finished, and print its result",
  synonyms: ["job result", "job await"],
  description: [
    "The command keeps waiting through failovers and " +
    "outages. If the job failed or was canceled, the exit code is 1. With --json, it prints the " +
    "final status in either case.",
  ],
  positionals: [{ ...jobIdArgument, check: checkJobId }],
  flags: {
    maxWait: durationFlag({
      help: "Give up after this long, with exit code 8. The job is not canceled.",
      minimumMs: 1,
      maximumMs: 86_400_000,
    }),
    newerThan: textFlag({
      valueName: "ID",
      help: "Wait for a later job with the custom id than the one with this message id.",
    }),
    raw: switchFlag({ help: "Print the result without a final newline." }),
  },
  examples: {
    "flowmq job wait videos/0/17 --max-wait 10m": "Wait up to ten minutes for the result.",
    "flowmq job wait thumbnails/0/3 --raw > small.png": "Save a binary result.",
  },

  async answer({ flags, positionals: [id] }, withCluster, { stdout, interrupted: signal }) {
    const { json, raw, maxWait: timeoutMs, newerThan } = flags;
    const options = { signal, timeoutMs, newerThan };
    const job = await withCluster(async (client) => {
      try {
        return await finishedJob(coreOf(client), jobTarget(id!), options, parseLossless);
      } catch (error) {
        if (signal.aborted) return undefined;
        // A timeout with a cause is an outage.
        if (!(error instanceof RequestTimeoutError) || error.cause !== undefined) throw error;
        throw new CommandError(error.message, ExitCode.nothingCame);
      }
    });
    if (job === undefined) return ExitCode.interrupted;
    if (json) stdout.line(JSON.stringify(jobJson(job)));
    const failure = failureOf(job);
    if (failure !== undefined) throw new CommandError(failure.message, ExitCode.failed);
    if (json || job.result === undefined) return ExitCode.ok;
    const { result } = job;
    const body = result instanceof Uint8Array
      ? result
      : encoder.encode(typeof result === "string" ? result : JSON.stringify(result));
    await stdout.write(body);
    if (!raw && body.at(-1) !== 10) await stdout.write(Uint8Array.of(10));
    return ExitCode.ok;
  },
});

function dateOf(ms: number | undefined): string | undefined {
  return ms ? new Date(ms).toISOString() : undefined;
}

function attemptTable({ attemptHistory = [] }: JobStatus, paint: Paint): string[] {
  const rows = attemptHistory.map(({ attempt, startedAtMs, outcome, error }) => ({
    attempt: formatCount(attempt),
    started: dateOf(startedAtMs) ?? "-",
    outcome,
    error: describeAttemptError(error) ?? oneLine(error ?? "-", 200),
  }));
  return rows.length === 0 ? [] : ["", ...formatRows(rows, paint)];
}

function detailRows(job: JobStatus): string[][] {
  const { id, state, reason, messageId, attempts, error, progress, result } = job;
  const shown = state === "delayed" && attempts > 0 ? "retrying" : state;
  const block = job.block === undefined ? "" : `, ${describeBlock(job.block, Date.now())}`;
  const rows = {
    state: reason === undefined ? shown + block : `${shown} (${reason})`,
    [parseMessageId(id) ? "redriven as" : "message"]: messageId === id ? undefined : messageId,
    "custom id": job.jobId === id ? undefined : job.jobId,
    "replaced by": job.replacedBy,
    attempts: formatCount(attempts),
    "last error": describeAttemptError(error) ?? JSON.stringify(error),
    progress: JSON.stringify(progress),
    checkpoint: JSON.stringify(job.checkpoint),
    due: dateOf(job.dueAtMs),
    started: dateOf(job.startedAtMs),
    finished: dateOf(job.finishedAtMs),
    result: result instanceof Uint8Array
      ? `${formatBytes(result.length)} of binary data`
      : JSON.stringify(result),
    "result error": JSON.stringify(job.resultError),
  };
  return Object.entries(rows).flatMap(([name, value]) => value ? [[name, value]] : []);
}
