/**
 * Tracks this node's proposals until they are applied, both before and after they enter the log.
 *
 * @module
 */

import type { Reply } from "../../queue/mod.ts";
import type { NodeId, Raft } from "../../../raft/mod.ts";
import { stampCommand } from "../../../lib/wire/mod.ts";
import { DEFAULT_LIMITS } from "../common/config.ts";
import { nodeOf } from "../common/replica_id.ts";
import type { OutcomeCallback } from "../common/running_shard.ts";
import { isGroupable, SettleGroup } from "./settle_group.ts";

interface Proposal {
  command: Uint8Array;
  done: OutcomeCallback | undefined;
  /** The position in the log; 0 until Raft accepts the proposal. */
  index: number;
  term: number;
  /** The next pending proposal. */
  next: Proposal | undefined;
}

/** The size of a proposal batch: one message to a follower. */
const PROPOSE_BYTES_MAX = 1 << 20;

const NO_COMMAND = new Uint8Array(0);
const LEADERSHIP_LOST = { kind: "leadershipLost" } as const;

/** The proposals of one shard. */
export class Proposals {
  /** Not in the log yet: they wait for the next turn, or until more is committed. */
  #waiting: Proposal[] = [];
  #waitingBytes = 0;
  /** The newest proposals, while they are all settles. They follow those in `#waiting`. */
  #settles: SettleGroup | undefined;
  /** In the log and not applied: a linked list in log order. */
  #firstPending: Proposal | undefined;
  #lastPending: Proposal | undefined;
  #isCongested = false;
  #capacityWaiters: (() => void)[] = [];
  /** The responses to commands that the quarantine or the disk's floor keeps out of the log. */
  readonly rejections: (() => void)[] = [];

  /** @param bytesMax The size at which the backlog is full. */
  constructor(readonly bytesMax: number = DEFAULT_LIMITS.proposalBytesMax) {}

  /** Whether no proposal is waiting to enter the log. */
  get isEmpty(): boolean {
    return this.#waiting.length === 0 && this.#settles === undefined;
  }

  /** The number of proposals that are waiting to enter the log. */
  get count(): number {
    return this.#waiting.length + (this.#settles?.count ?? 0);
  }

  /** Their total size. */
  get bytes(): number {
    return this.#waitingBytes + (this.#settles?.bytes ?? 0);
  }

  /** Whether Raft is rejecting proposals because too much is uncommitted. */
  get isCongested(): boolean {
    return this.#isCongested;
  }

  /** Whether the backlog is so large that new proposals must be rejected. */
  get isFull(): boolean {
    return this.#waitingBytes > this.bytesMax;
  }

  /** Resolves when Raft accepts proposals again. */
  whenUncongested(): Promise<void> {
    if (!this.#isCongested) return Promise.resolve();
    return new Promise((resolve) => this.#capacityWaiters.push(resolve));
  }

  /**
   * Resolves the `whenUncongested()` promises, if the congestion has cleared or the shard is
   * closing.
   */
  notifyUncongested(isClosing = false): void {
    if (this.#capacityWaiters.length === 0 || this.#isCongested && !isClosing) return;
    for (const resolve of this.#capacityWaiters.splice(0)) resolve();
  }

  /** @param canGroup Whether a settle may share a log entry with others. */
  add(command: Uint8Array, done: OutcomeCallback | undefined, canGroup = false): void {
    if (canGroup && isGroupable(command)) {
      (this.#settles ??= new SettleGroup()).add(command, done);
      if (this.#settles.isFull) this.#finishSettles();
      return;
    }
    this.#finishSettles();
    this.#enqueue(command, done);
  }

  /** Clears the congestion flag, so that this turn tries Raft again. */
  beginTurn(): void {
    this.#isCongested = false;
  }

  /** Timestamps the waiting commands, and proposes as many as Raft accepts. */
  proposeTo(raft: Raft, nowMs: number): void {
    this.#finishSettles();
    let next = 0;
    while (next < this.#waiting.length && !this.#isCongested) {
      const end = this.#endOfBatch(next);
      const batch = this.#waiting.slice(next, end);
      for (const { command } of batch) stampCommand(command, nowMs);
      const result = raft.propose(batch.map((proposal) => proposal.command));
      if (result.kind === "accepted") {
        this.#recordPending(batch, result.firstIndex, result.term);
        next = end;
      } else if (result.reason === "overloaded") {
        // This is transient, so keep the proposals and apply backpressure.
        this.#isCongested = true;
      } else {
        const isMoving = result.reason === "transferring";
        this.#rejectWaiting(isMoving ? 0 : nodeOf(result.leader), next);
      }
    }
    if (next > 0) this.#waiting = this.#waiting.slice(next);
  }

  /** Notifies the proposer of an applied entry, if this node proposed it. */
  applied(index: number, term: number, reply: Reply): void {
    while (this.#firstPending !== undefined && this.#firstPending.index <= index) {
      const isApplied = this.#firstPending.index === index && this.#firstPending.term === term;
      this.#takePending()(isApplied ? { kind: "applied", reply, index, term } : LEADERSHIP_LOST);
    }
  }

  /** Fails all proposals, after a loss of leadership. */
  failAll(leader: NodeId): void {
    while (this.#firstPending !== undefined) this.#takePending()(LEADERSHIP_LOST);
    this.#rejectWaiting(leader);
    this.sendRejections();
  }

  /** Called once per tick, so that a reconciler that retries at once cannot spin. */
  sendRejections(): void {
    if (this.rejections.length > 0) { for (const send of this.rejections.splice(0)) send(); }
  }

  #enqueue(command: Uint8Array, done: OutcomeCallback | undefined): void {
    this.#waiting.push({ command, done, index: 0, term: 0, next: undefined });
    this.#waitingBytes += command.length;
  }

  #finishSettles(): void {
    if (this.#settles === undefined) return;
    const { command, done } = this.#settles.finish();
    this.#settles = undefined;
    this.#enqueue(command, done);
  }

  /** Removes the oldest pending proposal, and returns its callback. */
  #takePending(): OutcomeCallback {
    const first = this.#firstPending!;
    this.#firstPending = first.next;
    if (first.next === undefined) this.#lastPending = undefined;
    const done = first.done!;
    // A dead proposal in old space would otherwise retain its frame and all later proposals
    // (`docs/internals/design/process.md`).
    first.command = NO_COMMAND;
    first.done = first.next = undefined;
    return done;
  }

  /** The end of the batch that begins at `start`. A batch has at least one proposal. */
  #endOfBatch(start: number): number {
    let bytes = 0;
    let end = start;
    while (end < this.#waiting.length && bytes < PROPOSE_BYTES_MAX) {
      bytes += this.#waiting[end++]!.command.length;
    }
    return end;
  }

  #recordPending(batch: readonly Proposal[], firstIndex: number, term: number): void {
    for (let i = 0; i < batch.length; i++) {
      const proposal = batch[i]!;
      this.#waitingBytes -= proposal.command.length;
      if (proposal.done === undefined) continue;
      proposal.index = firstIndex + i;
      proposal.term = term;
      if (this.#lastPending === undefined) this.#firstPending = proposal;
      else this.#lastPending.next = proposal;
      this.#lastPending = proposal;
    }
  }

  /** Rejects the proposals from `start` on, none of which is in the log. */
  #rejectWaiting(leader: NodeId, start = 0): void {
    this.#finishSettles();
    const rejected = this.#waiting.splice(start);
    for (const { command } of rejected) this.#waitingBytes -= command.length;
    for (const { done } of rejected) done?.({ kind: "notLeader", leader });
  }
}
