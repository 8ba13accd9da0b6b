import { assertEquals } from "@std/assert";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import type { MachineLimits } from "../../../format/limits.ts";
import { JobsShard, LEASE_MS } from "../_model/jobs_shard.ts";
import { LiveEntries } from "../partition/live_entries.ts";

function withLeases(limits: Partial<MachineLimits> = {}, level = FEATURE_LEVEL) {
  const shard = new JobsShard(limits);
  shard.apply({ kind: "raiseLevel", level });
  shard.partition(1);
  const sessionId = shard.session();
  shard.attach(sessionId);
  shard.publish(sessionId, 0, 2);
  const save = (offset: number, bytes: number, sequence = 0) => {
    const lease = { partitionId: 1, sessionId, consumerId: 1, offset, deliveryCount: 1 };
    const value = new Uint8Array(bytes);
    const reply = shard.apply({ kind: "saveCheckpoint", ...lease, sequence, value });
    return reply.kind === "settled" ? reply.statuses[0] : reply.kind === "refused" && reply.reason;
  };
  return { shard, sessionId, save, storedBytes: () => shard.machine.partition(1)!.storedBytes };
}

Deno.test("a late retry does not replace a newer checkpoint", () => {
  const { shard, save, storedBytes } = withLeases();
  assertEquals(save(0, 20, 2), 0);
  shard.restart();
  assertEquals([save(0, 10, 1), storedBytes()], [0, 20]);
});

Deno.test("an expired lease saves no checkpoint, and an ack deletes it", () => {
  const { shard, sessionId, save, storedBytes } = withLeases();
  save(0, 20);
  shard.pass(LEASE_MS);
  assertEquals([save(0, 30), storedBytes()], [1, 20]);
  shard.pass(1_000);
  shard.attach(sessionId);
  const { deliveryCount } = shard.machine.partition(1)!.leases(sessionId, 1)[0]!;
  shard.settle(sessionId, [0], { deliveryCounts: [deliveryCount] });
  assertEquals(shard.machine.partition(1)!.checkpoints, undefined);
});

Deno.test("at level 5 and checkpointsPerPartition, only the first checkpoint of a job is rejected", () => {
  const { save } = withLeases({ checkpointsPerPartition: 1 }, 5);
  assertEquals([save(0, 1), save(1, 1), save(0, 2)], [0, "limitReached", 0]);
});

Deno.test("a running job saves its checkpoint beyond checkpointsPerPartition", () => {
  const { save } = withLeases({ checkpointsPerPartition: 1 });
  assertEquals([save(0, 1), save(1, 1)], [0, 0]);
});

Deno.test("compaction and repair find the entry of a job's newest checkpoint", () => {
  const { shard, save } = withLeases();
  const publishIndex = shard.machine.partition(1)!.firstEntryIndex;
  save(1, 10);
  save(1, 20, 1);
  const entryIndex = shard.index;
  const found = new Set<number>();
  const live = new LiveEntries((index) => found.add(index));
  for (const part of shard.machine.capture().parts()) live.take(part);
  while (live.step());
  assertEquals(found, new Set([publishIndex, entryIndex]));
  const dependents = [...shard.machine.partition(1)!.dependentMessages()];
  assertEquals(dependents.map((one) => [one.offset, one.entryIndex]), [[1, entryIndex]]);
});
