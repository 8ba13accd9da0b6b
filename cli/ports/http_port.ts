/**
 * Chooses and opens the HTTP port of a node.
 *
 * @module
 */

import type { Logger, NodeConfig, RunningNode } from "../../server/broker/mod.ts";
import type { HttpOptions, HttpServer } from "../../server/ports/http/mod.ts";
import { formatAddress, isWildcard, parseAddress } from "../../lib/runtime/address.ts";
import type { Address, NodeRuntime } from "../../lib/runtime/runtime.ts";
import { sleep } from "../terminal/waiting.ts";

/** Without `--http`, a node serves HTTP only if this is its client port, and then on port 7401. */
const CLIENT_PORT = 7400;

/** The interval for polling the client addresses of other nodes on this machine. */
const POLL_MS = 1_000;

export interface HttpSettings
  extends Pick<HttpOptions, "origins" | "bufferBytes" | "hasAccessLog" | "measureAmqp"> {
  /** The listen address, or `undefined` for the default. */
  readonly listen?: Address | undefined;
  readonly isOff: boolean;
}

export interface WebUrls {
  readonly dashboard: string;
  /** The client module, which scripts import. */
  readonly client: string;
}

/** The HTTP port of a node. It opens before the node starts serving, so that health checks work. */
export class HttpPort {
  readonly #runtime: NodeRuntime;
  readonly #config: NodeConfig & { readonly log: Logger };
  readonly #settings: HttpSettings;
  readonly #closed = new AbortController();
  #server: HttpServer | undefined;
  #opening: Promise<void> | undefined;

  constructor(
    runtime: NodeRuntime,
    config: NodeConfig & { readonly log: Logger },
    settings: HttpSettings,
  ) {
    this.#runtime = runtime;
    this.#config = config;
    this.#settings = settings;
  }

  /** The listen address, once the port is open. */
  get address(): Address | undefined {
    return this.#server?.address;
  }

  /** Whether the port stays closed only because the client port is not the default one. */
  get isOffByDefault(): boolean {
    return !this.#settings.isOff && this.#server === undefined && this.#opening === undefined;
  }

  /** The dashboard and client URLs, unless the port is closed or still waits for another node. */
  async urls(): Promise<WebUrls | undefined> {
    const waiting = new AbortController();
    await Promise.race([this.#opening, sleep(POLL_MS, waiting.signal)]);
    waiting.abort();
    return this.#urls;
  }

  get #urls(): WebUrls | undefined {
    const { address } = this;
    if (address === undefined) return undefined;
    const host = formatAddress(
      isWildcard(address) ? { ...address, hostname: "localhost" } : address,
    );
    const dashboard = `${this.#config.tls === undefined ? "http" : "https"}://${host}/`;
    return { dashboard, client: `${dashboard}client.js` };
  }

  /**
   * Opens the configured port. Without one, opens the default port if it is available.
   *
   * @throws {ListenError} If the configured address cannot be bound.
   */
  async open(node: RunningNode): Promise<void> {
    const { listen, isOff } = this.#settings;
    const { log, listen: { hostname } } = this.#config;
    if (isOff) return;
    if (listen !== undefined) return await this.#serve(node, listen);
    if (node.clientAddress.port !== CLIENT_PORT) return;
    const port = CLIENT_PORT + 1;
    // Open it in the background, because the check waits for other nodes, which may not be up yet.
    this.#opening = (async () => {
      const isUnclaimed = await isUnclaimedByLocalNodes(
        node,
        this.#config,
        port,
        this.#closed.signal,
      );
      if (this.#closed.signal.aborted) return;
      try {
        if (!isUnclaimed) throw new Error("another node on this machine uses it");
        await this.#serve(node, { hostname, port });
      } catch (error) {
        const reason = (error as Error).message;
        log.warn(
          `HTTP is disabled because port ${port} is in use: set another address with --http`,
          { reason },
        );
      }
    })();
  }

  async close(): Promise<void> {
    this.#closed.abort();
    await this.#server?.close();
  }

  async #serve(node: RunningNode, listen: Address): Promise<void> {
    const { serveHttp } = await import("../../server/ports/http/mod.ts");
    if (this.#closed.signal.aborted) return;
    const { tls, messageBytesMax, log, advertise, cluster } = this.#config;
    const addresses = [listen, ...cluster.map(({ peerAddress }) => peerAddress), advertise];
    this.#server = serveHttp(node, this.#runtime, {
      ...this.#settings,
      listen,
      tls,
      messageBytesMax,
      log,
      names: [Deno.hostname(), ...addresses.flatMap((one) => one?.hostname ?? [])],
    });
    const scheme = tls === undefined ? "http" : "https";
    log.info(`HTTP: ${scheme}://${formatAddress(this.#server.address)}`, { ...this.#urls });
  }
}

/**
 * Whether no other node on this machine is configured for `port`. Such a node may be down and must
 * find its port free when it starts, so this waits until each has announced its client address.
 */
async function isUnclaimedByLocalNodes(
  node: RunningNode,
  { nodeId, cluster }: NodeConfig,
  port: number,
  closed: AbortSignal,
): Promise<boolean> {
  const host = cluster.find(({ id }) => id === nodeId)?.peerAddress.hostname;
  const localNodes = cluster.filter(({ id, peerAddress }) => {
    return id !== nodeId && peerAddress.hostname === host;
  });
  for (const { id, peerAddress } of localNodes) {
    if (peerAddress.port === port) return false;
    let address = node.clientAddressOf(id);
    while (address === undefined) {
      await sleep(POLL_MS, closed);
      if (closed.aborted) return false;
      address = node.clientAddressOf(id);
    }
    if (parseAddress(address).port === port) return false;
  }
  return true;
}
