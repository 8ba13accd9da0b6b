/**
 * Binds listen addresses, with an error that names the address, which the OS error does not.
 *
 * @module
 */

import type { Renewable } from "../../../lib/runtime/renewable.ts";
import type {
  Address,
  Listener,
  ListenOptions,
  NodeRuntime,
  ServerTls,
} from "../../../lib/runtime/runtime.ts";
import { formatAddress } from "../../../lib/runtime/address.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";

/** A node cannot bind an address. The cause is the OS error. */
export class ListenError extends Error {
  override name = "ListenError";
  readonly address: Address;

  constructor(address: Address, cause: unknown) {
    const reason = messageOf(cause);
    super(`Cannot listen on ${formatAddress(address)}: ${reason}`, { cause });
    this.address = address;
  }
}

/** @throws {ListenError} If the address cannot be bound. */
export function listenOn(
  runtime: NodeRuntime,
  address: Address,
  tls?: Renewable<ServerTls>,
  options?: ListenOptions,
): Listener {
  try {
    return runtime.listen(address, tls, options);
  } catch (error) {
    throw new ListenError(address, error);
  }
}
