// Topic routing across nodes, exact properties, returns, and a retry loop with dead letters.
import assert from "node:assert/strict";
import { once } from "node:events";
import amqp from "amqplib";

const urls = process.env.AMQP_URLS.split(" ");
const [sender, receiver] = await Promise.all([amqp.connect(urls[0]), amqp.connect(urls.at(-1))]);
const output = await sender.createConfirmChannel();
const input = await receiver.createChannel();

await output.assertExchange("amqplib.logs", "topic");
const { queue } = await input.assertQueue("", { exclusive: true });
await input.bindQueue(queue, "amqplib.logs", "*.error.#");
const properties = {
  contentType: "application/octet-stream",
  correlationId: "7",
  timestamp: 1_700_000_000_000,
  headers: { nested: { list: [1, "two", null] }, flag: true, bytes: Buffer.of(255, 0) },
};
const body = Buffer.alloc(300_000, "flow");
const returned = once(output, "return");
output.publish("amqplib.logs", "mail.info", Buffer.of(), { mandatory: true });
output.publish("amqplib.logs", "mail.error", body, properties);
await output.waitForConfirms();
assert.equal((await returned)[0].fields.replyCode, 312);
const message = await input.get(queue, { noAck: true });
assert.deepEqual([message.content, message.fields.routingKey], [body, "mail.error"]);
const given = Object.entries(message.properties).filter(([, value]) => value !== undefined);
assert.deepEqual(Object.fromEntries(given), properties);

const to = (target) => ({ deadLetterExchange: "", deadLetterRoutingKey: target });
await input.assertQueue("amqplib.work", to("amqplib.wait"));
await input.assertQueue("amqplib.wait", { ...to("amqplib.work"), messageTtl: 50 });
output.sendToQueue("amqplib.work", Buffer.from("job"));
const deaths = await new Promise((resolve) => {
  input.consume("amqplib.work", (job) => {
    const deaths = job.properties.headers?.["x-death"] ?? [];
    if ((deaths[0]?.count ?? 0) < 3) return input.reject(job, false);
    input.ack(job);
    resolve(deaths);
  });
});
assert.deepEqual(deaths.map(({ queue, reason, count }) => [queue, reason, count]), [
  ["amqplib.wait", "expired", 3],
  ["amqplib.work", "rejected", 3],
]);

await Promise.all([sender.close(), receiver.close()]);
console.log("done");
