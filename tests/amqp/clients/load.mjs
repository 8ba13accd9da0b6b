// One measurement of the benchmark: a publisher with confirms and a consumer with acks, on their own
// connections. Prints "measuring" after the warm-up, and the figures as JSON at the end.
import { setTimeout as sleep } from "node:timers/promises";
import amqp from "amqplib";

const options = JSON.parse(process.argv[2]);
const { publishUrl, consumeUrl, queue, exchange, seconds, warmUpSeconds } = options;
const { perSecond, window, bytes, hasOwnProperties } = options;

const connections = await Promise.all(
  [publishUrl, consumeUrl].map((url) => amqp.connect(url, { noDelay: true })),
);
const output = await connections[0].createConfirmChannel();
const input = await connections[1].createChannel();
if (exchange !== "") await output.bindQueue(queue, exchange, `${queue}.#`);

let [sent, confirmed, received] = [0, 0, 0];
let [lastReceivedAt, pauseMs] = [0, 0];
let latencies = [];
let isPublishing = true;
const start = performance.now();

/** Publishes what the rate allows. The window also bounds the backlog, so the rate is end to end. */
function publish() {
  const due = perSecond ? (performance.now() - start) * perSecond / 1_000 : Infinity;
  while (isPublishing && sent < due && sent - confirmed < window && sent - received < 4 * window) {
    const body = Buffer.allocUnsafe(bytes).fill(120);
    // A rate's latency counts from the planned time, so that a stall cannot hide itself.
    body.writeDoubleLE(perSecond ? start + sent * 1_000 / perSecond : performance.now());
    sent++;
    const properties = hasOwnProperties
      ? { persistent: true, messageId: `order-${sent}`, headers: { tenant: "shop", number: sent } }
      : { persistent: true };
    output.publish(exchange, queue, body, properties, (error) => {
      if (error) throw error;
      confirmed++;
      publish();
    });
  }
}

await input.prefetch(window);
await input.consume(queue, (message) => {
  const now = performance.now();
  if (perSecond) latencies.push(now - message.content.readDoubleLE());
  pauseMs = Math.max(pauseMs, now - lastReceivedAt);
  lastReceivedAt = now;
  received++;
  input.ack(message);
});
const timer = setInterval(publish, 1);

await sleep(warmUpSeconds * 1_000);
const before = { at: performance.now(), received, cpu: process.cpuUsage() };
[latencies, pauseMs] = [[], 0];
console.log("measuring");
await sleep(seconds * 1_000);
const messages = received - before.received;
const elapsedMs = performance.now() - before.at;
const { user, system } = process.cpuUsage(before.cpu);
console.log("measured");
isPublishing = false;
clearInterval(timer);

await output.waitForConfirms();
while (received < sent) await sleep(10);
await input.close();
await Promise.all(connections.map((connection) => connection.close()));
latencies.sort((a, b) => a - b);
console.log(JSON.stringify({
  messages,
  perSecond: messages * 1_000 / elapsedMs,
  clientCpuSeconds: (user + system) / 1e6,
  medianMs: latencies[Math.floor(latencies.length * 0.5)],
  p99Ms: latencies[Math.floor(latencies.length * 0.99)],
  pauseMs,
}));
