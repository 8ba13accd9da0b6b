// Messages and queues that a shovel could lose, duplicate or misroute. AMQP_URL is its only setting.
//
//   fill | drop | requeue (RabbitMQ), check | connect (FlowMQ)
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import amqp from "amqplib";

const connection = await amqp.connect(process.env.AMQP_URL, { noDelay: true });
const channel = await connection.createConfirmChannel();

const QUORUM = { "x-queue-type": "quorum" };
const ODD_NAME = "-é (1):@%".padEnd(245, "x");
const PLAIN = Array.from({ length: 50 }, (_, at) => `plain ${at}`);
/** The bodies that each queue must have in FlowMQ. */
const EXPECTED = {
  [ODD_NAME]: ["copied", ...PLAIN],
  audit: ["copied"],
  rejected: PLAIN,
  deleted: PLAIN,
  limited: PLAIN,
};
/** Its FlowMQ name belongs to the virtual host `shop`, so it is not imported. */
const SKIPPED = "shop/orders";

const send = (queue, body, options) => channel.sendToQueue(queue, Buffer.from(body), options);
const nested = (depth) => depth === 0 ? 1 : { in: nested(depth - 1) };

async function next(queue) {
  for (const deadline = Date.now() + 60_000; Date.now() < deadline; await sleep(100)) {
    const message = await channel.get(queue);
    if (message) return message;
  }
  assert.fail(`Queue ${queue} has lost a message`);
}

const commands = {
  async fill() {
    for (const queue of Object.keys(EXPECTED)) {
      const limit = queue === "limited" ? { "x-delivery-limit": 20 } : {};
      await channel.assertQueue(queue, { arguments: { ...QUORUM, ...limit } });
    }
    await channel.assertQueue(SKIPPED, { maxLength: 1 });
    send(SKIPPED, "not an order");
    send(ODD_NAME, "copied", { CC: "audit", userId: "shovel", expiration: 86_400_000 });
    send("rejected", "deep", { headers: nested(40) });
    send("rejected", "x".repeat(2 ** 21));
    for (const [queue, bodies] of Object.entries(EXPECTED)) {
      for (const body of PLAIN) if (bodies.includes(body)) send(queue, body);
    }
  },

  async check() {
    for (const [queue, expected] of Object.entries(EXPECTED)) {
      // A restarted shovel can duplicate messages.
      const bodies = new Set();
      for (const deadline = Date.now() + 60_000;;) {
        const message = await channel.get(queue, { noAck: true });
        if (message) {
          const body = message.content.toString();
          bodies.add(body);
          assert.equal(message.fields.routingKey, body === "copied" ? ODD_NAME : queue);
        } else if (bodies.size >= expected.length || Date.now() > deadline) break;
        else await sleep(100);
      }
      assert.deepEqual(bodies, new Set(expected), queue);
    }
  },

  drop: () => send(SKIPPED, "replaces the first"),

  /** More redeliveries than a quorum queue allows by default. */
  async requeue() {
    for (let delivery = 0; delivery < 50; delivery++) channel.nack(await next("rejected"));
    for (let count = 0; count < 2; count++) channel.ack(await next("rejected"));
    await channel.purgeQueue(SKIPPED);
  },

  connect() {},
};

await commands[process.argv[2]]();
await channel.waitForConfirms();
await connection.close();
