/**
 * A producer's backoff after a temporary rejection: the disk, the memory or the queue is full, the
 * queue is growing, or the broker is overloaded.
 *
 * The delay grows with each retry. If a message times out in the meantime, its error reports the
 * rejection.
 *
 * @module
 */

import { ErrorCode } from "../../lib/wire/mod.ts";
import type { ClientRuntime, Clock, TimerId } from "../../lib/runtime/runtime.ts";
import { Backoff } from "../../lib/runtime/waiting.ts";
import { FlowMQError, RequestTimeoutError } from "../common/errors.ts";
import { clientLimits } from "../common/options.ts";
import { retryClockOf } from "../common/retry_clock.ts";

export class SendBackoff {
  readonly #clock: Clock;
  readonly #backoff: Backoff;
  #timer: TimerId | undefined;
  #rejection: FlowMQError | undefined;

  constructor(runtime: ClientRuntime) {
    this.#clock = retryClockOf(runtime);
    this.#backoff = new Backoff(clientLimits.backoff, runtime.random);
  }

  /** Whether sending is paused. */
  get isPaused(): boolean {
    return this.#timer !== undefined;
  }

  /** The last temporary rejection, if any. */
  get rejection(): FlowMQError | undefined {
    return this.#rejection;
  }

  /** Starts a pause, unless one is running. `rejection` is the broker's error, if it sent one. */
  begin(resume: () => void, rejection = this.#rejection): void {
    this.#rejection = rejection;
    this.#timer ??= this.#clock.setTimeout(() => {
      this.#timer = undefined;
      resume();
    }, this.#backoff.next());
  }

  /** Ends the pause without resuming. */
  cancel(): void {
    if (this.#timer !== undefined) this.#clock.clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  /** Resets the backoff after the broker has accepted a batch. */
  reset(): void {
    this.#backoff.reset();
    this.#rejection = undefined;
  }

  /**
   * Builds the error for a message that has timed out.
   *
   * @param what The operation, as in "publish to queue orders".
   * @param options Whether the message may be stored, and the cause to use if the broker rejected
   *   nothing.
   */
  timeoutError(
    what: string,
    timeoutMs: number,
    { maybeApplied, cause }: { readonly maybeApplied: boolean; readonly cause: unknown },
  ): FlowMQError {
    const rejection = this.#rejection;
    if (rejection === undefined || !isCapacityError(rejection)) {
      return new RequestTimeoutError(what, timeoutMs, { maybeApplied, cause: rejection ?? cause });
    }
    return capacityTimeout(what, timeoutMs, rejection, maybeApplied);
  }
}

/**
 * The error for a message that has timed out before it got to a producer, behind rejected ones if
 * any.
 */
export function unsentTimeout(
  what: string,
  timeoutMs: number,
  rejections: readonly (FlowMQError | undefined)[],
): FlowMQError {
  const rejection = rejections.find((one) => one !== undefined && isCapacityError(one));
  return rejection === undefined
    ? new RequestTimeoutError(what, timeoutMs, { maybeApplied: false })
    : capacityTimeout(what, timeoutMs, rejection, false);
}

function capacityTimeout(
  what: string,
  timeoutMs: number,
  rejection: FlowMQError,
  maybeApplied: boolean,
): FlowMQError {
  const { message, code } = rejection;
  return new FlowMQError(`Cannot ${what} within ${timeoutMs} ms. ${message}`, {
    code,
    maybeApplied,
    cause: rejection,
  });
}

/** Whether a rejection is temporary. */
export function isTemporaryRejection(error: FlowMQError): boolean {
  return error.code === ErrorCode.overloaded || isCapacityError(error);
}

/** Whether something is full, or the queue is growing. An operator can act on these. */
function isCapacityError({ code }: FlowMQError): boolean {
  return code === ErrorCode.diskFull || code === ErrorCode.queueFull ||
    code === ErrorCode.queueGrowing;
}
