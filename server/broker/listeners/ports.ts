/**
 * The ports of one thread, with the file descriptors that they share.
 *
 * The client port may use all free descriptors. All other ports together may use half, so a flood
 * on one of them never locks out the clients. Each of them also has a few reserved, so that health
 * checks pass while the client port is full.
 *
 * @module
 */

import type { Renewable } from "../../../lib/runtime/renewable.ts";
import type { Address, Listener, ListenOptions, ServerTls } from "../../../lib/runtime/runtime.ts";
import { ConnectionRegistry } from "./connection_registry.ts";
import { Port, type PortHost, type PortMeasures, type Protocol } from "./port.ts";

/** The descriptors that are reserved for each port other than the client port. */
const RESERVED = 32;

const CLIENT_PORT = "client";

export interface PortsHost extends Omit<PortHost, "name" | "capacity" | "registry"> {
  /**
   * How many file descriptors the thread can use for connections. This decreases when shards are
   * added.
   */
  descriptors(): number;
}

/** How a port listens. */
export interface PortOptions extends ListenOptions {
  /** @default {that of the client port} */
  readonly tls?: Renewable<ServerTls> | "off" | undefined;
}

/** A port that accepts connections. */
export interface OpenPort {
  readonly address: Address;
  /**
   * Stops accepting, and resolves when the address is free. Open connections belong to the
   * protocol, and stay.
   */
  close(): Promise<void>;
}

/** Opens ports, and keeps the sum of their connections within the descriptors. */
export class Ports {
  readonly registry = new ConnectionRegistry();
  readonly #host: PortsHost;
  readonly #ports = new Map<string, Port>();

  constructor(host: PortsHost) {
    this.#host = host;
  }

  /**
   * Serves the connections of a listener. Listeners with the same name and protocol share one
   * port's limits and metrics.
   */
  open(name: string, listener: Listener, protocol: Protocol): OpenPort {
    const capacity = () => this.#capacityOf(name);
    let port = this.#ports.get(name);
    if (port?.protocol !== protocol) {
      port = new Port({ ...this.#host, name, capacity, registry: this.registry }, protocol);
      this.#ports.set(name, port);
    }
    const accepting = port.accept(listener);
    return {
      address: listener.address,
      close() {
        listener.close();
        return accepting;
      },
    };
  }

  measure(): PortMeasures[] {
    return Array.from(this.#ports.values(), (port) => port.measure());
  }

  #capacityOf(name: string): number {
    const descriptors = this.#host.descriptors();
    const others = this.#ports.size - Number(this.#ports.has(CLIENT_PORT));
    const share = Math.floor(descriptors / 2 / Math.max(1, others));
    const reserved = Math.min(RESERVED, share);
    let free = descriptors;
    for (const [other, { connections }] of this.#ports) {
      if (other !== name) free -= Math.max(other === CLIENT_PORT ? 0 : reserved, connections);
    }
    return name === CLIENT_PORT ? free : Math.min(share, Math.max(reserved, free));
  }
}
