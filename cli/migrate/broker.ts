/**
 * One of the two brokers: identifies it, and pools the connections to its virtual hosts.
 *
 * @module
 */

import { type FieldTable, ReplyCode } from "../../server/ports/amqp/codec/mod.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import type { Clock, Dialer } from "../../lib/runtime/runtime.ts";
import type { BrokerUrl } from "./broker_url.ts";
import type { Dialect } from "./dialect.ts";
import { flowMq } from "./flowmq_dialect.ts";
import { BrokerError, type Credentials, Link } from "./link.ts";
import { rabbitMq } from "./rabbitmq_dialect.ts";

export interface BrokerOptions {
  readonly dialer: Dialer;
  readonly clock: Clock;
  /** For connecting, and for each request. */
  readonly timeoutMs: number;
  /** Closes all connections at once. */
  readonly signal: AbortSignal;
  /** Called only when the product is known, so that neither gets the other's secret. */
  credentialsOf(dialect: Dialect, user: string | undefined): Credentials;
}

export interface Identity {
  readonly dialect: Dialect;
  readonly version: string;
  readonly cluster: string;
}

const IDLE_MAX = 16;

/** So that an address that drops packets leaves time for the others. */
const DIAL_TIMEOUT_MS = 5_000;

/** The reply code for a server that cannot be used. */
const UNSUPPORTED = ReplyCode.NOT_IMPLEMENTED;

export class Broker implements AsyncDisposable {
  readonly url: BrokerUrl;
  readonly #options: BrokerOptions;
  #identity: Identity | undefined;
  /** Every connection, with its virtual host. */
  readonly #links = new Map<Link, string | undefined>();
  /** Least recently used first. */
  readonly #idle = new Set<Link>();
  /** By virtual host. A rejected login is not repeated for each queue. */
  readonly #rejections = new Map<string, BrokerError>();
  #addressIndex = 0;

  constructor(url: BrokerUrl, options: BrokerOptions) {
    this.url = url;
    this.#options = options;
    options.signal.addEventListener("abort", () => {
      for (const link of this.#links.keys()) link.abort("interrupted");
    }, { once: true });
  }

  get identity(): Identity {
    return this.#identity!;
  }

  get dialect(): Dialect {
    return this.identity.dialect;
  }

  /** Finds out the product and version. Call it first. */
  async identify(): Promise<Identity> {
    this.#drop(await this.#connect(undefined));
    return this.identity;
  }

  /** A connection for the caller alone, until it is released. */
  async acquire(vhost: string): Promise<Link> {
    for (const link of this.#idle) {
      if (this.#links.get(link) !== vhost) continue;
      this.#idle.delete(link);
      if (link.failure !== undefined) await link.reopen().catch(() => {});
      if (link.failure === undefined) return link;
      this.#drop(link);
    }
    const rejection = this.#rejections.get(vhost);
    if (rejection !== undefined) throw rejection;
    return await this.#connect(vhost).catch((error) => {
      if (error instanceof BrokerError && !error.isTransient) this.#rejections.set(vhost, error);
      throw error;
    });
  }

  /** Keeps a connection that has no consumer and no unconfirmed message. Closes any other. */
  async release(link: Link): Promise<void> {
    const isUnused = link.consumerTag === undefined && link.confirmed === link.published;
    if (isUnused && !link.isClosed) {
      this.#idle.add(link);
      if (this.#idle.size <= IDLE_MAX) return;
      link = this.#idle.values().next().value!;
      this.#idle.delete(link);
    }
    await link.close();
    this.#links.delete(link);
  }

  async withLink<T>(vhost: string, work: (link: Link) => Promise<T>): Promise<T> {
    const link = await this.acquire(vhost);
    try {
      return await work(link);
    } finally {
      await this.release(link);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(Array.from(this.#links.keys(), (link) => link.close()));
  }

  #drop(link: Link): void {
    link.abort("closed");
    this.#links.delete(link);
  }

  /** Tries each address once, starting with the last that worked. */
  async #connect(vhost: string | undefined): Promise<Link> {
    const { addresses } = this.url;
    const { dialer, clock, timeoutMs, signal } = this.#options;
    const failures: BrokerError[] = [];
    for (const first = this.#addressIndex; failures.length < addresses.length;) {
      const index = (first + failures.length) % addresses.length;
      const address = addresses[index]!;
      const name = `${this.#identity?.dialect.product ?? "the broker"} at ${
        formatAddress(address)
      }`;
      const timeout = AbortSignal.timeout(Math.min(timeoutMs, DIAL_TIMEOUT_MS));
      let link: Link;
      try {
        const ended = AbortSignal.any([signal, timeout]);
        const stream = await dialer.connect(address, ended);
        link = new Link(stream, name, clock, timeoutMs);
      } catch (error) {
        const reason = (error as Error).message.replace(
          /--tls-ca \(.*?\)/,
          "--tls-ca or --rabbitmq-ca",
        );
        failures.push(new BrokerError(`cannot connect to ${name}: ${reason}`));
        continue;
      }
      this.#links.set(link, vhost);
      try {
        const properties = await link.greet().catch((error: BrokerError) => {
          const advice = "check that this is its AMQP port, and that the URL has amqps:// for TLS";
          throw this.#identity ? error : new BrokerError(`${error.message}: ${advice}`);
        });
        this.#check(identityOf(properties, name), name);
        if (vhost !== undefined) await this.#logIn(link, vhost);
        this.#addressIndex = index;
        return link;
      } catch (error) {
        this.#drop(link);
        if (!(error instanceof BrokerError) || !error.isTransient) throw error;
        failures.push(error);
      }
    }
    throw failures[0];
  }

  async #logIn(link: Link, vhost: string): Promise<void> {
    const credentials = this.#options.credentialsOf(this.dialect, this.url.user);
    await link.logIn(credentials, vhost).catch((error: BrokerError) => {
      if (error.code !== ReplyCode.ACCESS_REFUSED) throw error;
      const fix = this.dialect === flowMq
        ? "Pass a valid --token-file or --secure-dir"
        : `Check the password of ${credentials.user}, or put USER@ before the host`;
      throw new BrokerError(`${error.message.replace(/\.?$/, ".")} ${fix}`, error.code);
    });
  }

  /** All addresses must lead to one cluster, or a queue's messages would be scattered. */
  #check(found: Identity, name: string): void {
    const { dialect, cluster } = this.#identity ??= found;
    // Unless it is configured, the nodes of RabbitMQ each report their own name.
    if (found.dialect === dialect && (dialect === rabbitMq || found.cluster === cluster)) return;
    throw new BrokerError(`${name} is not in the cluster of the other addresses`, UNSUPPORTED);
  }
}

function identityOf(properties: FieldTable, name: string): Identity {
  const dialect = properties.has("flowmq_version") ? flowMq : rabbitMq;
  const product = dialect === flowMq ? flowMq.product : properties.get("product");
  const version = String(properties.get("flowmq_version") ?? properties.get("version"));
  const isOlder = version.localeCompare(dialect.versionMin, "en", { numeric: true }) < 0;
  if (product !== dialect.product || isOlder) {
    throw new BrokerError(
      `${name} is ${product} ${version}: this command needs RabbitMQ ${rabbitMq.versionMin} or ` +
        `later, and FlowMQ ${flowMq.versionMin} or later`,
      UNSUPPORTED,
    );
  }
  return { dialect, version, cluster: String(properties.get("cluster_name")) };
}
