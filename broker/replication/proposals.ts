/**
 * Keeps the commands that this node has proposed until they are applied: those that are not in the log yet, and those
 * that are.
 *
 * @module
 */

import type { Reply } from "../../queue/mod.ts";
import type { NodeId, Raft } from "../../raft/mod.ts";
import { stampCommand } from "../../wire/mod.ts";
import { WAITING_BYTES_MAX } from "../common/config.ts";
import { nodeOf } from "../common/replica_id.ts";
import type { OutcomeCallback } from "../common/running_shard.ts";

interface Proposal {
  readonly command: Uint8Array;
  readonly done: OutcomeCallback | undefined;
}

interface Pending {
  readonly term: number;
  done: OutcomeCallback;
}

/** Bytes that are proposed in one go: as much as goes into one message to a follower. */
const PROPOSE_BYTES_MAX = 1 << 20;

const nobody: OutcomeCallback = () => {};

/** The proposals of one shard. */
export class Proposals {
  /** Not in the log yet: they wait for the next turn, or until more is committed. */
  #waiting: Proposal[] = [];
  #waitingBytes = 0;
  /** In the log and not applied, by index. */
  readonly #pending = new Map<number, Pending>();
  #isCongested = false;
  #roomWaiters: (() => void)[] = [];

  /** Whether none waits for the next turn. */
  get isEmpty(): boolean {
    return this.#waiting.length === 0;
  }

  /** Whether so much is uncommitted that Raft takes no more for the moment. */
  get isCongested(): boolean {
    return this.#isCongested;
  }

  /** Whether so much waits that more must be refused. */
  get isFull(): boolean {
    return this.#waitingBytes > WAITING_BYTES_MAX.proposals;
  }

  /** Resolves when Raft takes proposals again. */
  room(): Promise<void> {
    if (!this.#isCongested) return Promise.resolve();
    return new Promise((resolve) => this.#roomWaiters.push(resolve));
  }

  /** Lets those go on that wait for room, if there is some, or if it will not matter any more. */
  tellRoom(isClosing = false): void {
    if (this.#isCongested && !isClosing) return;
    for (const resolve of this.#roomWaiters.splice(0)) resolve();
  }

  add(command: Uint8Array, done: OutcomeCallback | undefined): void {
    this.#waiting.push({ command, done });
    this.#waitingBytes += command.length;
  }

  /** A new turn begins: Raft may take more. */
  beginTurn(): void {
    this.#isCongested = false;
  }

  /** Gives Raft all that waits, as far as it takes it, stamped with the time. */
  proposeTo(raft: Raft, nowMs: number): void {
    let next = 0;
    while (next < this.#waiting.length && !this.#isCongested) {
      const end = this.#endOfBatch(next);
      const batch = this.#waiting.slice(next, end);
      for (const { command } of batch) stampCommand(command, nowMs);
      const result = raft.propose(batch.map((proposal) => proposal.command));
      if (result.kind === "accepted") {
        this.#notePending(batch, result.firstIndex, result.term);
        next = end;
      } else if (result.reason === "overloaded") {
        // That passes: the proposals wait, and so do their senders.
        this.#isCongested = true;
      } else {
        const isMoving = result.reason === "transferring";
        this.#refuseWaiting(isMoving ? 0 : nodeOf(result.leader), next);
      }
    }
    if (next > 0) this.#waiting = this.#waiting.slice(next);
  }

  /** An entry was applied: tells its proposer, if that was this node. */
  applied(index: number, term: number, reply: Reply): void {
    const pending = this.#pending.get(index);
    if (pending === undefined) return;
    this.#pending.delete(index);
    const { done } = pending;
    // Former tables of the map still refer to `pending`, and would keep the client's frame: `docs/design/process.md`.
    pending.done = nobody;
    done(
      pending.term === term ? { kind: "applied", reply, index, term } : { kind: "leadershipLost" },
    );
  }

  /** This node leads no longer: nobody will hear what becomes of the proposals. */
  failAll(leader: NodeId): void {
    const pending = [...this.#pending.values()];
    this.#pending.clear();
    for (const { done } of pending) done({ kind: "leadershipLost" });
    this.#refuseWaiting(leader);
  }

  /** Where a batch ends that begins at proposal `start`: it has at least one. */
  #endOfBatch(start: number): number {
    let bytes = 0;
    let end = start;
    while (end < this.#waiting.length && bytes < PROPOSE_BYTES_MAX) {
      bytes += this.#waiting[end++]!.command.length;
    }
    return end;
  }

  #notePending(batch: readonly Proposal[], firstIndex: number, term: number): void {
    for (let i = 0; i < batch.length; i++) {
      const { command, done } = batch[i]!;
      this.#waitingBytes -= command.length;
      if (done !== undefined) this.#pending.set(firstIndex + i, { term, done });
    }
  }

  /** Refuses the proposals from `start` on, none of which is in the log. */
  #refuseWaiting(leader: NodeId, start = 0): void {
    const refused = this.#waiting.splice(start);
    for (const { command } of refused) this.#waitingBytes -= command.length;
    for (const { done } of refused) done?.({ kind: "notLeader", leader });
  }
}
