/**
 * Limits the bytes that the copies of a topic, or of a queue with `feeds`, keep on disk while they
 * wait for their queues.
 *
 * A copy keeps its whole log entry, which it shares with the other copies of that batch. The state
 * machine does not know the sizes of entries, so the leader measures them in the background, and
 * adds what was published since. It measures again when that sum is halfway to the limit, or above
 * it.
 *
 * The copies for a queue that a topic no longer reaches cannot grow, and have a higher limit. So
 * unsubscribing a stalled queue lets the publishers continue, and loses no confirmed copy. For a
 * topic with `evictStalled`, the leader does that itself, after a measurement.
 *
 * @module
 */

import type { Policy } from "../../../format/queue_info.ts";
import { type Subscription, topicNameOf } from "../../../format/topic.ts";
import type { Verdict } from "../../../format/resources.ts";
import type { PartitionIdentity, SnapshotPart, Transfer } from "../../queue/mod.ts";
import { lowestByteLimit } from "../../queue/policies/policies.ts";
import { Counts } from "../../queue/structures/counts.ts";
import { shellWord } from "../../../lib/text/shell.ts";
import { formatBytes } from "../../../lib/text/sizes.ts";
import { subscribeCommand } from "../../../lib/text/subscriptions.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { Slices } from "../common/slices.ts";
import { gatherLiveSet, liveBytesIn } from "../snapshots/live_set.ts";
import type { OutboxReconciler } from "./outbox_reconciler.ts";
import { Reconciler } from "./reconciler.ts";

/**
 * The default limit is this part of the disk space that can still be written. It shrinks as the
 * disk fills, so any number of blocked sources leaves some for the other queues.
 */
const DISK_SHARE = 1 / 4;
const DEFAULT_BYTES_MIN = 4 << 20;

/** Measuring one partition takes at most a tenth of the time. */
const PAUSE_FACTOR = 10;

/**
 * With the copies for unsubscribed queues, a topic may keep this multiple of its limit. Without a
 * bound, a subscriber could take the topic's whole quota by leaving one queue after another.
 */
const UNSUBSCRIBED_FACTOR = 2;

/**
 * Eviction starts at this fraction of a limit. The rest is headroom for the publishes that arrive
 * before the eviction takes effect.
 */
const EVICTION_SHARE = 1 / 2;

/**
 * A full source is measured again after this, because its subscriptions may have changed. So is a
 * topic with `evictStalled` while it has copies, because a queue may have stalled.
 */
const REMEASURE_DELAY = { factor: 100, msMin: 1_000 };

/** How often the policies of a queue with `feeds` are fetched while it gets messages. */
const POLICY_REFRESH_MS = 5_000;

interface Measurement {
  readonly bytes: number;
  /** The number of pending copies, and the partition's `bytesPublished`, at that time. */
  readonly copies: number;
  readonly bytesPublished: number;
  /** When the next one may start, in monotonic time. */
  readonly nextAtMs: number;
  /** When a full source is measured again, even if its copies have not changed. */
  readonly staleAtMs: number;
  /** Set if the topic has a tenant, and a queue outside that tenant has the most copies. */
  readonly isForeign?: boolean;
  /** Set if turning `evictStalled` on would bring the topic below its limit. */
  readonly wouldEvict?: boolean;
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
  readonly #proposed = new Counts<number>();
  readonly #due = new Set<number>();
  /** By partition with `feeds`: the policy that caps its copies, and when to fetch it again. */
  readonly #policies = new Map<number, { policy: Policy | undefined; nextAtMs: number }>();

  constructor(shard: RunningShard, host: ShardHost, private readonly outbox: OutboxReconciler) {
    super(shard, host);
  }

  protected override reset(): void {
    this.#measurements.clear();
    this.#policies.clear();
    this.#due.clear();
  }

  /** Whether a partition has this limit. */
  appliesTo(partitionId: number): boolean {
    const identity = this.shard.machine.identity(partitionId);
    return identity !== undefined && (!!identity.isTopic || identity.settings.feeds.length > 0);
  }

  /** Counts the bytes of a proposal until it is applied. A negative number ends that. */
  reserve(partitionId: number, bytes: number): void {
    this.#proposed.add(partitionId, bytes);
  }

  /** Why a partition must reject messages; `undefined` if it is within its limit. */
  rejection(partitionId: number): Omit<Verdict, "resource" | "owner"> | undefined {
    // A partition that is frozen for a move has no counts, and rejects messages anyway.
    const stats = this.appliesTo(partitionId) && this.shard.machine.stats(partitionId);
    if (!stats) return undefined;
    const identity = this.shard.machine.identity(partitionId)!;
    const { bytesMax, policy } = this.#limitOf(identity);
    const bytes = this.#estimate(identity, stats.bytesPublished, bytesMax) +
      this.#proposed.of(partitionId);
    if (bytes < bytesMax) return undefined;
    const { queueName, isTopic } = identity;
    const subject = isTopic ? `Topic "${topicNameOf(queueName)}"` : `Queue "${queueName}"`;
    const used = Math.round(bytes);
    const { isForeign, wouldEvict } = this.#measurements.get(partitionId)!;
    const queues = isForeign ? "another tenant's queues" : "full or slow queues";
    const fix = `${isTopic ? "Consume, purge or unsubscribe" : "Consume or purge"} the queues ` +
      `that flowmq explain ${queueName} names`;
    const eviction = wouldEvict
      ? `. To unsubscribe stalled queues automatically, run: flowmq topic edit ` +
        `${shellWord(topicNameOf(queueName)!)} --evict-stalled`
      : "";
    return {
      used,
      limit: bytesMax,
      problem: `${subject} is full: copies that wait for ${queues} keep ` +
        `${formatBytes(used)} on disk, and the limit is ${formatBytes(bytesMax)}`,
      // A higher limit would only give the subscriber more of this tenant's quota.
      fix: isForeign
        ? `${fix} to an admin. An unsubscribed queue still gets the copies that wait${eviction}`
        : `${fix}, or ${fixOf(identity, policy)}`,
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
    const { machine } = this.shard;
    const partition = machine.partition(partitionId);
    if (partition === undefined) return;
    const { identity } = partition;
    const { clock } = this.host;
    const startMs = clock.monotonic();
    const copies = this.#countOf(identity);
    const { bytesPublished } = machine.stats(partitionId)!;
    const transfers = this.#transfersOf(identity);
    const backlogs = this.#backlogsOf(identity, transfers);
    const targets = machine.catalog?.topics.targetsOf(identity.queueName) ?? new Set();
    const unsubscribed = new Set(backlogs.keys()).difference(targets);
    const isForeign = this.#isForeign(identity.queueName, backlogs);
    // Both captures precede the first `await`, so that they show the same state.
    const all = partsWithCopies(partition.capture(), transfers);
    const growing = unsubscribed.size > 0
      ? partsWithCopies(partition.capture(), transfers, unsubscribed)
      : undefined;
    const total = await this.#bytesOf(all);
    const bytes = growing === undefined
      ? total
      : Math.max(await this.#bytesOf(growing), total / UNSUBSCRIBED_FACTOR);
    if (term.aborted) return;
    const { bytesMax } = this.#limitOf(identity);
    const isFilling =
      Math.max(bytes / bytesMax, copies / machine.limits.topicCopies) >= EVICTION_SHARE;
    const stalled = isFilling ? this.#stalledSubscriptions(identity.queueName, backlogs) : [];
    if (stalled.length > 0 && this.#evicts(identity.queueName)) {
      await Promise.all(stalled.map(([subscription, queue]) => this.#evict(subscription, queue)));
      // The measurement counts the evicted queues, so it could make publishers wait needlessly.
      return void this.#due.add(partitionId);
    }
    const wouldEvict = stalled.length > 0 && total < UNSUBSCRIBED_FACTOR * bytesMax;
    const durationMs = clock.monotonic() - startMs;
    const nextAtMs = startMs + PAUSE_FACTOR * durationMs;
    const staleAtMs = startMs +
      Math.max(REMEASURE_DELAY.msMin, REMEASURE_DELAY.factor * durationMs);
    this.#due.delete(partitionId);
    const measurement = {
      bytes,
      copies,
      bytesPublished,
      nextAtMs,
      staleAtMs,
      isForeign,
      wouldEvict,
    };
    this.#measurements.set(partitionId, measurement);
  }

  /** `policy` is set if the limit is its cap. */
  #limitOf(identity: PartitionIdentity): { bytesMax: number; policy: Policy | undefined } {
    const { catalog } = this.shard.machine;
    const ownMax = catalog?.find(identity.queueName)?.topic?.maxPendingBytes ??
      Math.max(DEFAULT_BYTES_MIN, Math.floor(this.host.disk.writableBytes * DISK_SHARE));
    const policy = identity.isTopic
      ? catalog?.policies.topicLimit(identity.queueName)
      : this.#policyOf(identity);
    const bytesMax = Math.min(ownMax, capOf(identity, policy));
    return { bytesMax, policy: bytesMax < ownMax ? policy : undefined };
  }

  #evicts(name: string): boolean {
    return this.shard.machine.catalog?.find(name)?.topic?.evictStalled === true;
  }

  /**
   * The subscriptions that `evictStalled` would remove, each with its stalled queue. On each path
   * to the queue, that is the last subscription of a topic with the setting.
   */
  #stalledSubscriptions(topic: string, backlogs: Counts<string>): [Subscription, string][] {
    const { catalog } = this.shard.machine;
    if (catalog === undefined) return [];
    const { topics } = catalog;
    const targets = [...topics.targetsOf(topic)];
    // Queues that stall together are evicted together, except those with less than half of the
    // largest backlog, which are not what fills the topic.
    const most = targets.reduce((most, queue) => Math.max(most, backlogs.of(queue)), 1);
    const stalled = new Set(
      targets.filter((queue) => 2 * backlogs.of(queue) >= most && this.outbox.isStalled(queue)),
    );
    if (stalled.size === 0) return [];
    const stopsAt = (name: string) => name === topic || this.#evicts(name);
    return targets.filter(stopsAt)
      .flatMap((name) => [...topics.subscriptions.ofTopic(topicNameOf(name)!).values()])
      .flatMap((subscription) => {
        const [queue] = stalled.intersection(topics.targetsOf(subscription.target, stopsAt));
        return queue === undefined ? [] : [[subscription, queue]];
      });
  }

  #evict(subscription: Subscription, queue: string): Promise<void> {
    // Log before proposing, because the command can be applied after this node has stopped leading.
    this.host.log.warn(
      "Evicting a subscription of a stalled queue; its target will miss later messages",
      {
        topic: subscription.topic,
        target: subscription.target,
        queue,
        resubscribe: subscribeCommand(subscription),
      },
    );
    return this.proposeOwn({ kind: "unsubscribe", subscription, isEviction: true });
  }

  async #bytesOf(parts: Iterable<SnapshotPart>): Promise<number> {
    const slices = new Slices(this.host.clock);
    return await liveBytesIn(this.shard.store.segments, await gatherLiveSet(parts, slices), slices);
  }

  /**
   * A topic's pending copies by queue. A queue with `feeds` has no subscriptions, so it gets none.
   */
  #backlogsOf({ id, isTopic }: PartitionIdentity, transfers: readonly Transfer[]): Counts<string> {
    const backlogs = new Counts<string>();
    if (!isTopic) return backlogs;
    for (const { target } of transfers) backlogs.add(target.queue, 1);
    for (const { source, target, count } of this.shard.machine.pendingCopies()) {
      if (source.id === id) backlogs.add(target.queue, count);
    }
    return backlogs;
  }

  #isForeign(topic: string, backlogs: Counts<string>): boolean {
    const { tenants } = this.host.memory;
    const [largest] = [...backlogs.keys()].sort((a, b) => backlogs.of(b) - backlogs.of(a));
    const own = tenants.of(topic);
    return own !== undefined && largest !== undefined && tenants.of(largest) !== own;
  }

  /**
   * Only shard 0 has the policies, so they are fetched in the background, while copies are pending.
   */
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
    const nowMs = this.host.clock.monotonic();
    let last = this.#measurements.get(identity.id);
    if (last === undefined && this.#measurements.size >= this.#pruneAt) this.#prune();
    if (last === undefined || copies === 0) {
      last = {
        bytes: 0,
        copies: 0,
        bytesPublished,
        nextAtMs: 0,
        staleAtMs: nowMs + REMEASURE_DELAY.msMin,
      };
      this.#measurements.set(identity.id, last);
    }
    const added = bytesPublished - last.bytesPublished;
    const isUnmeasured = added === 0 && copies > last.copies;
    const isNearLimit = 2 * added >= bytesMax - last.bytes && (added > 0 || copies !== last.copies);
    const hasChanged = (isUnmeasured || isNearLimit) && nowMs >= last.nextAtMs;
    const isStale = nowMs >= last.staleAtMs &&
      (last.bytes >= bytesMax || this.#evicts(identity.queueName));
    if (hasChanged || isStale) {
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
    const all = Iterator.from(lanes).flatMap(({ transfers }) => transfers.values());
    return all.filter((one) => one.as === "copy" && one.topic === name).toArray();
  }
}

/** Reduces a partition's snapshot parts to what its copies need, without its own messages. */
function* partsWithCopies(
  parts: Iterable<SnapshotPart>,
  transfers: readonly Transfer[],
  omitted: ReadonlySet<string> = new Set(),
): Generator<SnapshotPart> {
  yield { kind: "transfers", transfers: transfers.filter((one) => !omitted.has(one.target.queue)) };
  for (const part of parts) {
    if (part.kind === "partition") yield { ...part, freshOffset: part.nextOffset };
    else if (part.kind === "batches") yield part;
    else if (part.kind === "copies" && !omitted.has(part.queue)) yield part;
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
