/**
 * The ready messages of a model partition in delivery order: highest priority first, then lowest
 * offset.
 *
 * @module
 */

/** The fields that determine delivery order. */
export interface Ranked {
  readonly offset: number;
  readonly priority: number;
}

const PRIORITIES = 16;

/** One list per priority, each in offset order. */
export class ReadyLists<T extends Ranked> {
  readonly #lines: T[][] = Array.from({ length: PRIORITIES }, () => []);
  /** Number of consecutive deliveries that have skipped an older message. */
  #passedOver = 0;

  /** Inserts a message in order. */
  add(message: T): void {
    const line = this.#lines[message.priority]!;
    line.splice(placeIn(line, message.offset), 0, message);
  }

  remove(message: T): void {
    const line = this.#lines[message.priority]!;
    line.splice(placeIn(line, message.offset), 1);
  }

  /**
   * Finds the next message to deliver and counts it as delivered, without removing it. At most
   * `starvationLimit` consecutive deliveries may skip an older message. 0 means no limit.
   */
  next(starvationLimit: number): T | undefined {
    const first = this.first();
    if (first === undefined) return undefined;
    const oldest = this.oldest()!;
    const isStarved = starvationLimit > 0 && this.#passedOver >= starvationLimit;
    const next = isStarved ? oldest : first;
    this.#passedOver = next === oldest ? 0 : this.#passedOver + 1;
    return next;
  }

  /** The oldest message of the highest priority. */
  first(): T | undefined {
    return this.#lines.findLast(({ length }) => length > 0)?.[0];
  }

  /** The oldest message, whatever its priority. */
  oldest(): T | undefined {
    let oldest: T | undefined;
    for (const [first] of this.#lines) {
      if (first !== undefined && !(oldest !== undefined && oldest.offset < first.offset)) {
        oldest = first;
      }
    }
    return oldest;
  }
}

/** The position or insertion point of an offset in a list. */
function placeIn(line: readonly Ranked[], offset: number): number {
  // Nearly always it is the newest or the oldest.
  if (line.length === 0 || line.at(-1)!.offset < offset) return line.length;
  let low = 0;
  let high = line.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (line[middle]!.offset < offset) low = middle + 1;
    else high = middle;
  }
  return low;
}
