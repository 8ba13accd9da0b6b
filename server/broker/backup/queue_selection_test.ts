import { assertEquals } from "@std/assert";
import { type PartitionInfo, ShardMachine } from "../../queue/mod.ts";
import { beginMove, createQueue, ShardOfOne } from "./_testing.ts";
import { findQueueInCutover, queueSelector, selectedParts } from "./queue_selection.ts";

/** Builds a state machine from the selected parts of another. */
function chosen(machine: ShardMachine, ...patterns: string[]): ShardMachine {
  const restorer = ShardMachine.restorer({ shard: machine.shard });
  for (const part of selectedParts(machine, queueSelector(patterns))) restorer.take(part);
  const left = restorer.finish();
  left.checkInvariants();
  return left;
}

Deno.test("a filtered state has the selected queues unchanged, and no users", () => {
  const shard = new ShardOfOne(0);
  const { machine } = shard;
  shard.apply({ kind: "raiseLevel", level: 2 });
  const [mails] = createQueue([shard], "mails", { maxMessages: 100 });
  const [orders] = createQueue([shard], "orders", { feeds: [{ queue: "mails" }] });
  const sessionId = shard.openSession();
  for (const { id: partitionId } of [orders!, mails!]) {
    shard.publish(sessionId, partitionId, "one", "two", "three");
    const consumer = { sessionId, consumerId: partitionId, partitionId };
    shard.apply({ kind: "attachConsumer", ...consumer, prefetch: 1, drain: false });
  }
  const token = { hash: "ab".repeat(32), createdAtMs: 1 };
  shard.apply({ kind: "setUser", name: "ann", create: true, allow: ["admin"], addToken: token });

  const left = chosen(machine, "mail*");
  assertEquals(
    left.catalog!.list(),
    machine.catalog!.list().filter(({ name }) => name === "mails"),
  );
  assertEquals(Array.from(left.partitions(), ({ identity: { id } }) => id), [mails!.id]);
  assertEquals(left.stats(mails!.id), machine.stats(mails!.id));
  assertEquals([left.access.isOpen, machine.access.isOpen], [true, false]);
  assertEquals(chosen(machine, "*").stats(orders!.id), machine.stats(orders!.id));
  assertEquals(chosen(machine, "order*").stats(orders!.id), machine.stats(orders!.id));
  assertEquals(chosen(machine, "nothing").catalog!.list(), []);
});

Deno.test("a filtered state has only the throttles of the selected queues", () => {
  const shard = new ShardOfOne(0);
  shard.apply({ kind: "raiseLevel", level: 5 });
  const ids = ["mails", "orders"].map((name) => createQueue([shard], name)[0]!.id);
  for (const partitionId of ids) {
    shard.apply({ kind: "throttlePartition", partitionId, isThrottled: true });
  }
  assertEquals([...chosen(shard.machine, "mails").throttles.keys()], [ids[0]]);
});

Deno.test("a queue is changing over from when its partition closes until the partition has left", () => {
  const shards = [new ShardOfOne(0), new ShardOfOne(1)] as const;
  const [{ id: partitionId, shard: from }] = createQueue(shards, "jobs") as [PartitionInfo];
  for (const shard of shards) shard.apply({ kind: "raiseLevel", level: 2 });
  const shard = 1 - from;
  beginMove(shards, "jobs", shard);
  const { machine } = shards[from]!;
  assertEquals(machine.isMoving, true);
  assertEquals(findQueueInCutover(machine), undefined);
  shards[from]!.apply({ kind: "closePartition", partitionId });
  assertEquals(findQueueInCutover(machine), "jobs");
  assertEquals(findQueueInCutover(machine, queueSelector(["mails"])), undefined);
  const { revision } = machine.moveOf(partitionId)!;
  shards[from]!.apply({ kind: "leavePartition", partitionId, revision, shard });
  assertEquals(findQueueInCutover(machine), undefined);
});
