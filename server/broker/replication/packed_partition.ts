/**
 * Encodes a partition's messages, job results, checkpoints and state as commands for another
 * shard's log, for a move or a restore.
 *
 * @module
 */

import type { Checkpoint } from "../../queue/features/checkpoints.ts";
import type { MessageLocation, ShardMachine, SnapshotPart, StoredResult } from "../../queue/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import {
  type ArriveStateHead,
  checkpointIn,
  COMMAND_BOUNDS,
  encodeArriveMessages,
  encodeArriveResults,
  encodeArriveState,
  encodeCommand,
  encodePart,
  endedRecord,
  type MessageBounds,
  messageBoundsIn,
  PublishArena,
  PublishBatch,
} from "../../../lib/wire/mod.ts";
import { publishedAtMs } from "../time/published_at.ts";

/** The size limits of one round of copying. */
const ROUND_BYTES_MAX = 1 << 20;
const ROUND_COMMANDS_MAX = 64;
const ROUND_CHECKPOINTS_MAX = 256;

/** One round of results reads about this much at most, because their entries may be much larger. */
const READ_BYTES_MAX = 4 << 20;
const READ_ENTRIES_MAX = 1_024;

/** A round of small results ends with the entry that reaches this count. */
const ROUND_RESULTS_MAX = 4_096;

/**
 * The messages in a command have consecutive offsets. A gap up to this size is padded with empty
 * records; a larger one starts a new command.
 */
const GAP_MAX = 64;

/**
 * The target size of an `arriveState` command, which carries snapshot parts of the partition's
 * state. A single part may exceed it.
 */
const STATE_BYTES_MAX = 512 << 10;

/** The shard that the messages are read from. */
export interface MessageSource {
  readonly machine: ShardMachine;
  entry(index: number): Entry;
  dateOf(logMs: number): number;
}

export interface PackedMessages {
  readonly commands: Uint8Array[];
  /** How many of the given message locations the commands cover. */
  readonly count: number;
  /** All retained messages below this offset are in these commands or earlier ones. */
  readonly end: number;
}

/** The destination of the messages. */
export interface PackedTarget {
  /** The partition's ID in the target shard. */
  readonly partitionId: number;
  readonly revision: number;
  /** All retained messages below this offset are already in the target shard. */
  readonly after: number;
  /** Adds a message to the batch, possibly transformed. */
  add?(messages: PublishBatch, data: Uint8Array, bounds: MessageBounds): void;
}

/** Encodes the messages at `places`, as many as fit into one round. */
export function packMessages(
  source: MessageSource,
  places: readonly MessageLocation[],
  target: PackedTarget,
): PackedMessages {
  const { partitionId, revision, add = addUnchanged } = target;
  const commands: Uint8Array[] = [];
  const bounds: MessageBounds = { start: 0, end: 0 };
  let entry: Entry | undefined;
  let { after } = target;
  let bytes = 0;
  let at = 0;
  while (at < places.length && bytes < ROUND_BYTES_MAX && commands.length < ROUND_COMMANDS_MAX) {
    const messages = new PublishBatch(new PublishArena());
    const dates: number[] = [];
    const firstOffset = places[at]!.offset;
    let next = firstOffset;
    for (; at < places.length && messages.bytes < ROUND_BYTES_MAX; at++) {
      const { offset, entryIndex, position } = places[at]!;
      // The padding counts toward the messages of a command.
      if (offset - next > GAP_MAX || offset - firstOffset >= COMMAND_BOUNDS.batchCountMax) break;
      for (; next < offset; next++) {
        messages.addRecord(endedRecord);
        dates.push(0);
      }
      if (entry?.index !== entryIndex) entry = source.entry(entryIndex);
      messageBoundsIn(entry.data, position, bounds);
      add(messages, entry.data, bounds);
      dates.push(source.dateOf(publishedAtMs(source, entry.data, position)));
      next++;
    }
    const head = { partitionId, revision, after, firstOffset };
    commands.push(encodeArriveMessages(head, messages, dates));
    bytes += messages.bytes;
    after = next;
  }
  return { commands, count: at, end: after };
}

export interface PackedResults {
  readonly command: Uint8Array;
  /** All needed results below this entry index are in this command or earlier ones. */
  readonly end: number;
  /** Whether no result is left. */
  readonly isAll: boolean;
}

/**
 * Encodes the results of as many whole entries as fit into one round; `undefined` if there are
 * none.
 *
 * @param target Its `after` is an entry index.
 */
export function packResults(
  source: Pick<MessageSource, "entry">,
  results: Iterable<StoredResult>,
  { partitionId, revision, after }: PackedTarget,
): PackedResults | undefined {
  const pieces: Uint8Array[] = [];
  let entry: Entry | undefined;
  let [bytes, readBytes, entries] = [0, 0, 0];
  let isAll = true;
  for (const { entryIndex, position, length } of results) {
    if (entry?.index !== entryIndex) {
      isAll = bytes < ROUND_BYTES_MAX && pieces.length < ROUND_RESULTS_MAX &&
        readBytes < READ_BYTES_MAX && entries++ < READ_ENTRIES_MAX;
      if (!isAll) break;
      const next = source.entry(entryIndex);
      // A large entry goes alone, so that no command is much larger than the acks that it copies.
      isAll = entry === undefined || next.data.length <= ROUND_BYTES_MAX;
      if (!isAll) break;
      entry = next;
      readBytes += entry.data.length;
    }
    pieces.push(entry.data.subarray(position, position + length));
    bytes += length;
  }
  if (entry === undefined) return undefined;
  const end = entry.index + 1;
  return {
    command: encodeArriveResults({ partitionId, revision, after, end }, pieces),
    end,
    isAll,
  };
}

/** Encodes checkpoints, one per command, and yields the commands of one round at a time. */
export function* packCheckpoints(
  source: Pick<MessageSource, "entry">,
  checkpoints: Iterable<Checkpoint>,
  { partitionId, revision }: Omit<PackedTarget, "after">,
): Generator<Uint8Array[]> {
  let [round, bytes]: [Uint8Array[], number] = [[], 0];
  for (const { offset, entryIndex } of checkpoints) {
    const value = checkpointIn(source.entry(entryIndex).data);
    round.push(encodeCommand({ kind: "arriveCheckpoint", partitionId, revision, offset, value }));
    bytes += value.length;
    if (bytes < ROUND_BYTES_MAX && round.length < ROUND_CHECKPOINTS_MAX) continue;
    yield round;
    [round, bytes] = [[], 0];
  }
  if (round.length > 0) yield round;
}

function addUnchanged(
  messages: PublishBatch,
  data: Uint8Array,
  { start, end }: MessageBounds,
): void {
  messages.addRecord(data.subarray(start, end));
}

/**
 * Encodes the snapshot parts of a partition's state, packing as many into each command as fit.
 *
 * @param from How many parts came before these.
 */
export function* packState(
  parts: Iterable<SnapshotPart>,
  head: Omit<ArriveStateHead, "after" | "isLast">,
  from: number,
): Generator<
  { readonly command: Uint8Array; /** The part count after this command. */ readonly end: number }
> {
  let after = from;
  let encoded: Uint8Array[] = [];
  let bytes = 0;
  const rest = parts[Symbol.iterator]();
  for (let part = rest.next(); !part.done;) {
    encoded.push(encodePart(part.value, true));
    bytes += encoded.at(-1)!.length;
    part = rest.next();
    const isLast = part.done === true;
    if (bytes < STATE_BYTES_MAX && !isLast) continue;
    const end = after + encoded.length;
    yield { command: encodeArriveState({ ...head, after, isLast }, encoded), end };
    after = end;
    encoded = [];
    bytes = 0;
  }
}
