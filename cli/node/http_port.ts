/**
 * Where a node takes HTTP, and when it opens that port.
 *
 * @module
 */

import type { NodeConfig } from "../../broker/common/config.ts";
import type { Logger, RunningNode } from "../../broker/mod.ts";
import type { HttpServer } from "../../http/mod.ts";
import { formatAddress, parseAddress } from "../../runtime/address.ts";
import type { Address, NodeRuntime } from "../../runtime/runtime.ts";
import { sleep } from "../terminal/waiting.ts";

/** Who listens here for clients takes HTTP at the next port, unless told otherwise. */
const CLIENT_PORT = 7400;

/** How often a node looks whether its neighbours have told where they listen, in milliseconds. */
const LOOK_MS = 1_000;

/** What the flags say about the port. */
export interface HttpSettings {
  /** Where to listen; absent for the usual place. */
  readonly listen?: Address | undefined;
  readonly isOff: boolean;
  /** Whose pages may use the port. */
  readonly origins: readonly string[];
  readonly bufferBytes?: number | undefined;
  readonly hasAccessLog?: boolean | undefined;
}

/** The HTTP port of a node. It is open before the node serves, as others want to know how it is. */
export class HttpPort {
  readonly #runtime: NodeRuntime;
  readonly #config: NodeConfig & { readonly log: Logger };
  readonly #settings: HttpSettings;
  readonly #closed = new AbortController();
  #server: HttpServer | undefined;

  constructor(
    runtime: NodeRuntime,
    config: NodeConfig & { readonly log: Logger },
    settings: HttpSettings,
  ) {
    this.#runtime = runtime;
    this.#config = config;
    this.#settings = settings;
  }

  /** Where it listens, once it does. */
  get address(): Address | undefined {
    return this.#server?.address;
  }

  /**
   * Opens the port, or, where nobody has named one, sees whether the usual one is left.
   *
   * @throws {ListenError} If the address that somebody has named cannot be had.
   */
  async open(node: RunningNode): Promise<void> {
    const { listen, isOff } = this.#settings;
    const { log, listen: { hostname } } = this.#config;
    if (isOff) return;
    if (listen !== undefined) return await this.#serve(node, listen);
    if (node.clientAddress.port !== CLIENT_PORT) return;
    const port = CLIENT_PORT + 1;
    // The other nodes may not be there yet, and this one goes on.
    void (async () => {
      const isLeft = await isLeftByNeighbours(node, this.#config, port, this.#closed.signal);
      if (this.#closed.signal.aborted) return;
      try {
        if (!isLeft) throw new Error("another node on this machine has it");
        await this.#serve(node, { hostname, port });
      } catch (error) {
        const reason = (error as Error).message;
        log.warn(`No HTTP, as port ${port} is taken: --http names another address`, { reason });
      }
    })();
  }

  async close(): Promise<void> {
    this.#closed.abort();
    await this.#server?.close();
  }

  async #serve(node: RunningNode, listen: Address): Promise<void> {
    const { serveHttp } = await import("../../http/mod.ts");
    if (this.#closed.signal.aborted) return;
    const { tls, messageBytesMax, log, advertise, cluster } = this.#config;
    const { origins, bufferBytes, hasAccessLog } = this.#settings;
    const addresses = [listen, ...cluster.map(({ peerAddress }) => peerAddress), advertise];
    this.#server = serveHttp(node, this.#runtime, {
      listen,
      tls,
      messageBytesMax,
      log,
      origins,
      bufferBytes,
      hasAccessLog,
      names: [Deno.hostname(), ...addresses.flatMap((one) => one?.hostname ?? [])],
    });
    const scheme = tls === undefined ? "http" : "https";
    log.info(`HTTP: ${scheme}://${formatAddress(this.#server.address)}`);
  }
}

/**
 * Whether no other node on this machine has the port for its clients. It may be down, and must find the port free when
 * it starts: so this waits until each has told where it listens.
 */
async function isLeftByNeighbours(
  node: RunningNode,
  { nodeId, cluster }: NodeConfig,
  port: number,
  closed: AbortSignal,
): Promise<boolean> {
  const host = cluster.find(({ id }) => id === nodeId)?.peerAddress.hostname;
  const neighbours = cluster.filter(({ id, peerAddress }) => {
    return id !== nodeId && peerAddress.hostname === host;
  });
  for (const { id, peerAddress } of neighbours) {
    if (peerAddress.port === port) return false;
    let address = node.clientAddressOf(id);
    while (address === undefined) {
      await sleep(LOOK_MS, closed);
      if (closed.aborted) return false;
      address = node.clientAddressOf(id);
    }
    if (parseAddress(address).port === port) return false;
  }
  return true;
}
