/**
 * Chooses the address that a node advertises to clients.
 *
 * A node may listen on a wildcard address (`0.0.0.0`, `::`), which is useless to a remote client. A
 * connected client then gets the address that it connected to, and clients of other nodes get the
 * host at which those nodes reach this one.
 *
 * A node with a certificate advertises a hostname if it knows one, because most certificates are
 * issued for names.
 *
 * @module
 */

import { isWildcard } from "../../../lib/runtime/address.ts";
import type { NodeConfig } from "../common/config.ts";
import { isIpAddress } from "../../../lib/runtime/platforms/happy_eyeballs.ts";
import type { Address } from "../../../lib/runtime/runtime.ts";

/** The settings that determine the advertised address. */
interface AdvertiseConfig extends Pick<NodeConfig, "cluster" | "listen" | "nodeId"> {
  readonly advertise?: Address | undefined;
  /** Set if the node has a certificate. */
  readonly tls?: unknown;
}

/**
 * The address advertised to clients of other nodes.
 *
 * @param bound The listen address, with the bound port.
 */
export function advertisedAddress(config: AdvertiseConfig, bound: Address): Address {
  const named = namedAddress(config, bound);
  if (!isWildcard(named)) return named;
  const self = selfIn(config);
  return { hostname: isWildcard(self) ? "127.0.0.1" : self.hostname, port: named.port };
}

/** Whether a connected client is given the address that it connected to. */
export function advertisesDialedAddress(config: AdvertiseConfig, bound: Address): boolean {
  return isWildcard(namedAddress(config, bound));
}

function namedAddress(config: AdvertiseConfig, bound: Address): Address {
  const { advertise, tls, listen } = config;
  if (advertise !== undefined || tls === undefined) return advertise ?? bound;
  const name = [listen, selfIn(config)].find(({ hostname }) => !isIpAddress(hostname))?.hostname;
  return name === undefined ? bound : { hostname: name, port: bound.port };
}

/** This node's peer address. */
function selfIn({ cluster, nodeId }: AdvertiseConfig): Address {
  return cluster.find(({ id }) => id === nodeId)!.peerAddress;
}
