/**
 * `flowmq queue schedule add`, `ls`, `pause`, `resume` and `rm`.
 *
 * @module
 */

import { ScheduleTimes } from "../../../broker/time/schedule_times.ts";
import { scheduleJson } from "../../../http/common/json_forms.ts";
import type { ScheduleInfo } from "../../../mod.ts";
import { COMMAND_BOUNDS, messageTimeMsMax } from "../../../wire/format/limits.ts";
import type { Answer } from "../../terminal/answer.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { headersOf, onlyOneOf, priorityFlag, queueArgument } from "../../flags/common_arguments.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../../terminal/failures.ts";
import {
  choiceFlag,
  durationFlag,
  headersFlag,
  onlyGiven,
  pathFlag,
  switchFlag,
  textFlag,
} from "../../flags/flags.ts";
import { formatBytes, formatCount, formatTable, oneLine, right } from "../../terminal/format.ts";
import {
  formatAsked,
  formatMoment,
  formatNext,
  formatTiming,
  oldFormNote,
} from "../../messages/schedule_text.ts";

/** The number of upcoming due times to print, so that the user can verify the schedule. */
const SHOWN = 3;

const scheduleArguments = [
  queueArgument,
  { name: "ID", help: "The schedule: flowmq queue schedule ls lists them." },
] as const;

const queueScheduleAdd = clusterCommand({
  name: "queue schedule add",
  summary: "Publish a message again and again, by cron or every so often",
  synonyms: ["queue schedule create", "queue schedule new", "cron"],
  description: [
    "The message is published once for each due time, whichever nodes die meanwhile. What comes due " +
    "while the queue has no leader is made up for when it has one again: once, for the newest due " +
    "time. A consumer sees in the headers flowmq-schedule and flowmq-schedule-due-at which schedule " +
    "a message is of, and for which time.",
    "A cron expression has five fields: minute, hour, day of the month, month, day of the week " +
    "(1 is Monday). A sixth in front is the second. @daily and the like are understood, and what " +
    "Quartz, AWS and systemd have: 0 0 12 ? * MON-FRI, cron(0 12 ? * MON-FRI *), rate(5 minutes), " +
    "Mon..Fri 12:00. What means one thing there and another here is refused.",
    "Give an --id if a script may run twice: an identical schedule with the same id is left as it is. " +
    "With --replace, another one with that id gets what you say now, and keeps the rest: its next due " +
    "time if only the message is another one, and its pause.",
  ],
  positionals: [{ name: "QUEUE", help: "The queue; it must exist." }],
  flags: {
    cron: textFlag({ help: "When it is due.", valueName: "EXPRESSION" }),
    every: durationFlag({
      help: "Instead of --cron: how long from one due time to the next, beginning now.",
      minimumMs: 1_000,
    }),
    tz: textFlag({
      help: "The time zone in which the cron expression is read, such as Europe/Berlin.",
      valueName: "ZONE",
      default: "UTC",
    }),
    id: textFlag({ help: "What the schedule is called; made up where it is not given." }),
    replace: switchFlag({ help: "With --id: change the schedule if there is another one." }),
    body: textFlag({ help: "The message; empty where neither --body nor --file is given." }),
    file: pathFlag({ help: "The file that is the message, as it is now." }),
    key: textFlag({ help: "The key of the message." }),
    header: headersFlag({ short: "H", help: "A header of the message." }),
    ttl: durationFlag({
      help: "Each message expires after so much time, if nobody holds it then.",
      minimumMs: 1,
      maximumMs: messageTimeMsMax,
    }),
    priority: priorityFlag,
    delay: durationFlag({
      help: "Nobody gets a message before so much time has passed since it was due.",
      maximumMs: messageTimeMsMax,
    }),
    unique: textFlag({
      help: "Leave a message out while another one with this text is in the queue.",
    }),
    uniqueUntil: choiceFlag(["delivery"], {
      help: "With --unique: leave it out only while the other one has not been delivered.",
    }),
  },
  examples: {
    "flowmq queue schedule add reports --id daily --cron '0 6 * * 1-5' --body sales":
      "At six on every working day.",
    "flowmq queue schedule add pings --every 30s --file ping.json": "Every half minute.",
    "flowmq queue schedule add pings --every 10s --ttl 10s --priority 9":
      "One at a time waits at most, and goes before everything else.",
    "flowmq queue schedule add index --id often --replace --every 1m --unique index":
      "In a script: as you say now, whatever it was. While one waits, no other comes.",
    "flowmq queue schedule add mail --cron '0 9 1 * *' --tz Europe/Berlin":
      "On the first of the month, at nine in Berlin, summer and winter.",
  },

  async answer({ flags, positionals: [name] }, ask, terminal) {
    const { cron, every, tz, id, replace, body, file, key, ttl, priority } = flags;
    const { delay, unique, uniqueUntil } = flags;
    if ((cron === undefined) === (every === undefined)) {
      throw new UsageError("a schedule takes either --cron EXPRESSION or --every DURATION");
    }
    if (replace && id === undefined) throw new UsageError("--replace needs --id");
    if (uniqueUntil !== undefined && unique === undefined) {
      throw new UsageError("--unique-until needs --unique");
    }
    onlyOneOf({ "--body": body !== undefined, "--file": file !== undefined });
    const options = {
      ...(cron === undefined ? { everyMs: every! } : { cron, timeZone: tz }),
      ...onlyGiven({ key, ttlMs: ttl, priority, delayMs: delay, unique, uniqueUntil }),
      headers: headersOf(flags.header, terminal),
      body: file === undefined ? body ?? "" : await readBody(file),
    };
    const { schedule, created, sameAs } = await ask((client) => {
      const { schedules } = client.queue(name!);
      return replace
        ? schedules.ensure(id!, { ...options, create: false })
        : schedules.add({ id, ...options });
    });
    const twice = `schedule ${sameAs} does the same, so that each message comes twice: ` +
      `flowmq queue schedule rm ${name} ${sameAs} removes it, and with --id a second run makes no ` +
      "second one";
    return {
      json: { ...scheduleJson(name!, schedule), created, sameAs },
      text:
        `schedule ${schedule.id} of queue ${name} ${
          created ? "is made" : replace ? "is as you say" : "was there"
        }: ` +
        `${formatTiming(schedule.timing)}, due ${dueTimes(schedule).join(", ")}`,
      notes: [sameAs === undefined ? undefined : twice, oldFormNote(schedule)],
    };
  },
});

/**
 * Reads the body of a scheduled message. Rejects an oversized body, which no node accepts and the
 * client could not send.
 */
async function readBody(path: string): Promise<Uint8Array> {
  const body = await Deno.readFile(path);
  const { scheduledBytesMax } = COMMAND_BOUNDS;
  if (body.length <= scheduledBytesMax) return body;
  throw new CommandError(
    `${path} has ${formatCount(body.length)} bytes, and the message of a schedule may have ` +
      `${formatCount(scheduledBytesMax)} with key and headers`,
    ExitCode.refused,
  );
}

const queueScheduleLs = clusterCommand({
  name: "queue schedule ls",
  summary: "List the schedules of a queue, with the next time each is due",
  synonyms: ["queue schedule list", "queue schedules"],
  description: ["Last is the due time that was published for last, fired how many there were."],
  positionals: [queueArgument],
  examples: {
    "flowmq queue schedule ls reports": "A table.",
  },

  async answer({ positionals: [name] }, ask, { stdout }) {
    const schedules = await ask((client) => client.queue(name!).schedules.list());
    const none = `queue ${name} has no schedules: flowmq queue schedule add makes one`;
    const nowMs = Date.now();
    const table = formatTable(
      ["id", "when", "next", "last", ...right("fired", "body")],
      schedules.map((one) => [
        oneLine(one.id, 32),
        `${formatTiming(one.timing)}${formatAsked(one)}`,
        formatNext(one, nowMs),
        one.lastMs === 0 ? "-" : formatMoment(one.lastMs),
        formatCount(one.fired),
        formatBytes(one.bodyBytes),
      ]),
      stdout.paint.dim,
    );
    return {
      json: schedules.map((one) => scheduleJson(name!, one)),
      text: schedules.length === 0 ? [] : table,
      textNotes: schedules.length === 0 ? [none] : schedules.map(oldFormNote),
    };
  },
});

const queueSchedulePause = clusterCommand({
  name: "queue schedule pause",
  summary: "Let a schedule rest",
  synonyms: ["queue schedule stop", "queue schedule disable"],
  description: ["What comes due meanwhile is not published, now or later."],
  positionals: scheduleArguments,
  examples: {
    "flowmq queue schedule pause reports daily": "Until it is resumed.",
  },

  async answer({ positionals: [name, id] }, ask) {
    return nextOf(name!, await ask((client) => client.queue(name!).schedules.pause(id!)));
  },
});

const queueScheduleResume = clusterCommand({
  name: "queue schedule resume",
  summary: "Let a paused schedule go on, with the next due time after now",
  synonyms: ["queue schedule start", "queue schedule enable"],
  description: ["One with --every begins anew: it is due that long from now."],
  positionals: scheduleArguments,
  examples: {
    "flowmq queue schedule resume reports daily": "It goes on.",
  },

  async answer({ positionals: [name, id] }, ask) {
    return nextOf(name!, await ask((client) => client.queue(name!).schedules.resume(id!)));
  },
});

const queueScheduleRm = clusterCommand({
  name: "queue schedule rm",
  summary: "Remove a schedule; what it has published stays",
  synonyms: ["queue schedule remove", "queue schedule delete", "queue schedule del"],
  description: ["There is no way back, and no question is asked."],
  positionals: scheduleArguments,
  examples: {
    "flowmq queue schedule rm reports daily": "Gone.",
  },

  async answer({ positionals: [name, id] }, ask) {
    await ask((client) => client.queue(name!).schedules.remove(id!));
    return {
      json: { queue: name, id, removed: true },
      text: `removed schedule ${id} of queue ${name}`,
    };
  },
});

/** Reports the next due time of a schedule. */
function nextOf(name: string, schedule: ScheduleInfo): Answer {
  return {
    json: scheduleJson(name, schedule),
    text: `schedule ${schedule.id} of queue ${name}: next ${formatNext(schedule, Date.now())}`,
  };
}

function dueTimes({ timing, nextMs, paused }: ScheduleInfo): string[] {
  if (paused || nextMs === 0) return ["never while it is paused"];
  const times = new ScheduleTimes(timing);
  const shown: string[] = [];
  for (let ms = nextMs; ms > 0 && shown.length < SHOWN; ms = times.after(ms)) {
    shown.push(formatMoment(ms));
  }
  return shown.length < SHOWN ? shown : [...shown, "…"];
}

export const scheduleCommands = [
  queueScheduleAdd,
  queueScheduleLs,
  queueSchedulePause,
  queueScheduleResume,
  queueScheduleRm,
];
