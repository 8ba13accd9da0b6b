/**
 * Dials peers by name without piling up lookups.
 *
 * If no name server responds, a lookup blocks a thread for up to a minute, even after its dial is
 * canceled. The pool has 32 threads, which file syncs need too. So one or two unresolvable peers,
 * redialed every few seconds, would stall a healthy node.
 *
 * @module
 */

import { dialFirst, interleaveFamilies, isIpAddress } from "./happy_eyeballs.ts";
import type { Clock, Dialer } from "../runtime.ts";
import { untilAborted } from "../waiting.ts";

/** Resolves a name to addresses, in order of preference. */
type LookUp = (hostname: string) => Promise<readonly string[]>;

/** Creates a dialer with at most one lookup in flight per name. */
export function nameDialer<Connection extends { close(): void }>(
  dialer: Dialer<Connection>,
  lookUp: LookUp,
  clock: Clock,
): Dialer<Connection> {
  const inFlight = new Map<string, Promise<readonly string[]>>();
  const find = (hostname: string) => lookUp(hostname).finally(() => inFlight.delete(hostname));
  return {
    async connect({ hostname, port }, signal) {
      if (isIpAddress(hostname)) return await dialer.connect({ hostname, port }, signal);
      const addresses = await untilAborted(inFlight.getOrInsertComputed(hostname, find), signal);
      if (addresses.length === 0) throw new Deno.errors.NotFound("host not found");
      return await dialFirst(
        interleaveFamilies(addresses),
        (address, signal) => dialer.connect({ hostname: address, port }, signal),
        clock,
        signal,
      );
    },
  };
}
