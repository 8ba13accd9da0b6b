/**
 * The messages that one settle command lists, and its encoding. Two senders share it: `Settler` for
 * the leases of a session, and `LeaseSettler` for sessionless leases.
 *
 * @module
 */

import {
  emptyBytes,
  encodeSettleAndPublish,
  type SettleCommand,
  SettleOperation,
  SettleStatus,
} from "../../lib/wire/mod.ts";
import { clientLimits } from "../common/options.ts";
import type { AckPublishGroup } from "./ack_publish_group.ts";

/** The holder of the leases, and their partition. Sessionless leases have session 0. */
export type SettleHead = Pick<SettleCommand, "sessionId" | "consumerId" | "partitionId">;

/** The optional fields of a command. All its messages share them. */
export type SettleFields = Pick<
  SettleCommand,
  "delayMs" | "leaseMs" | "reason" | "stack" | "blocksKey"
>;

/** No further ack joins a list whose results have this size. */
const RESULT_BYTES_SOFT = 256 * 1024;

/**
 * Whether repeating the operation returns the same status. A repeated nack, rejection or release
 * reports a lost lease instead, because the first one ended it.
 */
export function isIdempotent(operation: SettleOperation): boolean {
  return operation === SettleOperation.ack || operation === SettleOperation.extend;
}

/** Deliveries of one partition that are settled in the same way. */
export class SettleList {
  readonly offsets: number[] = [];
  /** Identifies the delivery of each message. Only that delivery is settled. */
  readonly deliveryCounts: number[] = [];
  /** For acks in a queue with job records: the result of each. Sparse. */
  #results: Uint8Array[] | undefined;
  #resultBytes = 0;

  constructor(
    readonly operation: SettleOperation,
    readonly options: SettleFields,
    /** For acks with `publish`: the messages to publish atomically with them. */
    readonly publishGroup?: AckPublishGroup,
  ) {}

  get count(): number {
    return this.offsets.length;
  }

  /** Whether further messages belong in another command. */
  get isFull(): boolean {
    return this.count >= clientLimits.settleCountSoft || this.#resultBytes >= RESULT_BYTES_SOFT;
  }

  /** The job result of each message; `undefined` if none has one. */
  get jobResults(): Uint8Array[] | undefined {
    const results = this.#results;
    return results && this.offsets.map((_, position) => results[position] ?? emptyBytes);
  }

  /** Adds a message, and returns its position. */
  add(offset: number, deliveryCount: number, result?: Uint8Array): number {
    if (result !== undefined) {
      (this.#results ??= [])[this.count] = result;
      this.#resultBytes += result.length;
    }
    this.deliveryCounts.push(deliveryCount);
    return this.offsets.push(offset) - 1;
  }

  /** The command for a list without a `publishGroup`. */
  command({ sessionId, consumerId, partitionId }: SettleHead): SettleCommand {
    const { operation, options, offsets, deliveryCounts, jobResults: results } = this;
    // V8 copies spread fields, and adds any that follow them, in native code.
    const command = {
      kind: "settle",
      operation,
      sessionId,
      consumerId,
      partitionId,
      offsets,
      deliveryCounts,
      ...options,
    } as const;
    return results === undefined ? command : { ...command, results };
  }

  /**
   * Encodes the command for a list with a `publishGroup`.
   *
   * @param answeredBelow See `SettleSequence`; 0 without a session.
   */
  encodeWithPublish(head: SettleHead, answeredBelow: number): Uint8Array {
    const { offsets, deliveryCounts, jobResults: results, publishGroup } = this;
    // The command requires ascending offsets. Reordering is safe, because all get the same status.
    const order = offsets.map((_, position) => position).sort((a, b) => offsets[a]! - offsets[b]!);
    const { targets, messages } = publishGroup!.join();
    return encodeSettleAndPublish({
      ...head,
      offsets: order.map((position) => offsets[position]!),
      deliveryCounts: order.map((position) => deliveryCounts[position]!),
      ...results && { results: order.map((position) => results[position]!) },
      sequence: publishGroup!.sequence,
      answeredBelow,
      targets,
    }, messages);
  }

  /**
   * The statuses to report for those of a response.
   *
   * @param isRepeat Whether an earlier attempt may have ended the leases. A lost lease then counts
   *   as success, unless the operation is idempotent.
   */
  statusesOf(statuses: Uint8Array, isRepeat: boolean): Uint8Array {
    if (!isRepeat || isIdempotent(this.operation)) return statuses;
    return statuses.map((status) => status === SettleStatus.leaseLost ? SettleStatus.ok : status);
  }
}
