import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import { once } from "node:events";
import * as amqplib from "npm:amqplib@2.4.6";
import { encodeTable, NO_PROPERTIES, PROTOCOL_HEADER } from "../../server/ports/amqp/codec/mod.ts";
import { defaultTimeouts } from "../../server/ports/amqp/connection/limits.ts";
import { MessageRenderer } from "../../server/ports/amqp/messages/mod.ts";
import { serveAmqp } from "../../server/ports/amqp/mod.ts";
import { silentLogger } from "../../server/broker/mod.ts";
import { createAuthority, createCertificate } from "../../cli/node/certificates.ts";
import { serveHttp } from "../../server/ports/http/mod.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { canCallLibc } from "../../lib/runtime/platforms/deno_libc.ts";
import { Renewable } from "../../lib/runtime/renewable.ts";
import { fillMemory } from "../fill_memory.ts";
import { TestCluster } from "./test_cluster.ts";
import { until } from "../waiting.ts";
import { AmqpCluster, type AmqpConnection } from "./amqp_cluster.ts";
import { CLOSE, framesOf, publishTo, RawAmqp } from "./raw_amqp.ts";

const listen = { hostname: "127.0.0.1", port: 0 };
const timeouts = { checkMs: 10, lingerMs: 200 };

function frame(type: number, channel: number, ...payload: number[]): number[] {
  return [type, 0, channel, 0, 0, 0, payload.length, ...payload, 206];
}

function header(bodyBytes: number, channel = 1): number[] {
  return frame(
    2,
    channel,
    0,
    60,
    0,
    0,
    0,
    0,
    0,
    0,
    0,
    bodyBytes >> 16,
    bodyBytes >> 8 & 255,
    bodyBytes & 255,
    0,
    0,
  );
}

function publishFrame(queue: string, channel = 1): Uint8Array {
  return framesOf((writer) => writer.method(channel, publishTo(queue)));
}

function closeOf(connection: AmqpConnection): Promise<string> {
  return new Promise((resolve) => connection.on("close", (error) => resolve(String(error))));
}

Deno.test("the AMQP connection layer", async (t) => {
  await using amqp = await AmqpCluster.start(
    1,
    { shards: 1 },
    { timeouts, bufferBytes: 1 },
    TestCluster.startOnSockets,
  );
  const server = amqp.servers.get(1)!;
  const { address } = server;
  const node = amqp.cluster.nodes.get(1)!;
  await using client = await amqp.cluster.connect();
  const depthOf = async (queue: string) =>
    (await (await amqp.channel()).checkQueue(queue)).messageCount;

  await t.step("answers another protocol with its own header", async () => {
    using socket = await Deno.connect({ ...address });
    await socket.write(new TextEncoder().encode("GET / HTTP/1.1\r\n\r\n"));
    const answer = new Uint8Array(9);
    assertEquals(answer.subarray(0, await socket.read(answer) ?? 0), PROTOCOL_HEADER);
    assertEquals(await socket.read(answer), null);
  });

  await t.step("closes the connection with the code of each protocol error", async () => {
    const publish = publishFrame("q");
    const cases: [number, string, Iterable<number>][] = [
      [501, "unknown frame type", frame(9, 1)],
      [501, "frame_max of 8192", [3, 0, 1, 0, 1, 0, 0]],
      [501, "ends with byte 0", [8, 0, 0, 0, 0, 0, 0, 0]],
      [501, "heartbeat frame on channel", frame(8, 1)],
      [501, "announced 1", [...publish, ...header(1), ...frame(3, 1, 1, 2)]],
      [502, "truncated", frame(1, 1, 0, 50, 0, 10)],
      [502, "UTF-8", frame(1, 1, 0, 50, 0, 30, 0, 0, 1, 255, 0)],
      [503, "unexpected 'channel.open'", frame(1, 0, 0, 20, 0, 10, 0)],
      [504, "second 'channel.open'", frame(1, 1, 0, 20, 0, 10, 0)],
      [504, "expected 'channel.open'", publishFrame("q", 2)],
      [505, "expected a content header", [...publish, ...publish]],
      [505, "expected a method", header(0)],
      [530, "channel_max of 10", frame(1, 11, 0, 20, 0, 10, 0)],
      [540, "transactions", frame(1, 1, 0, 90, 0, 10)],
      [540, "active=false", frame(1, 1, 0, 20, 0, 20, 0)],
      [540, "unknown method", frame(1, 1, 0, 99, 0, 1)],
    ];
    await Promise.all(cases.map(async ([code, text, bytes]) => {
      using raw = await RawAmqp.open(address);
      await raw.write(Uint8Array.from(bytes));
      const { replyCode, replyText } = await raw.expect("connection.close");
      assertEquals([replyCode, replyText.includes(text)], [code, true], replyText);
      assertEquals(await raw.next(), undefined);
    }));
  });

  await t.step("rejects tuning beyond its limits", async () => {
    using raw = await RawAmqp.logIn(address);
    const tune = await raw.expect("connection.tune");
    await raw.send(0, { ...tune, kind: "connection.tune-ok", frameMax: tune.frameMax + 1 });
    assertEquals((await raw.expect("connection.close")).replyCode, 530);
  });

  await t.step(
    "rejects a large message by its header, even if the client closes at once",
    async () => {
      using raw = await RawAmqp.open(address);
      await raw.write(Uint8Array.of(...publishFrame("q"), ...header(2 ** 21), ...frame(3, 1, 0)));
      await raw.send(1, { kind: "channel.close", ...CLOSE });
      const { replyCode, replyText, classId, methodId } = await raw.expect("channel.close");
      assertEquals([replyCode, classId, methodId], [406, 60, 40]);
      assertMatch(replyText, /--message-bytes-max/);
      await raw.expect("channel.close-ok");
      await raw.send(1, { kind: "channel.close-ok" }, { kind: "channel.open" });
      await raw.expect("channel.open-ok");
    },
  );

  await t.step("opens a channel whose number is reused before its close-ok", async () => {
    using raw = await RawAmqp.open(address);
    await raw.write(Uint8Array.of(...publishFrame("q"), ...header(2 ** 21)));
    assertEquals((await raw.expect("channel.close")).replyCode, 406);
    await raw.send(1, { kind: "channel.open" });
    await raw.write(Uint8Array.of(...frame(3, 1, 0)));
    await raw.send(1, { kind: "channel.close-ok" });
    await raw.expect("channel.open-ok");
    await raw.send(1, { kind: "confirm.select", noWait: false });
    await raw.expect("confirm.select-ok");
  });

  await t.step("stores interleaved, unconfirmed publishes before close-ok", async () => {
    await client.createQueue("mixed");
    using raw = await RawAmqp.open(address);
    await raw.send(2, { kind: "channel.open" });
    await raw.write(Uint8Array.of(
      ...publishFrame("mixed", 1),
      ...publishFrame("mixed", 2),
      ...header(2, 2),
      ...header(2, 1),
      ...[[1, 97], [2, 99], [2, 100], [1, 98]].flatMap(([channel, byte]) =>
        frame(3, channel!, byte!)
      ),
    ));
    await raw.send(0, { kind: "connection.close", ...CLOSE });
    await raw.expect("channel.open-ok");
    await raw.expect("connection.close-ok");
    const messages = await client.queue("mixed").receive({ max: 2 });
    assertEquals(messages.map((message) => message.text()).sort(), ["ab", "cd"]);
  });

  await t.step("stops delivering to a client that does not read, and resumes", async () => {
    await client.createQueue("large");
    const count = 100;
    await Promise.all(
      Array.from({ length: count }, () => client.queue("large").publish(new Uint8Array(200_000))),
    );
    const before = server.measure().delivered;
    using raw = await RawAmqp.open(address);
    const get = { kind: "basic.get", queue: "large", noAck: true } as const;
    await raw.send(1, ...new Array(count).fill(get));
    await until("the socket is congested", () => server.measure().bufferedBytes > 600_000);
    const left = await depthOf("large");
    assert(left > count / 2 && server.measure().bufferedBytes < 2e6, `${left} are left`);
    for (let i = 0; i < count; i++) await raw.expect("basic.get-ok");
    assertEquals(server.measure().delivered - before, count);
  });

  await t.step("requeues at once if a socket breaks while basic.get waits for it", async () => {
    const queue = client.queue("large");
    await queue.publishBatch(new Array(20).fill({ body: new Uint8Array(500_000) }));
    const raw = await RawAmqp.open(address);
    await raw.send(1, ...new Array(20).fill({ kind: "basic.get", queue: "large", noAck: false }));
    await until("the socket is congested", () => server.measure().bufferedBytes > 600_000);
    raw[Symbol.dispose]();
    const startMs = amqp.cluster.now();
    await until("all are ready", async () => (await queue.info()).ready === 20);
    assert(amqp.cluster.now() - startMs < defaultTimeouts.drainMs - 500);
  });

  await t.step("closes only the connection if a delivery throws", async () => {
    const { render } = MessageRenderer.prototype;
    MessageRenderer.prototype.render = () => assert(false, "injected") as never;
    const connection = await amqp.connect();
    const closed = closeOf(connection);
    await (await connection.createChannel()).consume("large", () => {});
    const error = await closed;
    MessageRenderer.prototype.render = render;
    assertMatch(error, /541/);
    assertMatch(Deno.inspect(amqp.errors.splice(0)), /injected/);
    assertEquals(await depthOf("large"), 20);
  });

  await t.step({
    name: "enables TCP keepalive, for clients without heartbeats",
    ignore: !canCallLibc(),
    async fn() {
      using raw = await RawAmqp.open(address);
      const [ours, theirs] = [address, raw.socket.localAddr as Deno.NetAddr]
        .map(({ port }) => port.toString(16).padStart(4, "0"));
      // Timer 2 is the keepalive, in hundredths of a second: see proc_net(5).
      const timer = new RegExp(`:${ours} \\w+:${theirs} 01 \\S+ 02:00001[0-7]`, "i");
      await until("the timer runs", () => timer.test(Deno.readTextFileSync("/proc/net/tcp")));
    },
  });

  await t.step("evicts a client that fills the port with incomplete messages", async () => {
    using raw = await RawAmqp.open(address);
    const others: RawAmqp[] = [];
    const body = new Uint8Array(1 << 20);
    const fill = async (one: RawAmqp, channels: number) => {
      for (let channel = 2; channel < 2 + channels; channel++) {
        await one.send(channel, { kind: "channel.open" });
        await one.expect("channel.open-ok");
        const message = framesOf((writer) =>
          writer.content(channel, publishTo("q"), NO_PROPERTIES, body)
        );
        const lastFrameBytes = body.length % 4_088 + 8;
        await one.write(message.subarray(0, -lastFrameBytes));
      }
    };
    await fill(raw, 9);
    for (let i = 0; i < 2; i++) await fill(others[i] = await RawAmqp.open(address), 8);
    assertEquals((await raw.expect("connection.close")).replyCode, 506);
    for (const other of others) other[Symbol.dispose]();
    await until("the memory is free", () => server.measure().bufferedBytes < 100_000);
  });

  await t.step("reports its metrics", async () => {
    const options = { listen, log: silentLogger, measureAmqp: () => server.measure() };
    const http = serveHttp(node, amqp.cluster.portRuntime, options);
    const text = await (await fetch(`http://${formatAddress(http.address)}/metrics`)).text();
    await http.close();
    assertMatch(text, /^flowmq_amqp_errors_total\{code="540"\} 3$/m);
    assertMatch(text, /^flowmq_amqp_messages_total\{event="published"\} 2$/m);
    assertMatch(text, /^flowmq_connections\{port="amqp",state="logged_in"\} [1-9]/m);
  });

  await t.step("sends heartbeats, and drops silent clients and slow handshakes", async () => {
    const port = serveAmqp(node, amqp.cluster.portRuntime, { listen, log: silentLogger });
    using unfinished = await RawAmqp.logIn(port.address);
    await unfinished.expect("connection.tune");
    using alive = await RawAmqp.open(port.address, 2);
    using silent = await RawAmqp.open(port.address, 2);
    const { checkMs, handshakeMs } = defaultTimeouts;
    for (let ms = 0; ms <= handshakeMs; ms += checkMs) {
      await alive.write(Uint8Array.from(frame(8, 0)));
      await amqp.cluster.advance(checkMs);
    }
    assertEquals(await silent.next(), undefined);
    assert(silent.heartbeats >= 4, `${silent.heartbeats} heartbeats`);
    assertEquals(await unfinished.next(), undefined);
    const closed = port.close();
    assertEquals((await alive.expect("connection.close")).replyCode, 320);
    await amqp.cluster.advanceDuring(closed);
  });

  await t.step("serves TLS, and confirms pending publishes before it shuts down", async () => {
    const authority = await createAuthority();
    const identity = await createCertificate(authority, ["localhost", "127.0.0.1"]);
    const tls = new Renewable({ ...identity, endsAtMs: Infinity });
    const secure = serveAmqp(node, amqp.cluster.portRuntime, { listen, tls, log: silentLogger });
    const url = `amqps://${formatAddress(secure.address)}/shop`;
    const connection = await amqplib.connect(url, { ca: [authority.cert], noDelay: true });
    const closed = closeOf(connection);
    const channel = await connection.createConfirmChannel();
    await client.createQueue("shop/last");
    for (let i = 0; i < 100; i++) channel.sendToQueue("last", Buffer.from("x"));
    const confirmed = channel.waitForConfirms();
    while (secure.measure().published < 100) await new Promise(setImmediate);
    await Promise.all([secure.close(), confirmed]);
    assertMatch(await closed, /320.*shutting down/);
    assertEquals(await depthOf("shop/last"), 100);
  });

  await t.step("with mutual TLS, requires a client certificate", async () => {
    const authority = await createAuthority();
    const identity = await createCertificate(authority, ["localhost"]);
    const tls = new Renewable({ ...identity, clientCa: authority.cert, endsAtMs: Infinity });
    const secure = serveAmqp(node, amqp.cluster.portRuntime, { listen, tls, log: silentLogger });
    const url = `amqps://${formatAddress(secure.address)}`;
    const options = { ca: [authority.cert], noDelay: true };
    let connection: AmqpConnection | undefined;
    await until("it listens", async () => {
      connection = await amqplib.connect(url, { ...options, ...identity }).catch(() => undefined);
      return connection !== undefined;
    });
    assertEquals((await (await connection!.createChannel()).checkQueue("mixed")).queue, "mixed");
    await connection!.close();
    await assertRejects(
      () => amqplib.connect(url, options),
      Error,
      "requires a client certificate",
    );
    await secure.close();
  });

  await t.step("takes a token as the password, for as long as it is valid", async () => {
    const anonymous = closeOf(await amqp.connect());
    const admin = await client.users.add("ann", ["admin"]);
    assertMatch(await anonymous, /320.*requires authentication/);
    const { user, token } = await client.users.add("bob", ["publish=mixed"]);
    const refusals = Promise.all([
      assertRejects(() => amqp.connect(), Error, "403"),
      RawAmqp.logIn(address).then(async (raw) => {
        using _ = raw;
        assertEquals(await raw.next(), undefined);
      }),
    ]);
    const response = encodeTable(new Map([["LOGIN", "x"], ["PASSWORD", token]])).subarray(4);
    using php = await RawAmqp.logIn(address, { mechanism: "AMQPLAIN", response });
    await php.expect("connection.tune");

    const [revoked, renewed, swapped] = await Promise.all(
      [1, 2, 3].map(() => amqp.connect(1, { password: token })),
    );
    const swappedClosed = closeOf(swapped!);
    swapped!.updateSecret(Buffer.from(admin.token), "").catch(() => {});
    assertMatch(await swappedClosed, /530.*another user/);
    const channel = (await renewed!.createConfirmChannel()).on("error", () => {});
    const publish =
      () => (channel.sendToQueue("mixed", Buffer.from("x")), channel.waitForConfirms());
    await publish();
    await renewed!.updateSecret(Buffer.from((await client.users.addToken("bob")).token), "");
    const revokedClosed = closeOf(revoked!);
    await client.users.removeToken("bob", user.tokens[0]!.hash.slice(0, 8));
    assertMatch(await revokedClosed, /320.*'bob' has expired or was revoked/);
    await publish();
    channel.sendToQueue("large", Buffer.from("x"));
    assertEquals((await once(channel, "error"))[0].code, 403);
    await refusals;
  });
});

Deno.test("a node that reaches no leader closes and refuses AMQP connections", async () => {
  const options = { timeouts: { ...timeouts, isolatedMs: 100, drainMs: 50 } };
  await using amqp = await AmqpCluster.start(3, { shards: 1 }, options);
  const leader = await amqp.cluster.leader();
  const [follower, other] = [1, 2, 3].filter((id) => id !== leader);
  const closed = closeOf(await amqp.connect(follower));
  using closing = await RawAmqp.open(amqp.servers.get(follower!)!.address);
  await amqp.stopNode(other!);
  await amqp.stopNode(leader);
  await closing.publish("never-stored", 1);
  await closing.send(1, { kind: "channel.close", ...CLOSE });
  await closing.send(0, { kind: "connection.close", ...CLOSE });
  assertEquals((await closing.expect("connection.close")).replyCode, 320);
  assertMatch(await closed, /320.*reached no leader/);
  await assertRejects(() => amqp.connect(follower));
});

Deno.test("full disks block AMQP publishers until there is space, and confirm nothing", async () => {
  const full = { shards: 1, diskReserveBytes: 2 ** 52 };
  const options = { timeouts: { ...timeouts, drainMs: 50, lingerMs: 50 } };
  await using amqp = await AmqpCluster.start(3, { shards: 1 }, options);
  const restart = async (id: number, settings: typeof full) => {
    await amqp.stopNode(id);
    await (await amqp.cluster.startNode(id, settings)).whenServing();
  };
  const connection = await amqp.connect();
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue("q");
  for (const id of [2, 3]) await restart(id, full);
  const events: string[] = [];
  const blocked = once(connection, "blocked");
  const unblocked = once(connection, "unblocked");
  await until("a publish is blocked", async () => {
    channel.sendToQueue("q", Buffer.from("x"));
    const [reason] = await Promise.race([blocked, channel.waitForConfirms().then(() => [])]);
    return reason !== undefined;
  });
  assertMatch((await blocked)[0], /disk/);
  const confirmed = channel.waitForConfirms().then(() => events.push("confirmed"));
  await (await amqp.channel()).checkQueue("q");
  assertEquals(events, []);
  await restart(2, { ...full, diskReserveBytes: 1 << 20 });
  await Promise.all([confirmed, unblocked]);
});

Deno.test("the reason of connection.blocked keeps the advice", async () => {
  await using amqp = await AmqpCluster.start(1, { shards: 1, memoryLimitBytes: 8 * 2 ** 30 });
  await using client = await amqp.cluster.connect();
  await client.policies.set("shop", { pattern: "shop.*", maxMemoryBytes: 200 << 10 });
  await fillMemory(client, "shop.jobs");
  const connection = await amqp.connect();
  const channel = await connection.createConfirmChannel();
  const blocked = once(connection, "blocked");
  await until("a publish is blocked", async () => {
    for (let i = 0; i < 200; i++) {
      channel.sendToQueue("shop.jobs", Buffer.from("x"), { expiration: `${600_000 + i}` });
    }
    return (await Promise.race([blocked, channel.waitForConfirms().then(() => [])])).length > 0;
  });
  assertMatch((await blocked)[0], /Consume or purge "shop.jobs".*--max-memory of policy "shop"/);
  await client.queue("shop.jobs").purge();
  await channel.waitForConfirms();
});

Deno.test("a virtual host that is part of another causes a warning", async () => {
  const warnings: string[] = [];
  const warn = (message: string, fields?: object) => {
    if (message.includes("virtual host")) warnings.push(JSON.stringify(fields));
  };
  await using amqp = await AmqpCluster.start(1, { log: { ...silentLogger, warn } });
  for (const vhost of ["/", "shop", "/shop"]) await amqp.connect(1, { vhost });
  assertEquals(warnings, []);
  await amqp.connect(1, { vhost: "shop/eu" });
  assertMatch(warnings.join(), /vhost 'shop\/eu' is part of vhost 'shop'/);
});
