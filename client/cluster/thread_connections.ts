/**
 * Connections to individual threads. A multi-threaded node listens on one port per thread, and the
 * thread that owns a shard serves its requests directly. If that thread is unreachable, the node's
 * main port relays them.
 *
 * @module
 */

import type { Address, Clock } from "../../lib/runtime/runtime.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { withTimeout } from "../../lib/runtime/waiting.ts";
import type { Connection } from "./connection.ts";
import { clientLimits } from "../common/options.ts";

export class ThreadConnections {
  readonly #clock: Clock;
  readonly #open: (address: Address, nodeId: number) => Promise<Connection>;
  /** The port of each thread, by node. 0 means the node's main port. */
  readonly #ports = new Map<number, readonly number[]>();
  readonly #connections = new Map<string, Connection>();
  readonly #dials = new Map<string, Promise<void>>();
  /** Unreachable addresses, and until when to avoid them. */
  readonly #avoidedUntilMs = new Map<string, number>();

  /** @param open Connects to a thread of a node. */
  constructor(clock: Clock, open: (address: Address, nodeId: number) => Promise<Connection>) {
    this.#clock = clock;
    this.#open = open;
  }

  /** Records a node's thread ports from the cluster map. */
  setPorts(nodeId: number, ports: readonly number[] = []): void {
    this.#ports.set(nodeId, ports);
  }

  list(): Iterable<Connection> {
    return this.#connections.values();
  }

  /**
   * Returns a connection to the thread that owns a shard, or `undefined` if none can be established
   * quickly.
   */
  async find(
    nodeId: number,
    node: Address,
    shard: number,
  ): Promise<Connection | undefined> {
    const ports = this.#ports.get(nodeId) ?? [];
    const port = ports[shard % ports.length] ?? 0;
    if (port === 0) return undefined;
    const address = { hostname: node.hostname, port };
    const addressText = formatAddress(address);
    const existing = this.#connections.get(addressText);
    if (existing !== undefined) return existing;
    const avoidedUntilMs = this.#avoidedUntilMs.get(addressText);
    if (avoidedUntilMs !== undefined && this.#clock.monotonic() < avoidedUntilMs) return undefined;
    let dial = this.#dials.get(addressText);
    if (dial === undefined) {
      dial = this.#dial(address, nodeId, addressText).finally(() =>
        this.#dials.delete(addressText)
      );
      this.#dials.set(addressText, dial);
    }
    // Wait briefly for the dial, unless an earlier one was slow or failed: requests then use the
    // main port while this dial continues.
    if (avoidedUntilMs === undefined) {
      await withTimeout(dial, this.#clock, clientLimits.dialWaitMs, undefined);
      const isDecided = this.#connections.has(addressText) || this.#avoidedUntilMs.has(addressText);
      if (!isDecided) this.#avoidedUntilMs.set(addressText, this.#clock.monotonic());
    }
    return this.#connections.get(addressText);
  }

  /** Removes an ended connection. Returns whether it was a thread connection. */
  ended(connection: Connection): boolean {
    const addressText = formatAddress(connection.address);
    return this.#connections.get(addressText) === connection &&
      this.#connections.delete(addressText);
  }

  async #dial(address: Address, nodeId: number, addressText: string): Promise<void> {
    try {
      const connection = await this.#open(address, nodeId);
      if (!connection.isEnded) this.#connections.set(addressText, connection);
      this.#avoidedUntilMs.delete(addressText);
    } catch {
      this.#avoidedUntilMs.set(addressText, this.#clock.monotonic() + clientLimits.cooldownMs);
    }
  }
}
