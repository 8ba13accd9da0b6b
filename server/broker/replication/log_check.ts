/**
 * Detects two logs that have different entries with the same index and term.
 *
 * Raft compares only indexes and terms. After a rollback, a term can be used twice: by a second
 * leader, or by a leader that was resumed from a memory snapshot. Until a follower has acknowledged
 * an append, its leader therefore adds a checksum of the preceding entry. The follower also
 * compares entries that it receives again. Steady replication does neither.
 *
 * @module
 */

import type { AppendRequest, AppendResponse, Entry } from "../../../raft/mod.ts";
import { crc32c, type ShardStore } from "../../../storage/mod.ts";
import type { ReplicaId } from "../common/replica_id.ts";

interface Log {
  readonly store: ShardStore;
  /** Returns `undefined` while the entry awaits repair. */
  intactEntry(index: number): Entry | undefined;
}

export class LogCheck {
  readonly #shard: Log;
  /** By follower: the term in which it last acknowledged an append on the current connection. */
  readonly #checked = new Map<ReplicaId, number>();
  /** The leader that this follower has last heard from. */
  #leader = { replica: 0, term: 0, isSource: false };

  constructor(shard: Log) {
    this.#shard = shard;
  }

  /** The checksum to send with an append; 0 for none. */
  checksumFor({ to, term, previousIndex, previousTerm }: AppendRequest): number {
    return this.#checked.get(to) === term ? 0 : this.#checksumAt(previousIndex, previousTerm);
  }

  acknowledged({ from, term, rejected, index }: AppendResponse): void {
    if (!rejected && index > 0) this.#checked.set(from, term);
  }

  /** Call when a follower's connection breaks, because it may return with another disk. */
  forget(follower: ReplicaId): void {
    this.#checked.delete(follower);
  }

  /** Call before an append is applied to the log. */
  receiving({ from, term }: AppendRequest): void {
    const known = this.#leader;
    if (term < known.term || term === known.term && from === known.replica) return;
    const { store } = this.#shard;
    this.#leader = { replica: from, term, isSource: store.term(store.lastIndex())! < term };
  }

  /** The leader that has sent all of this log's entries of a term; 0 if that is not known. */
  sourceOf(term: number): ReplicaId {
    const { replica, term: known, isSource } = this.#leader;
    return isSource && known === term ? replica : 0;
  }

  /** An index at which an append has another entry of the same term than this log; 0 if none. */
  conflictIn({ previousIndex, previousTerm, entries }: AppendRequest, checksum: number): number {
    if (this.#differs(previousIndex, previousTerm, checksum)) return previousIndex;
    const { store } = this.#shard;
    if (previousIndex >= store.lastIndex()) return 0;
    const shared = entries.findLast(({ index, term }) => store.term(index) === term);
    const differs = shared && this.#differs(shared.index, shared.term, crc32c(shared.data));
    return differs ? shared.index : 0;
  }

  #differs(index: number, term: number, checksum: number): boolean {
    if (checksum === 0) return false;
    const own = this.#checksumAt(index, term);
    return own !== 0 && own !== checksum;
  }

  /** Returns 0 if the log lacks the entry, or the entry is empty or corrupt. */
  #checksumAt(index: number, term: number): number {
    const { store } = this.#shard;
    if (index < store.firstIndex() || store.term(index) !== term) return 0;
    const entry = this.#shard.intactEntry(index);
    return entry === undefined ? 0 : crc32c(entry.data);
  }
}
