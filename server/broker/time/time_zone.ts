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

/**
 * The zones that were used, by lowercase name. A formatter takes about 35 KiB of native memory, so
 * all schedules of a zone share one. Only valid names are stored, which bounds the table.
 */
const zones = new Map<string, TimeZone>();

export class TimeZone {
  /** Absent for UTC and for an offset, of which there are thousands. */
  readonly #format: Intl.DateTimeFormat | undefined;
  readonly #fixedOffsetMs: number;

  private constructor(name: string) {
    const format = new Intl.DateTimeFormat("en", {
      timeZone: name,
      timeZoneName: "longOffset",
      year: "numeric",
    });
    const isFixed = /^(UTC$|[+-])/.test(format.resolvedOptions().timeZone);
    this.#format = isFixed ? undefined : format;
    this.#fixedOffsetMs = isFixed ? offsetAt(format, 0) : 0;
  }

  /** @throws {RangeError} If there is no zone with this name. */
  static of(name: string): TimeZone {
    // Names ignore only the case of ASCII letters.
    const key = name.replace(/[A-Z]/g, (letter) => letter.toLowerCase());
    let zone = zones.get(key);
    if (zone === undefined) zones.set(key, zone = new TimeZone(name));
    return zone;
  }

  /** The UTC offset at a moment; positive east of UTC. */
  offsetMs(ms: number): number {
    return this.#format === undefined ? this.#fixedOffsetMs : offsetAt(this.#format, ms);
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

function offsetAt(format: Intl.DateTimeFormat, ms: number): number {
  const [, sign, hours = "0", minutes = "0", seconds = "0"] =
    /GMT(?:([+-])(\d\d):(\d\d)(?::(\d\d))?)?$/.exec(format.format(ms))!;
  const offset = ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * 1_000;
  return sign === "-" ? -offset : offset;
}
