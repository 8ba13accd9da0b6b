import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import { flowmq, withDirectory } from "../../cli/_testing.ts";
import { MemoryTerminal } from "../../cli/terminal/_memory_terminal.ts";
import { connect, FlowMQError } from "../../mod.ts";
import { passwordOf } from "../../format/users.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { hashPassword } from "../../lib/wire/format/password_hash.ts";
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
  const allow = ["publish:local=*", "manage:local=*", "login=amqp:/"];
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

Deno.test("an imported admin logs in under its old name, and user edit sets a password", async () => {
  await using amqp = await AmqpCluster.start(1);
  const server = formatAddress(amqp.cluster.nodes.get(1)!.clientAddress);
  await using admin = await connect(server);
  const { token } = await admin.users.add("admin", ["admin"]);
  const run = async (command: string, stdin: string) => {
    const words = [...command.split(" "), "--server", server, `FLOWMQ_TOKEN=${token}`];
    assertEquals((await flowmq(words, new MemoryTerminal({ stdin }))).code, 0);
  };
  await run(
    "definitions apply - --with-user admin",
    JSON.stringify({
      users: [{ name: "admin", password: "first", tags: "administrator" }],
      permissions: [{ user: "admin", vhost: "shop", configure: ".*", write: ".*", read: ".*" }],
    }),
  );
  await withDirectory(async (directory) => {
    await Deno.writeTextFile(`${directory}/password`, "second\n", { mode: 0o600 });
    await run(`user edit rabbitmq-admin --password-file ${directory}/password`, "");
  });
  const login = { name: "admin", password: "second", vhost: "shop" };
  const channel = await (await amqp.connect(1, login)).createConfirmChannel();
  await channel.assertQueue("a");
  channel.sendToQueue("a", Buffer.from("x"), { userId: "admin" });
  await channel.waitForConfirms();
  await assertRejects(() => amqp.connect(1, { ...login, vhost: "/" }));
});

Deno.test("a password follows RabbitMQ's rules for virtual hosts, unbinding and replies", async () => {
  await using amqp = await AmqpCluster.start(1);
  await using admin = await connect(formatAddress(amqp.cluster.nodes.get(1)!.clientAddress));
  await admin.users.add("ann", ["admin"]);
  const verbs = ["publish", "consume", "manage"];
  const allow = [...verbs, "login=amqp:/", "login=amqp:shop"];
  const passwordHash = hashPassword("secret", new Uint8Array(4));
  await admin.users.setPassword("guest", passwordHash, { create: true, allow });
  const { token } = await admin.users.addToken("guest");
  const open = (vhost: string, password = "secret") => amqp.connect(1, { password, vhost });
  const channelIn = async (vhost: string, password?: string) =>
    (await (await open(vhost, password)).createConfirmChannel()).on("error", () => {});
  type Channel = Awaited<ReturnType<typeof channelIn>>;
  const refusal = async (vhost: string, act: (channel: Channel) => unknown): Promise<string> => {
    const channel = await channelIn(vhost);
    const error = new Promise((resolve) => channel.on("error", resolve));
    await Promise.resolve(act(channel)).catch(() => {});
    return String(await error);
  };

  await assertRejects(() => open("bank"), Error, "ConnectionClose");
  await (await channelIn("bank", token)).assertQueue("jobs");

  // A token's connection has no rules, so it must not continue with the password.
  const byToken = await open("bank", token);
  const switched = closeOf(byToken);
  byToken.updateSecret(Buffer.from("secret"), "test").catch(() => {});
  assertMatch(await switched, /530.*cannot switch between a password and a token/);

  const [root, shop] = [await channelIn("/"), await channelIn("shop")];
  for (const channel of [root, shop]) {
    await channel.assertQueue("jobs");
    await channel.assertExchange("events", "fanout");
    await channel.bindQueue("jobs", "events", "");
  }
  const body = Buffer.from("x");
  for (
    const act of [
      (one: Channel) => one.bindQueue("jobs", "shop/events", ""),
      (one: Channel) => one.bindExchange("shop/events", "events", ""),
      (one: Channel) => one.assertExchange("other", "direct", { alternateExchange: "shop/events" }),
      (one: Channel) => one.assertQueue("other", { deadLetterExchange: "shop/events" }),
      (one: Channel) => one.get("shop/jobs"),
      (one: Channel) => one.sendToQueue("shop/jobs", body),
      (one: Channel) => one.sendToQueue("jobs", body, { CC: "shop/jobs" }),
    ]
  ) assertMatch(await refusal("/", act), /403.*belongs to vhost 'shop'/, String(act));

  await root.consume("amq.rabbitmq.reply-to", () => {}, { noAck: true });
  root.sendToQueue("jobs", body, { replyTo: "amq.rabbitmq.reply-to" });
  await root.waitForConfirms();
  const { replyTo } = (await root.get("jobs", { noAck: true }) || undefined)!.properties;
  shop.sendToQueue(replyTo, body);
  await shop.waitForConfirms();

  const closed = closeOf(await open("/"));
  const worker = ["consume=shop/jobs", "manage=shop/jobs", "publish=topic:shop/*", "publish=jobs"];
  await admin.users.edit("guest", [...worker, "login=amqp:shop"]);
  assertMatch(await closed, /530.*requires the permission login=amqp:\//);
  assertMatch(
    await refusal("shop", (one) => one.sendToQueue(replyTo, body)),
    /403.*requires the permission publish=shop\/QUEUE/,
  );
  assertMatch(
    await refusal("shop", (one) => one.unbindQueue("jobs", "events", "")),
    /403.*requires the permission consume=topic:shop\/events/,
  );
  assertEquals((await admin.queue("shop/jobs").subscriptions()).length, 1);
});

Deno.test("a password with local permissions dead-letters by routing key within its virtual host", async () => {
  await using amqp = await AmqpCluster.start(1);
  await using admin = await connect(formatAddress(amqp.cluster.nodes.get(1)!.clientAddress));
  await admin.users.add("ann", ["admin"]);
  await admin.createQueue("shop/jobs");
  const allow = ["publish", "consume", "manage"]
    .flatMap((verb) => [`${verb}:local=*`, `${verb}:local=topic:*`]).concat("login=amqp:/");
  const passwordHash = hashPassword("secret", new Uint8Array(4));
  await admin.users.setPassword("guest", passwordHash, { create: true, allow });
  const channel = await (await amqp.connect(1, { password: "secret" })).createConfirmChannel();
  await channel.assertQueue("jobs");
  await channel.assertQueue("wait", { deadLetterExchange: "", messageTtl: 1 });
  await channel.bindQueue("wait", "amq.fanout", "");
  for (const key of ["shop/jobs", "jobs"]) channel.publish("amq.fanout", key, Buffer.from(key));
  await channel.waitForConfirms();

  const readyIn = async (name: string) => (await admin.queue(name).info()).ready;
  await amqp.cluster.advanceUntil("one has arrived", async () => await readyIn("jobs") === 1);
  assertEquals((await admin.queue("shop/jobs").incoming()).count, 0);
  assertEquals([await readyIn("wait"), await readyIn("shop/jobs")], [0, 0]);
});
