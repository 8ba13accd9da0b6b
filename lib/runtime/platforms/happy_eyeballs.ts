/**
 * Connects to whichever address of a host responds first (Happy Eyeballs, RFC 8305). Deno does that
 * only for names that it resolves itself, and `name_dialer.ts` explains why a node does not let it.
 *
 * The first address is tried alone. If it fails or does not respond within 250 ms, the next is
 * tried in parallel, and so on. So `localhost` works whether a node listens on `::1` or
 * `127.0.0.1`, and a dead address costs at most 250 ms.
 *
 * @module
 */

import { forwardAborts } from "../abort_signals.ts";
import type { Clock } from "../runtime.ts";
import { NO_LONGER_NEEDED, sleep, untilAborted } from "../waiting.ts";

/** How long an address is tried alone, as RFC 8305 recommends, in milliseconds. */
const ATTEMPT_DELAY_MS = 250;

/** Opens a connection to one address of the host. */
type DialOne<Connection> = (hostname: string, signal: AbortSignal) => Promise<Connection>;

/**
 * Dials addresses with staggered starts.
 *
 * @param hostnames The addresses in order of preference.
 * @throws The error of the last attempt, if all have failed.
 */
export async function dialFirst<Connection extends { close(): void }>(
  hostnames: readonly string[],
  dial: DialOne<Connection>,
  clock: Clock,
  signal?: AbortSignal,
): Promise<Connection> {
  const finished = new AbortController();
  const stopForwarding = forwardAborts(finished, signal);
  const first = Promise.withResolvers<Connection>();
  let failure: unknown;
  const attempt = async (hostname: string) => {
    try {
      const connection = await dial(hostname, finished.signal);
      if (finished.signal.aborted) connection.close();
      else first.resolve(connection);
      finished.abort(NO_LONGER_NEEDED);
    } catch (error) {
      if (!finished.signal.aborted) failure = error;
    }
  };
  const tryAll = async () => {
    const attempts: Promise<void>[] = [];
    for (const hostname of hostnames) {
      if (finished.signal.aborted) break;
      const started = attempt(hostname);
      attempts.push(started);
      const staggerDelay = new AbortController();
      void started.then(() => staggerDelay.abort(NO_LONGER_NEEDED));
      await sleep(clock, ATTEMPT_DELAY_MS, staggerDelay.signal).catch(() => {});
    }
    await Promise.all(attempts);
    throw failure;
  };
  tryAll().catch(first.reject);
  try {
    return await untilAborted(first.promise, signal);
  } finally {
    stopForwarding();
    finished.abort(NO_LONGER_NEEDED);
  }
}

/** Whether a host is an IP address rather than a name. */
export function isIpAddress(hostname: string): boolean {
  return hostname.includes(":") || /^[\d.]+$/.test(hostname);
}

/** Interleaves IPv6 and IPv4 addresses, starting with the family of the first. */
export function interleaveFamilies(addresses: readonly string[]): string[] {
  const isFirstKind = (address: string) => address.includes(":") === addresses[0]?.includes(":");
  const own = addresses.filter(isFirstKind);
  const others = addresses.filter((address) => !isFirstKind(address));
  const pairs = own.flatMap((address, i) => [address, ...others.slice(i, i + 1)]);
  return [...pairs, ...others.slice(own.length)];
}
