/**
 * Models a partition's history: the acked messages that it retains, and those selected for replay
 * that are not yet in the outbox.
 *
 * @module
 */

/** A retained ack. */
interface Ack {
  readonly offset: number;
  readonly atMs: number;
  /** The index of the ack's entry. */
  readonly index: number;
}

/** The acked messages of one partition. */
export class ReplayModel {
  #acks: Ack[] = [];
  /** A throttle may have evicted the acks up to this log time. */
  evictableUntilMs = -Infinity;
  /** Selected for replay but not yet in the outbox. */
  #wanted: number[] = [];

  /** Number of messages selected for replay but not yet in the outbox. */
  get wanted(): number {
    return this.#wanted.length;
  }

  acked(ack: Ack): void {
    this.#acks.push(ack);
  }

  /** Forgets acks older than the retention period. The window moves in one-second steps. */
  forget(nowMs: number, historyMs: number): void {
    const isOver = ({ atMs }: Ack) => Math.ceil((atMs + historyMs) / 1_000) * 1_000 <= nowMs;
    while (this.#acks.length > 0 && isOver(this.#acks[0]!)) this.#acks.shift();
  }

  /** Adjusts for a move to another shard, where all acks are attributed to the entry at `index`. */
  arrive(index: number, laterMs: number): void {
    this.evictableUntilMs += laterMs;
    this.#acks = this.#acks.map(({ offset, atMs }) => ({ offset, atMs: atMs + laterMs, index }));
  }

  /** Discards the history. */
  end(): void {
    this.#acks = [];
  }

  /**
   * Selects the messages acked since a given time for replay. Returns their count, which is
   * `reported` if evictions explain that.
   */
  replay(sinceMs: number, untilIndex: number, reported = Infinity, beforeMs = Infinity): number {
    const isMeant = ({ atMs, index }: Ack) =>
      atMs >= sinceMs && atMs < beforeMs && index <= untilIndex;
    const meant = this.#acks.filter(isMeant)
      .filter(({ atMs }, at, { length }) =>
        atMs > this.evictableUntilMs || at >= length - reported
      );
    this.#acks = this.#acks.filter((ack) => !isMeant(ack));
    this.#wanted.push(...meant.map(({ offset }) => offset));
    return meant.length;
  }

  /** Removes and returns the offsets selected for replay, in order, as they enter the outbox. */
  take(): number[] {
    return this.#wanted.splice(0).sort((a, b) => a - b);
  }
}
