/**
 * Checks what the nodes write, commit and apply against the safety properties of the Raft paper
 * (figure 3), over the whole history of a run, including crashes.
 *
 * The invariants:
 *
 * - election safety: one leader and one vote per term; terms and votes never regress, even after a
 *   crash;
 * - leader append-only, log matching, leader completeness, state-machine safety;
 * - no node applies an entry before it is durable on a majority;
 * - a node sends a vote or acknowledges an entry only after it is on the node's disk;
 * - replicas at the same index have the same state, including after a snapshot;
 * - entries with a live message survive every log rewrite unchanged.
 *
 * The checker keeps two logs per node: the entries submitted to its disk, and the entries whose
 * sync has completed. The second survives crashes, as the disk should, and is compared with the
 * disk on restart. A snapshot covers all entries up to its index, so they count as written and
 * durable.
 *
 * @module
 */

import type { Entry, Message, Ready } from "../../../raft/mod.ts";
import type { Shard } from "../../../server/broker/shard/shard.ts";
import type { RewriteSummary } from "../../../storage/mod.ts";
import type { World } from "../world/world.ts";
import { type DiskFaults, ShardHistory } from "./shard_history.ts";

const RELIABLE: DiskFaults = { isForgetful: false, isRolledBack: false };

/** Checks the Raft invariants of all shards of a cluster. */
export class RaftChecker {
  readonly #world: World;
  readonly #nodes: number[];
  readonly #shards: ShardHistory[] = [];
  readonly #firstShards: number;

  /** @param firstShards The initial number of shards. */
  constructor(world: World, firstShards: number, nodes: readonly number[]) {
    this.#world = world;
    this.#nodes = [...nodes];
    this.#firstShards = firstShards;
    this.#addTo(firstShards);
  }

  #addTo(count: number): void {
    for (let id = this.#shards.length; id < count; id++) {
      this.#shards.push(new ShardHistory(id, this.#world, this.#nodes));
    }
  }

  addNode(id: number): void {
    this.#nodes.push(id);
    for (const history of this.#shards) history.addNode(id);
  }

  /** Number of shards, including those being added. */
  get shardCount(): number {
    return this.#shards.length;
  }

  /** Whether every initial shard has committed an entry. */
  get hasBegun(): boolean {
    return this.#shards.slice(0, this.#firstShards).every(({ applied }) => applied.length > 1);
  }

  opened(node: number, shard: Shard, faults: DiskFaults = RELIABLE): void {
    this.#addTo(shard.id + 1);
    this.#shards[shard.id]!.opened(node, shard, faults);
  }

  /**
   * Counts a received Raft message and checks that a vote or acknowledgment is durable on its
   * sender.
   */
  received(_node: number, shard: Shard, message: Message): void {
    const what = message.kind === "heartbeat" && message.rest ? "quiesce heartbeat" : message.kind;
    this.#world.counters.add(`raft: ${what} received`);
    this.#shards[shard.id]!.received(message);
  }

  snapshotTaken(node: number, shard: Shard, index: number): void {
    this.#world.counters.add("snapshot: taken");
    this.#shards[shard.id]!.compareState(node, shard, index);
  }

  restored(node: number, shard: Shard, index: number): void {
    this.#shards[shard.id]!.restored(node, shard, index);
  }

  compacted(_node: number, _shard: Shard, _firstIndex: number): void {
    this.#world.counters.add("log: prefixes truncated");
  }

  rewritten(node: number, shard: Shard, { segments, merged }: RewriteSummary): void {
    this.#world.counters.add("log: segments rewritten", segments - merged);
    this.#world.counters.add("log: segments merged", merged);
    this.#shards[shard.id]!.rewritten(node, shard);
  }

  ready(node: number, shard: Shard, ready: Ready): void {
    this.#shards[shard.id]!.ready(node, ready);
    this.#shards[shard.id]!.look(node, shard);
  }

  durable(node: number, shard: Shard, ready: Ready): void {
    this.#shards[shard.id]!.durable(ready, node);
  }

  /** @returns Whether this node is the first to apply the entry. */
  applied(node: number, shard: Shard, entry: Entry): boolean {
    return this.#shards[shard.id]!.apply(node, shard, entry);
  }

  /** The highest index of a shard that any node has applied. */
  lastApplied(shard: number): number {
    return this.#shards[shard]!.applied.length - 1;
  }

  /** Records that a node's process has exited, so it leads no shard. */
  ended(node: number): void {
    for (const history of this.#shards) history.nodes.get(node)!.role = "follower";
  }

  /** Whether a node considers itself the leader of any shard. */
  leads(node: number): boolean {
    return this.#shards.some((history) => history.nodes.get(node)!.role === "leader");
  }

  /** The replicas of a shard on all nodes. */
  shards(shard: number): Shard[] {
    return [...this.#shards[shard]!.nodes.values()].map((log) => log.shard!);
  }

  /** Whether a node has ever opened its replica of a shard. */
  hasOpened(node: number, shard: number): boolean {
    return this.#shards[shard]!.nodes.get(node)!.shard !== undefined;
  }

  /** A node's applied index in a shard. */
  appliedBy(node: number, shard: number): number {
    return this.#shards[shard]!.nodes.get(node)!.appliedIndex;
  }

  /** Compares the state of all nodes, which must have applied everything. */
  compareFinalStates(): void {
    for (const history of this.#shards) {
      for (const [node, { shard, appliedIndex }] of history.nodes) {
        // A node may be removed before it ever opens a replica.
        if (shard === undefined) continue;
        shard.machine.checkInvariants();
        history.compareState(node, shard, appliedIndex);
      }
    }
  }
}
