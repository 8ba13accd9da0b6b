import { assert, assertEquals } from "@std/assert";
import { Consumer } from "../messages/consumer.ts";
import { Partition } from "./partition.ts";
import { PartitionTable } from "./partition_table.ts";
import { queueSettings, sharedSettings } from "../../../format/settings.ts";
import { NO_SHARD, TestShard } from "../_model/test_shard.ts";
import { HISTORY } from "../features/history_feature.ts";

function partitionWith(settings = queueSettings()): Partition {
  const names = { id: 1, queueId: 1, queueName: "jobs", number: 0 };
  return new Partition({ ...names, settings, paused: false, revision: 0 }, NO_SHARD);
}

Deno.test("PartitionTable keeps a partition in memory only while it has consumers, messages or a history", () => {
  const table = new PartitionTable((part) => Partition.restore(part, NO_SHARD));
  const partition = partitionWith();
  table.put(partition);
  const consumer = new Consumer(1, 1, 1, 10);
  partition.attach(consumer, 0);
  assert(!table.quiesce(partition));
  partition.detach(consumer, undefined, 0);
  partition.publish({ publisher: 0, count: 3, bytes: 30, entryIndex: 7, term: 1 }, 0);
  assert(!table.quiesce(partition));
  partition.lifecycle.purge();
  assert(table.quiesce(partition));
  assertEquals([table.size, table.busy.size, table.findBusy(1)], [1, 0, undefined]);
  assertEquals(table.peek(1)?.stats(), partition.stats());
  assertEquals(
    table.wake(1)?.publish({ publisher: 0, count: 1, bytes: 10, entryIndex: 8, term: 1 }, 0)
      .firstOffset,
    3,
  );
  assertEquals(table.busy.size, 1);

  const remembers = new PartitionTable((part) => Partition.restore(part, NO_SHARD));
  const other = partitionWith(queueSettings({ historyMs: 1_000 }));
  remembers.put(other);
  assert(!remembers.quiesce(other));
});

Deno.test("PartitionTable.create() stores the same idle form as a partition that was woken", () => {
  const table = new PartitionTable((part) => Partition.restore(part, NO_SHARD));
  table.create(partitionWith().identity);
  assertEquals(table.busy.size, 0);
  const created = table.capture(0);
  assert(table.quiesce(table.wake(1)!));
  // The field order must match, because the state hash depends on it.
  assertEquals(JSON.stringify(table.capture(0)), JSON.stringify(created));
  table.create({ ...partitionWith().identity, id: 2, settings: queueSettings({ historyMs: 9 }) });
  assertEquals(table.findBusy(2)?.features.get(HISTORY)?.replaying, 0);
});

Deno.test("Idle partitions have the same state as busy ones, including on a restarted replica", () => {
  const shard = new TestShard();
  const settings = queueSettings({ maxBytes: 100, order: "key", ttlMs: 50 });
  for (let partitionId = 1; partitionId <= 3; partitionId++) {
    const names = { partitionId, queueId: partitionId, queueName: `jobs-${partitionId}` };
    shard.apply({ kind: "createPartition", ...names, partitionNumber: 0, settings });
  }
  shard.apply({ kind: "openSession", timeoutMs: 10_000, clientName: "test" });
  const batch = { sessionId: shard.index, baseSequence: 0, count: 2, bytes: 20 };
  shard.apply({ kind: "publish", partitionId: 2, ...batch });
  shard.restart();
  shard.pass(60);
  assertEquals(shard.machine.partition(2)?.stats().expired, 2);
  shard.restart();
  assertEquals(shard.partitionIds, [1, 2, 3]);
  assertEquals(shard.machine.nextDeadlineMs(), undefined);
});

Deno.test("Tables share identical settings objects", () => {
  assert(sharedSettings({ leaseMs: 777 }) === sharedSettings(queueSettings({ leaseMs: 777 })));
  assert(sharedSettings({ leaseMs: 778 }).leaseMs === 778);
});
