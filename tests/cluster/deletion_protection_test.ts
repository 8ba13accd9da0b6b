import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { connect, ErrorCode, FlowMQError } from "../../mod.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { AmqpCluster } from "./amqp_cluster.ts";
import { HttpNode } from "./http_port.ts";
import { requestJson } from "./sqs_client.ts";

const ADVICE = "--no-deletion-protection";

Deno.test("a protected queue survives the client, HTTP and SQS, and can still be purged", async () => {
  await using node = await HttpNode.start({ shards: 2 });
  await using client = await connect(formatAddress(node.cluster.address(1)));
  for (const [name, partitions] of [["one", 1], ["two", 2]] as const) {
    await client.createQueue(name, { partitions });
    await client.editQueue(name, { deletionProtection: true });
    for (const options of [{}, { ifEmpty: true }, { ifUnused: true }, { ifEmpty: false }]) {
      const deletion = () => client.deleteQueue(name, options);
      const error = await assertRejects(deletion, FlowMQError, ADVICE);
      assertEquals(error.code, ErrorCode.queueProtected);
    }
    await client.queue(name).publish("kept");
    assertEquals((await node.ask(`DELETE /v1/queues/${name}`)).status, 409);
    const QueueUrl = `${node.url}/000000000000/${name}`;
    const { status, body } = await requestJson(node.url, "DeleteQueue", { QueueUrl });
    assertMatch(`${status} ${JSON.stringify(body)}`, /^400 .*--no-deletion-protection/);
    assertEquals(await client.queue(name).purge(), 1);
    await node.ask(`PATCH /v1/queues/${name}`, { body: { deletionProtection: false } });
    await client.deleteQueue(name);
  }
  assertEquals(await client.queues(), []);
});

Deno.test("AMQP can redeclare a protected queue, but not delete it", async () => {
  await using amqp = await AmqpCluster.start(1, { shards: 2 });
  await using client = await connect(formatAddress(amqp.cluster.address(1)));
  const channel = await amqp.channel();
  await channel.assertQueue("jobs");
  await client.editQueue("jobs", { deletionProtection: true });
  await client.queue("jobs").publish("kept");
  const error = await assertRejects(() => channel.deleteQueue("jobs"), Error, ADVICE);
  assertMatch(error.message, /406/);
  assertEquals((await (await amqp.channel()).assertQueue("jobs")).messageCount, 1);
});
