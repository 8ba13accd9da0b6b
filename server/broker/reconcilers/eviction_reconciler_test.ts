import { assertEquals } from "@std/assert";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import {
  type Command,
  FEATURE_LEVEL,
  type QueueSettings,
  queueSettings,
  type Reply,
  ShardMachine,
} from "../../queue/mod.ts";
import { SettleOperation } from "../../../format/commands.ts";
import { runningShard, shardHost } from "../cluster/_testing.ts";
import type { Refusal } from "../common/demand.ts";
import type { OutcomeCallback } from "../common/running_shard.ts";
import type { Usage } from "../common/shares.ts";
import { EvictionReconciler } from "./eviction_reconciler.ts";

const NO_MEMORY = { resource: "memory", owner: { kind: "queue", name: "q1" } } as Refusal;

/** An idle shard whose memory is full. */
class Rig {
  isMemoryFull = true;
  diskUsage: Usage | undefined;
  readonly admission = {
    preview: () => this.isMemoryFull ? NO_MEMORY : undefined,
    missingBytes: () => 0,
  };
  readonly machine = new ShardMachine({ shard: 0 });
  readonly clock = new ManualClock();
  proposals = 0;

  constructor() {
    this.#apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  }

  get nowMs(): number {
    return 1_000 + this.clock.monotonic();
  }

  proposeOwn(command: Command, done: OutcomeCallback): void {
    this.proposals++;
    const reply = this.#apply(command);
    done({ kind: "applied", reply, index: this.machine.appliedIndex, term: 1 });
  }

  /** Creates a partition with batches whose completion jobs have ended. */
  finish(partitionId: number, count: number, hasKeys: boolean): void {
    const queue = { queueId: partitionId, queueName: `q${partitionId}`, settings: queueSettings() };
    this.#apply({ kind: "createPartition", partitionId, partitionNumber: 0, ...queue });
    const rules = { onFailure: "continue", expiresInMs: 1_000, bytes: 1, priority: 0 } as const;
    for (let offset = 0; offset < count; offset++) {
      const token = String(offset).padStart(32, "0");
      const key = hasKeys ? { unique: token } : {};
      this.#apply({ kind: "createBatch", partitionId, token, ...key, ...rules });
      this.#apply({ kind: "removeMessage", partitionId, offset });
    }
  }

  /**
   * Creates a partition with the records of acked jobs.
   *
   * @param forwardedBytes The size of the message that each ack publishes.
   */
  ack(
    partitionId: number,
    settings: Partial<QueueSettings>,
    count: number,
    resultBytes: number,
    forwardedBytes = 0,
  ): void {
    const queue = { queueId: partitionId, queueName: `q${partitionId}`, partitionNumber: 0 };
    const all = queueSettings({ resultTtlMs: 86_400_000, ...settings });
    this.#apply({ kind: "createPartition", partitionId, ...queue, settings: all });
    const opened = this.#apply({ kind: "openSession", timeoutMs: 10_000, clientName: "test" });
    const consumer = { sessionId: (opened as { sessionId: number }).sessionId, partitionId };
    this.#apply({ kind: "publish", ...consumer, baseSequence: 0, count, bytes: count });
    this.#apply({
      kind: "attachConsumer",
      ...consumer,
      consumerId: 1,
      prefetch: count,
      drain: false,
    });
    const results = [new Uint8Array(resultBytes)];
    for (let offset = 0; offset < count; offset++) {
      const ack = {
        ...consumer,
        consumerId: 1,
        offsets: [offset],
        deliveryCounts: [1],
        results,
        resultsAt: 56,
      };
      const forward = { sequence: offset, answeredBelow: offset, bytes: forwardedBytes };
      const targets = [{ queue: "next", partition: 0 }];
      this.#apply(
        forwardedBytes > 0
          ? { kind: "settleAndPublish", ...ack, ...forward, targets }
          : { kind: "settle", ...ack, operation: SettleOperation.ack },
      );
    }
    assertEquals(this.records(partitionId), count);
  }

  records(partitionId: number): number {
    return this.machine.partition(partitionId)!.results!.recordCount;
  }

  lead(): void {
    const memory = { tenants: { of: () => undefined }, measureState: () => Infinity };
    const host = shardHost({ clock: this.clock, memory, shardCount: () => 1 });
    new EvictionReconciler(runningShard(this), host, { usageOf: () => this.diskUsage }).setLeading(
      true,
    );
  }

  kept(partitionId: number): number {
    return this.machine.jobBatches.batchesOf(partitionId).size;
  }

  #apply(command: Command): Reply {
    const meta = { index: this.machine.appliedIndex + 1, term: 1, timestampMs: this.nowMs };
    return this.machine.apply(meta, command);
  }
}

Deno.test("an idle shard drops other batches first, and those with keys after ten minutes", async () => {
  const rig = new Rig();
  rig.finish(1, 100, true);
  rig.finish(2, 10, false);
  rig.lead();
  await rig.clock.advance(10_000);
  assertEquals([rig.kept(1), rig.kept(2)], [100, 0]);
  rig.proposals = 0;
  await rig.clock.advance(580_000);
  assertEquals(rig.proposals, 0);
  await rig.clock.advance(20_000);
  assertEquals([rig.kept(1) < 50, rig.kept(1) > 0, rig.clock.timerCount], [true, true, 0]);
});

Deno.test("a drop that log skip has paused is not proposed, and other partitions give way", async () => {
  const rig = new Rig();
  rig.finish(1, 100, false);
  rig.finish(2, 10, false);
  rig.machine.pause({ kind: "dropFinishedBatches", partitionId: 1, records: 1 });
  rig.lead();
  await rig.clock.advance(10_000);
  rig.proposals = 0;
  await rig.clock.advance(10_000);
  assertEquals([rig.kept(1), rig.kept(2), rig.proposals], [100, 0, 0]);
});

for (const resource of ["memory", "disk"]) {
  Deno.test(`records give way when ${resource} is short, only with maxResults, and not at once`, async () => {
    const rig = new Rig();
    rig.isMemoryFull = resource === "memory";
    if (resource === "disk") rig.diskUsage = { capacity: 1e9, used: 1e9, reserved: 0, own: 0 };
    rig.ack(1, { maxResults: 100_000 }, 2_000, 10);
    rig.ack(2, {}, 2_000, 10);
    rig.lead();
    await rig.clock.advance(4_000);
    assertEquals(rig.records(1), 2_000);
    await rig.clock.advance(10_000);
    assertEquals([rig.records(1) < 1_000, rig.records(2), rig.clock.timerCount], [true, 2_000, 0]);
    const states = [0, 1_999].map((offset) => rig.machine.partition(1)!.job(offset).state);
    assertEquals(states, ["unrecorded", "completed"]);
  });
}

Deno.test("without a shortage, the results of a queue and the entries that they keep are bounded", async () => {
  const rig = new Rig();
  rig.isMemoryFull = false;
  const settings = { maxResults: 100_000 };
  rig.ack(1, settings, 2_000, 65_536);
  rig.ack(2, { ...settings, partitions: 8 }, 20, 100, 1 << 20);
  rig.ack(3, settings, 2_000, 100);
  rig.lead();
  await rig.clock.advance(10_000);
  assertEquals([rig.records(1), rig.records(2), rig.records(3)], [1_598, 12, 2_000]);
  assertEquals(rig.clock.timerCount, 0);
});
