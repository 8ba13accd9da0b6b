/**
 * The clock for the pause after a rejected request. The test broker ends these pauses when a full
 * queue regains capacity.
 *
 * @module
 */

import type { ClientRuntime, Clock } from "../../lib/runtime/runtime.ts";

/** A runtime that can tell the pauses before retries from other timers. */
export interface RetryWatchingRuntime extends ClientRuntime {
  readonly retryClock?: Clock;
}

export function retryClockOf({ retryClock, clock }: RetryWatchingRuntime): Clock {
  return retryClock ?? clock;
}
