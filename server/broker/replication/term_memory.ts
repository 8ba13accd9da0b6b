/**
 * Tracks the terms of other nodes' replicas, to detect one that restarts with an earlier term. Its
 * disk was then rolled back, for example to an old backup, and it may have forgotten a vote.
 *
 * The terms are kept only in memory, so a rollback goes undetected if all nodes restart at once. A
 * rollback within a term is detected by that term's leader, which knows what the replica had
 * acknowledged.
 *
 * @module
 */

import type { Message } from "../../../raft/mod.ts";
import type { ReplicaTerm } from "../../../lib/wire/mod.ts";
import type { ReplicaId } from "../common/replica_id.ts";

/**
 * Messages that prove that the sender's term is durable: responses that waited for a sync, and
 * messages from a leader, whose own vote is durable. Others, such as vote requests, are sent before
 * the sync. A replica that crashes then may forget the term, because it has promised nothing in it.
 */
const PROOFS: ReadonlySet<Message["kind"]> = new Set([
  "voteResponse",
  "appendResponse",
  "appendRequest",
  "heartbeat",
  "installSnapshot",
  "timeoutNow",
]);

/** The highest durable term seen from each replica of one shard. */
export class TermMemory {
  readonly #terms = new Map<ReplicaId, number>();

  record({ kind, from, term }: Message): void {
    if (!PROOFS.has(kind)) return;
    if (term > (this.#terms.get(from) ?? 0)) this.#terms.set(from, term);
  }

  /** The highest term seen from a replica, if it now reports a lower one; otherwise 0. */
  forgotten({ replica, term }: ReplicaTerm): number {
    const known = this.#terms.get(replica) ?? 0;
    return term < known ? known : 0;
  }
}
