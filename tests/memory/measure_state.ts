/**
 * Fills a state machine in several ways, and prints the ledger's estimate and the measured memory
 * of each as JSON. Needs `--v8-flags=--expose-gc`.
 *
 * @module
 */

import type { Command, MessageDetails } from "../../format/commands.ts";
import { FEATURE_LEVEL } from "../../format/feature_level.ts";
import { type GivenSettings, queueSettings } from "../../format/settings.ts";
import { SettleOperation, ShardMachine } from "../../server/queue/mod.ts";
import { JobBatchHeader } from "../../format/job_batch.ts";
import { ticketOf } from "../../server/queue/_model/batch_shard.ts";

const COUNT = 200_000;
const BATCH = 500;
const HOUR_MS = 3_600_000;

class Load {
  readonly machine = new ShardMachine({ shard: 0 });
  #index = 0;
  #sessionId = 0;

  constructor() {
    this.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  }

  apply(command: Command): number {
    const index = ++this.#index;
    const reply = this.machine.apply(
      { index, term: 1, timestampMs: 1.7e12 + index },
      command,
      false,
    );
    if (reply.kind === "refused") throw new Error(reply.message);
    return index;
  }

  queue(name: string, settings: GivenSettings = {}): void {
    this.apply({
      kind: "createQueue",
      name,
      settings: queueSettings(settings),
      acceptExisting: false,
      shardCount: 1,
    });
  }

  partition(settings: GivenSettings, partitionId = 1): void {
    const names = { queueId: partitionId, queueName: `queue-${partitionId}`, partitionNumber: 0 };
    this.apply({
      kind: "createPartition",
      partitionId,
      ...names,
      settings: queueSettings(settings),
    });
  }

  session(): number {
    return this.#sessionId = this.apply({
      kind: "openSession",
      timeoutMs: HOUR_MS,
      clientName: "load",
    });
  }

  publish(settings: GivenSettings, detailsOf?: (i: number) => MessageDetails, count = BATCH): void {
    this.partition({ leaseMs: HOUR_MS, ...settings });
    const sessionId = this.session();
    for (let baseSequence = 0; baseSequence < COUNT; baseSequence += count) {
      const at = (position: number): MessageDetails => detailsOf!(baseSequence + position);
      const details = detailsOf && { details: { hasOptions: true, at } };
      this.apply({
        kind: "publish",
        sessionId,
        partitionId: 1,
        baseSequence,
        count,
        bytes: count,
        ...details,
      });
    }
  }

  attach(consumerId: number, prefetch: number, partitionId = 1): void {
    const consumer = { sessionId: this.#sessionId, consumerId, partitionId };
    this.apply({ kind: "attachConsumer", ...consumer, prefetch, drain: false });
  }

  ack(count: number): void {
    this.attach(1, BATCH);
    for (let first = 0; first < count; first += BATCH) {
      const offsets = Array.from({ length: BATCH }, (_, i) => first + i);
      const consumer = { sessionId: this.#sessionId, consumerId: 1, partitionId: 1 };
      this.apply({
        kind: "settle",
        ...consumer,
        operation: 0,
        offsets,
        deliveryCounts: offsets.map(() => 1),
      });
    }
  }
}

/** A string as a decoder returns it, not a concatenation that shares its parts. */
function text(i: number, length: number): string {
  return JSON.parse(`"${String(i).padStart(length, "k")}"`);
}

function times(count: number, work: (i: number) => void): void {
  for (let i = 1; i <= count; i++) work(i);
}

const LOADS: Record<string, (load: Load) => void> = {
  "one key per message": (load) => load.publish({ order: "key" }, (i) => ({ key: `${i}` })),
  "one key for all": (load) => load.publish({ order: "key" }, () => ({ key: "a" })),
  "keys, mostly acked": (load) => {
    load.publish({ order: "key" }, (i) => ({ key: `${i}` }));
    load.ack(0.9 * COUNT);
  },
  "key runs": (load) => {
    load.publish({ order: "key" }, (i) => ({ key: `${i >> 1}` }));
    const receive = { partitionId: 1, countMax: BATCH, leaseMs: 0, keyRuns: true };
    times(COUNT / BATCH, () => load.apply({ kind: "receive", ...receive }));
  },
  delayed: (load) => load.publish({}, (i) => ({ delayMs: HOUR_MS + i * 7919 % HOUR_MS })),
  prioritized: (load) => load.publish({}, (i) => ({ priority: 1 + i % 9 })),
  "a TTL per message": (load) => load.publish({}, (i) => ({ ttlMs: HOUR_MS + i * 7919 % HOUR_MS })),
  "deduplication keys": (load) => load.publish({}, (i) => ({ unique: text(i, 200) })),
  "deduplication windows": (load) =>
    load.publish({}, (i) => ({ unique: text(i, 36), uniqueForMs: HOUR_MS })),
  leased: (load) => {
    load.publish({});
    times(4, (id) => load.attach(id, COUNT / 4));
  },
  history: (load) => {
    load.publish({ historyMs: HOUR_MS });
    load.ack(COUNT);
  },
  "short histories with evicted errors": (load) => {
    const sessionId = load.session();
    times(100, (partitionId) => {
      load.partition({ historyMs: HOUR_MS, leaseMs: HOUR_MS }, partitionId);
      load.apply({
        kind: "throttlePartition",
        partitionId,
        isThrottled: true,
        historyBytes: 100_000,
      });
      load.apply({ kind: "publish", sessionId, partitionId, baseSequence: 0, count: 1, bytes: 1 });
      load.attach(1, 1, partitionId);
      const lease = { sessionId, consumerId: 1, partitionId, offsets: [0] };
      times(600, (count) => {
        const failure = {
          operation: SettleOperation.return,
          reason: text(count, 1_000).replace("k", "\u2192"),
        };
        load.apply({ kind: "settle", ...lease, ...failure, deliveryCounts: [count] });
      });
    });
  },
  "job records": (load) => {
    load.publish({ resultTtlMs: HOUR_MS });
    load.ack(COUNT);
  },
  "keyed jobs without records yet": (load) =>
    load.publish({ resultTtlMs: HOUR_MS }, (i) => ({ key: text(i, 20) })),
  "keyed job records": (load) => {
    load.publish({ resultTtlMs: HOUR_MS }, (i) => ({ key: text(i, 20) }));
    load.ack(COUNT);
  },
  "interleaved batch members": (load) => {
    load.partition({});
    const headersOf = (at: number) => ({ [JobBatchHeader.member]: `0:${ticketOf(at % 2)}` });
    const batch = { sessionId: load.session(), partitionId: 1, count: BATCH, bytes: BATCH };
    for (let baseSequence = 0; baseSequence < COUNT; baseSequence += BATCH) {
      load.apply({ kind: "publish", ...batch, baseSequence, batchMembers: { headersOf } });
    }
  },
  queues: (load) =>
    times(10_000, (id) => {
      load.queue(`queue-${id}`);
      load.partition({}, id);
    }),
  "unused queues with a history and results": (load) =>
    times(10_000, (id) => load.partition({ historyMs: HOUR_MS, resultTtlMs: HOUR_MS }, id)),
  "queues with tags": (load) =>
    times(500, (id) => {
      const tags = Object.fromEntries(
        Array.from({ length: 40 }, (_, i) => [`t${i}`, text(id * 40 + i, 250)]),
      );
      load.queue(`queue-${id}`, { tags });
    }),
  "queues with a consumer": (load) => {
    load.session();
    times(10_000, (id) => {
      load.partition({}, id);
      load.attach(id, 10, id);
    });
  },
  "queues with one keyed message": (load) => {
    const sessionId = load.session();
    const details = { hasOptions: false, at: () => ({ key: "a" }) };
    times(2_000, (partitionId) => {
      load.partition({ order: "key" }, partitionId);
      load.apply({
        kind: "publish",
        sessionId,
        partitionId,
        baseSequence: 0,
        count: 1,
        bytes: 1,
        details,
      });
    });
  },
  "queues with one deduplication key": (load) => {
    const details = { hasOptions: true, at: () => ({ unique: "a" }) };
    const batch = { sessionId: load.session(), baseSequence: 0, count: 1, bytes: 1, details };
    times(2_000, (partitionId) => {
      load.partition({}, partitionId);
      load.apply({ kind: "publish", partitionId, ...batch });
    });
  },
  publishers: (load) => {
    load.partition({});
    times(5_000, () => {
      const sessionId = load.session();
      times(
        20,
        (i) =>
          load.apply({
            kind: "publish",
            sessionId,
            partitionId: 1,
            baseSequence: i - 1,
            count: 1,
            bytes: 1,
          }),
      );
    });
  },
  "clients that have exited without closing": (load) => {
    load.partition({});
    times(30_000, () => {
      const sessionId = load.apply({ kind: "openSession", timeoutMs: 100, clientName: "load" });
      const batch = { sessionId, partitionId: 1, baseSequence: 0, count: 1, bytes: 1 };
      load.apply({ kind: "publish", ...batch });
      load.apply({ kind: "detachSession", sessionId, attachIndex: sessionId });
    });
  },
  subscriptions: (load) => {
    load.queue("target");
    load.apply({ kind: "createTopic", topic: "events", options: {}, ifExists: "reject" });
    times(
      9_000,
      (i) =>
        load.apply({
          kind: "subscribe",
          subscription: { topic: "events", target: "target", pattern: `orders.${i}.created` },
        }),
    );
  },
};

function usedBytes(): number {
  // The second collection waits until the first has freed its buffers.
  times(2, () => (globalThis as unknown as { gc(): void }).gc());
  const { heapUsed, external } = Deno.memoryUsage();
  return heapUsed + external;
}

/** V8 can retain a load for a while. Freeing it later would reduce the next measurement. */
const kept: Load[] = [];

function measure(name: string): { name: string; estimate: number; measured: number } {
  const before = usedBytes();
  const load = new Load();
  kept.push(load);
  LOADS[name]!(load);
  const measured = usedBytes() - before;
  return { name, estimate: load.machine.memory.bytes, measured };
}

console.log(JSON.stringify(Object.keys(LOADS).map(measure)));
