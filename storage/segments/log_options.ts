/**
 * The settings of a log.
 *
 * @module
 */

import type { DiskFullError } from "../files/errors.ts";

const readAheadBytesMin = 4096;

/** A write to a log's newest segment that is not yet durable. */
export interface LogWrite {
  readonly path: string;
  readonly position: number;
  /** A mark and the records that it describes. */
  readonly parts: readonly Uint8Array[];
  /** Makes the file itself durable, if it is still open. */
  readonly sync: () => Promise<void>;
  /**
   * Like `sync`, for a write that bypasses the journal. It may also preallocate space, since the
   * next writes will probably bypass it too.
   */
  readonly syncAlone: () => Promise<void>;
}

/** The journal (`journal.ts`), as a log sees it: it makes several logs durable with one sync. */
export interface SharedSync {
  /** Whether logs share syncs. Otherwise each log is synced separately. */
  readonly isShared: boolean;
  /** Makes a write durable, together with those of other logs. */
  sync(write: LogWrite): Promise<void>;
  /**
   * Syncs a file and invalidates its writes in the journal, so that it may be truncated or
   * replaced.
   */
  release(path: string): Promise<void>;
}

/** Settings of a {@linkcode SegmentedLog}. */
export interface SegmentedLogOptions {
  /** The shard number, stored in each segment. */
  readonly shard: number;
  /**
   * The log rolls over to a new segment before exceeding this size.
   *
   * @default {67108864}
   */
  readonly segmentBytesMax?: number;
  /**
   * Memory for the newest entries.
   *
   * @default {33554432}
   */
  readonly recentBytesMax?: number;
  /**
   * Memory for entries that were read from files, and as much again for the page checksums of
   * entries that are read out of order.
   *
   * @default {8388608}
   */
  readonly loadedBytesMax?: number;
  /**
   * How far a file read extends beyond the requested entry, at most. A read always continues to the
   * next indexed offset (`record_index.ts`).
   *
   * @default {1048576}
   */
  readonly readAheadBytes?: number;
  /**
   * The unit of out-of-order reads, which has its own checksum in memory (`page_checksums.ts`).
   *
   * @default {2048}
   */
  readonly pageBytes?: number;
  /**
   * The size of each encoding buffer.
   *
   * @default {262144}
   */
  readonly bufferBytes?: number;
  /**
   * Space to preallocate in the newest segment for small writes, or 0 for none.
   *
   * @default {262144}
   */
  readonly reserveBytes?: number;
  /**
   * The number of obsolete segments to keep for reuse, or 0 for none.
   *
   * @default {2}
   */
  readonly sparesMax?: number;
  /**
   * The node's secret 32-bit seed for the checksums of marks.
   *
   * @default {0}
   */
  readonly salt?: number;
  /**
   * Called when a write fails on a full disk. No data is lost. The write is retried when the
   * promise resolves, and fails when it rejects.
   *
   * @default {rejects with the error}
   */
  readonly whenFull?: DiskFullHandler;
  /**
   * A recent reading of the disk's free space, which limits the size of segments. It is called for
   * every entry.
   *
   * @default {returns Infinity}
   */
  readonly freeBytes?: () => number;
  /**
   * The journal through which this log shares syncs with other logs.
   *
   * @default {each log is synced by itself}
   */
  readonly journal?: SharedSync | undefined;
}

export type DiskFullHandler = (error: DiskFullError) => Promise<void>;

/** Fails at once instead of waiting for free space. */
export const failWhenFull: DiskFullHandler = (error) => Promise.reject(error);

/** A new segment takes at most this fraction of the free space. */
const FREE_SPACE_FRACTION = 1 / 8;
const SMALL_SEGMENT_BYTES = 4 * 1024 * 1024;

/**
 * The size limit for a segment that is written now. Compaction frees a segment only after it has
 * copied the live entries, so segments shrink with the free space, and their copies still fit.
 */
export function segmentBytesNow(options: Required<SegmentedLogOptions>): number {
  const bytes = Math.max(SMALL_SEGMENT_BYTES, FREE_SPACE_FRACTION * options.freeBytes());
  return Math.min(options.segmentBytesMax, bytes);
}

/**
 * Fills in the defaults, and checks the options.
 *
 * @throws {RangeError} when an option is invalid.
 */
export function resolveLogOptions(options: SegmentedLogOptions): Required<SegmentedLogOptions> {
  const { whenFull = failWhenFull, freeBytes = () => Infinity, journal, ...sizes } = options;
  const complete = {
    segmentBytesMax: 64 * 1024 * 1024,
    recentBytesMax: 32 * 1024 * 1024,
    loadedBytesMax: 8 * 1024 * 1024,
    readAheadBytes: 1024 * 1024,
    pageBytes: 2 * 1024,
    bufferBytes: 256 * 1024,
    reserveBytes: 256 * 1024,
    sparesMax: 2,
    salt: 0,
    ...sizes,
  };
  for (const [name, value] of Object.entries(complete)) {
    if (!Number.isSafeInteger(value) || value < 0) {
      throw new RangeError(
        `Cannot open a log: ${name} must be a non-negative integer, got ${value}`,
      );
    }
  }
  if (complete.readAheadBytes < readAheadBytesMin) {
    throw new RangeError(
      `Cannot open a log: readAheadBytes is less than ${readAheadBytesMin}: ` +
        `current value is ${complete.readAheadBytes}`,
    );
  }
  if (complete.pageBytes === 0) throw new RangeError("Cannot open a log: pageBytes is 0");
  return { ...complete, whenFull, freeBytes, journal };
}
