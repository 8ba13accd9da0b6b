/**
 * The state that a node derives from its peers' announcements: the cluster clock, the common
 * feature level, and free disk space and memory.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import type { PeerState } from "../../../lib/wire/mod.ts";
import { ClusterClock } from "./cluster_clock.ts";
import { FeatureLevels } from "./feature_levels.ts";
import type { Logger } from "../common/logger.ts";
import type { Members } from "./members.ts";
import { ClusterCapacity } from "./cluster_capacity.ts";
import type { Rounds } from "../common/rounds.ts";

/** How often a node checks the clocks. */
const CLOCK_CHECK_MS = 1_000;

export class ClusterView {
  readonly clusterClock: ClusterClock;
  readonly levels: FeatureLevels;
  readonly capacity: ClusterCapacity;
  readonly #announced = new Map<
    NodeId,
    Pick<PeerState, "clientPorts" | "httpPort" | "haltedShards">
  >();

  /**
   * @param isConnected Whether another node can be reached.
   * @param level The feature level that this node announces.
   */
  constructor(
    nodeId: NodeId,
    members: Members,
    clock: Clock,
    log: Logger,
    isConnected: (node: NodeId) => boolean,
    level: () => number,
  ) {
    this.clusterClock = new ClusterClock(nodeId, () => members.settledCount, clock, log);
    this.levels = new FeatureLevels(members, level);
    this.capacity = new ClusterCapacity((node) => node === nodeId || isConnected(node));
    members.watch(() => this.capacity.keep([nodeId, ...members.ids]));
  }

  /** Starts updating the cluster clock. */
  begin(rounds: Rounds): void {
    rounds.every(CLOCK_CHECK_MS, () => this.clusterClock.check());
  }

  /** Handles a peer's node state. */
  onNodeState(from: NodeId, nodeState: PeerState): void {
    const { isDiskLow, diskRoomBytes } = nodeState;
    this.capacity.record(from, isDiskLow, diskRoomBytes);
    this.capacity.recordMemory(from, nodeState.isMemoryLow, nodeState.stateBytesMax);
    this.levels.record(from, nodeState);
    this.#announced.set(from, nodeState);
  }

  /** The client ports of a peer's threads, if it has several. */
  clientPorts(node: NodeId): readonly number[] | undefined {
    return this.#announced.get(node)?.clientPorts;
  }

  httpPort(node: NodeId): number | undefined {
    return this.#announced.get(node)?.httpPort;
  }

  /** Whether a connected peer has announced that its replica of a shard is halted. */
  isHalted(node: NodeId, shard: number): boolean {
    return this.#announced.get(node)?.haltedShards?.includes(shard) === true;
  }

  /** Forgets a disconnected peer's state, which may differ after a restart. */
  lost(from: NodeId): void {
    this.#announced.delete(from);
    this.levels.lost(from);
    this.clusterClock.lost(from);
  }
}
