/**
 * Whether a partition admits messages. Every source of messages enters a partition by one of three
 * commands: `publish`, `transfer` or `fireSchedule`. `docs/internals/design/admission.md` has the
 * rules for each source.
 *
 * All three follow one rule for keys: once a partition has applied the change that moves a key to a
 * newer partition, it stores no more messages of that key. The sender routes them again.
 *
 * @module
 */

import type { PublishCommand, PublishDetails, TransferCommand } from "../../../format/commands.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import type { MessageKeys } from "../../../format/feeds.ts";
import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import { BLOCKED_KEYS } from "../features/blocked_keys.ts";
import { type ScopedDetails, withScopedKeys } from "../messages/member_keys.ts";
import { topicNameOf } from "../../../format/topic.ts";
import { isBlockToken } from "../../../format/transfer.ts";
import type { PartitionIdentity } from "../../../format/queue_info.ts";
import { type Duplicate, refused, type Reply } from "../../../format/replies.ts";
import type { Partition } from "../partition/partition.ts";
import type { ShardTables } from "./shard_tables.ts";

/** A publish before it is in the log. */
export type PendingPublish = Omit<PublishCommand, "kind" | "bytes" | "details"> & {
  readonly details?: PublishDetails | undefined;
};

/** Why a partition rejects a publish; `undefined` if it admits it. */
export function publishRejection(partition: Partition, command: PendingPublish): Reply | undefined {
  if (partition.identity.isTopic && command.count > COMMAND_BOUNDS.topicBatchCountMax) {
    return refused(
      "invalidArgument",
      `A batch for a topic can have at most ${COMMAND_BOUNDS.topicBatchCountMax} messages: ` +
        `current value is ${command.count}`,
    );
  }
  const lacksCapacity = partition.isFull && !command.failsWhenFull &&
    !partition.onlyReplaces(command.count, command.details);
  return growthRejection(partition, command) ??
    (lacksCapacity ? queueFull(partition.identity) : undefined);
}

/**
 * How many messages of a publish with `failsWhenFull` are stored. As everywhere, each counts as an
 * equal share of the batch's bytes.
 */
export function admittedCount(partition: Partition, command: PublishCommand): number {
  const { count, bytes, details, labels } = command;
  if (partition.identity.isTopic) return partition.isFull ? 0 : count;
  if (partition.identity.settings.overflow !== "reject") return count;
  const each = Math.ceil(partition.countedBytes(bytes, labels) / count);
  if (partition.fits(count, count * each)) return count;
  if (partition.isFull && partition.onlyReplaces(count, details)) return count;
  return fittingCount(partition, count, each);
}

/** How many messages of `each` bytes fit into a partition, given that `count` do not. */
export function fittingCount(partition: Partition, count: number, each: number): number {
  let admitted = 0;
  for (let tooMany = count; tooMany - admitted > 1;) {
    const middle = (admitted + tooMany) >>> 1;
    if (partition.fits(middle, middle * each)) admitted = middle;
    else tooMany = middle;
  }
  return admitted;
}

/**
 * Whether the messages that `failsWhenFull` rejects are stored, in order to be dead-lettered. A
 * queue that fans out never stores them, because it would also copy them.
 */
export function deadLettersRejected({ identity: { settings } }: Partition): boolean {
  return settings.deadLetterOverflow && settings.feeds.length === 0;
}

/** Drops the options from a position on, so that a rejected message has no deduplication key. */
export function detailsBelow(end: number, details?: PublishDetails): PublishDetails | undefined {
  if (details === undefined) return undefined;
  return { hasOptions: details.hasOptions, at: (at) => at < end ? details.at(at) : {} };
}

/** Appends the rejections of the messages at the positions `from` to `count - 1`. */
export function withOverflow(
  repeats: readonly Duplicate[] | undefined,
  from: number,
  count: number,
): Duplicate[] {
  const all = [...repeats ?? []];
  for (let position = from; position < count; position++) {
    all.push({ position, offset: 0, index: 0, term: 0, refusal: "queueFull" });
  }
  return all;
}

/**
 * Rejects a publish before it enters the log if the partition is full, or is newly added and cannot
 * deduplicate yet. A retry of a stored batch is not rejected, so that it gets its original
 * response.
 */
export function earlyRejection(tables: ShardTables, command: PendingPublish): Reply | undefined {
  // An idle partition is never full.
  const partition = tables.partitions.findBusy(command.partitionId);
  if (partition === undefined || !(partition.isFull || partition.growth?.isNew)) return undefined;
  // A batch for the wrong partition must be rejected through the log.
  if (hasStalePartitionCount(partition, command)) return undefined;
  const rejection = publishRejection(partition, withScopedKeys(command, tables.level));
  return rejection !== undefined && isNewBatch(tables, command) ? rejection : undefined;
}

export function isNewBatch(tables: ShardTables, command: PendingPublish): boolean {
  const { sessionId, partitionId, baseSequence, count } = command;
  const verdict = tables.publishers.window(sessionId, partitionId)?.classify(baseSequence, count);
  return verdict === undefined || verdict.kind === "next" || verdict.kind === "gap";
}

/**
 * Whether one of `count` messages has a key that has moved from this partition to a newer one. The
 * `publish` command does not need this check: it carries the partition count that its sender used,
 * so its keys need not be read.
 *
 * Dead letters are all kept in the first partition of a dead-letter queue, whatever their keys.
 */
export function hasMovedKey(
  { level }: ShardTables,
  { identity: { number, settings: { partitions } }, isDeadLetterPartition: isForDead }: Partition,
  count: number,
  keys: MessageKeys | undefined,
  details?: PublishDetails,
): boolean {
  if (keys === undefined || number === partitions - 1 || isForDead) return false;
  if (!hasFeature(level, "keyRouting")) return false;
  for (let position = 0; position < count; position++) {
    const home = keys.partitionOf(position, partitions) ?? number;
    // A named producer may put any key into any partition. Such a key never mapped to this one, so
    // it has not moved.
    if (home <= number || keys.partitionOf(position, number + 1) !== number) continue;
    // A redriven message returns to the partition in which its key waits for it.
    if (!isBlockToken(details?.at(position).unique)) return true;
  }
  return false;
}

/**
 * Whether a transfer needs no capacity, because blocked keys may be what fills the partition. That
 * holds for the messages that those keys wait for. If consumers can free no capacity, it holds for
 * all returning messages, which may be ahead of those in the outbox.
 */
export function mayUnblock(
  { features, lifecycle: { messages } }: Partition,
  { count, details, returning }: TransferCommand,
): boolean {
  const blocked = features.get(BLOCKED_KEYS);
  if (blocked === undefined) return false;
  if (returning !== undefined && messages.ready === messages.keyed?.readyBlocked) return true;
  if (details === undefined) return false;
  for (let position = 0; position < count; position++) {
    if (blocked.replacedBy(details.at(position)) === undefined) return false;
  }
  return true;
}

/** The rejection for a full partition. */
export function queueFull({ queueName, settings, isTopic }: PartitionIdentity): Reply {
  if (isTopic) {
    return refused(
      "queueFull",
      `Topic "${topicNameOf(queueName)}" is full: too many copies wait for their queues. ` +
        `Consume, purge or delete the queues that flowmq explain ${queueName} names to an admin. ` +
        "If it names none, publishers are faster than the copying: publish more slowly",
    );
  }
  const { maxMessages, maxBytes, maxReady, maxReadyBytes } = settings;
  const limits = [
    ...(maxMessages > 0 ? [`${maxMessages} message${maxMessages === 1 ? "" : "s"}`] : []),
    ...(maxBytes > 0 ? [`${maxBytes} byte${maxBytes === 1 ? "" : "s"}`] : []),
    ...(maxReady >= 0 ? [`${maxReady} ready message${maxReady === 1 ? "" : "s"}`] : []),
    ...(maxReadyBytes >= 0 ? [`${maxReadyBytes} ready byte${maxReadyBytes === 1 ? "" : "s"}`] : []),
  ];
  return refused(
    "queueFull",
    `Queue "${queueName}" is full: its limit is ${limits.join(" and ")}`,
  );
}

/** Whether the publisher chose the partition with an outdated partition count. */
function hasStalePartitionCount(
  { identity }: Partition,
  { partitionCount = 0 }: Pick<PublishCommand, "partitionCount">,
): boolean {
  return partitionCount > 0 && partitionCount < identity.settings.partitions;
}

/**
 * Rejects a publish after partitions were added, if it was routed with the old partition count, or
 * if its deduplication keys may still be in effect in an old partition.
 */
function growthRejection(
  partition: Partition,
  command: Pick<PendingPublish, "count" | "partitionCount" | "details">,
): Reply | undefined {
  const { identity: { queueName, settings: { partitions } }, growth } = partition;
  if (hasStalePartitionCount(partition, command)) {
    return refused(
      "queueGrown",
      `Queue "${queueName}" now has ${partitions} partitions, not ${command.partitionCount}`,
    );
  }
  if (!growth?.isNew) return undefined;
  const what = `Queue "${queueName}" is adding partitions: messages with a deduplication`;
  const isHeld = ({ key, unscopedUnique, unique, uniqueForMs }: ScopedDetails) =>
    uniqueForMs === undefined && growth.holdsUnique(key ?? unscopedUnique ?? unique!);
  if (hasUnique(command, isHeld)) {
    const until = "earlier messages have drained";
    return refused("queueGrowing", `${what} key must wait until ${until}`);
  }
  const hasWindow = ({ uniqueForMs }: ScopedDetails) => uniqueForMs !== undefined;
  if (growth.hasAllWindows || !hasUnique(command, hasWindow)) return undefined;
  return refused("queueGrowing", `${what} window must wait until existing windows are copied`);
}

/** Whether any message with a deduplication key satisfies `matches`. */
function hasUnique(
  { count, details }: Pick<PendingPublish, "count" | "details">,
  matches: (message: ScopedDetails) => boolean,
): boolean {
  if (details === undefined || !details.hasOptions) return false;
  for (let position = 0; position < count; position++) {
    const message = details.at(position);
    if (message.unique !== undefined && matches(message)) return true;
  }
  return false;
}
