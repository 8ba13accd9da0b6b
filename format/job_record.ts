/**
 * The record of a finished job, as it is kept in memory and in snapshots. Little-endian.
 *
 * ```text
 *  0 f64 offset
 *  8 f64 when the job ended, in log time
 * 16 f64 origin (`jobOrigin`), or -1
 * 24 u32 attempts
 * 28 u32 resultBytes
 * 32 u16 errorBytes
 * 34 u16 progressBytes
 * 36 u8  ending, an index into `JOB_ENDINGS`
 * 37 the last error and the progress in UTF-8, then the result
 * ```
 *
 * From feature level 4, a larger result is **stored**: it stays in the log entry that carried it.
 * Such a record is acked, and differs in three fields:
 *
 * ```text
 * 16 f64 the index of that entry
 * 36 u8  `STORED`, or `STORED_WITH_ORIGIN`
 * 37 the error and the progress, u32 the result's position in the entry, and the f64 origin if any
 * ```
 *
 * From feature level 6, `HAS_FACTS` is added to the ending, and the {@linkcode JobFacts} precede
 * the error. Their times count back from the end of the job, so a move need not change them.
 *
 * ```text
 * 37 f64 the time since the publish, or -1
 * 45 u32 the time since the start of the last attempt, or `NO_DURATION`
 * 49 u16 keyBytes
 * 51 u16 batchIdBytes
 * 53 the key and the batch id in UTF-8
 * ```
 *
 * @module
 */

import { QUEUE_SETTINGS } from "./settings.ts";

/**
 * How a job can end. Append only. The death reasons are dead letters, and `forwarded` is a
 * message that left by fan-out or redrive without being delivered.
 */
export const JOB_ENDINGS = [
  "acked",
  "maxDeliveries",
  "rejected",
  "expired",
  "canceled",
  "discarded",
  "dropped",
  "removed",
  "forwarded",
  "replaced",
  "overflow",
] as const;
export type JobEnding = (typeof JOB_ENDINGS)[number];

/** The endings of the finished jobs that a listing shows, by state. */
export const LISTED_ENDINGS = {
  completed: ["acked", "forwarded"],
  canceled: ["canceled"],
} as const satisfies Record<string, readonly JobEnding[]>;
export type FinishedState = keyof typeof LISTED_ENDINGS;

/** What is recorded about a job while it is live. */
export interface JobNote {
  /** The reason of its last failure. */
  readonly error?: string | undefined;
  /** JSON. */
  readonly progress?: string | undefined;
  /** For a job that was redriven: its first message. See {@linkcode jobOrigin}. */
  readonly origin?: number | undefined;
  /** For a parked dead letter: why it failed. */
  readonly ending?: JobEnding | undefined;
}

/** The location of a result in the shard's log. */
export interface StoredResult {
  readonly entryIndex: number;
  /** Its first byte in the entry's data. */
  readonly position: number;
  readonly length: number;
}

/** A result as the client encoded it, or its location. */
export type JobResult = Uint8Array | StoredResult;

/** A result up to this size stays in its record, which is cheaper than keeping a log entry. */
export const INLINE_RESULT_BYTES_MAX = 16;

/**
 * What a record keeps of its message, from feature level 6. A field is absent if it is not known.
 */
export interface JobFacts {
  readonly key?: string | undefined;
  readonly batchId?: string | undefined;
  /** In log time. */
  readonly publishedMs?: number | undefined;
  /** The start of the attempt that ended the job, in log time. */
  readonly startedMs?: number | undefined;
}

/** A record omits a longer key. */
export const RECORDED_KEY_LENGTH_MAX = 256;

export interface JobRecord extends JobNote, JobFacts {
  readonly offset: number;
  readonly endedMs: number;
  readonly ending: JobEnding;
  readonly attempts: number;
  /** Empty if the ack had none. For `replaced`: the id of the replacement. */
  readonly result: JobResult;
}

/**
 * The time that records spent in backups, which does not count toward their TTL. The TTL of a
 * record that ended before `untilMs` starts `forMs` later, and at the latest at `untilMs`.
 */
export interface RecordsPause {
  readonly forMs: number;
  /** The last restore, in log time. */
  readonly untilMs: number;
}

/** Consecutive records, in the order in which their jobs ended. */
export interface RecordRange {
  /** The offset of the oldest record. */
  readonly firstOffset: number;
  /** The offset of the newest record, plus 1. */
  readonly copiedTo: number;
}

/** The header of a redriven message that holds the id of its job. */
export const JOB_ID_HEADER = "flowmq-job-id";

/** The header of a delivered or redriven message that holds the checkpoint of its job, as JSON. */
export const CHECKPOINT_HEADER = "flowmq-checkpoint";

/**
 * The header with a job id that the publisher has chosen. As a header, it stays with the message
 * through outboxes, topics, dead-letter queues and backups.
 */
export const CUSTOM_ID_HEADER = "flowmq-custom-id";

const CUSTOM_ID_LENGTH_MAX = 128;

/**
 * Why a string is not a custom id; `undefined` if it is one. Without `/`, a full id has one
 * reading.
 */
export function customIdProblem(id: string): string | undefined {
  const isValid = id.length > 0 && id.length <= CUSTOM_ID_LENGTH_MAX &&
    !/[/\p{Cc}\p{Cs}]/u.test(id) &&
    id !== "." && id !== "..";
  if (isValid) return undefined;
  return `invalid job id ${
    JSON.stringify(id.slice(0, 2 * CUSTOM_ID_LENGTH_MAX))
  }: use 1 to ${CUSTOM_ID_LENGTH_MAX} ` +
    'characters without "/" or control characters, other than "." and ".."';
}

/** The custom id in a message's headers, if it has a valid one. */
export function customIdOf(headers: { readonly [name: string]: string }): string | undefined {
  const id = headers[CUSTOM_ID_HEADER];
  return id === undefined || customIdProblem(id) !== undefined ? undefined : id;
}

const PARTITIONS_MAX = QUEUE_SETTINGS.partitions.max;

/** An origin has room for the offset modulo this number. Only a skip reaches higher offsets. */
const ORIGIN_OFFSETS = 2 ** 53 / PARTITIONS_MAX;

/** Packs the partition number and offset of a job's first message into one number. */
export function jobOrigin(partition: number, offset: number): number {
  return offset % ORIGIN_OFFSETS * PARTITIONS_MAX + partition;
}

/** A partition number and an offset. */
export interface JobPlace {
  readonly partition: number;
  readonly offset: number;
}

/**
 * Unpacks an origin. The one of `candidates` that has this origin supplies an offset that did not
 * fit.
 */
export function placeOfOrigin(
  origin: number,
  candidates: readonly (JobPlace | undefined)[],
): JobPlace {
  return candidates.find((place) => place && jobOrigin(place.partition, place.offset) === origin) ??
    { partition: origin % PARTITIONS_MAX, offset: Math.floor(origin / PARTITIONS_MAX) };
}

/** The place that a job id names; `undefined` if it is not an id in `queue`. */
export function placeOfId(queue: string, id: string | undefined): JobPlace | undefined {
  if (id === undefined || !id.startsWith(queue)) return undefined;
  const match = /^\/(\d{1,4})\/(\d{1,15})$/.exec(id.slice(queue.length));
  if (match === null || Number(match[1]) >= PARTITIONS_MAX) return undefined;
  return { partition: Number(match[1]), offset: Number(match[2]) };
}

export const RECORD_HEAD_BYTES = 37;

/** Where the fields of the head are. */
export const RecordField = {
  offset: 0,
  endedMs: 8,
  origin: 16,
  entryIndex: 16,
  attempts: 24,
  resultBytes: 28,
  errorBytes: 32,
  progressBytes: 34,
  ending: 36,
  ageMs: 37,
  durationMs: 45,
  keyBytes: 49,
  batchIdBytes: 51,
} as const;

/** The flag in `ending`, and the size of the facts without the key and the batch id. */
export const HAS_FACTS = 64;
export const FACTS_BYTES = 16;
export const NO_DURATION = 2 ** 32 - 1;

export function hasFactsAt(view: DataView, at: number): boolean {
  return (view.getUint8(at + RecordField.ending) & HAS_FACTS) !== 0;
}

/** The size of what precedes a record's error. */
export function headBytesAt(view: DataView, at: number): number {
  if (!hasFactsAt(view, at)) return RECORD_HEAD_BYTES;
  return RECORD_HEAD_BYTES + FACTS_BYTES + view.getUint16(at + RecordField.keyBytes, true) +
    view.getUint16(at + RecordField.batchIdBytes, true);
}

function codeAt(view: DataView, at: number): number {
  return view.getUint8(at + RecordField.ending) & ~HAS_FACTS;
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** The values of `ending` in a record with a stored result. */
export const STORED = 128;
export const STORED_WITH_ORIGIN = 129;

/** The size of what follows the progress in a record with a stored result. */
export function locationBytes(ending: number): number {
  return ending === STORED ? 4 : 12;
}

/** The size of the record at `at`. */
export function recordBytesAt(view: DataView, at: number): number {
  const ending = codeAt(view, at);
  return headBytesAt(view, at) + detailBytesAt(view, at) +
    (ending < STORED ? view.getUint32(at + RecordField.resultBytes, true) : locationBytes(ending));
}

/** The size of a record's error and progress. */
export function detailBytesAt(view: DataView, at: number): number {
  return view.getUint16(at + RecordField.errorBytes, true) +
    view.getUint16(at + RecordField.progressBytes, true);
}

export function isStoredAt(view: DataView, at: number): boolean {
  return view.getUint8(at + RecordField.ending) >= STORED;
}

/** `undefined` if the record is malformed. */
export function endingAt(view: DataView, at: number): JobEnding | undefined {
  const ending = codeAt(view, at);
  return ending === STORED || ending === STORED_WITH_ORIGIN ? "acked" : JOB_ENDINGS[ending];
}

/** -1 if the record has no origin. */
export function originAt(view: DataView, at: number): number {
  const ending = codeAt(view, at);
  if (ending < STORED) return view.getFloat64(at + RecordField.origin, true);
  return ending === STORED ? -1 : view.getFloat64(positionField(view, at) + 4, true);
}

/** The record must have a stored result. */
export function storedResultAt(view: DataView, at: number): StoredResult {
  return {
    entryIndex: view.getFloat64(at + RecordField.entryIndex, true),
    position: view.getUint32(positionField(view, at), true),
    length: view.getUint32(at + RecordField.resultBytes, true),
  };
}

/** Writes the location of a result into a record whose error and progress have their sizes. */
export function setStoredResult(view: DataView, at: number, result: StoredResult): void {
  view.setFloat64(at + RecordField.entryIndex, result.entryIndex, true);
  view.setUint32(positionField(view, at), result.position, true);
}

function positionField(view: DataView, at: number): number {
  return at + headBytesAt(view, at) + detailBytesAt(view, at);
}

/** The stored results of consecutive records. Their entry indexes never decrease. */
export function* storedResultsIn(records: Uint8Array): Generator<StoredResult, undefined> {
  const view = viewOf(records);
  for (let at = 0; at < records.length; at += recordBytesAt(view, at)) {
    if (isStoredAt(view, at)) yield storedResultAt(view, at);
  }
}

/**
 * Locates consecutive results, the first of which starts `bytesLeft` before the end of their
 * stream.
 */
export function resultLocator(
  resultAt: (bytesLeft: number, length: number) => StoredResult,
  bytesLeft: number,
): (length: number) => StoredResult {
  return (length) => {
    bytesLeft -= length;
    return resultAt(bytesLeft + length, length);
  };
}

/**
 * Copies consecutive records for another shard's log time and log.
 *
 * @param locateNext Finds the next stored result in that log.
 */
export function moveRecords(
  records: Uint8Array,
  shiftMs: number,
  locateNext: (length: number) => StoredResult,
): Uint8Array {
  const shifted = records.slice();
  const view = viewOf(shifted);
  for (let at = 0; at < shifted.length; at += recordBytesAt(view, at)) {
    const field = at + RecordField.endedMs;
    view.setFloat64(field, view.getFloat64(field, true) + shiftMs, true);
    if (!isStoredAt(view, at)) continue;
    setStoredResult(view, at, locateNext(view.getUint32(at + RecordField.resultBytes, true)));
  }
  return shifted;
}
