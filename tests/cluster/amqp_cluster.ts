/**
 * Test fixture: an in-process cluster whose nodes serve AMQP.
 *
 * @module
 */

import * as amqplib from "npm:amqplib@2.4.6";
import { type AmqpOptions, type AmqpServer, serveAmqp } from "../../server/ports/amqp/mod.ts";
import { type NodeConfig, silentLogger } from "../../server/broker/mod.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { TestCluster } from "./test_cluster.ts";

export type AmqpConnection = amqplib.ChannelModel;
export type AmqpChannel = amqplib.Channel;
export type AmqpMessage = amqplib.Message;

export class AmqpCluster implements AsyncDisposable {
  readonly cluster: TestCluster;
  readonly servers = new Map<number, AmqpServer>();
  /** The internal errors that the ports have logged. Any of them fails the test at its end. */
  readonly errors: unknown[] = [];
  readonly #options: Partial<AmqpOptions>;
  readonly #connections = new Set<AmqpConnection>();

  private constructor(cluster: TestCluster, options: Partial<AmqpOptions>) {
    this.cluster = cluster;
    this.#options = options;
    for (const id of cluster.nodes.keys()) this.open(id);
  }

  static async start(
    nodes = 1,
    settings: Partial<NodeConfig> = {},
    options: Partial<AmqpOptions> = {},
    startCluster = TestCluster.start,
  ): Promise<AmqpCluster> {
    const cluster = await startCluster(nodes, settings);
    await Promise.all([...cluster.nodes.values()].map((node) => node.whenServing()));
    return new AmqpCluster(cluster, { messageBytesMax: settings.messageBytesMax, ...options });
  }

  /** Opens the AMQP port of a node that was restarted. */
  open(id: number): void {
    const server = serveAmqp(this.cluster.nodes.get(id)!, this.cluster.portRuntime, {
      listen: { hostname: "127.0.0.1", port: 0 },
      log: { ...silentLogger, error: (...line) => void this.errors.push(line) },
      ...this.#options,
    });
    this.servers.set(id, server);
  }

  url(id = 1, { name = "guest", password = "guest", vhost = "/" } = {}): string {
    const address = formatAddress(this.servers.get(id)!.address);
    const login = [name, password].map(encodeURIComponent).join(":");
    return `amqp://${login}@${address}/${encodeURIComponent(vhost)}`;
  }

  /**
   * Connects amqplib. The connection closes with the cluster, and its `error` events are ignored.
   */
  async connect(
    id = 1,
    login: { name?: string; password?: string; vhost?: string; product?: string } = {},
  ): Promise<AmqpConnection> {
    const clientProperties = { product: login.product ?? "amqplib" };
    const options = { noDelay: true, clientProperties };
    const connection = await amqplib.connect(this.url(id, login), options);
    this.#connections.add(connection);
    connection.on("error", () => {}).on("close", () => this.#connections.delete(connection));
    return connection;
  }

  /** Opens a confirm channel on a new connection. Its `error` events are ignored. */
  async channel(id = 1): Promise<amqplib.ConfirmChannel> {
    return (await (await this.connect(id)).createConfirmChannel()).on("error", () => {});
  }

  /** Stops a node gracefully. */
  async stopNode(id: number): Promise<void> {
    await this.servers.get(id)?.close();
    this.servers.delete(id);
    await this.cluster.stopNode(id);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = [...this.#connections].map((connection) =>
      new Promise((resolve) => connection.on("close", resolve))
    );
    await Promise.all([...closed, ...[...this.servers.values()].map((server) => server.close())]);
    await this.cluster[Symbol.asyncDispose]();
    if (this.errors.length > 0) throw new Error(`Internal errors: ${Deno.inspect(this.errors)}`);
  }
}
