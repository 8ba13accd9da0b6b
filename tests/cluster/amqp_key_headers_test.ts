import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import type { ConfirmChannel, Options } from "npm:amqplib@2.4.6";
import { AmqpCluster } from "./amqp_cluster.ts";

function publish(channel: ConfirmChannel, exchange: string, options: Options.Publish) {
  channel.publish(exchange, "syncs", Buffer.from("job"), options);
  return channel.waitForConfirms();
}

/** The error with which a publish closes its channel. */
async function errorOf(channel: ConfirmChannel, exchange: string, options: Options.Publish) {
  const closed = new Promise((resolve) => channel.once("error", resolve));
  await assertRejects(() => publish(channel, exchange, options));
  return String(await closed);
}

Deno.test("a queue takes the keys of AMQP messages from their headers", async (t) => {
  await using amqp = await AmqpCluster.start(1);
  await using client = await amqp.cluster.connect();
  await client.createQueue("syncs", { order: "key", partitions: 2 });
  const old = await amqp.channel();
  await old.assertQueue("other");
  for (const queue of ["syncs", "other"]) await old.bindQueue(queue, "amq.direct", "syncs");
  const take = async (name: string) => {
    const queue = client.queue(name);
    const all = await Array.fromAsync(queue.peek(), (one) => `${one.key} ${one.options.unique}`);
    await queue.purge();
    return all.sort();
  };
  const first = { headers: { customer: 7 }, messageId: "m1" };

  await t.step("not by default", async () => {
    await publish(old, "", first);
    assertEquals(await take("syncs"), ["undefined undefined"]);
  });

  await client.editQueue("syncs", { keyHeader: "customer", uniqueHeader: "amqp.message-id" });

  for (const exchange of ["", "amq.direct"]) {
    await t.step(`through exchange "${exchange}"`, async () => {
      const channel = await amqp.channel();
      for (const one of [first, first, { ...first, messageId: "m2" }, {}]) {
        await publish(channel, exchange, one);
      }
      assertEquals(await take("syncs"), ["7 m1", "7 m2", "undefined undefined"]);
      assertEquals(await take("other"), Array(exchange ? 4 : 0).fill("undefined undefined"));
    });
  }

  await t.step("rejects a key that is too long", async () => {
    const headers = { id: "x".repeat(1_025) };
    await client.editQueue("syncs", { uniqueHeader: "id" });
    assertMatch(await errorOf(await amqp.channel(), "", { headers }), /406.*1025 bytes/);
  });

  await t.step("rejects a publisher whose copies would lack their keys", async () => {
    await client.users.add("admin", ["admin"]);
    const { token } = await client.users.add("sender", ["publish=topic:amq.direct"]);
    const sender = await (await amqp.connect(1, { password: token })).createConfirmChannel();
    assertMatch(await errorOf(sender, "amq.direct", first), /403.*keyHeader/);
  });
});
