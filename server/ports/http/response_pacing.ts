/**
 * Applies the backpressure of HTTP responses to the in-process connection that they come from.
 * Otherwise it reads messages faster than any socket takes them, and most responses are built only
 * to be rejected for lack of buffers.
 *
 * @module
 */

import type { Clock, Dialer } from "../../../lib/runtime/runtime.ts";
import { sleep } from "../../../lib/runtime/waiting.ts";
import type { MemoryAccount } from "./transport/memory.ts";

/** Reading pauses while the unsent responses take this fraction of the port's buffers. */
const UNSENT_FRACTION = 1 / 8;

/** The pauses are bounded per step, because small responses wait behind them. */
const STEP_BYTES = 1 << 20;
const PAUSE_MS = 2;
const PAUSES_MAX = 50;

type Requests = Iterable<{ readonly account: MemoryAccount }>;

/** @param requests Those that currently use the connection. */
export function pacedDialer(dialer: Dialer, requests: Requests, clock: Clock): Dialer {
  return {
    ...dialer,
    async connect(...args) {
      const stream = await dialer.connect(...args);
      let bytes = 0;
      return {
        ...stream,
        async read(buffer) {
          for (; bytes >= STEP_BYTES; bytes -= STEP_BYTES) {
            for (let i = 0; i < PAUSES_MAX && isBehind(requests); i++) await sleep(clock, PAUSE_MS);
          }
          const count = await stream.read(buffer);
          bytes += count ?? 0;
          return count;
        },
      };
    },
  };
}

function isBehind(requests: Requests): boolean {
  let fraction = 0;
  for (const { account } of requests) {
    if (account.isResponding) fraction += account.bytes / account.pool.bytesMax;
  }
  return fraction > UNSENT_FRACTION;
}
