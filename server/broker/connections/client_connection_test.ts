import { assertEquals, assertMatch } from "@std/assert";
import type { AcceptedStream, Clock } from "../../../lib/runtime/runtime.ts";
import {
  concatBytes,
  decodeReply,
  defaultLimits,
  encodeFrame,
  encodeRequest,
  ErrorCode,
  type Frame,
  FrameParser,
  MalformedFrameError,
  ReplyType,
} from "../../../lib/wire/mod.ts";
import { ClientConnection, type ConnectionEvents } from "./client_connection.ts";
import { FrameBudget } from "./frame_budget.ts";
import { BufferPool } from "../listeners/buffer_pool.ts";
import { type LogFields, silentLogger } from "../common/logger.ts";

const welcome = {
  protocol: 1,
  version: "1",
  clusterId: "c",
  nodeId: 1,
  limits: defaultLimits,
  shardCount: 1,
};
const hello = encodeRequest({ kind: "hello", protocol: 1, clientName: "test" }, 0, 1);
const ping = encodeRequest({ kind: "ping" }, 0, 2);

/** Yields one turn of the event loop. */
const turn = () => new Promise<void>((resolve) => setTimeout(resolve, 0));

/** A client connected to a node with a manual clock. */
function connect(
  frameRoom = new FrameBudget(),
  logins: ConnectionEvents["logins"] = {
    hashOf: (token) => token,
    accepts: () => true,
    userOf: () => undefined,
    denial: () => Promise.resolve(undefined),
  },
) {
  const errors: LogFields[] = [];
  let nowMs = 0;
  let isTaking = true;
  let isClosed = false;
  let wake = () => {};
  const sent: Uint8Array[] = [];
  const heard: Frame[] = [];
  const parser = new FrameParser((frame) => heard.push(frame));
  const stream: AcceptedStream = {
    remoteAddress: "client",
    async read(buffer) {
      while (sent.length === 0) {
        if (isClosed) return null;
        await new Promise<void>((resolve) => wake = resolve);
      }
      const bytes = sent.shift()!;
      const count = Math.min(bytes.length, buffer.length);
      buffer.set(bytes.subarray(0, count));
      if (count < bytes.length) sent.unshift(bytes.subarray(count));
      return count;
    },
    async write(bytes) {
      if (!isTaking) await new Promise(() => {});
      parser.push(bytes);
      return bytes.length;
    },
    close() {
      isClosed = true;
      wake();
    },
  };
  const clock = {
    now: () => nowMs,
    monotonic: () => nowMs,
    setTimeout: () => 0,
    clearTimeout() {},
  } satisfies Clock;
  const events = {
    request: () => connection.send(encodeFrame(130, 0, 2)),
    backpressure: () => undefined,
    closed() {},
    logins,
  };
  const account = new BufferPool(Infinity).open();
  const connection = new ClientConnection(
    stream,
    welcome,
    events,
    frameRoom,
    account,
    clock,
    { ...silentLogger, error: (_, fields = {}) => errors.push(fields) },
  );
  const running = connection.run();
  return {
    stream,
    heard,
    events,
    errors,
    running,
    close: () => connection.close(),
    isClosed: () => isClosed,
    stopTaking: () => isTaking = false,
    async send(bytes: Uint8Array) {
      sent.push(bytes);
      wake();
      await turn();
    },
    /** Advances time, checking the connection once per second. */
    async pass(seconds: number, each?: () => Promise<void>) {
      for (let i = 0; i < seconds; i++) {
        nowMs += 1_000;
        await each?.();
        connection.check();
        await turn();
      }
    },
  };
}

Deno.test("a client that keeps sending after a malformed frame is disconnected early", async () => {
  const client = connect();
  Object.assign(client.stream, { closeWrite: () => Promise.resolve() });
  const zeros = new Uint8Array(16 * 1024);
  await Promise.all(Array.from({ length: 1_000 }, () => client.send(zeros)));
  assertEquals(client.isClosed(), false);
  await Promise.all(Array.from({ length: 1_000 }, () => client.send(zeros)));
  await client.running;
});

Deno.test("a client that pings but reads none of its responses is disconnected", async () => {
  const client = connect();
  await client.send(hello);
  await client.pass(100, () => client.send(ping));
  assertEquals(client.isClosed(), false);
  client.stopTaking();
  await client.pass(29, () => client.send(ping));
  assertEquals(client.isClosed(), false);
  await client.pass(3, () => client.send(ping));
  assertEquals(client.isClosed(), true);
  await client.running;
});

Deno.test("a stalled client that holds memory for a large frame is disconnected when others wait", async () => {
  const budget = new FrameBudget(1 << 20);
  const long = encodeFrame(20, 0, 3, new Uint8Array(1_000_000));
  const [stalled, slow] = [connect(budget), connect(budget)];
  for (const client of [stalled, slow]) {
    await client.send(hello);
    await client.send(long.subarray(0, 1_000));
  }
  let at = 1_000;
  const trickle = () => slow.send(long.subarray(at, at += 1_000));
  await Promise.all([stalled.pass(8), slow.pass(8, trickle)]);
  const lastFrame = stalled.heard.at(-1)!;
  const reply = decodeReply(lastFrame.type, lastFrame.payload);
  assertEquals(reply.kind === "error" && reply.code, ErrorCode.overloaded);
  // Meanwhile the waiting client has received liveness pongs.
  assertEquals(slow.heard.some(({ correlationId }) => correlationId === 0), true);
  await slow.pass(100, trickle);
  assertEquals(slow.isClosed(), false);
  slow.close();
  await Promise.all([stalled.running, slow.running]);
});

Deno.test("frames after a hello wait for authentication, and are dropped if it fails", async () => {
  const token = encodeRequest({ kind: "hello", protocol: 1, clientName: "test", token: "t" }, 0, 1);
  for (const denial of [undefined, { name: "loginFailed", message: "Nobody has it" }] as const) {
    const login = Promise.withResolvers<typeof denial>();
    const client = connect(undefined, {
      hashOf: (token) => token,
      accepts: () => false,
      userOf: () => "ann",
      denial: () => login.promise,
    });
    await client.send(concatBytes([token, ping]));
    assertEquals(client.heard, []);
    login.resolve(denial);
    await turn();
    const { error, welcome, pong } = ReplyType;
    assertEquals(client.heard.map(({ type }) => type), denial ? [error] : [welcome, pong]);
    assertEquals(client.heard[0]!.correlationId, 1);
    client.close();
    await client.running;
  }
});

Deno.test("a connection whose token becomes invalid closes after it could read its last responses", async () => {
  let isLoggedIn = true;
  const client = connect(undefined, {
    hashOf: (token) => token,
    accepts: () => isLoggedIn,
    userOf: () => undefined,
    denial: () => Promise.resolve(undefined),
  });
  await client.send(hello);
  await client.pass(1);
  isLoggedIn = false;
  await client.pass(1);
  assertEquals(client.isClosed(), false);
  await client.pass(1);
  assertEquals(client.isClosed(), true);
  await client.running;
});

Deno.test("a handler's exception is logged with its stack, unlike a client's failures", async () => {
  const errorsAfter = async (breakIt: (client: ReturnType<typeof connect>) => void) => {
    const client = connect();
    await client.send(hello);
    breakIt(client);
    await client.send(ping);
    await client.running;
    assertEquals(client.isClosed(), true);
    return client.errors;
  };
  const throwing = (error: Error) => () => {
    throw error;
  };
  const bug = await errorsAfter(({ events }) => events.request = throwing(new TypeError("bug")));
  assertEquals(bug.length, 1);
  assertMatch(`${bug[0]!.stack}`, /^TypeError: bug\n +at /);
  const malformed = throwing(new MalformedFrameError("malformed"));
  assertEquals(await errorsAfter(({ events }) => events.request = malformed), []);
  assertEquals(await errorsAfter(({ stream }) => stream.read = throwing(new Error("reset"))), []);
});
