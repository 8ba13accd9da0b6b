/**
 * Starts a node on Deno's runtime by default. It is separate from `node.ts`, so that the test
 * broker does not load Deno's runtime on Node and Bun.
 *
 * @module
 */

import { denoNodeRuntime } from "../../../lib/runtime/platforms/deno_node_runtime.ts";
import type { NodeRuntime } from "../../../lib/runtime/runtime.ts";
import type { NodeConfig } from "../common/config.ts";
import { startNodeOn } from "./node.ts";
import type { RunningNode } from "./running_node.ts";

/** See {@linkcode startNodeOn}. */
export function startNode(
  config: NodeConfig,
  runtime: NodeRuntime = denoNodeRuntime(),
  signal?: AbortSignal,
  onListening?: (node: RunningNode) => Promise<void>,
): Promise<RunningNode> {
  return startNodeOn(config, runtime, signal, onListening);
}
