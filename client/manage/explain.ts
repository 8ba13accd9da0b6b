/**
 * Fetches the state that explains why messages are not being delivered. `explanation.ts` writes the
 * sentences.
 *
 * @module
 */

import {
  type CorruptData,
  ErrorCode,
  isRetryable,
  type NodeInfo,
  type NodeStatus,
} from "../../lib/wire/mod.ts";
import { isServed } from "../../lib/health/quorum.ts";
import { isFinished, JobBatchHeader } from "../../format/job_batch.ts";
import { findBatch } from "../batches/batch_requests.ts";
import { blockedJobs } from "./blocked_members.ts";
import type { ClientCore } from "../cluster/core.ts";
import {
  FlowMQError,
  hasCode,
  isForbidden,
  QueueNotFoundError,
  RequestTimeoutError,
} from "../common/errors.ts";
import {
  explainCounts,
  explainEmpty,
  explainJobMemory,
  explainMessage,
  explainParked,
  explainRetries,
  explainShard,
  explainShortages,
  type Explanation,
  type ReplicaView,
} from "./explanation.ts";
import { describeCorruptData } from "../../lib/health/corruption.ts";
import { describeBacklog } from "../../lib/health/transit.ts";
import { transitBacklogs } from "./incoming.ts";
import { findMessage, findPlace } from "./message_by_id.ts";
import { parseJobId } from "../common/job_id.ts";
import { locateJob } from "../jobs/job_lookup.ts";
import { formatMessageId } from "../common/message_id.ts";
import { clusterMetadata, nodeStatus } from "./nodes.ts";
import type { WaitOptions } from "../common/options.ts";
import { type PeekedMessage, peekQueue } from "./peek.ts";
import { type PartitionActivity, queueActivity, queueReport } from "./queue_report.ts";
import { topicNameOf } from "../../format/topic.ts";
import { topicRequest } from "../topics/topic_requests.ts";
import { explainTopic } from "../topics/topic_explanation.ts";

/** Longer than an election, so a shard that is silent for this long is unhealthy. */
const SHARD_TIMEOUT_MS = 3_000;
/** A node that does not respond within this time counts as unreachable. */
const NODE_TIMEOUT_MS = 1_000;

/** Explains a queue, a topic or a message. */
export async function explain(
  core: ClientCore,
  target: string,
  options: WaitOptions,
): Promise<Explanation[]> {
  const bounded = {
    ...options,
    timeoutMs: Math.min(options.timeoutMs ?? Infinity, SHARD_TIMEOUT_MS),
  };
  try {
    try {
      return await explainQueue(core, target, bounded);
    } catch (error) {
      // A queue name can look like a message id, and the queue takes precedence. A user with
      // limited permissions gets "permission denied" instead of "not found".
      // A custom id can have characters that no queue name has.
      const isMissing = error instanceof QueueNotFoundError || isForbidden(error) ||
        error instanceof TypeError || hasCode(error, ErrorCode.invalidArgument);
      if (!isMissing || parseJobId(target) === undefined) throw error;
      return [await explainOne(core, target, bounded)];
    }
  } catch (error) {
    const isUnresponsive = error instanceof RequestTimeoutError ||
      error instanceof FlowMQError && isRetryable(error.code);
    if (!isUnresponsive) throw error;
    const explanations = await explainShards(core, options).catch((shardError) => {
      // A user who may not inspect nodes gets only the original error.
      throw isForbidden(shardError) ? error : shardError;
    });
    if (explanations.length === 0) throw error;
    return explanations;
  }
}

async function explainOne(
  core: ClientCore,
  id: string,
  options: WaitOptions,
): Promise<Explanation> {
  const place = await findPlace(core, id, options);
  // A corrupt message cannot be looked up. Other errors are better reported by that lookup.
  const before = await activityOf(core, place.queue, options).catch((error) => {
    if (error instanceof RequestTimeoutError) throw error;
    return [];
  });
  const isCorrupt = corruptRangesOf(before.find((one) => one.partition === place.partition))
    .some(({ first, last }) => first <= place.offset && place.offset <= last);
  if (isCorrupt) return { ...explainCorruption(before)[0]!, id };
  const report = await findMessage(core, place, options);
  if (report.state === "gone" && report.departure === undefined) {
    // The queue may keep no job records, or the user may not read them.
    const { found } = await locateJob(core, place, options).catch(() => ({ found: undefined }));
    if (found?.state === "failed") {
      const sentence = `${report.id} is no longer in the queue: it failed, and was dead-lettered`;
      return { reason: "gone", sentence, id: report.id };
    }
  }
  const activity = await activityOf(core, report.queue, options);
  return await explainBatch(core, report.message, options) ??
    explainMessage(report, activity.find((one) => one.partition === report.partition)!);
}

/** Explains the completion job of a running batch; `undefined` for any other message. */
async function explainBatch(
  core: ClientCore,
  message: PeekedMessage | undefined,
  options: WaitOptions,
): Promise<Explanation | undefined> {
  if (message?.state !== "delayed" || message.headers[JobBatchHeader.completion] !== "") {
    return undefined;
  }
  // A publisher can forge the header.
  const batch = await findBatch(core, message.id, options).catch(() => undefined);
  if (batch === undefined || isFinished(batch.state)) return undefined;
  const { id, state, pending, failed } = batch;
  // The user may have no permission for the members' queues.
  const blocked = await blockedJobs(core, id, options).catch(() => undefined);
  const sentence =
    `${id} waits for its batch, which is ${state}: ${pending} pending, ${failed} failed`;
  return blocked === undefined
    ? { reason: "delayed", sentence, id }
    : { reason: "keyDeadLetter", sentence: `${sentence}. ${blocked.sentence}`, id };
}

function corruptRangesOf(partition: PartitionActivity | undefined): CorruptData["messages"] {
  return partition?.corruptData?.flatMap(({ messages }) => messages) ?? [];
}

function explainCorruption(activity: readonly PartitionActivity[]): Explanation[] {
  const data = activity.flatMap(({ corruptData = [] }) => corruptData);
  if (data.length === 0) return [];
  const [{ queue, partition, messages: [range] }] = data as [CorruptData];
  const id = range && formatMessageId({ queue, partition, offset: range.first });
  return [{ reason: "corrupt", sentence: describeCorruptData(data), ...(id && { id }) }];
}

/**
 * Fetches the activity of each partition. A sessionless receiver polls one partition at a time but
 * serves all of them, so each gets the highest `receivers` count.
 */
async function activityOf(
  core: ClientCore,
  name: string,
  options: WaitOptions,
): Promise<PartitionActivity[]> {
  const activity = await queueActivity(core, name, options);
  const receivers = Math.max(0, ...activity.map(({ receivers = 0 }) => receivers));
  const hasOnlyWorkers = activity.every((one) => one.receivers === one.pollingWorkers);
  const pollingWorkers = hasOnlyWorkers ? receivers : 0;
  return activity.map((partition) => ({ ...partition, receivers, pollingWorkers }));
}

async function explainQueue(
  core: ClientCore,
  name: string,
  options: WaitOptions,
): Promise<Explanation[]> {
  const topic = topicNameOf(name);
  // A plain queue can have the prefix too.
  const entry = topic === undefined ? undefined : await core.queues.refresh(name, options);
  if (topic !== undefined && entry?.topic !== undefined) {
    const found = await topicRequest(core, "look up", { kind: "findTopic", topic }, options);
    if (found.topic.backpressure !== undefined) return explainTopic(found.topic);
    const request = {
      kind: "inspect",
      partitionIds: entry.partitions.map(({ id }) => id),
    } as const;
    const { partitions } = await core.shards.request(`inspect ${name}`, request, options);
    return [
      ...explainTopic(found.topic),
      ...explainShortages(partitions.map((one) => ({ ...one, shard: 0 }))),
    ];
  }
  const activity = await activityOf(core, name, options);
  const found = await explainNextMessages(core, name, activity, options).catch(async (error) => {
    if (!isForbidden(error)) throw error;
    // Fall back to the counts: reading messages requires `consume`, but any permission on the queue
    // allows reading its counts.
    const { partitions } = await queueReport(core, name, options);
    return activity.map((one) => {
      const counts = partitions.find(({ partition }) => partition === one.partition);
      return counts && explainCounts(name, one, counts);
    });
  });
  const explanations = activity.flatMap((partition, i) => {
    const [next, parked] = [found[i], explainParked(name, partition)];
    // A delayed message may be one of the dead letters, whose due time is meaningless.
    return parked !== undefined && next?.reason === "delayed" ? [parked] : [next, parked];
  }).filter((one) => one !== undefined);
  const shards = [...new Set(activity.map(({ shard }) => shard))];
  // The explanation of parked dead letters already names their queue.
  const isParked = activity.some((one) => explainParked(name, one) !== undefined);
  const blockers = isParked ? [] : await transitBacklogs(core, options, { source: name, shards });
  const hasCorruptMessages = activity.some((one) => corruptRangesOf(one).length > 0);
  return [
    ...explainCorruption(activity),
    ...explanations.length > 0 || hasCorruptMessages ? explanations : [explainEmpty(name)],
    ...blockers.map((one): Explanation => ({
      reason: "targetBlocked",
      sentence: describeBacklog(one),
    })),
    ...explainShortages(activity),
    ...explainRetries(name, activity),
    ...activity.flatMap(explainJobMemory),
  ];
}

function explainNextMessages(
  core: ClientCore,
  name: string,
  activity: readonly PartitionActivity[],
  options: WaitOptions,
): Promise<(Explanation | undefined)[]> {
  return Promise.all(activity.map(async (partition) => {
    // Its next message may be unreadable.
    if (corruptRangesOf(partition).length > 0) return undefined;
    const message = await nextOf(core, name, partition, options);
    if (message === undefined) return undefined;
    return await explainBatch(core, message, options) ?? explainMessage(
      {
        id: formatMessageId(message),
        queue: name,
        partition: message.partition,
        offset: message.offset,
        state: message.state,
        nextOffset: message.offset + 1,
        nowMs: partition.nowMs,
        message,
      },
      partition,
    );
  }));
}

/** Returns the oldest ready message, or else the oldest leased or delayed one. */
async function nextOf(
  core: ClientCore,
  name: string,
  { partition, oldestAtMs }: PartitionActivity,
  options: WaitOptions,
): Promise<PeekedMessage | undefined> {
  if (oldestAtMs === undefined) return undefined;
  for (const state of ["ready", "leased", "delayed"] as const) {
    const only = { ...options, partition, state, pageSize: 1 };
    for await (const message of peekQueue(core, name, only)) return message;
  }
  return undefined;
}

/** Queries every node, and explains each shard that lacks a leader with a quorum. */
async function explainShards(core: ClientCore, options: WaitOptions): Promise<Explanation[]> {
  const { nodes, shards } = await clusterMetadata(core, options);
  const statuses = await Promise.all(nodes.map((node) => statusOf(core, node)));
  // Nodes that respond to the client may still be unable to reach each other, so collect the
  // connection errors between them.
  const responding = new Set(statuses.map((status) => status?.nodeId));
  const peers = statuses.flatMap((status) => status?.peers ?? []);
  const connectionErrors = peers.flatMap(({ nodeId, obstacle }) => {
    return responding.has(nodeId) ? obstacle ?? [] : [];
  });
  return shards.flatMap(({ id }) => {
    const replicas = nodes.map((node, i): ReplicaView => ({
      id: node.id,
      address: node.address,
      shard: statuses[i]?.shards.find((one) => one.id === id),
    }));
    return isServed(replicas) ? [] : [explainShard(id, replicas, [...new Set(connectionErrors)])];
  });
}

async function statusOf(
  core: ClientCore,
  { id: nodeId, address }: NodeInfo,
): Promise<NodeStatus | undefined> {
  if (address === null) return undefined;
  const options = { timeoutMs: NODE_TIMEOUT_MS };
  try {
    return core.runtime.dialer.staysWithServers
      ? await nodeStatus(core, undefined, { ...options, nodeId })
      : await nodeStatus(core, address, options);
  } catch (error) {
    if (isForbidden(error)) throw error;
    return undefined; // It counts as unreachable.
  }
}
