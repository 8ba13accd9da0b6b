/**
 * All workloads, in display order.
 *
 * @module
 */

import type { BenchLoad } from "../load.ts";
import type { Workload } from "../workload.ts";
import { drain } from "./drain.ts";
import { failover } from "./failover.ts";
import { latencyAtRate } from "./latency_at_rate.ts";
import { fanIn, latency, publish } from "./publish.ts";
import { manyQueues, publishConsume } from "./publish_consume.ts";

export const workloads: readonly Workload[] = [
  publish,
  publishConsume,
  latency,
  latencyAtRate,
  fanIn,
  drain,
  manyQueues,
  failover,
];

/** The loads that run when no workload is selected. */
export const suite: readonly BenchLoad[] = [
  publish.defaults,
  { ...publish.defaults, clients: 4, batch: 32, window: 1_024, messages: 400_000 },
  publishConsume.defaults,
  latency.defaults,
  latencyAtRate.defaults,
  fanIn.defaults,
  drain.defaults,
  manyQueues.defaults,
  failover.defaults,
];

export function workloadNamed(name: string): Workload {
  return workloads.find((workload) => workload.name === name)!;
}
