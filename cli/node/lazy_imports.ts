/**
 * Re-exports the broker and storage code of the commands that work on a data directory. They load
 * it with `await import()`, so that all others start faster.
 *
 * @module
 */

export { forkNode, planFork } from "../../broker/recovery/fork_node.ts";
export { recoverNode } from "../../broker/recovery/recover_node.ts";
export { planRecovery } from "../../broker/recovery/recovery_plan.ts";
export { isFork } from "../../broker/cluster/cluster_identity.ts";
export { findReachable } from "../../broker/recovery/reachable_nodes.ts";
export { inspectSurvivor } from "../../broker/recovery/survivor.ts";
export { encodeSurvivor, parseSurvivor } from "../../broker/recovery/survivor_text.ts";
export { liveSetOf } from "../../broker/snapshots/live_set.ts";
export { decodeMachine } from "../../broker/snapshots/machine_codec.ts";
export { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
export {
  missingShards,
  readMeta,
  replicaDirectory,
  verifyDataDirectory,
} from "../../storage/mod.ts";
export { describeOwner, openDataView } from "./data_view.ts";
export { LoggedMessages } from "./logged_messages.ts";
export { previewSkip, skipEntry } from "../../broker/recovery/skip_entry.ts";
export { replayFailure, shardContents } from "./shard_contents.ts";
