import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { FEATURE_LEVEL } from "../../format/feature_level.ts";
import { QUEUE_SETTINGS, type QueueSettings, queueSettings } from "../../format/settings.ts";
import { deadLetteringShard } from "../../server/queue/_model/test_shard.ts";
import { Partition } from "../../server/queue/partition/partition.ts";
import { EMPTY } from "./_testing.ts";
import { editEffects } from "../../format/rules/edit_effects.ts";
import type { PartitionStats } from "../../format/views/partition_stats.ts";
import { lossCounters } from "../../server/queue/catalog/edit_risks.ts";
import { withLossNotes } from "./execute.ts";
import type { Definitions } from "./model.ts";
import { makePlan } from "./plan.ts";
import type { Plan, Planner } from "./planner.ts";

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
  deadLetterOverflow: [{ ...DROPS, maxReady: 10, deadLetterOverflow: true }, false],
  // These act on stored messages only together with a change of the TTL or the delay.
  retroactiveTtl: "keeps",
  retroactiveDelay: "keeps",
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
    if (count > 0) partition.publish({ ...batch, publisher: 0 }, 0);
  }
  partition.dropUndelivered();
  return partition;
}

function predicted(partition: Partition, change: Settings, keeps = false, inTransit = 0): number {
  const { settings } = partition.identity;
  const stats = partition.stats();
  const routed = (one: QueueSettings) => ({ ...one, ...keeps && { receivers: [queueSettings()] } });
  const { countLoss } = editEffects(routed(settings), routed({ ...settings, ...change }));
  return countLoss?.({ partitions: [stats], inTransit }) ?? 0;
}

/** Edits the partition, and returns the number of messages that this deleted. */
function deleted(partition: Partition, change: Settings): number {
  const held = () => partition.stats().ready + partition.stats().delayed;
  const before = held();
  const settings = { ...partition.identity.settings, ...change };
  partition.update({ settings, paused: false, revision: 1 }, 10);
  // The delayed messages become ready meanwhile.
  partition.advanceTime(2_000, Infinity);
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

Deno.test("the count for a size limit covers what a partition drops", async () => {
  const limits = fc.record(
    {
      overflow: fc.constantFrom("reject", "dropOldest"),
      maxMessages: fc.nat(40),
      maxBytes: fc.nat(40 * SIZE),
      maxReady: fc.integer({ min: -1, max: 40 }),
      maxReadyBytes: fc.integer({ min: -1, max: 40 * SIZE }),
    },
    { requiredKeys: [] },
  );
  await fc.assert(
    fc.property(limits, limits, fc.nat(30), fc.nat(5), (before, change, ready, delayed) => {
      const partition = filled({ ...before, overflow: "reject" }, ready, delayed);
      const [count, actual] = [predicted(partition, change), deleted(partition, change)];
      // Delayed messages above `maxMessages` or `maxBytes` can stay until the next publish.
      assert(count >= actual && count <= actual + delayed, `${count} for ${actual}`);
    }),
    { numRuns: 1_000 },
  );
});

Deno.test("a longer retroactive delay puts delayed messages with a TTL at risk", () => {
  const partition = filled({ ttlMs: 5_000, delayMs: 1_000, retroactiveDelay: true }, 10, 5);
  assertEquals(predicted(partition, { delayMs: 9_000 }, true), 5);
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

type Held = Partial<Record<"ready" | "leased" | "delayed" | "inTransit", number>>;

function file(queues: Record<string, Settings>): Definitions {
  return { queues: Object.entries(queues).map(([name, settings]) => ({ name, settings })) };
}

/** Plans the second file for a cluster that has the first, and messages only in the queue `q`. */
function planFor(first: Definitions, second: Definitions, held: Held): Promise<Plan> {
  const { catalog } = makePlan(EMPTY, first) as Planner;
  const entries = new Map(catalog.list().map((one) => [one.name, one]));
  const subscriptions = [...catalog.topics.subscriptions.ofTopic("t").values()];
  const plan = makePlan({ ...EMPTY, entries, subscriptions }, second);
  assertEquals(plan.problems, []);
  const losses = Array.from(lossCounters(catalog, plan.changedQueues), ([queue, countLoss]) => {
    const { inTransit = 0, ...counts } = queue === "q" ? held : {};
    const totals = { consumers: 0, published: 1, bytesPublished: SIZE };
    const stats = { ready: 0, leased: 0, delayed: 0, ...totals, ...counts } as PartitionStats;
    return { queue, messages: countLoss({ partitions: [stats], inTransit }), results: 0 };
  });
  return Promise.resolve(withLossNotes(plan, losses.filter(({ messages }) => messages > 0)));
}

async function atRisk(first: Definitions, second: Definitions, held: Held): Promise<number> {
  const { losses } = await planFor(first, second, held);
  return losses!.find(({ queue }) => queue === "q")?.messages ?? 0;
}

const PLAIN = file({ q: {} });
const EXPIRES_NOW = { ttlMs: 1, retroactiveTtl: true, deadLetterExpired: true };
const SPILLS = { ...DROPS, maxMessages: 2, deadLetterOverflow: true };

Deno.test("limits on ready messages count leased and delayed messages", async () => {
  assertEquals(await atRisk(PLAIN, file({ q: { ...DROPS, maxReady: 1 } }), { leased: 6 }), 5);
  const capped = file({ q: { ...DROPS, maxReadyBytes: SIZE } });
  assertEquals(await atRisk(PLAIN, capped, { delayed: 6 }), 5);
});

Deno.test("expired messages are at risk if a policy makes their dead-letter queue drop", async () => {
  const second = file({ q: EXPIRES_NOW });
  const defaults = { ...DROPS, maxMessages: 2 };
  const policies = [{ name: "p", pattern: "*.dead", defaults, limits: {}, maxQueues: 0 }];
  assertEquals(await atRisk(PLAIN, second, { ready: 6 }), 0);
  assertEquals(await atRisk(PLAIN, { ...second, policies }, { ready: 6 }), 6);
});

Deno.test("expired messages are at risk if their dead-letter queue has a TTL", async () => {
  const second = file({ q: { ...EXPIRES_NOW, deadLetterQueue: "d" }, d: { ttlMs: 500 } });
  assertEquals(await atRisk(PLAIN, second, { ready: 6 }), 6);
});

Deno.test("expired messages are at risk if a subscriber of their topic deletes them", async () => {
  const routed = (q: Settings, d: Settings, pattern: string): Definitions => ({
    ...file({ q: { ...q, deadLetterTopic: "t" }, d }),
    topics: [{ name: "t", options: {} }],
    subscriptions: [{ topic: "t", target: "d", pattern }],
  });
  const count = (d: Settings, pattern: string) =>
    atRisk(routed({}, d, pattern), routed(EXPIRES_NOW, d, pattern), { ready: 6 });
  assertEquals(
    [await count({}, "#"), await count({}, "a"), await count({ ttlMs: 1 }, "#")],
    [0, 0, 6],
  );
});

Deno.test("a queue that becomes a dead-letter queue loses its expiring messages", async () => {
  const first = file({ q: KEEPS_EXPIRED });
  const other = { deadLetterQueue: "q" };
  assertEquals(await atRisk(first, file({ q: KEEPS_EXPIRED, other }), { ready: 6 }), 6);
  assertEquals(await atRisk(first, file({ other }), { ready: 6 }), 6);
});

Deno.test("a queue without a step is at risk if its dead-letter queue gets a tighter limit", async () => {
  const first = file({ q: { ...KEEPS_EXPIRED, deadLetterQueue: "d" }, d: { ttlMs: 500 } });
  const { notes } = await planFor(first, file({ d: { ttlMs: 400 } }), { ready: 6 });
  assertEquals(notes, [
    { message: 'The changes can delete 6 messages in "q" (needs --accept-loss)' },
  ]);
  assertEquals(await atRisk(first, file({ d: { ttlMs: 600 } }), { ready: 6 }), 0);
});

Deno.test("messages may have their own TTL when expired messages are no longer kept", async () => {
  const first = file({ q: { deadLetterExpired: true } });
  const discards = file({ q: { deadLetterExpired: true, discardDeadLetters: true } });
  assertEquals(await atRisk(first, PLAIN, { ready: 6 }), 6);
  assertEquals(await atRisk(first, discards, { ready: 6 }), 6);
});

Deno.test("a new TTL that is not retroactive applies to messages in transit", async () => {
  const held = { ready: 1, inTransit: 5 };
  assertEquals(await atRisk(PLAIN, file({ q: { ttlMs: 500 } }), held), 5);
  assertEquals(await atRisk(PLAIN, file({ q: KEEPS_EXPIRED }), held), 0);
  const dead = (q: Settings) => file({ source: { deadLetterQueue: "q" }, q });
  assertEquals(await atRisk(dead({ maxMessages: 1 }), dead(KEEPS_EXPIRED), held), 5);
});

Deno.test("discardDeadLetters puts leased messages at risk", async () => {
  const second = file({ q: { discardDeadLetters: true } });
  assertEquals(await atRisk(PLAIN, second, { ready: 3, leased: 6 }), 6);
});

Deno.test("overflow that a dead-letter queue keeps is not at risk", async () => {
  assertEquals(await atRisk(PLAIN, file({ q: SPILLS }), { ready: 6 }), 0);
});

Deno.test("overflow is at risk if the outbox or the dead-letter queue may be full", async () => {
  assertEquals(await atRisk(PLAIN, file({ q: SPILLS }), { ready: 30_002 }), 30_000);
  const limited = file({ q: { ...SPILLS, deadLetterQueue: "d" }, d: { maxMessages: 1 } });
  assertEquals(await atRisk(PLAIN, limited, { ready: 6 }), 4);
});

Deno.test("a queue is at risk if a queue behind its topic or its forward gets a TTL", async () => {
  const q = { deadLetterExpired: true, deadLetterRoutingKey: "good" };
  const viaTopic = (d: Settings): Definitions => ({
    ...file({ q: { ...q, deadLetterTopic: "t" }, d }),
    topics: [{ name: "t", options: {} }],
    subscriptions: [{ topic: "t", target: "d", pattern: "good" }],
  });
  const viaKey = (d: Settings) =>
    file({ q: { ...q, deadLetterForward: "d.{routingKey}" }, "d.good": d });
  for (const route of [viaTopic, viaKey]) {
    assertEquals(await atRisk(route({}), route({ ttlMs: 500 }), { ready: 6 }), 6);
    assertEquals(await atRisk(route({}), route({ leaseMs: 5_000 }), { ready: 6 }), 0);
    assertEquals(await atRisk(route({}), route({ ttlMs: 500 }), {}), 0);
  }
});

Deno.test("a queue is at risk if the second hop of its dead letters stops keeping them", async () => {
  const chain = (d: Settings) =>
    file({ q: { deadLetterExpired: true, deadLetterForward: "d" }, d: { ttlMs: 500, ...d } });
  assertEquals(await atRisk(chain({ deadLetterExpired: true }), chain({}), { ready: 6 }), 6);
  assertEquals(await atRisk(chain({}), chain({ deadLetterExpired: true }), { ready: 6 }), 0);
});
