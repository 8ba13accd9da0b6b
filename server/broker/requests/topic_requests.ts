/**
 * Serves the requests about topics and subscriptions, on the leader of shard 0.
 *
 * @module
 */

import type { GivenSettings } from "../../../format/settings.ts";
import { TOPIC_PREFIX, topicOptionsProblem, topicTarget } from "../../../format/topic.ts";
import {
  indexByName,
  type QueueInfo,
  queueSettingsProblem,
  type TopicInfo,
} from "../../queue/mod.ts";
import { reservedTagProblem, withoutReservedTags } from "../../../format/rules/reserved_tags.ts";
import { VERBS } from "../../../format/rules/permissions.ts";
import {
  isDeletedExchange,
  restoreRejection,
  topicConflict,
  topicDifferences,
  topicNotFound,
} from "../../queue/topics/topics.ts";
import type { RequestOf } from "../../../lib/wire/mod.ts";
import type { topicRequests } from "../../../lib/wire/messages/topic_messages.ts";
import type { Denial } from "../clients/permissions.ts";
import { refusalMessage } from "../common/demand.ts";
import type { Declarations } from "./declaration.ts";
import { compareTopicDeclaration } from "./declared_values.ts";
import type { ShardCall } from "./shard_call.ts";
import { routeMessages } from "./topic_routes.ts";

/** The approximate size of a page, chosen so that encoding it takes only a few milliseconds. */
const PAGE_CHARACTERS = 128 << 10;

/** The most entries in a page. */
const PAGE_ITEMS = 1_000;

const BLOCKED_QUEUES_MAX = 10;
const UNSUBSCRIBED = "The queue is no longer subscribed, and misses new messages.";

/** The part of a declaration that all requests about topics and policies share. */
export const inCatalog = { precheck: rejectOutsideCatalog } as const;

export const topicDeclarations: Declarations<keyof typeof topicRequests> = {
  createTopic: {
    permission: ["topic", "manage"],
    isAudited: true,
    ...inCatalog,
    serve: createTopic,
  },
  findTopic: { permission: ["topic", ...VERBS], ...inCatalog, serve: findTopic },
  deleteTopic: {
    permission: ["topic", "manage"],
    isAudited: true,
    ...inCatalog,
    changes: ({ topic }) => [topicTarget(topic)],
    serve: (call, request) => call.propose(request),
  },
  listTopics: { permission: ["login"], ...inCatalog, serve: listTopics },
  subscribe: {
    permission: ["topic", "consume"],
    isAudited: true,
    ...inCatalog,
    serve: changeSubscription,
  },
  unsubscribe: {
    permission: ["topic", "consume", "manage"],
    isAudited: true,
    ...inCatalog,
    serve: changeSubscription,
  },
  listSubscriptions: { permission: ["login"], ...inCatalog, serve: listSubscriptions },
  route: { permission: ["topic", "publish"], ...inCatalog, serve: route },
};

function createTopic(call: ShardCall, request: RequestOf<"createTopic">): void {
  const { topic, options, portTags } = request;
  const current = call.shard.machine.catalog!.topics.find(topic)?.settings;
  // The state machine does not limit the size of a declaration here, but a restore does.
  const { amqpDeclaration = {} } = withoutReservedTags<GivenSettings>(
    "topic",
    options,
    portTags,
    current,
  );
  const problem = queueSettingsProblem({ amqpDeclaration }) ?? tagNameProblem(call, request);
  if (problem !== undefined) return call.reject("settingsInvalid", problem);
  // A new leader may not have applied the edit that a declaration would undo.
  if (call.shard.hasBegunTerm) putTopic(call, request);
  else call.read(() => putTopic(call, request));
}

function tagNameProblem(
  { shard }: ShardCall,
  { topic, options, portTags }: RequestOf<"createTopic">,
): string | undefined {
  if (portTags) return undefined;
  return reservedTagProblem("topic", options, shard.machine.catalog!.topics.find(topic)?.settings);
}

function putTopic(call: ShardCall, request: RequestOf<"createTopic">): void {
  const before = call.shard.machine.catalog!.topics.find(request.topic);
  const { unedited: options, stored } = compareTopicDeclaration(call, request);
  call.proposeFor("queue", { ...request, options, ...stored }, (reply) => {
    const { queue, created } = reply;
    // A concurrent update also sets this, which costs only a line in the audit log.
    const changed = !created && request.ifExists === "update" && queue.revision > 0 &&
      (queue.id !== before?.id || queue.revision !== before.revision);
    const respond = call.ifStillLeading(() => respondWithTopic(call, queue, created, changed));
    call.shard.reconcilers.catalog!.whenReady(queue.name, respond);
  });
}

/**
 * Serves a `createTopic` of a client that may see the topic but not manage it. As for queues
 * (`unchanged_queue.ts`), it succeeds if nothing has to change.
 *
 * @param call A `findTopic` call.
 */
export function serveUnchangedTopic(
  call: ShardCall,
  request: RequestOf<"createTopic">,
  denial: Denial,
): void {
  const problem = topicOptionsProblem(request.options) ?? tagNameProblem(call, request);
  if (problem !== undefined) return call.reject("settingsInvalid", problem);
  call.read(() => {
    const info = call.shard.machine.catalog!.topics.find(request.topic);
    if (info === undefined || request.portTags && isDeletedExchange(info)) {
      return call.reject(denial.name, denial.message);
    }
    const { unedited: options } = compareTopicDeclaration(call, request);
    const differences = topicDifferences(info, { ...request, options }, call.shard.machine.level);
    const rejection = restoreRejection(info);
    if (rejection !== undefined) call.rejectWithReply(rejection);
    else if (differences.length === 0) respondWithTopic(call, info, false);
    else if (request.ifExists === "update") call.reject(denial.name, denial.message);
    else call.rejectWithReply(topicConflict(request.topic, differences));
  });
}

function findTopic(call: ShardCall, { topic }: RequestOf<"findTopic">): void {
  readTopic(call, topic, (entry) => {
    const info = call.shard.machine.topicInfo(entry);
    const blocked = blockedQueues(call, info);
    const full = call.shard.reconcilers.copyLimits.rejection(entry.partitions[0]!.id);
    const report = {
      ...info,
      ...blocked.length > 0 && { blocked },
      ...full !== undefined && { backpressure: refusalMessage(full) },
    };
    call.respond({ kind: "topicReply", topic: report, created: false });
  });
}

/** Finds the queues whose last transfer failed, and for which the topic has copies. */
function blockedQueues(
  call: ShardCall,
  { name, pendingCopies }: TopicInfo,
): NonNullable<TopicInfo["blocked"]> {
  const { machine, reconcilers } = call.shard;
  const obstacles = new Map<string, string>();
  for (const { target, transfers } of machine.outbox.lanes) {
    const obstacle = reconcilers.outbox.failureTo(target);
    if (obstacle === undefined || !call.canSee(target.queue)) continue;
    // The copies of other topics may fill the lane, so that all of this topic's wait behind them.
    const sources = pendingCopies === 0
      ? []
      : machine.catalog!.topics.subscriptions.ofTarget(target.queue).values();
    if (
      ![...sources].some(({ topic }) => topic === name) &&
      !transfers.values().some(({ topic }) => topic === name)
    ) continue;
    if (obstacles.set(target.queue, obstacle).size === BLOCKED_QUEUES_MAX) break;
  }
  return Array.from(obstacles, ([queue, obstacle]) => {
    const isReached = machine.catalog!.topics.targetsOf(topicTarget(name)).has(queue);
    return { queue, obstacle: isReached ? obstacle : `${UNSUBSCRIBED} ${obstacle}` };
  });
}

function changeSubscription(
  call: ShardCall,
  request: RequestOf<"subscribe" | "unsubscribe">,
): void {
  call.proposeFor("subscription", request, (reply) => {
    call.respond({ kind: "subscriptionReply", changed: reply.changed });
  });
}

function route(call: ShardCall, request: RequestOf<"route">): void {
  readTopic(call, request.topic, (info) => routeMessages(call, info, request.messages));
}

function listTopics(call: ShardCall, { after = "" }: RequestOf<"listTopics">): void {
  call.read(() => {
    const { machine } = call.shard;
    const all = machine.catalog!.list();
    const topics: TopicInfo[] = [];
    let characters = 0;
    const start = indexByName(all, topicTarget(after));
    for (let at = start; all[at]?.name.startsWith(TOPIC_PREFIX); at++) {
      const info = all[at]!;
      const isListed = info.topic !== undefined && info.state === "ready" &&
        info.name !== topicTarget(after) && call.canSee(info.name);
      if (!isListed) continue;
      if (characters >= PAGE_CHARACTERS || topics.length >= PAGE_ITEMS) {
        return call.respond({ kind: "topicList", topics, next: topics.at(-1)!.name });
      }
      topics.push(call.shard.machine.topicInfo(info));
      characters += JSON.stringify(topics.at(-1)).length;
    }
    call.respond({ kind: "topicList", topics });
  });
}

/** Lists only the subscriptions whose topic and target the client may both see. */
function listSubscriptions(call: ShardCall, request: RequestOf<"listSubscriptions">): void {
  const serve = () => {
    const { topics } = call.shard.machine.catalog!;
    const { target } = request;
    if (target !== undefined && !topics.isQueue(target) && !topics.topicNode(target)) {
      return call.reject("queueNotFound", `Queue ${JSON.stringify(target)} not found`);
    }
    const subscriptions = [];
    let characters = 0;
    let next = "";
    for (const [key, subscription] of topics.subscriptions.list(request)) {
      if (!call.canSee(subscription.target) || !call.canSee(topicTarget(subscription.topic))) {
        continue;
      }
      if (characters >= PAGE_CHARACTERS || subscriptions.length >= PAGE_ITEMS) {
        return call.respond({ kind: "subscriptionList", subscriptions, next });
      }
      subscriptions.push(subscription);
      characters += key.length;
      next = key;
    }
    call.respond({ kind: "subscriptionList", subscriptions });
  };
  if (request.topic !== undefined) readTopic(call, request.topic, serve);
  else call.read(serve);
}

/** Rejects a request that treats a topic as a queue, because a topic keeps no messages. */
export function rejectTopicAsQueue(
  call: ShardCall,
  { partitionId }: { readonly partitionId: number },
): boolean {
  const { machine } = call.shard;
  if (!machine.catalog?.topics.size) return false;
  const identity = machine.identity(partitionId);
  if (identity === undefined || !machine.catalog.topics.owns(identity)) return false;
  const message = `${JSON.stringify(identity.queueName)} is a topic, which keeps no messages. ` +
    "Subscribe a queue to it, and use that queue";
  call.reject("invalidArgument", message);
  return true;
}

/** A linearizable read, so it sees every confirmed change, even right after a failover. */
function readTopic(call: ShardCall, topic: string, serve: (info: QueueInfo) => void): void {
  call.read(() => {
    const info = call.shard.machine.catalog!.topics.find(topic);
    const rejection = info === undefined ? topicNotFound(topic) : restoreRejection(info);
    if (rejection === undefined) serve(info!);
    else call.rejectWithReply(rejection);
  });
}

function respondWithTopic(
  call: ShardCall,
  info: QueueInfo,
  created: boolean,
  changed = false,
): void {
  const topic = call.shard.machine.topicInfo(info);
  call.respond({ kind: "topicReply", topic, created, ...(changed && { changed }) });
}

/** Rejects a request that was sent to a shard without the catalog. Returns whether it did. */
function rejectOutsideCatalog(call: ShardCall): boolean {
  const { id, machine } = call.shard;
  if (machine.catalog !== undefined) return false;
  call.reject("invalidArgument", `Wrong shard ${id}: the catalog is in shard 0`);
  return true;
}
