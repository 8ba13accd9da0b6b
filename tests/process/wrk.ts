/**
 * HTTP load from `wrk`, for the benchmarks of the HTTP and SQS APIs.
 *
 * @module
 */

import { processUsage } from "../../cli/local_cluster/local_processes.ts";
import type { Queue } from "../../mod.ts";

export const BODY: string = "x".repeat(256);
export const CONNECTIONS = 64;

/** The result of one run of `wrk`. */
export interface WrkRun {
  readonly requests: number;
  readonly requestsPerSecond: number;
  /** The CPU time of the servers. */
  readonly cpuSeconds: number;
  readonly output: string;
}

/**
 * Sends the requests of a Lua script for `seconds`.
 *
 * @param pids The processes of the servers.
 * @throws {Error} If a response is an error.
 */
export async function runWrk(
  url: string,
  script: string,
  seconds: number,
  pids: readonly number[] = [],
): Promise<WrkRun> {
  const path = await Deno.makeTempFile({ suffix: ".lua" });
  try {
    await Deno.writeTextFile(path, script);
    const args = ["-t1", `-c${CONNECTIONS}`, `-d${seconds}s`, "-s", path, url];
    const cpuSeconds = (): number => processUsage(pids)?.cpuSeconds ?? NaN;
    const before = cpuSeconds();
    const { stdout, success } = await new Deno.Command("wrk", { args, stderr: "inherit" }).output();
    const output = new TextDecoder().decode(stdout);
    if (!success || output.includes("Non-2xx")) throw new Error(`wrk failed: ${output}`);
    return {
      requests: Number(/(\d+) requests in/.exec(output)![1]),
      requestsPerSecond: Number(/Requests\/sec: +([\d.]+)/.exec(output)![1]),
      cpuSeconds: cpuSeconds() - before,
      output,
    };
  } finally {
    await Deno.remove(path);
  }
}

/** The URL of the HTTP port of the node with this client address. */
export function httpUrlOf(server: string): string {
  return `http://${server.replace(/\d+$/, "7401")}`;
}

/** Publishes a backlog with the native client. */
export async function fill(queue: Queue, count: number): Promise<void> {
  const batch = Array.from({ length: 1_000 }, () => ({ body: BODY }));
  for (let i = 0; i < count; i += batch.length) await queue.publishBatch(batch);
}
