/**
 * The entry module of a shard thread.
 *
 * @module
 */

import { denoNodeRuntime } from "../../../lib/runtime/platforms/deno_node_runtime.ts";
import { portToParent } from "../../../lib/runtime/platforms/deno_threads.ts";
import { runShardThread } from "./shard_thread.ts";

runShardThread(portToParent(), denoNodeRuntime());
