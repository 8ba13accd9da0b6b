/**
 * Measures a node's memory while consumers stop reading large messages, and whether a consumer of
 * another queue keeps draining. Afterward the consumers read again, and must get every message.
 *
 * `deno run -A tests/process/slow_consumers.ts --port amqp --consumers 24 --messages 1600`
 *
 * - `--port` is `client` or `amqp`.
 * - `--nodes 3` spreads the consumers over the nodes, so that most of them are relayed.
 * - `--bytes` sets the message size, and `--memory-limit` that of the nodes.
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { processUsage } from "../../cli/local_cluster/local_processes.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { connect } from "../../mod.ts";
import { parseAddress } from "../../lib/runtime/address.ts";
import { denoClientRuntime } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import type { Dialer } from "../../lib/runtime/runtime.ts";
import { amqpUrlOf, withAmqp } from "../amqp/programs.ts";
import { RawAmqp } from "../cluster/raw_amqp.ts";
import { allocateAddresses } from "../loopback.ts";
import { program } from "./program.ts";

const QUEUE = "large";
const STALL_MS = 3_000;
const HEALTHY_COUNT = 2_000;

/** A longer read is part of a delivery. */
const RESPONSE_BYTES_MAX = 4_096;

const flags = parseArgs(Deno.args, {
  string: ["port", "consumers", "messages", "bytes", "nodes", "memory-limit"],
  default: {
    port: "client",
    consumers: "24",
    messages: "1600",
    bytes: "400000",
    nodes: "1",
    "memory-limit": "512MiB",
  },
});
const [nodes, count] = [Number(flags.nodes), Number(flags.messages)];

const reading = Promise.withResolvers<void>();
const drained = Promise.withResolvers<void>();
let [receivedCount, redeliveredCount] = [0, 0];

function received(isRedelivered: boolean): void {
  if (isRedelivered) redeliveredCount++;
  if (++receivedCount === count) drained.resolve();
}

async function consumeAmqp(server: string, stack: AsyncDisposableStack): Promise<void> {
  const raw = stack.use(await RawAmqp.open(parseAddress(new URL(amqpUrlOf(server)).host)));
  const options = {
    noLocal: false,
    noAck: false,
    exclusive: false,
    noWait: true,
    arguments: new Map(),
  };
  await raw.send(1, { kind: "basic.consume", queue: QUEUE, consumerTag: "c", ...options });
  reading.promise.then(async () => {
    for (let method; (method = await raw.next()) !== undefined;) {
      if (method.kind !== "basic.deliver") throw new Error(`Unexpected ${Deno.inspect(method)}`);
      await raw.send(1, { kind: "basic.ack", deliveryTag: method.deliveryTag, multiple: false });
      received(method.redelivered);
    }
  }).catch(drained.reject);
}

async function consumeNative(server: string, stack: AsyncDisposableStack): Promise<void> {
  const dialer: Dialer = {
    staysWithServers: true,
    async connect(address, signal) {
      const stream = await denoClientRuntime().dialer.connect(address, signal);
      return {
        remoteAddress: stream.remoteAddress,
        write: (bytes) => stream.write(bytes),
        close: () => stream.close(),
        async read(buffer) {
          const bytes = await stream.read(buffer);
          if (bytes !== null && bytes > RESPONSE_BYTES_MAX) await reading.promise;
          return bytes;
        },
      };
    },
  };
  const runtime = { ...denoClientRuntime(), dialer };
  const client = stack.use(await connect(server, { runtime, pingTimeoutMs: 60_000 }));
  const prefetch = Math.ceil(count / Number(flags.consumers));
  (async () => {
    for await (const delivery of client.queue(QUEUE).consume({ prefetch })) {
      delivery.ack().then(() => received(delivery.deliveryCount > 1), drained.reject);
    }
  })().catch(drained.reject);
}

await using cluster = await LocalCluster.start({
  nodes,
  ...allocateAddresses(nodes),
  program,
  adapt: withAmqp,
  serveArguments: [`--memory-limit=${flags["memory-limit"]}`],
});
await using client = await connect(cluster.servers);
await using consumers = new AsyncDisposableStack();

function printMemory(when: string): void {
  const usages = cluster.nodes.map(({ pid }) => processUsage([pid!])!);
  const inMiB = (bytes: number): number => Math.round(bytes / 2 ** 20);
  const figures = usages.map((one) =>
    `${inMiB(one.memoryBytes)} (peak ${inMiB(one.memoryPeakBytes)})`
  );
  console.log(`${when}: ${figures.join(", ")} MiB`);
}

const body = new Uint8Array(Number(flags.bytes));
for (let left = count; left > 0; left -= 8) {
  await client.queue(QUEUE).publishBatch(new Array(Math.min(left, 8)).fill({ body }));
}
await client.queue("small").publishBatch(new Array(HEALTHY_COUNT).fill({ body: "a" }));
printMemory("published");

const consume = flags.port === "amqp" ? consumeAmqp : consumeNative;
for (let i = 0; i < Number(flags.consumers); i++) {
  await consume(cluster.servers[i % nodes]!, consumers);
}
await sleep(STALL_MS);
printMemory("stalled");
const { acked } = await client.queue("small").work(() => {}, { drain: true, concurrency: 100 });
console.log(`another queue: ${acked} of ${HEALTHY_COUNT} messages acked meanwhile`);

const startMs = performance.now();
reading.resolve();
await drained.promise;
printMemory("drained");
console.log(
  `${count} messages in ${
    Math.round(performance.now() - startMs)
  } ms, ${redeliveredCount} redelivered`,
);
