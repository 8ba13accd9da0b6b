/**
 * Runs the load of the AMQP benchmarks, `clients/load.mjs`, against a broker.
 *
 * @module
 */

import { processUsage } from "../../cli/local_cluster/local_processes.ts";
import type { Broker } from "./brokers.ts";
import type { AmqpPrograms } from "./programs.ts";

/** How a measurement differs from the plain one. */
export interface Load {
  readonly exchange?: string;
  /** A fixed publish rate. The default is as fast as possible. */
  readonly perSecond?: number;
  /** Connect the publisher and the consumer to the two followers, instead of the leader. */
  readonly viaFollowers?: boolean;
  readonly killsLeader?: boolean;
  /** Give each message its own id and headers, so that a broker cannot reuse its work on them. */
  readonly hasOwnProperties?: boolean;
}

export interface LoadFigures {
  readonly messages: number;
  readonly perSecond: number;
  readonly brokerCpuSeconds: number;
  readonly clientCpuSeconds: number;
  readonly medianMs: number;
  readonly p99Ms: number;
  readonly pauseMs: number;
}

export const QUEUE = "bench";

/** Measures for `seconds`, after a warm-up. The queue must exist, and `leader` must lead it. */
export async function runLoad(
  programs: AmqpPrograms,
  broker: Broker,
  leader: number,
  seconds: number,
  load: Load,
): Promise<LoadFigures> {
  const { urls, pids } = broker;
  const { exchange = "", perSecond, viaFollowers = false, killsLeader = false } = load;
  const options = {
    publishUrl: urls[viaFollowers ? (leader + 1) % 3 : leader],
    consumeUrl: urls[viaFollowers ? (leader + 2) % 3 : leader],
    queue: QUEUE,
    exchange,
    perSecond,
    hasOwnProperties: load.hasOwnProperties,
    seconds,
    warmUpSeconds: 2,
    window: 1_000,
    bytes: 256,
  };
  await using run = programs.shell(urls).start(`exec node load.mjs '${JSON.stringify(options)}'`);
  await run.printed(/measuring/);
  const before = processUsage(pids)!.cpuSeconds;
  if (killsLeader) Deno.kill(pids[leader]!, "SIGKILL");
  await run.printed(/measured/, seconds + 30);
  const brokerCpuSeconds = (processUsage(pids)?.cpuSeconds ?? NaN) - before;
  const { code, stdout, stderr } = await run.result();
  if (code !== 0) throw new Error(`The load failed: ${stderr}`);
  return { ...JSON.parse(stdout.trim().split("\n").at(-1)!), brokerCpuSeconds };
}
