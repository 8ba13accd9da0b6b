/**
 * Checks whether nodes that are presumed lost are still reachable.
 *
 * @module
 */

import type { ListedNode } from "../../queue/mod.ts";
import { parseAddress } from "../../../lib/runtime/address.ts";
import type { Dialer } from "../../../lib/runtime/runtime.ts";

/** The connection timeout, long enough for a distant node. */
const CONNECT_TIMEOUT_MS = 3_000;

/** Returns the nodes whose peer address accepts connections. */
export async function findReachable(
  nodes: readonly ListedNode[],
  dialer: Dialer,
): Promise<readonly ListedNode[]> {
  const results = await Promise.all(nodes.map(async ({ peerAddress }) => {
    try {
      const signal = AbortSignal.timeout(CONNECT_TIMEOUT_MS);
      (await dialer.connect(parseAddress(peerAddress), signal)).close();
      return true;
    } catch {
      return false;
    }
  }));
  return nodes.filter((_, i) => results[i]);
}
