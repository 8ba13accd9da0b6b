/**
 * Opens the AMQP port of a node. Without an AMQP address, its code is never loaded.
 *
 * @module
 */

import type { AmqpMeasures, AmqpServer } from "../../server/ports/amqp/mod.ts";
import type { NodeConfig } from "../../server/broker/common/config.ts";
import type { Logger, RunningNode } from "../../server/broker/mod.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import type { Address, NodeRuntime } from "../../lib/runtime/runtime.ts";

export interface AmqpSettings {
  /** Uses TLS if the client port does. */
  readonly listen?: Address | undefined;
  /** Never uses TLS. */
  readonly listenPlaintext?: Address | undefined;
  readonly bufferBytes?: number | undefined;
}

type PortRuntime = Pick<NodeRuntime, "clock" | "random" | "secureRandom">;
type PortConfig = Pick<NodeConfig, "tls" | "messageBytesMax"> & { readonly log: Logger };

/** Opens after the node has started, so that until then clients fail over to other nodes at once. */
export class AmqpPort {
  readonly #runtime: PortRuntime;
  readonly #config: PortConfig;
  readonly #settings: AmqpSettings;
  #server: AmqpServer | undefined;

  constructor(
    runtime: PortRuntime,
    config: PortConfig,
    settings: AmqpSettings,
  ) {
    this.#runtime = runtime;
    this.#config = config;
    this.#settings = settings;
  }

  /** @throws {ListenError} If an address cannot be bound. */
  async open(node: RunningNode): Promise<void> {
    const { listen, listenPlaintext } = this.#settings;
    if (listen === undefined && listenPlaintext === undefined) return;
    const { serveAmqp } = await import("../../server/ports/amqp/mod.ts");
    const { tls, messageBytesMax, log } = this.#config;
    this.#server = serveAmqp(node, this.#runtime, { ...this.#settings, messageBytesMax, log });
    const { address, plaintextAddress } = this.#server;
    const scheme = tls === undefined ? "amqp" : "amqps";
    if (listen !== undefined) log.info(`AMQP: ${scheme}://${formatAddress(address)}`);
    if (plaintextAddress === undefined) return;
    log.info(`AMQP: amqp://${formatAddress(plaintextAddress)}`);
    if (tls !== undefined) {
      log.warn("Passwords and messages on --amqp-plaintext are not encrypted", {
        address: formatAddress(plaintextAddress),
      });
    }
  }

  measure(): AmqpMeasures | undefined {
    return this.#server?.measure();
  }

  async close(): Promise<void> {
    await this.#server?.close();
  }
}
