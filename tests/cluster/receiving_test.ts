/** Sessionless leases: any client with the lease ID can settle one, at any node. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import {
  ErrorCode,
  FlowMQError,
  type LeasedMessage,
  type LeaseSettle,
  type Queue,
  QueueNotFoundError,
} from "../../mod.ts";
import { TestCluster } from "./test_cluster.ts";
import { until } from "../waiting.ts";

const textOf = (message: LeasedMessage) => message.text();

function settlesOf(
  messages: readonly LeasedMessage[],
  settle: Omit<LeaseSettle, "leaseId">,
): LeaseSettle[] {
  return messages.map(({ leaseId }) => ({ leaseId, ...settle }));
}

async function stateOf(queue: Queue): Promise<string> {
  const { ready, leased, delayed, acked, dead } = await queue.info();
  return Object.entries({ ready, leased, delayed, acked, dead })
    .filter(([, count]) => count > 0).map((count) => count.join(" ")).join(", ");
}

Deno.test("a lease can be settled at any node, even after the node that granted it has failed", async () => {
  await using cluster = await TestCluster.start(3);
  const leader = await cluster.leader();
  const [other, last] = [1, 2, 3].filter((id) => id !== leader) as [number, number];
  await using client = await cluster.connect(other);
  const queue = client.queue("jobs");
  for (let i = 0; i < 5; i++) await queue.publish(`job ${i}`, { headers: { i: String(i) } });
  let received: LeasedMessage[];
  {
    await using first = await cluster.connect(leader);
    received = await first.queue("jobs").receive({ max: 4, leaseMs: 20_000 });
  }
  assertEquals(received.map(textOf), ["job 0", "job 1", "job 2", "job 3"]);
  const [message] = received as [LeasedMessage];
  const { id, headers, deliveryCount, leaseEndsAtMs } = message;
  assertEquals([id, headers, deliveryCount], ["jobs/0/0", { i: "0" }, 1]);
  assert(Math.abs(leaseEndsAtMs - cluster.now() - 20_000) < 5_000);

  await cluster.stopNode(leader);
  await using second = await cluster.connect(last);
  const [acked, nacked, rejected, extended] = settlesOf(received, { operation: "ack" });
  const settles: LeaseSettle[] = [
    { ...extended!, operation: "extend", leaseMs: 30_000 },
    acked!,
    { ...rejected!, operation: "reject", reason: "broken" },
    { ...nacked!, operation: "nack", delayMs: 60_000 },
  ];
  const results = await second.queue("jobs").settle(settles);
  assertEquals(results.map(({ leaseId }) => leaseId), settles.map(({ leaseId }) => leaseId));
  assertEquals(results.map(({ status }) => status), ["ok", "ok", "ok", "ok"]);
  assertEquals(results.map(({ offset }) => offset), [3, 0, 2, 1]);
  assertEquals(await stateOf(queue), "ready 1, leased 1, delayed 1, acked 1, dead 1");
  // Repeating an ack succeeds, but a lease that ended with a nack cannot be acked.
  const again = await queue.settle([acked!, { ...nacked!, operation: "ack" }]);
  assertEquals(again.map(({ status }) => status), ["ok", "leaseLost"]);
  const [peeked] = await Array.fromAsync(queue.peek({ state: "leased" }));
  assertEquals(peeked!.lease!.consumer.clientName, "sessionless receiver");
  assertEquals(peeked!.lease!.endsAtMs - peeked!.lease!.sinceMs, 30_000);
});

Deno.test("a lease expires on time, and that counts as a failed attempt", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("jobs", { maxDeliveries: 2, backoffFirstMs: 0 });
  const queue = client.queue("jobs");
  await queue.publish("job");
  const startMs = cluster.now();
  const [first] = await queue.receive({ leaseMs: 300 });
  assertEquals(await queue.receive(), []);
  const [second] = await queue.receive({ waitMs: 10_000, leaseMs: 10_000 });
  const waitedMs = cluster.now() - startMs;
  assert(waitedMs >= 300 && waitedMs < 3_000, `after ${waitedMs} ms`);
  assertEquals([first!.deliveryCount, second!.deliveryCount], [1, 2]);
  const [late] = await queue.settle([{ leaseId: first!.leaseId, operation: "ack" }]);
  assertEquals(late!.status, "leaseLost");
  // A lease can also be shortened.
  await queue.settle([{ leaseId: second!.leaseId, operation: "extend", leaseMs: 1 }]);
  await until("the message is dead", async () => (await queue.info()).dead === 1);
});

Deno.test("a one-millisecond lease returns messages and leaves them available", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("jobs", { maxDeliveries: 2, backoffFirstMs: 0 });
  const queue = client.queue("jobs");
  await queue.publish("job");
  for (const deliveryCount of [1, 2]) {
    const [message] = await queue.receive({ leaseMs: 1 });
    assertEquals([message!.text(), message!.deliveryCount], ["job", deliveryCount]);
  }
  assertEquals(await queue.receive(), []);
  assertEquals(await stateOf(queue), "dead 1");
});

Deno.test("an older shared lease is as valid as the newest, and does not affect other holders", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await using other = await cluster.connect();
  await client.createQueue("jobs", { backoffFirstMs: 0 });
  const queue = client.queue("jobs");
  for (let i = 0; i < 4; i++) await queue.publish(`job ${i}`);
  const receive = { shared: true, max: 4, waitMs: 10_000 };
  const first = await queue.receive({ ...receive, leaseMs: 1 });
  const second = await other.queue("jobs").receive({ ...receive, max: 3, leaseMs: 60_000 });
  assertEquals(second.map(textOf), ["job 0", "job 1", "job 2"], "others see them at once");
  assertEquals(second.map(({ deliveryCount }) => deliveryCount), [2, 2, 2]);
  const [peeked] = await Array.fromAsync(queue.peek({ state: "leased" }));
  assertEquals(peeked!.lease!.consumer.clientName, "shared receivers");
  const [ordinary] = await queue.receive({ leaseMs: 60_000 });
  assertEquals(textOf(ordinary!), "job 3");
  const statusesOf = async (settle: Omit<LeaseSettle, "leaseId">) =>
    (await queue.settle(settlesOf(first, settle))).map(({ status }) => status);
  for (let times = 0; times < 3; times++) {
    assertEquals(await statusesOf({ operation: "ack" }), ["ok", "ok", "ok", "leaseLost"]);
  }
  assertEquals(await statusesOf({ operation: "extend", leaseMs: 5 }), Array(4).fill("leaseLost"));
  assertEquals(await stateOf(queue), "leased 1, acked 3");
  await queue.settle([{ leaseId: ordinary!.leaseId, operation: "release" }]);
  assertEquals((await statusesOf({ operation: "extend", leaseMs: 60_000 })).at(-1), "ok");
  assertEquals(await queue.receive(), []);
});

Deno.test("a long poll gets a message on arrival, and none after the poll has ended", async () => {
  await using cluster = await TestCluster.start(3, { shards: 3 });
  await using client = await cluster.connect();
  await using other = await cluster.connect(2);
  for (const partitions of [1, 6]) {
    const name = `jobs ${partitions}`;
    await client.createQueue(name, { partitions });
    const queue = client.queue(name);
    const startMs = cluster.now();
    assertEquals(await queue.receive({ waitMs: 200 }), []);
    assert(cluster.now() - startMs >= 200);
    const gone = new AbortController();
    const left = Array.from(
      { length: 5 },
      () => assertRejects(() => queue.receive({ waitMs: 60_000, signal: gone.signal })),
    );
    await cluster.advance(50);
    const waiting = Array.from(
      { length: 5 },
      (_, i) => (i % 2 === 0 ? client : other).queue(name).receive({ waitMs: 60_000 }),
    );
    await cluster.advance(50);
    gone.abort();
    await Promise.all(left);
    for (let i = 0; i < 5; i++) await queue.publish(`job ${i}`, { key: `key ${i}` });
    const received = (await Promise.all(waiting)).flat().map(textOf);
    assertEquals(received.sort(), ["job 0", "job 1", "job 2", "job 3", "job 4"]);
    assertEquals((await queue.info()).redelivered, 0);
  }
});

Deno.test("leases survive a queue's move and growth", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  const { partitions: [partition] } = await client.createQueue("jobs", { leaseMs: 1_000 });
  const queue = client.queue("jobs");
  for (let i = 0; i < 4; i++) await queue.publish(`job ${i}`);
  const received = await queue.receive({ max: 3, leaseMs: 60_000 });
  await queue.move({ shards: [1 - partition!.shard] });
  await client.editQueue("jobs", { partitions: 3 });
  assertEquals(await stateOf(queue), "ready 1, leased 3");
  await using other = await cluster.connect();
  const results = [
    ...await queue.settle(settlesOf(received.slice(0, 1), { operation: "ack" })),
    ...await other.queue("jobs").settle(settlesOf(received.slice(1), { operation: "ack" })),
  ];
  assertEquals(results.map(({ status }) => status), ["ok", "ok", "ok"]);
  assertEquals((await queue.receive({ max: 5 })).map(textOf), ["job 3"]);
});

Deno.test("a large response is truncated, and the remaining messages are available at once", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const queue = client.queue("jobs");
  for (let i = 0; i < 100; i++) await queue.publish("small");
  for (let i = 0; i < 12; i++) await queue.publish(new Uint8Array(1_000_000));
  const sizes: number[] = [];
  while (sizes.length < 112) {
    const messages = await queue.receive({ max: 1_000, waitMs: 5_000 });
    sizes.push(...messages.map(({ body }) => body.length));
  }
  assertEquals(sizes.filter((size) => size === 1_000_000).length, 12);
  assertEquals(await stateOf(queue), "leased 112");
});

Deno.test("an invalid receive or settle is rejected without effect", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const queue = client.queue("jobs");
  await assertRejects(() => queue.receive(), QueueNotFoundError);
  await queue.publish("job");
  await client.queue("others").publish("other");
  const [job] = await queue.receive();
  const [other] = await client.queue("others").receive();
  const ack = { leaseId: job!.leaseId, operation: "ack" } as const;
  const refused: [unknown, string][] = [
    [{ ...ack, leaseId: "12" }, 'Cannot settle "12": it is not a valid lease id'],
    [{ ...ack, leaseId: undefined }, "it is not a valid lease id"],
    [{ ...ack, leaseId: other!.leaseId }, 'does not belong to queue "jobs"'],
    [{ ...ack, operation: "done" }, 'with operation "done"'],
    [{ ...ack, leaseMs: 5 }, "Cannot ack a message with leaseMs"],
    [{ ...ack, operation: "extend", leaseMs: 86_400_001 }, "from 1 to 86400000"],
    [{ ...ack, operation: "nack", delayMs: -1 }, "from 0 to"],
  ];
  for (const [settle, message] of refused) {
    await assertRejects(() => queue.settle([ack, settle as LeaseSettle]), Error, message);
  }
  for (const options of [{ max: 0 }, { max: 1_001 }, { leaseMs: 0 }, { waitMs: -1 }]) {
    await assertRejects(() => queue.receive(options), RangeError, "it must be an integer");
  }
  assertEquals(await queue.settle([]), []);
  assertEquals(await stateOf(queue), "leased 1");
  await client.deleteQueue("others");
  const error = await assertRejects(
    () => client.queue("others").settle([{ ...ack, leaseId: other!.leaseId }]),
    FlowMQError,
  );
  assertEquals(error.code, ErrorCode.queueNotFound);
});
