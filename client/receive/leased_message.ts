/**
 * A message with a sessionless lease.
 *
 * @module
 */

import type { MessageMemory } from "../common/message_memory.ts";
import { ReceivedMessage } from "../consume/received_message.ts";
import { formatLeaseId, type LeaseIdParts } from "./lease_id.ts";

/** The position and lease of a received message. */
export type LeasedMessageFields =
  & Pick<
    LeasedMessage,
    | "queue"
    | "partition"
    | "offset"
    | "deliveryCount"
    | "term"
    | "index"
    | "publishedAtMs"
    | "leaseEndsAtMs"
    | "isLastAttempt"
    | "failures"
  >
  & Pick<LeaseIdParts, "isShared">;

/**
 * A message from `Queue.receive()`. It is not redelivered until its lease ends. Any client that has
 * its `leaseId` and permission to consume from the queue can settle it with `Queue.settle()`.
 */
export class LeasedMessage<Value = unknown> extends ReceivedMessage<Value> {
  /** The queue name. */
  readonly queue: string;
  /** The partition, from 0. */
  readonly partition: number;
  /** The offset in the partition. */
  readonly offset: number;
  /** Identifies this delivery to `Queue.settle()`, like a receipt handle in SQS. */
  readonly leaseId: string;
  /** The delivery attempt, starting at 1. */
  readonly deliveryCount: number;
  /**
   * Whether the message is dead-lettered if this attempt fails. Releases do not count as attempts.
   * Always `false` if the queue has no `maxDeliveries`.
   */
  readonly isLastAttempt: boolean;
  /**
   * The number of failed attempts before this one. Unlike `deliveryCount`, it excludes releases.
   */
  readonly failures: number;
  /**
   * When the lease expires unless extended, on the leader's clock, in milliseconds since the epoch.
   */
  readonly leaseEndsAtMs: number;
  /** The Raft term of the log entry that holds the message. */
  readonly term: number;
  /** The index of the log entry that holds the message. */
  readonly index: number;
  /** The publish time on the leader's clock, in milliseconds since the epoch. */
  readonly publishedAtMs: number;

  /**
   * `Queue.receive()` creates leased messages.
   *
   * @ignore
   */
  constructor(
    partitionId: number,
    place: LeasedMessageFields,
    memory: MessageMemory,
    start: number,
    end: number,
  ) {
    super(memory, start, end);
    const { offset, deliveryCount, isShared } = place;
    this.queue = place.queue;
    this.partition = place.partition;
    this.offset = offset;
    this.deliveryCount = deliveryCount;
    this.isLastAttempt = place.isLastAttempt;
    this.failures = place.failures;
    this.leaseId = formatLeaseId({ partitionId, offset, deliveryCount, isShared });
    this.leaseEndsAtMs = place.leaseEndsAtMs;
    this.term = place.term;
    this.index = place.index;
    this.publishedAtMs = place.publishedAtMs;
  }
}
