/**
 * Reads single messages from the log. If they are out of log order, it reads only the parts of
 * their entries that it needs (`storage/segments/page_checksums.ts`).
 *
 * The limits on bytes sent do not bound this work: a message of a few bytes can cost a read of
 * megabytes, and each connection has its own limit. The time spent on the disk is therefore
 * measured, and callers pause by it.
 *
 * @module
 */

import { COMMANDS } from "../../queue/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { PagedEntry } from "../../../storage/mod.ts";
import {
  checkpointIn,
  commandHeaderBytes,
  isTrimmed,
  type MessageBounds,
  messageBoundsIn,
  publishTableOffset,
  trimmedHeadBytes,
} from "../../../lib/wire/mod.ts";
import type { RunningShard } from "./running_shard.ts";
import { TimeShare } from "./slices.ts";

/**
 * The slice of a reader's time. It is long, so that pauses hardly slow the reading of a backlog.
 */
export const READ_SLICE_MS = 16;

/**
 * Consecutive messages usually share an entry, so the reader keeps the last one. That entry is
 * borrowed from the log's read buffer, so nothing else may read the log while a reader is in use.
 */
export class MessageReader {
  /** Where the last message is in the bytes that `read()` returned. */
  readonly bounds: MessageBounds = { start: 0, end: 0 };
  /** The term of the last message's entry. */
  term = 0;
  readonly #store: RunningShard["store"];
  readonly #time: TimeShare | undefined;
  #entry: Entry | undefined;

  /** @param time Absent if the caller reads one message, or has its own slices. */
  constructor(store: RunningShard["store"], time?: TimeShare) {
    this.#store = store;
    this.#time = time;
  }

  /** The pause to await before reading from an entry, if any. Use a new reader afterward. */
  pauseBefore(index: number): Promise<void> | undefined {
    return this.#timeFor(index)?.pause();
  }

  /**
   * Reads the message at a position of an entry. Returns the entry's command or, for a publish or a
   * transfer, possibly just the command header and that message. The next read may overwrite them.
   *
   * @throws {CorruptRecordError} when the entry is corrupt.
   */
  read(index: number, position: number): Uint8Array {
    const time = this.#timeFor(index);
    return time ? time.measure(() => this.#read(index, position)) : this.#read(index, position);
  }

  /** A view of the last message that no later read overwrites, unless only an excerpt was read. */
  keep(): Uint8Array | undefined {
    const { start, end } = this.bounds;
    return this.#entry && this.#store.entry(this.#entry.index).data.subarray(start, end);
  }

  /** Reads the JSON of a checkpoint. Call it before the read of its message, which it would end. */
  checkpoint(index: number): Uint8Array {
    this.#entry = undefined;
    const read = () => checkpointIn(this.#store.entry(index).data);
    return this.#timeFor(index)?.measure(read) ?? read();
  }

  #timeFor(index: number): TimeShare | undefined {
    const isFree = !this.#time || this.#entry?.index === index || this.#store.isRecent(index);
    return isFree ? undefined : this.#time;
  }

  #read(index: number, position: number): Uint8Array {
    if (this.#entry?.index !== index) {
      const entry = this.#store.borrowEntry(index);
      this.term = entry.term;
      this.#entry = undefined;
      if (entry instanceof PagedEntry) {
        const excerpt = this.#readExcerpt(entry, position);
        if (excerpt !== undefined) return excerpt;
      }
      this.#entry = entry instanceof PagedEntry ? this.#store.entry(index) : entry;
    }
    messageBoundsIn(this.#entry.data, position, this.bounds);
    return this.#entry.data;
  }

  /** Returns `undefined` for commands that have their offset table or publish times elsewhere. */
  #readExcerpt(entry: PagedEntry, position: number): Uint8Array | undefined {
    let head = entry.read(0, Math.min(publishTableOffset + 4 * (position + 1), entry.length));
    if (isTrimmed(head)) head = entry.read(0, trimmedHeadBytes(head));
    else if (head[0] !== COMMANDS.publish.code && head[0] !== COMMANDS.transfer.code) {
      return undefined;
    }
    const { bounds } = this;
    messageBoundsIn(head, position, bounds);
    const length = commandHeaderBytes + bounds.end - bounds.start;
    const excerpt = length <= sharedExcerpt.length ? sharedExcerpt : new Uint8Array(length);
    for (let i = 0; i < commandHeaderBytes; i++) excerpt[i] = head[i]!;
    excerpt.set(entry.read(bounds.start, bounds.end), commandHeaderBytes);
    bounds.start = commandHeaderBytes;
    bounds.end = length;
    return excerpt;
  }
}

/** A reader for one step of a reconciler. The step ends where `pauseBefore()` returns a pause. */
export class StepReader extends MessageReader {
  readonly #shard: Pick<RunningShard, "failOnCorruption">;

  constructor(shard: Pick<RunningShard, "store" | "failOnCorruption">, clock: Clock) {
    super(shard.store, new TimeShare(clock, READ_SLICE_MS));
    this.#shard = shard;
  }

  /** Also starts the repair of a corrupt entry. */
  override read(index: number, position: number): Uint8Array {
    try {
      return super.read(index, position);
    } catch (error) {
      this.#shard.failOnCorruption(error);
      throw error;
    }
  }
}

/** The buffer for excerpts of all shards of a thread. Longer ones allocate their own. */
const sharedExcerpt = new Uint8Array(16 << 10);
