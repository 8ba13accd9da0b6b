/**
 * Decides whether there is disk space and memory for new messages. A publish is confirmed once a
 * majority has stored it, so a majority needs free space.
 *
 * Nodes announce when their disks are nearly full (`disk_space.ts`). While those are a minority,
 * publishes continue without them. Otherwise publishes are rejected, but existing messages can
 * still be consumed. An unreachable node does not count, whatever its free space, because a node
 * with a full disk would have to write in its place.
 *
 * Nodes also announce their free space, so that an operation that would fill a disk is not started.
 *
 * Low memory follows the same rule. Every node holds the same state, however, so the smallest
 * budget for it applies to all, even while that node is down.
 *
 * @module
 */

import { type Configuration, type NodeId, quorumVote } from "../../../raft/mod.ts";
import { nodeOf } from "../common/replica_id.ts";

/** A node's budget for the state of its shards. */
export interface StateBudget {
  readonly node: NodeId;
  readonly stateBytesMax: number;
}

const NO_BUDGET: StateBudget = { node: 0, stateBytesMax: Infinity };

/** One node's view of the disk space and memory of all nodes. */
export class ClusterCapacity {
  readonly #low = new Set<NodeId>();
  /** By node: the announced bytes that it can write before its disk is nearly full. */
  readonly #freeBytes = new Map<NodeId, number>();
  readonly #lowOnMemory = new Set<NodeId>();
  readonly #budgets = new Map<NodeId, StateBudget>();
  #smallestMemory = NO_BUDGET;
  readonly #isReachable: (node: NodeId) => boolean;

  /** @param reachable Whether a node can be reached; `true` for this node itself. */
  constructor(reachable: (node: NodeId) => boolean = () => true) {
    this.#isReachable = reachable;
  }

  /** Records a node's announced disk state. */
  record(node: NodeId, isLow: boolean, roomBytes = Infinity): void {
    if (isLow) this.#low.add(node);
    else this.#low.delete(node);
    this.#freeBytes.set(node, roomBytes);
  }

  /** Records a node's announced memory state. A node without a memory limit has no budget. */
  recordMemory(node: NodeId, isLow = false, stateBytesMax = Infinity): void {
    if (isLow) this.#lowOnMemory.add(node);
    else this.#lowOnMemory.delete(node);
    this.#budgets.set(node, { node, stateBytesMax });
    this.#findSmallestMemory();
  }

  /** Forgets all nodes except these. */
  keep(nodes: readonly NodeId[]): void {
    for (const table of [this.#low, this.#freeBytes, this.#lowOnMemory, this.#budgets]) {
      for (const node of table.keys()) if (!nodes.includes(node)) table.delete(node);
    }
    this.#findSmallestMemory();
  }

  get smallestMemory(): StateBudget {
    return this.#smallestMemory;
  }

  /** The peers whose last announced free space is less than `bytes`. */
  nodesWithLessThan(bytes: number): NodeId[] {
    return [...this.#freeBytes].filter(([, room]) => room < bytes).map(([node]) => node);
  }

  /**
   * The most that a majority can write before its disks are nearly full; `Infinity` if no majority
   * is reachable.
   */
  majorityRoom(configuration: Configuration, self: NodeId, ownBytes: number): number {
    const roomOf = (node: NodeId): number =>
      node === self ? ownBytes : this.#low.has(node) ? 0 : this.#freeBytes.get(node) ?? Infinity;
    const { voters, votersOutgoing } = configuration;
    const rooms = [...voters, ...votersOutgoing].map((id) => roomOf(nodeOf(id)));
    return rooms.sort((a, b) => a === b ? 0 : b - a).find((bytes) => {
      const hasRoom = (node: NodeId) => this.#isReachable(node) && roomOf(node) >= bytes;
      return quorumVote(configuration, votesOf(configuration, hasRoom)) === "won";
    }) ?? Infinity;
  }

  /** Whether a node is not known to be low on disk space. */
  hasSpace(node: NodeId): boolean {
    return !this.#low.has(node);
  }

  /** The nodes with nearly full disks, if no majority has free space; otherwise empty. */
  blockingNodes(configuration: Configuration): NodeId[] {
    return this.#blocking(configuration, this.#low);
  }

  /** The same for memory. */
  nodesLowOnMemory(configuration: Configuration): NodeId[] {
    return this.#blocking(configuration, this.#lowOnMemory);
  }

  /**
   * Whether a shard can probably commit without a node.
   *
   * @param isBehind Whether the others have committed more than the node has.
   */
  canCommitWithout(configuration: Configuration, node: NodeId, isBehind: boolean): boolean {
    const reachable = votesOf(configuration, this.#isReachable);
    if (isBehind && [...reachable.values()].every(Boolean)) return true;
    const votes = votesOf(configuration, (other) => {
      return other !== node && this.#isReachable(other) && this.hasSpace(other);
    });
    return quorumVote(configuration, votes) === "won";
  }

  #blocking(configuration: Configuration, low: ReadonlySet<NodeId>): NodeId[] {
    if (low.size === 0) return [];
    const votes = votesOf(configuration, (node) => !low.has(node) && this.#isReachable(node));
    if (quorumVote(configuration, votes) === "won") return [];
    return [...votes.keys()].map(nodeOf).filter((node) => low.has(node)).sort();
  }

  #findSmallestMemory(): void {
    this.#smallestMemory = this.#budgets.values()
      .reduce((least, one) => one.stateBytesMax < least.stateBytesMax ? one : least, NO_BUDGET);
  }
}

/** Evaluates `vote` for the node of each voter, keyed by replica ID. */
function votesOf(
  { voters, votersOutgoing }: Configuration,
  vote: (node: NodeId) => boolean,
): Map<NodeId, boolean> {
  return new Map([...voters, ...votersOutgoing].map((id) => [id, vote(nodeOf(id))]));
}
