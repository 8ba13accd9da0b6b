/**
 * Notifies nodes with rolled-back disks of the terms that they have forgotten.
 *
 * After a peer starts, its first node state (the status message that nodes exchange) lists the Raft
 * term that each of its replicas found on disk. If this node has seen a replica with a later term,
 * that disk was rolled back and may have forgotten a vote. This node then sends a reminder of the
 * later term, and repeats it for each further node state in case it was lost.
 *
 * Every peer is also reminded of the highest commit of each shard, which covers a rollback within a
 * term, and a lagging node that would vote with the rolled-back one (`raft/commit_floor.ts`).
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import { encodeTermRegression, type PeerState } from "../../../lib/wire/mod.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { TermMemory } from "../replication/term_memory.ts";

/** A shard of this thread, with the terms that it has seen from other replicas. */
interface RemindingShard {
  readonly id: number;
  readonly peers: { readonly terms: TermMemory };
}

/** The pending reminders of one thread's shards. */
export class Reminders {
  readonly #send: ShardHost["send"];
  /**
   * By node: the reminder frames for its current process run, and the IDs of all its runs seen so
   * far. Each thread has its own connections, so the state of an earlier run can arrive late, and
   * must be ignored.
   */
  readonly #found = new Map<NodeId, { incarnations: Set<number>; frames: readonly Uint8Array[] }>();

  constructor(send: ShardHost["send"]) {
    this.#send = send;
  }

  /**
   * Checks the terms in a peer's node state for a rollback, once per run, and sends any reminders.
   */
  onNodeState(from: NodeId, { life, replicas }: PeerState, shards: Iterable<RemindingShard>): void {
    const { incarnations } = this.#found.get(from) ?? { incarnations: new Set() };
    if (replicas.length > 0 && !incarnations.has(life)) {
      const frames = [...shards].flatMap(({ id, peers }) => {
        const first = replicas[id];
        const term = first === undefined ? 0 : peers.terms.forgotten(first);
        return term === 0 ? [] : [encodeTermRegression(id, { replica: first!.replica, term })];
      });
      this.#found.set(from, { incarnations: incarnations.add(life), frames });
    }
    this.remind(from);
  }

  /** Sends a node its reminders. If that fails, they are sent on the next connection. */
  remind(node: NodeId): void {
    const frames = this.#found.get(node)?.frames ?? [];
    if (frames.length > 0) this.#send(node, frames);
  }
}
