/**
 * Moves between two in-process clusters. `gate run migration` has the moves from and to RabbitMQ.
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { Buffer } from "node:buffer";
import { MIGRATION_LOGIN } from "../../server/ports/amqp/common/shovel.ts";
import { connect } from "../../mod.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { denoClientRuntime } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import type { Dialer } from "../../lib/runtime/runtime.ts";
import { AmqpCluster, type AmqpMessage } from "../../tests/cluster/amqp_cluster.ts";
import { TestCluster } from "../../tests/cluster/test_cluster.ts";
import { until } from "../../tests/waiting.ts";
import { flowmq } from "../_testing.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { MemoryTerminal } from "../terminal/_memory_terminal.ts";
import { Broker } from "./broker.ts";
import { parseBrokerUrl } from "./broker_url.ts";
import { Migration } from "./migration.ts";
import { QueueMove } from "./queue_move.ts";
import { selectQueues } from "./selection.ts";

/** The shard count gives each side its own cluster id. */
async function side(shards: number) {
  // Real sockets deliver the bytes that were written before a cut.
  const amqp = await AmqpCluster.start(1, { shards }, {}, TestCluster.startOnSockets);
  const [channel, client] = [await amqp.channel(), await amqp.cluster.connect()];
  return {
    channel,
    client,
    connect: (token: string) => connect(amqp.cluster.server(), { token }),
    url: `amqp://${formatAddress(amqp.servers.get(1)!.address)}`,
    async fill(queue: string, count: number, options = {}, first = 0) {
      for (let i = first; i < first + count; i++) {
        channel.sendToQueue(queue, Buffer.from(String(i).padEnd(100)), options);
      }
      await channel.waitForConfirms();
    },
    async drain(queue: string) {
      const numbers: number[] = [];
      for (let one; (one = await channel.get(queue, { noAck: true }));) {
        numbers.push(Number(one.content));
      }
      return numbers;
    },
    async [Symbol.asyncDispose]() {
      await client.close();
      await amqp[Symbol.asyncDispose]();
    },
  };
}

const upTo = (count: number) => [...Array(count).keys()];

Deno.test("flowmq migrate", async (t) => {
  await using from = await side(1);
  await using to = await side(2);
  const migrate = (flags: string, terminal?: MemoryTerminal) =>
    flowmq(["migrate", from.url, to.url, ...flags.split(" ")], terminal);
  const counts = async (flags: string) => {
    const { code, stdout } = await migrate(`${flags} --json`);
    const { taken, stored, left, dropped } = JSON.parse(stdout);
    return [code, taken, stored, left, dropped];
  };
  const declare = async (queue: string, inTarget = {}, inSource = {}) => {
    await from.channel.assertQueue(queue, { arguments: inSource });
    await to.channel.assertQueue(queue, { arguments: inTarget });
  };

  await t.step(
    "keeps the route, the properties and the order, and routes nothing again",
    async () => {
      for (const queue of ["kept", "copy"]) await declare(queue);
      await from.channel.assertExchange("events", "fanout");
      await from.channel.bindQueue("kept", "events", "");
      const options = { messageId: "m", userId: "guest", headers: { CC: ["copy"], n: { a: [1] } } };
      from.channel.publish("events", "a.b", Buffer.alloc(300_000, 1), options);
      await from.fill("kept", 100);
      const original = await from.channel.get("kept");
      await from.channel.recover();
      assert(original);
      assertEquals((await migrate("--dry-run")).code, ExitCode.ok);
      assertEquals((await to.channel.checkQueue("kept")).messageCount, 0);
      const { code, stdout } = await migrate("--timeout 1m");
      assertEquals(code, ExitCode.ok);
      assertMatch(
        stdout,
        /^queue +taken +stored +left +dropped\ncopy +0 +0 +0 +0\nkept +101 +101 +0 +0\n/,
      );
      const moved = await to.channel.get("kept", { noAck: true });
      assert(moved);
      const partsOf = (
        { fields: { exchange, routingKey }, properties, content }: AmqpMessage,
      ) => [exchange, routingKey, properties, content];
      assertEquals(partsOf(moved as AmqpMessage), partsOf(original as AmqpMessage));
      assertEquals([await to.drain("kept"), await to.drain("copy")], [upTo(100), []]);
    },
  );

  await t.step(
    "a backlog that is exactly at its byte limit fits, whatever its properties",
    async () => {
      const limit = { "x-max-length-bytes": 50_000 };
      await declare("bytes", limit, limit);
      await from.fill("bytes", 500, {
        contentType: "application/json",
        headers: { trace: "x".repeat(55) },
      });
      assertEquals(await counts("--queue bytes"), [ExitCode.ok, 500, 500, 0, 0]);
      await to.fill("bytes", 1, {}, 500);
      assertEquals(await to.drain("bytes"), upTo(501).slice(1));
    },
  );

  for (const [name, limit] of Object.entries({ length: 30, "length-bytes": 3_050 })) {
    await t.step(
      `a queue at its max-${name} drops nothing, and the source redelivers little`,
      async () => {
        await declare(name, { [`x-max-${name}`]: limit });
        await from.fill(name, 100);
        assertEquals(await counts(`--queue ${name} --timeout 1s`), [
          ExitCode.failed,
          30,
          30,
          70,
          0,
        ]);
        const received: number[] = [];
        await to.channel.consume(name, (one) => received.push(Number(one!.content)), {
          noAck: true,
        });
        assertEquals(await counts(`--queue ${name}`), [ExitCode.ok, 70, 70, 0, 0]);
        await until("all have arrived", () => received.length === 100);
        assertEquals(received, upTo(100));
        assertEquals((await from.client.queue(name).info()).redelivered, name === "length" ? 0 : 1);
      },
    );
  }

  await t.step("a limit on whole messages drops nothing either", async () => {
    await declare("whole");
    await to.client.editQueue("whole", { maxBytes: 5_000, overflow: "dropOldest" });
    await from.fill("whole", 50, { headers: { trace: "x".repeat(200) } });
    const [code, , stored, left] = await counts("--queue whole --timeout 1s");
    assertEquals([code, stored + left, stored > 3], [ExitCode.failed, 50, true]);
    assertEquals(await to.drain("whole"), upTo(stored));
  });

  await t.step(
    "moves nothing if a queue is missing, or would expire its messages sooner",
    async () => {
      await declare("brief", { "x-message-ttl": 60_000 });
      await declare("fine");
      await from.channel.assertQueue("missing");
      for (const queue of ["brief", "fine", "missing"]) await from.fill(queue, 1);
      const flags = "--queue brief --queue fine --queue missing";
      const { code, stderr } = await migrate(flags);
      assertEquals([code, await to.drain("fine")], [ExitCode.refused, []]);
      assertMatch(
        stderr.join("\n"),
        /missing: it does not exist in FlowMQ[^]*brief: its messages expire/,
      );
      assertEquals((await migrate(`${flags} --accept-loss`)).code, ExitCode.refused);
      assertEquals((await migrate(`${flags} --accept-loss --skip missing`)).code, ExitCode.ok);
      assertEquals((await migrate("--queue typo")).code, ExitCode.refused);
      assertEquals((await migrate("--skip typo")).code, ExitCode.usage);
    },
  );

  await t.step("a rejected message stops its queue, and nothing overtakes it", async () => {
    await declare("large");
    await to.client.editQueue("large", { messageBytesMax: 1_024 });
    await from.fill("large", 2);
    from.channel.sendToQueue("large", Buffer.from("2".padEnd(2_000)));
    await from.fill("large", 2, {}, 3);
    assertEquals((await migrate("--queue large")).code, ExitCode.failed);
    assertEquals([await to.drain("large"), await from.drain("large")], [[0, 1], [2, 3, 4]]);
  });

  await t.step(
    "does not succeed while the source has a consumer with unacked messages",
    async () => {
      await declare("busy");
      await from.fill("busy", 1);
      await from.channel.consume("busy", () => {});
      const { code, stderr } = await migrate("--queue busy --timeout 1s");
      assertEquals(code, ExitCode.failed);
      assertMatch(stderr.join("\n"), /unfinished: busy: it still has 1 consumer/);
    },
  );

  await t.step("waits for a delay queue, and moves what expires from it", async () => {
    const delay = {
      "x-message-ttl": 1_500,
      "x-dead-letter-exchange": "",
      "x-dead-letter-routing-key": "due",
    };
    await declare("due");
    await declare("due.delay", delay, delay);
    await from.fill("due.delay", 3);
    assertEquals((await migrate("--queue due --delay-queue *.delay")).code, ExitCode.ok);
    assertEquals(
      [await to.drain("due"), (await to.client.queue("due.delay").info()).published],
      [upTo(3), 0],
    );
  });

  await t.step(
    "suggests --delay-queue if messages can have an expiration of their own",
    async () => {
      const delay = { "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "due" };
      await declare("own.expiration", delay, delay);
      await from.fill("own.expiration", 1, { expiration: "86400000" });
      const { stderr } = await migrate("--queue own.expiration --dry-run");
      assertMatch(stderr.join(), /any expiration .* add --delay-queue/);
    },
  );

  await t.step("repeated failures do not use up the source's delivery limit", async () => {
    const limit = { "x-queue-type": "quorum", "x-delivery-limit": 1 };
    await declare("limited", limit, limit);
    await to.client.editQueue("limited", { messageBytesMax: 1_024 });
    await from.fill("limited", 5);
    from.channel.sendToQueue("limited", Buffer.from("5".padEnd(2_000)));
    await from.fill("limited", 14, {}, 6);
    for (let run = 0; run < 5; run++) {
      assertEquals((await migrate("--queue limited")).code, ExitCode.failed);
    }
    const others = upTo(20).filter((number) => number !== 5);
    assertEquals([await to.drain("limited"), await from.drain("limited")], [others, [5]]);
  });

  await t.step("does not wait forever for a paused source, and warns of a lost order", async () => {
    await declare("paused");
    await from.fill("paused", 1);
    await from.client.queue("paused").pause();
    await to.client.editQueue("paused", { partitions: 2 });
    const { code, stderr } = await migrate("--queue paused --timeout 1s");
    assertEquals(code, ExitCode.failed);
    assertMatch(stderr.join(), /do not keep their order.*whether it is paused/);
  });

  await t.step("escapes the names of queues", async () => {
    for (const queue of ["a\u202e", "b\u202e"]) await from.channel.assertQueue(queue);
    const { stdout, stderr } = await migrate(
      "--queue *\u202e",
      new MemoryTerminal({ isTerminal: true }),
    );
    assertMatch(stdout + stderr.join(), /^[^\u202e]*202e[^\u202e]*$/i);
  });

  await t.step("follows new messages until Ctrl-C", async () => {
    await declare("live");
    const terminal = new MemoryTerminal();
    const running = migrate("--queue live --follow", terminal);
    for (const first of [0, 20]) {
      await from.fill("live", 20, {}, first);
      await until(
        "they have moved",
        async () => (await from.client.queue("live").info()).acked === first + 20,
      );
    }
    assertMatch((await migrate("--queue live")).stderr.join(), /another flowmq migrate is running/);
    terminal.interrupt();
    assertEquals([(await running).code, await to.drain("live")], [ExitCode.ok, upTo(40)]);
  });

  await t.step("reports the messages of a queue that is created during the run", async () => {
    await declare("late.first");
    await from.fill("late.first", 1);
    const terminal = new MemoryTerminal();
    const running = migrate("--queue late.* --follow", terminal);
    const first = from.client.queue("late.first");
    await until("the run has started", async () => (await first.info()).acked === 1);
    await declare("late.second");
    await from.fill("late.second", 3);
    terminal.interrupt();
    const { code, stdout, stderr } = await running;
    assertEquals(code, ExitCode.interrupted, stderr.join("\n"));
    assertMatch(stdout, /^late\.second +0 +0 +3 +0$/m);
    assertEquals((await migrate("--queue late.*")).code, ExitCode.ok);
  });

  for (const name of ["source", "target", "source with a delivery limit"]) {
    const cutSide = name.split(" ")[0]!;
    await t.step(
      `keeps the order, and loses nothing unreported, if the connections break to the ${name}`,
      async () => {
        const limit = name === cutSide ? {} : { "x-queue-type": "quorum", "x-delivery-limit": 1 };
        await declare(name, {}, limit);
        await from.fill(name, 300);
        const { clock, dialer } = denoClientRuntime();
        let cuts = 0;
        // Each connection ends after more writes than the last, so the cuts pass every step.
        const cutting: Dialer = {
          async connect(address) {
            const stream = await dialer.connect(address);
            let writes = ++cuts;
            const write = (bytes: Uint8Array) => {
              if (writes-- === 0) stream.close();
              return stream.write(writes === 0 ? bytes.subarray(0, 1 + bytes.length / 2) : bytes);
            };
            const { remoteAddress } = stream;
            return {
              read: (buffer) => stream.read(buffer),
              write,
              close: () => stream.close(),
              remoteAddress,
            };
          },
        };
        const { signal } = new AbortController();
        const brokerAt = (url: string, side: string) =>
          new Broker(parseBrokerUrl(url, "FROM"), {
            dialer: side === cutSide ? cutting : dialer,
            clock,
            timeoutMs: 60_000,
            signal,
            credentialsOf: () => ({ user: MIGRATION_LOGIN, password: "" }),
          });
        await using source = brokerAt(from.url, "source");
        await using target = brokerAt(to.url, "target");
        for (const broker of [source, target]) {
          await until("it responds", () => broker.identify().then(Boolean, () => false));
        }
        const queue = { vhost: "/", name, label: name };
        const move = new QueueMove(queue, { source, target, clock, acceptLoss: false });
        const ignore = () => {};
        await new Migration([move], {
          clock,
          follow: false,
          timeoutMs: 60_000,
          signal,
          onWait: ignore,
          onStop: ignore,
        }).run();
        const [moved, left] = [new Set(await to.drain(name)), await from.drain(name)];
        if (name === cutSide) {
          assert(
            cuts > 10 && move.state.repeated > 0,
            `${cuts} cuts, ${move.state.repeated} repeated`,
          );
          assertEquals([[...moved], left], [upTo(300), []]);
        } else {
          const lost = 300 - moved.union(new Set(left)).size;
          assert(lost <= (/may be lost/.test(move.state.problem ?? "") ? 1 : 0), `${lost} lost`);
        }
      },
    );
  }

  await t.step(
    "rejects a loop, a password in a URL, and a user without the permission",
    async () => {
      assertEquals((await flowmq(["migrate", to.url, to.url])).code, ExitCode.usage);
      const leaked = await flowmq(["migrate", "amqp://a:hunter@2@localhost", to.url]);
      assertEquals([leaked.code, leaked.stderr.join().includes("hunter")], [ExitCode.usage, false]);
      for (const misplaced of ["amqp://a:hun/ter@2@localhost", "a:hunter/2@localhost:1"]) {
        assertMatch(
          (await migrate(`--definitions ${misplaced}`)).stderr.join(),
          /a:\*\*\*@localhost/,
        );
      }
      await from.fill("fine", 1);
      const { token: admin } = await to.client.users.add("admin", ["admin"]);
      await using client = await to.connect(admin);
      const { token } = await client.users.add("viewer", ["monitor"]);
      const { code, stderr } = await migrate(`--queue fine FLOWMQ_TOKEN=${token}`);
      assertEquals([code, await from.drain("fine")], [ExitCode.refused, [0]]);
      assertMatch(stderr[0]!, /lacks the permission publish=fine/);
    },
  );
});

Deno.test("migrate does not succeed with a token that sees only some queues", async () => {
  await using from = await side(1);
  await using to = await side(2);
  for (const queue of ["calls", "leads"]) {
    for (const { channel } of [from, to]) await channel.assertQueue(queue);
    await from.fill(queue, 1);
  }
  await using admin = await from.connect((await from.client.users.add("root", ["admin"])).token);
  const { token } = await admin.users.add("app", ["consume=calls*"]);
  const migrate = (...flags: string[]) =>
    flowmq(["migrate", from.url, to.url, `FLOWMQ_TOKEN=${token}`, ...flags]);
  for (const flags of [[], ["--dry-run"], ["--queue", "c*"]]) {
    const { code, stderr } = await migrate(...flags);
    assertEquals(code, ExitCode.refused);
    assertMatch(stderr.join(), /cannot see all queues/);
  }
  for (const name of ["calls", "calls*"]) {
    assertEquals((await migrate("--queue", name)).code, ExitCode.ok);
  }
  assertEquals(await to.drain("calls"), [0]);
});

Deno.test("queues are chosen by their FlowMQ names, or within one virtual host", () => {
  const rabbitMq = [["/", "a"], ["shop", "a"], ["shop", "a.delay"]]
    .map(([vhost, name]) => ({ vhost: vhost!, name: name!, arguments: {} }));
  const select = (flags: object, flowMq?: string[]) =>
    selectQueues(
      { rabbitMq, virtualHosts: ["/", "shop"], flowMq },
      { vhost: undefined, queue: [], skip: [], delayQueue: [], ...flags },
    ).map((one) => `${one.vhost} ${one.name}${one.arguments ? "" : "?"}`);
  assertEquals(select({ skip: ["*.delay"] }), ["/ a", "shop a"]);
  assertEquals(select({ queue: ["a", "shop/b"] }), ["/ a", "shop b?"]);
  assertEquals(select({ vhost: "shop", queue: ["a", "b"] }), ["shop a", "shop b?"]);
  assertEquals(select({}, ["shop/a", "shop/new", "x/y"]), ["shop a", "shop new?", "/ x/y?"]);
});
