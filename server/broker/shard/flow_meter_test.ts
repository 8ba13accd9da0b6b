import { assert, assertEquals } from "@std/assert";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import { queueSettings, SettleOperation, ShardMachine } from "../../queue/mod.ts";
import { FlowMeter } from "./flow_meter.ts";

/** A state machine with partitions to publish to, and a meter that is checked every 100 ms. */
function setUp() {
  const clock = new ManualClock();
  const meter = new FlowMeter(clock);
  const machine = new ShardMachine({ shard: 0 });
  let index = 0;
  const apply = (command: Parameters<ShardMachine["apply"]>[1]) =>
    machine.apply({ index: ++index, term: 1, timestampMs: 1_000 }, command);
  const create = (partitionId: number) =>
    apply({
      kind: "createPartition",
      partitionId,
      queueId: partitionId,
      queueName: `queue ${partitionId}`,
      partitionNumber: 0,
      settings: queueSettings({}),
    });
  apply({ kind: "openSession", timeoutMs: 60_000, clientName: "" });
  create(1);
  const sequences = new Map<number, number>();
  return {
    create,
    arrived: (partitionId: number) => meter.arrived(machine, partitionId),
    /** Which of the partitions 1 to 3 have changed after an entry, and the entry to resume from. */
    changesAfter(entry: number) {
      const { index, includes } = meter.changesAfter(machine, entry);
      return { index, changed: [1, 2, 3].filter(includes) };
    },
    attach: (partitionId: number) =>
      apply({
        kind: "attachConsumer",
        sessionId: 1,
        consumerId: 1,
        partitionId,
        prefetch: 1,
        drain: false,
      }),
    detach: (partitionId: number) =>
      apply({ kind: "detachConsumer", sessionId: 1, consumerId: 1, partitionId }),
    /** How long ago partition 1 made progress. */
    sinceProgress: () => clock.now() - (meter.progressAtMs(1) ?? NaN),
    ack: (offset: number) =>
      apply({
        kind: "settle",
        sessionId: 1,
        consumerId: 1,
        partitionId: 1,
        operation: SettleOperation.ack,
        offsets: [offset],
        deliveryCounts: [1],
      }),
    begin: () => meter.begin(machine),
    publish(count: number, partitionId = 1) {
      const baseSequence = sequences.get(partitionId) ?? 0;
      sequences.set(partitionId, baseSequence + count);
      apply({ kind: "publish", sessionId: 1, partitionId, baseSequence, count, bytes: count });
    },
    async pass(ms: number) {
      for (let left = ms; left > 0; left -= 100) {
        await clock.advance(Math.min(left, 100));
        meter.check(machine);
      }
    },
    published(partitionId = 1) {
      const { published, windowMs } = meter.rates(machine, partitionId);
      return [published, windowMs];
    },
  };
}

Deno.test("a new leader's rate is the average since the start of its term", async () => {
  const { begin, publish, pass, published } = setUp();
  publish(1_000);
  assertEquals(published(), [0, 0]);
  begin();
  publish(20);
  await pass(2_000);
  assertEquals(published(), [10, 2_000]);
});

Deno.test("a burst at the start of a term does not inflate the rate", async () => {
  const { begin, publish, pass, published } = setUp();
  begin();
  publish(100);
  assertEquals(published(), [100, 1_000]);
  await pass(4_000);
  assertEquals(published(), [25, 4_000]);
});

Deno.test("traffic older than ten seconds does not count", async () => {
  const { begin, publish, pass, published } = setUp();
  begin();
  publish(1_000);
  await pass(7_000);
  assertEquals(published(), [1_000 * 1_000 / 7_000, 7_000]);
  await pass(3_500);
  assertEquals(published(), [0, 5_500]);
  publish(11);
  assertEquals(published(), [2, 5_500]);
});

Deno.test("a new partition starts at zero, and a missing one has no rate", async () => {
  const { begin, create, publish, pass, published } = setUp();
  begin();
  create(2);
  publish(5, 2);
  await pass(1_000);
  assertEquals(published(2), [5, 1_000]);
  assertEquals(published(3), [0, 0]);
});

Deno.test("traffic from before a partition moved here does not count", async () => {
  const { arrived, begin, create, publish, pass, published } = setUp();
  begin();
  create(2);
  publish(1_000, 2);
  arrived(2);
  publish(5, 2);
  await pass(1_000);
  assertEquals(published(2), [5, 1_000]);
});

Deno.test("a repeated query returns the partitions that have changed since the last", async () => {
  const { attach, detach, begin, create, publish, pass, changesAfter } = setUp();
  create(2);
  create(3);
  begin();
  publish(1, 2);
  // Changes are not tracked before the first query.
  const first = changesAfter(0);
  assertEquals(first.changed, [1, 2, 3]);
  await pass(1_000);
  publish(1, 2);
  const second = changesAfter(first.index);
  assertEquals(second.changed, [2]);
  await pass(1_000);
  attach(3);
  const third = changesAfter(second.index);
  assertEquals(third.changed, [3]);
  assertEquals(changesAfter(first.index).changed, [2, 3]);
  await pass(1_000);
  detach(3);
  const fourth = changesAfter(third.index);
  assertEquals(fourth.changed, [3]);
  await pass(1_000);
  assertEquals(changesAfter(fourth.index).changed, []);
  // Tracked changes do not carry over to the next term.
  begin();
  assertEquals(changesAfter(second.index).changed, [1, 2, 3]);
});

Deno.test("a backlog makes progress when work starts or a message is acked, not when it grows", async () => {
  const { begin, publish, attach, ack, pass, sinceProgress } = setUp();
  begin();
  publish(2);
  await pass(30_000);
  assert(sinceProgress() >= 25_000);
  attach(1);
  await pass(5_000);
  assert(sinceProgress() <= 5_000, "the first job has started");
  publish(1);
  await pass(20_000);
  assert(sinceProgress() >= 20_000, "a publish is no progress");
  ack(0);
  await pass(5_000);
  assert(sinceProgress() <= 5_000);
  ack(1);
  await pass(5_000);
  assertEquals(sinceProgress(), NaN, "no message is ready");
});
