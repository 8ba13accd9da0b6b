/**
 * Re-exports the broker and storage code of the commands that work on a data directory. They load
 * it with `await import()`, so that all others start faster.
 *
 * @module
 */

export { forkNode, planFork } from "../../server/broker/recovery/fork_node.ts";
export { recoverNode } from "../../server/broker/recovery/recover_node.ts";
export { planRecovery } from "../../server/broker/recovery/recovery_plan.ts";
export { isFork } from "../../server/broker/cluster/cluster_identity.ts";
export { findReachable } from "../../server/broker/recovery/reachable_nodes.ts";
export { inspectSurvivor } from "../../server/broker/recovery/survivor.ts";
export { encodeSurvivor, parseSurvivor } from "../../server/broker/recovery/survivor_text.ts";
export { liveSetOf } from "../../server/broker/snapshots/live_set.ts";
export { decodeMachine } from "../../server/broker/snapshots/machine_codec.ts";
export { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
export {
  missingShards,
  readMeta,
  replicaDirectory,
  verifyDataDirectory,
} from "../../storage/mod.ts";
export { describeOwner, openDataView } from "./data_view.ts";
export { LoggedMessages } from "./logged_messages.ts";
export { previewSkip, skipEntry } from "../../server/broker/recovery/skip_entry.ts";
export { replayFailure, shardContents } from "./shard_contents.ts";
