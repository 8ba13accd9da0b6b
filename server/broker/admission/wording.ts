/**
 * The sentences of admission's verdicts. They only describe a decision, and never make one.
 *
 * @module
 */

import { topicNameOf } from "../../../format/topic.ts";
import type { ResourceOwner, Verdict } from "../../../format/resources.ts";
import type { QueueMemory, TableUse } from "../../queue/mod.ts";
import type { NodeId } from "../../../raft/mod.ts";
import { ENLARGE_DISKS, isMajorOwner, retentionAdvice } from "../../../lib/text/memory_use.ts";
import { shellWord } from "../../../lib/text/shell.ts";
import { formatBytes } from "../../../lib/text/sizes.ts";
import { PURGE_BYTES_MIN } from "../../../lib/text/snapshots.ts";
import { canQuotaHelp, limitOf, type Usage } from "../common/shares.ts";

type Sentences = Pick<Verdict, "problem" | "fix">;

/** What a user is charged for. Named producers are counted apart. */
export type UserState = "sessions" | "producers";

const STILL_CONSUMED = "Existing messages can still be consumed";

const TERMS = {
  memory: { noun: "memory", share: "memory", verb: "use", enlarge: "raise --memory-limit" },
  disk: { noun: "disk space", share: "the disks", verb: "keep", enlarge: ENLARGE_DISKS },
} as const;

/** A queue that is above its share of memory or disk space. */
export interface Excess {
  readonly resource: keyof typeof TERMS;
  readonly owner: ResourceOwner;
  readonly usage: Usage;
  readonly shares: number;
  readonly use: QueueMemory;
  readonly partitions: number;
  /** The node whose capacity decides. */
  readonly node: NodeId;
  /** Set if the excess is not in the queue's own partition. */
  readonly part?:
    | { readonly kind: "definitions" }
    | { readonly kind: "incoming"; readonly count: number }
    | { readonly kind: "outgoing"; readonly target: string }
    | undefined;
  /** Whether definitions and empty partitions take much of the owner's memory. */
  readonly hasUnusedQueues?: boolean;
}

export function excessVerdict(excess: Excess): Verdict {
  const { resource, owner, usage, partitions } = excess;
  const { verb, enlarge } = TERMS[resource];
  const used = usage.owner?.used ?? usage.own;
  const limit = Math.floor(limitOf(usage, excess.shares));
  const isAtMax = limit === usage.owner?.max;
  const special = specialCause(excess);
  const { problem, fix } = special ?? partitionCause(excess, isAtMax);
  const ofTenant = `the queues of its policy ${verb} ${formatBytes(used)} of the ${
    formatBytes(limit)
  } that they share, `;
  const ofAll = `and all queues ${formatBytes(usage.used)} of the ${
    formatBytes(usage.capacity)
  } that node ${excess.node} has for them`;
  const ofPolicy = isAtMax ? `raise --max-${resource}` : `${enlarge}, or raise --${resource}-quota`;
  const isPart = special === undefined && partitions > 1;
  const own = formatBytes(usage.own) + (isPart ? ` in one of ${partitions} partitions` : "");
  return {
    ...{ resource, owner, used, limit },
    problem: `${problem} ${own}, ${usage.owner ? ofTenant : ""}${ofAll}`,
    fix: `${fix}. Otherwise ${
      isAtMax || canQuotaHelp(usage) ? `${ofPolicy} of policy "${owner.name}"` : enlarge
    }. ${STILL_CONSUMED}`,
  };
}

/**
 * Explains why a partition must wait. It advises deleting the queue's data only if that would help.
 * The caller appends the size to `problem`.
 */
function partitionCause({ resource, usage, use, partitions }: Excess, isAtMax: boolean): Sentences {
  const { noun, share, verb } = TERMS[resource];
  const queueBytes = usage.own * partitions;
  const ownerBytes = usage.owner?.used ?? queueBytes;
  if (!isAtMax && !isMajorOwner(ownerBytes, usage.used)) {
    return {
      problem: `${subjectOf(use.name)} waits for ${noun} that other queues have: it ${verb}s`,
      fix: "Wait until they free some",
    };
  }
  return {
    problem: `${subjectOf(use.name)} has reached its share of ${share}: it ${verb}s`,
    fix: queueBytes < ownerBytes / 2
      ? `Free ${noun} in the largest queues`
      : retentionAdvice(use) ?? `Consume or purge ${JSON.stringify(use.name)}`,
  };
}

function specialCause(excess: Excess): Sentences | undefined {
  const cause = causeOutsidePartition(excess);
  if (!excess.hasUnusedQueues) return cause;
  return {
    problem: cause?.problem ??
      `${subjectOf(excess.use.name)} has reached its share of memory: it uses`,
    fix: "Delete unused queues, topics and subscriptions",
  };
}

function causeOutsidePartition({ resource, part, use: { name } }: Excess): Sentences | undefined {
  const { noun, verb } = TERMS[resource];
  switch (part?.kind) {
    case undefined:
      return undefined;
    case "definitions":
      return {
        problem: "There is no memory for more queues or subscriptions: queues use what is " +
          "available, and their definitions use",
        fix: "Free memory in the largest queues",
      };
    case "incoming":
      return {
        problem: `There is no ${noun} for more messages in transit to queue "${name}": ` +
          `${part.count} wait, and ${verb}`,
        fix: "Consume or purge that queue or the largest ones",
      };
    case "outgoing":
      return {
        problem: `${subjectOf(name)} has reached its share of the disks: ` +
          "with its messages in transit, it keeps",
        fix: `They wait for ${JSON.stringify(part.target)}: consume, purge or create it`,
      };
  }
}

export function describeLowDisks(nodes: readonly NodeId[]): Sentences {
  const subject = nodes.length === 1
    ? `disk of ${listOf(nodes)} is`
    : `disks of ${listOf(nodes)} are`;
  return {
    problem: `The ${subject} nearly full: publishes are rejected until space is freed`,
    fix: STILL_CONSUMED,
  };
}

export function describeFloor(node: NodeId, freeBytes: number): Sentences {
  return {
    problem: `The disk of node ${node} is nearly full: its last ${formatBytes(freeBytes)} ` +
      "are kept for requests that free space",
    fix: freeBytes < PURGE_BYTES_MIN
      ? "Free space on the disk"
      : `Purge or delete queues, or enlarge the disk. ${STILL_CONSUMED}`,
  };
}

export function describeLastSpace(node: NodeId, freeBytes: number): Sentences {
  return {
    problem: `${describeFloor(node, freeBytes).problem}, and this one must wait for compaction`,
    fix: `Retry with backoff. Otherwise ${
      freeBytes < PURGE_BYTES_MIN ? "free space on" : "purge or delete queues, or enlarge"
    } the disk`,
  };
}

export function describeLowMemory(nodes: readonly NodeId[]): Sentences {
  return {
    problem: `The memory of ${listOf(nodes)} is nearly full`,
    fix: `Free some, or raise --memory-limit. ${STILL_CONSUMED}`,
  };
}

export function describeFullBudget(
  node: NodeId,
  used: number,
  limit: number,
  addedBytes: number,
): Sentences {
  const what = addedBytes === 0 ? "the restored queues" : `another ${formatBytes(addedBytes)}`;
  return {
    problem: `There is no memory for ${what}: queues use ${formatBytes(used)} of the ${
      formatBytes(limit)
    } that node ${node} has for them`,
    fix: "Free some, or raise --memory-limit",
  };
}

export function describeUserExcess(
  user: string,
  state: UserState,
  used: number,
  limit: number,
): Sentences {
  const subject = user === "" ? "The clients have reached their" : `User "${user}" has reached its`;
  const what = state === "producers"
    ? "named producers"
    : "sessions, consumers and waiting requests";
  return {
    problem: `${subject} share of memory: ${what} use ${formatBytes(used)} of ${
      formatBytes(limit)
    } in one shard`,
    fix: `${sessionFix(user, state)}. Otherwise raise --memory-limit`,
  };
}

export function describeFullBacklog(shard: number): Sentences {
  return {
    problem: `Shard ${shard} is overloaded: its write backlog is full`,
    fix: "Retry with backoff",
  };
}

/** @param problem The state machine's rejection. */
export function describeQueueRejection(problem: string, hasLimit: boolean): Sentences {
  return { problem, fix: hasLimit ? "Consume or purge it, or raise its limit" : "Then retry" };
}

export function describeRowExcess(
  { resource, rows, subject, own, used, capacity }: TableUse,
  usage: Usage,
  user: string,
  state: UserState,
): Sentences {
  const use = usage.owner
    ? `the queues of a policy have ${usage.owner.used} of the ${
      Math.floor(limitOf(usage))
    } that they share`
    : `it has ${own}, and ${used} of ${capacity} are in use`;
  return {
    problem: `${subject} has reached its share of the shard's ${rows}: ${use}`,
    fix: resource === "sessions"
      ? sessionFix(user, state)
      : resource === "checkpoints"
      ? "Its deliveries are slow until jobs with a checkpoint have finished, or are purged"
      : `Retry with fewer ${rows}`,
  };
}

function sessionFix(user: string, state: UserState): string {
  if (state === "sessions") return "Close unused clients and consumers";
  const selection = user === "" ? "--all" : `--user ${shellWord(user)}`;
  return `Reuse producer names, and remove the unused ones with: flowmq producer rm ${selection}`;
}

function subjectOf(queue: string): string {
  const topic = topicNameOf(queue);
  return topic === undefined ? `Queue "${queue}"` : `Topic "${topic}"`;
}

function listOf(nodes: readonly NodeId[]): string {
  return `${nodes.length === 1 ? "node" : "nodes"} ${nodes}`;
}
