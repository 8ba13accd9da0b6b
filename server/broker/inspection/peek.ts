/**
 * Reads waiting or leased messages without leasing them or changing any state.
 *
 * A page is built in time slices, interleaved with other work, so it is not a consistent snapshot.
 *
 * @module
 */

import { JobBatchHeader } from "../../../format/job_batch.ts";
import { scopedKey } from "../../queue/messages/member_keys.ts";
import {
  type LeaseView,
  type MessagePage,
  type MessageView,
  type PartitionView,
  type ScanOptions,
  SHARED_CONSUMER_ID,
} from "../../queue/mod.ts";
import {
  decodeMessage,
  type FoundMessage,
  type LeaseReport,
  type PeekedPage,
  type PeekedRecord,
  type PeekQuery,
  readMessageDetails,
  RecordFlag,
} from "../../../lib/wire/mod.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { departureOf, PAGE_BYTES_SOFT, PAGE_COUNT_MAX, READ_BYTES_MAX } from "./incoming.ts";
import { consumerReport } from "./inspect.ts";
import { publishedAtMs } from "../time/published_at.ts";
import type { Shard } from "../shard/shard.ts";
import { MessageReader } from "../common/message_reader.ts";
import { Slices } from "../common/slices.ts";
import { omitUndefined } from "../../../lib/runtime/omit_undefined.ts";

/**
 * The scan limits of one step. Skipping a message that is deleted or in another state is much
 * cheaper than reading one.
 */
const STEP_OFFSETS_MAX = 1 << 20;
const STEP_MESSAGES_MAX = 32;
/**
 * The bytes that one step may read. A message limit alone is not enough, because each message may
 * be in a separate entry of a megabyte or more.
 */
const STEP_BYTES_MAX = 1 << 20;

/** The placeholder consumer for a sessionless lease. */
const RECEIVER: LeaseReport["consumer"] = {
  sessionId: 0,
  consumerId: 0,
  clientName: "sessionless receiver",
  address: null,
  receiving: true,
  prefetch: 1,
  held: 1,
};

/** The placeholder consumer for a shared lease. */
const RECEIVERS: LeaseReport["consumer"] = { ...RECEIVER, clientName: "shared receivers" };

/** The client that made a request. */
export interface Caller {
  /** Whether the client has disconnected. */
  readonly closed: boolean;
}

interface ReadMessage extends Pick<PeekedRecord, "term" | "publishedAtMs" | "record"> {
  readonly view: MessageView;
}

/** Thrown if the partition is deleted or moved between two steps of a peek. */
class PartitionGoneError extends Error {
  override readonly name = "PartitionGoneError";
}

/**
 * Returns a page of a partition's messages; `undefined` if the partition does not exist.
 *
 * @param caller If this client disconnects, the page ends with the messages found so far.
 */
export async function peek(
  shard: Shard,
  query: PeekQuery,
  clock: Clock,
  caller: Caller,
): Promise<PeekedPage | undefined> {
  try {
    return await new Peek(shard, query, clock, caller).run();
  } catch (error) {
    if (error instanceof PartitionGoneError) return undefined;
    throw error;
  }
}

/** Returns one message; `undefined` if the partition does not exist. */
export function findMessage(
  shard: Shard,
  partitionId: number,
  offset: number,
  nowMs: number,
): FoundMessage | undefined {
  const partition = shard.machine.partition(partitionId);
  if (partition === undefined) return undefined;
  const { nextOffset } = partition.stats();
  const found = partition.find(offset);
  if (found === undefined) {
    if (!partition.wasPublished(offset)) return { nowMs, state: "unpublished", nextOffset };
    const departure = departureOf(shard, partitionId, offset);
    return { nowMs, state: "gone", nextOffset, ...(departure === undefined ? {} : { departure }) };
  }
  const reader = new EntryReader(shard);
  const message = reader.show(reader.read(found), partitionId);
  return { nowMs, state: found.state, nextOffset, message };
}

class Peek {
  readonly #shard: Shard;
  readonly #query: PeekQuery;
  readonly #caller: Caller;
  readonly #slices: Slices;
  readonly #reader: EntryReader;
  readonly #messages: PeekedRecord[] = [];
  readonly #corrupt: number[] = [];
  #bytes = 0;

  constructor(shard: Shard, query: PeekQuery, clock: Clock, caller: Caller) {
    this.#shard = shard;
    this.#query = query;
    this.#caller = caller;
    this.#slices = new Slices(clock);
    this.#reader = new EntryReader(shard);
  }

  async run(): Promise<PeekedPage> {
    const { fromMs, fromOffset, partitionId, state, key } = this.#query;
    const wanted = { ...(state && { state }), ...(key === undefined ? {} : { key }) };
    let next: number | undefined = fromOffset;
    if (fromMs !== undefined) next = await this.#seek(fromMs);
    while (next !== undefined && !this.#isFull) {
      const seen = this.#scan({ fromOffset: next, messagesMax: STEP_MESSAGES_MAX, ...wanted });
      next = seen.nextOffset;
      const stepEnd = this.#reader.bytesRead + STEP_BYTES_MAX;
      for (const view of seen.messages) {
        const after = this.#take(view, partitionId);
        if (after === "stop") next = undefined;
        else if (this.#isFull || this.#reader.bytesRead >= stepEnd) next = view.offset + 1;
        else continue;
        break;
      }
      await this.#slices.step();
    }
    const { nowMs } = this.#shard;
    return {
      nowMs,
      messages: this.#messages,
      ...(next !== undefined && { nextOffset: next }),
      ...(this.#corrupt.length > 0 && { corrupt: this.#corrupt }),
    };
  }

  get #isFull(): boolean {
    const count = this.#messages.length + this.#corrupt.length;
    return count >= Math.min(this.#query.count, PAGE_COUNT_MAX) ||
      this.#bytes >= PAGE_BYTES_SOFT || this.#reader.bytesRead >= READ_BYTES_MAX ||
      this.#caller.closed;
  }

  /** Adds a message if it matches the query. Returns whether to continue. */
  #take(view: MessageView, partitionId: number): "go on" | "stop" {
    const { key, fromMs = 0, toMs = Infinity } = this.#query;
    const message = this.#readUnlessLost(view);
    if (message === undefined) return "go on";
    if (message.publishedAtMs >= toMs) return "stop";
    if (message.publishedAtMs < fromMs) return "go on";
    if (key !== undefined && keyOf(message.record) !== key) return "go on";
    const shown = this.#reader.show(message, partitionId);
    this.#messages.push(shown);
    this.#bytes += shown.record.length;
    return "go on";
  }

  #readUnlessLost(view: MessageView): ReadMessage | undefined {
    try {
      return this.#reader.read(view);
    } catch (error) {
      if (!this.#query.skipsCorrupt || !this.#shard.repair.isBeyondRepair(error)) throw error;
      this.#corrupt.push(view.offset);
      return undefined;
    }
  }

  /**
   * Binary search for the first offset published at or after `fromMs`. Publish times increase with
   * the offset.
   */
  async #seek(fromMs: number): Promise<number> {
    let low = this.#query.fromOffset;
    let high = this.#partition.stats().nextOffset;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      const probe = await this.#firstFrom(middle, high);
      if (probe === undefined || probe.publishedAtMs >= fromMs) high = middle;
      else low = probe.offset + 1;
    }
    return low;
  }

  /** The first message at or after `offset`, if it is below `end`. */
  async #firstFrom(
    offset: number,
    end: number,
  ): Promise<{ offset: number; publishedAtMs: number } | undefined> {
    let next: number | undefined = offset;
    while (next !== undefined && next < end && !this.#caller.closed) {
      const seen: MessagePage = this.#scan({ fromOffset: next, messagesMax: 1 });
      const [view] = seen.messages;
      if (view !== undefined) {
        const { publishedAtMs } = this.#reader.read(view);
        await this.#slices.step();
        return view.offset < end ? { offset: view.offset, publishedAtMs } : undefined;
      }
      next = seen.nextOffset;
      await this.#slices.step();
    }
    return undefined;
  }

  #scan(options: Omit<ScanOptions, "offsetsMax">): MessagePage {
    return this.#partition.scan({ ...options, offsetsMax: STEP_OFFSETS_MAX });
  }

  /** Looks up the partition on every use, because it may be deleted between two steps. */
  get #partition(): PartitionView {
    const partition = this.#shard.machine.partition(this.#query.partitionId);
    if (partition === undefined) throw new PartitionGoneError();
    return partition;
  }
}

/**
 * Reads messages from the log. A message view is valid only until the next command is applied,
 * after which its entry may be compacted.
 */
class EntryReader {
  /** Approximate number of bytes read. */
  bytesRead = 0;
  readonly #shard: Shard;
  /** The index of the last message's entry. */
  #index = 0;

  constructor(shard: Shard) {
    this.#shard = shard;
  }

  /** The result is valid only until the next read from the log. */
  read(view: MessageView): ReadMessage {
    const { entryIndex, position } = view;
    // A `MessageReader` must not be kept, because deliveries read the log between two steps.
    const reader = new MessageReader(this.#shard.store);
    const data = reader.read(entryIndex, position);
    if (entryIndex !== this.#index) this.bytesRead += data.length;
    this.#index = entryIndex;
    return {
      view,
      term: reader.term,
      publishedAtMs: publishedAtMs(this.#shard, data, position),
      record: data.subarray(reader.bounds.start, reader.bounds.end),
    };
  }

  show({ view, term, publishedAtMs, record }: ReadMessage, partitionId: number): PeekedRecord {
    const { offset, state, deliveryCount, entryIndex, lease, dueAtMs, block } = view;
    const uniqueTime = this.#uniqueTimeOf(record, offset, partitionId);
    const partition = this.#shard.machine.partition(partitionId)!;
    const expiresAtMs = partition.expiryOf(offset);
    const startedAtMs = partition.leaseStartOf(offset);
    const progress = partition.results?.noteOf(offset)?.progress;
    return {
      offset,
      state,
      deliveryCount,
      term,
      index: entryIndex,
      publishedAtMs,
      ...(lease === undefined ? {} : { lease: this.#reportOf(lease, partitionId) }),
      ...omitUndefined({ startedAtMs, progress, dueAtMs }),
      ...(block === undefined ? {} : {
        block: block.by === "leased"
          ? { ...block, lease: this.#reportOf(block.lease, partitionId) }
          : block,
      }),
      ...(expiresAtMs === Infinity ? {} : { expiresAtMs }),
      ...(uniqueTime === undefined ? {} : { uniqueTime }),
      record: new Uint8Array(record),
    };
  }

  #uniqueTimeOf(
    record: Uint8Array,
    offset: number,
    partitionId: number,
  ): PeekedRecord["uniqueTime"] {
    if ((record[0]! & RecordFlag.options) === 0) return undefined;
    const { unique } = readMessageDetails(record, 0);
    if (unique === undefined) return undefined;
    const partition = this.#shard.machine.partition(partitionId)!;
    let time = partition.dedupScopeOf(offset, unique);
    if (time === undefined) {
      const { headers } = decodeMessage(record, 0, record.length);
      const scoped = scopedKey(unique, headers[JobBatchHeader.member]);
      if (scoped !== undefined) time = partition.dedupScopeOf(offset, scoped);
    }
    return { counts: time !== undefined, ...time };
  }

  #reportOf(lease: LeaseView, partitionId: number): LeaseReport {
    const { sinceMs, endsAtMs } = lease;
    return { consumer: this.#holderOf(lease, partitionId), sinceMs, endsAtMs };
  }

  #holderOf(lease: LeaseView, partitionId: number): LeaseReport["consumer"] {
    if (lease.sessionId > 0) return consumerReport(this.#shard, partitionId, lease)!;
    return lease.consumerId === SHARED_CONSUMER_ID ? RECEIVERS : RECEIVER;
  }
}

function keyOf(record: Uint8Array): string | undefined {
  return (record[0]! & RecordFlag.key) === 0 ? undefined : readMessageDetails(record, 0).key;
}
