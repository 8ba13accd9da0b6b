/**
 * The counters of the HTTP port, for its metrics.
 *
 * @module
 */

import type { Rejection } from "./limit_error.ts";

/** Counters since the port opened. */
export interface HttpStats {
  /** Finished requests by status code. 499 counts those whose client left before the response. */
  readonly responses: Map<number, number>;
  readonly rejections: Map<Rejection, number>;
  /** Requests that are being handled, including long polls and streams. */
  inFlight: number;
  readonly memory: { readonly bytes: number; readonly bytesMax: number };
}

export function increment<Key>(counts: Map<Key, number>, key: Key): void {
  counts.set(key, (counts.get(key) ?? 0) + 1);
}
