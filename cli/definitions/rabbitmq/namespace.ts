/**
 * The names that belong to one virtual host.
 *
 * A virtual host is only a prefix, so `/` contains the names of all others, and `shop` those of
 * `shop/eu`. The import gives each name to the innermost one.
 *
 * @module
 */

import { VirtualHost } from "../../../server/ports/amqp/common/virtual_host.ts";
import { queueNameProblem } from "../../../format/queue_name.ts";
import { isReplyQueue } from "../../../format/reply_queue.ts";
import { TOPIC_PREFIX, topicNameProblem, topicTarget } from "../../../format/topic.ts";
import { overlaps } from "../../../format/rules/glob.ts";
import { quoted } from "./fields.ts";

export type ResourceKind = "queue" | "exchange";

export class Namespace extends VirtualHost {
  /** The AMQP names of what was imported. */
  readonly imported: Readonly<Record<ResourceKind, Set<string>>> = {
    queue: new Set(),
    exchange: new Set(),
  };

  /** Returns the namespaces of all virtual hosts of a file, by their names. */
  static allOf(names: Iterable<string>): Map<string, Namespace> {
    // In this order, the inner virtual hosts directly follow their outer one.
    const sorted = Array.from(names, (name) => new VirtualHost(name))
      .sort((a, b) => a.prefix < b.prefix ? -1 : 1);
    return new Map(sorted.map(({ name, prefix }, at) => {
      let end = at + 1;
      while (sorted[end]?.prefix.startsWith(prefix)) end++;
      const inner = sorted.slice(at + 1, end);
      // The cluster may have virtual hosts that the file does not mention.
      return [name, new Namespace(name, inner, prefix === "" || inner.length > 0)];
    }));
  }

  /**
   * The name or pattern as permissions and subscriptions write it.
   *
   * @throws {AmqpError} If it belongs to an inner virtual host.
   */
  target(kind: ResourceKind, name: string): string {
    return kind === "queue" ? this.toNative(name) : topicTarget(this.toNative(name));
  }

  /** Why a name cannot be imported; `undefined` if it can. */
  nameProblem(kind: ResourceKind, name: string): string | undefined {
    if (name === "") return "its name is empty";
    const native = this.prefix + name;
    const owner = this.innerOwner(native);
    if (owner !== undefined) {
      return `its FlowMQ name ${quoted(native)} belongs to virtual host ${quoted(owner.name)}`;
    }
    if (kind === "exchange") return topicNameProblem(native);
    const isReserved = native.startsWith(TOPIC_PREFIX) || isReplyQueue(native);
    return isReserved ? `the start of ${quoted(native)} is reserved` : queueNameProblem(native);
  }

  /** Whether a pattern is valid, and reaches only this virtual host's resources of one kind. */
  confines(kind: ResourceKind, glob: string): boolean {
    const native = this.prefix + glob;
    // A local `*` matches no slash, so only a slash of the pattern leads into another virtual host.
    const escapes = glob.includes("/") &&
      this.inner.some(({ prefix }) => overlaps(native, `${prefix}*`));
    return !escapes && !this.prefix.includes("*") && this.nameProblem(kind, glob) === undefined;
  }

  /** The start of a message about an entry: `Queue "jobs" of virtual host "/"`. */
  subject(kind: string, name: string): string {
    return `${kind} ${quoted(name)} of virtual host ${quoted(this.name)}`;
  }
}
