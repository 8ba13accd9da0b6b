/**
 * Re-exports the broker and storage code that local commands need, about half of the program. Those
 * commands load it with `await import()`, so that all others start faster.
 *
 * @module
 */

export { forkNode, planFork } from "../../broker/recovery/fork_node.ts";
export { recoverNode } from "../../broker/recovery/recover_node.ts";
export { planRecovery } from "../../broker/recovery/recovery_plan.ts";
export { isFork } from "../../broker/cluster/cluster_identity.ts";
export { findReachable } from "../../broker/recovery/reachable_nodes.ts";
export { encodeSurvivor, inspectSurvivor, parseSurvivor } from "../../broker/recovery/survivor.ts";
export { liveSetOf } from "../../broker/snapshots/live_set.ts";
export { decodeMachine } from "../../broker/snapshots/machine_codec.ts";
export { RaftTrace } from "../../broker/shard/raft_trace.ts";
export { denoNodeRuntime } from "../../runtime/platforms/deno_node_runtime.ts";
export { replicaDirectory, verifyDataDirectory } from "../../storage/mod.ts";
export { describeOwner, openDataView } from "./data_view.ts";
export { LoggedMessages } from "./logged_messages.ts";
export { joinNode, readNodeMeta, serveNode } from "./serve_node.ts";
export { previewSkip, skipEntry } from "../../broker/recovery/skip_entry.ts";
export { replayFailure, shardContents } from "./shard_contents.ts";
