/**
 * The Raft log: a single view over the entries in storage and the in-memory tail.
 *
 * Positions, from left to right:
 *
 * ```text
 * firstIndex-1   appliedIndex   handedOutIndex   commitIndex   lastIndex
 * (snapshot)     (machine)      (given to apply)
 * ```
 *
 * A snapshot that is received but not yet durable overrides storage: the log starts after it, and
 * nothing is handed out for applying.
 *
 * @module
 */

import { invariant } from "./invariant.ts";
import { LogTail } from "./log_tail.ts";
import type { Ready } from "./ready.ts";
import { type Entry, EntryKind, type LogStorage, type Snapshot } from "./types.ts";

const NO_ENTRIES: readonly Entry[] = [];

export class RaftLog {
  readonly #storage: LogStorage;
  readonly #tail: LogTail;
  #lastIndex: number;
  #lastTerm: number;
  #commitIndex: number;
  #handedOutIndex: number;
  #appliedIndex: number;
  /** A received snapshot that is not yet durable. */
  #snapshot: Snapshot | undefined;
  #snapshotWriting = false;
  /** Indexes of the membership changes above the applied index, ascending. */
  readonly #changeIndexes: number[];

  constructor(storage: LogStorage, commitIndex: number, appliedIndex: number) {
    const lastIndex = storage.lastIndex();
    const baseIndex = storage.firstIndex() - 1;
    this.#storage = storage;
    this.#tail = new LogTail(lastIndex);
    this.#lastIndex = lastIndex;
    const lastTerm = storage.term(lastIndex);
    invariant(
      lastTerm !== undefined,
      () => `storage must have the term of its last index ${lastIndex}`,
    );
    this.#lastTerm = lastTerm;
    invariant(
      appliedIndex >= baseIndex && appliedIndex <= lastIndex,
      () =>
        `the applied index must be within the log: ${appliedIndex} in ${baseIndex}..${lastIndex}`,
    );
    this.#changeIndexes = [...storage.changeIndexes(appliedIndex + 1)];
    // All changes but the last are committed: a leader applies each before it appends the next.
    const provenIndex = this.#changeIndexes.at(-2) ?? 0;
    this.#commitIndex = Math.max(commitIndex, baseIndex, appliedIndex, provenIndex);
    this.#appliedIndex = appliedIndex;
    this.#handedOutIndex = appliedIndex;
    invariant(
      this.#commitIndex <= lastIndex,
      () =>
        `the commit index must be within the log: commit ${this.#commitIndex}, last index ` +
        `${lastIndex}`,
    );
  }

  /** The first readable index. The snapshot covers earlier ones. */
  get firstIndex(): number {
    return this.#snapshot === undefined
      ? this.#storage.firstIndex()
      : this.#snapshot.metadata.index + 1;
  }

  get lastIndex(): number {
    return this.#lastIndex;
  }

  get lastTerm(): number {
    return this.#lastTerm;
  }

  get commitIndex(): number {
    return this.#commitIndex;
  }

  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  /** Everything up to here is on this node's disk. */
  get durableIndex(): number {
    return this.#tail.durableIndex;
  }

  /** Whether a received snapshot is not yet durable. */
  get hasPendingSnapshot(): boolean {
    return this.#snapshot !== undefined;
  }

  /** Whether any entries or a snapshot have not yet been handed out for writing. */
  get hasUnwritten(): boolean {
    return this.#tail.hasUnwritten || (this.#snapshot !== undefined && !this.#snapshotWriting);
  }

  /**
   * Whether a membership change is committed and not yet applied. A node in this state does not yet
   * know the configuration that it would campaign in.
   */
  get hasUnappliedChange(): boolean {
    const first = this.#changeIndexes[0];
    return first !== undefined && first <= this.#commitIndex;
  }

  term(index: number): number | undefined {
    if (index === this.#lastIndex) return this.#lastTerm;
    if (index > this.#lastIndex) return undefined;
    if (index >= this.#tail.firstIndex) return this.#tail.at(index).term;
    if (this.#snapshot !== undefined) {
      const { metadata } = this.#snapshot;
      return index === metadata.index ? metadata.term : undefined;
    }
    return this.#storage.term(index);
  }

  /**
   * Whether the entry at `index` has this term. If so, all earlier entries match the other log too.
   */
  matches(index: number, term: number): boolean {
    return this.term(index) === term;
  }

  /**
   * Whether another log that has an entry with this index and term must conflict with the committed
   * part of this log. Relies on terms never decreasing along a log.
   */
  contradictsCommitted(index: number, term: number): boolean {
    if (index > this.#commitIndex) return term < this.term(this.#commitIndex)!;
    const own = this.term(index);
    return own === undefined ? term > this.term(this.firstIndex - 1)! : own !== term;
  }

  /**
   * Whether a log with this last entry is at least as up to date as this one (Raft paper, section
   * 5.4.1).
   */
  isUpToDate(lastIndex: number, lastTerm: number): boolean {
    return lastTerm > this.#lastTerm ||
      (lastTerm === this.#lastTerm && lastIndex >= this.#lastIndex);
  }

  /**
   * Finds the last position where a log with `term` at `index` may match this one: the last entry
   * at or before `index` whose term is at most `term`. Terms never decrease along a log, so this is
   * a binary search. The returned term is 0 if it is no longer known.
   */
  lastAgreeing(index: number, term: number): { index: number; term: number } {
    const base = this.firstIndex - 1;
    const high = Math.min(index, this.#lastIndex);
    if (high < base) return { index: high, term: 0 };
    // Loop invariant: the logs may match up to `low`, and cannot match above `top`.
    let low = base;
    let top = high;
    while (low < top) {
      const middle = low + Math.ceil((top - low) / 2);
      if (this.term(middle)! <= term) low = middle;
      else top = middle - 1;
    }
    const found = this.term(low)!;
    return found <= term ? { index: low, term: found } : { index: low - 1, term: 0 };
  }

  /** Appends one or more entries after the last index, as a leader does. */
  append(entries: readonly Entry[]): void {
    this.#tail.append(entries);
    this.#grown(entries, 0);
  }

  /**
   * Appends a leader's entries if the logs match at `previousIndex` (Raft paper, figure 2,
   * AppendEntries, steps 2 to 4). Returns the last index now known to match, or `undefined` on a
   * mismatch.
   */
  tryAppend(
    previousIndex: number,
    previousTerm: number,
    entries: readonly Entry[],
  ): number | undefined {
    if (!this.matches(previousIndex, previousTerm)) return undefined;
    const lastIndex = previousIndex + entries.length;
    let known = 0;
    if (previousIndex < this.#lastIndex) {
      while (known < entries.length) {
        const entry = entries[known]!;
        if (!this.matches(entry.index, entry.term)) break;
        known++;
      }
    }
    if (known === entries.length) return lastIndex;
    const conflict = entries[known]!.index;
    invariant(
      conflict > this.#commitIndex,
      () =>
        `a committed entry must not be replaced: commit ${this.#commitIndex}, conflict at ` +
        `${conflict}`,
    );
    while ((this.#changeIndexes.at(-1) ?? 0) >= conflict) this.#changeIndexes.pop();
    this.#tail.append(known === 0 ? entries : entries.slice(known));
    this.#grown(entries, known);
    return lastIndex;
  }

  #grown(entries: readonly Entry[], from: number): void {
    for (let i = from; i < entries.length; i++) {
      const entry = entries[i]!;
      if (entry.kind === EntryKind.configChange) this.#changeIndexes.push(entry.index);
    }
    const last = entries[entries.length - 1]!;
    this.#lastIndex = last.index;
    this.#lastTerm = last.term;
  }

  /** Advances the commit index, which never decreases. Returns whether it changed. */
  commitTo(index: number): boolean {
    if (index <= this.#commitIndex) return false;
    invariant(
      index <= this.#lastIndex,
      () =>
        `the commit index must be within the log (this node may have lost acknowledged entries): ` +
        `commit ${index}, last index ${this.#lastIndex}`,
    );
    this.#commitIndex = index;
    return true;
  }

  /**
   * Entries `low <= index < high`, at least one if there is any, then as many as fit into
   * `bytesMax` of data. One call reads from storage or from memory, never from both.
   */
  slice(low: number, high: number, bytesMax: number): readonly Entry[] {
    if (low >= high) return NO_ENTRIES;
    const tailFirst = this.#tail.firstIndex;
    if (low >= tailFirst) return this.#tail.slice(low, high, bytesMax);
    return this.#storage.entries(low, Math.min(high, tailFirst), bytesMax);
  }

  /** Whether committed entries wait to be handed out. */
  get hasCommitted(): boolean {
    return this.#snapshot === undefined && this.#handedOutIndex < this.#commitIndex;
  }

  /**
   * Hands out the next committed entries for applying, each once, even if they are not yet durable
   * locally.
   */
  takeCommitted(bytesMax: number): readonly Entry[] {
    if (!this.hasCommitted) return NO_ENTRIES;
    const low = this.#handedOutIndex + 1;
    const entries = this.slice(low, this.#commitIndex + 1, bytesMax);
    if (entries.length > 0) {
      invariant(entries[0]!.index === low, () => `entries must be handed out in order from ${low}`);
      this.#handedOutIndex += entries.length;
      this.#tail.release(this.#handedOutIndex);
    }
    return entries;
  }

  /** Records that entries are applied up to an index. */
  appliedTo(index: number): void {
    invariant(
      index <= this.#handedOutIndex,
      () =>
        `only entries that were handed out may be applied: index ${index}, limit ` +
        `${this.#handedOutIndex}`,
    );
    if (index <= this.#appliedIndex) return;
    this.#appliedIndex = index;
    while (this.#changeIndexes.length > 0 && this.#changeIndexes[0]! <= index) {
      this.#changeIndexes.shift();
    }
  }

  /** Replaces the whole log by a snapshot. */
  restore(snapshot: Snapshot): void {
    const { index, term } = snapshot.metadata;
    invariant(index > this.#commitIndex, "a snapshot must be ahead of the commit index");
    this.#snapshot = snapshot;
    this.#snapshotWriting = false;
    this.#tail.restart(index);
    this.#changeIndexes.length = 0;
    this.#lastIndex = index;
    this.#lastTerm = term;
    this.#commitIndex = index;
  }

  /** Hands out the entries and the snapshot that have not been handed out for writing yet. */
  takeBatch(): { entries: Entry[]; snapshot: Snapshot | undefined } {
    const snapshot = this.#snapshotWriting ? undefined : this.#snapshot;
    this.#snapshotWriting = this.#snapshot !== undefined;
    return { entries: this.#tail.takeBatch(snapshot?.metadata.index ?? 0), snapshot };
  }

  /**
   * Marks the oldest batch as durable. Returns whether the log now starts at that batch's snapshot.
   */
  batchDurable({ entries, snapshot }: Pick<Ready, "entries" | "snapshot">): boolean {
    if (entries.length > 0 || snapshot !== undefined) this.#tail.batchDurable();
    const restored = snapshot !== undefined && snapshot === this.#snapshot;
    if (restored) {
      this.#snapshot = undefined;
      this.#snapshotWriting = false;
      this.#appliedIndex = snapshot.metadata.index;
      this.#handedOutIndex = snapshot.metadata.index;
    }
    this.#tail.release(this.#handedOutIndex);
    return restored;
  }
}
