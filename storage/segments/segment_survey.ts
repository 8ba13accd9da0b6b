/**
 * Maps the readable records and the holes of a corrupt segment, and decides whether a peer's record
 * is the one that a hole has lost.
 *
 * The end of a hole is never found by searching for a record, which a message body could imitate.
 * It follows from the stored length, from a salted mark, or from the next segment.
 *
 * @module
 */

import { EntryKind } from "../../raft/state/types.ts";
import {
  markBytes,
  markDataBytes,
  markKind,
  readU32,
  readU64,
  recordAlignment,
  recordBytes,
  recordDataBytesMax,
  type RecordEntry,
  recordFault,
  recordHeaderBytes,
} from "../files/record.ts";
import type { RecordPosition } from "./record_index.ts";
import { scanRecords, segmentHeaderBytes, wasDurable } from "./segment.ts";

/** Unreadable bytes, and the entries that they held: none, if only a mark is corrupt. */
export interface Hole {
  readonly start: RecordPosition;
  readonly end: RecordPosition;
  /** Whether `end` relies on the length in the corrupt record. */
  readonly isSized: boolean;
  /** The term of the first intact entry after the hole, if known. */
  laterTerm: number | undefined;
}

export interface SurveyOptions {
  readonly firstIndex: number;
  readonly salt: number;
  readonly sparse: boolean;
  /** Where the next segment starts. Absent for the newest, whose tail may be torn. */
  readonly next: { readonly firstIndex: number; readonly previousTerm?: number } | undefined;
}

export interface SegmentSurvey {
  /** The file offsets of the readable records, by index. */
  readonly offsets: ReadonlyMap<number, number>;
  readonly holes: readonly Hole[];
}

/** Surveys the contents of a segment's file. A torn tail is not a hole. */
export function surveySegment(bytes: Uint8Array, options: SurveyOptions): SegmentSurvey {
  const { salt, sparse, next } = options;
  const offsets = new Map<number, number>();
  const holes: Hole[] = [];
  const noteTerm = (term: number | undefined): void => {
    for (let i = holes.length - 1; i >= 0 && holes[i]!.laterTerm === undefined; i--) {
      holes[i]!.laterTerm = term;
    }
  };
  let place = { position: segmentHeaderBytes, nextIndex: options.firstIndex };
  let term = 0;
  for (;;) {
    const scan = scanRecords(bytes.subarray(place.position), place.nextIndex, term, salt, sparse);
    for (const offset of scan.offsets) {
      const at = place.position + offset;
      offsets.set(readU64(bytes, at + 16), at);
      noteTerm(readU64(bytes, at + 8));
    }
    term = scan.lastTerm;
    const start = { position: place.position + scan.end, nextIndex: scan.nextIndex };
    const isHole = next === undefined
      ? wasDurable(bytes.subarray(start.position), start.nextIndex, salt)
      : scan.fault !== undefined || !sparse && start.nextIndex < next.firstIndex;
    if (!isHole) break;
    const sized = placeAfterRecord(bytes, start, options);
    const end = sized ?? (sparse ? undefined : findMark(bytes, start, salt)) ?? (next && {
      position: Math.max(bytes.length, start.position),
      nextIndex: Math.max(next.firstIndex, start.nextIndex),
    });
    if (end === undefined) break;
    holes.push({ start, end, isSized: sized !== undefined, laterTerm: undefined });
    place = end;
  }
  noteTerm(next?.previousTerm);
  return { offsets, holes };
}

/** The place after a corrupt record or mark, if a valid one that continues the log starts there. */
function placeAfterRecord(
  bytes: Uint8Array,
  { position: at, nextIndex: index }: RecordPosition,
  { salt, sparse }: SurveyOptions,
): RecordPosition | undefined {
  if (at + recordHeaderBytes > bytes.length) return undefined;
  const kind = bytes[at + 24]!;
  const length = readU32(bytes, at + 4);
  const isMark = kind === markKind || kind > EntryKind.configChange && length === markDataBytes;
  if (!isMark && length > recordDataBytesMax) return undefined;
  const position = at + (isMark ? markBytes : recordBytes(length));
  if (recordFault(bytes, position, bytes.length, salt) !== undefined) return undefined;
  const nextIndex = readU64(bytes, position + 16);
  const continues = sparse ? nextIndex > index : nextIndex === (isMark ? index : index + 1);
  return continues ? { position, nextIndex } : undefined;
}

/** The first mark after a place. The stale marks of a reused file have lower indexes. */
function findMark(
  bytes: Uint8Array,
  start: RecordPosition,
  salt: number,
): RecordPosition | undefined {
  const last = bytes.length - markBytes;
  for (let at = start.position + recordAlignment; at <= last; at += recordAlignment) {
    if (bytes[at + 24] !== markKind || readU32(bytes, at + 4) !== markDataBytes) continue;
    const nextIndex = readU64(bytes, at + 16);
    if (nextIndex < start.nextIndex) continue;
    if (recordFault(bytes, at, bytes.length, salt) === undefined) {
      return { position: at, nextIndex };
    }
  }
  return undefined;
}

/**
 * Whether a peer's entry is provably the one that was stored at `position` in a hole. Its index
 * alone proves nothing, because the entry may be uncommitted, and neither does the corrupt record's
 * own term. One of these must hold:
 *
 * - The stored checksum is the entry's.
 * - All other stored bytes are the entry's.
 * - A later intact entry has the same term. That term's leader created both, and this log matches
 *   the leader's up to the later one (Raft's log matching property).
 */
export function fillsHole(
  bytes: Uint8Array,
  { end, isSized, laterTerm }: Hole,
  position: number,
  entry: RecordEntry,
): boolean {
  const record = entry.bytes.subarray(entry.start, entry.end);
  // With another size, the stored length is corrupt, and what follows may be a message body.
  if (isSized && position + record.length !== end.position) return false;
  if (entry.term === laterTerm) return true;
  const stored = bytes.subarray(position, Math.min(position + record.length, end.position));
  return stored.length >= 4 && readU32(stored, 0) === readU32(record, 0) ||
    stored.length === record.length && stored.every((byte, i) => i < 4 || byte === record[i]);
}
