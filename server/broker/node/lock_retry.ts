/**
 * Waits for a data directory that another process has locked.
 *
 * A killed process keeps its locks until the OS has released its memory and files, which can take
 * seconds. An immediate restart must not fail because of that.
 *
 * @module
 */

import type { Clock } from "../../../lib/runtime/runtime.ts";
import { sleep } from "../../../lib/runtime/waiting.ts";

/** A process that holds the lock for this long is assumed to be alive. */
const TIMEOUT_MS = 5_000;

const PAUSE_MS = 20;

/** Creates the `whenLocked` option of `DataDirectory.open()`. */
export function lockRetry(clock: Clock, signal?: AbortSignal): () => Promise<boolean> {
  const endMs = clock.monotonic() + TIMEOUT_MS;
  return async () => {
    if (clock.monotonic() >= endMs) return false;
    await sleep(clock, PAUSE_MS, signal);
    return true;
  };
}
