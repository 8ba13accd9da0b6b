/**
 * Random steps for schedules that are redeclared at every application start, with all message
 * options.
 *
 * @module
 */

import * as fc from "fast-check";
import type { Command, MessageDetails } from "../../../format/commands.ts";
import type { ScheduledMessage } from "../../../format/schedule.ts";
import type { Step } from "./step_commands.ts";

const passMs = fc.constantFrom(0, 0, 20, 400);

const message = fc.constantFrom<ScheduledMessage>(
  { headers: {}, body: new Uint8Array([1]) },
  { headers: {}, body: new Uint8Array([2]), delayMs: 0 },
  { headers: {}, body: new Uint8Array([1]), unique: "u", uniqueUntil: "delivery" },
);

const declaration: fc.Arbitrary<Command> = fc.record({
  kind: fc.constant("addSchedule" as const),
  partitionId: fc.constantFrom(1, 1, 2),
  id: fc.constantFrom("x", "y"),
  timing: fc.constantFrom({ everyMs: 1_000 }, { everyMs: 2_000 }),
  message,
  nextMs: fc.integer({ min: 1_000, max: 4_000 }),
  replace: fc.constant(true),
  publisher: fc.constantFrom(7, 8),
});

const details: fc.Arbitrary<MessageDetails> = fc.record(
  {
    unique: fc.constantFrom("u", "v"),
    uniqueUntil: fc.constant("delivery" as const),
    delayMs: fc.constantFrom(30, 300),
  },
  { requiredKeys: ["unique"] },
);

export const scheduleStep: fc.Arbitrary<Step> = fc.oneof(
  fc.record({ kind: fc.constant("command" as const), command: declaration, passMs }),
  fc.record({
    kind: fc.constant("schedule" as const),
    pickSchedule: fc.nat(3),
    what: fc.constantFrom("fire" as const, "fire" as const, "plan" as const),
    offMs: fc.constantFrom(0, 0, 200),
    details: fc.tuple(details),
    afterMs: fc.constant(300),
    passMs,
  }),
);
