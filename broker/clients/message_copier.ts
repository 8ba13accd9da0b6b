/**
 * Copies messages from their log entries directly into frames.
 *
 * @module
 */

import { commandTimestampMs, type DeliverBuilder, movedPublishTime } from "../../wire/mod.ts";
import { MessageReader } from "../common/message_reader.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { TimeShare } from "../common/slices.ts";

/** Nothing else may read the log while a copier is in use: see `MessageReader`. */
export class MessageCopier {
  readonly #shard: RunningShard;
  readonly #reader: MessageReader;
  /** The index of the last message's entry. */
  #index = 0;
  #publishedAtMs = 0;
  /** The message that `sizeOf()` has read, so that `add()` need not read it again. */
  #next: { index: number; position: number; data: Uint8Array } | undefined;
  /** Whether the entry's messages moved here from another shard, each with its own publish time. */
  #hasMoved = false;

  constructor(shard: RunningShard, time?: TimeShare) {
    this.#shard = shard;
    this.#reader = new MessageReader(shard.store, time);
  }

  /** See {@linkcode MessageReader.pauseBefore}. */
  pauseBefore(index: number): Promise<void> | undefined {
    return this.#reader.pauseBefore(index);
  }

  /** The stored size of the message at a position of an entry. */
  sizeOf(index: number, position: number): number {
    this.#next = { index, position, data: this.#reader.read(index, position) };
    const { start, end } = this.#reader.bounds;
    return end - start;
  }

  /** Adds the message at a position of an entry to a frame, unless that would then exceed `bytesMax`. */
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
    const data = next?.index === index && next.position === position
      ? next.data
      : this.#reader.read(index, position);
    if (this.#index !== index) {
      this.#index = index;
      this.#hasMoved = movedPublishTime(data, position) !== undefined;
      this.#publishedAtMs = this.#shard.dateOf(commandTimestampMs(data));
    }
    if (this.#hasMoved) this.#publishedAtMs = movedPublishTime(data, position)!;
    const { term, bounds: { start, end } } = this.#reader;
    if (frame.byteLength + end - start > bytesMax) return false;
    frame.add(offset, deliveryCount, term, index, this.#publishedAtMs, data, start, end);
    return true;
  }
}
