/**
 * Verifies a segment in small steps. No file stays open between them, so the caller may
 * pause for any time, and must stop once the segment is rewritten or deleted.
 *
 * @module
 */

import type { FileSystem } from "../../lib/runtime/file_system.ts";
import { CorruptRecordError } from "../files/errors.ts";
import { attempt, isUnreadable } from "../files/failures.ts";
import { RecordEntry } from "../files/record.ts";
import { borrowFile } from "./open_segments.ts";
import { readHeaderBytes, segmentHeaderBytes, segmentVersionOf } from "./segment.ts";
import { readSegment } from "./segment_reader.ts";
import type { ArchivedSegment } from "./sparse_segment.ts";

/** How much is read in one step, unless a record is larger. */
const chunkBytes = 256 * 1024;

/**
 * Yields the number of bytes verified in each step.
 *
 * @param lastIndex For a segment that may still change: the last entry that is final.
 * @throws {CorruptRecordError} when the segment is corrupt or missing, or the disk cannot read it.
 * @throws {StorageFailedError} when the file system fails otherwise.
 */
export function* checkSegment(
  files: FileSystem,
  segment: ArchivedSegment,
  lastIndex = Infinity,
): Generator<number, void> {
  const { path, salt, sparse, bytes: size } = segment;
  const place = { position: segmentHeaderBytes, nextIndex: segment.firstIndex, previousTerm: 0 };
  const corrupt = (reason: string, { position, nextIndex } = place) =>
    new CorruptRecordError(path, position, nextIndex, reason);
  const read = <T>(work: () => T): T => {
    try {
      return attempt("read", path, work);
    } catch (error) {
      throw isUnreadable(error) ? corrupt(`it cannot be read (${error.message})`) : error;
    }
  };
  const header = read(() => readHeaderBytes(borrowFile(files, segment)));
  if (segmentVersionOf(header, path) === undefined) {
    throw corrupt("the header is corrupt", { ...place, position: 0 });
  }
  const spare = new Uint8Array(Math.min(chunkBytes, size));
  let records = 0;
  while (place.nextIndex <= lastIndex) {
    const options = { ...place, salt, size, chunkBytes, sparse, spare };
    const next = read(() => readSegment(borrowFile(files, segment), options).next());
    if (next.done) {
      const { fault } = next.value;
      if (fault !== undefined) throw corrupt(fault.reason, { ...place, ...next.value });
      if (records === segment.records) return;
      throw corrupt(`the segment has ${records} records, expected ${segment.records}`);
    }
    const { bytes, position, offsets } = next.value;
    const last = new RecordEntry(bytes, offsets.at(-1)!);
    const verifiedBytes = position + last.end - place.position;
    records += offsets.length;
    place.position += verifiedBytes;
    place.nextIndex = last.index + 1;
    place.previousTerm = last.term;
    yield verifiedBytes;
  }
}
