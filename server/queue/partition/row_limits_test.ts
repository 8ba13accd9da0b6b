import { assertEquals } from "@std/assert";
import { SettleOperation } from "../../../format/commands.ts";
import { BatchShard } from "../_model/batch_shard.ts";

/** A partition with a limit of four rows, six messages, and a consumer with credit for all. */
function consumed(level = 5): { shard: BatchShard; sessionId: number } {
  const shard = new BatchShard({ maxDeliveries: 2 }, { partitionRows: 4, level });
  shard.add(undefined, Array(6).fill({}));
  const sessionId = shard.session();
  shard.attach(sessionId);
  return { shard, sessionId };
}

Deno.test("from level 5, deliveries wait while the lease table is full", () => {
  assertEquals(consumed(4).shard.machine.stats(1)!.leased, 6);
  const { shard, sessionId } = consumed();
  shard.apply({ kind: "receive", partitionId: 1, countMax: 1, leaseMs: 0 });
  assertEquals(shard.machine.stats(1)!.leased, 4);
  shard.restart();
  shard.settle(sessionId, [0]);
  assertEquals(shard.delivered(), `${sessionId}:4`);
});

Deno.test("release counts stop at half of the rows", () => {
  const { shard, sessionId } = consumed();
  shard.settle(sessionId, [0, 1, 2], { operation: SettleOperation.return });
  shard.settle(sessionId, [0], { operation: SettleOperation.return, deliveryCounts: [2] });
  shard.restart();
  assertEquals([0, 1, 2].map((offset) => shard.machine.partition(1)!.releasesOf(offset)), [
    2,
    1,
    0,
  ]);
});

Deno.test("poison candidates stop at half of the rows, and no message is lost", () => {
  const { shard } = consumed();
  shard.pass(3_600_000);
  const header = [...shard.machine.capture().parts()].find((part) => part.kind === "partition");
  assertEquals([header?.suspects?.length, shard.live.length], [2, 6]);
});

Deno.test("members are rejected while a partition has too many runs of them", () => {
  const shard = new BatchShard({}, { partitionRows: 4 });
  const add = (batch?: number) => shard.add(batch, [{}]).kind === "published";
  assertEquals([1, 2, 1, 2, undefined].map(add), [true, true, true, false, true]);
  shard.run(0);
  shard.restart();
  assertEquals([2, 1].map(add), [true, false]);
});
