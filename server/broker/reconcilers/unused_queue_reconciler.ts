/**
 * Deletes queues that have not been consumed from for `removeUnusedMs`. A `findQueue` with `use`
 * counts too, for AMQP's `queue.declare`.
 *
 * Shards track the last use of their partitions (`server/broker/clients/last_uses.ts`). The
 * reconciler polls them, and tracks how long a queue's result has been unchanged. None of this is
 * in the log, so the idle timer restarts after a failover of shard 0 or of the queue's shards. A
 * queue may thus expire late, but never early.
 *
 * @module
 */

import type { QueueInfo } from "../../queue/mod.ts";
import type { LastUse } from "../cluster/internal_client.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import { Reconciler } from "./reconciler.ts";

interface Watched {
  /** The queue's catalog entry. The idle timer restarts if it changes. */
  readonly queue: QueueInfo;
  /** The last uses of its partitions; `undefined` while it is in use. */
  readonly lastUses: string | undefined;
  /** Since when `lastUses` has been unchanged, in monotonic time. */
  readonly sinceMs: number;
  /** When to poll its shards again, in monotonic time. */
  readonly pollAtMs: number;
}

const ROUND_MS = 1_000;

/** The number of polls per `removeUnusedMs`, and the longest interval between two polls. */
const POLLS_PER_PERIOD = 8;
const POLL_MS_MAX = 60 * 60 * 1_000;

/** The maximum number of partitions per request. */
const PARTITIONS_MAX = 10_000;

/** Runs on the leader of shard 0. Has a single task: one round of polling. */
export class UnusedQueueReconciler extends Reconciler<"look"> {
  protected override readonly failureMessage = "Failed to check for unused queues; retrying";
  /**
   * The queues that expire when idle; `undefined` until the catalog has been scanned in this term.
   */
  #names: Set<string> | undefined;
  /** By name. */
  readonly #watched = new Map<string, Watched>();
  /** The queues whose deletion is proposed, but not yet applied. */
  readonly #expired = new Set<string>();

  protected override reset(): void {
    this.#names = undefined;
    this.#watched.clear();
  }

  /** Call when a queue that expires when idle is created or changed. */
  watch(queue: string): void {
    this.#names?.add(queue);
  }

  /** Restarts the idle timer of a queue. Returns `false` if that is too late. */
  use(queue: string): boolean {
    this.#watched.delete(queue);
    return !this.#expired.has(queue);
  }

  protected override tasks(): readonly "look"[] {
    if (this.#names?.size === 0 || this.isCheckScheduled) return [];
    this.checkIn(ROUND_MS);
    return ["look"];
  }

  /** Polls the queues that are due, and deletes those that have expired. */
  protected override async execute(_task: "look", term: AbortSignal): Promise<void> {
    const polledMs = this.host.clock.monotonic();
    const queues = this.#dueForPoll(polledMs);
    if (queues.length === 0) return;
    const lastUses = await this.#poll(queues);
    if (term.aborted) return;
    for (const queue of queues) {
      const uses = queue.partitions.map(({ id }) => lastUses.get(id));
      // A shard that did not respond is polled again in the next round.
      if (!uses.includes(undefined)) this.#evaluate(queue, uses as LastUse[], polledMs);
    }
  }

  #dueForPoll(nowMs: number): QueueInfo[] {
    const catalog = this.shard.machine.catalog!;
    this.#names ??= new Set(
      catalog.list().filter(({ settings }) => settings.removeUnusedMs > 0).map(({ name }) => name),
    );
    const queues: QueueInfo[] = [];
    for (const name of this.#names) {
      const queue = catalog.find(name);
      const watched = this.#watched.get(name);
      const expiresWhenIdle = queue !== undefined && queue.state !== "deleting" &&
        queue.settings.removeUnusedMs > 0;
      if (!expiresWhenIdle) {
        this.#names.delete(name);
        this.#watched.delete(name);
      } else if (
        queue.state === "ready" && !(watched?.queue === queue && nowMs < watched.pollAtMs)
      ) {
        queues.push(queue);
      }
    }
    return queues;
  }

  /** Fetches the last use of each partition. Partitions of unresponsive shards are omitted. */
  async #poll(queues: readonly QueueInfo[]): Promise<ReadonlyMap<number, LastUse>> {
    const partitions = Map.groupBy(queues.flatMap((queue) => queue.partitions), (one) => one.shard);
    const results = new Map<number, LastUse>();
    await Promise.all(Array.from(partitions, async ([shard, ofShard]) => {
      for (let at = 0; at < ofShard.length; at += PARTITIONS_MAX) {
        const ids = ofShard.slice(at, at + PARTITIONS_MAX).map(({ id }) => id);
        try {
          const lastUses = await this.host.client.lastUses(shard, ids);
          for (const [i, id] of ids.entries()) results.set(id, lastUses[i]!);
        } catch (error) {
          return this.host.log.debug(this.failureMessage, { shard, error: messageOf(error) });
        }
      }
    }));
    return results;
  }

  /** @param polledMs When its shards were polled. */
  #evaluate(queue: QueueInfo, uses: readonly LastUse[], polledMs: number): void {
    const nowMs = this.host.clock.monotonic();
    const { name, settings: { removeUnusedMs } } = queue;
    const watched = this.#watched.get(name);
    // A quarantined queue cannot be used, so it does not count as unused.
    const isFrozen = this.host.outages?.isQuarantined(queue.partitions);
    const lastUses = isFrozen || uses.includes(null) ? undefined : uses.join();
    const isUnused = watched?.queue === queue && lastUses !== undefined &&
      lastUses === watched.lastUses;
    const sinceMs = isUnused ? watched.sinceMs : nowMs;
    const leftMs = sinceMs + removeUnusedMs - polledMs;
    if (isUnused && leftMs <= 0) return this.#delete(queue, polledMs - sinceMs);
    const askAtMs = nowMs + Math.min(leftMs, removeUnusedMs / POLLS_PER_PERIOD, POLL_MS_MAX);
    this.#watched.set(name, { queue, lastUses, sinceMs, pollAtMs: askAtMs });
  }

  #delete({ name, id: queueId, revision }: QueueInfo, unusedMs: number): void {
    this.#watched.delete(name);
    this.#expired.add(name);
    // The ID and revision make this a no-op if the queue was changed or recreated meanwhile.
    this.shard.proposeOwn({ kind: "deleteQueue", name, queueId, revision }, (outcome) => {
      this.#expired.delete(name);
      if (outcome.kind !== "applied" || outcome.reply.kind !== "ok") return;
      this.host.log.info("Deleted an unused queue", {
        queue: name,
        unusedMs: Math.round(unusedMs),
      });
    });
  }
}
