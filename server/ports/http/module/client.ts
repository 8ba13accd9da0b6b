/**
 * The client module that a node serves. `connect()` without an address connects to that node.
 *
 * @module
 */

import { type Client, connect as connectTo, type ConnectOptions } from "../../../../client/mod.ts";

export * from "../../../../client/mod.ts";

/** See `connect()` in `client/connect.ts`. */
export function connect(
  servers: string | readonly string[] | undefined = nodeOf(import.meta.url),
  options?: ConnectOptions,
): Promise<Client> {
  return connectTo(servers, options);
}

/** The HTTP port that served the module; `undefined` if it was loaded from elsewhere. */
function nodeOf(url: string): string | undefined {
  return /^(https?:\/\/.+)\/client\/\d[^\/]*\.js$/.exec(url)?.[1];
}
