/**
 * Finds the queues that a topic would copy messages to.
 *
 * @module
 */

import type { TopicInfo } from "../../format/topic.ts";
import { argumentTypeError, type MessageHeaders, requestLimits } from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import type { WaitOptions } from "../common/options.ts";
import { topicRequest } from "./topic_requests.ts";
import { omitUndefined } from "../../lib/runtime/omit_undefined.ts";

/** The parts of a message that subscriptions filter on. */
export interface MessageToRoute {
  /** The routing key. */
  readonly routingKey?: string | undefined;
  /** The headers. Together they must fit into one request, which holds 256 KiB. */
  readonly headers?: MessageHeaders | undefined;
  /**
   * AMQP's `CC` and `BCC`.
   *
   * @ignore
   */
  readonly extraRoutingKeys?: readonly string[] | undefined;
}

/** The queues that would get one message. */
export interface Route {
  /** The queues that the user may see, with their ids. */
  readonly queues: readonly { readonly name: string; readonly id: number }[];
  /**
   * The names of those that only a delayed AMQP exchange leads to.
   *
   * @ignore
   */
  readonly delayed?: ReadonlySet<string>;
  /**
   * Set if a queue of the route, listed or not, has a `keyHeader` or a `uniqueHeader`.
   *
   * @ignore
   */
  readonly mapsHeaders?: boolean;
  /** The number of further queues: those that the user may not see, and any beyond 10,000. */
  readonly unlisted: number;
  /** Whether all queues are listed, and the user may publish to each of them directly. */
  readonly canPublish: boolean;
}

/** The result of `Topic.route()`. */
export interface Routing {
  /** The topic's id, revision, tags and AMQP declaration. */
  readonly topic: Pick<TopicInfo, "id" | "revision" | "tags" | "amqpDeclaration">;
  /** Whether a topic on any of the routes filters by headers. If not, headers had no effect. */
  readonly usesHeaders: boolean;
  /** One route per message, in order. */
  readonly routes: readonly Route[];
}

/** The most messages in one request. The leader may answer fewer. */
const MESSAGES_MAX = 2_048;

/**
 * Each item of a request counts at least this many bytes, which keeps it within the item limit too.
 */
const ITEM_BYTES = 6;

export async function routeMessages(
  core: ClientCore,
  topic: string,
  given: readonly MessageToRoute[],
  options: WaitOptions,
): Promise<Routing> {
  if (!Array.isArray(given)) throw argumentTypeError("Cannot route messages that are not an array");
  const routes: Route[] = [];
  let usesHeaders = false;
  for (;;) {
    const request = { kind: "route", topic, messages: nextMessages(given, routes.length) } as const;
    const reply = await topicRequest(core, "route through", request, options);
    usesHeaders ||= reply.usesHeaders;
    for (const { queues, delayed, mapsHeaders, unlisted = 0, canPublish } of reply.routes) {
      routes.push({
        queues: queues.map((at) => reply.queues[at]!),
        ...(delayed && { delayed: new Set(delayed.map((at) => reply.queues[at]!.name)) }),
        ...(mapsHeaders && { mapsHeaders }),
        unlisted,
        canPublish,
      });
    }
    if (routes.length >= given.length) return { topic: reply.topic, usesHeaders, routes };
  }
}

/** The messages from `start` on that fit into one request. */
function nextMessages(
  all: readonly MessageToRoute[],
  start: number,
): { routingKey?: string; headers?: MessageHeaders; extraRoutingKeys?: readonly string[] }[] {
  const messages = [];
  // Leave room for the name of the topic.
  let bytes = 1_024;
  for (const { routingKey, headers, extraRoutingKeys } of all.slice(start, start + MESSAGES_MAX)) {
    bytes += 5 * ITEM_BYTES + 3 * (routingKey?.length ?? 0);
    for (const name in headers) bytes += 2 * ITEM_BYTES + 3 * `${name}${headers[name]}`.length;
    for (const key of extraRoutingKeys ?? []) bytes += 3 * (ITEM_BYTES + key.length);
    if (bytes > requestLimits.bytesMax && messages.length > 0) break;
    messages.push(omitUndefined({ routingKey, headers, extraRoutingKeys }));
  }
  return messages;
}
