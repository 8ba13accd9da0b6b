import { assertEquals, assertRejects } from "@std/assert";
import { ErrorCode } from "../../lib/wire/mod.ts";
import { outcomeOf } from "../../lib/runtime/_testing.ts";
import { errorReply } from "../_server_testing.ts";
import { FakeNetwork, startClient } from "../_testing.ts";
import { FlowMQError, QueueNotFoundError } from "../common/errors.ts";

const isGone = errorReply(ErrorCode.messageGone, "Message orders/0/7 is gone");

Deno.test("removeMessage() distinguishes a removed message from one that was already gone", async () => {
  const network = new FakeNetwork(1);
  const id = network.addQueue("orders").partitions[0]!.id;
  const [server] = network.servers;
  const client = await network.connect();
  let isThere = true;
  server!.behavior.other = ({ request }) => {
    if (request.kind !== "removeMessage") return undefined;
    if (!isThere) return isGone;
    isThere = false;
    return { kind: "done", term: 1, index: 9 };
  };
  assertEquals(await client.removeMessage({ queue: "orders", partition: 0, offset: 7 }), "removed");
  assertEquals(await client.removeMessage("orders/0/7"), "gone");
  assertEquals(
    server!.requestsOf("removeMessage").map(({ partitionId, offset }) => [
      partitionId,
      offset,
    ]),
    [[id, 7], [id, 7]],
  );
  await client.close();
});

Deno.test("removeMessage() returns unknown after a lost response", async () => {
  const { network, server, client } = await startClient();
  let attempts = 0;
  server.behavior.other = ({ request, connection }) => {
    if (request.kind !== "removeMessage") return undefined;
    if (attempts++ > 0) return isGone;
    connection.close();
    return "silence";
  };
  const outcome = outcomeOf(client.removeMessage("orders/0/7"));
  await network.clock.advance(1_000);
  assertEquals([outcome.value, attempts], ["unknown", 2]);
  await client.close();
});

Deno.test("promoteMessage() does not report a message as not delayed after a lost response", async () => {
  const { network, server, client } = await startClient();
  let attempts = 0;
  server.behavior.other = ({ request, connection }) => {
    if (request.kind !== "promoteMessage") return undefined;
    if (attempts++ > 0) return errorReply(ErrorCode.messageLeased, "Message orders/0/7 is leased");
    connection.close();
    return "silence";
  };
  const outcome = outcomeOf(client.promoteMessage("orders/0/7"));
  await network.clock.advance(1_000);
  assertEquals(outcome.value, "unknown");
  assertEquals(await client.promoteMessage("orders/0/7"), "leased");
  await client.close();
});

Deno.test("removeMessage() propagates rejections", async () => {
  const { network, client } = await startClient();
  network.servers[0]!.behavior.other = ({ request }) =>
    request.kind === "removeMessage"
      ? errorReply(ErrorCode.messageLeased, "Message orders/0/7 is with a consumer")
      : undefined;
  const leased = await assertRejects(() => client.removeMessage("orders/0/7"), FlowMQError);
  assertEquals([leased.code, leased.maybeApplied], [ErrorCode.messageLeased, false]);
  const noPartition = await assertRejects(() => client.removeMessage("orders/3/7"), FlowMQError);
  assertEquals(noPartition.code, ErrorCode.partitionNotFound);
  await assertRejects(() => client.removeMessage("mails/0/7"), QueueNotFoundError);
  await assertRejects(() => client.removeMessage("mails"), TypeError, "QUEUE/PARTITION/OFFSET");
  await client.close();
});
