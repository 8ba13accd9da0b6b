/**
 * Answers `route`: the queues that a topic would copy each message to.
 *
 * @module
 */

import { routingKeyProblem } from "../../../format/topic.ts";
import type { QueueInfo } from "../../queue/mod.ts";
import { routeThrough, type TopicGraph } from "../../queue/routing/topic_graph.ts";
import type { ReplyOf, RequestOf } from "../../../lib/wire/mod.ts";
import { DEAD_END, isDelayedExchange, undelayedQueues } from "../common/delayed_routes.ts";
import type { ShardCall } from "./shard_call.ts";

/** The most queues that one route lists. */
const LISTED_MAX = 10_000;

/**
 * A reply ends after the message with which it has reached this many topics and queues, or taken
 * this long.
 */
const STEPS_MAX = 10_000;
const DURATION_MS_MAX = 5;

/**
 * One message cannot be interrupted, so this bounds its extra routing keys times its visits to
 * topics. A topic counts at least twice.
 */
const EXTRA_STEPS_MAX = 20_000;

type RouteReply = ReplyOf<"routeReply">;

/** A matched queue, as the client may know it. */
interface KnownQueue {
  /** Its index in the reply. */
  readonly index: number;
  readonly canPublish: boolean;
}

export function routeMessages(
  call: ShardCall,
  { name, id, revision, settings: { tags, amqpDeclaration } }: QueueInfo,
  messages: RequestOf<"route">["messages"],
): void {
  const { link, shard: { machine, authorizer }, host: { clock } } = call;
  const catalog = machine.catalog!;
  const queues: RouteReply["queues"][number][] = [];
  const routes: RouteReply["routes"][number][] = [];
  const known = new Map<string, KnownQueue | undefined>();
  let usesHeaders = false;
  let meetsDelay = false;
  let steps = 0;
  let extraKeys = 0;
  let extraSteps = 0;
  const graph: TopicGraph = {
    topicNode(target) {
      const node = catalog.topics.topicNode(target);
      if (node?.router.readsHeaders) usesHeaders = true;
      if (node !== undefined) meetsDelay ||= isDelayedExchange(catalog, target);
      steps++;
      return node && (extraSteps += extraKeys) > EXTRA_STEPS_MAX ? DEAD_END : node;
    },
    isQueue: (target) => catalog.topics.isQueue(target),
  };
  const describe = (queue: string): KnownQueue | undefined => {
    if (!call.canSee(queue)) return undefined;
    const { id, settings: { keyHeader, uniqueHeader } } = catalog.find(queue)!;
    const mapped = { ...keyHeader && { keyHeader }, ...uniqueHeader && { uniqueHeader } };
    const index = queues.push({ name: queue, id, ...mapped }) - 1;
    return { index, canPublish: authorizer.allows(link, "publish", queue) };
  };
  const mapsHeaders = (queue: string): boolean => {
    const { keyHeader, uniqueHeader } = catalog.find(queue)!.settings;
    return keyHeader !== "" || uniqueHeader !== "";
  };
  const endMs = clock.monotonic() + DURATION_MS_MAX;
  for (const message of messages) {
    const problem = routingKeyProblem(message.routingKey);
    if (problem !== undefined) return call.reject("invalidArgument", problem);
    [extraKeys, extraSteps] = [message.extraRoutingKeys?.length ?? 0, 0];
    const matched = routeThrough(graph, name, message);
    if (extraSteps > EXTRA_STEPS_MAX) {
      const text = `${extraKeys} CC and BCC keys pass too many exchanges: use fewer per message`;
      return call.reject("invalidArgument", text);
    }
    const listed: number[] = [];
    let canPublish = true;
    for (const queue of matched) {
      if (listed.length === LISTED_MAX) break;
      const found = known.getOrInsertComputed(queue, describe);
      if (found === undefined) continue;
      listed.push(found.index);
      canPublish &&= found.canPublish;
    }
    const unlisted = matched.length - listed.length;
    const undelayed = meetsDelay ? undelayedQueues(catalog, name, message) : undefined;
    routes.push({
      queues: listed,
      ...(undelayed && { delayed: listed.filter((at) => !undelayed.has(queues[at]!.name)) }),
      ...(matched.some(mapsHeaders) && { mapsHeaders: true }),
      ...(unlisted === 0 ? { canPublish } : { unlisted, canPublish: false }),
    });
    if (steps >= STEPS_MAX || clock.monotonic() >= endMs) break;
  }
  const declared = Object.keys(amqpDeclaration).length > 0 && { amqpDeclaration };
  const topic = { id, revision, tags, ...declared };
  call.respond({ kind: "routeReply", topic, usesHeaders, queues, routes });
}
