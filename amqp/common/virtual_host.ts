/**
 * Virtual hosts are name prefixes: queue `jobs` of the virtual host `shop` is the queue `shop/jobs`.
 * The default virtual host, `/`, has no prefix. Permissions apply to the full names.
 *
 * @module
 */

/** Maps the names of one virtual host. */
export class VirtualHost {
  readonly name: string;
  readonly prefix: string;

  constructor(name: string) {
    this.name = name === "" ? "/" : name;
    this.prefix = this.name === "/" ? "" : `${name}/`;
  }

  /** The virtual host, other than `/`, whose prefix also covers this one's names. */
  get parent(): string | undefined {
    // `/shop` is a common name, and is not inside another virtual host.
    const end = this.name.lastIndexOf("/");
    return end > 0 ? this.name.slice(0, end) : undefined;
  }

  /** The FlowMQ name of an AMQP queue, or the topic name (without `topic:`) of an exchange. */
  toNative(name: string): string {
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
