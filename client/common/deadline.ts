/**
 * Timeouts as abort signals.
 *
 * @module
 */

import { argumentTypeError } from "../../lib/wire/mod.ts";
import { forwardAborts } from "../../lib/runtime/abort_signals.ts";
import { isAbortSignal } from "../../lib/runtime/realms.ts";
import type { Clock, TimerId } from "../../lib/runtime/runtime.ts";

/** Validates a `signal` option. As in `fetch()`, `null` means no signal. */
export function signalOf(signal: AbortSignal | null | undefined): AbortSignal | undefined {
  if (signal === undefined || signal === null) return undefined;
  if (isAbortSignal(signal)) return signal;
  throw argumentTypeError(
    "Cannot use a signal that is not an AbortSignal: for an AbortController, pass its `signal`",
  );
}

/**
 * Returns a distinct abort reason for a timeout. It has no stack trace: capturing one while a
 * module loads makes V8 parse the whole bundle again, which takes several milliseconds.
 */
export function timeoutReason(): Error {
  return Object.create(Error.prototype, { message: { value: "Timed out" } });
}

/**
 * A signal that aborts on timeout, or when one of the other signals aborts. Wait in `during()`, or
 * call `end()` after the wait.
 */
export class Deadline {
  readonly signal: AbortSignal;
  /** Aborts the signal immediately, without waiting for the timeout. */
  readonly abort: (reason: unknown) => void;
  readonly #clock: Clock;
  readonly #timer: TimerId;
  readonly #unfollow: () => void;

  /** `reason` becomes the abort reason on timeout. */
  constructor(clock: Clock, ms: number, reason: unknown, ...others: (AbortSignal | undefined)[]) {
    const given = others.map(signalOf);
    const controller = new AbortController();
    this.signal = controller.signal;
    this.abort = (reason) => controller.abort(reason);
    this.#clock = clock;
    this.#timer = clock.setTimeout(() => controller.abort(reason), ms);
    this.#unfollow = forwardAborts(controller, ...given);
  }

  /** Runs `work` with the signal, and then ends the deadline. */
  async during<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    try {
      return await work(this.signal);
    } finally {
      this.end();
    }
  }

  end(): void {
    this.#clock.clearTimeout(this.#timer);
    this.#unfollow();
  }
}
