/**
 * Test fixture for ports without a node.
 *
 * @module
 */

import { ConnectionLedger, type LedgerHost } from "./connection_ledger.ts";

/** By default, it has no limit and no users. */
export function testLedger(host: Partial<LedgerHost> = {}): ConnectionLedger {
  const clock = { monotonic: () => 0 };
  const defaults = { nodeId: 1, bytesMax: Infinity, clock, findUser: () => undefined };
  return new ConnectionLedger({ ...defaults, ...host });
}
