import { assertEquals, assertRejects } from "@std/assert";
import {
  decodeMessage,
  decodeSettleAndPublish,
  messageEnd,
  type MessageHeaders,
  messageStart,
  publishedWith,
  replyQueueOf,
} from "../../lib/wire/mod.ts";
import { startConsumer } from "./_consumer_testing.ts";
import { MessageTooLargeError } from "../common/errors.ts";

const replyTo = replyQueueOf("0f1e2d3c4b5a69788796a5b4c3d2e1f0", "billing");
const request = { "flowmq-reply-to": replyTo, "flowmq-request-id": "7", other: "x" };

/**
 * Starts a consumer with one delivery that has these headers, and records what the cluster
 * receives.
 */
async function startWith(headers: MessageHeaders) {
  const { network, server, client, consumer, ids } = await startConsumer();
  server.behavior.other = ({ request }) => {
    if (request.kind !== "settleAndPublish") return undefined;
    return { kind: "settled", partitionId: 100, term: 1, index: 9, statuses: new Uint8Array(1) };
  };
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "x", headers }]);
  const delivery = (await consumer.next()).value!;
  const answers = () =>
    server.requestsOf("settleAndPublish").map(({ command }) => {
      const { targets } = decodeSettleAndPublish(command);
      const messages = publishedWith(command);
      const { headers, body } = decodeMessage(
        messages,
        messageStart(messages, 0),
        messageEnd(messages, 0),
      );
      return { targets, headers, body: new TextDecoder().decode(body) };
    });
  return { network, server, client, delivery, answers };
}

Deno.test("a reply is published atomically with the ack, without looking up the reply queue", async () => {
  const json = { "content-type": "application/json" };
  const results: [unknown, string, MessageHeaders][] = [
    ["text", "text", {}],
    [new TextEncoder().encode("bytes"), "bytes", { "content-type": "application/octet-stream" }],
    [undefined, "", { "flowmq-reply-empty": "true" }],
    [null, "null", json],
    [7, "7", json],
    [{ total: 7 }, '{"total":7}', json],
  ];
  for (const [result, body, headers] of results) {
    const { server, client, delivery, answers } = await startWith(request);
    assertEquals((await delivery.ack({ answer: result })).offset, 1);
    assertEquals(answers(), [{
      targets: [{ queue: replyTo, partition: 0 }],
      headers: { "flowmq-request-id": "7", "flowmq-reply-for": "orders/0/1", ...headers },
      body,
    }]);
    assertEquals(server.settles.length, 0);
    assertEquals(server.requestsOf("findQueue").map(({ name }) => name), ["orders"]);
    await client.close();
  }
});

Deno.test("a message that is not a request is acked, whatever the reply", async () => {
  const { "flowmq-request-id": _, ...withoutId } = request;
  for (const headers of [{}, withoutId, { ...request, "flowmq-reply-to": "payments" }]) {
    const { server, client, delivery, answers } = await startWith(headers);
    await delivery.ack({ answer: 7n });
    assertEquals([answers().length, server.settles.length], [0, 1]);
    await client.close();
  }
});

Deno.test("a request whose reply cannot be sent is not settled", async () => {
  const { network, server, client, delivery, answers } = await startWith(request);
  const circle: { itself?: unknown } = {};
  circle.itself = circle;
  for (const result of [7n, circle, () => {}, Symbol("x")]) {
    await assertRejects(
      () => delivery.ack({ answer: result }),
      TypeError,
      "Cannot serialize the reply of job orders/0/1: reply",
    );
  }
  const tooLarge = "x".repeat(network.messageBytesMax + 1);
  await assertRejects(() => delivery.ack({ answer: tooLarge }), MessageTooLargeError);
  assertEquals([answers().length, server.settles.length], [0, 0]);
  await client.close();
});
