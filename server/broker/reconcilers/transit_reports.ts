/**
 * Reports the queues that hold up a shard's messages in transit, and whose messages those are.
 *
 * @module
 */

import { topicTarget } from "../../../format/topic.ts";
import { needsAnyOf } from "../../../format/transfer.ts";
import type { Transfer, TransferLane } from "../../queue/mod.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import {
  commandPartitionId,
  type TransitBacklog,
  type TransitStatus,
} from "../../../lib/wire/mod.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { OutboxReconciler } from "./outbox_reconciler.ts";

/** A queue that rejects transfers for a shorter time only applies backpressure. */
const BLOCKED_MS = 5_000;
const BLOCKED_MAX = 10;
const BACKLOGS_MAX = 1_000;
const SOURCES_MAX = 10;
/** The transfers of a lane in which sources are looked for. */
const SAMPLE_MAX = 1_000;
const STATUS_CACHE_MS = 500;

interface Backlog {
  readonly queue: string;
  count: number;
  obstacle: string | undefined;
  failingMs: number;
  corrupt: number;
  /** The sources in which copies wait. */
  readonly waitingIn: Set<string>;
}

export class TransitReports {
  readonly #shard: Pick<RunningShard, "machine" | "intactEntry" | "repair">;
  readonly #outbox: OutboxReconciler;
  readonly #clock: Clock;
  /** The partitions whose acks published these transfers. Finding one reads the log. */
  readonly #publishers = new WeakMap<Transfer, number>();
  #cached: { readonly status: TransitStatus; readonly atMs: number } | undefined;

  constructor(
    shard: Pick<RunningShard, "machine" | "intactEntry" | "repair">,
    outbox: OutboxReconciler,
    clock: Clock,
  ) {
    this.#shard = shard;
    this.#outbox = outbox;
    this.#clock = clock;
  }

  /** `undefined` if nothing is in transit. Cached, because it visits every target. */
  get status(): TransitStatus | undefined {
    const { size: messages } = this.#shard.machine.outbox;
    if (messages === 0) return this.#cached = undefined;
    const atMs = this.#clock.monotonic();
    if (this.#cached === undefined || atMs - this.#cached.atMs >= STATUS_CACHE_MS) {
      const all = this.#all();
      const blocked = all.filter(({ failingMs }) => failingMs >= BLOCKED_MS);
      const status = {
        messages,
        waitingCopies: all.reduce((sum, { count }) => sum + count, 0) - messages,
        blockedQueues: blocked.length,
        blocked: largest(blocked, BLOCKED_MAX).map((one) => reportOf(one, this.#sourcesOf(one))),
      };
      this.#cached = { status, atMs };
    }
    return this.#cached.status;
  }

  /**
   * The visible queues that reject transfers, or for which copies wait. Their sources are omitted.
   */
  backlogs(canSee: (queue: string) => boolean): TransitBacklog[] {
    const slow = this.#all().filter(({ queue, obstacle, waitingIn }) =>
      (obstacle !== undefined || waitingIn.size > 0) && canSee(queue)
    );
    return largest(slow, BACKLOGS_MAX).map((one) => reportOf(one, []));
  }

  /** The visible queues that reject the transfers of a source. */
  blockersOf(source: string, canSee: (queue: string) => boolean): TransitBacklog[] {
    if (!canSee(source)) return [];
    const blocked = this.#all().filter(({ queue, obstacle }) => obstacle && canSee(queue));
    return largest(blocked, BLOCKED_MAX).filter((one) => this.#sourcesOf(one).includes(source))
      .map((one) => reportOf(one, [source]));
  }

  /** The ids of the transfers to a queue that no reachable node can read. */
  corruptTransfers(queue: string, countMax: number): number[] {
    const lost = this.#shard.repair.lostIndexes;
    return this.#shard.machine.outbox.lanesTo(queue).flatMap(({ transfers }) => transfers.values())
      .filter((one) => needsAnyOf(one, lost)).map(({ id }) => id).take(countMax)
      .toArray();
  }

  #all(): Backlog[] {
    const { machine } = this.#shard;
    const byQueue = new Map<string, Backlog>();
    const add = (queue: string, count: number): Backlog => {
      const backlog = byQueue.get(queue) ??
        { queue, count: 0, obstacle: undefined, failingMs: 0, corrupt: 0, waitingIn: new Set() };
      byQueue.set(queue, backlog);
      backlog.count += count;
      return backlog;
    };
    const lost = this.#shard.repair.lostIndexes;
    const isLost = (one: Transfer) => needsAnyOf(one, lost);
    for (const { target, transfers } of machine.outbox.lanes) {
      const backlog = add(target.queue, transfers.size);
      backlog.obstacle ??= this.#outbox.failureTo(target);
      backlog.failingMs = Math.max(backlog.failingMs, this.#outbox.failingMs(target));
      if (lost.size > 0 && isLost(transfers.values().next().value!)) {
        backlog.corrupt += transfers.values().filter(isLost).toArray().length;
      }
    }
    for (const { source, target, count } of machine.pendingCopies()) {
      add(target.queue, count).waitingIn.add(source.queueName);
    }
    return [...byQueue.values()];
  }

  #sourcesOf({ queue, waitingIn }: Backlog): string[] {
    const { machine } = this.#shard;
    const sources = new Set(waitingIn);
    const lanes = machine.outbox.lanesTo(queue).filter(({ target }) =>
      this.#outbox.failureTo(target) !== undefined
    );
    for (const lane of lanes.take(2)) {
      for (const source of this.#sourcesIn(lane)) sources.add(source);
    }
    return [...sources];
  }

  *#sourcesIn({ transfers }: TransferLane): Generator<string> {
    const others: Transfer[] = [];
    for (const transfer of transfers.values().take(SAMPLE_MAX)) {
      const { topic, death, replayOf } = transfer;
      if (topic !== undefined) yield topicTarget(topic);
      else if (death !== undefined || replayOf !== undefined) yield (death ?? replayOf)!.queue;
      else others[Math.min(1, others.length)] = transfer;
    }
    for (const transfer of others) {
      let id = this.#publishers.get(transfer);
      if (id === undefined) {
        // A corrupt entry may be what blocks the transfer.
        const entry = this.#shard.intactEntry(transfer.entryIndex);
        if (entry === undefined) continue;
        this.#publishers.set(transfer, id = commandPartitionId(entry.data));
      }
      const identity = this.#shard.machine.identity(id);
      if (identity !== undefined) yield identity.queueName;
    }
  }
}

/** A shard's status without the names of queues that a client cannot see. */
export function visibleTransit(
  status: TransitStatus,
  canSee: (queue: string) => boolean,
): TransitStatus {
  const blocked = status.blocked.filter(({ queue }) => canSee(queue))
    .map((one) => ({ ...one, sources: one.sources.filter(canSee) }));
  return { ...status, blocked };
}

function largest(backlogs: Backlog[], countMax: number): Backlog[] {
  return backlogs.sort((a, b) => b.count - a.count).slice(0, countMax);
}

function reportOf(
  { queue, count, obstacle, corrupt }: Backlog,
  sources: readonly string[],
): TransitBacklog {
  return {
    queue,
    count,
    ...obstacle && { obstacle },
    ...corrupt > 0 && { corrupt },
    sources: sources.slice(0, SOURCES_MAX),
  };
}
