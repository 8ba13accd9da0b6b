/**
 * Virtual hosts are name prefixes: queue `jobs` of the virtual host `shop` is the queue
 * `shop/jobs`. The default virtual host, `/`, has no prefix. Permissions apply to the full names.
 *
 * @module
 */

import { AmqpError } from "../codec/amqp_error.ts";

/** Maps the names of one virtual host. */
export class VirtualHost {
  readonly name: string;
  readonly prefix: string;
  /** The known virtual hosts whose prefixes start with this one's, such as `shop` for `/`. */
  readonly inner: readonly VirtualHost[];
  /** Whether wildcards and routing keys must not match `/`, which could reach another one. */
  readonly isLocal: boolean;

  /** @param known Virtual hosts whose names this one must not reach. It may be among them. */
  constructor(name: string, known: readonly VirtualHost[] = [], isLocal = false) {
    this.isLocal = isLocal;
    this.name = name === "" ? "/" : name;
    this.prefix = this.name === "/" ? "" : `${name}/`;
    this.inner = known.filter(({ prefix }) =>
      prefix !== this.prefix && prefix.startsWith(this.prefix)
    );
  }

  /** The virtual host, other than `/`, whose prefix also covers this one's names. */
  get parent(): string | undefined {
    // `/shop` is a common name, and is not inside another virtual host.
    const end = this.name.lastIndexOf("/");
    return end > 0 ? this.name.slice(0, end) : undefined;
  }

  /** The inner virtual host to which a FlowMQ name belongs, if any. */
  innerOwner(native: string): VirtualHost | undefined {
    return this.inner.find(({ prefix }) => native.startsWith(prefix));
  }

  /**
   * Rejects a name that reaches into another virtual host, such as `shop/orders` in `/`, which
   * would be the queue `orders` of the virtual host `shop`.
   *
   * @throws {AmqpError} If the name belongs to one of the `inner` virtual hosts.
   */
  checkName(name: string): void {
    const owner = this.inner.length === 0 ? undefined : this.innerOwner(this.prefix + name);
    if (owner === undefined) return;
    throw new AmqpError(
      "ACCESS_REFUSED",
      `the name '${name}' in vhost '${this.name}' belongs to vhost '${owner.name}': connect to ` +
        "that one, or choose another name",
    );
  }

  /**
   * The FlowMQ name of an AMQP queue, or the topic name (without `topic:`) of an exchange.
   *
   * @throws {AmqpError} If it belongs to an inner virtual host.
   */
  toNative(name: string): string {
    this.checkName(name);
    return this.prefix + name;
  }

  /** The AMQP name of a queue or topic. A name outside the virtual host is returned unchanged. */
  fromNative(name: string): string {
    return name.startsWith(this.prefix) ? name.slice(this.prefix.length) : name;
  }

  /** RabbitMQ's wording in errors: `queue 'jobs' in vhost '/'`. */
  describe(kind: "queue" | "exchange", name: string): string {
    return `${kind} '${name}' in vhost '${this.name}'`;
  }
}
