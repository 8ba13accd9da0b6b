/**
 * Measures what each node uses, and what it charges.
 *
 * @module
 */

import type { SelfCommand } from "../../../cli/local_cluster/self_command.ts";
import { programWithProbe } from "../../process/current_bundle.ts";
import type { SharedCluster } from "../shared_cluster.ts";

export const MIB: number = 1 << 20;

/** Compiled code and the indexes of the logs belong to no owner, and vary by about this much. */
export const NOISE_BYTES: number = 4 * MIB;

/** The bytes of one node, or their growth. */
export interface Memory {
  /** Without the log caches, which have a fixed limit and no owner. */
  readonly live: number;
  readonly charged: number;
  /** The part of the charge that is for replicated state. */
  readonly state: number;
}

export function growthOf(before: readonly Memory[], after: readonly Memory[]): Memory[] {
  return after.map(({ live, charged, state }, i) => ({
    live: live - before[i]!.live,
    charged: charged - before[i]!.charged,
    state: state - before[i]!.state,
  }));
}

/**
 * Whether the two are within a factor of two, given that `live` may be off by the noise.
 *
 * @param reserved The part of the charge that is made in advance, and need not be in use.
 */
export function isChargeAccurate({ live, charged }: Memory, reserved: number): boolean {
  return live - NOISE_BYTES <= 2 * Math.max(0, charged) &&
    charged - reserved <= 2 * (Math.max(0, live) + NOISE_BYTES);
}

export class MemoryMeter implements Disposable {
  readonly #folder = Deno.makeTempDirSync({ prefix: "flowmq-heap-" });

  /** Returns the command of a node that loads `heap_probe.ts`. */
  program(): Promise<SelfCommand> {
    Deno.env.set("HEAP_PROBE_FOLDER", this.#folder);
    return programWithProbe(import.meta.resolve("./heap_probe.ts"));
  }

  /** @param recent Supplies the live memory, which saves a garbage collection. */
  measure(
    { local, adminToken }: SharedCluster,
    httpUrls: readonly string[],
    recent?: readonly Memory[],
  ): Promise<Memory[]> {
    return Promise.all(local.nodes.map(async ({ pid }, i) => {
      const known = recent?.[i]?.live;
      const bytes = known ?? await this.#liveBytes(pid!);
      const { cached, ...charged } = await charges(httpUrls[i]!, adminToken);
      return { live: known ?? bytes - cached, ...charged };
    }));
  }

  async #liveBytes(pid: number): Promise<number> {
    let bytes = 0;
    for (const { name } of Deno.readDirSync(this.#folder)) {
      if (!name.startsWith(`${pid}-`)) continue;
      const socket = await Deno.connect({ transport: "unix", path: `${this.#folder}/${name}` });
      bytes += Number(await new Response(socket.readable).text());
    }
    if (bytes > 0) return bytes;
    throw new Error(`Process ${pid} has no heap probe`);
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.#folder, { recursive: true });
  }
}

async function charges(
  url: string,
  token: string,
): Promise<Omit<Memory, "live"> & { cached: number }> {
  const headers = { authorization: `Bearer ${token}`, connection: "close" };
  const response = await fetch(`${url}/metrics`, { headers });
  const text = await response.text();
  if (!response.ok) throw new Error(`/metrics returned ${response.status}: ${text}`);
  const gauge = (name: string): number =>
    Number(new RegExp(`^flowmq_${name}(?:\\{.*\\})? (.+)$`, "m").exec(text)?.[1] ?? 0);
  const state = gauge("state_bytes");
  const charged = state + gauge("buffered_bytes") + gauge("connection_bytes");
  return { state, charged, cached: gauge("log_cache_bytes") };
}
