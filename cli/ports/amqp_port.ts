/**
 * Opens the AMQP port of a node. Without `--amqp`, its code is never loaded.
 *
 * @module
 */

import type { AmqpMeasures, AmqpServer } from "../../amqp/mod.ts";
import type { NodeConfig } from "../../broker/common/config.ts";
import type { Logger, RunningNode } from "../../broker/mod.ts";
import { formatAddress } from "../../runtime/address.ts";
import type { Address, NodeRuntime } from "../../runtime/runtime.ts";

export interface AmqpSettings {
  /** `undefined` disables AMQP. */
  readonly listen?: Address | undefined;
  readonly bufferBytes?: number | undefined;
}

/** Opens after the node has started, so that until then clients fail over to other nodes at once. */
export class AmqpPort {
  readonly #runtime: NodeRuntime;
  readonly #config: NodeConfig & { readonly log: Logger };
  readonly #settings: AmqpSettings;
  #server: AmqpServer | undefined;

  constructor(
    runtime: NodeRuntime,
    config: NodeConfig & { readonly log: Logger },
    settings: AmqpSettings,
  ) {
    this.#runtime = runtime;
    this.#config = config;
    this.#settings = settings;
  }

  /** @throws {ListenError} If the address cannot be bound. */
  async open(node: RunningNode): Promise<void> {
    const { listen, bufferBytes } = this.#settings;
    if (listen === undefined) return;
    const { serveAmqp } = await import("../../amqp/mod.ts");
    const { tls, messageBytesMax, log } = this.#config;
    this.#server = serveAmqp(node, this.#runtime, { listen, bufferBytes, messageBytesMax, log });
    const scheme = tls === undefined ? "amqp" : "amqps";
    log.info(`AMQP: ${scheme}://${formatAddress(this.#server.address)}`);
  }

  measure(): AmqpMeasures | undefined {
    return this.#server?.measure();
  }

  async close(): Promise<void> {
    await this.#server?.close();
  }
}
