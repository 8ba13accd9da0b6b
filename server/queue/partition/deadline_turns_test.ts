/** From feature level 6 on, partitions share the slices while due work is left over. */

import { assert, assertEquals } from "@std/assert";
import { SettleOperation } from "../../../format/commands.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { TestShard } from "../_model/test_shard.ts";
import { Partition } from "./partition.ts";

const SLICE = 8;
const BATCH = 10;
const BACKLOG = 40 * BATCH;
const DUE_MS = 1_000;
const SESSION = 2;

interface Timer {
  readonly settings: Partial<QueueSettings>;
  readonly start?: "lease" | "ack";
  /** The items of a partition whose timer has not been processed. */
  left(shard: TestShard, partitionId: number): number;
}

const TIMERS: Record<string, Timer> = {
  "delayed messages": {
    settings: { delayMs: DUE_MS },
    left: ({ machine }, id) => machine.stats(id)!.delayed,
  },
  // These expire a whole batch at a time, which is more than a slice.
  "messages with a TTL": {
    settings: { ttlMs: DUE_MS },
    left: ({ machine }, id) => machine.stats(id)!.ready,
  },
  "leases": {
    settings: { leaseMs: DUE_MS, backoffFirstMs: 60_000, backoffMaxMs: 60_000 },
    start: "lease",
    left: ({ machine }, id) => machine.stats(id)!.leased,
  },
  "job records": {
    settings: { resultTtlMs: DUE_MS },
    start: "ack",
    left: ({ machine }, id) => machine.partition(id)!.results?.recordCount ?? 0,
  },
};

/** Creates partitions from 1 on with that many items, and lets all become due, in that order. */
function setUp(level: number, { settings, start }: Timer, counts: readonly number[]): TestShard {
  const shard = new TestShard({ dueAtOnce: SLICE });
  shard.apply({ kind: "raiseLevel", level });
  shard.apply({ kind: "openSession", timeoutMs: 600_000, clientName: "client" });
  for (const [at, total] of counts.entries()) {
    const id = { sessionId: SESSION, partitionId: at + 1 };
    const queue = { queueId: at + 1, queueName: `queue-${at}`, partitionNumber: 0 };
    shard.apply({ kind: "createPartition", ...id, ...queue, settings: queueSettings(settings) });
    for (let baseSequence = 0; baseSequence < total; baseSequence += BATCH, shard.nowMs++) {
      const count = Math.min(BATCH, total);
      shard.apply({ kind: "publish", ...id, baseSequence, count, bytes: count });
    }
    if (start === undefined) continue;
    const consumer = { ...id, consumerId: at + 1 };
    shard.apply({ kind: "attachConsumer", ...consumer, prefetch: total, drain: false });
    if (start === "lease") continue;
    const offsets = Array.from({ length: total }, (_, offset) => offset);
    shard.apply({
      kind: "settle",
      ...consumer,
      operation: SettleOperation.ack,
      offsets,
      deliveryCounts: offsets.map(() => 1),
    });
  }
  shard.nowMs += 10 * DUE_MS;
  return shard;
}

for (const [name, timer] of Object.entries(TIMERS)) {
  Deno.test(`backlogs of due ${name} delay another queue's by a few commands`, () => {
    const ticksAt = (level: number): number => {
      const shard = setUp(level, timer, [BACKLOG, BACKLOG, 1]);
      assertEquals([1, 3].map((id) => timer.left(shard, id)), [BACKLOG, 1]);
      let ticks = 0;
      for (; timer.left(shard, 3) > 0; ticks++) {
        shard.pass(0);
        // With a multiple of three entries per tick, a plain rotation would always start alike.
        shard.index += 2;
        if (ticks < 3) shard.restart();
      }
      return ticks;
    };
    assert(ticksAt(5) >= 2 * BACKLOG / BATCH);
    assert(ticksAt(FEATURE_LEVEL) <= 8);
  });
}

Deno.test("the rest of a slice follows a deadline that a turn has uncovered", () => {
  const timer = TIMERS["delayed messages"]!;
  const shard = setUp(FEATURE_LEVEL, timer, [BACKLOG, BACKLOG, 1]);
  shard.pass(0);
  // A postponed expiry appears like this, once few enough messages are delayed.
  const { prototype } = Partition;
  const real = Object.getOwnPropertyDescriptor(prototype, "firstDeadlineMs")!;
  const define = (descriptor: PropertyDescriptor): void =>
    void Object.defineProperty(prototype, "firstDeadlineMs", descriptor);
  using _ = { [Symbol.dispose]: () => define(real) };
  define({
    get(this: Partition) {
      return this.identity.id === 2 && this.stats().delayed < BACKLOG ? 0 : real.get!.call(this);
    },
  });
  shard.pass(0);
  // The shares are 3, and the third partition leaves 1 of the slice.
  assertEquals([1, 2].map((id) => BACKLOG - timer.left(shard, id)), [SLICE + 3, 3 + 1]);
});
