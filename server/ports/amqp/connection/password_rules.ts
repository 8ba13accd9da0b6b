/**
 * RabbitMQ's access rules that permissions on names cannot express. They apply only to logins with
 * a password, which imported users have. `docs/reference/rabbitmq-import.md` lists the remaining
 * differences.
 *
 * @module
 */

import { topicNameOf, topicTarget } from "../../../../format/topic.ts";
import {
  AMQP_LOGIN_PREFIX,
  covers,
  coversPrefix,
  type ParsedPermission,
  type Verb,
} from "../../../../format/rules/permissions.ts";
import { AmqpError } from "../codec/mod.ts";
import type { AccessRules } from "../common/context.ts";
import { replyTargetOf } from "../common/direct_reply.ts";
import { VirtualHost } from "../common/virtual_host.ts";

export class PasswordRules implements AccessRules {
  /** Excludes the names of the user's other virtual hosts, so that no binding joins two. */
  readonly virtualHost: VirtualHost;
  readonly #user: string;
  readonly #permissions: () => readonly ParsedPermission[];

  /** @param permissions Returns the user's current permissions. */
  constructor(user: string, virtualHost: string, permissions: () => readonly ParsedPermission[]) {
    this.#user = user;
    this.#permissions = permissions;
    const others = permissions().flatMap(({ verb, pattern }) =>
      verb === "login" && pattern?.startsWith(AMQP_LOGIN_PREFIX)
        ? new VirtualHost(pattern.slice(AMQP_LOGIN_PREFIX.length))
        : []
    );
    const { prefix, inner } = new VirtualHost(virtualHost, others);
    const isLocal = inner.length > 0 ||
      !permissions().some((one) => coversPrefix(one, "publish", prefix, false));
    this.virtualHost = new VirtualHost(virtualHost, others, isLocal);
  }

  /** Returns an error if the user may not be connected to the virtual host. */
  loginError(): AmqpError | undefined {
    const { name } = this.virtualHost;
    if (this.#allows("login", AMQP_LOGIN_PREFIX + name)) return undefined;
    const required = `login=${AMQP_LOGIN_PREFIX}${name}`;
    return new AmqpError("NOT_ALLOWED", this.#refusal(`vhost '${name}'`, required));
  }

  checkDefaultRoute(routingKey: string): void {
    const { virtualHost } = this;
    if (replyTargetOf(routingKey) === undefined) return virtualHost.checkName(routingKey);
    // RabbitMQ requires write on the default exchange, which is imported as `publish` on queues.
    const mayPublish = this.#permissions().some((one) =>
      covers(one, "publish", virtualHost.toNative("")) ||
      one.verb === "publish" && isQueueOf(virtualHost, one.pattern!)
    );
    if (mayPublish) return;
    const what = virtualHost.describe("exchange", "amq.default");
    const required = `publish=${virtualHost.toNative("QUEUE")}, on any queue, to reply`;
    throw new AmqpError("ACCESS_REFUSED", this.#refusal(what, required));
  }

  checkUnbind(topic: string, target: string): void {
    const source = topicTarget(topic);
    const required = !this.#allows("consume", source)
      ? `consume=${source}`
      : !this.#allows("publish", target) && !this.#allows("manage", target)
      ? `publish=${target} or manage=${target}`
      : undefined;
    if (required === undefined) return;
    const what = this.virtualHost.describe("exchange", this.virtualHost.fromNative(topic));
    throw new AmqpError("ACCESS_REFUSED", this.#refusal(`the bindings of ${what}`, required));
  }

  #allows(verb: Verb, name: string): boolean {
    return this.#permissions().some((permission) => covers(permission, verb, name));
  }

  /** RabbitMQ's wording comes first, because clients match it. */
  #refusal(what: string, required: string): string {
    return `access to ${what} refused for user '${this.#user}': this requires the permission ` +
      required;
  }
}

function isQueueOf(virtualHost: VirtualHost, pattern: string): boolean {
  return topicNameOf(pattern) === undefined && pattern.startsWith(virtualHost.prefix) &&
    virtualHost.innerOwner(pattern) === undefined;
}
