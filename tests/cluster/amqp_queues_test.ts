import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import { flowmq } from "../../cli/_testing.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { connect, ErrorCode, FlowMQError } from "../../mod.ts";
import { until } from "../waiting.ts";
import { type AmqpChannel, AmqpCluster, type AmqpMessage } from "./amqp_cluster.ts";

/** The bodies of a queue's messages, which are removed. */
async function drain(channel: AmqpChannel, queue: string): Promise<string[]> {
  const bodies: string[] = [];
  for (let one; (one = await channel.get(queue, { noAck: true }));) bodies.push(`${one.content}`);
  return bodies;
}

Deno.test("AMQP queues", async (t) => {
  await using amqp = await AmqpCluster.start(3, { shards: 2 });
  await using client = await amqp.cluster.connect();
  const connection = await amqp.connect(2);
  const channel = await amqp.channel();
  const fails = async (text: string, use: (channel: AmqpChannel) => Promise<unknown>) => {
    const doomed = (await connection.createChannel()).on("error", () => {});
    await assertRejects(() => use(doomed), Error, text);
  };
  /** Publishes without waiting in between, and returns which messages were acked. */
  const send = (queue: string, ...bodies: string[]) =>
    Promise.all(
      bodies.map((body) =>
        new Promise((resolve) =>
          channel.sendToQueue(queue, Buffer.from(body), {}, (error) => resolve(!error))
        )
      ),
    );

  await t.step("concurrent declarations agree, and others are compared with them", async () => {
    const channels = await Promise.all([1, 2, 3].map((id) => amqp.channel(id)));
    const results = await Promise.allSettled(
      channels.map((one, at) => one.assertQueue("raced", { messageTtl: at === 2 ? 5 : 60_000 })),
    );
    const [first, second, third] = results.map(({ status }) => status);
    assert(first === second && first !== third, `${first} ${second} ${third}`);

    await channel.assertQueue("jobs", { maxLength: 5, arguments: { unknown: 1 } });
    await client.editQueue("jobs", { maxReady: 7 });
    await send("jobs", "a", "b");
    assertEquals(
      await channel.assertQueue("jobs", { maxLength: 5, arguments: { "x-queue-type": "quorum" } }),
      { queue: "jobs", messageCount: 2, consumerCount: 0 },
    );
    await fails(
      "inequivalent arg 'durable' for queue 'jobs' in vhost '/': received 'false' but current is 'true'",
      (one) => one.assertQueue("jobs", { maxLength: 5, durable: false }),
    );
    await fails("'x-max-length'", (one) => one.assertQueue("jobs"));
    await client.createQueue("native", { partitions: 2 });
    await channel.assertQueue("native", { autoDelete: true, maxPriority: 3 });
  });

  await t.step("invalid declarations fail", async () => {
    await fails("NOT_FOUND - no queue 'none' in vhost '/'", (one) => one.checkQueue("none"));
    await fails("no previously declared queue", (one) => one.purgeQueue(""));
    await fails("reserved prefix 'amq.*'", (one) => one.assertQueue("amq.mine"));
    await fails("reserved prefix 'topic:*'", (one) => one.assertQueue("topic:mine"));
    for (
      const [name, value, reason] of [
        ["x-message-ttl", -1, "{value_negative,-1}"],
        ["x-expires", 0, "{value_zero,0}"],
        ["x-max-length", "5", "expected integer"],
        ["x-dead-letter-routing-key", "k", "routing_key_but_no_dlx_defined"],
        ["x-queue-type", "stream", "streams are not supported"],
      ] as const
    ) {
      await fails(
        `invalid arg '${name}' for queue 'bad' in vhost '/': ${reason}`,
        (one) => one.assertQueue("bad", { arguments: { [name]: value } }),
      );
    }
  });

  await t.step(
    "an exclusive queue is locked, and gone when its connection has closed",
    async () => {
      const owner = await amqp.connect(3);
      const own = await owner.createChannel();
      assertMatch((await own.assertQueue("", { exclusive: true })).queue, /^amq\.gen-.{22}$/);
      await own.assertQueue("mine", { exclusive: true });
      await own.assertQueue("mine", { exclusive: true });
      await fails("RESOURCE_LOCKED", (one) => one.assertQueue("mine", { exclusive: true }));
      await fails("RESOURCE_LOCKED", (one) => one.checkQueue("mine"));
      await fails("RESOURCE_LOCKED", (one) => one.deleteQueue("mine"));
      await fails("RESOURCE_LOCKED", (one) => one.assertQueue("native", { exclusive: true }));
      await owner.close();
      await fails("NOT_FOUND", (one) => one.checkQueue("mine"));
    },
  );

  await t.step("durable is not compared for an exclusive queue", async () => {
    const own = (await connection.createChannel()).on("error", () => {});
    for (const durable of [true, false]) await own.assertQueue("own", { exclusive: true, durable });
    await fails(
      "'auto_delete'",
      (one) => one.assertQueue("own", { exclusive: true, autoDelete: true }),
    );
    await channel.assertQueue("shared");
    await fails("'durable'", (one) => one.assertQueue("shared", { durable: false }));
  });

  await t.step("unbinding another's exclusive queue fails only if the binding exists", async () => {
    await channel.assertQueue("held", { exclusive: true });
    await channel.bindQueue("held", "amq.direct", "k");
    const other = (await connection.createChannel()).on("error", () => {});
    await other.unbindQueue("held", "amq.direct", "other");
    await other.unbindQueue("held", "none", "k");
    await fails("RESOURCE_LOCKED", (one) => one.unbindQueue("held", "amq.direct", "k"));
    assertEquals((await client.queue("held").subscriptions()).length, 1);
  });

  await t.step(
    "an auto-delete queue ends with its last consumer, and its name is free",
    async () => {
      for (let round = 0; round < 2; round++) {
        assertEquals((await channel.assertQueue("auto", { autoDelete: true })).messageCount, 0);
        assertEquals(await channel.get("auto"), false);
        const first = await channel.consume("auto", () => {});
        const second = await channel.consume("auto", () => {});
        await send("auto", "a", "b");
        await channel.cancel(first.consumerTag);
        assertEquals((await channel.checkQueue("auto")).consumerCount, 1);
        await channel.cancel(second.consumerTag);
      }
      await fails("NOT_FOUND", (one) => one.checkQueue("auto"));
    },
  );

  await t.step("deletion has conditions, and returns the count", async () => {
    await fails(
      "queue 'jobs' in vhost '/' not empty",
      (one) => one.deleteQueue("jobs", { ifEmpty: true }),
    );
    assertEquals((await channel.purgeQueue("jobs")).messageCount, 2);
    const { consumerTag } = await channel.consume("jobs", () => {});
    await fails(
      "queue 'jobs' in vhost '/' in use",
      (one) => one.deleteQueue("jobs", { ifUnused: true }),
    );
    await channel.cancel(consumerTag);
    await send("jobs", "c");
    assertEquals((await channel.deleteQueue("jobs", { ifUnused: true })).messageCount, 1);
    assertEquals((await channel.deleteQueue("jobs")).messageCount, 0);
    await channel.assertQueue("jobs", { durable: false });
    assertEquals([await send("jobs", "d"), await drain(channel, "jobs")], [[true], ["d"]]);

    await client.queue("native").publishBatch(["a", "b", "c"].map((body) => ({ body })));
    const error = await assertRejects(
      () => client.deleteQueue("native", { ifEmpty: true }),
      FlowMQError,
    );
    assertEquals(error.code, ErrorCode.invalidArgument);
    assertEquals((await channel.deleteQueue("native")).messageCount, 3);
  });

  await t.step("length limits count only ready messages", async () => {
    await channel.assertQueue("head", { maxLength: 2 });
    await send("head", "a");
    const held = await channel.get("head") as AmqpMessage;
    await send("head", "b", "c", "d");
    assertEquals(await drain(channel, "head"), ["c", "d"]);
    channel.ack(held);

    await channel.assertQueue("overflowed");
    const deadLetters = { deadLetterExchange: "", deadLetterRoutingKey: "overflowed" };
    for (const name of ["reject-publish", "reject-publish-dlx"]) {
      const options = { maxLength: 2, ...deadLetters, arguments: { "x-overflow": name } };
      await channel.assertQueue(name, options);
      assertEquals(await send(name, "a", "b", name), [true, true, false]);
      assertEquals(await drain(channel, name), ["a", "b"]);
    }
    await until(
      "a dead letter",
      async () => (await channel.checkQueue("overflowed")).messageCount > 0,
    );
    assertEquals(await drain(channel, "overflowed"), ["reject-publish-dlx"]);
  });

  await t.step("with a length or TTL of 0, a message is delivered now or never", async () => {
    for (
      const [name, options] of Object.entries({ length: { maxLength: 0 }, ttl: { messageTtl: 0 } })
    ) {
      await channel.assertQueue(name, options);
      await send(name, "never");
      await amqp.cluster.advance(2);
      assertEquals((await channel.checkQueue(name)).messageCount, 0);
      const bodies: string[] = [];
      await channel.consume(name, (one) => bodies.push(`${one?.content}`), { noAck: true });
      await send(name, "a", "b");
      await until("the deliveries", () => bodies.length === 2);
      assertEquals(bodies, ["a", "b"]);
    }
  });

  await t.step("a name that ends in .dead has no meaning", async () => {
    await channel.assertQueue("a.dead", { arguments: { "x-delivery-limit": 0 } });
    await send("a.dead", "a");
    channel.nack(await channel.get("a.dead") as AmqpMessage);
    assertEquals(await channel.get("a.dead"), false);
  });

  await t.step("flowmq names the steps that redrive a dead-letter exchange's queue", async () => {
    const run = (command: string) => flowmq([...command.split(" "), "-s", amqp.cluster.server()]);
    const own = await amqp.channel();
    await own.assertExchange("dlx", "fanout");
    await own.assertQueue("failed");
    await own.bindQueue("failed", "dlx", "");
    await own.assertQueue("source", { deadLetterExchange: "dlx" });
    own.sendToQueue("source", Buffer.from("job"));
    own.reject(await own.get("source") as AmqpMessage, false);
    await until("it is dead", async () => (await own.checkQueue("failed")).messageCount === 1);
    const [edit, redrive] = ["queue edit failed --for-dead-letters", "queue dlq redrive failed"];
    const steps = new RegExp(`flowmq ${edit} once. Then flowmq ${redrive} `);
    assertMatch((await run(redrive)).stderr.join(), steps);
    assertMatch((await run("queue dlq redrive source")).stderr.join(), /DLQ --for-dead-letters/);
    await run(edit);
    assertMatch((await run(redrive)).stdout, /^redrove 1 message/);
    await own.assertQueue("failed");
    await until("it is back", async () => (await own.checkQueue("source")).messageCount === 1);

    await new Promise((resolve) => own.consume("source", resolve));
    for (const command of ["explain source/0/1", "msg get source/0/1"]) {
      assertEquals((await run(command)).stdout.match(/amqp 127/g)?.length, 1, command);
    }
  });

  await t.step("flowmq reports that a port serves AMQP", async () => {
    const server = formatAddress(amqp.servers.get(1)!.address);
    const { code, stdout } = await flowmq(["ping", "-s", server]);
    assertMatch(`${code} ${stdout}`, /^3 .*this is an AMQP port/);
  });

  await t.step("a user without manage can only repeat a declaration", async () => {
    const shop = await (await amqp.connect(1, { vhost: "shop" })).createChannel();
    await shop.assertQueue("orders", { maxLength: 1 });
    const { token } = await client.users.add("ann", ["admin"]);
    await using admin = await connect(amqp.cluster.server(), { token });
    const { token: password } = await admin.users.add("bob", ["consume=shop/*"]);
    const bob = await amqp.connect(1, { vhost: "shop", password });
    const open = async () => (await bob.createChannel()).on("error", () => {});
    await (await open()).assertQueue("orders", { maxLength: 1 });
    for (const method of ["assertQueue", "deleteQueue", "purgeQueue"] as const) {
      const name = method === "assertQueue" ? "new" : "orders";
      await assertRejects(
        async () => await (await open())[method](name),
        Error,
        `ACCESS_REFUSED - access to queue '${name}' in vhost 'shop' refused for user 'bob': ` +
          `this requires the permission manage=shop/${name}`,
      );
    }
    const other = await amqp.connect(1, { password });
    for (const method of ["get", "deleteQueue", "purgeQueue"] as const) {
      await assertRejects(
        async () => await (await other.createChannel()).on("error", () => {})[method]("hidden"),
        Error,
        `this requires the permission ${method === "get" ? "consume" : "manage"}=hidden`,
      );
    }
  });
});
