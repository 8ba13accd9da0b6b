/**
 * The packed layout of a publish command. The client encodes the messages once. The same bytes are
 * replicated and written to every disk, and consumers receive slices of them.
 *
 * ```text
 *  0  the command header, see command_header.ts; its u16 at offset 2 is the partition count that
 *     the client used to route the messages by key, or 0 if it did not route by key
 * 16  u64 sessionId
 * 24  u64 baseSequence
 * 32  u32 count
 * 36  u32 features, set if any message has: 1 options, 2 a key, 4 a deduplication window, 16 debouncing;
 *     32 stores only the messages that fit into the queue (not with 128);
 *     128 marks the messages with a member header as members of job batches; other bits 0
 * 40  u32 × count   the end offset of each message, relative to the message area
 *     message area: the records, concatenated, see message_record.ts
 *     with feature 4: the deduplication windows, see dedup_window_codec.ts
 *     with feature 256, which only nodes set: the publishers, as u64. A publish has one for all
 *     messages, and other commands have one for each
 * ```
 *
 * Logs written before the features field existed have 0 there, regardless of their messages.
 *
 * @module
 */

import { argumentRangeError } from "../format/argument_errors.ts";
import { COMMANDS } from "../../../format/command_table.ts";
import type { MessageDetails, PublishDetails } from "../../../format/commands.ts";
import {
  concatBytes,
  encodeUtf8Into,
  readU16,
  readU32,
  readU64,
  writeU16,
  writeU32,
  writeU64,
} from "../format/bytes.ts";
import { commandHeaderBytes, commandLayoutVersion, writeCommandHeader } from "./command_header.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { frameHeaderBytes, writeFrameHeader } from "../format/frame.ts";
import { keyBytesMax, type WireLimits } from "../format/limits.ts";
import {
  checkMessage,
  messageContentBytes,
  readMessageDetails,
  RecordFlag,
} from "./message_record.ts";
import { newBytes } from "../format/new_bytes.ts";
import { fnv1a } from "./partition_of_key.ts";
import {
  checkDedupWindows,
  type DedupWindowOptions,
  encodeDedupWindows,
  readDedupWindows,
} from "./dedup_window_codec.ts";

/** The offset of the table of message end offsets. */
export const publishTableOffset = commandHeaderBytes + 24;

const partitionCountOffset = 2;
const sequenceOffset = commandHeaderBytes + 8;
const countOffset = commandHeaderBytes + 16;

const featuresOffset = commandHeaderBytes + 20;

/** Flags for what any message in the command contains. Readers skip the scan if a flag is clear. */
const Feature = { options: 1, key: 2, uniqueTime: 4, debounce: 16 } as const;

/** Set by the sender, not derived from the messages: see `job_batch_codec.ts`. */
export const batchMembersFeature = 128;

/** Set by the sender: see `PublishCommand.failsWhenFull`. */
const failWhenFullFeature = 32;

/** `checkPublishCommand()` rejects this flag, so a client cannot name a publisher. */
const publishersFeature = 256;

/** The `Feature` bits that a message with these record flags sets in its command. */
function featuresOf(flags: number): number {
  return ((flags & RecordFlag.options) !== 0 ? Feature.options : 0) |
    ((flags & RecordFlag.key) !== 0 ? Feature.key : 0);
}

/** The fields of a publish command besides its messages. */
export interface PublishTarget {
  /** The shard of the partition. */
  readonly shard: number;
  /** The id of the publisher's session in that shard. */
  readonly sessionId: number;
  /** The target partition. */
  readonly partitionId: number;
  /** The sequence number of the first message. */
  readonly baseSequence: number;
  /** The partition count that the client used to route by key. @default {0: not routed by key} */
  readonly partitionCount?: number;
}

/**
 * Accumulates the messages of one publish command.
 *
 * `add` copies the body, so the caller can reuse its array immediately. Consecutive batches share
 * large chunks, so small batches need no allocation.
 *
 * @example Usage
 * ```ts
 * import { decodeMessage } from "./message_record.ts";
 * import { messageEnd, messageStart, PublishArena, PublishBatch } from "./publish_batch.ts";
 *
 * const batch = new PublishBatch(new PublishArena());
 * batch.add("hello", "key-1");
 * const command = batch.encodeCommand({ shard: 0, sessionId: 7, partitionId: 3, baseSequence: 0 });
 * const message = decodeMessage(command, messageStart(command, 0), messageEnd(command, 0));
 * if (message.key !== "key-1" || message.body.length !== 5) throw new Error("not what went in");
 * ```
 */
export class PublishBatch {
  readonly #arena: PublishArena;
  /**
   * The end offset of each message. A plain array, because allocating a typed one would dominate
   * the cost of a single-message batch.
   */
  readonly #ends: number[] = [];
  #bytes = 0;
  #features = 0;
  /** Deduplication windows by message position. Most batches have none. */
  #dedupWindows: Map<number, DedupWindowOptions> | undefined;
  /** The chunk that holds the message area, and the area's offset in it. */
  #chunk: Uint8Array;
  #start: number;

  /** Begins an empty batch. Only the newest batch of an arena may be added to. */
  constructor(arena: PublishArena) {
    this.#arena = arena;
    this.#chunk = arena.chunk;
    this.#start = arena.used;
    arena.batchCount++;
  }

  get count(): number {
    return this.#ends.length;
  }

  /** The size of the message area. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Adds a message.
   *
   * @param body Copied; text becomes UTF-8.
   * @param key At most 65,535 bytes of UTF-8.
   * @param time The deduplication window, if it differs from the lifetime of the message.
   * @returns The size of the message's record in bytes.
   * @throws {RangeError} when the key is too long.
   */
  add(
    body: string | Uint8Array,
    key?: string,
    headers?: Uint8Array,
    options?: Uint8Array,
    time?: DedupWindowOptions,
  ): number {
    const isText = typeof body === "string";
    // Strings are encoded in place. Three bytes per code unit always suffice.
    const neededBytes = 1 + (isText ? body.length * 3 : body.length) +
      (key === undefined ? 0 : 2 + key.length * 3) +
      (headers === undefined ? 0 : 4 + headers.length) +
      (options === undefined ? 0 : options.length);
    this.#reserve(neededBytes);
    const chunk = this.#chunk;
    const start = this.#start + this.#bytes;
    let at = start + 1;
    let flags = 0;
    if (key !== undefined) {
      flags |= RecordFlag.key;
      const keyBytes = encodeUtf8Into(key, chunk, at + 2);
      if (keyBytes > keyBytesMax) {
        throw argumentRangeError(
          `Cannot publish a key over ${keyBytesMax} bytes: current length is ${keyBytes}`,
        );
      }
      writeU16(chunk, at, keyBytes);
      at += 2 + keyBytes;
    }
    if (headers !== undefined) {
      flags |= RecordFlag.headers;
      writeU32(chunk, at, headers.length);
      chunk.set(headers, at + 4);
      at += 4 + headers.length;
    }
    if (options !== undefined) {
      flags |= RecordFlag.options;
      chunk.set(options, at);
      at += options.length;
    }
    if (isText) {
      at += encodeUtf8Into(body, chunk, at);
    } else {
      chunk.set(body, at);
      at += body.length;
    }
    chunk[start] = flags;
    this.#features |= featuresOf(flags);
    this.#bytes = at - this.#start;
    this.#arena.used = at;
    this.#setDedupWindow(time);
    this.#ends.push(this.#bytes);
    return at - start;
  }

  /**
   * Adds an already encoded message.
   *
   * @param record A record from a validated command. It is copied.
   */
  addRecord(record: Uint8Array, time?: DedupWindowOptions): void {
    this.#reserve(record.length);
    const start = this.#start + this.#bytes;
    this.#chunk.set(record, start);
    this.#bytes += record.length;
    this.#arena.used = start + record.length;
    this.#features |= featuresOf(record[0]!);
    this.#setDedupWindow(time);
    this.#ends.push(this.#bytes);
  }

  #setDedupWindow(time: DedupWindowOptions | undefined): void {
    if (time === undefined) return;
    this.#features |= Feature.uniqueTime;
    if (time.debounceMs !== undefined) this.#features |= Feature.debounce;
    this.#dedupWindows ??= new Map();
    this.#dedupWindows.set(this.count, time);
  }

  /** Whether the messages that have a member header join their job batches. */
  get hasBatchMembers(): boolean {
    return (this.#features & batchMembersFeature) !== 0;
  }

  /** Sets {@linkcode hasBatchMembers}. Other messages must not have a member header. */
  markBatchMembers(): void {
    this.#features |= batchMembersFeature;
  }

  /** Whether the partition stores only the messages that fit, instead of all or none. */
  get failsWhenFull(): boolean {
    return (this.#features & failWhenFullFeature) !== 0;
  }

  /** Sets {@linkcode failsWhenFull}. */
  markFailWhenFull(): void {
    this.#features |= failWhenFullFeature;
  }

  /** The deduplication window of a message, if any. */
  dedupWindowAt(position: number): DedupWindowOptions | undefined {
    return this.#dedupWindows?.get(position);
  }

  /**
   * Returns a view of a message record.
   *
   * @param position From 0.
   */
  recordAt(position: number): Uint8Array {
    const start = position === 0 ? 0 : this.#ends[position - 1]!;
    return this.#chunk.subarray(this.#start + start, this.#start + this.#ends[position]!);
  }

  /** The total size of a message's key, headers and body. */
  contentBytesAt(position: number): number {
    const record = this.recordAt(position);
    return messageContentBytes(record, 0, record.length);
  }

  /**
   * Encodes everything before the message area, including the frame header. The frame is this head
   * followed by {@linkcode tail}.
   */
  encodeHead(type: number, correlationId: number, target: PublishTarget): Uint8Array {
    const commandBytes = publishTableOffset + 4 * this.count;
    const head = newBytes(frameHeaderBytes + commandBytes);
    const length = commandBytes +
      (this.#dedupWindows === undefined ? this.#bytes : this.tail.length);
    writeFrameHeader(head, 0, type, target.shard, correlationId, length);
    this.#writeCommandHead(head, frameHeaderBytes, target);
    return head;
  }

  /** The message area: a view of the concatenated records, which is never overwritten. */
  get area(): Uint8Array {
    return this.#chunk.subarray(this.#start, this.#start + this.#bytes);
  }

  /** The message area, followed by the deduplication windows, if any. It is never overwritten. */
  get tail(): Uint8Array {
    return this.#dedupWindows === undefined
      ? this.area
      : concatBytes([this.area, encodeDedupWindows(this.#dedupWindows)]);
  }

  /**
   * Encodes the whole command into one buffer.
   *
   * @param publishers One for each message, or none.
   */
  encodeCommand(target: PublishTarget, publishers: readonly number[] = []): Uint8Array {
    const { tail } = this;
    const areaStart = publishTableOffset + 4 * this.count;
    const end = areaStart + tail.length;
    const bytes = new Uint8Array(end + 8 * publishers.length);
    this.#writeCommandHead(bytes, 0, target);
    bytes.set(tail, areaStart);
    if (publishers.length > 0) writeU32(bytes, featuresOffset, this.#features | publishersFeature);
    publishers.forEach((publisher, at) => writeU64(bytes, end + 8 * at, publisher));
    return bytes;
  }

  #writeCommandHead(bytes: Uint8Array, offset: number, target: PublishTarget): void {
    writeCommandHeader(bytes, offset, COMMANDS.publish.code, target.partitionId);
    writeU16(bytes, offset + partitionCountOffset, target.partitionCount ?? 0);
    writeU64(bytes, offset + commandHeaderBytes, target.sessionId);
    writeU64(bytes, offset + sequenceOffset, target.baseSequence);
    writeU32(bytes, offset + countOffset, this.count);
    writeU32(bytes, offset + featuresOffset, this.#features);
    let at = offset + publishTableOffset;
    for (let i = 0; i < this.#ends.length; i++, at += 4) writeU32(bytes, at, this.#ends[i]!);
  }

  /** Reserves space after the last message, moving to a new chunk if the current one is full. */
  #reserve(neededBytes: number): void {
    if (this.#start + this.#bytes + neededBytes <= this.#chunk.length) return;
    const area = this.area;
    this.#arena.renew(area.length + neededBytes);
    this.#chunk = this.#arena.chunk;
    this.#start = 0;
    this.#chunk.set(area);
  }
}

/** Chunks stop growing once they hold this many batches. */
const batchesPerChunk = 12;
const firstChunkBytes = 4 * 1024;
const noChunk = new Uint8Array(0);

/**
 * Memory that consecutive batches share. Chunks grow with the batch size, so a queue with a trickle
 * of messages costs little and a busy one rarely allocates.
 */
export class PublishArena {
  readonly #chunkBytesMax: number;
  #chunkBytes: number;
  /** The current chunk. Earlier chunks live as long as any batch in them. */
  chunk: Uint8Array;
  /** The bytes of the current chunk that batches have used. */
  used = 0;
  /** The number of batches that have begun in the current chunk. */
  batchCount = 0;

  /**
   * Creates an arena.
   *
   * @param chunkBytesMax The largest allocation, unless a single batch needs more.
   */
  constructor(chunkBytesMax = 1024 * 1024) {
    this.#chunkBytesMax = chunkBytesMax;
    this.#chunkBytes = Math.min(firstChunkBytes, chunkBytesMax);
    this.chunk = noChunk;
  }

  /** Frees a large chunk while no batch is open. The next one is sized for a batch of `bytes`. */
  shrink(bytes: number): void {
    if (this.chunk.length <= firstChunkBytes) return;
    this.#chunkBytes = Math.min(Math.max(firstChunkBytes, 2 * bytes), this.#chunkBytesMax);
    this.chunk = noChunk;
    this.used = 0;
  }

  /** Starts a new chunk with space for at least `bytes`. */
  renew(bytes: number): void {
    if (this.chunk.length > 0 && this.batchCount < batchesPerChunk) {
      this.#chunkBytes = Math.min(this.#chunkBytes * 2, this.#chunkBytesMax);
    }
    this.batchCount = 0;
    // Allocate twice the need, so that a growing batch is copied only a few times.
    this.chunk = new Uint8Array(Math.max(this.#chunkBytes, bytes * 2));
    this.used = 0;
  }
}

/** How many messages a publish command holds. */
export function publishCount(command: Uint8Array): number {
  return readU32(command, countOffset);
}

/** The session of a publish command. */
export function publishSessionId(command: Uint8Array): number {
  return readU64(command, commandHeaderBytes);
}

/** Reassigns a publish or settle command to another session, in place. */
export function setSessionId(command: Uint8Array, sessionId: number): void {
  writeU64(command, commandHeaderBytes, sessionId);
}

/** The partition count that the client used to route the messages by key; 0 if it did not. */
export function publishPartitionCount(command: Uint8Array): number {
  return readU16(command, partitionCountOffset);
}

/** The sequence number of the first message of a publish command. */
export function publishBaseSequence(command: Uint8Array): number {
  return readU64(command, sequenceOffset);
}

/** The length of a publish command's message area. */
export function publishAreaBytes(command: Uint8Array): number {
  const areaStart = publishTableOffset + 4 * publishCount(command);
  return (hasDedupWindows(command) ? dedupWindowsStart(command) : tailEnd(command)) - areaStart;
}

/** Whether any message has a deduplication window. */
export function hasDedupWindows(command: Uint8Array): boolean {
  return (readU32(command, featuresOffset) & Feature.uniqueTime) !== 0;
}

/** Whether the command is flagged as having members of job batches. */
export function hasBatchMembers(command: Uint8Array): boolean {
  return (readU32(command, featuresOffset) & batchMembersFeature) !== 0;
}

/** Whether any message is debounced. */
export function hasDebounce(command: Uint8Array): boolean {
  return (readU32(command, featuresOffset) & Feature.debounce) !== 0;
}

/**
 * Whether only the messages that fit are to be stored.
 */
export function failsWhenFull(command: Uint8Array): boolean {
  return (readU32(command, featuresOffset) & failWhenFullFeature) !== 0;
}

/** Copies a checked `publish` command, and names its publisher. */
export function withPublisher(command: Uint8Array, publisher: number): Uint8Array {
  const bytes = concatBytes([command, new Uint8Array(8)]);
  writeU32(bytes, featuresOffset, readU32(command, featuresOffset) | publishersFeature);
  writeU64(bytes, command.length, publisher);
  return bytes;
}

/** The publishers behind the messages; `undefined` if the command names none. */
export function publishersIn(command: Uint8Array): number[] | undefined {
  const start = tailEnd(command);
  if (start === command.length) return undefined;
  const length = (command.length - start) / 8;
  return Array.from({ length }, (_, at) => readU64(command, start + 8 * at));
}

/** Where the messages and their deduplication windows end. */
function tailEnd(command: Uint8Array): number {
  if ((readU32(command, featuresOffset) & publishersFeature) === 0) return command.length;
  return command.length - 8 * (command[0] === COMMANDS.publish.code ? 1 : publishCount(command));
}

function dedupWindowsStart(command: Uint8Array): number {
  return messageEnd(command, publishCount(command) - 1);
}

/**
 * Where message `position` of a checked publish command begins.
 *
 * @param command Already validated by {@linkcode checkPublishCommand}.
 * @param position From 0 to the command's count - 1.
 */
export function messageStart(command: Uint8Array, position: number): number {
  const areaStart = publishTableOffset + 4 * readU32(command, countOffset);
  return position === 0
    ? areaStart
    : areaStart + readU32(command, publishTableOffset + 4 * (position - 1));
}

/**
 * Where message `position` of a checked publish command ends.
 *
 * @param command Already validated by {@linkcode checkPublishCommand}.
 * @param position From 0 to the command's count - 1.
 */
export function messageEnd(command: Uint8Array, position: number): number {
  return publishTableOffset + 4 * readU32(command, countOffset) +
    readU32(command, publishTableOffset + 4 * position);
}

/** The byte range of a message record, filled in by {@linkcode messageBounds}. */
export interface MessageBounds {
  start: number;
  end: number;
}

/**
 * Stores the byte range of message `position` in `bounds`, which the caller can reuse.
 *
 * @param command Already validated by {@linkcode checkPublishCommand}.
 * @param position From 0 to the command's count - 1.
 */
export function messageBounds(
  command: Uint8Array,
  position: number,
  bounds: MessageBounds,
): void {
  bounds.start = messageStart(command, position);
  bounds.end = messageEnd(command, position);
}

/**
 * Fully validates a publish command from a client, so that later readers on any node can skip
 * validation.
 *
 * @returns The position of the first message that is over the limit, or -1.
 * @throws {MalformedFrameError} when it is not a publish command.
 */
export function checkPublishCommand(
  command: Uint8Array,
  limits: Pick<WireLimits, "messageBytesMax" | "batchCountMax">,
): number {
  if (
    command.length < publishTableOffset || command[0] !== COMMANDS.publish.code ||
    command[1] !== commandLayoutVersion
  ) {
    throw new MalformedFrameError(
      `Cannot read a publish command: ${command.length} bytes, kind ${command[0]}, version ${
        command[1]
      }`,
    );
  }
  const count = readU32(command, countOffset);
  if (count === 0 || count > limits.batchCountMax) {
    throw new MalformedFrameError(
      `Cannot publish a batch of ${count} messages: it must have 1 to ${limits.batchCountMax}`,
    );
  }
  const areaStart = publishTableOffset + 4 * count;
  if (areaStart > command.length) {
    throw new MalformedFrameError(
      `Cannot read a publish command: its table of ${count} offsets is truncated`,
    );
  }
  readU64(command, commandHeaderBytes);
  if (!Number.isSafeInteger(readU64(command, sequenceOffset) + count)) {
    throw new MalformedFrameError("Cannot publish sequence numbers over 2^53 - 1");
  }
  let tooLarge = -1;
  // At most one of the sender's flags: a job batch would count members that were not stored.
  let features = readU32(command, featuresOffset) & batchMembersFeature ||
    readU32(command, featuresOffset) & failWhenFullFeature;
  let start = areaStart;
  for (let i = 0; i < count; i++) {
    const end = areaStart + readU32(command, publishTableOffset + 4 * i);
    if (end <= start || end > command.length) {
      throw new MalformedFrameError(
        `Cannot read message ${i} of a batch: its end offset is out of range`,
      );
    }
    const flags = command[start]!;
    if (flags !== 0) {
      checkMessage(command, start, end);
      features |= featuresOf(flags);
    }
    // The record length is a cheap upper bound, so measure the content only if that exceeds the
    // limit.
    if (
      tooLarge === -1 && end - start - 1 > limits.messageBytesMax &&
      messageContentBytes(command, start, end) > limits.messageBytesMax
    ) tooLarge = i;
    start = end;
  }
  if (hasDedupWindows(command)) {
    features |= Feature.uniqueTime;
    const optionsAt = (position: number) =>
      position < count ? readMessageDetails(command, messageStart(command, position)) : undefined;
    if (checkDedupWindows(command, start, optionsAt)) features |= Feature.debounce;
  } else if (start !== command.length) {
    throw new MalformedFrameError(
      `Cannot read a publish command with ${command.length - start} trailing bytes`,
    );
  }
  if (readU32(command, featuresOffset) !== features) {
    throw new MalformedFrameError(
      `Cannot publish a batch with feature flags ${readU32(command, featuresOffset)}: ` +
        `its messages require ${features}`,
    );
  }
  return tooLarge;
}

/**
 * The options and keys of the messages of a publish command, read one message at a time.
 *
 * @param command Already validated by {@linkcode checkPublishCommand}.
 * @returns The details, or `undefined` if no message has a key or options.
 */
export function publishDetails(command: Uint8Array): PublishDetails | undefined {
  const features = readU32(command, featuresOffset) & ~(failWhenFullFeature | publishersFeature);
  return features === 0 ? undefined : new CommandDetails(command);
}

class CommandDetails implements PublishDetails {
  readonly #command: Uint8Array;
  /** The deduplication windows by message position, decoded on first use. */
  #times: Map<number, DedupWindowOptions> | undefined;

  constructor(command: Uint8Array) {
    this.#command = command;
  }

  get hasOptions(): boolean {
    return (readU32(this.#command, featuresOffset) & Feature.options) !== 0;
  }

  at(position: number): MessageDetails {
    const details = readMessageDetails(this.#command, messageStart(this.#command, position));
    if (!hasDedupWindows(this.#command)) return details;
    this.#times ??= readDedupWindows(
      this.#command.subarray(0, tailEnd(this.#command)),
      dedupWindowsStart(this.#command),
    );
    const time = this.#times.get(position);
    if (time?.uniqueForMs === undefined) return { ...details, ...time };
    return { ...details, ...time, placeHash: fnv1a(details.key ?? details.unique!) };
  }
}
