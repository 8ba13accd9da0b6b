/**
 * `flowmq queue schedule add`, `ls`, `pause`, `resume` and `rm`.
 *
 * @module
 */

import { ScheduleTimes } from "../../../server/broker/time/schedule_times.ts";
import { scheduleJson } from "../../../server/ports/http/common/json_forms.ts";
import type { Client, ScheduleInfo } from "../../../mod.ts";
import { omitUndefined } from "../../../lib/runtime/omit_undefined.ts";
import { COMMAND_BOUNDS, messageTimeMsMax } from "../../../lib/wire/format/limits.ts";
import { type InputLimit, readFileWithin } from "../../terminal/bounded_input.ts";
import type { CommandOutput } from "../../terminal/command_output.ts";
import { decodeText, hasByteOrderMark } from "../../../lib/text/decode_text.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import {
  checkMutuallyExclusive,
  collectHeaders,
  priorityFlag,
  queueArgument,
} from "../../flags/common_arguments.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../../terminal/failures.ts";
import {
  choiceFlag,
  durationFlag,
  headersFlag,
  pathFlag,
  switchFlag,
  textFlag,
} from "../../flags/flags.ts";
import {
  alignRight,
  formatBytes,
  formatCount,
  formatRows,
  oneLine,
} from "../../terminal/format.ts";
import {
  formatNext,
  formatScheduleOptions,
  formatTimestamp,
  formatTiming,
  questionMarkWarning,
} from "../../messages/schedule_text.ts";
import { knownTopic } from "../../messages/topic_lookup.ts";

/** The number of upcoming due times to print, so that the user can verify the schedule. */
const DUE_TIMES_SHOWN = 3;

const scheduleArguments = [
  queueArgument,
  { name: "ID", help: "The schedule id, from flowmq queue schedule ls." },
] as const;

const queueScheduleAdd = clusterCommand({
  name: "queue schedule add",
  summary: "Publish a recurring message, by cron expression or interval",
  synonyms: ["queue schedule create", "queue schedule new", "cron"],
  description: [
    "The message is published exactly once per due time, even across node failures. If due " +
    "times are missed while the queue has no leader, only the latest is published afterward. " +
    "The headers flowmq-schedule and flowmq-schedule-due-at identify the schedule and the " +
    "due time.",
    "A cron expression has five fields: minute, hour, day of month, month and day of week (1 " +
    "is Monday). An optional leading sixth field is the second. Macros such as @daily are " +
    "supported, and so is Quartz, AWS and systemd syntax: 0 0 12 ? * MON-FRI, cron(0 12 ? * " +
    "MON-FRI *), rate(5 minutes), Mon..Fri 12:00. An expression that means something " +
    "different in those systems is rejected.",
    "The command is idempotent: an identical schedule is left unchanged, unless it has " +
    "another --id. With --replace, a different schedule with that id is updated. It stays " +
    "paused if it was, and keeps its next due time if only the message changes.",
  ],
  positionals: [{ name: "QUEUE", help: "The queue or topic:NAME; it must exist." }],
  flags: {
    cron: textFlag({ help: "The cron expression.", valueName: "EXPRESSION" }),
    every: durationFlag({
      help: "Instead of --cron, the interval between due times, starting now.",
      minimumMs: 1_000,
    }),
    tz: textFlag({
      help: "The time zone of the cron expression, such as Europe/Berlin.",
      valueName: "ZONE",
      default: "UTC",
    }),
    id: textFlag({ help: "The schedule id. Generated if omitted." }),
    replace: switchFlag({ help: "With --id, update the schedule if it exists." }),
    body: textFlag({ help: "The message body. Empty without --body or --file." }),
    file: pathFlag({
      help:
        "Use the current content of this file as the body. Text with a byte order mark becomes UTF-8.",
    }),
    key: textFlag({ help: "The key of the message." }),
    routingKey: textFlag({ valueName: "KEY", help: "For topic:NAME: the routing key." }),
    header: headersFlag({ short: "H", help: "A header of the message." }),
    ttl: durationFlag({
      help: "Time to live: each message expires after this long, unless it is leased then.",
      minimumMs: 1,
      maximumMs: messageTimeMsMax,
    }),
    priority: priorityFlag,
    delay: durationFlag({
      help: "Delay delivery by this long after the due time.",
      maximumMs: messageTimeMsMax,
    }),
    unique: textFlag({
      help: "Deduplication key: skip a message while one with the same key is in the queue.",
    }),
    uniqueUntil: choiceFlag(["delivery"], {
      help: "With --unique, release the deduplication key on first delivery instead of on ack.",
    }),
  },
  examples: {
    "flowmq queue schedule add reports --id daily --cron '0 6 * * 1-5' --body sales":
      "Publish at 06:00 on weekdays.",
    "flowmq queue schedule add pings --every 30s --file ping.json": "Publish every 30 seconds.",
    "flowmq queue schedule add pings --every 10s --ttl 10s --priority 9":
      "Publish at high priority, with a TTL that keeps messages from piling up.",
    "flowmq queue schedule add index --id often --replace --every 1m --unique index":
      "Create or update a schedule from a script. Skip a run while the last message is queued.",
    "flowmq queue schedule add mail --cron '0 9 1 * *' --tz Europe/Berlin":
      "Publish on the first of each month at 09:00 Berlin time, following daylight saving.",
  },

  async answer({ flags, positionals: [name] }, withCluster) {
    const { cron, every, tz, id, replace, body, file, key, ttl, priority } = flags;
    const { delay, unique, uniqueUntil, routingKey } = flags;
    if ((cron === undefined) === (every === undefined)) {
      throw new UsageError("a schedule needs either --cron EXPRESSION or --every DURATION");
    }
    if (cron === undefined && tz !== "UTC") throw new UsageError("--tz needs --cron");
    if (replace && id === undefined) throw new UsageError("--replace needs --id");
    if (uniqueUntil !== undefined && unique === undefined) {
      throw new UsageError("--unique-until needs --unique");
    }
    checkMutuallyExclusive({ "--body": body, "--file": file });
    const options = {
      ...(cron === undefined ? { everyMs: every! } : { cron, timeZone: tz }),
      ...omitUndefined({ key, ttlMs: ttl, priority, delayMs: delay, unique, uniqueUntil }),
      routingKey,
      headers: collectHeaders(flags.header),
      body: file === undefined ? body ?? "" : readBody(file),
    };
    return await withCluster(async (client) => {
      const { schedules } = client.queue(name!);
      const { schedule, created } = replace
        ? await schedules.ensure(id!, { ...options, create: false })
        : await schedules.add({ id, ...options });
      const outcome = created ? "created" : replace ? "is up to date" : "already exists";
      return {
        json: { ...scheduleJson(name!, schedule), created },
        text: `schedule ${schedule.id} of ${ownerOf(client, name!)} ${outcome}: ` +
          `${formatTiming(schedule.timing)}, due ${dueTimes(schedule).join(", ")}`,
        notes: [questionMarkWarning(schedule)],
      };
    });
  },
});

/** A file in UTF-16 is larger than the message that it becomes. */
export const BODY_FILE_LIMIT: InputLimit = {
  bytesMax: 1024 * 1024,
  kind: "the file of a schedule",
  fix: "schedule a message of less than 64KiB that refers to the data",
};

/**
 * Reads the body of a scheduled message. Rejects an oversized body, which no node accepts and the
 * client could not send.
 */
function readBody(path: string): Uint8Array {
  const saved = readFileWithin(path, BODY_FILE_LIMIT, ExitCode.failed);
  const body = hasByteOrderMark(saved) ? new TextEncoder().encode(decodeText(saved, path)) : saved;
  const { scheduledBytesMax } = COMMAND_BOUNDS;
  if (body.length <= scheduledBytesMax) return body;
  throw new CommandError(
    `${path} has ${formatCount(body.length)} bytes, but a scheduled message is limited to ` +
      `${formatCount(scheduledBytesMax)} including key and headers`,
    ExitCode.refused,
  );
}

const queueScheduleLs = clusterCommand({
  name: "queue schedule ls",
  summary: "List a queue's schedules and their next due times",
  synonyms: ["queue schedule list", "queue schedules"],
  description: [
    "Last is the due time of the most recent run, and fired is the number of runs. Skipped counts " +
    "those that published nothing, because an earlier message had the deduplication key.",
  ],
  positionals: [queueArgument],
  examples: {
    "flowmq queue schedule ls reports": "List the schedules of queue reports.",
  },

  async run({ positionals: [name] }, client, { stdout }) {
    const schedules = await client.queue(name!).schedules.list();
    const owner = ownerOf(client, name!);
    const none = `${owner} has no schedules. Create one with: flowmq queue schedule add`;
    const nowMs = Date.now();
    const rows = schedules.map((one) => ({
      id: oneLine(one.id, 32),
      when: `${formatTiming(one.timing)}${formatScheduleOptions(one)}`,
      next: formatNext(one, nowMs),
      last: one.lastMs === 0 ? "-" : formatTimestamp(one.lastMs),
      fired: one.fired,
      skipped: one.skipped ?? 0,
      body: alignRight(formatBytes(one.bodyBytes)),
    }));
    return {
      json: schedules.map((one) => scheduleJson(name!, one)),
      text: formatRows(rows, stdout.paint),
      textNotes: schedules.length === 0 ? [none] : schedules.map(questionMarkWarning),
    };
  },
});

const queueSchedulePause = clusterCommand({
  name: "queue schedule pause",
  summary: "Pause a schedule",
  synonyms: ["queue schedule stop", "queue schedule disable"],
  description: ["Due times that pass while the schedule is paused are skipped."],
  positionals: scheduleArguments,
  examples: {
    "flowmq queue schedule pause reports daily": "Pause the schedule daily.",
  },

  async run({ positionals: [name, id] }, client) {
    return nextDueOutput(client, name!, await client.queue(name!).schedules.pause(id!));
  },
});

const queueScheduleResume = clusterCommand({
  name: "queue schedule resume",
  summary: "Resume a paused schedule at its next due time",
  synonyms: ["queue schedule start", "queue schedule enable"],
  description: ["An --every schedule restarts: it is next due one interval from now."],
  positionals: scheduleArguments,
  examples: {
    "flowmq queue schedule resume reports daily": "Resume the schedule daily.",
  },

  async run({ positionals: [name, id] }, client) {
    return nextDueOutput(client, name!, await client.queue(name!).schedules.resume(id!));
  },
});

const queueScheduleRm = clusterCommand({
  name: "queue schedule rm",
  summary: "Delete a schedule, keeping the messages it has published",
  synonyms: ["queue schedule remove", "queue schedule delete", "queue schedule del"],
  description: ["This cannot be undone, and there is no confirmation prompt."],
  positionals: scheduleArguments,
  examples: {
    "flowmq queue schedule rm reports daily": "Delete the schedule daily.",
  },

  async run({ positionals: [name, id] }, client) {
    await client.queue(name!).schedules.remove(id!);
    return {
      json: { queue: name, id, removed: true },
      text: `removed schedule ${id} of ${ownerOf(client, name!)}`,
    };
  },
});

/** Returns "queue NAME" or "topic NAME". The client knows which only after a request. */
function ownerOf(client: Client, name: string): string {
  const topic = knownTopic(client, name);
  return topic === undefined ? `queue ${name}` : `topic ${topic}`;
}

/** Reports the next due time of a schedule. */
function nextDueOutput(client: Client, name: string, schedule: ScheduleInfo): CommandOutput {
  const next = schedule.paused ? "paused" : `next ${formatNext(schedule, Date.now())}`;
  return {
    json: scheduleJson(name, schedule),
    text: `schedule ${schedule.id} of ${ownerOf(client, name)}: ${next}`,
  };
}

function dueTimes({ timing, nextMs, paused }: ScheduleInfo): string[] {
  if (paused || nextMs === 0) return ["never while it is paused"];
  const times = new ScheduleTimes(timing);
  const shown: string[] = [];
  for (let ms = nextMs; ms > 0 && shown.length < DUE_TIMES_SHOWN; ms = times.after(ms)) {
    shown.push(formatTimestamp(ms));
  }
  return shown.length < DUE_TIMES_SHOWN ? shown : [...shown, "…"];
}

export const scheduleCommands = [
  queueScheduleAdd,
  queueScheduleLs,
  queueSchedulePause,
  queueScheduleResume,
  queueScheduleRm,
];
