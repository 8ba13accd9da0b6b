/**
 * Holds requests back while a user change is in flight in a shard's log.
 *
 * The leader authorizes a request before it enters the log, so a request that follows a change must
 * not be checked against the earlier users. Requests wait here from the proposal of a change until
 * it is applied. They also wait on a new leader whose log may contain such a change.
 *
 * @module
 */

import { COMMANDS } from "../../queue/mod.ts";
import { type Entry, EntryKind } from "../../../raft/mod.ts";
import type { RunningShard } from "../common/running_shard.ts";

/** The gate of one shard. Always open on a follower. */
export class AccessGate {
  readonly #shard: RunningShard;
  readonly #waiting: (() => void)[] = [];
  /** The number of changes proposed by this node that have no outcome yet. */
  #proposed = 0;
  /** No entry after this index changes users. */
  #lastChange: number;
  #isOpen = true;

  /** @param lastIndex The end of the recovered log, any entry of which may be a change. */
  constructor(shard: RunningShard, lastIndex: number) {
    this.#shard = shard;
    this.#lastChange = lastIndex;
  }

  /** Whether requests can be authorized now, and no earlier request is waiting. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  /**
   * Calls back, in call order, once requests can be authorized or this node loses leadership.
   * Synchronous if the gate is open. The callback must not throw.
   */
  whenOpen(callback: () => void): void {
    if (this.#isOpen) callback();
    else this.#waiting.push(callback);
  }

  /**
   * Call before proposing a command. For a user change, returns a function to call when the outcome
   * is known.
   */
  proposing(command: Uint8Array): (() => void) | undefined {
    if (!changesUsers(command)) return undefined;
    this.#proposed++;
    this.#isOpen = false;
    return () => {
      this.#proposed--;
    };
  }

  /**
   * Call when entries are appended. They replace any existing entries from their first index on.
   */
  appended(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    this.#lastChange = Math.min(this.#lastChange, entries[0]!.index - 1);
    for (const { index, kind, data } of entries) {
      if (changesUsers(data) && kind === EntryKind.command) this.#lastChange = index;
    }
  }

  /** Call when this node gains or loses leadership. */
  leadershipChanged(): void {
    this.#isOpen = false;
    this.check();
  }

  /**
   * Call after applying entries. Releases waiting requests until one of them changes users itself.
   */
  check(): void {
    while (!this.#isOpen && this.#isClear) {
      const callback = this.#waiting.shift();
      if (callback === undefined) this.#isOpen = true;
      else callback();
    }
  }

  get #isClear(): boolean {
    const { leading, hasBegunTerm, isClosed, machine } = this.#shard;
    if (!leading || isClosed) return true;
    // If the cluster has users, wait for all entries of earlier terms, because any of them may
    // determine the owner of a session, which authorization checks.
    const hasAll = hasBegunTerm || machine.access.isOpen;
    return hasAll && this.#proposed === 0 && machine.appliedIndex >= this.#lastChange;
  }
}

/** Reads only the first byte, because this runs for every command. */
function changesUsers(command: Uint8Array): boolean {
  const code = command[0];
  const { setUser, removeUser, copyUsers, restoreUsers } = COMMANDS;
  return code === setUser.code || code === removeUser.code || code === copyUsers.code ||
    code === restoreUsers.code;
}
