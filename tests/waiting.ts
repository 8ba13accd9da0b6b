/**
 * Waits with a timeout. A test describes what it waits for, and that description appears in the
 * failure.
 *
 * @module
 */

import { sleep } from "../cli/terminal/waiting.ts";
import { VirtualWorld } from "./virtual/virtual_world.ts";

/** Sized for a slow, busy machine. A successful wait takes a fraction of this. */
export const waitSeconds = 45;

const POLL_MS_MAX = 50;

/**
 * Waits until a condition is true. Beside a `TestCluster`, the condition is checked when the
 * cluster has become idle, and the timeout is in virtual time.
 *
 * @param what For the failure: "Timed out after 45 s waiting until …".
 * @param condition Checked at growing intervals. It may throw to end the wait at once.
 */
export async function until(
  what: string,
  condition: () => boolean | Promise<boolean>,
  seconds: number = waitSeconds,
): Promise<void> {
  const startMs = performance.now();
  await VirtualWorld.current?.driver.idle(POLL_MS_MAX);
  while (!await condition()) {
    const waitedMs = performance.now() - startMs;
    if (waitedMs > seconds * 1_000) {
      throw new Error(`Timed out after ${seconds} s waiting until ${what}`);
    }
    // A condition can be expensive, and its polling competes with the work that it waits for.
    const pauseMs = Math.min(POLL_MS_MAX, 2 + waitedMs / 10);
    const driver = VirtualWorld.current?.driver;
    await (driver?.sleep(pauseMs).then(() => driver.idle(POLL_MS_MAX)) ?? sleep(pauseMs));
  }
}

/**
 * Waits for a promise, with a timeout.
 *
 * @param what For the failure: "Timed out after 45 s waiting until …".
 */
export async function within<T>(
  what: string,
  promise: Promise<T>,
  seconds: number = waitSeconds,
): Promise<T> {
  const late = Promise.withResolvers<never>();
  const timer = setTimeout(
    () => late.reject(new Error(`Timed out after ${seconds} s waiting until ${what}`)),
    seconds * 1_000,
  );
  try {
    return await Promise.race([promise, late.promise]);
  } finally {
    clearTimeout(timer);
  }
}
