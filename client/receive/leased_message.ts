/**
 * A message that belongs to no consumer.
 *
 * @module
 */

import type { MessageMemory } from "../common/message_memory.ts";
import { ReceivedMessage } from "../consume/received_message.ts";
import { formatLeaseId, type LeasePlace } from "./lease_id.ts";

/** Where a leased message is, and how and until when it is leased. */
export type LeasedPlace =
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
  >
  & Pick<LeasePlace, "isShared">;

/**
 * A message that was received by `Queue.receive()`. Nobody else gets it until its lease ends. Whoever knows its
 * `leaseId` settles it, by `Queue.settle()` of any client of the cluster.
 */
export class LeasedMessage<Value = unknown> extends ReceivedMessage<Value> {
  /** The queue name. */
  readonly queue: string;
  /** The partition, from 0. */
  readonly partition: number;
  /** Its place in the partition. */
  readonly offset: number;
  /** By this, `Queue.settle()` knows the message and this delivery of it. */
  readonly leaseId: string;
  /** Which delivery of the message this is: 1 for the first. */
  readonly deliveryCount: number;
  /** When the lease ends unless it is extended, by the clock of the leader, in milliseconds since the epoch. */
  readonly leaseEndsAtMs: number;
  /** Term of the log entry that holds the message. */
  readonly term: number;
  /** Index of the log entry that holds the message. */
  readonly index: number;
  /** When the message was published, by the clock of the leader, in milliseconds since the epoch. */
  readonly publishedAtMs: number;

  /**
   * Leased messages are made by `Queue.receive()`.
   *
   * @ignore
   */
  constructor(
    partitionId: number,
    place: LeasedPlace,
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
    this.leaseId = formatLeaseId({ partitionId, offset, deliveryCount, isShared });
    this.leaseEndsAtMs = place.leaseEndsAtMs;
    this.term = place.term;
    this.index = place.index;
    this.publishedAtMs = place.publishedAtMs;
  }
}
