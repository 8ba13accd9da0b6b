// Messages and queues that a move could lose, reorder or change. AMQP_URL is its only setting.
//
//   fill COUNT | check COUNT | obstruct | hold | clear | load QUEUE COUNT
import assert from "node:assert/strict";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import amqp from "amqplib";

const connection = await amqp.connect(process.env.AMQP_URL, { noDelay: true });
const channel = await connection.createConfirmChannel();

const QUORUM = { "x-queue-type": "quorum" };
const ODD_NAME = "-é (1):@%".padEnd(245, "x");
/** Its FlowMQ name belongs to the virtual host `shop`, so it is not imported. */
const SHADOWED = "shop/orders";

const PROPERTIES = {
  persistent: true,
  userId: "admin",
  contentType: "text/plain",
  correlationId: "c",
  timestamp: 1_700_000_000,
  expiration: "86400000",
  headers: { trace: "00-abc", nested: { list: [1, "two", true] }, bytes: Buffer.of(0, 255) },
};

/** The number of messages in each queue. With their properties, those of `bytes` exceed its limit. */
const countsOf = (count) => ({
  "ordered.classic": +count,
  "ordered.quorum": +count,
  bytes: 400,
  [ODD_NAME]: 1,
  audit: 1,
});

const bodyOf = (number) => Buffer.from(String(number).padEnd(100));

const commands = {
  async fill(count) {
    for (const queue of [...Object.keys(countsOf(count)), "located", "held"]) {
      const limit = { ...QUORUM, "x-delivery-limit": 20 };
      await channel.assertQueue(queue, { arguments: queue === "ordered.quorum" ? limit : {} });
    }
    for (const [queue, total] of Object.entries(countsOf(count))) {
      for (let number = 0; number < total && queue !== "audit"; number++) {
        const copies = queue === ODD_NAME ? { CC: "audit" } : {};
        channel.sendToQueue(queue, bodyOf(number), { ...PROPERTIES, ...copies });
        if (number % 1_000 === 0) await channel.waitForConfirms();
      }
    }
  },

  /** Consumes them all, and prints the number of duplicates. */
  async check(count) {
    let duplicates = 0;
    await channel.prefetch(1_000);
    for (const [queue, total] of Object.entries(countsOf(count))) {
      const { messageCount } = await channel.checkQueue(queue);
      const messages = [];
      await channel.consume(queue, (message) => {
        messages.push(message);
        channel.ack(message);
      });
      while (messages.length < messageCount) await sleep(20);
      const numbers = [...new Set(messages.map(({ content }) => Number(content)))];
      const gap = numbers.findIndex((number, at) => number !== at);
      assert.equal(gap, -1, `${queue} has ${numbers.slice(gap, gap + 5)} in place of ${gap}`);
      assert.equal(numbers.length, total, queue);
      if (queue === "audit") assert.equal(messages.length, 1, "CC must not be routed again");
      duplicates += messages.length - total;
      for (const { fields, properties } of messages) {
        assert.equal(fields.routingKey, queue === "audit" ? ODD_NAME : queue);
        const { persistent: _, headers, ...plain } = PROPERTIES;
        assert.deepEqual({ ...properties, ...plain, deliveryMode: 2 }, properties);
        assert.deepEqual({ ...properties.headers, ...headers }, properties.headers);
      }
    }
    console.log(duplicates);
  },

  async obstruct() {
    for (const queue of [SHADOWED, "large"]) await channel.assertQueue(queue);
    channel.sendToQueue(SHADOWED, bodyOf(0));
    for (const size of [1, 2 ** 21, 1]) channel.sendToQueue("large", Buffer.alloc(size));
  },

  /** Holds the first of two messages without a consumer, until SIGTERM. */
  async hold() {
    for (const number of [0, 1]) channel.sendToQueue("held", bodyOf(number));
    await channel.waitForConfirms();
    await channel.get("held");
    const stopped = once(process, "SIGTERM");
    console.log("holding");
    await stopped;
  },

  async clear() {
    await channel.deleteQueue(SHADOWED);
    await channel.purgeQueue("large");
  },

  async load(queue, count) {
    await channel.assertQueue(queue);
    for (let number = 0; number < count; number++) {
      channel.sendToQueue(queue, Buffer.alloc(1_024, number), { persistent: true });
      if (number % 1_000 === 0) await channel.waitForConfirms();
    }
  },
};

await commands[process.argv[2]](...process.argv.slice(3));
await channel.waitForConfirms();
// amqplib could otherwise send the connection's close before the last acks.
await channel.close();
await connection.close();
