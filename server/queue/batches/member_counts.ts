/**
 * Cumulative counts of the members of a job batch. Every number only grows, so reports can be
 * repeated, reordered and skipped.
 *
 * The encoded form is a list of numbers: `joined`, the four outcomes, and then three numbers for
 * each generation, ascending: the generation, its ended members and its added members.
 *
 * @module
 */

import { COMMAND_BOUNDS, isIntegerIn } from "../../../format/limits.ts";
import { LargeMap } from "../structures/large_collections.ts";

/** How a member ended. The values are positions in the encoded form. */
export const MemberOutcome = { succeeded: 1, failed: 2, canceled: 3, skipped: 4 } as const;
export type MemberOutcome = (typeof MemberOutcome)[keyof typeof MemberOutcome];

const JOINED = 0;
const TOTALS = 5;

/** Keeps the sum over all sources and generations a safe integer. */
const COUNT_MAX = 2 ** 32;

interface GenerationCounts {
  ended: number;
  /** Counted in the partitions of their parents. */
  added: number;
}

export class MemberCounts {
  readonly #totals = [0, 0, 0, 0, 0];
  readonly #generations = new LargeMap<number, GenerationCounts>();

  static isValid(counts: readonly number[]): boolean {
    return counts.length >= TOTALS && (counts.length - TOTALS) % 3 === 0 &&
      counts.every((count, at) =>
        at >= TOTALS && (at - TOTALS) % 3 === 0
          ? isIntegerIn(count, 0, COMMAND_BOUNDS.batchGenerationsMax - 1)
          : isIntegerIn(count, 0, COUNT_MAX)
      );
  }

  static decode(encoded: readonly number[]): MemberCounts {
    const counts = new MemberCounts();
    counts.raiseTo(encoded);
    return counts;
  }

  /** The members of generation 0 that were published. */
  get joined(): number {
    return this.#totals[JOINED]!;
  }

  /** The members that acks have added. */
  get added(): number {
    return this.#generations.values().reduce((sum, { added }) => sum + added, 0);
  }

  of(outcome: MemberOutcome): number {
    return this.#totals[outcome]!;
  }

  join(): void {
    this.#totals[JOINED]!++;
  }

  add(generation: number): void {
    this.#generation(generation).added++;
  }

  end(generation: number, outcome: MemberOutcome, count = 1): void {
    this.#totals[outcome]! += count;
    this.#generation(generation).ended += count;
  }

  /** Raises each number to that of a report, and adds the increases to `sum`. */
  raiseTo(encoded: readonly number[], sum?: MemberCounts): void {
    for (let at = 0; at < TOTALS; at++) {
      const more = Math.max(0, encoded[at]! - this.#totals[at]!);
      this.#totals[at]! += more;
      if (sum !== undefined) sum.#totals[at]! += more;
    }
    for (let at = TOTALS; at < encoded.length; at += 3) {
      const own = this.#generation(encoded[at]!);
      const ended = Math.max(0, encoded[at + 1]! - own.ended);
      const added = Math.max(0, encoded[at + 2]! - own.added);
      for (const counts of sum === undefined ? [own] : [own, sum.#generation(encoded[at]!)]) {
        counts.ended += ended;
        counts.added += added;
      }
    }
  }

  /**
   * Whether all members have ended, if generation 0 has `published` members. Totals would not do:
   * a child that is reported before its parent would stand in for a member that still runs.
   */
  haveAllEnded(published: number): boolean {
    return (this.#generations.get(0)?.ended ?? 0) >= published &&
      this.#generations.values().every(({ ended, added }) => ended >= added);
  }

  /** Frees the counts by generation, which a finished batch does not need. Keeps `added`. */
  collapse(): void {
    const { added } = this;
    this.#generations.clear();
    if (added > 0) this.#generations.set(1, { ended: 0, added });
  }

  encode(): number[] {
    const generations = [...this.#generations].sort(([a], [b]) => a - b);
    return [
      ...this.#totals,
      ...generations.flatMap(([at, { ended, added }]) => [at, ended, added]),
    ];
  }

  #generation(generation: number): GenerationCounts {
    let counts = this.#generations.get(generation);
    if (counts === undefined) this.#generations.set(generation, counts = { ended: 0, added: 0 });
    return counts;
  }
}
