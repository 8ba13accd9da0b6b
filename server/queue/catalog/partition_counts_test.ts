import { assertEquals } from "@std/assert";
import { PartitionCounts } from "./partition_counts.ts";

Deno.test("a moving partition counts in both shards, and as staying only in its target", () => {
  const counts = new PartitionCounts(10);
  const both = () => [0, 1].map((shard) => [counts.of(shard), counts.countAfterMoves(shard)]);
  const partition = { id: 1, number: 0, shard: 0 };
  counts.add(partition);
  assertEquals(both(), [[1, 1], [0, 0]]);
  counts.remove(partition);
  counts.add({ ...partition, movingTo: 1 });
  assertEquals(both(), [[1, 0], [1, 1]]);
  counts.remove({ ...partition, movingTo: 1 });
  assertEquals(both(), [[0, 0], [0, 0]]);
});
