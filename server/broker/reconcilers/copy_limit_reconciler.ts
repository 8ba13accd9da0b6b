/**
 * Limits the bytes that the copies of a topic, or of a queue with `feeds`, keep on disk while they
 * wait for their queues.
 *
 * A copy keeps its whole log entry, which it shares with the other copies of that batch. The state
 * machine does not know the sizes of entries, so the leader measures them in the background, and adds
 * what was published since. It measures again when that sum is halfway to the limit, or above it.
 *
 * @module
 */

import type { Policy } from "../../../format/queue_info.ts";
import { topicNameOf } from "../../../format/topic.ts";
import type { Verdict } from "../../../format/resources.ts";
import type { PartitionIdentity, SnapshotPart, Transfer } from "../../queue/mod.ts";
import { lowestByteLimit } from "../../queue/policies/policies.ts";
import { estimateLiveBytes } from "../../../storage/mod.ts";
import { formatBytes } from "../../../lib/text/sizes.ts";
import { Slices } from "../common/slices.ts";
import { gatherLiveSet } from "../snapshots/live_set.ts";
import { Reconciler } from "./reconciler.ts";

/**
 * The default limit is this part of the disk space that can still be written. It shrinks as the disk
 * fills, so any number of blocked sources leaves some for the other queues.
 */
const DISK_SHARE = 1 / 4;
const DEFAULT_BYTES_MIN = 4 << 20;

/** Measuring one partition takes at most a tenth of the time. */
const PAUSE_FACTOR = 10;

/** How often the policies of a queue with `feeds` are fetched while it gets messages. */
const POLICY_REFRESH_MS = 5_000;

interface Measurement {
  readonly bytes: number;
  /** The number of pending copies, and the partition's `bytesPublished`, at that time. */
  readonly copies: number;
  readonly bytesPublished: number;
  /** When the next one may start, in monotonic time. */
  readonly nextAtMs: number;
}

/** A task is the id of a partition to measure. */
export class CopyLimitReconciler extends Reconciler<number> {
  protected override readonly failureMessage = "Failed to measure pending copies; retrying";
  protected override readonly tasksMax = 1;
  /** By partition. */
  readonly #measurements = new Map<number, Measurement>();
  /** At this many measurements, those of deleted partitions are dropped. */
  #pruneAt = 0;
  /** By partition: the bytes of the proposals that are not applied yet. */
  readonly #proposed = new Map<number, number>();
  readonly #due = new Set<number>();
  /** By partition with `feeds`: the policy that caps its copies, and when to fetch it again. */
  readonly #policies = new Map<number, { policy: Policy | undefined; nextAtMs: number }>();

  override setLeading(leading: boolean): void {
    this.#measurements.clear();
    this.#policies.clear();
    this.#due.clear();
    super.setLeading(leading);
  }

  /** Whether a partition has this limit. */
  appliesTo(partitionId: number): boolean {
    const identity = this.shard.machine.identity(partitionId);
    return identity !== undefined && (!!identity.isTopic || identity.settings.feeds.length > 0);
  }

  /** Counts the bytes of a proposal until it is applied. A negative number ends that. */
  reserve(partitionId: number, bytes: number): void {
    const sum = (this.#proposed.get(partitionId) ?? 0) + bytes;
    if (sum === 0) this.#proposed.delete(partitionId);
    else this.#proposed.set(partitionId, sum);
  }

  /** Why a partition must reject messages; `undefined` if it is within its limit. */
  rejection(partitionId: number): Omit<Verdict, "resource" | "owner"> | undefined {
    // A partition that is frozen for a move has no counts, and rejects messages anyway.
    const stats = this.appliesTo(partitionId) && this.shard.machine.stats(partitionId);
    if (!stats) return undefined;
    const identity = this.shard.machine.identity(partitionId)!;
    const { catalog } = this.shard.machine;
    const ownMax = catalog?.find(identity.queueName)?.topic?.maxPendingBytes ??
      Math.max(DEFAULT_BYTES_MIN, Math.floor(this.host.disk.writableBytes * DISK_SHARE));
    const policy = identity.isTopic
      ? catalog?.policies.topicLimit(identity.queueName)
      : this.#policyOf(identity);
    const bytesMax = Math.min(ownMax, capOf(identity, policy));
    const bytes = this.#estimate(identity, stats.bytesPublished, bytesMax) +
      (this.#proposed.get(partitionId) ?? 0);
    if (bytes < bytesMax) return undefined;
    const { queueName, isTopic } = identity;
    const subject = isTopic ? `Topic "${topicNameOf(queueName)}"` : `Queue "${queueName}"`;
    const used = Math.round(bytes);
    return {
      used,
      limit: bytesMax,
      problem: `${subject} is full: copies that wait for full or slow queues keep ` +
        `${formatBytes(used)} on disk, and the limit is ${formatBytes(bytesMax)}`,
      fix: `Consume or purge the queues that flowmq explain ${queueName} names` +
        `${isTopic ? " (unsubscribe them to prevent this)" : ""}, or ` +
        fixOf(identity, bytesMax < ownMax ? policy : undefined),
    };
  }

  protected override tasks(): Iterable<number> {
    return this.#due;
  }

  protected override queueOf(partitionId: number): string | undefined {
    const queue = this.shard.machine.identity(partitionId)?.queueName;
    if (queue === undefined) this.#due.delete(partitionId);
    return this.#due.has(partitionId) ? queue : undefined;
  }

  protected override async execute(partitionId: number, term: AbortSignal): Promise<void> {
    this.#due.delete(partitionId);
    const { machine, store: { segments } } = this.shard;
    const partition = machine.partition(partitionId);
    if (partition === undefined) return;
    const { identity } = partition;
    const { clock } = this.host;
    const startMs = clock.monotonic();
    const copies = this.#countOf(identity);
    const { bytesPublished } = machine.stats(partitionId)!;
    const transfers = this.#transfersOf(identity);
    const parts = partsWithCopies(partition.capture(), transfers);
    const slices = new Slices(clock);
    const live = await gatherLiveSet(parts, slices);
    let bytes = 0;
    for (const segment of segments) {
      bytes += estimateLiveBytes(segment, live);
      await slices.step();
    }
    if (term.aborted) return;
    const nextAtMs = startMs + PAUSE_FACTOR * (clock.monotonic() - startMs);
    this.#due.delete(partitionId);
    this.#measurements.set(partitionId, { bytes, copies, bytesPublished, nextAtMs });
  }

  /** Only shard 0 has the policies, so they are fetched in the background, while copies are pending. */
  #policyOf(identity: PartitionIdentity): Policy | undefined {
    const { clock, client } = this.host;
    const known = this.#policies.get(identity.id) ?? { policy: undefined, nextAtMs: 0 };
    if (clock.monotonic() >= known.nextAtMs && this.#countOf(identity) > 0) {
      known.nextAtMs = clock.monotonic() + POLICY_REFRESH_MS;
      this.#policies.set(identity.id, known);
      client.policiesOf(identity.queueName).then(
        (policies) => known.policy = lowestByteLimit(policies),
        // The last known policy stays in force until the next attempt.
        () => {},
      );
    }
    return known.policy;
  }

  /** An upper bound for the bytes, except before the first measurement of a term. */
  #estimate(identity: PartitionIdentity, bytesPublished: number, bytesMax: number): number {
    const copies = this.#countOf(identity);
    let last = this.#measurements.get(identity.id);
    if (last === undefined && this.#measurements.size >= this.#pruneAt) this.#prune();
    if (last === undefined || copies === 0) {
      last = { bytes: 0, copies: 0, bytesPublished, nextAtMs: 0 };
      this.#measurements.set(identity.id, last);
    }
    const added = bytesPublished - last.bytesPublished;
    const isUnmeasured = added === 0 && copies > last.copies;
    const isNearLimit = 2 * added >= bytesMax - last.bytes && (added > 0 || copies !== last.copies);
    if ((isUnmeasured || isNearLimit) && this.host.clock.monotonic() >= last.nextAtMs) {
      this.#due.add(identity.id);
      this.check();
    }
    return last.bytes + added;
  }

  #prune(): void {
    for (const id of this.#measurements.keys()) {
      if (this.appliesTo(id)) continue;
      this.#measurements.delete(id);
      this.#policies.delete(id);
    }
    this.#pruneAt = 2 * this.#measurements.size;
  }

  /** The pending copies. The outbox does not record which queue a copy of `feeds` is from. */
  #countOf({ id, queueName, isTopic, settings: { feeds } }: PartitionIdentity): number {
    const { machine } = this.shard;
    let count = machine.copiesIn(id);
    if (isTopic) return count + machine.outbox.copiesFrom(topicNameOf(queueName)!);
    for (const { queue } of feeds) {
      for (const { transfers } of machine.outbox.lanesTo(queue)) count += transfers.size;
    }
    return count;
  }

  #transfersOf({ queueName, isTopic, settings: { feeds } }: PartitionIdentity): Transfer[] {
    const { outbox } = this.shard.machine;
    const name = isTopic ? topicNameOf(queueName) : undefined;
    const lanes = isTopic ? outbox.lanes : feeds.flatMap(({ queue }) => [...outbox.lanesTo(queue)]);
    const found: Transfer[] = [];
    for (const { transfers } of lanes) {
      for (const one of transfers.values()) {
        if (one.as === "copy" && one.topic === name) found.push(one);
      }
    }
    return found;
  }
}

/** Reduces a partition's snapshot parts to what its copies need, without its own messages. */
function* partsWithCopies(
  parts: Iterable<SnapshotPart>,
  transfers: readonly Transfer[],
): Generator<SnapshotPart> {
  yield { kind: "transfers", transfers };
  for (const part of parts) {
    if (part.kind === "partition") yield { ...part, freshOffset: part.nextOffset };
    else if (part.kind === "batches" || part.kind === "copies") yield part;
  }
}

/** A policy's limit on `maxBytes` caps the copies. The partitions of a queue divide it. */
function capOf({ isTopic, settings }: PartitionIdentity, policy: Policy | undefined): number {
  const max = policy?.limits.maxBytes ?? Infinity;
  return isTopic ? max : Math.max(DEFAULT_BYTES_MIN, Math.ceil(max / settings.partitions));
}

/** How to raise the limit. `policy` is given if the limit is its cap. */
function fixOf({ queueName, isTopic }: PartitionIdentity, policy: Policy | undefined): string {
  if (policy !== undefined) return `raise the maxBytes limit of policy "${policy.name}"`;
  return isTopic
    ? `raise it with: flowmq topic edit ${topicNameOf(queueName)} --max-pending-bytes SIZE`
    : "free disk space";
}
