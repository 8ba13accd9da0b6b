/**
 * Lists the ports of a node by flag, and explains how to secure those that it must not open.
 *
 * @module
 */

import { isLoopback, isWildcard } from "../../lib/runtime/address.ts";
import type { Address } from "../../lib/runtime/runtime.ts";
import {
  describeUnsecured,
  type NodePort,
  type Protection,
  unsecuredPorts,
} from "../../server/broker/listeners/port_security.ts";
import { shellWord } from "../../lib/text/shell.ts";
import { exists } from "../terminal/paths.ts";
import type { NodeAddressing } from "./node_addressing.ts";

/** Certificates come after the upgrade, because the previous version cannot make TLS optional. */
export const SECURING_STEPS: readonly string[] = [
  "First run the new version with --insecure on all nodes, restarting one at a time. If the " +
  "cluster has users but no peer secret, also add --peer-secret-file with flowmq-secure/" +
  "peer.secret from step 1. Once the upgrade is finalized, secure the cluster without downtime:",
  "1. Run flowmq secure init --nodes HOST,HOST,HOST. Nodes keep any security flags they have.",
  "2. If the cluster has no users, give flowmq-secure/admin.token to all clients.",
  "3. One node at a time: copy its folder into its data directory as secure, and restart it with " +
  "--insecure. Wait until flowmq cluster status exits with 0.",
  "4. Switch all clients to TLS, with flowmq-secure/ca.pem.",
  "5. Restart the nodes one at a time without --insecure.",
];

/** The listen addresses of a node. The default HTTP port is on the host of `listen`. */
export interface PortSettings {
  readonly listen: Address;
  readonly peerListen: Address;
  readonly http?: Address | undefined;
  readonly noHttp?: boolean;
  readonly amqp?: Address | undefined;
  readonly amqpPlaintext?: Address | undefined;
}

export function nodePorts(settings: PortSettings): NodePort[] {
  const port = (name: string, kind: NodePort["kind"], address: Address | undefined): NodePort[] =>
    address === undefined ? [] : [{ name, kind, address }];
  return [
    ...port("--listen", "client", settings.listen),
    ...port("--peer", "peer", settings.peerListen),
    ...port("--http", "client", settings.noHttp ? undefined : settings.http),
    ...port("--amqp", "client", settings.amqp),
    ...port("--amqp-plaintext", "plaintext", settings.amqpPlaintext),
  ];
}

interface NodeSettings extends PortSettings, NodeAddressing {
  readonly data: string;
  readonly advertise: Address | undefined;
}

/** Returns why a node must not start with these ports, and the commands that secure it. */
export function unsecuredPortProblem(
  settings: NodeSettings,
  protection: Protection,
): string | undefined {
  const [port] = unsecuredPorts(nodePorts(settings), protection);
  if (port === undefined) return undefined;
  const { nodeId, cluster, data } = settings;
  // A member that is secured on its own would lose its peers.
  if (port.kind !== "plaintext" && (nodeId === 0 || cluster.length > 1) && exists(`${data}/meta`)) {
    return [
      `${describeUnsecured(port)}. If the other members are secured, copy this node's folder ` +
      `from flowmq secure init to ${data}/secure. Otherwise:`,
      ...SECURING_STEPS,
    ].join("\n");
  }
  const fix = port.kind === "plaintext"
    ? "Use --amqp, which has TLS on a secured node"
    : securingCommands(settings, port.address);
  return `${describeUnsecured(port)}. ${fix}. On a private network, or behind a proxy that ends ` +
    "TLS, you can add --insecure instead";
}

function securingCommands(settings: NodeSettings, exposed: Address): string {
  const { nodeId, cluster, advertise, data } = settings;
  const own = cluster.find(({ id }) => id === nodeId)?.peerAddress;
  const named = [own, advertise, exposed].find((one) =>
    one && !isWildcard(one) && !isLoopback(one)
  );
  const host = named?.hostname ?? Deno.hostname();
  if (nodeId === 0) {
    return `Create a join token with: flowmq secure join-token ${host} -s MEMBER --secure-dir ` +
      "flowmq-secure, and pass it with --join-token-file";
  }
  const hosts = new Set(cluster.map((one) => one.id === nodeId ? host : one.peerAddress.hostname));
  const commands = `flowmq secure init --nodes ${[...hosts].join(",")} && ` +
    `mkdir -p -m 700 ${shellWord(data)} && cp -r flowmq-secure/${host} ${
      shellWord(`${data}/secure`)
    }`;
  return cluster.length === 1
    ? `Secure the node with \`${commands}\``
    : `Secure the cluster with \`${commands}\`, and copy the other folders to their nodes`;
}
