/**
 * Measures the CPU time and memory of listing 10,000 connections:
 * `deno run -A --v8-flags=--expose-gc tests/cluster/connections_bench.ts`. The CPU time includes
 * the client's. The connections are streams in memory, which need no file descriptors.
 *
 * @module
 */

import process from "node:process";
import {
  cleanClientName,
  ConnectionRegistry,
  type RegisteredConnection,
} from "../../server/broker/listeners/connection_registry.ts";
import { startNode } from "../../server/broker/mod.ts";
import { connect, type ListConnectionsOptions } from "../../mod.ts";
import { localDialer, localStreams } from "../../lib/runtime/local_streams.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import type { ByteStream, NodeRuntime } from "../../lib/runtime/runtime.ts";
import { encodeRequest } from "../../lib/wire/mod.ts";

const COUNT = 10_000;
const ROUNDS = 10;
const LISTEN = { hostname: "127.0.0.1", port: 1 };

function heapBytes(): number {
  (globalThis as unknown as { gc(): void }).gc();
  return Deno.memoryUsage().heapUsed;
}

function nameOf(index: number): string {
  return `billing-worker-${index}`.padEnd(64, "x");
}

/** The registry's entries and the names. Ports have the connection objects anyway. */
function registryBytes(): number {
  const before = heapBytes();
  const registry = new ConnectionRegistry();
  const names = Array.from({ length: COUNT }, (_, index) => cleanClientName(nameOf(index)));
  const connection = {} as RegisteredConnection;
  for (const _ of names) registry.add(connection);
  const bytes = heapBytes() - before;
  registry.delete(names.length);
  return bytes;
}

/** A runtime whose client port accepts the streams that are passed to `accept()`. */
function runtimeWithMemoryPort(): {
  runtime: NodeRuntime;
  accept(stream: ByteStream): Promise<void>;
} {
  const { readable, writable } = new TransformStream<ByteStream, ByteStream>();
  const [reader, writer] = [readable.getReader(), writable.getWriter()];
  const real = denoNodeRuntime();
  const listener = {
    address: LISTEN,
    accept: async () => (await reader.read()).value ?? null,
    close: () => void reader.cancel(),
  };
  return {
    runtime: { ...real, listen: (address) => address === LISTEN ? listener : real.listen(address) },
    accept: (stream) => writer.write(stream),
  };
}

if (import.meta.main) {
  console.log(`Deno ${Deno.version.deno}`);
  console.log(`registry: ${Math.round(registryBytes() / COUNT)} bytes per connection`);
  const { runtime, accept } = runtimeWithMemoryPort();
  const dataDirectory = Deno.makeTempDirSync({ prefix: "flowmq-bench-" });
  const address = { hostname: "127.0.0.1", port: 0 };
  const cluster = [{ id: 1, peerAddress: address }];
  const config = { nodeId: 1, cluster, dataDirectory, listen: LISTEN, peerListen: address };
  const node = await startNode(config, runtime);
  await node.whenServing();
  const dialer = localDialer("admin", (stream) => void node.serveClient(stream));
  const admin = await connect("127.0.0.1:1", { runtime: { ...runtime, dialer } });
  for (let index = 0; index < COUNT; index++) {
    const [clientEnd, nodeEnd] = localStreams(`10.0.0.1:${index}`);
    await accept(nodeEnd);
    const hello = { kind: "hello", protocol: 1, clientName: nameOf(index) } as const;
    await clientEnd.write(encodeRequest(hello, 0, 1));
    await clientEnd.read(new Uint8Array(1_024));
  }
  const measure = async (name: string, options: ListConnectionsOptions): Promise<void> => {
    const before = heapBytes();
    const list = await admin.cluster.connections(options);
    const megabytes = (heapBytes() - before) / 1e6;
    const start = process.threadCpuUsage();
    for (let round = 0; round < ROUNDS; round++) await admin.cluster.connections(options);
    const { user, system } = process.threadCpuUsage(start);
    console.log(
      `${name}: ${list.connections.length} connections, ` +
        `${((user + system) / 1_000 / ROUNDS).toFixed(1)} ms of CPU time, ` +
        `${megabytes.toFixed(1)} MB for the result`,
    );
  };
  await measure("all", {});
  await measure("one page", { limit: 499 });
  await measure("search without a match", { search: "missing" });
  await admin.close();
  await node.stop();
  Deno.removeSync(dataDirectory, { recursive: true });
}
