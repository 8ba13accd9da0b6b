// A publisher and a consumer on each node, until SIGTERM. Prints the number of received messages as
// it runs. Exits with 1 if a confirmed message was lost, a publish was nacked, a channel got an
// error, or a message was redelivered although the connection of its earlier consumer stayed open.
import { setTimeout as sleep } from "node:timers/promises";
import amqp from "amqplib";

const urls = process.env.AMQP_URLS.split(" ");
// Consecutive queues are in different shards.
const queues = ["kills.0", "kills.1", "kills.2", "kills.3"];
// A stopping node may requeue messages just before its clients see their connections close.
const closeDelayMs = 1_000;

const confirmed = new Set();
/** By message: the connection that received it last. */
const receivers = new Map();
const redeliveries = [];
const faults = [];
let nextId = 0;
let isPublishing = true;
let isConsuming = true;

/** Calls `use` with one connection to the node after another, while `isWanted()`. */
async function reconnecting(url, isWanted, use) {
  while (isWanted()) {
    const link = { closedAt: Infinity };
    try {
      const connection = await amqp.connect(url, { noDelay: true });
      connection.on("error", () => {}).on("close", () => link.closedAt = performance.now());
      const channel = await connection.createConfirmChannel();
      channel.on("error", (error) => faults.push(error.message));
      await use(channel, link, () => isWanted() && link.closedAt === Infinity);
      await connection.close();
    } catch {
      await sleep(100);
    }
  }
}

async function publish(channel, _link, isActive) {
  while (isActive()) {
    for (let at = 0; at < 20; at++) {
      const id = nextId++;
      const exchange = id % 8 < 4 ? "" : "kills";
      const queue = queues[id % queues.length];
      channel.publish(exchange, queue, Buffer.from(`${id}`), { persistent: true }, (error) => {
        if (!error) confirmed.add(id);
        else if (/nack/.test(error.message)) faults.push(`message ${id} was nacked`);
      });
    }
    await channel.waitForConfirms();
    await sleep(10);
  }
}

async function consume(channel, link, isActive) {
  await channel.prefetch(50);
  for (const queue of queues) {
    await channel.consume(queue, (message) => {
      if (message === null) return faults.push(`the consumer of ${queue} was canceled`);
      const id = Number(message.content);
      const earlier = receivers.get(id);
      if (earlier) redeliveries.push({ id, earlier, at: performance.now() });
      if (earlier && !message.fields.redelivered) faults.push(`message ${id} was stored twice`);
      receivers.set(id, link);
      // Some messages are held through a whole failover.
      setTimeout(() => isActive() && channel.ack(message), id % 101 === 0 ? 2_000 : 5);
    });
  }
  while (isActive()) await sleep(50);
}

const setup = await amqp.connect(urls[0]);
const channel = await setup.createChannel();
await channel.assertExchange("kills", "direct");
for (const queue of queues) {
  await channel.assertQueue(queue, { arguments: { "x-queue-type": "quorum" } });
  await channel.bindQueue(queue, "kills", queue);
}
await setup.close();

process.on("SIGTERM", () => isPublishing = false);
const consumers = urls.map((url) => reconnecting(url, () => isConsuming, consume));
const reporter = setInterval(() => console.log(receivers.size), 100);
await Promise.all(urls.map((url) => reconnecting(url, () => isPublishing, publish)));

const missing = () => [...confirmed].filter((id) => !receivers.has(id));
for (let waits = 0; waits < 120 && missing().length > 0; waits++) await sleep(500);
await sleep(2 * closeDelayMs);
const early = redeliveries.filter(({ earlier, at }) => earlier.closedAt > at + closeDelayMs);
faults.push(...missing().map((id) => `message ${id} was lost`));
faults.push(...early.map(({ id }) => `message ${id} was redelivered while its consumer was connected`));
isConsuming = false;
await Promise.all(consumers);
clearInterval(reporter);
console.log(`${confirmed.size} confirmed, ${redeliveries.length} redelivered after a disconnect`);
if (faults.length > 0) console.error(`${faults.length} faults:\n${faults.slice(0, 20).join("\n")}`);
process.exit(faults.length > 0 ? 1 : 0);
