/**
 * Random queue settings, for the comparison with the reference model.
 *
 * @module
 */

import * as fc from "fast-check";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import type { TagChanges } from "../../../format/tags.ts";

/** The generators for single settings, which random queue edits also use. */
export const leaseMs = fc.constantFrom(100, 250, 1_000);
export const limits = {
  maxMessages: fc.constantFrom(0, 0, 0, 3, 8),
  maxBytes: fc.constantFrom(0, 0, 0, 25, 90),
  maxReady: fc.constantFrom(-1, -1, -1, -1, 0, 2, 6),
  maxReadyBytes: fc.constantFrom(-1, -1, -1, -1, 0, 35),
  maxConcurrency: fc.constantFrom(0, 0, 0, 0, 2, 3, 7),
  overflow: fc.constantFrom<"reject" | "dropOldest">("reject", "dropOldest"),
};
/**
 * Settings for a partition that is created directly, so its fan-out targets are not in the catalog.
 */
export const settings: fc.Arbitrary<QueueSettings> = fc.record(
  {
    partitions: fc.integer({ min: 1, max: 3 }),
    leaseMs,
    maxDeliveries: fc.constantFrom(0, 2, 3),
    backoffFirstMs: fc.constantFrom(0, 20, 100),
    backoffMaxMs: fc.constantFrom(50, 1_000),
    backoffFactor: fc.constantFrom(1, 2),
    ttlMs: fc.constantFrom(0, 0, 0, 400, 400, 900),
    retroactiveTtl: fc.boolean(),
    retroactiveDelay: fc.boolean(),
    purgeDeduplication: fc.boolean(),
    deadLetterExpired: fc.boolean(),
    deadLetterOverflow: fc.boolean(),
    maxPriority: fc.constantFrom(15, 15, 15, 0, 5),
    deadLetterRoutingKey: fc.constantFrom("{routingKey}", "", "key"),
    destination: fc.constantFrom<Partial<QueueSettings>>(
      {},
      {},
      {},
      {},
      { deadLetterTopic: "failed" },
      { deadLetterForward: "next" },
      { deadLetterForward: "{routingKey}" },
      { discardDeadLetters: true },
    ),
    starvationLimit: fc.constantFrom(0, 0, 1, 3),
    order: fc.constantFrom("fifo", "fifo", "key"),
    keyConcurrency: fc.constantFrom(0, 0, 0, 2),
    keyRatePerSecond: fc.constantFrom(0, 0, 0, 0.7, 1, 3, 20),
    delayMs: fc.constantFrom(0, 0, 0, 0, 0, 0, 150, 600),
    ratePerSecond: fc.constantFrom(0, 0, 0, 0, 0.9, 7, 30),
    rateBurst: fc.constantFrom(0, 0, 4),
    autoDelete: fc.constantFrom(false, false, true),
    deletionProtection: fc.constantFrom(false, false, false, true),
    keyHeader: fc.constant(""),
    uniqueHeader: fc.constant(""),
    fairKeys: fc.boolean(),
    orderedDebounce: fc.boolean(),
    singleActiveConsumer: fc.constantFrom(false, false, true),
    historyMs: fc.constantFrom(0, 300, 2_500),
    resultTtlMs: fc.constantFrom(0, 200, 3_000, 60_000),
    maxResults: fc.constantFrom(0, 0, 2, 100),
    feeds: fc.constantFrom<QueueSettings["feeds"]>(
      [],
      [],
      [{ queue: "next" }],
      [
        { queue: "next", key: "a" },
        { queue: "missing" },
        { queue: "other", headers: { kind: "ur*t" } },
        { queue: "next", key: "*" },
      ],
    ),
    feedsOnly: fc.boolean(),
    ...limits,
  },
  { requiredKeys: ["partitions"] },
).map(({ destination, ...others }) =>
  queueSettings({ ...others, ...destination, ...others.partitions > 1 && { autoDelete: false } })
);

/** Tags and tag changes for queues in the catalog. */
export const tags = fc.constantFrom<QueueSettings["tags"]>({}, { a: "1" }, { b: "2", a: "3" });
export const changeTags = fc.constantFrom<TagChanges>({ a: null }, { c: "4", b: null });

/** Links between the queues in the catalog. */
export const deadLetterQueue = fc.constantFrom("", "", "b", "c", "d", "a.dead");
export const feeds = fc.constantFrom<QueueSettings["feeds"]>(
  [],
  [{ queue: "b" }],
  [{ queue: "c", key: "k" }, { queue: "d" }],
  [{ queue: "a" }],
);
