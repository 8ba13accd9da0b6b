import { assert, assertEquals } from "@std/assert";
import fc from "fast-check";
import type { QueueReport } from "../../mod.ts";
import { FEATURE_LEVEL } from "../../format/feature_level.ts";
import { QUEUE_SETTINGS, type QueueSettings, queueSettings } from "../../format/settings.ts";
import { deadLetteringShard } from "../../server/queue/_model/test_shard.ts";
import { Partition } from "../../server/queue/partition/partition.ts";
import { editEffects } from "./edit_warnings.ts";

type Settings = Partial<QueueSettings>;

/** An edit that can delete stored messages: the settings before it, and the setting's new value. */
type Deleting<Value> = readonly [before: Settings, value: Value];

const DROPS = { overflow: "dropOldest" } as const;
const KEEPS_EXPIRED = { ttlMs: 5_000, deadLetterExpired: true };

/**
 * What a change of each setting does to stored messages. A new setting fails to compile until it is
 * classified here. If it can delete messages, `editEffects()` must count them.
 */
const EFFECTS: { readonly [N in keyof QueueSettings]: "keeps" | Deleting<QueueSettings[N]> } = {
  maxMessages: [DROPS, 1],
  maxBytes: [DROPS, 1],
  maxReady: [DROPS, 0],
  maxReadyBytes: [DROPS, 0],
  overflow: [{ maxReady: 1 }, "dropOldest"],
  delayMs: [{ ...DROPS, maxReady: 10, delayMs: 1_000, retroactiveDelay: true }, 0],
  ttlMs: [{ retroactiveTtl: true }, 1],
  deadLetterExpired: [KEEPS_EXPIRED, false],
  maxDeliveries: [{ discardDeadLetters: true }, 1],
  discardDeadLetters: [{}, true],
  forDeadLetters: [KEEPS_EXPIRED, true],
  deadLetterQueue: [{}, "full"],
  deadLetterTopic: [{}, "unbound"],
  deadLetterForward: [{}, "missing"],
  deadLetterRoutingKey: [{ deadLetterTopic: "events" }, "unbound"],
  removeUnusedMs: [{}, 1_000],
  autoDelete: [{}, true],
  // These act on stored messages only together with a change of the TTL, the delay or a limit.
  retroactiveTtl: "keeps",
  retroactiveDelay: "keeps",
  deadLetterOverflow: "keeps",
  // Old partitions keep their capacity until they are drained.
  partitions: "keeps",
  // These delete records of finished messages.
  historyMs: "keeps",
  resultTtlMs: "keeps",
  maxResults: "keeps",
  // Waiting copies still arrive.
  feeds: "keeps",
  feedsOnly: "keeps",
  leaseMs: "keeps",
  backoffFirstMs: "keeps",
  backoffMaxMs: "keeps",
  backoffFactor: "keeps",
  backoffJitterPercent: "keeps",
  starvationLimit: "keeps",
  order: "keeps",
  keyConcurrency: "keeps",
  keyRatePerSecond: "keeps",
  fairKeys: "keeps",
  ratePerSecond: "keeps",
  tags: "keeps",
  messageBytesMax: "keeps",
  receiveWaitMs: "keeps",
  rateBurst: "keeps",
  purgeDeduplication: "keeps",
  resultBytesMax: "keeps",
  maxConcurrency: "keeps",
  singleActiveConsumer: "keeps",
  maxPriority: "keeps",
  sqsAttributes: "keeps",
  amqpDeclaration: "keeps",
  deletionProtection: "keeps",
  keyHeader: "keeps",
  uniqueHeader: "keeps",
  orderedDebounce: "keeps",
};

const SIZE = 10;

/** A real partition with ready and delayed messages. */
function filled(settings: Settings, ready: number, delayed: number): Partition {
  const queue = { id: 1, queueId: 1, queueName: "jobs", number: 0, paused: false, revision: 0 };
  const shard = { ...deadLetteringShard(() => true), level: FEATURE_LEVEL };
  const partition = new Partition({ ...queue, settings: queueSettings(settings) }, shard);
  for (const [at, count] of [ready, delayed].entries()) {
    const details = { hasOptions: true, at: () => ({ delayMs: at * 1_000 }) };
    const batch = { count, bytes: count * SIZE, entryIndex: at + 1, term: 1, details };
    if (count > 0) partition.publish(batch, 0);
  }
  partition.dropUndelivered();
  return partition;
}

function predicted(partition: Partition, change: Settings, keeps = false, inTransit = 0): number {
  const { settings } = partition.identity;
  const stats = partition.stats();
  const report = { ...stats, partitions: [stats] } as unknown as QueueReport;
  const { warnings, countLoss } = editEffects(settings, { ...settings, ...change }, keeps);
  return warnings.length === 0 ? 0 : countLoss(report, inTransit);
}

/** Edits the partition, and returns the number of messages that this deleted. */
function deleted(partition: Partition, change: Settings): number {
  const held = () => partition.stats().ready + partition.stats().delayed;
  const before = held();
  const settings = { ...partition.identity.settings, ...change };
  partition.update({ settings, paused: false, revision: 1 }, 10);
  partition.advanceTime(10, Infinity);
  partition.dropUndelivered();
  return before - held();
}

Deno.test("every setting that can delete messages is counted, and only if the queue has some", () => {
  assertEquals(Object.keys(EFFECTS).sort(), Object.keys(QUEUE_SETTINGS).sort());
  for (const [name, effect] of Object.entries(EFFECTS)) {
    if (effect === "keeps") continue;
    const [before, value] = effect;
    assert(predicted(filled(before, 10, 5), { [name]: value }) > 0, name);
    assertEquals(predicted(filled(before, 0, 0), { [name]: value }), 0, name);
  }
});

Deno.test("the other settings delete nothing from a queue at its limit", () => {
  for (const [name, setting] of Object.entries(QUEUE_SETTINGS)) {
    if (EFFECTS[name as keyof QueueSettings] !== "keeps" || name === "partitions") continue;
    const values = "max" in setting ? [setting.min, setting.max] : [];
    for (const value of typeof setting.default === "boolean" ? [true] : values) {
      const partition = filled({ ...DROPS, maxMessages: 15, ttlMs: 5_000 }, 10, 5);
      assertEquals(predicted(partition, { [name]: value }), 0, name);
      assertEquals(deleted(partition, { [name]: value }), 0, name);
    }
  }
});

Deno.test("the count for a size limit is what a partition drops", () => {
  const limits = fc.record({
    overflow: fc.constantFrom("reject", "dropOldest"),
    maxMessages: fc.nat(40),
    maxBytes: fc.nat(40 * SIZE),
    maxReady: fc.integer({ min: -1, max: 40 }),
    maxReadyBytes: fc.integer({ min: -1, max: 40 * SIZE }),
  }, { requiredKeys: [] });
  fc.assert(
    fc.property(limits, limits, fc.nat(30), fc.nat(5), (before, change, ready, delayed) => {
      const partition = filled({ ...before, overflow: "reject" }, ready, delayed);
      assertEquals(predicted(partition, change), deleted(partition, change));
    }),
    { numRuns: 1_000 },
  );
});

Deno.test("messages in transit count toward a limit that starts to drop", () => {
  assertEquals(predicted(filled({ maxMessages: 10 }, 10, 0), DROPS, true, 7), 7);
});

Deno.test("messages that become dead letters, or keep their TTL, are not at risk", () => {
  const kept = filled({ deadLetterExpired: true, retroactiveTtl: true }, 10, 5);
  assertEquals(predicted(kept, { ttlMs: 1, maxDeliveries: 1 }, true), 0);
  assertEquals(predicted(kept, { ttlMs: 1 }, false), 15);
  assertEquals(predicted(filled({}, 10, 5), { ttlMs: 1 }), 0);
});
