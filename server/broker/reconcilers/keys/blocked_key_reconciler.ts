/**
 * Frees the keys whose dead letters no longer exist (`server/queue/features/blocked_keys.ts`).
 *
 * It polls, so it covers every way in which a dead letter can end: an ack, a deletion, a purge, its
 * TTL, a redrive to another queue, or the deletion of its queue.
 *
 * The poll searches only where the dead-letter queue last was, and accepts a stale response, which
 * can only delay a key. It therefore wakes no quiesced shard. Each poll has a slice of the tokens,
 * and its reply adds those that have just ended, so a key does not wait for its slice.
 *
 * A token that the poll misses gets an exact search. A dead letter moves from an outbox to its
 * dead-letter queue, and with a redrive to that shard's outbox. One search of all shards can miss
 * it while it moves forward, but two in a row cannot. If it has returned in the meantime, its key
 * is free already, and the command has no effect.
 *
 * @module
 */

import { sleep } from "../../../../lib/runtime/waiting.ts";
import type { KeyBlocker } from "../../../../format/transfer.ts";
import type { PartitionInfo, ShardMachine } from "../../../queue/mod.ts";
import type { BlockerQuery, BlockerReply } from "../../cluster/internal_client.ts";
import type { LogFields } from "../../common/logger.ts";
import { Reconciler } from "../reconciler.ts";

/** The pause after a search that has freed no key. */
const POLL_MS = 500;

/** The most tokens in one request. */
const TOKENS_MAX = 1_000;

/** A task is the id of a partition with blocked keys. */
export class BlockedKeyReconciler extends Reconciler<number> {
  protected override readonly failureMessage = "Failed to look up dead letters; retrying";
  protected override readonly retries = { msMin: POLL_MS, msMax: 2_000, factor: 2 };
  /** A task keeps its slot during a pause, so this also limits the rate of requests. */
  protected override readonly tasksMax = 32;
  /** The last known partitions of a dead-letter queue, by the oldest blocker in it. */
  readonly #places = new WeakMap<KeyBlocker, readonly PartitionInfo[]>();

  protected override tasks(): Iterable<number> {
    return this.shard.machine.withBlockedKeys;
  }

  protected override queueOf(partitionId: number): string | undefined {
    return this.shard.machine.identity(partitionId)?.queueName;
  }

  protected override fieldsOf(partitionId: number): LogFields {
    return { queue: this.queueOf(partitionId) };
  }

  protected override async execute(partitionId: number, term: AbortSignal): Promise<void> {
    await sleep(this.host.clock, POLL_MS, term);
    const { machine } = this.shard;
    const partition = machine.partition(partitionId);
    if (partition === undefined) return;
    const queue = partition.identity.queueName;
    const byQueue = Map.groupBy(partition.keyBlockers(), (one) => one.deadLetterQueue);
    for (const [deadLetterQueue, blockers] of byQueue) {
      const oldest = blockers[0]!;
      for (let at = 0; at < blockers.length; at += TOKENS_MAX) {
        let tokens = blockers.slice(at, at + TOKENS_MAX).map(({ token }) => token);
        for (const isExact of [false, true, true]) {
          const missing = await this.#missing({ queue, deadLetterQueue, tokens, isExact }, oldest);
          tokens = missing.filter((one) => machine.partition(partitionId)?.isBlockedBy(one));
        }
        if (tokens.length > 0) await this.proposeOwn({ kind: "unblockKeys", partitionId, tokens });
        else if (at + TOKENS_MAX < blockers.length) await sleep(this.host.clock, POLL_MS, term);
      }
    }
  }

  /** Searches all shards, or those of the dead-letter queue, and returns the tokens in none. */
  async #missing(
    query: Required<Omit<BlockerQuery, "partitionIds">>,
    oldest: KeyBlocker,
  ): Promise<string[]> {
    if (query.tokens.length === 0) return [];
    const { client } = this.host;
    if (query.isExact || !this.#places.has(oldest)) {
      this.#places.set(oldest, (await client.findQueue(query.deadLetterQueue))?.partitions ?? []);
    }
    const byShard = Map.groupBy(this.#places.get(oldest)!, ({ shard }) => shard);
    const shards = query.isExact ? Array(this.host.shardCount()).keys() : byShard.keys();
    const replies = await Promise.all(shards.map((shard) => {
      const partitionIds = byShard.get(shard)?.map(({ id }) => id) ?? [];
      return client.findBlockers(shard, { ...query, partitionIds });
    }));
    const found = new Set(replies.flatMap(({ tokens }) => tokens));
    const suspects = new Set([...query.tokens, ...replies.flatMap(({ ended }) => ended)]);
    return [...suspects.difference(found)];
  }
}

/** Serves a query. A partition has a token if it stores the dead letter, or waits for it. */
export function findBlockers(
  machine: Pick<ShardMachine, "outbox" | "partition">,
  { queue = "", deadLetterQueue = "", partitionIds, tokens, isExact }: BlockerQuery,
): BlockerReply {
  const transfersTo = (target: string) =>
    machine.outbox.lanesTo(target).flatMap(({ transfers }) => transfers.values());
  const partitions = partitionIds.flatMap((id) => machine.partition(id) ?? []);
  const isStored = (token: string) =>
    partitions.some((one) => one.hasLiveUnique(token) || one.isBlockedBy(token));
  if (!isExact) {
    return { tokens: tokens.filter(isStored), ended: partitions.flatMap((one) => one.endedTokens) };
  }
  // A missing partition is moving, and the token of a redriven message is only in the log.
  const isUnknown = partitions.length < partitionIds.length ||
    transfersTo(queue).some(({ as }) => as === "redrive");
  const inTransit = new Set(transfersTo(deadLetterQueue).map(({ death }) => death?.blockToken));
  const found = tokens.filter((token) => isUnknown || inTransit.has(token) || isStored(token));
  return { tokens: found, ended: [] };
}
