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

export interface JobRecord extends JobNote {
  readonly offset: number;
  readonly endedMs: number;
  readonly ending: JobEnding;
  readonly attempts: number;
  /** As the client encoded it. Empty if the ack had none. For `replaced`: the id of the replacement. */
  readonly result: Uint8Array;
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

/** The header of a redriven message that holds the id of its job. */
export const JOB_ID_HEADER = "flowmq-job-id";

/**
 * The header with a job id that the publisher has chosen. As a header, it stays with the message
 * through outboxes, topics, dead-letter queues and backups.
 */
export const CUSTOM_ID_HEADER = "flowmq-custom-id";

const CUSTOM_ID_LENGTH_MAX = 128;

/** Why a string is not a custom id; `undefined` if it is one. Without `/`, a full id has one reading. */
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

/** Unpacks an origin. The one of `candidates` that has this origin supplies an offset that did not fit. */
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
  attempts: 24,
  resultBytes: 28,
  errorBytes: 32,
  progressBytes: 34,
  ending: 36,
} as const;

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** The size of the record at `at`. */
export function recordBytesAt(view: DataView, at: number): number {
  return RECORD_HEAD_BYTES + view.getUint32(at + RecordField.resultBytes, true) +
    view.getUint16(at + RecordField.errorBytes, true) +
    view.getUint16(at + RecordField.progressBytes, true);
}

/** Copies consecutive records, with their times shifted for another shard's log time. */
export function shiftRecords(records: Uint8Array, shiftMs: number): Uint8Array {
  const shifted = records.slice();
  const view = viewOf(shifted);
  for (let at = 0; at < shifted.length; at += recordBytesAt(view, at)) {
    const field = at + RecordField.endedMs;
    view.setFloat64(field, view.getFloat64(field, true) + shiftMs, true);
  }
  return shifted;
}
