import { assertEquals } from "@std/assert";
import {
  decodeMessage,
  decodeSettleAndPublish,
  decodeUtf8,
  ErrorCode,
  messageEnd,
  messageStart,
  publishedWith,
  SettleStatus,
} from "../../lib/wire/mod.ts";
import { outcomeOf, runMicrotasks } from "../../lib/runtime/_testing.ts";
import { errorReply } from "../_server_testing.ts";
import { startConsumer } from "./_consumer_testing.ts";

/**
 * Acks messages 3, 1 and 2 in one turn, each with a message to publish. The server fails message 2.
 */
async function ackThree(isRefused: boolean) {
  const { server, client, consumer, ids } = await startConsumer();
  const seen: string[] = [];
  server.behavior.other = ({ request }) => {
    if (request.kind !== "settleAndPublish") return undefined;
    const { offsets, targets } = decodeSettleAndPublish(request.command);
    const messages = publishedWith(request.command);
    const bodies = targets.map((_, i) => {
      return decodeUtf8(
        decodeMessage(messages, messageStart(messages, i), messageEnd(messages, i)).body,
      );
    });
    seen.push(`${offsets} ${bodies}`);
    const isBad = offsets.includes(2);
    if (isBad && isRefused) return errorReply(ErrorCode.permissionDenied, "not to this queue");
    const { ok, notDone, leaseLost } = SettleStatus;
    const statuses = Uint8Array.from(offsets, (offset) => {
      return !isBad ? ok : offset === 2 ? leaseLost : notDone;
    });
    return { kind: "settled", partitionId: 100, term: 1, index: 9, statuses };
  };
  server.deliver(ids[0]!, 100, [1, 2, 3].map((offset) => ({ offset, body: "x" })));
  const deliveries = [];
  for (let i = 0; i < 3; i++) deliveries.push((await consumer.next()).value!);
  const [first, second, third] = deliveries;
  const acks = [third!, first!, second!].map((delivery) =>
    outcomeOf(delivery.ack({ publish: [{ queue: "next", body: `of ${delivery.offset}` }] }))
  );
  await runMicrotasks();
  await client.close();
  return { seen, acks };
}

Deno.test("acks that publish are batched, and one that fails does not affect the others", async () => {
  for (const isRefused of [false, true]) {
    const { seen, acks } = await ackThree(isRefused);
    assertEquals(seen, ["1,2,3 of 3,of 1,of 2", "3 of 3", "1 of 1", "2 of 2"]);
    assertEquals(acks.map(({ value }) => value?.offset), [3, 1, undefined]);
    const { leaseLost, permissionDenied } = ErrorCode;
    assertEquals(acks[2]!.error?.code, isRefused ? permissionDenied : leaseLost);
  }
});
