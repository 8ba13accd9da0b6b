/**
 * Finds the nodes behind a server name with several addresses.
 *
 * Dialing the name reaches only the first address that accepts a connection, even if its node is
 * frozen or cut off from its peers. The client therefore also dials the addresses one by one.
 *
 * @module
 */

import { isLoopback } from "../../lib/runtime/address.ts";
import type { Address, ClientRuntime } from "../../lib/runtime/runtime.ts";
import { clientLimits } from "../common/options.ts";

export class ServerNames {
  /** The addresses that the last lookup has found. */
  addresses: readonly Address[] = [];
  readonly #servers: readonly Address[];
  readonly #runtime: ClientRuntime;
  #nextLookupMs = -Infinity;

  constructor(servers: readonly Address[], runtime: ClientRuntime) {
    // An HTTP request must name the host, which may be a proxy for several services.
    this.#servers = runtime.dialer.isHttp ? [] : servers.filter((one) => !isLoopback(one));
    this.#runtime = runtime;
  }

  /** Looks up the names again, unless it has just done so. Never rejects. */
  async refresh(): Promise<void> {
    const { lookUp, clock } = this.#runtime;
    if (lookUp === undefined || clock.monotonic() < this.#nextLookupMs) return;
    this.#nextLookupMs = clock.monotonic() + clientLimits.cooldownMs;
    const found = await Promise.all(this.#servers.map(async ({ hostname: serverName, port }) => {
      const all = await lookUp(serverName).catch(() => []);
      return all.length < 2 ? [] : all.map((hostname) => ({ hostname, port, serverName }));
    }));
    this.addresses = found.flat();
  }
}
