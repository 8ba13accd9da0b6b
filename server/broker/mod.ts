/**
 * The broker: a cluster node, built from the consensus, queue and storage modules.
 *
 * @module
 */

export { RestartError } from "./node/node_failure.ts";
export { startNode } from "./node/start_node.ts";
export type { RunningNode } from "./node/running_node.ts";
export type { NodeConfig, RaftTimings, ShardLimits } from "./common/config.ts";
export { ListenError } from "./common/listen_error.ts";
export { type Logger, silentLogger } from "./common/logger.ts";
export { NODE_ID_MAX, nodeOf } from "./common/replica_id.ts";
export { RaftTrace, type WriteLine } from "./shard/raft_trace.ts";
export type { LatencyCounts } from "./common/latency_histogram.ts";
export type { RejectionReason } from "./shard/shard_counters.ts";
export type { PartitionMeasures, ShardMeasures } from "./shard/shard_measures.ts";
export type { ThreadMeasures } from "./threads/node_thread.ts";
export type { BufferAccount, BufferMeasures, BufferPool } from "./listeners/buffer_pool.ts";
export type { PortConnection, PortMeasures } from "./listeners/port.ts";
