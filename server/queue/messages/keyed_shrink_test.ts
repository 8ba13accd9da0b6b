import { assert, assertEquals } from "@std/assert";
import { queueSettings } from "../../../format/settings.ts";
import { ShardMachine } from "../machine/machine.ts";
import type { Command } from "../../../format/commands.ts";

Deno.test("the key tables shrink as a backlog drains, and keep each key's order", () => {
  let machine = new ShardMachine({ shard: 0 });
  let index = 0;
  const apply = (command: Command) =>
    machine.apply({ index: ++index, term: 1, timestampMs: 1 }, command);
  apply({ kind: "openSession", timeoutMs: 1_000, clientName: "test" });
  const names = { queueId: 1, queueName: "jobs", partitionNumber: 0 };
  apply({
    kind: "createPartition",
    partitionId: 1,
    ...names,
    settings: queueSettings({ fairKeys: true }),
  });
  // Rising priorities put the messages of the last keys into heaps, and the others into lists.
  const at = (i: number) =>
    i < 15_000 ? { key: `${i}` } : { key: `last${i % 300}`, priority: i % 7 };
  const batch = { count: 18_000, bytes: 18_000, details: { hasOptions: true, at } };
  apply({ kind: "publish", sessionId: 1, partitionId: 1, baseSequence: 0, ...batch });
  const fullBytes = machine.memory.bytes;
  const consumer = { sessionId: 1, consumerId: 1, partitionId: 1 };
  apply({ kind: "attachConsumer", ...consumer, prefetch: 500, drain: false });
  const drain = (count: number) => {
    const acked: number[] = [];
    while (acked.length < count) {
      const offsets = machine.partition(1)!.leases(1, 1).map(({ offset }) => offset);
      apply({
        kind: "settle",
        ...consumer,
        operation: 0,
        offsets,
        deliveryCounts: offsets.map(() => 1),
      });
      acked.push(...offsets);
    }
    return acked;
  };
  drain(15_000);
  machine.checkInvariants();
  assert(machine.memory.bytes < fullBytes / 3, `${machine.memory.bytes} of ${fullBytes}`);
  const restored = ShardMachine.restore(
    { shard: 0 },
    structuredClone([...machine.capture().parts()]),
  );
  const order = drain(3_000);
  machine = restored;
  assertEquals(drain(3_000), order);
});
