/**
 * The ready messages that are not fresh, because they were requeued or have a priority. There is
 * one list per priority, sorted by offset.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import { OffsetSet } from "../structures/offset_set.ts";

/** The highest priority. The lowest is 0, the default. */
export const PRIORITY_MAX: number = COMMAND_BOUNDS.priorityMax;

export class ReadyLists {
  /** The number of consecutive deliveries that skipped an older message. */
  passedOver = 0;
  /** Indexed by priority, up to the highest one seen. */
  #lines: readonly OffsetSet[] = NO_LINES;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get memoryBytes(): number {
    return this.#size === 0 ? 0 : this.#lines.reduce((sum, line) => sum + line.memoryBytes, 0);
  }

  /** Adds a message. The priority is 0 to 15. */
  add(offset: number, priority: number): void {
    while (this.#lines.length <= priority) this.#lines = [...this.#lines, new OffsetSet()];
    this.#lines[priority]!.add(offset);
    this.#size++;
  }

  has(offset: number, priority: number): boolean {
    return this.#lines[priority]?.has(offset) ?? false;
  }

  delete(offset: number, priority: number): void {
    this.#lines[priority]!.delete(offset);
    this.#size--;
  }

  clear(): void {
    this.#lines = NO_LINES;
    this.#size = 0;
  }

  /**
   * Returns the first message of the highest priority, or the oldest one after `starvationLimit`
   * consecutive skips (0 is no limit). Fresh messages have priority 0; `freshOffset` is the oldest
   * one, or `Infinity`. `rival` is a message outside these lists with a priority above 0.
   */
  next(freshOffset: number, starvationLimit: number, rival = Infinity, rivalPriority = 0): number {
    let oldest = Math.min(freshOffset, rival);
    let next = rival;
    for (let priority = 0; priority < this.#lines.length; priority++) {
      const { lowest } = this.#lines[priority]!;
      if (lowest < oldest) oldest = lowest;
      if (lowest === Infinity || priority === 0 || priority < rivalPriority) continue;
      next = priority === rivalPriority ? Math.min(lowest, rival) : lowest;
    }
    const isStarved = starvationLimit > 0 && this.passedOver >= starvationLimit;
    if (next === Infinity || isStarved) next = oldest;
    this.passedOver = next === oldest ? 0 : this.passedOver + 1;
    return next;
  }

  /** The oldest message of any priority; `Infinity` if there is none. */
  get oldest(): number {
    return this.#lines.reduce((oldest, { lowest }) => Math.min(oldest, lowest), Infinity);
  }

  capture(): readonly OffsetSet[] {
    return this.#size === 0 ? NO_LINES : this.#lines.map((line) => line.capture());
  }

  /** Checks that each message is in the list of its priority. */
  checkInvariants(isReady: (offset: number, priority: number) => boolean): void {
    let size = 0;
    for (const [priority, line] of this.#lines.entries()) {
      line.checkInvariants();
      for (const offset of line) {
        invariant(isReady(offset, priority), "A ready message is in the list of its priority");
        size++;
      }
    }
    invariant(size === this.#size, "The size matches the priority lists");
  }
}

// Shared, because many partitions may have no such messages.
const NO_LINES: readonly OffsetSet[] = [];
