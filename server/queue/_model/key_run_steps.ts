/**
 * Random steps for a queue with key order, from which several messages of a key are received at
 * once.
 *
 * @module
 */

import * as fc from "fast-check";
import type { Command, MessageDetails } from "../../../format/commands.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { indexKeysStep } from "./random_steps.ts";
import type { Step } from "./step_commands.ts";

/** This partition starts without consumers. */
const partitionId = 2;
const passMs = fc.constantFrom(0, 0, 0, 15, 120);
const shared = fc.constantFrom(false, false, true);

/** Mostly with key order and without backoff. */
export const orderedSettings: fc.Arbitrary<QueueSettings> = fc.record({
  partitions: fc.constant(2),
  leaseMs: fc.constantFrom(100, 250),
  order: fc.constantFrom("key", "key", "key", "fifo"),
  keyConcurrency: fc.constantFrom(0, 0, 2),
  maxConcurrency: fc.constantFrom(0, 0, 0, 0, 5),
  keyRatePerSecond: fc.constantFrom(0, 0, 0, 0, 5),
  ratePerSecond: fc.constantFrom(0, 0, 0, 0, 20),
  backoffFirstMs: fc.constantFrom(0, 0, 40),
  maxDeliveries: fc.constantFrom(0, 0, 3),
}).map(queueSettings);

const details: fc.Arbitrary<MessageDetails> = fc.oneof(
  { weight: 8, arbitrary: fc.record({ key: fc.constantFrom("a", "a", "b") }) },
  {
    weight: 1,
    arbitrary: fc.record(
      {
        key: fc.constantFrom("a", "b"),
        delayMs: fc.constant(30),
        priority: fc.constant(5),
        ttlMs: fc.constant(200),
      },
      { requiredKeys: ["key"] },
    ),
  },
  { weight: 1, arbitrary: fc.constant({}) },
);

const command: fc.Arbitrary<Command> = fc.oneof(
  {
    weight: 20,
    arbitrary: fc.record({
      kind: fc.constant("receive" as const),
      partitionId: fc.constant(partitionId),
      countMax: fc.constantFrom(1, 2, 3, 9),
      leaseMs: fc.constantFrom(0, 1, 50, 300),
      shared,
      keyRuns: fc.constantFrom(true, true, true, false),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.constantFrom<Command>(
      { kind: "purgePartition", partitionId },
      { kind: "removeMessage", partitionId, offset: 2 },
      {
        kind: "attachConsumer",
        sessionId: 3,
        consumerId: 9,
        partitionId,
        prefetch: 1,
        drain: false,
      },
      { kind: "detachConsumer", sessionId: 3, consumerId: 9, partitionId },
    ),
  },
);

/** Key order in which messages soon run out of attempts. */
export const blockingSettings: fc.Arbitrary<QueueSettings> = fc.record({
  settings: orderedSettings,
  maxDeliveries: fc.constantFrom(1, 1, 2),
  starvationLimit: fc.constantFrom(0, 2),
}).map(({ settings, ...others }) => ({ ...settings, ...others }));

export const endBlockStep: fc.Arbitrary<Step> = fc.record({
  kind: fc.constant("endBlock"),
  pickBlocker: fc.nat(3),
  isRedriven: fc.boolean(),
  passMs,
});

export const keyRunStep: fc.Arbitrary<Step> = fc.oneof(
  { weight: 3, arbitrary: indexKeysStep },
  {
    weight: 5,
    arbitrary: fc.record({
      kind: fc.constant("publish" as const),
      pickSession: fc.constant(0),
      partitionId: fc.constant(partitionId),
      sequence: fc.constant("next" as const),
      pickBatch: fc.constant(0),
      count: fc.integer({ min: 1, max: 5 }),
      partitionCount: fc.constant(undefined),
      details: fc.array(details, { minLength: 5, maxLength: 5 }),
      passMs,
    }),
  },
  { weight: 8, arbitrary: fc.record({ kind: fc.constant("command" as const), command, passMs }) },
  {
    weight: 10,
    arbitrary: fc.record({
      kind: fc.constant("settleSessionless" as const),
      partitionId: fc.constant(partitionId),
      operation: fc.constantFrom<0 | 1 | 2 | 3 | 4>(0, 0, 1, 1, 2, 2, 3, 4),
      shared,
      delayMs: fc.constantFrom(undefined, 0, 70),
      leaseMs: fc.constantFrom(undefined, 90, 1_000),
      words: fc.array(
        fc.record({
          which: fc.nat(9),
          isHeld: fc.constant(true),
          countOff: fc.constant(0),
        }),
        { minLength: 1, maxLength: 3 },
      ),
      passMs,
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant("update" as const),
      partitionId: fc.constant(partitionId),
      settings: orderedSettings,
      paused: fc.constant(false),
      revision: fc.integer({ min: 0, max: 30 }),
      growth: fc.constant("same" as const),
      passMs,
    }),
  },
  { weight: 3, arbitrary: fc.constant({ kind: "passToDeadline" as const, lessMs: 0 }) },
  { weight: 1, arbitrary: fc.constantFrom<Step>({ kind: "failover" }, { kind: "capture" }) },
  { weight: 1, arbitrary: fc.constant({ kind: "move" as const, pickPartition: 1 }) },
);
