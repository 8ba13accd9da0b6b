/**
 * Test fixture: a node with its HTTP port.
 *
 * @module
 */

import type { NodeConfig } from "../../server/broker/mod.ts";
import { type HttpOptions, type HttpServer, serveHttp } from "../../server/ports/http/mod.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

/** Request options. An object body is sent as JSON. */
export interface HttpRequestOptions extends Omit<RequestInit, "body"> {
  readonly body?: string | object | Uint8Array<ArrayBuffer> | undefined;
}

/** Node 1 of a cluster, serving HTTP. */
export class HttpNode implements AsyncDisposable {
  readonly cluster: TestCluster;
  readonly url: string;
  /** The internal errors that the node has reported. */
  readonly errors: unknown[] = [];
  readonly #options: Partial<HttpOptions>;
  readonly #servers: HttpServer[] = [];
  readonly #responses: Response[] = [];

  private constructor(cluster: TestCluster, options: Partial<HttpOptions>) {
    this.cluster = cluster;
    this.#options = options;
    this.url = this.open(1);
  }

  static async start(
    settings: Partial<NodeConfig> = {},
    options: Partial<HttpOptions> = {},
    nodes = 1,
  ): Promise<HttpNode> {
    return new HttpNode(await TestCluster.start(nodes, settings), options);
  }

  /** See {@linkcode TestCluster.startOnSockets}. */
  static async startOnSockets(
    settings: Partial<NodeConfig> = {},
    options: Partial<HttpOptions> = {},
    nodes = 1,
  ): Promise<HttpNode> {
    return new HttpNode(await TestCluster.startOnSockets(nodes, settings), options);
  }

  /** Opens a node's HTTP port and returns its URL. The port of node 1 is already open. */
  open(id: number): string {
    const ignore = () => {};
    const server = serveHttp(this.cluster.nodes.get(id)!, this.cluster.portRuntime, {
      listen: { hostname: "127.0.0.1", port: 0 },
      log: {
        debug: ignore,
        info: ignore,
        warn: ignore,
        error: (message, fields) => void this.errors.push([message, fields]),
      },
      ...this.#options,
    });
    this.#servers.push(server);
    return `http://${formatAddress(server.address)}`;
  }

  /** Sends a request such as `POST /v1/queues`. The caller need not read the response body. */
  async ask(what: string, { body, ...init }: HttpRequestOptions = {}): Promise<Response> {
    const [method, path] = what.split(" ") as [string, string];
    const isPlain = typeof body !== "object" || body instanceof Uint8Array ||
      body instanceof ReadableStream;
    const response = await fetch(this.url + path, {
      method,
      ...init,
      ...(body === undefined ? {} : { body: isPlain ? body : JSON.stringify(body) }),
    });
    this.#responses.push(response);
    return response;
  }

  /** Sends a request and parses the response as JSON. */
  async json(what: string, asked?: HttpRequestOptions): Promise<Record<string, unknown>> {
    return await (await this.ask(what, asked)).json();
  }

  /** Waits until node 1 is serving exactly `count` requests. */
  untilInFlight(count: number): Promise<void> {
    // The metric includes the request that reads it.
    const line = `\nflowmq_http_requests_in_flight ${count + 1}\n`;
    return until(
      `${count} requests are in flight`,
      async () => (await (await this.ask("GET /metrics")).text()).includes(line),
    );
  }

  /** Shuts the HTTP ports down gracefully. */
  async closePorts(): Promise<void> {
    await Promise.all(this.#servers.splice(0).map((server) => server.close()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const unread = this.#responses.filter(({ bodyUsed }) => !bodyUsed);
    await Promise.allSettled(unread.map(({ body }) => body?.cancel()));
    await this.closePorts();
    await this.cluster[Symbol.asyncDispose]();
  }
}
