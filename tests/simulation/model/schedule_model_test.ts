import { assertThrows } from "@std/assert";
import type { Schedule } from "../../../server/queue/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import { encodeFireSchedule } from "../../../lib/wire/mod.ts";
import { ScheduleModel } from "./schedule_model.ts";
import { strictHost } from "./_testing.ts";

const entry: Entry = { index: 9, term: 1, kind: 0, data: new Uint8Array() };

const timing = { everyMs: 1_000 };
const message = { headers: {}, body: new Uint8Array([65]) };
const beat: Schedule = {
  partitionId: 1,
  id: "beat",
  number: 3,
  timing,
  message,
  paused: false,
  nextMs: 1_000,
  lastMs: 0,
  fired: 0,
};

/** Applies a declaration of the schedule with the given outcome. */
function declare(model: ScheduleModel, schedule: Schedule, created: boolean): void {
  const { partitionId, id, timing, message, nextMs } = schedule;
  const command = { partitionId, id, timing, message, nextMs, replace: true };
  const reply = { kind: "schedule", schedule, created } as const;
  model.apply(entry, { kind: "addSchedule", ...command }, reply, 0);
}

/** A model with a schedule that fires every second, first at 1,000. */
function setUp(): ScheduleModel {
  const model = new ScheduleModel(strictHost);
  declare(model, beat, true);
  return model;
}

/** Fires the newest due time immediately and skips the others. */
function fireLast(model: ScheduleModel, nowMs: number, schedule = beat): void {
  const { number } = schedule;
  const dueMs = nowMs - nowMs % 1_000;
  const nextMs = dueMs + 1_000;
  model.apply(
    { ...entry, data: encodeFireSchedule(schedule, dueMs, nextMs) },
    { kind: "fireSchedule", partitionId: 1, number, dueMs, nextMs, bytes: 1 },
    { kind: "ok" },
    nowMs,
  );
}

Deno.test("ScheduleModel detects due times that are skipped while there is a leader", () => {
  const model = setUp();
  for (let ms = 1_000; ms <= 3_500; ms += 500) model.passed(ms, ms, 0);
  assertThrows(() => fireLast(model, 3_500), Error, "no due time is skipped");
});

Deno.test("ScheduleModel allows skipped due times while a disk is full and shortly afterward", () => {
  const model = setUp();
  model.passed(1_000, 1_000, Infinity);
  model.passed(6_500, 6_500, Infinity);
  model.passed(7_500, 7_500, 7_000);
  fireLast(model, 7_500);
  for (let ms = 8_000; ms <= 10_500; ms += 500) model.passed(ms, ms, 7_000);
  assertThrows(() => fireLast(model, 10_500), Error, "no due time is skipped");
});

Deno.test("ScheduleModel does not count a proposal from before a silence as late", () => {
  const model = setUp();
  // The leader's clock jumped forward, and the leader was partitioned after it fired the newest due
  // time.
  model.passed(2_500, 500, 0);
  model.passed(2_500, 3_500, 0);
  fireLast(model, 2_500);
});

Deno.test("ScheduleModel detects a redeclaration that changes too much or nothing", () => {
  const changed = { ...beat, number: 5, message: { headers: {}, body: new Uint8Array([66]) } };
  const model = setUp();
  declare(model, changed, false);
  fireLast(model, 1_500, changed);
  assertThrows(
    () => fireLast(model, 2_500, { ...changed, message }),
    Error,
    "a schedule publishes its latest message",
  );
  for (const others of [{ nextMs: 1_300 }, { paused: true }]) {
    assertThrows(
      () => declare(setUp(), { ...changed, ...others }, false),
      Error,
      "redeclaring a schedule changes nothing else",
    );
  }
});
