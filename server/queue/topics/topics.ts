/**
 * The topics of the catalog, and their subscriptions.
 *
 * A topic is a catalog entry with one partition, in shard 0. That partition routes with this table,
 * so a subscription counts from its commit. Subscriptions refer to names: they end when either end
 * is deleted, but not when a restore replaces it.
 *
 * A topic with `autoDelete` is marked as unused when it loses its last subscription. The machine
 * deletes it once no copies wait in it (`topic_commands.ts`), and a new subscription clears the
 * mark.
 *
 * @module
 */

import type { CommandOf } from "../../../format/commands.ts";
import type { MachineLimits } from "../../../format/limits.ts";
import type { SubscriptionsPart } from "../../../format/machine_snapshot.ts";
import type { PartitionIdentity, QueueInfo } from "../../../format/queue_info.ts";
import { limitReached, OK, refused, type Reply } from "../../../format/replies.ts";
import { isSameSetting, type QueueSettings, sharedSettings } from "../../../format/settings.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import { withoutReservedTags } from "../../../format/rules/reserved_tags.ts";
import { tagsProblem } from "../../../format/tags.ts";
import {
  normalSubscription,
  type Subscription,
  subscriptionKey,
  subscriptionProblem,
  topicNameOf,
  topicNameProblem,
  topicNotFoundMessage,
  topicOptionsProblem,
  type TopicSettings,
  topicSettingsAt,
  topicTarget,
} from "../../../format/topic.ts";
import { Router } from "../routing/router.ts";
import type { TopicGraph } from "../routing/topic_graph.ts";
import { invariant } from "../structures/invariant.ts";
import { restoredKindProblem } from "./entry_kinds.ts";
import { type KeyedSubscriptions, SubscriptionTable } from "./subscription_table.ts";

/** The operations of the catalog that topics need. All names are catalog names. */
export interface TopicHost {
  /** The feature level of the shard. */
  readonly level: number;
  find(name: string): QueueInfo | undefined;
  readonly policies: {
    pendingBytesRejection(name: string, wanted?: number, current?: number): Reply | undefined;
  };
  /** Adds the entry of a topic, with a task to create its partition. */
  add(name: string, settings: QueueSettings, topic: TopicSettings): Reply;
  /** Changes an entry. Partitions store none of these fields, so they get no task. */
  change(name: string, change: Partial<QueueInfo>): void;
}

/** A topic's place in the routing graph. */
interface Node {
  readonly id: number;
  readonly router: Router;
  fallback: string | undefined;
}

type CreateTopic = CommandOf<"createTopic">;

/**
 * The subscriptions that restores bring along. Each belongs to a staged queue or topic, and takes
 * effect with its commit, so that a restored topic never runs without its subscriptions.
 */
class StagedSubscriptions {
  /** By the id of the staged catalog entry. */
  readonly #groups = new Map<number, Map<string, Subscription>>();
  #size = 0;
  #characters = 0;

  get groups(): ReadonlyMap<number, KeyedSubscriptions> {
    return this.#groups;
  }

  get size(): number {
    return this.#size;
  }

  /** The total length of the keys. */
  get characters(): number {
    return this.#characters;
  }

  add(queueId: number, subscription: Subscription): void {
    const key = subscriptionKey(subscription);
    const group = this.#groups.get(queueId) ?? new Map<string, Subscription>();
    if (group.has(key)) return;
    this.#groups.set(queueId, group.set(key, subscription));
    this.#size++;
    this.#characters += key.length;
  }

  drop(queueId: number): void {
    for (const key of this.#groups.get(queueId)?.keys() ?? []) {
      this.#size--;
      this.#characters -= key.length;
    }
    this.#groups.delete(queueId);
  }
}

export class Topics implements TopicGraph {
  readonly #limits: MachineLimits;
  readonly #host: TopicHost;
  readonly #table = new SubscriptionTable();
  readonly #staged = new StagedSubscriptions();
  /** The topics that are not being deleted, by catalog name. */
  readonly #nodes = new Map<string, Node>();
  readonly #unused = new Set<string>();

  constructor(limits: MachineLimits, host: TopicHost) {
    this.#limits = limits;
    this.#host = host;
  }

  get size(): number {
    return this.#nodes.size;
  }

  get subscriptions(): Pick<
    SubscriptionTable,
    "all" | "characters" | "charactersByTarget" | "ofTopic" | "ofTarget" | "list"
  > {
    return this.#table;
  }

  /**
   * The catalog names of the topics that `autoDelete` is about to delete. The order is not
   * significant.
   */
  get unused(): ReadonlySet<string> {
    return this.#unused;
  }

  /** The catalog entry of a topic, by its name without the prefix. */
  find(topic: string): QueueInfo | undefined {
    const name = topicTarget(topic);
    return this.#nodes.has(name) ? this.#host.find(name) : undefined;
  }

  /** Whether a partition is that of a topic. */
  owns({ queueName, queueId }: Pick<PartitionIdentity, "queueName" | "queueId">): boolean {
    return this.#nodes.get(queueName)?.id === queueId;
  }

  topicNode(name: string): Readonly<Node> | undefined {
    return this.#nodes.get(name);
  }

  /**
   * The catalog names of the topics that have a queue or topic as a subscriber or as their
   * fallback.
   */
  *sourcesOf(target: string): Generator<string> {
    for (const { topic } of this.#table.ofTarget(target).values()) yield topicTarget(topic);
    for (const [name, { fallback }] of this.#nodes) if (fallback === target) yield name;
  }

  /**
   * The topics and queues that the messages for a target can reach, whatever the filters.
   *
   * @param stopsAt Selects the topics whose subscriptions are not followed. Their fallbacks still
   *   are.
   */
  targetsOf(start: string, stopsAt?: (name: string) => boolean): ReadonlySet<string> {
    const targets = new Set([start]);
    // The iterator also yields the targets that are added meanwhile.
    for (const name of targets) {
      const node = this.#nodes.get(name);
      if (node?.fallback !== undefined) targets.add(node.fallback);
      if (node === undefined || stopsAt?.(name)) continue;
      for (const { target } of this.#table.ofTopic(topicNameOf(name)!).values()) {
        targets.add(target);
      }
    }
    return targets;
  }

  isQueue(name: string): boolean {
    const info = this.#host.find(name);
    return info !== undefined && info.topic === undefined && info.state !== "deleting";
  }

  /** Creates or updates a topic. Idempotent. */
  create(command: CreateTopic): Reply {
    const { topic, options } = command;
    const nameProblem = topicNameProblem(topic);
    if (nameProblem !== undefined) return refused("queueNameInvalid", nameProblem);
    const problem = topicOptionsProblem(options);
    if (problem !== undefined) return refused("settingsInvalid", problem);
    const name = topicTarget(topic);
    const existing = this.#host.find(name);
    if (command.mustExist && !this.#nodes.has(name)) return topicNotFound(topic);
    if (existing === undefined) {
      const { settings, topic } = withOptions(undefined, command, this.#host.level);
      const problem = tagsProblem(settings.tags);
      if (problem !== undefined) return refused("settingsInvalid", problem);
      return this.#host.policies.pendingBytesRejection(name, topic.maxPendingBytes) ??
        this.#host.add(name, settings, topic);
    }
    if (existing.state === "deleting") {
      return refused("queueDeleting", `"${name}" is being deleted`);
    }
    if (existing.topic === undefined) {
      return refused(
        "topicExists",
        `Cannot create topic "${topic}", because a queue is named "${name}". ` +
          "Delete that queue, or choose another name",
      );
    }
    return restoreRejection(existing) ?? this.#update(existing, command);
  }

  #update(existing: QueueInfo, command: CreateTopic): Reply {
    const { name, revision } = existing;
    const { level } = this.#host;
    const isRedeclared = command.portTags && isDeletedExchange(existing);
    const differences = topicDifferences(existing, command, level);
    if (command.portTags && !isRedeclared) this.#recordBindingType(existing, command);
    if (differences.length > 0 || isRedeclared) {
      if (command.ifExists === "reject") return topicConflict(command.topic, differences);
      const wanted = withOptions(isRedeclared ? undefined : existing, command, level);
      const problem = tagsProblem(wanted.settings.tags);
      if (problem !== undefined) return refused("settingsInvalid", problem);
      const violation = this.#host.policies
        .pendingBytesRejection(name, wanted.topic.maxPendingBytes, existing.topic!.maxPendingBytes);
      if (violation !== undefined) return violation;
      this.#host.change(name, { ...wanted, revision: revision + 1 });
    }
    return { kind: "queue", queue: this.#host.find(name)!, created: false };
  }

  /**
   * A topic that is no AMQP exchange keeps the first type that it is declared with, for its
   * bindings.
   */
  #recordBindingType({ name, settings, revision }: QueueInfo, command: CreateTopic): void {
    const { level } = this.#host;
    const { type } = withOptions(undefined, command, level).settings.amqpDeclaration;
    if (type === undefined || Object.keys(settings.amqpDeclaration).length > 0) return;
    this.#host.change(name, {
      settings: sharedSettings({ ...settings, amqpDeclaration: { binding_type: type } }),
      revision: revision + 1,
    });
  }

  /**
   * Deletes a topic as an AMQP exchange, while copies still wait in it: it routes nothing more, and
   * is removed once they have arrived. Declaring or subscribing to it before that keeps it.
   */
  deleteWhenDrained(info: QueueInfo): void {
    this.entryDeleted(info);
    this.#host.change(info.name, {
      settings: sharedSettings({ amqpDeclaration: { deleted: "true" } }),
      topic: { autoDelete: true, isUnused: true },
      revision: info.revision + 1,
    });
  }

  /** Adds a subscription. Idempotent. */
  subscribe(given: Subscription): Reply {
    const problem = subscriptionProblem(given);
    if (problem !== undefined) return refused("invalidArgument", problem);
    const subscription = normalSubscription(given);
    const { topic, target } = subscription;
    const source = this.find(topic);
    if (source === undefined) return topicNotFound(topic);
    if (!this.#exists(target)) {
      const other = topicNameOf(target);
      if (other !== undefined) return topicNotFound(other);
      const fix = `Create it with: flowmq queue add ${target}`;
      return refused("queueNotFound", `Queue "${target}" not found. ${fix}`);
    }
    const key = subscriptionKey(subscription);
    const { all, characters } = this.#table;
    if (all.has(key)) return { kind: "subscription", changed: false };
    const rejection = restoreRejection(source) ?? restoreRejection(this.#host.find(target)!) ??
      this.#topicLimitRejection(topic, this.#table.ofTopic(topic).size + 1) ??
      this.#totalLimitRejection(all.size + 1, characters + key.length) ??
      this.#costRejection(subscription);
    if (rejection !== undefined) return rejection;
    this.#add(subscription, key);
    return { kind: "subscription", changed: true };
  }

  /** Removes a subscription. Idempotent. */
  unsubscribe(subscription: Subscription, isEviction = false): Reply {
    const problem = subscriptionProblem(subscription);
    if (problem !== undefined) return refused("invalidArgument", problem);
    const { name, topic } = this.find(subscription.topic) ?? {};
    // `evictStalled` may have been turned off since the leader proposed the eviction.
    const isAllowed = !isEviction || topic?.evictStalled === true;
    const changed = isAllowed && this.#remove(subscriptionKey(subscription));
    if (changed && isEviction) {
      this.#host.change(name!, { topic: { ...topic, evictions: (topic!.evictions ?? 0) + 1 } });
    }
    // An eviction must not trigger `autoDelete`, because its purpose is to let publishers continue.
    if (changed && !isEviction) this.#markIfUnused(subscription.topic);
    return { kind: "subscription", changed };
  }

  /** Updates the indexes after the catalog entry of a name was added, changed or removed. */
  entryChanged(name: string, info: QueueInfo | undefined): void {
    if (info?.topic === undefined || info.state === "deleting") {
      if (this.#nodes.delete(name)) this.#unused.delete(name);
      return;
    }
    const { id, topic: { fallback, isUnused } } = info;
    // A topic that a restore replaces passes its subscriptions on.
    const router = this.#nodes.get(name)?.router ?? this.#routerOf(topicNameOf(name)!);
    this.#nodes.set(name, { id, router, fallback });
    if (isUnused) this.#unused.add(name);
    else this.#unused.delete(name);
  }

  /** Removes the subscriptions from and to a queue or topic whose deletion has begun. */
  entryDeleted({ name, topic }: QueueInfo): void {
    const own = topic === undefined ? [] : this.#table.ofTopic(topicNameOf(name)!).keys();
    for (const key of [...own]) this.#remove(key);
    for (const [key, { topic }] of [...this.#table.ofTarget(name)]) {
      this.#remove(key);
      this.#markIfUnused(topic);
    }
  }

  /** Adds subscriptions to a queue or topic that a restore has staged. Idempotent. */
  stage({ id, name }: QueueInfo, subscriptions: readonly Subscription[]): Reply {
    let { size, characters } = this.#staged;
    const known = this.#staged.groups.get(id);
    for (const one of subscriptions) {
      const problem = subscriptionProblem(one);
      if (problem !== undefined) return refused("invalidArgument", problem);
      if (one.target !== name && topicTarget(one.topic) !== name) {
        return refused("invalidArgument", `A restored subscription does not belong to "${name}"`);
      }
      const key = subscriptionKey(one);
      if (known?.has(key)) continue;
      size++;
      characters += key.length;
    }
    const rejection = this.#totalLimitRejection(size, characters);
    if (rejection !== undefined) return rejection;
    for (const one of subscriptions) this.#staged.add(id, normalSubscription(one));
    return OK;
  }

  dropStaged(queueId: number): void {
    this.#staged.drop(queueId);
  }

  /**
   * Prepares the commit of a restore, and returns a function to call once its entries are in place.
   * Between two restored entries, the subscriptions become those of the backup. With other entries,
   * the current ones stay, and the saved ones are added if that other entry exists.
   */
  prepareCommit(restored: readonly QueueInfo[]): (() => void) | Reply {
    for (const info of restored) {
      // The name may have passed from a topic to a queue, or back, since the entry was staged.
      const current = this.#exists(info.name) ? this.#host.find(info.name) : undefined;
      const problem = restoredKindProblem(info, info.topic, current);
      if (problem !== undefined) return refused("invalidArgument", problem);
    }
    const entries = new Map(restored.map((info) => [info.name, info]));
    const isLive = (name: string) => this.#exists(name) && !this.#host.find(name)!.restoration;
    const isTopic = (name: string) =>
      entries.has(name) ? !!entries.get(name)!.topic : this.#nodes.has(name) && isLive(name);
    const saved: KeyedSubscriptions = new Map(
      restored.flatMap(({ id }) => [...this.#staged.groups.get(id) ?? []])
        .filter(([, { topic, target }]) =>
          isTopic(topicTarget(topic)) && (entries.has(target) || isLive(target))
        ),
    );
    const added = [...saved].filter(([key]) => !this.#table.all.has(key));
    const removed = restored.flatMap(({ name }) => [...this.#table.ofTarget(name)])
      .filter(([key, { topic }]) => entries.has(topicTarget(topic)) && !saved.has(key));
    return this.#commitRejection(added, removed) ?? (() => {
      for (const [key] of removed) this.#remove(key);
      for (const [key, subscription] of added) this.#add(subscription, key);
      for (const { id } of restored) this.#staged.drop(id);
    });
  }

  #commitRejection(
    added: readonly (readonly [string, Subscription])[],
    removed: readonly (readonly [string, Subscription])[],
  ): Reply | undefined {
    const counts = new Map<string, number>();
    let { characters } = this.#table;
    for (const [changes, sign] of [[removed, -1], [added, 1]] as const) {
      for (const [key, { topic }] of changes) {
        counts.set(topic, (counts.get(topic) ?? this.#table.ofTopic(topic).size) + sign);
        characters += sign * key.length;
      }
    }
    for (const [topic, count] of counts) {
      const rejection = this.#topicLimitRejection(topic, count);
      if (rejection !== undefined) return rejection;
    }
    const size = this.#table.all.size + added.length - removed.length;
    return this.#totalLimitRejection(size, characters);
  }

  /** Captures the active subscriptions, and then those of each staged entry. */
  capture(): SubscriptionsPart[] {
    const kind = "subscriptions";
    return [
      { kind, subscriptions: [...this.#table.all.values()] },
      ...this.#staged.groups.entries().map(([stagedFor, group]): SubscriptionsPart => (
        { kind, subscriptions: [...group.values()], stagedFor }
      )),
    ];
  }

  /**
   * Restores a part of a snapshot. In a backup of selected queues, one end of a subscription may be
   * missing.
   */
  restore({ subscriptions, stagedFor }: SubscriptionsPart): void {
    for (const subscription of subscriptions.map(normalSubscription)) {
      if (stagedFor === undefined) this.#index(subscription, subscriptionKey(subscription));
      else this.#staged.add(stagedFor, subscription);
    }
  }

  checkInvariants(): void {
    for (const [name, { id, router }] of this.#nodes) {
      const info = this.#host.find(name);
      invariant(info?.id === id && info.topic !== undefined, "A topic has a catalog entry");
      invariant(
        info.partitions.length === 1 && info.partitions[0]!.shard === 0,
        "A topic has one partition, in shard 0",
      );
      const { size } = this.#table.ofTopic(topicNameOf(name)!);
      invariant(router.size === size, "A topic's router has its subscriptions");
      invariant(
        this.#unused.has(name) === (info.topic.isUnused ?? false),
        "Unused topics are indexed",
      );
    }
  }

  #exists(name: string): boolean {
    return this.#nodes.has(name) || this.isQueue(name);
  }

  #routerOf(topic: string): Router {
    const router = new Router();
    for (const subscription of this.#table.ofTopic(topic).values()) router.add(subscription);
    return router;
  }

  #index(subscription: Subscription, key: string): void {
    if (!this.#table.add(subscription, key)) return;
    this.#nodes.get(topicTarget(subscription.topic))?.router.add(subscription);
  }

  #add(subscription: Subscription, key: string): void {
    this.#index(subscription, key);
    const info = this.find(subscription.topic)!;
    const { name, topic, settings: { tags } } = info;
    if (isDeletedExchange(info)) this.#host.change(name, { settings: sharedSettings({ tags }) });
    const { isUnused, ...used } = topic!;
    if (isUnused) this.#host.change(name, { topic: used });
  }

  #remove(key: string): boolean {
    const subscription = this.#table.delete(key);
    if (subscription === undefined) return false;
    this.#nodes.get(topicTarget(subscription.topic))?.router.delete(subscription);
    return true;
  }

  #markIfUnused(topic: string): void {
    const info = this.find(topic);
    if (!info?.topic?.autoDelete || this.#table.ofTopic(topic).size > 0) return;
    this.#host.change(info.name, { topic: { ...info.topic, isUnused: true } });
  }

  #topicLimitRejection(topic: string, count: number): Reply | undefined {
    const { subscriptionsPerTopic } = this.#limits;
    if (count <= subscriptionsPerTopic) return undefined;
    return limitReached(`subscriptions of topic "${topic}"`, subscriptionsPerTopic);
  }

  /**
   * Limits the time that deleting the target and routing a message can take. Restores are exempt.
   */
  #costRejection({ topic, target, pattern }: Subscription): Reply | undefined {
    const { subscriptionsPerTarget, patternCost } = this.#limits;
    if (this.#table.ofTarget(target).size >= subscriptionsPerTarget) {
      return limitReached(`subscriptions to "${target}"`, subscriptionsPerTarget);
    }
    const { router } = this.#nodes.get(topicTarget(topic))!;
    if (pattern === undefined || router.costWith(pattern) <= patternCost) return undefined;
    return refused(
      "limitReached",
      `Cannot add the pattern ${JSON.stringify(pattern)}: the patterns of topic "${topic}" would ` +
        "be too slow to match. Use fewer words after #, or split the topic",
    );
  }

  #totalLimitRejection(count: number, characters: number): Reply | undefined {
    const { subscriptions, subscriptionCharacters } = this.#limits;
    if (count > subscriptions) return limitReached("subscriptions in the cluster", subscriptions);
    if (characters <= subscriptionCharacters) return undefined;
    return limitReached("characters in all subscriptions", subscriptionCharacters);
  }
}

export function topicNotFound(topic: string): Reply {
  return refused("topicNotFound", topicNotFoundMessage(topic));
}

export function topicConflict(topic: string, differences: readonly string[]): Reply {
  const message = `Topic "${topic}" already exists with different options: ${
    differences.join(", ")
  }`;
  return refused("topicExists", message);
}

/** The options in which an existing topic differs from what a `createTopic` asks for. */
export function topicDifferences(
  existing: QueueInfo,
  request: Pick<CreateTopic, "options" | "ifExists" | "portTags">,
  level: number,
): string[] {
  const { ifExists, portTags } = request;
  if (ifExists === "accept") return [];
  const { topic, settings } = withOptions(
    ifExists === "update" ? existing : undefined,
    request,
    level,
  );
  const isDeclaredAlike = isSameSetting(
    settings.amqpDeclaration,
    existing.settings.amqpDeclaration,
  );
  return [
    ...topic.fallback === existing.topic!.fallback ? [] : ["fallback"],
    ...topic.autoDelete === existing.topic!.autoDelete ? [] : ["autoDelete"],
    ...topic.maxPendingBytes === existing.topic!.maxPendingBytes ? [] : ["maxPendingBytes"],
    ...topic.evictStalled === existing.topic!.evictStalled ? [] : ["evictStalled"],
    ...isSameSetting(settings.tags, existing.settings.tags) ? [] : ["tags"],
    ...isDeclaredAlike || !portTags ? [] : ["amqpDeclaration"],
  ];
}

/** Applies options to a topic's entry, or to the defaults. */
function withOptions(
  current: QueueInfo | undefined,
  request: Pick<CreateTopic, "options" | "portTags">,
  level: number,
): { readonly settings: QueueSettings; readonly topic: TopicSettings } {
  const { tags = current?.settings.tags ?? {}, changeTags, ...options } = request.options;
  const given = { ...current?.settings, tags, ...(changeTags && { changeTags }) };
  const chosen = topicSettingsAt(level, { ...current?.topic, ...options });
  const evictions = current?.topic?.evictions;
  const topic = evictions === undefined ? chosen : { ...chosen, evictions };
  return {
    settings: sharedSettings(
      hasFeature(level, "portSettings")
        ? withoutReservedTags("topic", given, request.portTags)
        : given,
    ),
    topic: topic.autoDelete && current?.topic?.isUnused ? { ...topic, isUnused: true } : topic,
  };
}

/** Whether `deleteWhenDrained` has deleted a topic. */
export function isDeletedExchange({ settings }: QueueInfo): boolean {
  return settings.amqpDeclaration["deleted"] !== undefined;
}

/** The retryable rejection for an entry that a restore has not finished. */
export function restoreRejection({ name, restoration }: QueueInfo): Reply | undefined {
  if (restoration === undefined) return undefined;
  return refused("overloaded", `"${name}" is being restored from a backup`);
}
