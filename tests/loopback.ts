/**
 * Addresses for nodes that restart, whose ports no other program may take in between. On Linux each
 * node gets its own address in 127.0.0.0/8, which is all loopback. On other systems nodes get free
 * ports.
 *
 * @module
 */

import "./load_libc.ts";
import { freePorts, type NodePorts } from "../cli/local_cluster/ports.ts";

/** Hosts and ports for the nodes of a cluster. */
export interface NodeAddresses {
  readonly hosts: readonly string[];
  readonly ports: readonly NodePorts[];
}

/** Allocates hosts and ports for nodes. */
export function allocateAddresses(nodes: number): NodeAddresses {
  const each = Array.from({ length: nodes });
  if (Deno.build.os !== "linux") {
    return { hosts: each.map(() => "127.0.0.1"), ports: freePorts(nodes) };
  }
  return { hosts: each.map(ownHost), ports: each.map(() => ({ client: 7400, peer: 7402 })) };
}

/** A loopback address that is unlikely to be in use. */
export function ownHost(): string {
  const byte = (): number => 1 + Math.floor(Math.random() * 254);
  return `127.${byte()}.${byte()}.${byte()}`;
}
