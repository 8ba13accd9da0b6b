/**
 * Console output for application developers: warnings, and failures that the program does not
 * handle.
 *
 * @module
 */

/** Bounds the number of distinct warnings per process. */
const kindsMax = 100;

const warned = new Set<string>();
let isMuted = false;

/**
 * Logs a warning once per `kind`. `text` is prefixed with "FlowMQ", and must not contain values
 * that may be secret.
 */
export function warnOnce(kind: string, text: string): void {
  if (isMuted || warned.has(kind) || warned.size >= kindsMax) return;
  warned.add(kind);
  console.warn(`FlowMQ ${text}`);
}

/** For simulations, whose random programs provoke warnings on purpose. */
export function muteWarnings(): void {
  isMuted = areFailuresMuted = true;
}

let areFailuresMuted = false;

/** For tests, whose jobs fail on purpose. */
export function muteFailures(isOn: boolean): void {
  areFailuresMuted = isOn;
}

const FAILURE_INTERVAL_MS = 1_000;

/** Logs at most one failure per second. Each line counts the failures that were skipped. */
export class FailureLog {
  #loggedAtMs = -Infinity;
  /** The failures since the last line, and the newest of them. */
  #count = 0;
  #describe: (() => string) | undefined;

  /** `describe` is called only if the failure is logged. Its text is prefixed with "FlowMQ". */
  add(nowMs: number, describe: () => string): void {
    if (areFailuresMuted) return;
    this.#count++;
    this.#describe = describe;
    this.sweep(nowMs);
  }

  /** Logs a failure that had to wait, so that a burst does not look like a single failure. */
  sweep(nowMs: number): void {
    if (this.#describe === undefined || nowMs - this.#loggedAtMs < FAILURE_INTERVAL_MS) return;
    const skipped = this.#count === 1 ? "" : ` (and ${this.#count - 1} more since the last line)`;
    console.warn(`FlowMQ ${this.#describe()}${skipped}`);
    this.#loggedAtMs = nowMs;
    this.#count = 0;
    this.#describe = undefined;
  }
}

/** Allows every warning again. For tests, which share a process. */
export function forgetWarnings(): void {
  isMuted = false;
  warned.clear();
}
