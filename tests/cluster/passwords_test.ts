import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import { connect, FlowMQError } from "../../mod.ts";
import { passwordOf } from "../../queue/format/users.ts";
import { formatAddress } from "../../runtime/address.ts";
import { hashPassword } from "../../wire/format/password_hash.ts";
import { AmqpCluster, type AmqpConnection } from "./amqp_cluster.ts";

function closeOf(connection: AmqpConnection): Promise<string> {
  return new Promise((resolve) => connection.on("close", (error) => resolve(String(error))));
}

Deno.test("a password logs in over AMQP until it changes, and its hash logs in nowhere", async () => {
  await using amqp = await AmqpCluster.start(3, { shards: 3 });
  const server = formatAddress(amqp.cluster.nodes.get(1)!.clientAddress);
  await using admin = await connect(server);
  await admin.users.add("ann", ["admin"]);
  const passwordHash = hashPassword("first", new Uint8Array(4));
  const allow = ["publish:local=*", "manage:local=*"];
  const user = await admin.users.setPassword("guest", passwordHash, { create: true, allow });
  const { hash } = passwordOf(user)!;
  const refusals = Promise.all([
    ...["wrong", passwordHash, hash].map((password) =>
      assertRejects(() => amqp.connect(1, { password }), Error, "403")
    ),
    ...["first", "\0\0\0\0first", passwordHash, hash, `ticket.${hash}.`].map((token) =>
      assertRejects(() => connect(server, { token }), FlowMQError, "token is invalid")
    ),
  ]);

  const connections = await Promise.all(
    [1, 2].map((id) => amqp.connect(id, { password: "first" })),
  );
  const channel = (await connections[1]!.createConfirmChannel()).on("error", () => {});
  const publish = async (queue: string) => {
    await channel.assertQueue(queue);
    channel.sendToQueue(queue, Buffer.from("x"), { userId: "guest" });
    await channel.waitForConfirms();
  };
  for (const queue of ["a", "b", "c"]) await publish(queue);
  assertEquals(await admin.users.setPassword("guest", passwordHash), user);
  await publish("a");
  await assertRejects(() => publish("shop/a"), Error, "403");
  await refusals;

  const closed = connections.map(closeOf);
  const changed = await admin.users.setPassword("guest", hashPassword("second", new Uint8Array(4)));
  for (const reason of await Promise.all(closed)) assertMatch(reason, /320.*'guest' has expired/);
  const lastClosed = closeOf(await amqp.connect(3, { password: "second" }));
  await admin.users.removeToken("guest", passwordOf(changed)!.hash);
  assertMatch(await lastClosed, /320.*was revoked/);
});
