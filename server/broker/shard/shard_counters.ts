/**
 * Counts events of one shard that leave no trace in its state machine. The counts start at 0 in
 * every process.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import type { ErrorName } from "../../../lib/wire/mod.ts";
import { type LatencyCounts, LatencyHistogram } from "../common/latency_histogram.ts";

/**
 * The errors that count as a rejected publish. Others, such as `notLeader` and `sequenceGap`, are
 * steps of the protocol that a client handles without the application noticing.
 */
const REJECTION_REASONS = [
  "queueFull",
  "diskFull",
  "memoryFull",
  "overloaded",
  "messageTooLarge",
  "permissionDenied",
] as const satisfies readonly (ErrorName | "memoryFull")[];

export type RejectionReason = typeof REJECTION_REASONS[number];

/** A copy of the counters, as plain data that can pass between threads. */
export interface ShardCounts {
  readonly publishLatency: LatencyCounts;
  /**
   * Rejected publish requests. Every reason is present, so that its first rejection shows as an
   * increase.
   */
  readonly rejections: ReadonlyMap<RejectionReason, number>;
  readonly leaderChanges: number;
}

/** The counters of one shard on this node. */
export class ShardCounters {
  /** From the arrival of a publish request at the leader to its confirmation. */
  readonly publishLatency: LatencyHistogram = new LatencyHistogram();
  readonly #rejections = new Map(REJECTION_REASONS.map((reason) => [reason, 0]));
  #leaderChanges = 0;
  #lastLeader: NodeId = 0;

  publishRejected(error: ErrorName | "memoryFull"): void {
    const reason = REJECTION_REASONS.find((one) => one === error);
    if (reason !== undefined) this.#rejections.set(reason, this.#rejections.get(reason)! + 1);
  }

  /**
   * Records a change of the known leader (0 for none). The first leader after a start is not
   * counted, nor is the return of the same leader.
   */
  leaderIs(leader: NodeId): void {
    if (leader === 0) return;
    if (this.#lastLeader !== 0 && leader !== this.#lastLeader) this.#leaderChanges++;
    this.#lastLeader = leader;
  }

  get report(): ShardCounts {
    return {
      publishLatency: this.publishLatency.report,
      rejections: new Map(this.#rejections),
      leaderChanges: this.#leaderChanges,
    };
  }
}
