/** Per-key ordering and rate limits, on running nodes. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { FlowMQError, type LeasedMessage, type Queue, type ReceiveOptions } from "../../mod.ts";
import { TestCluster } from "./test_cluster.ts";
import { sleep } from "../../cli/terminal/waiting.ts";

/** Publishes the numbers 0 to `each - 1` under every key, interleaving the keys. */
async function publishNumbers(queue: Queue, keys: number, each: number): Promise<void> {
  const messages = Array.from({ length: keys * each }, (_, i) => ({
    body: String(Math.floor(i / keys)),
    key: `key ${i % keys}`,
  }));
  await queue.publishBatch(messages);
}

Deno.test("each key is delivered in order, one message at a time, while consumers join and leave", async () => {
  await using cluster = await TestCluster.start(3, { shards: 2 });
  const [keys, each] = [20, 25];
  await using client = await cluster.connect();
  await client.createQueue("jobs", { order: "key", partitions: 2, backoffFirstMs: 20 });
  await publishNumbers(client.queue("jobs"), keys, each);
  const next = new Map<string, number>();
  const inWork = new Set<string>();
  let done = 0;
  const consume = async (node: number) => {
    while (done < keys * each) {
      await using other = await cluster.connect(node);
      await using consumer = other.queue("jobs").consume({ prefetch: 7 });
      let handled = 0;
      const timer = setInterval(() => done === keys * each && void consumer.close(), 20);
      for await (const delivery of consumer) {
        const key = delivery.key!;
        assert(!inWork.has(key), `${key} is with somebody else`);
        assertEquals(Number(delivery.text()), next.get(key) ?? 0, key);
        inWork.add(key);
        await sleep(1);
        inWork.delete(key);
        if (delivery.deliveryCount === 1 && Number(delivery.text()) % 10 === 3) {
          await delivery.nack();
        } else {
          next.set(key, Number(delivery.text()) + 1);
          done++;
          await delivery.ack();
        }
        // Leaving the loop closes the consumer, which releases its other leases.
        if (++handled === 30) break;
      }
      clearInterval(timer);
    }
  };
  await Promise.all([1, 2, 3].map(consume));
  assertEquals([...next.values()], new Array(keys).fill(each));
});

Deno.test("the reason why a message is blocked is reported", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect(1, "mailer");
  await client.createQueue("jobs", { order: "key" });
  const queue = client.queue("jobs");
  await publishNumbers(queue, 1, 3);
  await using consumer = queue.consume();
  const first = (await consumer.next()).value!;
  const [explanation] = await client.explain("jobs");
  assertEquals([explanation!.reason, explanation!.id], ["keyLeased", "jobs/0/1"]);
  const peeked = await Array.fromAsync(queue.peek());
  assertEquals(peeked.map(({ state, block }) => [state, block?.by]), [
    ["leased", undefined],
    ["ready", "leased"],
    ["ready", "leased"],
  ]);
  const { block } = peeked[1]!;
  assertEquals(
    block?.by === "leased" ? [block.offset, block.lease.consumer.clientName] : block,
    [0, "mailer"],
  );
  assertEquals((await queue.activity())[0]!.keys, { keys: 1, blocked: 2 });
  await first.nack({ delayMs: 60_000 });
  assertEquals((await client.explain("jobs/0/2"))[0]!.reason, "keyReturned");
});

Deno.test("one receive gets several messages of a key, and other receivers get no later ones", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const make = async (name: string, keys: string) => {
    await client.createQueue(name, { order: "key", backoffFirstMs: 0 });
    const queue = client.queue(name);
    await queue.publishBatch(Array.from(keys, (key, offset) => ({ key, body: `${key}${offset}` })));
    const receive = async (max: number, more: ReceiveOptions = {}) =>
      await queue.receive({ max, keyRuns: true, ...more });
    return { queue, receive };
  };
  const texts = (messages: LeasedMessage[]) => messages.map((message) => message.text()).join(" ");

  const jobs = await make("jobs", "aaaabc");
  assertEquals(texts(await jobs.receive(2)), "a0 a1");
  assertEquals(texts(await jobs.receive(1)), "b4");
  const explanations = await client.explain("jobs/0/2");
  assertEquals(explanations.map(({ reason }) => reason), ["keyLeased"]);

  // The middle message has a longer lease. It blocks the last message but not the first.
  const held = await make("held", "aaa");
  const three = await held.receive(9, { leaseMs: 700 });
  assertEquals(texts(three), "a0 a1 a2");
  const { leaseId } = three[1]!;
  await held.queue.settle([{ leaseId, operation: "extend", leaseMs: 60_000 }]);
  await cluster.advance(700);
  assertEquals(texts(await held.receive(9, { waitMs: 20_000, leaseMs: 60_000 })), "a0");
  assertEquals(texts(await held.receive(9)), "");
  await held.queue.settle([{ leaseId, operation: "nack", delayMs: 0 }]);
  assertEquals(texts(await held.receive(9)), "");

  // A message that waits behind others of its key still counts as ready.
  const pairs = await make("pairs", "aabbcc");
  assertEquals([texts(await pairs.receive(1)), texts(await pairs.receive(1))], ["a0", "b2"]);
  const { ready, leased } = await pairs.queue.info();
  assertEquals([ready, leased], [4, 2]);
  assertEquals((await pairs.queue.activity())[0]!.keys, { keys: 3, blocked: 2 });
});

Deno.test("a rate-limited key resumes on time in an otherwise idle queue", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("jobs", { keyRatePerSecond: 5 });
  const queue = client.queue("jobs");
  await publishNumbers(queue, 2, 7);
  await using consumer = queue.consume();
  const startMs = cluster.now();
  for (let i = 0; i < 14; i++) await (await consumer.next()).value!.ack();
  const tookMs = cluster.now() - startMs;
  assert(tookMs > 350, `seven of each key take 400 ms, and took ${tookMs}`);
});

Deno.test("key settings are validated, and can change while the queue is in use", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await assertRejects(
    () => client.createQueue("jobs", { order: "lifo" as "fifo" }),
    FlowMQError,
    "Setting order must be fifo or key",
  );
  await client.createQueue("jobs", { keyConcurrency: 1 });
  const queue = client.queue("jobs");
  await publishNumbers(queue, 1, 3);
  await using consumer = queue.consume();
  const first = (await consumer.next()).value!;
  await client.editQueue("jobs", { keyConcurrency: 2 });
  const second = (await consumer.next()).value!;
  assertEquals([first.text(), second.text(), (await queue.info()).ready], ["0", "1", 1]);
});
