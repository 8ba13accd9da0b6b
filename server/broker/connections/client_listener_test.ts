import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { connect, ConnectionLostError, FlowMQError } from "../../../client/mod.ts";
import { TestClient, TestCluster } from "../../../tests/cluster/test_cluster.ts";
import {
  clientProtocolVersion,
  defaultLimits,
  encodeFrame,
  encodeRequest,
  ErrorCode,
} from "../../../lib/wire/mod.ts";
import { ClientListener } from "./client_listener.ts";
import { ANONYMOUS_LIMITS } from "../common/config.ts";
import { denoNodeRuntime } from "../../../lib/runtime/platforms/deno_node_runtime.ts";
import { RefusedStreamError } from "../../../lib/runtime/refused_stream.ts";
import type { AcceptedStream, Listener } from "../../../lib/runtime/runtime.ts";
import { testLedger } from "../listeners/_testing.ts";
import { Ports } from "../listeners/ports.ts";
import { silentLogger } from "../common/logger.ts";

const { clock, listen } = denoNodeRuntime();

/** Serves the clients of a listener, and ignores their requests. */
function serve(listener: Listener, descriptors: number, warnings: string[] = []): ClientListener {
  const log = { ...silentLogger, warn: (message: string) => warnings.push(message) };
  const clients = new ClientListener({
    welcome: {
      protocol: clientProtocolVersion,
      version: "1",
      clusterId: "c",
      nodeId: 1,
      limits: defaultLimits,
      shardCount: 1,
    },
    ports: new Ports({
      nodeId: 1,
      clock,
      log,
      ledger: testLedger(),
      descriptors: () => descriptors,
    }),
    bufferBytes: Infinity,
    clock,
    log,
    request() {},
    backpressure: () => undefined,
    closed() {},
    logins: {
      hashOf: (token) => token,
      accepts: () => true,
      userOf: () => undefined,
      denial: () => Promise.resolve(undefined),
    },
  });
  clients.open(listener);
  return clients;
}

/**
 * Like `serve`, on a local address, and collects warnings.
 *
 * @param rejection If set, the listener rejects all connections with this reason.
 */
function serveHere(descriptors: number, rejection?: string) {
  const warnings: string[] = [];
  const listener = listen({ hostname: "127.0.0.1", port: 0 });
  const { address } = listener;
  const accept = async () => {
    const stream = await listener.accept();
    if (stream === null || rejection === undefined) return stream;
    throw new RefusedStreamError(stream, rejection);
  };
  const close = () => listener.close();
  const clients = serve({ address, accept, close }, descriptors, warnings);
  return { address, warnings, [Symbol.asyncDispose]: () => clients.close() };
}

Deno.test("clients beyond the limit are rejected immediately, and logged once", async () => {
  await using server = serveHere(2);
  const first = await TestClient.connect(server.address);
  for (let i = 0; i < 5; i++) {
    using next = await TestClient.connectSilently(server.address);
    void next.request({ kind: "hello", protocol: 1, clientName: "test" });
    await next.ended;
    assertEquals(next.rejection?.code, ErrorCode.limitReached);
    assertMatch(next.rejection!.message, /Node 1 has reached its limit of 1 client connections/);
  }
  const { hostname, port } = server.address;
  const connecting = connect(`${hostname}:${port}`, { connectTimeoutMs: 3_600_000 });
  await assertRejects(
    () => connecting,
    ConnectionLostError,
    "Node 1 has reached its limit of 1 client connections",
  );
  assertEquals(server.warnings.filter((line) => line === "Too many clients").length, 1);
  first[Symbol.dispose]();
  await first.ended;
  // Retry, because the next connection may arrive before the node notices that the first has
  // closed.
  for (;;) {
    using next = await TestClient.connectSilently(server.address);
    const welcome = next.request({ kind: "hello", protocol: 1, clientName: "test" });
    if (await welcome.then(() => true, () => false)) break;
  }
});

Deno.test("a client with an invalid certificate gets an error, and is logged once", async () => {
  await using server = serveHere(10, "The certificate has ended");
  const { hostname, port } = server.address;
  for (let i = 0; i < 3; i++) {
    const error = await assertRejects(() => connect(`${hostname}:${port}`), FlowMQError);
    assertEquals([error.code, error.message], [ErrorCode.loginFailed, "The certificate has ended"]);
  }
  assertEquals(server.warnings, ["Rejected a client connection"]);
});

Deno.test("a client may send only a few KiB before its hello, and receives the error", async () => {
  await using server = serveHere(10);
  using client = await TestClient.connectSilently(server.address);
  // The OS buffers only part of the frame while the node is not reading. The error must arrive
  // before the close.
  client.sendBytes(encodeFrame(1, 0, 1, new Uint8Array(12 << 20)));
  await client.ended;
  assertEquals(client.rejection?.code, ErrorCode.frameTooLarge);
  assertMatch(client.rejection!.message, /first frame over 4096 bytes/);
});

Deno.test("the oldest unauthenticated connection is evicted at the limit, not an authenticated one", async () => {
  const closed: number[] = [];
  const streamOf = (number: number, first?: Uint8Array): AcceptedStream => {
    const end = Promise.withResolvers<null>();
    return {
      remoteAddress: `client:${number}`,
      read(buffer: Uint8Array) {
        const bytes = first;
        first = undefined;
        if (bytes === undefined) return end.promise;
        buffer.set(bytes);
        return Promise.resolve(bytes.length);
      },
      write: (bytes: Uint8Array) => Promise.resolve(bytes.length),
      close() {
        if (!closed.includes(number)) closed.push(number);
        end.resolve(null);
      },
    };
  };
  const hello = encodeRequest({ kind: "hello", protocol: 1, clientName: "test" }, 0, 1);
  const streams = Array.from({ length: ANONYMOUS_LIMITS.countMax + 3 }, (_, number) => {
    return streamOf(number, number === 0 ? hello : undefined);
  });
  const allTaken = Promise.withResolvers<null>();
  const accept = () => {
    const stream = streams.shift();
    if (stream === undefined) allTaken.resolve(null);
    return Promise.resolve(stream ?? null);
  };
  const address = { hostname: "here", port: 1 };
  const clients = serve({ address, accept, close() {} }, 10_000);
  await allTaken.promise;
  assertEquals(closed, [1, 2]);
  await clients.close();
});

Deno.test("repeated protocol errors of one host are logged once", async () => {
  const warnings: string[] = [];
  const log = { ...silentLogger, warn: (message: string) => void warnings.push(message) };
  await using cluster = await TestCluster.start(1, { log });
  for (let i = 0; i < 3; i++) {
    using connection = await Deno.connect({ ...cluster.address(1) });
    await connection.write(new Uint8Array(32));
    while (await connection.read(new Uint8Array(1_024)) !== null);
  }
  assertEquals(warnings, ["Closed a client connection"]);
});
