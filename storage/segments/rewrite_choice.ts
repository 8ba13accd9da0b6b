/**
 * Decides which segments are worth rewriting to a sparse one.
 *
 * Two rules bound write amplification. A segment is rewritten once half of its bytes are dead (no
 * longer needed), so a rewrite copies no more than it frees. Adjacent small segments are merged,
 * but not with a much larger one. So a segment that is copied only to be merged grows by at least
 * half each time, and a lone message at the head of a long log costs one small file.
 *
 * While disk space is short, a smaller share of dead bytes suffices, if such segments together free
 * enough, and copies that fit on the disk go first.
 *
 * Live bytes are estimated by assuming equal record sizes within each 64 KiB, and equal message
 * sizes within a record that can be trimmed. A wrong estimate costs one copy, after which the
 * segment holds exactly the live records.
 *
 * @module
 */

import type { IndexSet } from "./index_set.ts";
import type { ArchivedSegment } from "./sparse_segment.ts";

/**
 * Every segment counts as at least this fraction of the maximum segment size, so that tiny files
 * are merged whatever their relative sizes.
 */
const weightShareMin = 1 / 1024;

/** The most segments merged at once, which limits the work lost in a crash. */
const groupMax = 16;

/**
 * A mostly live segment is merged only if it makes up at most this fraction of the group's weight.
 */
const heavyShare = 2 / 3;

/** The dead share at which a segment is rewritten, and the lower ones for a disk that is short. */
const deadShares = [1 / 2, 1 / 4, 1 / 16, 1 / 64, 1 / 256] as const;

export interface RewriteLimits {
  /** The fraction of a segment that must be dead. */
  readonly deadShareMin: number;
  /** The most that one rewrite may copy. */
  readonly copyBytesMax: number;
}

const usualLimits: RewriteLimits = { deadShareMin: deadShares[0], copyBytesMax: Infinity };

export interface SegmentUse {
  readonly segment: ArchivedSegment;
  readonly liveBytes: number;
}

/**
 * The limits while disk space is short. They have the highest dead share that frees `gainBytesMin`,
 * so that the cheapest space is reclaimed first, and a small gain causes no large copy.
 */
export function limitsWhenShort(
  uses: readonly SegmentUse[],
  gainBytesMin: number,
  copyBytesMax: number,
): RewriteLimits {
  const gainAt = (deadShareMin: number): number =>
    uses.filter(({ segment }) => !isEmpty(segment))
      .filter((use) => use.liveBytes <= copyBytesMax && isDeadEnough(use, deadShareMin))
      .reduce((sum, { segment, liveBytes }) => sum + segment.bytes - liveBytes, 0);
  const deadShareMin = deadShares.find((share) => gainAt(share) >= gainBytesMin) ?? deadShares[0];
  // If no copy seems to fit, half-dead segments are tried anyway, because an estimate may be too
  // high.
  return gainAt(deadShareMin) > 0 ? { deadShareMin, copyBytesMax } : usualLimits;
}

function isDeadEnough({ segment, liveBytes }: SegmentUse, deadShareMin: number): boolean {
  return liveBytes <= segment.bytes * (1 - deadShareMin);
}

/** Rewriting a sparse segment without records would free nothing. */
function isEmpty({ sparse, records }: ArchivedSegment): boolean {
  return sparse && records === 0;
}

interface Candidate {
  readonly segment: ArchivedSegment;
  /** Whether enough of the segment's bytes are no longer needed to justify a rewrite. */
  readonly isDead: boolean;
  /** The bytes that a rewrite would copy, or the minimum weight if that is greater. */
  readonly weight: number;
}

/** Scans segments in order and selects groups to merge. */
export class RewriteChooser {
  readonly #bytesMax: number;
  readonly #limits: RewriteLimits;
  #run: Candidate[] = [];
  #bytes = 0;

  /** `bytesMax` is the target maximum segment size. */
  constructor(bytesMax: number, limits: RewriteLimits = usualLimits) {
    this.#bytesMax = bytesMax;
    this.#limits = limits;
  }

  /**
   * Considers the next segment. If it ends a run of candidates, returns those to merge, otherwise
   * none.
   */
  next(segment: ArchivedSegment, liveBytes: number): readonly ArchivedSegment[] {
    const { deadShareMin, copyBytesMax } = this.#limits;
    const isDead = isDeadEnough({ segment, liveBytes }, deadShareMin);
    const isSmall = segment.sparse && liveBytes <= this.#bytesMax / 2;
    const isCandidate = (isDead || isSmall) && liveBytes <= copyBytesMax;
    const isFull = this.#run.length === groupMax ||
      this.#bytes + liveBytes > Math.min(this.#bytesMax, copyBytesMax);
    const chosen = isFull || !isCandidate ? this.finish() : [];
    if (isCandidate) {
      const weight = Math.max(weightShareMin * this.#bytesMax, liveBytes);
      this.#run.push({ segment, isDead: isDead && !isEmpty(segment), weight });
      this.#bytes += liveBytes;
    }
    return chosen;
  }

  /** Ends the scan. Returns the last segments to merge, if any. */
  finish(): readonly ArchivedSegment[] {
    const chosen = choose(this.#run);
    this.#run = [];
    this.#bytes = 0;
    return chosen;
  }
}

function choose(run: readonly Candidate[]): readonly ArchivedSegment[] {
  let total = 0;
  for (const { weight } of run) total += weight;
  const heavy = run.findIndex(({ isDead, weight }) => !isDead && weight > total * heavyShare);
  if (heavy >= 0) {
    const before = choose(run.slice(0, heavy));
    return before.length > 0 ? before : choose(run.slice(heavy + 1));
  }
  const isWorthwhile = run.length > 1 || run.some(({ isDead }) => isDead);
  return isWorthwhile ? run.map(({ segment }) => segment) : [];
}

/** Estimates how many bytes of a segment are live. */
export function estimateLiveBytes(segment: ArchivedSegment, live: IndexSet): number {
  const { firstIndex, lastIndex, records, bytes, sparse, places } = segment;
  const count = live.countIn(firstIndex, lastIndex + 1);
  if (count === 0) return 0;
  const weight = live.weightIn(firstIndex, lastIndex + 1);
  if (weight === records) return bytes;
  // Comparing with the weight at the last rewrite keeps a segment from being trimmed repeatedly.
  if (sparse) return bytes * Math.min(count / records, weight / (segment.weight ?? records));
  let liveBytes = 0;
  for (const { nextIndex, position, endIndex, endPosition } of places.ranges(lastIndex, bytes)) {
    // The newest segment may have grown since it was described.
    if (nextIndex > lastIndex) break;
    const share = live.weightIn(nextIndex, endIndex) / (endIndex - nextIndex);
    liveBytes += share * (endPosition - position);
  }
  return liveBytes;
}
