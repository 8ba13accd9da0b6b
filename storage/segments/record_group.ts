/**
 * Finds the end of a recycled segment.
 *
 * In a recycled file, stale records with valid checksums follow the newest ones, and a scan must
 * not run into them. Indexes cannot distinguish them, because a stale payload holds client-chosen
 * bytes that could imitate the next record. So each mark stores the total length and checksum sum
 * of the records after it, and the header does the same for the first group. Clients cannot forge a
 * mark, because its checksum is seeded with the salt. A complete group is therefore followed by
 * either a mark or the end. (A stale record could still pass for one that a crash tore out of a
 * group, but only with the same index, term and checksum at the same offset.)
 *
 * An incomplete group was never synced, so all of it is dropped. For the same reason, a recycled
 * segment is never truncated within a group: to replace a log suffix, the prefix is copied to a new
 * file (`segment_writer.ts`).
 *
 * @module
 */

import { type ReadableFile, readFull } from "../../lib/runtime/file_system.ts";
import {
  decodeGroup,
  markBytes,
  markKind,
  readU32,
  readU64,
  recordBytes,
  recordFault,
  type RecordGroup,
  recordHeaderBytes,
} from "../files/record.ts";
import { type SegmentHeader, segmentHeaderBytes, wasDurable } from "./segment.ts";

/** How much of a file is read at once. */
const chunkBytes = 1024 * 1024;

/** How often to search for the end before assuming corruption. A running node may be appending. */
const attemptsMax = 5;

export type GroupedSegment = Pick<SegmentHeader, "firstIndex" | "salt" | "firstGroup">;

/**
 * Where to stop reading a log's newest segment: after the last complete group if the file is
 * recycled, otherwise at the end of the file.
 */
export function usedBytes(file: ReadableFile, header: GroupedSegment): number {
  const size = file.size();
  if (header.firstGroup === undefined) return size;
  for (let attempt = 1; attempt <= attemptsMax; attempt++) {
    const { end, nextIndex } = new GroupReader(file, header, header.firstGroup).lastGroup();
    const rest = new Uint8Array(size - end);
    const length = readFull(file, rest, end);
    if (!wasDurable(rest.subarray(0, length), nextIndex, header.salt)) return end;
    // A later mark shows that records past this end were durable. Either a running node has just
    // appended them, so retry, or the file is corrupt.
  }
  // The caller's scan will report the corruption.
  return size;
}

/** The end of a segment's records. */
interface GroupEnd {
  readonly end: number;
  /** The index of the record that would follow. */
  readonly nextIndex: number;
}

/** Skips from group to group by reading record headers. Only the last group is read in full. */
class GroupReader {
  readonly #file: ReadableFile;
  readonly #size: number;
  readonly #salt: number;
  #chunk = new Uint8Array();
  #chunkStart = 0;
  #nextIndex: number;
  #group: RecordGroup;

  constructor(file: ReadableFile, header: GroupedSegment, firstGroup: RecordGroup) {
    this.#file = file;
    this.#size = file.size();
    this.#salt = header.salt;
    this.#nextIndex = header.firstIndex;
    this.#group = firstGroup;
  }

  lastGroup(): GroupEnd {
    let start = segmentHeaderBytes;
    for (;;) {
      // Marks can be adjacent: after a crash within a group, recovery writes another directly after
      // the first.
      for (let group = this.#groupAt(start); group !== undefined; group = this.#groupAt(start)) {
        this.#group = group;
        start += markBytes;
      }
      const before = { end: start, nextIndex: this.#nextIndex };
      const end = start + this.#group.bytes;
      if (!this.#skipGroup(start, end)) return before;
      if (this.#groupAt(end) === undefined) {
        return this.#isValid(start, end) ? { end, nextIndex: this.#nextIndex } : before;
      }
      start = end;
    }
  }

  /** Advances `#nextIndex` past a group, and returns whether its record headers match its mark. */
  #skipGroup(start: number, end: number): boolean {
    let checksum = 0;
    let at = start;
    while (at < end) {
      const head = this.#read(at, recordHeaderBytes);
      if (head === undefined || readU64(head, 16) !== this.#nextIndex) return false;
      // A torn header may hold any length.
      const length = readU32(head, 4);
      if (length > end - at) return false;
      this.#nextIndex++;
      checksum = (checksum + readU32(head, 0)) >>> 0;
      at += recordBytes(length);
    }
    return at === end && checksum === this.#group.checksum;
  }

  /** Whether all records of a group are valid. */
  #isValid(start: number, end: number): boolean {
    const bytes = this.#read(start, end - start);
    if (bytes === undefined) return false;
    for (let at = 0; at < bytes.length; at += recordBytes(readU32(bytes, at + 4))) {
      if (recordFault(bytes, at, bytes.length) !== undefined) return false;
    }
    return true;
  }

  /** The group described by the mark at an offset, if there is a mark. */
  #groupAt(at: number): RecordGroup | undefined {
    const bytes = this.#read(at, markBytes);
    if (bytes === undefined || bytes[24] !== markKind) return undefined;
    if (readU64(bytes, 16) !== this.#nextIndex) return undefined;
    if (recordFault(bytes, 0, markBytes, this.#salt) !== undefined) return undefined;
    return decodeGroup(bytes, recordHeaderBytes);
  }

  /** Returns `undefined` if the range extends past the end of the file. */
  #read(position: number, length: number): Uint8Array | undefined {
    const from = position - this.#chunkStart;
    if (from >= 0 && from + length <= this.#chunk.length) {
      return this.#chunk.subarray(from, from + length);
    }
    if (position + length > this.#size) return undefined;
    const chunk = new Uint8Array(Math.min(Math.max(chunkBytes, length), this.#size - position));
    this.#chunk = chunk.subarray(0, readFull(this.#file, chunk, position));
    this.#chunkStart = position;
    return this.#chunk.length < length ? undefined : this.#chunk.subarray(0, length);
  }
}
