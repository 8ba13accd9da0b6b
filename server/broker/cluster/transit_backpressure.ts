/**
 * Makes the publishers of a queue wait when the messages that leave it have used up their target's
 * share of the outbox. As with memory, the leader decides, outside the state machine.
 * It also records whose transfers a partition rejects, so that its status can count them.
 *
 * @module
 */

import type { Verdict } from "../../../format/resources.ts";
import type { PartitionIdentity } from "../../queue/mod.ts";
import { deadLetterTargetOf } from "../../../format/rules/dead_letter_route.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { decodeSettleAndPublish } from "../../../lib/wire/mod.ts";
import type { RunningShard } from "../common/running_shard.ts";

/** The part of a queue's limit that publishers leave to a cycle of acks. */
const RESERVE_FRACTION = 1 / 10;

/** Several times the longest pause between two attempts of a transfer. */
const REJECTION_TTL_MS = 10_000;

type Blocked = Omit<Verdict, "resource" | "owner">;

export class TransitBackpressure {
  readonly #shard: Pick<RunningShard, "machine">;
  /** By partition: a congested queue to which its acks publish. */
  readonly #congested = new Map<number, string>();
  /**
   * By partition, oldest first: the shards whose transfers it has rejected, and when it last did.
   */
  readonly #rejected = new Map<number, { readonly shards: Set<number>; readonly atMs: number }>();
  readonly #clock: Clock;

  constructor(shard: Pick<RunningShard, "machine">, clock: Clock) {
    this.#shard = shard;
    this.#clock = clock;
  }

  /** Records that a partition has not stored a transfer. */
  noteRejected(partitionId: number, sourceShard: number): void {
    this.#expireRejections();
    const shards = this.#rejected.get(partitionId)?.shards ?? new Set();
    this.#rejected.delete(partitionId);
    const atMs = this.#clock.monotonic();
    this.#rejected.set(partitionId, { shards: shards.add(sourceShard), atMs });
  }

  /** The shards in which messages may be waiting for these partitions. */
  waitingShards(partitionIds: readonly number[]): number[] {
    if (this.#rejected.size === 0) return [];
    this.#expireRejections();
    return [...new Set(partitionIds.flatMap((id) => [...this.#rejected.get(id)?.shards ?? []]))];
  }

  /** Records the targets of an ack that has been applied or rejected. */
  noteAck(payload: Uint8Array): void {
    const { outbox } = this.#shard.machine;
    if (!outbox.mayBeCongested) return this.#forget();
    const { partitionId, targets } = decodeSettleAndPublish(payload);
    const queues = new Set(targets.map(({ queue }) => queue));
    const congested = queues.values().find((queue) => outbox.isCongested(queue));
    if (congested !== undefined) this.#congested.set(partitionId, congested);
  }

  /** Why a partition must reject messages, if it must. */
  rejection(
    partitionId: number,
    count: number,
    bytes: number,
    leavesReserve: boolean,
  ): Blocked | undefined {
    if (!this.#shard.machine.outbox.mayBeCongested) return undefined;
    return this.#overflowRejection(partitionId, count, bytes) ??
      (leavesReserve ? this.#reserveRejection(partitionId, count, bytes) : undefined);
  }

  /** Overflowing messages cannot be parked, so the messages that displace them wait instead. */
  #overflowRejection(partitionId: number, count: number, bytes: number): Blocked | undefined {
    const { machine } = this.#shard;
    const identity = machine.identity(partitionId);
    if (!identity?.settings.deadLetterOverflow) return undefined;
    const target = deadLetterTargetOf(identity.queueName, identity.settings);
    const partition = machine.outbox.isSaturated(target) && machine.partition(partitionId);
    if (!partition || partition.fits(count, bytes)) return undefined;
    // An empty queue takes a message of any size, so consumers can always unblock a cycle.
    const { ready, leased, delayed } = partition.stats();
    if (count === 1 && ready + leased + delayed === 0) return undefined;
    return this.#blocked(identity, target, "dead letters");
  }

  /**
   * If publishers took all the capacity that acks free, a cycle of acks would end with its queues
   * full and its shares used up, and stop.
   */
  #reserveRejection(partitionId: number, count: number, bytes: number): Blocked | undefined {
    const target = this.#congested.get(partitionId);
    if (target === undefined) return undefined;
    const { machine } = this.#shard;
    const partition = machine.partition(partitionId);
    if (partition === undefined || !machine.outbox.isCongested(target)) {
      return void this.#congested.delete(partitionId);
    }
    if (partition.identity.settings.overflow !== "reject") return undefined;
    const { ready, leased, delayed, bytesHeld = 0 } = partition.stats();
    const reserveOf = (used: number) => Math.floor(used * RESERVE_FRACTION) + 1;
    const fits = partition.fits(
      count + reserveOf(ready + leased + delayed),
      bytes + reserveOf(bytesHeld),
    );
    return fits ? undefined : this.#blocked(partition.identity, target, "messages of its acks");
  }

  #expireRejections(): void {
    for (const [id, { atMs }] of this.#rejected) {
      if (this.#clock.monotonic() - atMs < REJECTION_TTL_MS) return;
      this.#rejected.delete(id);
    }
  }

  #forget(): void {
    if (this.#congested.size > 0) this.#congested.clear();
  }

  /** It omits the target, which the publisher may have no permission to see. */
  #blocked({ queueName }: PartitionIdentity, target: string, what: string): Blocked {
    const lanes = this.#shard.machine.outbox.lanesTo(target);
    const used = lanes.reduce((sum, { transfers }) => sum + transfers.size, 0);
    const problem = `Queue "${queueName}" is full: too many ${what} wait for a full or slow queue`;
    const fix = `Consume or purge the queues that flowmq explain ${queueName} names`;
    return { used, limit: used, problem, fix };
  }
}
