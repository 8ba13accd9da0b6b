/**
 * Random steps around a reply queue, in which an ack stores its replies directly.
 *
 * @module
 */

import * as fc from "fast-check";
import type { Command } from "../../../format/commands.ts";
import { queueSettings } from "../../../format/settings.ts";
import { settings } from "./random_settings.ts";
import { step } from "./random_steps.ts";
import { feedPartitionsOf, REPLY_QUEUE as name, type Step } from "./step_commands.ts";

/** The ID that the catalog assigns to the reply queue's first partition. */
const partitionId = 4;

const passMs = fc.constantFrom(0, 0, 0, 15, 120);

const requests: Step = {
  kind: "publish",
  pickSession: 0,
  partitionId: 1,
  sequence: "next",
  pickBatch: 0,
  count: 5,
  partitionCount: undefined,
  details: undefined,
  passMs: 0,
};

function commandStep(command: Command): Step {
  return { kind: "command", command, passMs: 0 };
}

/** Creates the reply queue, with any settings, and some requests. It follows `setUp()`. */
export const replySetUp: fc.Arbitrary<Step[]> = settings.map((settings) => {
  const created = { kind: "createQueue", shardCount: 1, acceptExisting: false } as const;
  const identity = { partitionId, queueId: 3, queueName: name, partitionNumber: 0 };
  const commands: Command[] = [
    // This queue takes ID 3, which `setUp()` uses without the catalog.
    { ...created, name: "filler", settings: queueSettings() },
    { ...created, name, settings },
    { kind: "createPartition", ...identity, settings, ...feedPartitionsOf(settings) },
  ];
  return [...commands.map(commandStep), requests, requests];
});

export const replyStep: fc.Arbitrary<Step> = fc.oneof(
  { weight: 10, arbitrary: step },
  { weight: 10, arbitrary: step.map(onReplyQueue) },
  { weight: 2, arbitrary: fc.constant(requests) },
  {
    weight: 10,
    arbitrary: fc.record({
      kind: fc.constant("settleAndPublish" as const),
      pickConsumer: fc.nat(20),
      which: fc.nat(9),
      countOff: fc.constant(0),
      sequence: fc.nat(40),
      answered: fc.constant(0),
      targets: fc.integer({ min: 1, max: 3 }),
      replies: fc.constantFrom(...["plain", "plain", "plain", "plain", "keyed"] as const),
      passMs,
    }),
  },
  { weight: 3, arbitrary: fc.constant({ kind: "transferDone" as const, count: 6, passMs: 0 }) },
  {
    weight: 1,
    arbitrary: fc.constantFrom<Command>(
      { kind: "deleteQueue", name },
      { kind: "createQueue", name, settings: queueSettings(), shardCount: 1, acceptExisting: true },
      { kind: "purgePartition", partitionId },
      { kind: "attachSession", sessionId: 4 },
    ).map(commandStep),
  },
);

/** Redirects a step that names a partition to the reply queue. */
function onReplyQueue(step: Step): Step {
  if (step.kind === "ofSession") {
    const make = (sessionId: number, attachIndex: number) =>
      redirect(step.make(sessionId, attachIndex));
    return { ...step, make };
  }
  return step.kind === "command" ? { ...step, command: redirect(step.command) } : redirect(step);
}

function redirect<T extends object>(value: T): T {
  return "partitionId" in value ? { ...value, partitionId } : value;
}
