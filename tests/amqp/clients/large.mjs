// Streams messages with a body of `bytes` through a queue, while an idle connection to each node
// watches the server's heartbeats. Prints "streaming", and the figures as JSON after `seconds`.
import { setTimeout as sleep } from "node:timers/promises";
import amqp from "amqplib";

const { urls, publishUrl, consumeUrl, bytes, perSecond, seconds } = JSON.parse(process.argv[2]);
const [QUEUE, WINDOW] = ["large", (32 << 20) / bytes];
const body = Buffer.alloc(bytes, 120);

// amqplib closes a connection after two silent intervals, and this program then fails.
const connect = (url) => amqp.connect(`${url}?heartbeat=2`, { noDelay: true });
const connections = await Promise.all([publishUrl, consumeUrl, ...urls].map(connect));
let heartbeatGapMs = 0;
for (const { connection } of connections.slice(2)) {
  let lastAt = performance.now();
  connection.stream.on("data", () => {
    heartbeatGapMs = Math.max(heartbeatGapMs, performance.now() - lastAt);
    lastAt = performance.now();
  });
}

const output = await connections[0].createConfirmChannel();
const input = await connections[1].createChannel();
await output.assertQueue(QUEUE);
let [sent, received] = [0, 0];
await input.prefetch(WINDOW);
await input.consume(QUEUE, (message) => {
  if (message.content.length !== body.length) throw new Error("A message has the wrong size");
  received++;
  input.ack(message);
});

console.log("streaming");
const start = performance.now();
for (let elapsedMs = 0; elapsedMs < seconds * 1_000; elapsedMs = performance.now() - start) {
  while (sent - received < WINDOW && sent < elapsedMs * (perSecond ?? Infinity) / 1_000) {
    output.sendToQueue(QUEUE, body, { persistent: true });
    sent++;
  }
  await sleep(5);
}
await output.waitForConfirms();
while (received < sent) await sleep(10);
const elapsedMs = performance.now() - start;
await Promise.all(connections.map((connection) => connection.close()));
console.log(JSON.stringify({ perSecond: received * 1_000 / elapsedMs, heartbeatGapMs }));
