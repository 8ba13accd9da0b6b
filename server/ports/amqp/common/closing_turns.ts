/**
 * Limits how many consumers of a user close at the same time. Closing a consumer takes about as
 * much memory again as the consumer itself, and a deployment stops all workers at once.
 *
 * @module
 */

/** Counted per partition. A channel with more closes alone. */
export const CLOSING_MAX = 1_024;

interface Line {
  closing: number;
  /** Oldest first. */
  readonly waiting: Set<{ tryStart(): boolean; start(): void }>;
}

export class ClosingTurns {
  readonly #byUser = new Map<string, Line>();

  /** Calls `close` when these consumers fit: synchronously, unless others are closing. */
  async run(user: string, consumers: number, close: () => Promise<void>): Promise<void> {
    const line = this.#byUser.getOrInsertComputed(user, () => ({ closing: 0, waiting: new Set() }));
    const tryStart = (): boolean => {
      if (line.closing > 0 && line.closing + consumers > CLOSING_MAX) return false;
      line.closing += consumers;
      return true;
    };
    if (line.waiting.size > 0 || !tryStart()) {
      await new Promise<void>((start) => line.waiting.add({ tryStart, start }));
    }
    try {
      await close();
    } finally {
      line.closing -= consumers;
      for (const next of line.waiting) {
        if (!next.tryStart()) break;
        line.waiting.delete(next);
        next.start();
      }
      if (line.closing === 0) this.#byUser.delete(user);
    }
  }
}
