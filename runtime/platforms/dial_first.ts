/**
 * Connects to whichever address of a host responds first (Happy Eyeballs, RFC 8305).
 *
 * The first address is tried alone. If it fails or does not respond within 250 ms, the next is
 * tried in parallel, and so on. So `localhost` works whether a node listens on `::1` or
 * `127.0.0.1`, and a dead address costs at most 250 ms.
 *
 * @module
 */

import { follow } from "../abort_signals.ts";
import type { Clock } from "../runtime.ts";
import { ENOUGH, sleep, untilAborted } from "../waiting.ts";

/** How long an address is tried alone, as RFC 8305 recommends, in milliseconds. */
const ATTEMPT_DELAY_MS = 250;

/** Dials one address. */
type DialOne<Connection> = (hostname: string, signal: AbortSignal) => Promise<Connection>;

/**
 * Dials addresses with staggered starts.
 *
 * @param hostnames The addresses in order of preference, consumed lazily.
 * @throws The error of the last attempt, if all have failed.
 */
export async function dialFirst<Connection extends { close(): void }>(
  hostnames: Iterable<string> | AsyncIterable<string>,
  dial: DialOne<Connection>,
  clock: Clock,
  signal?: AbortSignal,
): Promise<Connection> {
  const over = new AbortController();
  const unfollow = follow(over, signal);
  const first = Promise.withResolvers<Connection>();
  let failure: unknown;
  const attempt = async (hostname: string) => {
    try {
      const connection = await dial(hostname, over.signal);
      if (over.signal.aborted) connection.close();
      else first.resolve(connection);
      over.abort(ENOUGH);
    } catch (error) {
      if (!over.signal.aborted) failure = error;
    }
  };
  const tryAll = async () => {
    const attempts: Promise<void>[] = [];
    for await (const hostname of hostnames) {
      if (over.signal.aborted) break;
      const begun = attempt(hostname);
      attempts.push(begun);
      const patience = new AbortController();
      void begun.then(() => patience.abort(ENOUGH));
      await sleep(clock, ATTEMPT_DELAY_MS, patience.signal).catch(() => {});
    }
    await Promise.all(attempts);
    throw failure;
  };
  tryAll().catch(first.reject);
  try {
    return await untilAborted(first.promise, signal);
  } finally {
    unfollow();
    over.abort(ENOUGH);
  }
}

/** Whether a host is an IP address rather than a name. */
export function isAddress(hostname: string): boolean {
  return hostname.includes(":") || /^[\d.]+$/.test(hostname);
}

/** Interleaves IPv6 and IPv4 addresses, starting with the family of the first. */
export function inTurns(addresses: readonly string[]): string[] {
  const isFirstKind = (address: string) => address.includes(":") === addresses[0]?.includes(":");
  const own = addresses.filter(isFirstKind);
  const others = addresses.filter((address) => !isFirstKind(address));
  const pairs = own.flatMap((address, i) => [address, ...others.slice(i, i + 1)]);
  return [...pairs, ...others.slice(own.length)];
}
