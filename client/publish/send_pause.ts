/**
 * A producer's backoff after a temporary rejection: the disk or the queue is full, the queue is
 * growing, or the broker is overloaded.
 *
 * The delay grows with each retry. If a message times out in the meantime, its error reports the
 * rejection.
 *
 * @module
 */

import { ErrorCode } from "../../wire/mod.ts";
import type { ClientRuntime, Clock, TimerId } from "../../runtime/runtime.ts";
import { Backoff } from "../../runtime/waiting.ts";
import { FlowMQError, RequestTimeoutError } from "../common/errors.ts";
import { clientLimits } from "../common/options.ts";

export class SendPause {
  readonly #clock: Clock;
  readonly #backoff: Backoff;
  #timer: TimerId | undefined;
  #refusal: FlowMQError | undefined;

  constructor({ clock, random }: ClientRuntime) {
    this.#clock = clock;
    this.#backoff = new Backoff(clientLimits.backoff, random);
  }

  /** Whether sending is paused. */
  get isOn(): boolean {
    return this.#timer !== undefined;
  }

  /** The last temporary rejection, if any. */
  get refusal(): FlowMQError | undefined {
    return this.#refusal;
  }

  /** Starts a pause, unless one is running. `refusal` is the broker's error, if it sent one. */
  begin(goOn: () => void, refusal = this.#refusal): void {
    this.#refusal = refusal;
    this.#timer ??= this.#clock.setTimeout(() => {
      this.#timer = undefined;
      goOn();
    }, this.#backoff.next());
  }

  /** Ends the pause without resuming. */
  cancel(): void {
    if (this.#timer !== undefined) this.#clock.clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  /** Resets the backoff after the broker has accepted a batch. */
  taken(): void {
    this.#backoff.reset();
    this.#refusal = undefined;
  }

  /**
   * Builds the error for a message that has timed out.
   *
   * @param what The operation, as in "publish to queue orders".
   * @param options Whether the message may be stored, and the cause to use if the broker rejected
   *   nothing.
   */
  lateError(
    what: string,
    timeoutMs: number,
    { maybeApplied, cause }: { readonly maybeApplied: boolean; readonly cause: unknown },
  ): FlowMQError {
    const refusal = this.#refusal;
    if (refusal === undefined || !isLackOfRoom(refusal)) {
      return new RequestTimeoutError(what, timeoutMs, { maybeApplied, cause: refusal ?? cause });
    }
    const { message, code } = refusal;
    return new FlowMQError(`Cannot ${what} within ${timeoutMs} ms. ${message}`, {
      code,
      maybeApplied,
      cause: refusal,
    });
  }
}

/** Whether a rejection is temporary. */
export function canTakeLater(error: FlowMQError): boolean {
  return error.code === ErrorCode.overloaded || isLackOfRoom(error);
}

/** Whether the disk or the queue is full, or the queue is growing. An operator can act on these. */
function isLackOfRoom({ code }: FlowMQError): boolean {
  return code === ErrorCode.diskFull || code === ErrorCode.queueFull ||
    code === ErrorCode.queueGrowing;
}
