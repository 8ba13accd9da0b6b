/**
 * Large messages through three nodes, on the native and the AMQP port. At most 32 MiB are in
 * flight.
 *
 * @module
 */

import { processUsage } from "../../../cli/local_cluster/local_processes.ts";
import { runProgram } from "../../../packaging/run_program.ts";
import { startFlowMq } from "../../amqp/brokers.ts";
import { QUEUE, runLoad } from "../../amqp/load.ts";
import { sharedAmqplib } from "../amqplib.ts";
import { longestBlockMs } from "../longest_block.ts";
import type { Stream, StreamFigures } from "../message_stream.ts";
import type { Figures, Row } from "../row.ts";
import { saveServedClient } from "../served_client.ts";

const [MEDIUM_BYTES, LARGE_BYTES, WINDOW_BYTES] = [512 << 10, 16 << 20, 32 << 20];
const SECONDS = 5;
const SMALL_PER_SECOND = 200;

type Cluster = Awaited<ReturnType<typeof startFlowMq>>;

interface Port {
  megabytesPerSecond(bytes: number): Promise<number>;
  /** The p99 from publish to delivery of small messages, beside one large message per second. */
  smallP99Ms(): Promise<number>;
}

async function nativePort({ servers, directory }: Cluster): Promise<Port> {
  const module = await saveServedClient({ servers, directory });
  async function stream(load: Pick<Stream, "bytes" | "perSecond">): Promise<StreamFigures> {
    const window = Math.min(1_000, WINDOW_BYTES / load.bytes);
    const options: Stream = { module, servers, window, seconds: SECONDS, ...load };
    const args = ["run", "-qA", "tests/speed/message_stream.ts", JSON.stringify(options)];
    return JSON.parse(await runProgram(Deno.execPath(), args));
  }
  return {
    megabytesPerSecond: async (bytes) => (await stream({ bytes })).perSecond * bytes / 1e6,
    async smallP99Ms() {
      const [small] = await Promise.all([
        stream({ bytes: 256, perSecond: SMALL_PER_SECOND }),
        stream({ bytes: LARGE_BYTES, perSecond: 1 }),
      ]);
      return small.p99Ms;
    },
  };
}

async function amqpPort(cluster: Cluster): Promise<Port> {
  const programs = await sharedAmqplib();
  const { urls } = cluster;
  await programs.shell(urls).output(`node declare.mjs ${QUEUE}`);
  const leader = await cluster.leaderOf(QUEUE);
  // Through followers, each large message also crosses two relays.
  const route = { urls, publishUrl: urls[(leader + 1) % 3], consumeUrl: urls[(leader + 2) % 3] };
  const command = (load: object) => `node large.mjs '${JSON.stringify({ ...route, ...load })}'`;
  return {
    async megabytesPerSecond(bytes) {
      const output = await programs.shell(urls).output(command({ bytes, seconds: SECONDS }));
      return JSON.parse(output.trim().split("\n").at(-1)!).perSecond * bytes / 1e6;
    },
    async smallP99Ms() {
      const load = { bytes: LARGE_BYTES, perSecond: 1, seconds: SECONDS + 3 };
      await using stream = programs.shell(urls).start(`exec ${command(load)}`);
      await stream.printed(/streaming/);
      const pace = { perSecond: SMALL_PER_SECOND };
      const { p99Ms } = await runLoad(programs, cluster, leader, SECONDS, pace);
      const { code, stderr } = await stream.result();
      if (code !== 0) throw new Error(`The stream failed: ${stderr}`);
      return p99Ms;
    },
  };
}

function row(name: string, open: (cluster: Cluster) => Promise<Port>): Row {
  return {
    name,
    async measure(path): Promise<Figures> {
      const serveArguments = ["--message-bytes-max=17MiB", "--memory-limit=2GiB"];
      await using cluster = await startFlowMq({ path, args: [] }, serveArguments);
      const port = await open(cluster);
      const medium = await port.megabytesPerSecond(MEDIUM_BYTES);
      const large = await port.megabytesPerSecond(LARGE_BYTES);
      const p99Ms = await port.smallP99Ms();
      // Separately, because the pings take a large share of two cores.
      const blockMs = await longestBlockMs(cluster.servers, async () => {
        await port.smallP99Ms();
      });
      const peaks = cluster.pids.map((pid) => processUsage([pid])!.memoryPeakBytes);
      return {
        "512 KiB messages, MB/s": medium,
        "16 MiB messages, MB/s": large,
        "16 MiB relative to 512 KiB": large / medium,
        "beside one per second: p99 of small messages, ms": p99Ms,
        "longest block of a node, ms": blockMs,
        "peak memory of a node, MB": Math.max(...peaks) / 1e6,
      };
    },
  };
}

export const rows: readonly Row[] = [row("large", nativePort), row("large-amqp", amqpPort)];
