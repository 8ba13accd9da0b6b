/**
 * A sample of every AMQP method.
 *
 * @module
 */

import {
  encodeProperties,
  type MethodKind,
  type MethodOf,
} from "../../../server/ports/amqp/codec/mod.ts";
import { METHOD_IDS } from "../../../server/ports/amqp/codec/methods.ts";
import { framesOf, publishTo } from "../../cluster/raw_amqp.ts";
import { type Caller, DAY_MS, LARGE_BODY, type Sample, type Step } from "./application.ts";
import type { AmqpChannel } from "./ports.ts";

/** Only a server sends these, or the port does not implement them. So it is for other `-ok`s. */
type Unsupported =
  | `${string}-ok`
  | `tx.${string}`
  | `basic.${"return" | "deliver" | "get-empty"}`
  | `connection.${"start" | "secure" | "tune" | "blocked" | "unblocked"}`;

async function call<K extends MethodKind>(
  caller: Caller,
  kind: K,
  fields: Partial<MethodOf<K>>,
): Promise<void> {
  await (await caller.channel()).call(kind, fields);
}

/** Sends a method without a response, and then one that shows that it was accepted. */
async function cast<K extends MethodKind>(
  caller: Caller,
  kind: K,
  fields: Partial<MethodOf<K>> = {},
): Promise<void> {
  await (await caller.channel()).send(kind, fields);
  await call(caller, "channel.flow", { active: true });
}

/** Changes the connection before its fixed limit can end the repetition. */
async function newChannel(caller: Caller): Promise<AmqpChannel> {
  const count = caller.next("channels");
  const key = `connection ${Math.floor(count / 2_000)}`;
  const first = await caller.once(key, () => caller.app.connectAmqp());
  const channel = first.sibling(2 + count % 2_000);
  await channel.call("channel.open");
  return channel;
}

async function get(caller: Caller): Promise<{ deliveryTag: number }> {
  const [channel, queue] = [await caller.channel(), await caller.app.queue()];
  return await caller.supplied(queue, async () => {
    await channel.send("basic.get", { queue: queue.name });
    const reply = await channel.expect("basic.get-ok", "basic.get-empty");
    return reply.kind === "basic.get-ok" ? { deliveryTag: reply.deliveryTag } : undefined;
  });
}

async function consume(caller: Caller, n: number): Promise<{ consumerTag: string }> {
  const consumerTag = caller.app.freshName();
  await call(caller, "basic.consume", { queue: (await caller.app.queue(n)).name, consumerTag });
  return { consumerTag };
}

async function newExchange(caller: Caller): Promise<string> {
  const exchange = caller.app.freshName();
  await call(caller, "exchange.declare", { exchange });
  return exchange;
}

function exchangeOf(caller: Caller, role: string, n: number): Promise<string> {
  return caller.app.once(`data ${role} ${Math.floor(n / 900)}`, () => newExchange(caller));
}

async function bind(
  caller: Caller,
  kind: "queue.bind" | "exchange.bind",
  n: number,
): Promise<object> {
  const source = await exchangeOf(caller, "source", n);
  const ends = kind === "queue.bind"
    ? { exchange: source, queue: (await caller.app.queue(n)).name }
    : { source, destination: await exchangeOf(caller, "destination", n) };
  const binding = { ...ends, routingKey: caller.app.freshName().padEnd(200, "k") };
  await call(caller, kind, binding);
  return binding;
}

function publish(
  { connection, number }: AmqpChannel,
  queue: string,
  sizes: readonly number[],
): Promise<void> {
  return connection.write(framesOf((writer) => {
    for (const [i, size] of sizes.entries()) {
      const properties = encodeProperties({ priority: i % 10, expiration: `${DAY_MS - i}` });
      writer.content(number, publishTo(queue), properties, new Uint8Array(size));
    }
  }));
}

const STEPS:
  & Record<Exclude<MethodKind, Unsupported>, Step>
  & Partial<Record<MethodKind | `${MethodKind} (${string})`, Step>> = {
    "connection.start-ok": ({ app }) => app.logInAmqp(),
    "connection.tune-ok": async ({ app }) => (await app.logInAmqp()).send("connection.tune-ok"),
    "connection.open": ({ app }) => app.connectAmqp(),
    async "connection.open (idle after a large message)"({ app }) {
      const channel = await app.connectAmqp();
      await publish(channel, app.freshName(), [LARGE_BODY.length]);
      await channel.call("channel.flow", { active: true });
    },
    "connection.close": async ({ app }) => (await app.connectAmqp()).call("connection.close"),
    async "connection.close-ok"({ app }) {
      const channel = await app.connectAmqp();
      await channel.send("channel.open");
      await channel.expect("connection.close");
      await channel.send("connection.close-ok");
    },
    "connection.update-secret": (c) =>
      call(c, "connection.update-secret", {
        newSecret: new TextEncoder().encode(c.app.tenant.token),
      }),
    "channel.open": newChannel,
    "channel.flow": (c) => call(c, "channel.flow", { active: true }),
    "channel.close": async (c) => (await newChannel(c)).call("channel.close"),
    async "channel.close-ok"(caller) {
      const channel = await newChannel(caller);
      await channel.send("queue.declare", { queue: caller.app.freshName(), passive: true });
      await channel.expect("channel.close");
      await channel.send("channel.close-ok");
    },
    "confirm.select": async (c) => (await newChannel(c)).call("confirm.select"),
    "exchange.declare": newExchange,
    "exchange.delete": async (c) => call(c, "exchange.delete", { exchange: await newExchange(c) }),
    "exchange.bind": (c, n) => bind(c, "exchange.bind", n),
    "exchange.unbind": async (c) => call(c, "exchange.unbind", await bind(c, "exchange.bind", 0)),
    "queue.declare": (c) => call(c, "queue.declare", { queue: c.app.freshName() }),
    "queue.bind": (c, n) => bind(c, "queue.bind", n),
    "queue.unbind": async (c) => call(c, "queue.unbind", await bind(c, "queue.bind", 0)),
    "queue.purge": async (c) => call(c, "queue.purge", { queue: (await c.app.queue()).name }),
    "queue.delete": async (c) =>
      call(c, "queue.delete", { queue: (await c.app.createQueue()).name }),
    "basic.qos": async (c) => (await newChannel(c)).call("basic.qos", { prefetchCount: 65_535 }),
    "basic.consume": consume,
    "basic.cancel": async (c) => call(c, "basic.cancel", await consume(c, 0)),
    "basic.cancel-ok": (c) => cast(c, "basic.cancel-ok", { consumerTag: c.app.freshName() }),
    async "basic.publish"(caller) {
      const channel = await caller.channel();
      await caller.once("confirms", () => channel.call("confirm.select"));
      await publish(channel, (await caller.app.queue()).name, Array(100).fill(1));
      const lastTag = caller.next("published", 100) + 100;
      while ((await channel.expect("basic.ack")).deliveryTag < lastTag);
    },
    async "basic.publish (unroutable)"(caller) {
      await publish(await caller.channel(), caller.app.freshName(), [1]);
      await call(caller, "channel.flow", { active: true });
    },
    "basic.get": get,
    "basic.ack": async (c) => cast(c, "basic.ack", await get(c)),
    "basic.reject": async (c) => cast(c, "basic.reject", await get(c)),
    "basic.nack": async (c) => cast(c, "basic.nack", { ...await get(c), requeue: true }),
    "basic.recover": (c) => get(c).then(() => call(c, "basic.recover", { requeue: true })),
    "basic.recover-async": (c) =>
      get(c).then(() => cast(c, "basic.recover-async", { requeue: true })),
  };

export const AMQP_SAMPLES: Readonly<Record<string, Sample>> = {
  ...Object.fromEntries((Object.keys(METHOD_IDS) as MethodKind[]).map((kind) => [
    kind,
    { denied: (caller: Caller) => cast(caller, kind) },
  ])),
  ...STEPS as Record<string, Step>,
};
