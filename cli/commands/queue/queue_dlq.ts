/**
 * `flowmq queue dlq ls`, `redrive` and `purge`: manage the dead letters of a queue.
 *
 * @module
 */

import {
  type Client,
  type DeadLetter,
  type IncomingMessage,
  type IncomingReport,
  type LeftDeadLetter,
  parseMessageId,
  QueueNotFoundError,
  type RedriveInfo,
  type StartRedriveOptions,
} from "../../../mod.ts";
import {
  type DeadLetterPlace,
  deadLetterPlaceBy,
} from "../../../client/manage/dead_letter_place.ts";
import { redriveFailure } from "../../../client/manage/redrive_tally.ts";
import { deadLetterQueueOf, isDeadLetterQueue } from "../../../queue/format/queue_name.ts";
import { deadLetterJson, deathJson } from "../../../http/common/json_forms.ts";
import { withTimestamps } from "../../../http/common/json_schema.ts";
import { COMMAND_BOUNDS } from "../../../queue/format/limits.ts";
import { hasCode } from "../../../client/common/errors.ts";
import { DEATH_REASONS, ErrorCode } from "../../../wire/mod.ts";
import { type Ask, clusterCommand } from "../../messages/cluster_command.ts";
import type { Answer } from "../../terminal/answer.ts";
import { describeError } from "../../terminal/describe_error.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { UsageError } from "../../terminal/failures.ts";
import { choiceFlag, integerFlag, onlyGiven, switchFlag, textFlag } from "../../flags/flags.ts";
import { formatMany, formatTable, oneLine, right } from "../../terminal/format.ts";
import { bodyStart } from "../../messages/message_report.ts";
import { incomingLine } from "../../messages/queue_report.ts";
import type { Paint } from "../../terminal/terminal.ts";

const originArgument = { name: "QUEUE", help: "The queue that they were in." } as const;

const queueDlqLs = clusterCommand({
  name: "queue dlq ls",
  summary: "List the messages of a queue that died, with the reason",
  synonyms: ["queue dlq list", "queue dlq", "dlq"],
  description: [
    "Messages that died are in the queue QUEUE.dead, or in that of --dead-letter-queue, which is an ordinary " +
    "queue. The oldest come first. They are not taken: nothing about them changes. If QUEUE takes the dead " +
    "letters of others, you see all of them.",
    "Dead letters that have not arrived there yet come last, without an offset. If the queue is full they wait " +
    "for room, and a line says so. With --json they have arrived: false, and the obstacle if there is one.",
    "With --json each line is an object; a body that is not UTF-8 is there as bodyBase64 instead of body.",
  ],
  positionals: [originArgument],
  flags: {
    limit: integerFlag({ help: "The most to list.", default: 100, minimum: 1 }),
  },
  examples: {
    "flowmq queue dlq ls mail": "A table.",
    "flowmq queue dlq ls mail --json | jq -r .reason | sort | uniq -c": "Why.",
  },

  async answer({ flags: { limit }, positionals: [name] }, ask, { stdout }) {
    const [letters, incoming, deadQueue] = await ask(async (client) => {
      const place = await deadLetterPlaceBy(client, name!);
      // In this order, a dead letter that arrives between the two requests is in both responses
      // instead of neither.
      const coming = await client.queue(place.queue).incoming({ limit, diedIn: place.only });
      const found = await client.queue(name!).deadLetters({ limit });
      const late = notArrived(coming, found, limit - found.length);
      if (found.length + late.count === 0) await checkOrigin(client, name!, place);
      return [found, late, place.queue] as const;
    });
    const isEmpty = letters.length + incoming.count === 0;
    return {
      json: [
        ...letters.map((letter) =>
          deadLetterJson(letter, { id: letter.id, offset: letter.offset })
        ),
        ...incoming.messages.map((letter) =>
          deadLetterJson(letter, { arrived: false, obstacle: incoming.obstacle })
        ),
      ],
      text: isEmpty ? [] : tableOf([...letters, ...incoming.messages], deadQueue, stdout.paint),
      textNotes: [
        isEmpty ? `no message of queue ${name} has died` : undefined,
        comingNote(incoming, deadQueue),
      ],
    };
  },
});

const queueDlqRedrive = clusterCommand({
  name: "queue dlq redrive",
  summary: "Bring messages of a queue that died back to where they were",
  synonyms: ["queue dlq retry", "queue dlq replay", "queue redrive", "redrive"],
  description: [
    "Each message leaves the dead letters and goes back in one step: however this ends, it is in one of the " +
    "two, once. It keeps body, key and headers, and begins its life anew. What dies again meanwhile stays " +
    "dead.",
    "A message that cannot go back stays, and holds up no other: its queue is gone or full, or it does not " +
    "say where it was. The reasons are told, and the exit code is that of the first one: 4 for a queue " +
    "that is gone, 5 for a full one, 2 where --to is needed. With --json such messages are in left, " +
    "each with id and reason. Ctrl-C cancels the redrive.",
    "With --background the cluster goes on by itself, whatever becomes of this terminal or of a node. While a queue " +
    "is full, it waits. flowmq queue dlq redrives tells how far it is, flowmq queue dlq cancel ends it.",
  ],
  positionals: [
    originArgument,
    {
      name: "ID",
      help: "Only this one: its offset or message, as flowmq queue dlq ls tells them.",
      optional: true,
      repeats: true,
    },
  ],
  flags: {
    limit: integerFlag({
      help: "The most to bring back: by priority, then the oldest first.",
      minimum: 1,
      defaultText: "all there are",
    }),
    reason: choiceFlag(DEATH_REASONS, {
      help: "Only those that were dead-lettered for this reason.",
    }),
    to: textFlag({ valueName: "QUEUE", help: "Another queue to bring them to." }),
    background: switchFlag({ help: "Return at once, and let the cluster do it." }),
    rate: integerFlag({
      help: "With --background: the most to bring back in a second.",
      minimum: 1,
      maximum: COMMAND_BOUNDS.redriveRateMax,
      defaultText: "as many as can",
    }),
  },
  examples: {
    "flowmq queue dlq redrive mail --limit 1": "Try with one.",
    "flowmq queue dlq redrive mail": "The mail server works again.",
    "flowmq queue dlq redrive mail mail/0/17 mail/0/20": "These two only.",
    "flowmq queue dlq redrive mail --reason expired": "Only those whose TTL expired.",
    "flowmq queue dlq redrive mail --background --rate 100":
      "A million, and the mail server lives.",
  },

  async answer({ flags, positionals: [name, ...letters] }, ask, { interrupted: signal, stderr }) {
    const { limit, reason, to, background, rate } = flags;
    for (const letter of letters) checkLetter(name!, letter);
    const optionsIn = ({ queue }: DeadLetterPlace): StartRedriveOptions => {
      if (to === queue) {
        stderr.line(
          "warning: --to names the dead-letter queue itself. The messages lose their original queue and reason, " +
            "so a later redrive needs --to",
        );
      }
      const ids = letters.map((letter) => /^\d+$/.test(letter) ? `${queue}/0/${letter}` : letter);
      const selection = { limit, reason, ids: ids.length === 0 ? undefined : ids };
      return onlyGiven({ ...selection, to, ratePerSecond: rate });
    };
    const askWithWarning: Ask = (work) =>
      ask(async (client) => {
        const note = await dropNote(client, name!, to);
        if (note !== undefined) stderr.line(note);
        return await work(client);
      });
    if (background) return await startRedrive(name!, optionsIn, askWithWarning);
    if (rate !== undefined) throw new UsageError("--rate needs --background");
    const { moved, left, unlisted } = await askWithWarning(async (client) => {
      const place = await deadLetterPlaceBy(client, name!);
      const report = await client.queue(name!).redriveDeadLetters({ ...optionsIn(place), signal });
      if (report.moved === 0) await checkOrigin(client, name!, place);
      return report;
    });
    const failure = redriveFailure({ moved, left }, letters.length > 0);
    const reasons = left.map(({ id, error }) => ({ id, reason: describeError(error).line }));
    return {
      json: { name, moved, left: left.length === 0 ? undefined : reasons, unlisted },
      text: `brought ${formatMany(moved, "message")} of queue ${name} back`,
      notes: [
        ...explainLeft(left),
        unlisted === undefined ? undefined : `${formatMany(unlisted, "more message")} left`,
      ],
      exitCode: failure === undefined ? ExitCode.ok : describeError(failure).exitCode,
    };
  },
});

const queueDlqPurge = clusterCommand({
  name: "queue dlq purge",
  summary: "Remove the messages of a queue that died",
  synonyms: ["queue dlq clear", "queue dlq empty"],
  description: ["There is no way back, and no question is asked."],
  positionals: [originArgument],
  examples: {
    "flowmq queue dlq purge mail": "Nobody will miss them.",
  },

  async answer({ positionals: [name] }, ask) {
    const [purged, incoming, deadQueue] = await ask(async (client) => {
      const place = await deadLetterPlaceBy(client, name!);
      const count = await client.queue(name!).purgeDeadLetters();
      const coming = await client.queue(place.queue).incoming({ limit: 0, diedIn: place.only });
      if (count + coming.count === 0) await checkOrigin(client, name!, place);
      return [count, coming, place.queue] as const;
    });
    return {
      json: { name, purged },
      text: `purged ${formatMany(purged, "dead letter")} of queue ${name}`,
      notes: [comingNote(incoming, deadQueue)],
    };
  },
});

/**
 * Warns about targets that drop their oldest messages when full. The redrive itself reports a
 * missing target.
 */
async function dropNote(
  client: Client,
  name: string,
  to: string | undefined,
): Promise<string | undefined> {
  const info = await client.queue(to ?? name).info().catch((error) => {
    if (!hasCode(error, ErrorCode.queueNotFound, ErrorCode.permissionDenied)) throw error;
  });
  if (info === undefined) return undefined;
  // A redrive of a dead-letter queue returns each message to its own queue.
  const targets = to === undefined && isDeadLetterQueue(name, info.settings)
    ? (await client.queues()).filter((one) => deadLetterQueueOf(one.name, one.settings) === name)
    : [info];
  const dropping = targets.find(({ settings: { overflow, maxMessages, maxBytes } }) =>
    overflow === "dropOldest" && maxMessages + maxBytes > 0
  );
  return dropping &&
    `warning: queue ${dropping.name} drops its oldest messages when it is full, so this redrive can lose ` +
      "messages. To prevent that, raise its limits until the redriven messages are consumed";
}

/** Formats a redrive for `--json`. */
export function redriveJson(queue: string, redrive: RedriveInfo): object {
  return withTimestamps({ queue, ...redrive });
}

/** Starts a background redrive. */
async function startRedrive(
  name: string,
  optionsIn: (place: DeadLetterPlace) => StartRedriveOptions,
  ask: Ask,
): Promise<Answer> {
  const redrive = await ask(async (client) => {
    const place = await deadLetterPlaceBy(client, name);
    try {
      return await client.queue(name).startRedrive(optionsIn(place));
    } catch (error) {
      // The dead-letter queue is not created until the first message is dead-lettered.
      if (!(error instanceof QueueNotFoundError) || error.queue !== place.queue) throw error;
      await checkOrigin(client, name, place);
      return undefined;
    }
  });
  if (redrive === undefined) {
    return { json: { name, total: 0 }, text: `no message of queue ${name} has died` };
  }
  return {
    json: redriveJson(name, redrive),
    // The cluster determines later which messages match the selection.
    text: `started a redrive of up to ${formatMany(redrive.total, "message")} of queue ${name}: ` +
      `flowmq queue dlq redrives ${name} shows the result`,
  };
}

/**
 * Validates the queue name when no dead letters were found. Otherwise a missing queue would look
 * like a queue without dead letters.
 */
export async function checkOrigin(
  client: Client,
  name: string,
  { queue }: DeadLetterPlace,
): Promise<void> {
  const names = new Set((await client.queues()).map((queue) => queue.name));
  if (isDeadLetterQueue(name) && names.has(name) && queue !== name) {
    throw new UsageError(`queue ${name} holds dead letters: name the queue that they were in`);
  }
  if (!names.has(name) && !names.has(queue)) throw new QueueNotFoundError(name);
}

/**
 * Filters out dead letters that have already arrived. The source shard reports each as in transfer
 * until it learns of the arrival.
 *
 * @param limit The maximum number of dead letters to return. The count includes all of them.
 */
export function notArrived(
  { count, obstacle, messages }: IncomingReport,
  arrived: readonly DeadLetter[],
  limit: number,
): IncomingReport {
  const known = new Set(arrived.map(deathIdOf));
  const late = messages.filter((letter) =>
    letter.death === undefined || !known.has(deathIdOf(letter))
  );
  return {
    count: count - (messages.length - late.length),
    obstacle,
    messages: late.slice(0, limit),
  };
}

/** Identifies one dead-lettering. After a redrive, the same message can be dead-lettered again. */
function deathIdOf({ death }: Pick<DeadLetter, "death">): string | undefined {
  return death && `${death.queue}/${death.partition}/${death.offset} ${death.atMs}`;
}

/** Reports dead letters that have not reached the dead-letter queue yet. */
function comingNote(incoming: IncomingReport, deadQueue: string): string | undefined {
  return incoming.count === 0 ? undefined : incomingLine(incoming, "dead letter", deadQueue);
}

function tableOf(
  letters: readonly (DeadLetter | IncomingMessage)[],
  deadQueue: string,
  paint: Paint,
): string[] {
  // A bare offset refers to the first partition of the current dead-letter queue.
  const nameOf = ({ id, offset }: DeadLetter): string =>
    id === `${deadQueue}/0/${offset}` ? String(offset) : oneLine(id, 48);
  return formatTable(
    [...right("offset"), "message", "reason", ...right("deliveries"), "died", "detail", "body"],
    letters.map((letter) => {
      const { message = "-", reason = "-", deliveries = "-", died = "-", detail = "-" } = deathJson(
        letter,
      );
      return [
        "offset" in letter ? nameOf(letter) : "-",
        oneLine(message, 48),
        reason,
        String(deliveries),
        died,
        oneLine(detail, 40),
        bodyStart(letter.body, 40),
      ];
    }),
    paint.dim,
  );
}

/** Checks that `text` is an offset in the dead-letter queue or a message id. */
function checkLetter(queue: string, text: string): void {
  if (/^\d+$/.test(text) || parseMessageId(text) !== undefined) return;
  throw new UsageError(
    `${JSON.stringify(text)} is no dead letter: it takes an offset, or an id such as ${queue}/0/17`,
  );
}

/** The maximum number of message ids listed per line. */
const NAMES_MAX = 3;

/** Lists the messages that were not redriven, one line per reason. */
function explainLeft(left: readonly LeftDeadLetter[]): string[] {
  const byReason = Map.groupBy(
    left,
    ({ id, error }) => describeError(error).line.replace(`${id} `, "it "),
  );
  return Array.from(byReason, ([reason, letters]) => {
    const names = letters.slice(0, NAMES_MAX).map(({ id }) => oneLine(id, 80));
    const more = letters.length > NAMES_MAX ? ", …" : "";
    const count = formatMany(letters.length, "message");
    return `${count} left (${names.join(", ")}${more}): ${reason}`;
  });
}

export const deadLetterCommands = [queueDlqLs, queueDlqRedrive, queueDlqPurge];
