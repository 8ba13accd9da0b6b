/**
 * Decides which queues get the next rounds of a relay, and how much each round may read. It keeps
 * blocked queues from delaying healthy ones, however many there are:
 *
 * - Retries of blocked queues have their own slots, and read one row.
 * - A queue that has not failed yet may still be blocked, so these queues are taken from both ends
 *   of the line. The front is fair to all, and the back lets a new row pass a burst of them.
 * - A full queue holds its round until the publish times out. If such rounds hold all batch slots,
 *   other queues continue with small rounds.
 *
 * @module
 */

import type { OutboxHead } from "./outbox_table.ts";

/** A round reads no further row once it has reached either limit. */
export interface RoundSize {
  readonly rows: number;
  readonly bytes: number;
}

/** The kinds of rounds. Their slots and sizes bound the relay's memory. */
const SLOTS = {
  batch: { countMax: 8, rows: Infinity, bytes: 2 * 1024 * 1024 },
  small: { countMax: 1_024, rows: 100, bytes: 16 * 1024 },
  retry: { countMax: 128, rows: 1, bytes: 1 },
} as const;

/** The place of a running round. */
export interface Slot {
  kind: keyof typeof SLOTS;
}

/**
 * The most first attempts, and the most retries, that start together. Bounds the wait for a
 * statement.
 */
const STARTS_MAX = 8;

/** How many heads to list of each sort: the oldest, the newest, and retries. */
export const LISTED_MAX = 128;

/** How long queues wait for a batch slot before they get small rounds. */
export const STALL_MS = 500;

export class RoundScheduler {
  readonly #counts = { batch: 0, small: 0, retry: 0 };
  /** Heads without a failed attempt, in the order in which their queues were first listed. */
  #untried: OutboxHead[] = [];
  #retries: OutboxHead[] = [];
  #takesNewest = false;
  #batchStartedAtMs = -Infinity;

  get hasUntried(): boolean {
    return this.#untried.length > 0;
  }

  get isEmpty(): boolean {
    return this.#untried.length + this.#retries.length === 0;
  }

  /** Replaces the waiting heads with a new listing. A queue keeps its place in the line. */
  update(heads: readonly OutboxHead[]): void {
    const places = new Map(this.#untried.map(({ queue }, place) => [queue, place]));
    const placeOf = ({ queue }: OutboxHead) => places.get(queue) ?? places.size;
    this.#untried = heads.filter((head) => !isRetry(head)).sort((a, b) => placeOf(a) - placeOf(b));
    this.#retries = heads.filter(isRetry);
  }

  /** Removes and returns heads for which slots are free. */
  take(nowMs: number): OutboxHead[] {
    const isStalled = nowMs - this.#batchStartedAtMs >= STALL_MS;
    const free = this.#free("batch") || (isStalled ? this.#free("small") : 0);
    const heads: OutboxHead[] = [];
    while (heads.length < free && this.hasUntried) {
      heads.push(this.#takesNewest ? this.#untried.pop()! : this.#untried.shift()!);
      this.#takesNewest = !this.#takesNewest;
    }
    return [...heads, ...this.#retries.splice(0, this.#free("retry"))];
  }

  /** Occupies a slot for a head that `take` has returned. */
  start(head: OutboxHead, nowMs: number): Slot {
    const kind = isRetry(head) ? "retry" : this.#free("batch") > 0 ? "batch" : "small";
    if (kind === "batch") this.#batchStartedAtMs = nowMs;
    this.#counts[kind]++;
    return { kind };
  }

  sizeOf({ kind }: Slot): RoundSize {
    return SLOTS[kind];
  }

  /** Frees the batch slot of a round that has read little. Returns whether it did. */
  shrink(slot: Slot, { rows, bytes }: RoundSize): boolean {
    const isSmall = rows <= SLOTS.small.rows && bytes <= SLOTS.small.bytes;
    if (slot.kind !== "batch" || !isSmall || this.#free("small") === 0) return false;
    this.end(slot);
    this.#counts[slot.kind = "small"]++;
    return true;
  }

  end({ kind }: Slot): void {
    this.#counts[kind]--;
  }

  #free(kind: Slot["kind"]): number {
    return Math.max(0, Math.min(SLOTS[kind].countMax - this.#counts[kind], STARTS_MAX));
  }
}

function isRetry({ attempts }: OutboxHead): boolean {
  return attempts !== 0;
}
