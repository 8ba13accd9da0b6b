/**
 * Avoids Deno permission prompts that a client does not need.
 *
 * In a terminal, Deno prompts before connecting to an address that `--allow-net` does not list, and
 * the whole program blocks until the user responds. A client can do without those addresses: one
 * node is enough, because it forwards requests to the others.
 *
 * @module
 */

import { formatAddress } from "../address.ts";
import type { Address, Dialer } from "../runtime.ts";

/** Returns the permission state for an address: `prompt` if Deno would ask. */
type StateOf = (address: Address) => Deno.PermissionState;

const stateNow: StateOf = (address) =>
  Deno.permissions.querySync({ name: "net", host: formatAddress(address) }).state;

/**
 * Creates a dialer that fails instead of triggering a prompt.
 *
 * @param servers The addresses that the program configured. Deno may prompt for these while none of
 *   them is permitted, because otherwise a program without `--allow-net` could never connect.
 */
export function permittedDialer(
  dialer: Dialer,
  servers: readonly Address[],
  stateOf: StateOf = stateNow,
): Dialer {
  const mayPrompt = (address: Address) =>
    servers.some((server) => formatAddress(server) === formatAddress(address)) &&
    !servers.some((server) => stateOf(server) === "granted");
  return {
    async connect(address, signal) {
      if (stateOf(address) === "prompt" && !mayPrompt(address)) {
        throw new Deno.errors.NotCapable(
          `Requires net access to "${formatAddress(address)}", run again with the --allow-net flag`,
        );
      }
      return await dialer.connect(address, signal);
    },
  };
}
