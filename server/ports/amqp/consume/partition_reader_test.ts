import { assertEquals } from "@std/assert";
import { startClient } from "../../../../client/_testing.ts";
import { coreOf } from "../../../../client/client.ts";
import { loseLeases } from "../../../../client/consume/_consumer_testing.ts";
import { outcomeOf, runMicrotasks } from "../../../../lib/runtime/_testing.ts";
import { SettleOperation } from "../../../../lib/wire/mod.ts";
import type { ConsumerQuota, DeliveryMemory } from "../common/context.ts";
import { PartitionReader } from "./partition_reader.ts";
import { PendingSettles } from "./pending_settles.ts";

const { extend, return: release } = SettleOperation;

async function start() {
  const { network: { clock }, server, client } = await startClient();
  server.behavior.other = ({ request }) =>
    request.kind === "controlConsumer"
      ? { kind: "consumerControlled", ready: 0, pulled: false }
      : undefined;
  let bytes = 0;
  const host = {
    core: coreOf(client),
    settles: new PendingSettles(),
    memory: { admits: (_) => true, add: (more) => void (bytes += more) } as DeliveryMemory,
    quota: { consumers: 0, update() {} } as ConsumerQuota,
  };
  const reader = new PartitionReader(
    host,
    { queue: "orders", partitionId: 100, number: 0, shard: 0 },
    { share: { prefetch: 10, partitionCount: 1 }, exclusive: false },
    { buffered() {}, failed() {}, grown() {} },
  );
  await reader.attached();
  const { consumerId } = server.requestsOf("attachConsumer")[0]!;
  return {
    clock,
    server,
    reader,
    bytes: () => bytes,
    /** Without time left, the leases are in doubt. */
    deliver(leftMs: number, ...offsets: number[]): Promise<void> {
      server.leaseLeftMs = leftMs;
      server.deliver(consumerId, 100, offsets.map((offset) => ({ offset, body: "x" })));
      return runMicrotasks();
    },
    takeAll(): number[] {
      const offsets: number[] = [];
      for (let one = reader.take(); one; one = reader.take()) offsets.push(one.offset);
      return offsets;
    },
    settles: () => server.settles.map(({ command }) => [command.operation, ...command.offsets]),
    unseen: () => server.requestsOf("controlConsumer").flatMap(({ unseen = [] }) => unseen),
    async [Symbol.asyncDispose]() {
      await Promise.all([client.close({ timeoutMs: 1 }), clock.advance(100)]);
    },
  };
}

Deno.test("a message whose lease is in doubt is sent only if the lease is confirmed", async () => {
  await using rig = await start();
  loseLeases(rig.server, [2]);
  await rig.deliver(0, 1, 2, 3);
  assertEquals(rig.takeAll(), []);
  await rig.clock.advance(100);
  assertEquals([rig.takeAll(), rig.bytes()], [[1, 3], 0]);
  assertEquals(rig.settles(), [[extend, 1, 2, 3], [release, 2]]);
});

Deno.test("a message that waited for a confirmation stays ahead of later ones", async () => {
  await using rig = await start();
  const { settle } = rig.server.behavior;
  rig.server.behavior.settle = () => "silence";
  await rig.deliver(0, 1);
  assertEquals(rig.takeAll(), []);
  await rig.deliver(300_000, 2);
  await rig.clock.advance(10);
  rig.server.respond(rig.server.settles[0]!, settle(rig.server.settles[0]!));
  await runMicrotasks();
  assertEquals(rig.reader.bufferedCount - rig.reader.takenCount, 2);
  assertEquals([rig.takeAll(), rig.bytes()], [[1, 2], 0]);
});

Deno.test("a pause returns messages as unseen, even if their leases are in doubt", async () => {
  await using rig = await start();
  await rig.deliver(0, 1, 2);
  outcomeOf(rig.reader.pause());
  await rig.clock.advance(100);
  assertEquals([rig.unseen(), rig.settles(), rig.bytes()], [[1, 1, 2, 1], [], 0]);
});

Deno.test("a pause returns a message as unseen while it waits for its confirmation", async () => {
  await using rig = await start();
  await rig.deliver(0, 1);
  assertEquals(rig.takeAll(), []);
  outcomeOf(rig.reader.pause());
  await rig.clock.advance(100);
  assertEquals([rig.takeAll(), rig.unseen(), rig.settles()], [[], [1, 1], [[extend, 1]]]);
});
