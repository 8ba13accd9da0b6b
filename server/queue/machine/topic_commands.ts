/**
 * The commands for topics and subscriptions, in shard 0.
 *
 * A topic's partition is in this shard too, so one command changes both the catalog and the
 * partition. No message can arrive between the check for pending copies and the deletion.
 *
 * @module
 */

import type { Catalog } from "../catalog/catalog.ts";
import { taskCommand } from "../catalog/partition_task.ts";
import type { Command, CommandOf } from "../../../format/commands.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import type { QueueInfo } from "../../../format/queue_info.ts";
import { OK, refused, type Reply } from "../../../format/replies.ts";
import { type TopicInfo, topicNameOf, topicTarget } from "../../../format/topic.ts";
import { restoreRejection, topicNotFound } from "../topics/topics.ts";
import type { ShardMachine } from "./machine.ts";
import { createPartition, deletePartition } from "./partition_commands.ts";
import type { ShardTables } from "./shard_tables.ts";
import { notCatalog } from "./catalog_commands.ts";

type TopicCommand = CommandOf<"createTopic" | "deleteTopic" | "subscribe" | "unsubscribe">;

export function applyTopicCommand(tables: ShardTables, command: TopicCommand): Reply {
  const { catalog } = tables;
  if (catalog === undefined) return notCatalog(tables);
  switch (command.kind) {
    case "createTopic":
      return createTopic(tables, catalog, command);
    case "deleteTopic":
      return deleteTopic(tables, catalog, command);
    case "subscribe":
      return catalog.topics.subscribe(command.subscription);
    case "unsubscribe":
      return catalog.topics.unsubscribe(command.subscription, command.isEviction);
  }
}

function createTopic(
  tables: ShardTables,
  catalog: Catalog,
  command: CommandOf<"createTopic">,
): Reply {
  const reply = catalog.storeDeclaration(catalog.topics.create(command), command);
  if (reply.kind !== "queue" || !reply.created) return reply;
  const { id } = reply.queue.partitions[0]!;
  const creation = taskCommand(catalog.taskOf(id)) as CommandOf<"createPartition">;
  // If the shard is at its limit, the task stays for the catalog reconciler.
  if (createPartition(tables, creation).kind === "ok") catalog.completeTask(id, "create");
  return { ...reply, queue: catalog.topics.find(command.topic)! };
}

function deleteTopic(
  tables: ShardTables,
  catalog: Catalog,
  { topic, ifUnused, force, whenDrained }: CommandOf<"deleteTopic">,
): Reply {
  const info = catalog.topics.find(topic);
  if (info === undefined) return topicNotFound(topic);
  const rejection = restoreRejection(info) ?? tables.deletionRejection(info);
  if (rejection !== undefined) return rejection;
  const { size } = catalog.topics.subscriptions.ofTopic(topic);
  if (ifUnused && size > 0) {
    return refused("topicInUse", `Topic "${topic}" is in use: its subscription count is ${size}`);
  }
  const pending = waitingCopies(tables, info);
  if (pending > 0 && !force) {
    if (whenDrained && hasFeature(tables.level, "drainedTopicDeletion")) {
      catalog.topics.deleteWhenDrained(info);
      return OK;
    }
    return refused(
      "topicInUse",
      `Cannot delete topic "${topic}" while copies of confirmed messages wait for their queues: ` +
        `current count is ${pending}. Free capacity in those queues, or discard the copies with force`,
    );
  }
  removeTopic(tables, catalog, info);
  return OK;
}

/**
 * Rejects a command that affects the target of a quarantined topic, below the feature level
 * `keptQuarantines`. Applied at that level, the command keeps the
 * topic's copies for a purged or deleted target, and lets `autoDelete` delete the topic.
 */
export function sourceRejection(
  { catalog, quarantine, level }: ShardTables,
  command: Command,
): Reply | undefined {
  const target = command.kind === "deleteQueue" && command.name ||
    command.kind === "purgeIncoming" && command.queue ||
    command.kind === "deleteTopic" && topicTarget(command.topic) ||
    command.kind === "unsubscribe" && command.subscription.target;
  if (!target || hasFeature(level, "keptQuarantines")) return undefined;
  return catalog?.sourcesOf(target).filter((name) => catalog.topics.topicNode(name))
    .map((name) => quarantine.rejectionFor(catalog.find(name)!.partitions[0]!.id)).find(Boolean);
}

/**
 * Deletes the topics that `autoDelete` has marked, unless they are quarantined or copies still wait
 * in them.
 */
export function deleteUnusedTopics(tables: ShardTables, catalog: Catalog): void {
  // Deleting a topic may remove the last subscription of another one.
  for (;;) {
    const due = [...catalog.topics.unused].map((name) => catalog.find(name)!)
      // A restored partition may have pending copies before it is active.
      .filter((info) => info.restoration === undefined && waitingCopies(tables, info) === 0)
      .filter((info) => tables.deletionRejection(info) === undefined);
    if (due.length === 0) return;
    for (const info of due.sort((a, b) => a.id - b.id)) removeTopic(tables, catalog, info);
  }
}

function removeTopic(tables: ShardTables, catalog: Catalog, info: QueueInfo): void {
  const { id } = info.partitions[0]!;
  catalog.deleteTopic(info.name);
  // Lower levels delete a quarantined topic.
  if (!hasFeature(tables.level, "keptQuarantines")) tables.departures.endQuarantine(id);
  deletePartition(tables, id);
  catalog.completeTask(id, "delete");
}

/** Copies in the shard's outbox are not counted: they outlive the topic. */
function waitingCopies(tables: ShardTables, { partitions }: QueueInfo): number {
  return tables.partitions.findBusy(partitions[0]!.id)?.copies?.size ?? 0;
}

/** Describes a topic, given its catalog entry. */
export function topicInfo(tables: ShardTables, info: QueueInfo, machine: ShardMachine): TopicInfo {
  const { id, revision, settings: { tags, amqpDeclaration } } = info;
  const { fallback, autoDelete = false, maxPendingBytes, evictStalled, evictions } = info.topic!;
  const name = topicNameOf(info.name)!;
  const stats = machine.stats(info.partitions[0]!.id);
  return {
    name,
    id,
    revision,
    ...(fallback !== undefined && { fallback }),
    autoDelete,
    ...(maxPendingBytes !== undefined && { maxPendingBytes }),
    ...(evictStalled && { evictStalled }),
    ...(evictions !== undefined && { evictions }),
    tags,
    ...(Object.keys(amqpDeclaration).length > 0 && { amqpDeclaration }),
    subscriptions: tables.catalog!.topics.subscriptions.ofTopic(name).size,
    published: stats?.published ?? 0,
    unmatched: stats?.dropped ?? 0,
    pendingCopies: machine.copiesIn(info.partitions[0]!.id) + tables.outbox.copiesFrom(name),
  };
}
