/**
 * Copies messages from their log entries directly into frames, each with its checkpoint.
 *
 * @module
 */

import type { Checkpoints } from "../../queue/features/checkpoints.ts";
import {
  commandTimestampMs,
  type DeliverBuilder,
  movedPublishTime,
  withCheckpoint,
} from "../../../lib/wire/mod.ts";
import { MessageReader } from "../common/message_reader.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { TimeShare } from "../common/slices.ts";

/** Nothing else may read the log while a copier is in use: see `MessageReader`. */
export class MessageCopier {
  readonly #shard: RunningShard;
  readonly #reader: MessageReader;
  readonly #checkpoints: Pick<Checkpoints, "get"> | undefined;
  /** The index of the last message's entry. */
  #index = 0;
  #publishedAtMs = 0;
  /** The message that `sizeOf()` has read, so that `add()` need not read it again. */
  #next: { offset: number; data: Uint8Array } | undefined;
  /** Whether the entry's messages moved here from another shard, each with its own publish time. */
  #hasMoved = false;

  constructor(shard: RunningShard, partitionId: number, time?: TimeShare) {
    this.#shard = shard;
    this.#reader = new MessageReader(shard.store, time);
    this.#checkpoints = shard.machine.checkpointsOf(partitionId);
  }

  /** See {@linkcode MessageReader.pauseBefore}. */
  pauseBefore(index: number): Promise<void> | undefined {
    return this.#reader.pauseBefore(index);
  }

  /** The size of the message at a position of an entry. */
  sizeOf(offset: number, index: number, position: number): number {
    this.#next = { offset, data: this.#read(offset, index, position) };
    const { start, end } = this.#reader.bounds;
    return end - start;
  }

  /**
   * Adds the message at a position of an entry to a frame, unless that would then exceed
   * `bytesMax`.
   */
  add(
    frame: DeliverBuilder,
    offset: number,
    deliveryCount: number,
    index: number,
    position: number,
    bytesMax = Infinity,
  ): boolean {
    const next = this.#next;
    this.#next = undefined;
    const data = next?.offset === offset ? next.data : this.#read(offset, index, position);
    const { term, bounds: { start, end } } = this.#reader;
    if (frame.byteLength + end - start > bytesMax) return false;
    frame.add(offset, deliveryCount, term, index, this.#publishedAtMs, data, start, end);
    return true;
  }

  /**
   * Adds only the head of the message that `sizeOf()` has read, and returns its record as a view of
   * the log. Returns `undefined`, and adds nothing, if the message must be copied.
   */
  addHead(frame: DeliverBuilder, deliveryCount: number): Uint8Array | undefined {
    const { offset, data } = this.#next!;
    const { term, bounds: { start, end } } = this.#reader;
    // A view keeps its whole buffer in memory, but a send buffer is charged only for the view.
    const isMostOfBuffer = 2 * (end - start) > data.buffer.byteLength;
    const record = isMostOfBuffer && !this.#checkpoints?.get(offset) && this.#reader.keep();
    if (!record) return undefined;
    frame.add(offset, deliveryCount, term, this.#index, this.#publishedAtMs, record, 0, 0);
    return record;
  }

  /**
   * Returns bytes that have the message within the reader's `bounds`, and sets its publish time.
   */
  #read(offset: number, index: number, position: number): Uint8Array {
    const saved = this.#checkpoints?.get(offset);
    const checkpoint = saved && this.#reader.checkpoint(saved.entryIndex);
    const data = this.#reader.read(index, position);
    if (this.#index !== index) {
      this.#index = index;
      this.#hasMoved = movedPublishTime(data, position) !== undefined;
      this.#publishedAtMs = this.#shard.dateOf(commandTimestampMs(data));
    }
    if (this.#hasMoved) this.#publishedAtMs = movedPublishTime(data, position)!;
    if (checkpoint === undefined) return data;
    const { bounds } = this.#reader;
    const record = withCheckpoint(data.subarray(bounds.start, bounds.end), checkpoint);
    [bounds.start, bounds.end] = [0, record.length];
    return record;
  }
}
