/**
 * Meters the CPU and memory usage of nodes, or of the baseline processes in `pipeline_roles.ts`.
 * They may be killed and restarted during a measurement.
 *
 * A process cannot be queried after it exits, so all are sampled periodically. Usage between the
 * last sample and a kill is not counted.
 *
 * @module
 */

import { denoClock } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { repeat } from "../../lib/runtime/waiting.ts";
import { type ProcessUsage, processUsage } from "../local_cluster/local_processes.ts";

/** The sum over the nodes. Each peak counts from the start of its node. */
export type NodesUsage = ProcessUsage;

/** The sampling interval. Each sample takes CPU time from the measured processes. */
const intervalMs = 500;

interface Observed {
  readonly node: number;
  readonly cpuSecondsAtFirst: number;
  last: ProcessUsage;
}

export class NodeMeter implements Disposable {
  readonly #pids: () => readonly (number | undefined)[];
  readonly #readUsage: (pid: number) => ProcessUsage | undefined;
  readonly #observed = new Map<number, Observed>();
  readonly #stop: () => void;

  /** Starts sampling. `pids` returns the current process of each node, if any. */
  constructor(
    pids: () => readonly (number | undefined)[],
    readUsage: (pid: number) => ProcessUsage | undefined = (pid) => processUsage([pid]),
  ) {
    this.#pids = pids;
    this.#readUsage = readUsage;
    this.sample();
    this.#stop = repeat(denoClock, intervalMs, () => this.sample());
  }

  sample(): void {
    for (const [node, pid] of this.#pids().entries()) {
      if (pid === undefined) continue;
      const usage = this.#readUsage(pid);
      if (usage === undefined) continue;
      const observed = this.#observed.get(pid);
      if (observed !== undefined) {
        observed.last = usage;
        continue;
      }
      // A restarted node's process began during the measurement, so all of its CPU time counts.
      const isLate = [...this.#observed.values()].some((other) => other.node === node);
      const cpuSecondsAtFirst = isLate ? 0 : usage.cpuSeconds;
      this.#observed.set(pid, { node, cpuSecondsAtFirst, last: usage });
    }
  }

  /** Returns the usage since the start, or `undefined` if the OS does not report it. */
  usage(): NodesUsage | undefined {
    this.sample();
    if (this.#observed.size === 0) return undefined;
    const alive = new Set(this.#pids());
    const peaks = new Map<number, number>();
    let cpuSeconds = 0;
    let memoryBytes = 0;
    for (const [pid, { node, cpuSecondsAtFirst, last }] of this.#observed) {
      cpuSeconds += last.cpuSeconds - cpuSecondsAtFirst;
      if (alive.has(pid)) memoryBytes += last.memoryBytes;
      peaks.set(node, Math.max(peaks.get(node) ?? 0, last.memoryPeakBytes));
    }
    const memoryPeakBytes = [...peaks.values()].reduce((sum, peak) => sum + peak, 0);
    return { cpuSeconds, memoryBytes, memoryPeakBytes };
  }

  [Symbol.dispose](): void {
    this.#stop();
  }
}
