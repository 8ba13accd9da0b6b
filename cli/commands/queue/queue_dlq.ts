/**
 * `flowmq queue dlq ls`, `redrive` and `purge`: manage the dead letters of a queue.
 *
 * @module
 */

import { parseJobId } from "../../../client/basics.ts";
import { customIdOf } from "../../../format/job_record.ts";
import { hasSizeLimit } from "../../../format/settings.ts";
import {
  type Client,
  type DeadLetter,
  type IncomingMessage,
  type IncomingReport,
  type LeftDeadLetter,
  QueueNotFoundError,
  type RedriveInfo,
  type StartRedriveOptions,
} from "../../../mod.ts";
import {
  asPublished,
  coreOf,
  countDeadLetters,
  type DeadLetterCounts,
  type DeadLetterLocation,
  ignoreCodes,
  locateDeadLetters,
  peekDeadLetters,
  redriveFailure,
} from "../../../client/internal.ts";
import { deadLetterQueueOf, isDeadLetterQueue, sourceQueueOf } from "../../../format/queue_name.ts";
import {
  deadLetterInfoJson,
  deadLetterJson,
} from "../../../server/ports/http/common/json_forms.ts";
import { withTimestamps } from "../../../server/ports/http/common/json_schema.ts";
import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import { omitUndefined } from "../../../lib/runtime/omit_undefined.ts";
import { DEATH_REASONS, ErrorCode } from "../../../lib/wire/mod.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import type { CommandOutput } from "../../terminal/command_output.ts";
import { describeError } from "../../terminal/describe_error.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { UsageError } from "../../terminal/failures.ts";
import { choiceFlag, integerFlag, switchFlag, textFlag } from "../../flags/flags.ts";
import { formatCount, formatMany, oneLine, right } from "../../terminal/format.ts";
import { bodyPreview } from "../../messages/message_report.ts";
import { incomingLine } from "../../messages/queue_report.ts";
import { TableWriter } from "../../terminal/table_writer.ts";
import { shellWord } from "../../../lib/text/shell.ts";
import { describeRoute } from "../../../format/rules/dead_letter_route.ts";

export const sourceArgument = {
  name: "QUEUE",
  help: "The source queue of the dead letters.",
} as const;

const limitOnTerminal = 100;

const queueDlqLs = clusterCommand({
  name: "queue dlq ls",
  summary: "List a queue's dead letters and why they failed",
  synonyms: ["queue dlq list", "queue dlq", "dlq"],
  description: [
    "Dead letters are stored in an ordinary queue: QUEUE.dead, or the one set with " +
    "--dead-letter-queue. They are listed oldest first, and are not consumed or changed. If " +
    "QUEUE is itself the dead-letter queue of other queues, all its dead letters are listed.",
    "Dead letters that are still in transit come last, without an offset. If the dead-letter " +
    "queue is full, they wait for capacity, and a note reports that. With --json, they have " +
    "arrived: false, and obstacle if they are blocked.",
    "If a dead letter has a custom id, the table has a column for it. With --json, it is in jobId, as QUEUE/jobs/ID.",
    "With --json, each line is an object. A body that is not UTF-8 is in bodyBase64 instead.",
  ],
  positionals: [sourceArgument],
  flags: {
    limit: integerFlag({
      help: "Maximum number of dead letters to list.",
      defaultText: `all, on a terminal ${limitOnTerminal}`,
      minimum: 1,
    }),
  },
  examples: {
    "flowmq queue dlq ls mail": "List the dead letters of queue mail.",
    "flowmq queue dlq ls mail --json | jq -r .reason | sort | uniq -c": "Count them by reason.",
  },

  async run({ flags, positionals: [name] }, client, { stdout }) {
    const limit = flags.limit ?? (stdout.isTerminal ? limitOnTerminal : 2 ** 31 - 1);
    const table = new TableWriter(TITLES, stdout, stdout.paint.dim, "-");
    let shown = 0;
    const place = await locateDeadLetters(coreOf(client), name!);
    const show = (deadLetter: IncomingMessage, where: Whereabouts): void => {
      shown++;
      if (flags.json) stdout.line(JSON.stringify(deadLetterJson(deadLetter, where)));
      else table.add(rowOf(deadLetter, where, place.queue));
    };
    // Query the outbox before the dead-letter queue. A dead letter that arrives between the two
    // requests is then in both responses instead of neither.
    const inTransit = await client.queue(place.queue).incoming({ limit, diedIn: place.only });
    const expected = new Set(inTransit.messages.map(deadLetteringId));
    const arrived: Pick<DeadLetter, "death">[] = [];
    for await (const message of peekDeadLetters(coreOf(client), place, {})) {
      const deadLetter = asPublished(message);
      if (expected.has(deadLetteringId(deadLetter))) arrived.push({ death: deadLetter.death });
      show(deadLetter, { id: message.id, offset: message.offset });
      if (shown === limit) break;
    }
    const pending = stillInTransit(inTransit, arrived, limit - shown);
    if (shown + pending.count === 0) await checkSourceQueue(client, name!, place);
    for (const one of pending.messages) show(one, { arrived: false, obstacle: pending.obstacle });
    table.end();
    const more = `There may be more dead letters. Raise --limit, which is ${limit}`;
    return {
      json: [],
      text: [],
      notes: shown === limit ? [more] : [],
      textNotes: [
        shown + pending.count === 0 ? `queue ${name} has no dead letters` : undefined,
        inTransitNote(pending, place.queue),
      ],
      exitCode: pending.isIncomplete ? ExitCode.unreachable : ExitCode.ok,
    };
  },
});

const queueDlqRedrive = clusterCommand({
  name: "queue dlq redrive",
  summary: "Move dead letters back to their source queue",
  synonyms: ["queue dlq retry", "queue dlq replay", "queue redrive", "redrive"],
  description: [
    "Each message moves atomically: whatever fails, it is in exactly one of the two queues. " +
    "It keeps its body, key and headers, and starts over as a new message. A message that is " +
    "dead-lettered again during the redrive is not redriven twice.",
    "A message that cannot be moved stays in the dead-letter queue, without blocking the " +
    "others. The command reports the reasons, and exits with the code of the first: 4 if the " +
    "source queue was deleted, 5 if it is full, and 2 if it is unknown, so that --to is " +
    "needed. With --json, these messages are in left, each with id and reason. Ctrl-C " +
    "cancels the redrive.",
    "With --background, the cluster runs the redrive, which survives this command and node " +
    "failures. It waits while the target queue is full. flowmq queue dlq redrives shows its " +
    "progress, and flowmq queue dlq cancel stops it.",
  ],
  positionals: [
    sourceArgument,
    {
      name: "ID",
      help:
        "Redrive only this dead letter: its offset or message id, from flowmq queue dlq ls, or QUEUE/jobs/ID.",
      optional: true,
      repeats: true,
    },
  ],
  flags: {
    limit: integerFlag({
      help: "Maximum number to redrive, by priority and then oldest first.",
      minimum: 1,
      defaultText: "all",
    }),
    reason: choiceFlag(DEATH_REASONS, {
      help: "Redrive only messages that were dead-lettered for this reason.",
    }),
    to: textFlag({
      valueName: "QUEUE",
      help: "Redrive to this queue instead of the source queue.",
    }),
    background: switchFlag({ help: "Return immediately, and let the cluster run the redrive." }),
    rate: integerFlag({
      help: "With --background, the maximum number of messages per second.",
      minimum: 1,
      maximum: COMMAND_BOUNDS.redriveRateMax,
      defaultText: "unlimited",
    }),
  },
  examples: {
    "flowmq queue dlq redrive mail --limit 1": "Try one message first.",
    "flowmq queue dlq redrive mail": "Redrive all dead letters.",
    "flowmq queue dlq redrive mail mail/0/17 mail/0/20": "Redrive two messages.",
    "flowmq queue dlq redrive mail --reason expired": "Redrive messages whose TTL expired.",
    "flowmq queue dlq redrive mail --background --rate 100":
      "Redrive a large backlog without overloading the consumers.",
  },

  async answer(
    { flags, positionals: [name, ...deadLetters] },
    withCluster,
    { interrupted: signal, stderr },
  ) {
    const { limit, reason, to, background, rate } = flags;
    for (const deadLetter of deadLetters) checkDeadLetterId(name!, deadLetter);
    if (rate !== undefined && !background) throw new UsageError("--rate needs --background");
    return await withCluster(async (client) => {
      const note = await dropOldestWarning(client, name!, to);
      if (note !== undefined) stderr.line(note);
      const place = await locateDeadLetters(coreOf(client), name!);
      if (to === place.queue) {
        stderr.line(
          "warning: --to names the dead-letter queue itself. The messages lose their original queue and reason, " +
            "so a later redrive needs --to",
        );
      }
      const ids = deadLetters.map((deadLetter) =>
        /^\d+$/.test(deadLetter) ? `${place.queue}/0/${deadLetter}` : deadLetter
      );
      const selection = { limit, reason, ids: ids.length === 0 ? undefined : ids };
      const options = omitUndefined({ ...selection, to, ratePerSecond: rate });
      if (background) return await startRedrive(client, name!, place, options);

      const { moved, left, unlisted } = await client.queue(name!).redriveDeadLetters({
        ...options,
        signal,
      });
      if (moved === 0) await checkSourceQueue(client, name!, place);
      const failure = redriveFailure({ moved, left }, deadLetters.length > 0);
      const reasons = left.map(({ id, error }) => ({ id, reason: describeError(error).line }));
      return {
        json: { name, moved, left: left.length === 0 ? undefined : reasons, unlisted },
        text: `redrove ${formatMany(moved, "message")} of queue ${name}`,
        notes: [
          ...describeSkipped(left),
          unlisted === undefined ? undefined : `${formatMany(unlisted, "more message")} left`,
        ],
        exitCode: failure === undefined ? ExitCode.ok : describeError(failure).exitCode,
      };
    });
  },
});

const queueDlqPurge = clusterCommand({
  name: "queue dlq purge",
  summary: "Delete a queue's dead letters",
  synonyms: ["queue dlq clear", "queue dlq empty"],
  description: ["This cannot be undone, and there is no confirmation prompt."],
  positionals: [sourceArgument],
  examples: {
    "flowmq queue dlq purge mail": "Delete all dead letters of queue mail.",
  },

  async run({ positionals: [name] }, client) {
    const place = await locateDeadLetters(coreOf(client), name!);
    const purged = await client.queue(name!).purgeDeadLetters();
    const left = await countDeadLetters(coreOf(client), name!, place);
    const remaining = totalOf(left);
    if (purged + remaining === 0) await checkSourceQueue(client, name!, place);
    return {
      json: { name, purged, ...remaining > 0 && { remaining } },
      text: `purged ${formatMany(purged, "dead letter")} of queue ${name}`,
      notes: [
        remaining === 0 ? undefined : describeRemaining(name!, place, left),
        inTransitNote(left.incoming, place.queue),
      ],
      exitCode: remaining > 0
        ? ExitCode.failed
        : left.incoming.isIncomplete
        ? ExitCode.unreachable
        : ExitCode.ok,
    };
  },
});

function totalOf({ parked, incoming, stored, leased }: DeadLetterCounts): number {
  return parked + incoming.count + stored + leased;
}

function describeRemaining(
  source: string,
  { queue, only }: DeadLetterLocation,
  left: DeadLetterCounts,
): string {
  const places: [count: number, place: string][] = [
    [left.parked, `waiting in queue ${source}`],
    [left.incoming.count, "in transit"],
    [left.stored, "newly arrived"],
    [left.leased, "leased"],
  ];
  const parts = places.filter(([count]) => count > 0)
    .map(([count, place]) => `${formatCount(count)} ${place}`);
  const purgeAll = `flowmq queue purge ${shellWord(queue)}${left.leased > 0 ? " --leased" : ""}`;
  const alternative = only !== undefined
    ? `. ${purgeAll} is faster, but also deletes the dead letters of other queues`
    : left.leased > 0
    ? `, or for leased ones: ${purgeAll}`
    : "";
  return `${formatMany(totalOf(left), "dead letter")} left (${parts.join(", ")}). ` +
    `Repeat flowmq queue dlq purge ${shellWord(source)}${alternative}`;
}

/**
 * Returns a warning if a redrive target drops its oldest messages when full. A missing target is
 * ignored here, because the redrive itself reports it.
 */
async function dropOldestWarning(
  client: Client,
  name: string,
  to: string | undefined,
): Promise<string | undefined> {
  const info = await client.queue(to ?? name).info()
    .catch(ignoreCodes(ErrorCode.queueNotFound, ErrorCode.permissionDenied));
  if (info === undefined) return undefined;
  // If `name` is itself a dead-letter queue, the targets are all of its source queues.
  const targets = to === undefined && isDeadLetterQueue(name, info.settings)
    ? (await client.queues()).filter((one) => deadLetterQueueOf(one.name, one.settings) === name)
    : [info];
  const dropping = targets.find(({ settings }) =>
    settings.overflow === "dropOldest" && hasSizeLimit(settings)
  );
  return dropping &&
    `warning: queue ${dropping.name} drops its oldest messages when it is full, so this redrive can lose ` +
      "messages. To prevent that, raise its limits until the redriven messages are consumed";
}

/** Formats a redrive for `--json`. */
export function redriveJson(queue: string, redrive: RedriveInfo): object {
  return withTimestamps({ queue, ...redrive });
}

async function startRedrive(
  client: Client,
  name: string,
  place: DeadLetterLocation,
  options: StartRedriveOptions,
): Promise<CommandOutput> {
  let redrive: RedriveInfo;
  try {
    redrive = await client.queue(name).startRedrive(options);
  } catch (error) {
    // The dead-letter queue is not created until the first message is dead-lettered.
    if (!(error instanceof QueueNotFoundError) || error.queue !== place.queue) throw error;
    await checkSourceQueue(client, name, place);
    return { json: { name, total: 0 }, text: `queue ${name} has no dead letters` };
  }
  return {
    json: redriveJson(name, redrive),
    // "Up to", because the cluster applies the filters only as the redrive runs.
    text: `started a redrive of up to ${formatMany(redrive.total, "message")} of queue ${name}: ` +
      `flowmq queue dlq redrives ${name} shows the result`,
  };
}

/**
 * Validates the queue name when no dead letters were found. Otherwise a missing queue would look
 * like a queue without dead letters.
 */
export async function checkSourceQueue(
  client: Client,
  name: string,
  { queue }: DeadLetterLocation,
): Promise<void> {
  const queues = await client.queues();
  const names = new Set(queues.map((queue) => queue.name));
  const settings = queues.find((queue) => queue.name === name)?.settings;
  const route = describeRoute(settings ?? {});
  if (route !== undefined && !names.has(queue)) {
    // An AMQP dead-letter queue is an ordinary queue that discards its own dead letters.
    const [holder, which] = settings!.discardDeadLetters
      ? [name, "If it receives those of other queues"]
      : ["DLQ", "If they arrive in queue DLQ"];
    throw new UsageError(
      `queue ${name} keeps no dead letters: they are ${route}. ${which}, run flowmq queue edit ` +
        `${holder} --for-dead-letters once. Then flowmq queue dlq redrive ${holder} moves them back`,
    );
  }
  if (isDeadLetterQueue(name) && names.has(name) && queue !== name) {
    throw new UsageError(
      `queue ${name} is a dead-letter queue: name its source queue instead, ${sourceQueueOf(name)}`,
    );
  }
  if (!names.has(name) && !names.has(queue)) throw new QueueNotFoundError(name);
}

/**
 * Filters out dead letters that are already in the dead-letter queue. The source shard lists each
 * in its outbox until the target shard has confirmed the transfer.
 *
 * @param limit The maximum number of dead letters to return. The count includes all of them.
 */
export function stillInTransit(
  { count, messages, ...rest }: IncomingReport,
  arrived: readonly Pick<DeadLetter, "death">[],
  limit: number,
): IncomingReport {
  const known = new Set(arrived.map(deadLetteringId));
  const pending = messages.filter((deadLetter) =>
    deadLetter.death === undefined || !known.has(deadLetteringId(deadLetter))
  );
  return {
    ...rest,
    count: count - (messages.length - pending.length),
    messages: pending.slice(0, limit),
  };
}

/** Identifies one dead-lettering. After a redrive, the same message can be dead-lettered again. */
function deadLetteringId({ death }: Pick<DeadLetter, "death">): string | undefined {
  return death && `${death.queue}/${death.partition}/${death.offset} ${death.atMs}`;
}

/** Reports dead letters that have not reached the dead-letter queue yet. */
function inTransitNote(incoming: IncomingReport, deadQueue: string): string | undefined {
  if (incoming.count === 0 && !incoming.isIncomplete) return undefined;
  return incomingLine(incoming, "dead letter", deadQueue);
}

const TITLES = [
  ...right("offset"),
  "message",
  "custom id",
  "reason",
  ...right("deliveries"),
  "dead-lettered",
  "detail",
  "body",
];

/** A dead letter's place in its dead-letter queue, or why it has not arrived there. */
type Whereabouts =
  | Pick<DeadLetter, "id" | "offset">
  | { readonly arrived: false; readonly obstacle: string | undefined };

function rowOf(deadLetter: IncomingMessage, where: Whereabouts, deadQueue: string): string[] {
  // Show only the offset for partition 0 of the current dead-letter queue, which is how `queue dlq
  // redrive` reads a bare offset. Otherwise show the full ID.
  const nameOf = ({ id, offset }: Pick<DeadLetter, "id" | "offset">): string =>
    id === `${deadQueue}/0/${offset}` ? String(offset) : oneLine(id, 48);
  const { message = "-", reason = "-", deliveries = "-", died = "-", detail = "-" } =
    deadLetterInfoJson(deadLetter);
  return [
    "id" in where ? nameOf(where) : "-",
    oneLine(message, 48),
    oneLine(customIdOf(deadLetter.headers) ?? "", 48),
    reason,
    String(deliveries),
    died,
    oneLine(detail, 40),
    bodyPreview(deadLetter.body, 40),
  ];
}

/** Checks that `text` is an offset in the dead-letter queue or a message id. */
function checkDeadLetterId(queue: string, text: string): void {
  if (/^\d+$/.test(text) || parseJobId(text) !== undefined) return;
  throw new UsageError(
    `${JSON.stringify(text)} is not a valid dead letter: ` +
      `expected an offset, or an id such as ${queue}/0/17 or ${queue}/jobs/ID`,
  );
}

/** The maximum number of message ids listed per line. */
const NAMES_MAX = 3;

/** Lists the messages that were not redriven, one line per reason. */
function describeSkipped(left: readonly LeftDeadLetter[]): string[] {
  const byReason = Map.groupBy(
    left,
    ({ id, error }) => describeError(error).line.replace(`${id} `, "it "),
  );
  return Array.from(byReason, ([reason, deadLetters]) => {
    const names = deadLetters.slice(0, NAMES_MAX).map(({ id }) => oneLine(id, 80));
    const more = deadLetters.length > NAMES_MAX ? ", …" : "";
    const count = formatMany(deadLetters.length, "message");
    return `${count} skipped (${names.join(", ")}${more}): ${reason}`;
  });
}

export const deadLetterCommands = [queueDlqLs, queueDlqRedrive, queueDlqPurge];
