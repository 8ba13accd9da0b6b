/**
 * A list of all queues or topics takes many times the memory of its response, and cannot be charged
 * until it is complete. A token therefore collects one list at a time, whatever the route.
 * `tests/architecture_test.ts` checks that no handler collects one elsewhere.
 *
 * @module
 */

import type { Client } from "../../../../client/mod.ts";
import type { HttpRequest } from "./host.ts";

interface Line {
  last: Promise<unknown>;
  /** By URL. A list that has begun is not shared, because it may miss the caller's last write. */
  readonly waiting: Map<
    string,
    { readonly result: Promise<unknown>; readonly signals: AbortSignal[] }
  >;
}

const lines = new WeakMap<Client, Line>();

/**
 * Runs `collect` after the client's earlier ones. Equal requests that wait share the result.
 *
 * @param collect Must depend only on the client and the URL.
 */
export function collectInTurn<T>(
  { url, signal }: HttpRequest,
  client: Client,
  collect: () => Promise<T>,
): Promise<T> {
  const line: Line = lines.get(client) ?? { last: Promise.resolve(), waiting: new Map() };
  lines.set(client, line);
  let shared = line.waiting.get(url);
  if (shared === undefined) {
    const signals: AbortSignal[] = [];
    const result = line.last.then(() => {
      line.waiting.delete(url);
      if (signals.every(({ aborted }) => aborted)) throw signals[0]!.reason;
      return collect();
    });
    line.waiting.set(url, shared = { result, signals });
    line.last = result.then(() => {}, () => {});
  }
  shared.signals.push(signal);
  return shared.result as Promise<T>;
}
