/**
 * Requests that create, list and delete topics, and manage their subscriptions.
 *
 * @module
 */

import type { TagChanges, Tags } from "../../format/tags.ts";
import {
  type Subscription,
  type SubscriptionFilter,
  subscriptionKey,
  subscriptionProblem,
  type TopicInfo,
  topicNameOf,
  topicNotFoundMessage,
} from "../../format/topic.ts";
import { pickDefined } from "../../lib/runtime/omit_undefined.ts";
import {
  argumentTypeError,
  ErrorCode,
  type ReplyTo,
  type TypedRequest,
} from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { awaitRemoval, hasCode, QueueNotFoundError } from "../common/errors.ts";
import { TopicNotFoundError } from "../common/topic_not_found.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import {
  checkOptions,
  limitOf,
  waitOf,
  waitOptionNames,
  type WaitOptions,
} from "../common/options.ts";

/**
 * Options for `client.topics.ensure()` and `client.topics.edit()`: the topic's options, timeout and
 * abort signal.
 */
export interface EditTopicOptions extends WaitOptions {
  /**
   * The target for messages that match no subscription: a queue name, or `topic:NAME`. If it is
   * empty or does not exist, they are dropped. @default {""}
   */
  readonly fallback?: string | undefined;
  /** Delete the topic when its last subscription is removed. @default {false} */
  readonly autoDelete?: boolean | undefined;
  /**
   * Publishers wait while the copies that have yet to arrive keep this many bytes on disk. With 0,
   * the limit follows the free disk space. @default {0}
   */
  readonly maxPendingBytes?: number | undefined;
  /**
   * Unsubscribe a queue that has stopped accepting copies, instead of making publishers wait. The
   * queue misses later messages. @default {false}
   */
  readonly evictStalled?: boolean | undefined;
  /** Name-value pairs for labeling and finding topics. They do not affect routing. @default {{}} */
  readonly tags?: Tags | undefined;
  /** Sets individual tags, or removes them with `null`. Other tags are unchanged. */
  readonly changeTags?: TagChanges | undefined;
}

/** Options for `client.topics.create()`. */
export interface CreateTopicOptions extends EditTopicOptions {
  /** If the topic exists, return it unchanged, whatever its options. @default {false} */
  readonly acceptExisting?: boolean | undefined;
}

/** Options for `client.topics.delete()`. */
export interface DeleteTopicOptions extends WaitOptions {
  /** Fail if the topic has subscriptions. @default {false} */
  readonly ifUnused?: boolean | undefined;
  /** Discard copies that still wait for their queues, instead of failing. @default {false} */
  readonly force?: boolean | undefined;
}

/** Options for `client.topics.list()`. */
export interface ListTopicsOptions extends WaitOptions {
  /** Only topics that have all of these tags. */
  readonly tags?: Tags | undefined;
}

/** Options for `subscribe()` and `unsubscribe()`: the filter, timeout and abort signal. */
export type SubscribeOptions =
  & { readonly [Name in keyof SubscriptionFilter]?: SubscriptionFilter[Name] | undefined }
  & WaitOptions;

/** Options for `Topic.subscriptions()` and `Queue.subscriptions()`. */
export interface ListSubscriptionsOptions extends WaitOptions {
  /** Start after this subscription, which need not exist any more. */
  readonly after?: Subscription | undefined;
  /** The most subscriptions to return. @default {all} */
  readonly limit?: number | undefined;
}

type TopicRequestKind = "createTopic" | "findTopic" | "deleteTopic" | "listSubscriptions" | "route";

const topicOptionNames: OptionNames<EditTopicOptions> = [
  "fallback",
  "autoDelete",
  "maxPendingBytes",
  "evictStalled",
  "tags",
  "changeTags",
];
const deleteOptionNames: OptionNames<DeleteTopicOptions> = ["ifUnused", "force"];
const filterNames: OptionNames<SubscribeOptions> = [
  "routingKey",
  "pattern",
  "headers",
  "match",
  "name",
];

/**
 * Rejects `topic:NAME` where a bare name belongs, because it would refer to a different topic.
 * Nodes accept such names, which AMQP exchanges may have.
 */
export function checkBareTopicName(what: string, name: unknown): void {
  const bare = typeof name === "string" ? topicNameOf(name) : undefined;
  if (bare === undefined) return;
  throw argumentTypeError(
    `Cannot use ${JSON.stringify(name)} as ${what}: omit the prefix, as in ${JSON.stringify(bare)}`,
  );
}

/** Sends a request about one topic. `verb` is for the error: "Cannot {verb} topic …". */
export async function topicRequest<K extends TopicRequestKind>(
  core: ClientCore,
  verb: string,
  request: TypedRequest<K> & { readonly topic: string },
  options: WaitOptions,
): Promise<ReplyTo<K>> {
  const { topic } = request as { readonly topic: string };
  try {
    const what = `${verb} topic ${JSON.stringify(topic)}`;
    return await core.shards.request<K>(what, request, waitOf(options));
  } catch (error) {
    if (!hasCode(error, ErrorCode.topicNotFound)) throw error;
    throw new TopicNotFoundError(topic, { maybeApplied: error.maybeApplied, cause: error });
  }
}

/** Creates a topic, changes it, or does whichever of the two applies. */
export async function putTopic(
  core: ClientCore,
  action: "create" | "ensure" | "edit",
  topic: string,
  given: CreateTopicOptions,
): Promise<TopicInfo> {
  const known = [...topicOptionNames, ...waitOptionNames, "acceptExisting"] as const;
  checkOptionNames<CreateTopicOptions>(`${action} a topic`, given, known);
  for (const tags of [given.tags, given.changeTags]) {
    if (!Object.hasOwn(tags ?? {}, "__proto__")) continue;
    throw argumentTypeError("Cannot use __proto__ as a tag name: it is reserved");
  }
  const request = {
    kind: "createTopic",
    topic,
    options: pickDefined(given, topicOptionNames),
    ifExists: action !== "create" ? "update" : given.acceptExisting ? "accept" : "reject",
    ...(action === "edit" && { mustExist: true }),
  } as const;
  const reply = await topicRequest(core, action === "edit" ? "change" : "create", request, given);
  return reply.topic;
}

export async function deleteTopic(
  core: ClientCore,
  topic: string,
  options: DeleteTopicOptions,
): Promise<void> {
  checkOptions("delete a topic", options, [...deleteOptionNames]);
  const fields = pickDefined(options, deleteOptionNames);
  const removal = topicRequest(core, "delete", { kind: "deleteTopic", topic, ...fields }, options);
  await awaitRemoval(removal, ErrorCode.topicNotFound);
}

export async function listTopics(
  core: ClientCore,
  options: ListTopicsOptions,
): Promise<TopicInfo[]> {
  const wait = checkOptions("list topics", options, ["tags"]);
  const wanted = Object.entries(options.tags ?? {});
  const topics: TopicInfo[] = [];
  for (let after: string | undefined = ""; after !== undefined;) {
    const page: ReplyTo<"listTopics"> = await core.shards.request(
      "list topics",
      { kind: "listTopics", after },
      wait,
    );
    topics.push(...page.topics);
    after = page.next;
  }
  return topics.filter(({ tags }) => wanted.every(([name, text]) => tags[name] === text));
}

/** Adds or removes a subscription, and returns whether that changed anything. */
export async function changeSubscription(
  core: ClientCore,
  kind: "subscribe" | "unsubscribe",
  ends: Pick<Subscription, "topic" | "target">,
  options: SubscribeOptions,
): Promise<boolean> {
  if (typeof options !== "object") {
    throw argumentTypeError(
      `Cannot ${kind} with a filter that is not an object: use { routingKey } or { pattern }`,
    );
  }
  const wait = checkOptions(kind, options, [...filterNames]);
  const subscription: Subscription = { ...ends, ...pickDefined(options, filterNames) };
  const { topic, target } = ends;
  const problem = subscriptionProblem(subscription);
  if (problem !== undefined) throw argumentTypeError(`Cannot ${kind}: ${problem}`);
  const what = `${kind} ${JSON.stringify(target)} ${kind === "subscribe" ? "to" : "from"} ` +
    `topic ${JSON.stringify(topic)}`;
  try {
    return (await core.shards.request(what, { kind, subscription }, wait)).changed;
  } catch (error) {
    if (!hasCode(error, ErrorCode.topicNotFound, ErrorCode.queueNotFound)) throw error;
    const details = { maybeApplied: error.maybeApplied, cause: error };
    if (error.code === ErrorCode.queueNotFound) {
      const detail = `create it first, for example with flowmq queue add ${target}`;
      throw new QueueNotFoundError(target, { ...details, detail });
    }
    const isSource = error.message === topicNotFoundMessage(topic);
    throw new TopicNotFoundError(isSource ? topic : topicNameOf(target) ?? topic, details);
  }
}

/** Lists the subscriptions of a topic, those that copy to a target, or all of them. */
export async function listSubscriptions(
  core: ClientCore,
  of: { readonly topic: string } | { readonly target?: string },
  options: ListSubscriptionsOptions,
): Promise<Subscription[]> {
  const wait = checkOptions("list subscriptions", options, ["after", "limit"]);
  const limit = limitOf("limit", options.limit);
  const subscriptions: Subscription[] = [];
  let after: string | undefined = options.after === undefined ? "" : subscriptionKey(options.after);
  while (after !== undefined && subscriptions.length < limit) {
    const kind = "listSubscriptions";
    const page: ReplyTo<typeof kind> = "topic" in of
      ? await topicRequest(core, "list the subscriptions of", { kind, ...of, after }, options)
      : await core.shards.request("list subscriptions", { kind, ...of, after }, wait)
        .catch((error) => {
          if (of.target === undefined || !hasCode(error, ErrorCode.queueNotFound)) throw error;
          throw new QueueNotFoundError(of.target, { cause: error });
        });
    subscriptions.push(...page.subscriptions);
    after = page.next;
  }
  return subscriptions.slice(0, limit);
}
