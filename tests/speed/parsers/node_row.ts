/**
 * Measures one input on a fresh node, over a raw connection to one of its ports.
 *
 * @module
 */

import { LocalCluster } from "../../../cli/local_cluster/local_cluster.ts";
import { processUsage } from "../../../cli/local_cluster/local_processes.ts";
import { freePorts } from "../../../cli/local_cluster/ports.ts";
import { connect } from "../../../mod.ts";
import { MEMORY_CAP_MIB, type ParserRow } from "./row.ts";

export const HOST = "127.0.0.1";

export type Ports = Readonly<Record<"client" | "peer" | "http" | "amqp", number>>;

/** A small input first loads the modules of the port, so that their time is not measured. */
const WARM_UP_SCALE = 0.01;

/** @param send Sends an input of that size in the unit of the limit, and returns the outcome. */
export function nodeRow(
  name: string,
  limit: number,
  unit: string,
  send: (ports: Ports, size: number) => Promise<string>,
): ParserRow {
  return {
    name,
    limit: `${limit.toLocaleString("en-US")} ${unit}`,
    async measure(program, scale) {
      const [own, { client: http, peer: amqp }] = freePorts(2) as [Ports, Ports];
      const serveArguments = [
        `--memory-limit=${MEMORY_CAP_MIB}MiB`,
        `--http=${HOST}:${http}`,
        `--amqp=${HOST}:${amqp}`,
      ];
      await using cluster = await LocalCluster.start({
        nodes: 1,
        ports: [own],
        program,
        serveArguments,
      });
      await using client = await connect(cluster.servers);
      await client.createQueue("q");
      await client.topics.create("t");
      const ports = { ...own, http, amqp };
      const pids = [cluster.node(1).pid!];
      await send(ports, Math.ceil(limit * WARM_UP_SCALE));
      const before = processUsage(pids)!;
      const outcome = await send(ports, limit * scale);
      const { cpuSeconds, memoryPeakBytes } = processUsage(pids)!;
      const cpuMs = (cpuSeconds - before.cpuSeconds) * 1_000;
      return { cpuMs, peakBytes: memoryPeakBytes, outcome };
    },
  };
}

/**
 * Sends the parts, and reads until `outcomeOf` returns a result. It stops sending then, as a client
 * does that sees a rejection.
 */
export async function exchange(
  port: number,
  parts: readonly (string | Uint8Array)[],
  outcomeOf: (received: Uint8Array) => string | undefined,
): Promise<string> {
  using socket = await Deno.connect({ hostname: HOST, port });
  const writeAll = async (): Promise<void> => {
    for (const part of parts) {
      const bytes = typeof part === "string" ? new TextEncoder().encode(part) : part;
      for (let at = 0; at < bytes.length;) at += await socket.write(bytes.subarray(at));
    }
  };
  // The node may close the connection before it has read everything.
  writeAll().catch(() => {});
  const buffer = new Uint8Array(64 * 1024);
  for (let length = 0;;) {
    const count = await socket.read(buffer.subarray(length)).catch(() => null);
    if (!count) return "closed";
    const outcome = outcomeOf(buffer.subarray(0, length += count));
    if (outcome !== undefined) return outcome;
  }
}
