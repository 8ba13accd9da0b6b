import { assertEquals } from "@std/assert";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import type { Command, MessageDetails } from "../../../format/commands.ts";
import type { Schedule, ScheduledMessage, ScheduleTiming } from "../../../format/schedule.ts";
import { queueSettings } from "../../../format/settings.ts";
import { ShardMachine } from "./machine.ts";

const everySecond = { everyMs: 1_000 };
const message = { headers: {}, body: new Uint8Array([1]) };
const other = { headers: {}, body: new Uint8Array([2]) };

/** A shard with a queue, at log time 10,000. */
class Rig {
  readonly machine = new ShardMachine({ shard: 0 });
  nowMs = 10_000;
  #index = 0;

  constructor(level = FEATURE_LEVEL) {
    const identity = { partitionId: 1, queueId: 1, queueName: "a", partitionNumber: 0 };
    this.apply({ kind: "createPartition", ...identity, settings: queueSettings() });
    if (level > 0) this.apply({ kind: "raiseLevel", level });
  }

  apply(command: Command) {
    const meta = { index: ++this.#index, term: 1, timestampMs: this.nowMs };
    const reply = this.machine.apply(meta, command);
    this.machine.checkInvariants();
    return reply;
  }

  /** Declares the schedule, as an application does at startup. */
  declare(message: ScheduledMessage, nextMs: number, timing: ScheduleTiming = everySecond): string {
    const schedule = { partitionId: 1, id: "x", timing, message, nextMs };
    const reply = this.apply({ kind: "addSchedule", ...schedule, replace: true });
    if (reply.kind !== "schedule") return reply.kind === "refused" ? reply.reason : reply.kind;
    return reply.created ? "made" : "there";
  }

  fire(dueMs: number, details?: MessageDetails, { number } = this.schedule): string {
    const due = { partitionId: 1, number, dueMs, nextMs: dueMs + 1_000, bytes: 1 };
    const asked = details && { details: { hasOptions: true, at: () => details } };
    const reply = this.apply({ kind: "fireSchedule", ...due, ...asked });
    if (reply.kind === "refused") return reply.reason;
    return reply.kind === "published" && reply.repeats ? "repeat" : reply.kind;
  }

  get schedule(): Schedule {
    return this.machine.schedules.find(1, "x")!;
  }

  /** Its next due time, its last fired due time, and its run count. */
  get times(): readonly number[] {
    const { nextMs, lastMs, fired } = this.schedule;
    return [nextMs, lastMs, fired];
  }
}

Deno.test("redeclaring a schedule leaves it unchanged, or keeps the values that do not change", () => {
  const rig = new Rig();
  assertEquals(rig.declare(message, 11_000), "made");
  rig.nowMs = 11_300;
  rig.fire(11_000);
  const before = rig.schedule;
  assertEquals(rig.declare(message, 12_300), "there");
  assertEquals(rig.schedule, before);
  assertEquals(rig.declare(other, 12_300), "there");
  assertEquals([rig.times, rig.schedule.message], [[12_000, 11_000, 1], other]);
  rig.apply({ kind: "pauseSchedule", partitionId: 1, id: "x" });
  assertEquals(rig.declare(message, 13_500, { everyMs: 2_000 }), "there");
  assertEquals([rig.times, rig.schedule.paused], [[13_500, 11_000, 1], true]);
});

Deno.test("commands for a replaced schedule are rejected, and nothing fires twice", () => {
  const rig = new Rig();
  rig.declare(message, 11_000);
  rig.nowMs = 11_001;
  const before = rig.schedule;
  rig.declare(other, 12_001);
  assertEquals(rig.fire(11_000, undefined, before), "scheduleNotFound");
  assertEquals(rig.fire(11_000), "published");
  // The replacement's due time was computed just before the old schedule fired at that same time.
  const cron = { cron: "* * * * * *", timeZone: "UTC" };
  rig.declare(other, 11_000, cron);
  assertEquals([rig.fire(11_000), rig.machine.schedules.firstDueMs], ["invalidArgument", 0]);
  const { number, nextMs: fromMs } = rig.schedule;
  const plan = { partitionId: 1, number, fromMs, aheadMs: 0, nextMs: 12_000 };
  rig.apply({ kind: "planSchedule", ...plan });
  assertEquals(rig.times, [12_000, 11_000, 1]);
});

Deno.test("a schedule can be replaced only when all nodes support that", () => {
  const rig = new Rig(1);
  assertEquals(rig.declare(message, 11_000), "made");
  assertEquals(rig.declare(message, 11_000), "there");
  assertEquals(rig.declare(other, 11_000), "scheduleExists");
  rig.apply({ kind: "raiseLevel", level: 2 });
  assertEquals(rig.declare(other, 11_000), "there");
});

Deno.test("a schedule with a deduplication key does not accumulate messages", () => {
  const rig = new Rig();
  assertEquals(rig.declare({ ...message, unique: "" }, 11_000), "invalidArgument");
  assertEquals(rig.declare({ ...message, delayMs: 0.5 }, 11_000), "invalidArgument");
  assertEquals(rig.declare({ ...message, uniqueUntil: "delivery" }, 11_000), "invalidArgument");
  rig.declare({ ...message, unique: "u" }, 11_000);
  rig.nowMs = 13_000;
  assertEquals(
    [rig.fire(11_000, { unique: "u" }), rig.fire(12_000, { unique: "u" })],
    ["published", "repeat"],
  );
  const { ready = 0, repeated = 0 } = rig.machine.stats(1) ?? {};
  assertEquals([ready, repeated, rig.schedule.fired], [1, 1, 2]);
});

Deno.test("a schedule counts its skipped runs from level 6, and keeps the count when it is replaced", () => {
  for (const [level, skipped] of [[5, undefined], [6, 2]] as const) {
    const rig = new Rig(level);
    rig.declare({ ...message, unique: "u" }, 11_000);
    rig.nowMs = 13_000;
    for (const dueMs of [11_000, 12_000, 13_000]) rig.fire(dueMs, { unique: "u" });
    rig.declare({ ...other, unique: "u" }, 14_000);
    assertEquals([rig.schedule.fired, rig.schedule.skipped], [3, skipped]);
  }
});
