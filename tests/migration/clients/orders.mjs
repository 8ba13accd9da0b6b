// An amqplib application. AMQP_URL is its only setting. It appends the id of each message to
// confirmed.log when the broker confirms it, and to received.log before it acks it.
//
//   setup | publish ROUTE [COUNT] | consume QUEUE...
//
// Without a count, it publishes until SIGTERM. While the file `slow` exists, it consumes slowly.
import { randomUUID } from "node:crypto";
import { appendFileSync, existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import amqp from "amqplib";

const [command, ...args] = process.argv.slice(2);
const userId = new URL(process.env.AMQP_URL).username;
const KEY = "order.created";
const EXCHANGES = { mail: "", orders: "orders", "orders.failed": "dlx" };

const connection = await amqp.connect(process.env.AMQP_URL, { noDelay: true });
const channel = await connection.createConfirmChannel();
let isRunning = true;
process.on("SIGTERM", () => isRunning = false);

async function declare() {
  if (userId === "mailer") return await channel.assertQueue("mail");
  await channel.assertExchange("orders", "topic");
  await channel.assertExchange("later", "fanout");
  await channel.assertExchange("dlx", "direct");
  await channel.assertQueue("orders", { arguments: { "x-queue-type": "quorum" } });
  await channel.assertQueue("orders.delay");
  await channel.assertQueue("orders.failed");
  await channel.bindQueue("orders", "orders", "order.*");
  await channel.bindQueue("orders.delay", "later", "");
  // A dead letter arrives only if it still has its routing key.
  await channel.bindQueue("orders.failed", "dlx", KEY);
}

async function publish(route, count) {
  for (let sent = 0; sent < count && isRunning;) {
    const ids = [];
    for (const end = Math.min(count, sent + (count === Infinity ? 5 : 1_000)); sent < end; sent++) {
      const id = randomUUID();
      const exchange = route === "mail" ? "" : sent % 50 === 49 ? "later" : "orders";
      const body = JSON.stringify({ id, fails: route !== "mail" && sent % 100 === 7 }).padEnd(200);
      const options = { persistent: true, userId, messageId: id };
      channel.publish(exchange, route === "mail" ? "mail" : KEY, Buffer.from(body), options);
      ids.push(`${id}\n`);
    }
    await channel.waitForConfirms();
    appendFileSync("confirmed.log", ids.join(""));
    if (sent === ids.length) console.log("publishing");
    if (count === Infinity) await sleep(100);
  }
}

async function consume(queues) {
  await channel.prefetch(100);
  const waiting = [];
  for (const queue of queues) await channel.consume(queue, (one) => waiting.push([queue, one]));
  console.log("consuming");
  while (isRunning) {
    const isSlow = existsSync("slow");
    for (const [queue, message] of waiting.splice(0, isSlow ? 1 : Infinity)) {
      const { id, fails } = JSON.parse(message.content);
      const { fields, properties } = message;
      const isIntact = [EXCHANGES[queue], `flowmq.moved.${queue}`].includes(fields.exchange) &&
        fields.routingKey === (queue === "mail" ? "mail" : KEY) &&
        properties.userId === userId && properties.messageId === id;
      if (!isIntact) throw new Error(`Changed: ${JSON.stringify(message)}`);
      if (fails && queue === "orders") channel.reject(message, false);
      else {
        appendFileSync("received.log", `${id}\n`);
        channel.ack(message);
      }
    }
    await sleep(isSlow ? 500 : 5);
  }
}

await declare();
if (command === "publish") await publish(args[0], Number(args[1] ?? Infinity));
if (command === "consume") await consume(args);
await channel.close();
await connection.close();
