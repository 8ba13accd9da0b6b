/**
 * Opens the AMQP port of a node. Without an AMQP address, its code is never loaded.
 *
 * @module
 */

import type { AmqpOptions, AmqpServer } from "../../server/ports/amqp/mod.ts";
import type { Logger, NodeConfig, RunningNode } from "../../server/broker/mod.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import type { NodeRuntime } from "../../lib/runtime/runtime.ts";

export type AmqpSettings = Pick<AmqpOptions, "listen" | "listenPlaintext" | "bufferBytes">;

type PortRuntime = Pick<NodeRuntime, "clock" | "random" | "secureRandom">;
type PortConfig = Pick<NodeConfig, "tls" | "messageBytesMax"> & { readonly log: Logger };

/**
 * Opens the AMQP port, if it has an address. Call it after the node has started, so that until then
 * clients fail over to other nodes at once.
 *
 * @throws {ListenError} If an address cannot be bound.
 */
export async function openAmqpPort(
  node: RunningNode,
  runtime: PortRuntime,
  { tls, messageBytesMax, log }: PortConfig,
  settings: AmqpSettings,
): Promise<AmqpServer | undefined> {
  const { listen, listenPlaintext } = settings;
  if (listen === undefined && listenPlaintext === undefined) return undefined;
  const { serveAmqp } = await import("../../server/ports/amqp/mod.ts");
  const server = serveAmqp(node, runtime, { ...settings, messageBytesMax, log });
  const { address, plaintextAddress } = server;
  const scheme = tls === undefined ? "amqp" : "amqps";
  if (listen !== undefined) log.info(`AMQP: ${scheme}://${formatAddress(address)}`);
  if (plaintextAddress === undefined) return server;
  log.info(`AMQP: amqp://${formatAddress(plaintextAddress)}`);
  if (tls !== undefined) {
    log.warn("Passwords and messages on --amqp-plaintext are not encrypted", {
      address: formatAddress(plaintextAddress),
    });
  }
  return server;
}
