/**
 * Looks up a time zone's UTC offset and its transitions.
 *
 * @module
 */

/** A zone never has two transitions within this time. */
const TRANSITION_GAP_MS = 2 * 24 * 60 * 60 * 1_000;

/** A transition between two UTC offsets. */
export interface ClockChange {
  readonly atMs: number;
  readonly beforeMs: number;
  readonly afterMs: number;
}

export class TimeZone {
  readonly #format: Intl.DateTimeFormat | undefined;

  /** @throws {RangeError} If there is no zone with this name. */
  constructor(name: string) {
    const format = new Intl.DateTimeFormat("en", {
      timeZone: name,
      timeZoneName: "longOffset",
      year: "numeric",
    });
    // UTC skips the formatter, which costs a few microseconds per call.
    this.#format = format.resolvedOptions().timeZone === "UTC" ? undefined : format;
  }

  /** The UTC offset at a moment; positive east of UTC. */
  offsetMs(ms: number): number {
    if (this.#format === undefined) return 0;
    const text = this.#format.format(ms);
    const [, sign, hours = "0", minutes = "0", seconds = "0"] =
      /GMT(?:([+-])(\d\d):(\d\d)(?::(\d\d))?)?$/.exec(text)!;
    const offset = ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * 1_000;
    return sign === "-" ? -offset : offset;
  }

  /** The first transition in the two days after a moment. */
  changeAfter(ms: number): ClockChange | undefined {
    if (this.#format === undefined) return undefined;
    let [low, high] = [Math.floor(ms / 1_000), Math.floor((ms + TRANSITION_GAP_MS) / 1_000)];
    const [beforeMs, afterMs] = [this.offsetMs(low * 1_000), this.offsetMs(high * 1_000)];
    if (beforeMs === afterMs) return undefined;
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2);
      if (this.offsetMs(middle * 1_000) === beforeMs) low = middle;
      else high = middle;
    }
    return { atMs: high * 1_000, beforeMs, afterMs };
  }
}
