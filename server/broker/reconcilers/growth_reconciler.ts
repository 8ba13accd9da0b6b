/**
 * When partitions are added to a queue, hands the deduplication keys of the old partitions to the
 * new ones. It also reports to the catalog when an old partition is drained: it has no messages
 * left from before the change.
 *
 * First the new partitions receive the keys in the deduplication window (`inheritTexts`). An old
 * partition accepts no more messages with keys that have moved, so one handover suffices. The
 * reconciler then polls the state machine for old partitions whose earlier messages are all gone,
 * and reports them to shard 0 with `partitionDone` and the action `drain`. When the growth
 * completes, the new partitions therefore have all keys.
 *
 * The handover includes cooldowns. An old partition that has drained except for its paused keys
 * reports them to the new partitions, which then deliver the other keys.
 *
 * @module
 */

import {
  columnsOf,
  type DedupWindow,
  EVERY_PLACE,
  type PartitionIdentity,
  type PartitionInfo,
} from "../../queue/mod.ts";
import { decodeMessage, fnv1a, partitionOfHash, partitionOfKey } from "../../../lib/wire/mod.ts";
import type { LogFields } from "../common/logger.ts";
import { StepReader } from "../common/message_reader.ts";
import { Slices } from "../common/slices.ts";
import { CostlyFailure, Reconciler } from "./reconciler.ts";

/**
 * A drained partition with its queue's revision, or (without a revision) a partition that must hand
 * over its deduplication keys.
 */
interface Task {
  readonly partitionId: number;
  readonly revision?: number;
  /** Set if the task is to report these keys to the new partitions instead. */
  readonly undrained?: UndrainedKeys;
}

/**
 * The only keys that an old partition has yet to drain, in the growth that `identity` describes.
 */
interface UndrainedKeys {
  readonly identity: PartitionIdentity;
  readonly keys: readonly string[];
  /** Further such keys, of which only the hashes are known. */
  readonly hashes: readonly number[];
  /** One message of each key that still has a message with `unique` there, if they are known. */
  readonly uniqueOffsets: readonly number[] | undefined;
}

/** The shortest interval between two polls. */
const POLL_MS = 100;

/**
 * The interval is at least this multiple of the last poll's duration, because a poll may scan many
 * partitions and deduplication keys.
 */
const POLL_COST_FACTOR = 20;

/** The maximum number of deduplication keys per command, and per step of a scan. */
const KEYS_PER_COMMAND = 1_000;
const KEYS_PER_STEP = 250;

/**
 * Each retry of a handover scans its keys again, so all retries together scan at most this many per
 * millisecond.
 */
const RETRY_KEYS_PER_MS = 25;

export class GrowthReconciler extends Reconciler<Task> {
  protected override readonly failureMessage = "Failed to add partitions to a queue; retrying";
  /** By partition: the revision that was reported to the catalog. */
  readonly #reported = new Map<number, number>();
  /** By partition: the queue's former partition count at the time of the handover. */
  readonly #handedOver = new Map<number, number>();
  /** By partition: the last report to the new partitions. */
  readonly #undrained = new Map<number, UndrainedKeys>();
  /** When the last retry of a handover is due. */
  #retriesUntilMs = 0;

  protected override reset(): void {
    this.#reported.clear();
    this.#handedOver.clear();
    this.#undrained.clear();
    this.#retriesUntilMs = 0;
  }

  protected override tasks(): readonly Task[] {
    const { machine } = this.shard;
    if (machine.drainingCount === 0) {
      this.reset();
      return [];
    }
    if (this.isCheckScheduled) return [];
    const { clock } = this.host;
    const beganMs = clock.monotonic();
    const pendingHandover = new Set(
      machine.draining().filter((one) => this.#needsHandover(one)).map(({ id }) => id),
    );
    const drained = machine.drained(this.#reported).filter((one) =>
      !pendingHandover.has(one.partitionId)
    );
    const busy = new Set([...pendingHandover, ...drained.map((one) => one.partitionId)]);
    const reports = machine.draining().flatMap((one) =>
      busy.has(one.id) ? [] : this.#reportOf(one)
    );
    const tookMs = clock.monotonic() - beganMs;
    const hasMore = machine.draining().some(({ id }) => machine.partition(id)?.isDrainCheckPending);
    this.checkIn(hasMore ? tookMs : Math.max(POLL_MS, POLL_COST_FACTOR * tookMs));
    const handovers = [...pendingHandover].filter((id) => this.#isWithinConcurrencyShare(id));
    return [...handovers.map((partitionId) => ({ partitionId })), ...drained, ...reports];
  }

  protected override keyOf({ partitionId }: Task): number {
    return partitionId;
  }

  protected override async execute(
    { partitionId, revision, undrained }: Task,
    term: AbortSignal,
  ): Promise<void> {
    if (undrained !== undefined) return await this.#reportUndrained(undrained);
    if (revision === undefined) {
      await this.#handOverKeys(partitionId, term);
      // Check again at once, because the partition may already be drained.
      return this.checkIn(0);
    }
    const drained = { partitionId, action: "drain", revision } as const;
    await this.host.client.submit(0, { kind: "partitionDone", ...drained });
    this.#reported.set(partitionId, revision);
  }

  protected override fieldsOf({ partitionId }: Task): LogFields {
    return { partition: partitionId };
  }

  /** Whether a partition has yet to hand over its deduplication keys. */
  #needsHandover({ id, growingFrom }: PartitionIdentity): boolean {
    return this.#handedOver.get(id) !== growingFrom;
  }

  /**
   * Whether an old partition has released the part of the concurrency limit that now belongs to the
   * new partitions. They start to use it after the handover.
   */
  #isWithinConcurrencyShare(partitionId: number): boolean {
    const concurrency = this.shard.machine.partition(partitionId)?.concurrency;
    return concurrency === undefined || concurrency.leased <= concurrency.share;
  }

  /** The report that is due if fewer keys than before keep an old partition from draining. */
  #reportOf(identity: PartitionIdentity): Task[] {
    const { machine } = this.shard;
    // The old partitions have the whole rate limit, so keys in the new ones would exceed it.
    if (identity.settings.ratePerSecond > 0) return [];
    const keys = machine.partition(identity.id)?.undrainedKeys();
    const uniqueOffsets = keys && machine.partition(identity.id)?.uniqueOffsets();
    const hashes = machine.partition(identity.id)?.stalledHashes ?? [];
    const last = this.#undrained.get(identity.id);
    const isReported = last?.identity.growingFrom === identity.growingFrom &&
      last?.hashes.length === hashes.length &&
      last?.keys.length === keys?.length && last?.uniqueOffsets?.length === uniqueOffsets?.length;
    return !keys || isReported
      ? []
      : [{ partitionId: identity.id, undrained: { identity, keys, hashes, uniqueOffsets } }];
  }

  async #reportUndrained(undrained: UndrainedKeys): Promise<void> {
    const { identity, keys, hashes, uniqueOffsets } = undrained;
    const uniqueKeys = uniqueOffsets && await this.#readKeys(identity.id, uniqueOffsets);
    const homeOf = (key: string) => partitionOfKey(key, identity.settings.partitions);
    const byPartition = Map.groupBy(keys, homeOf);
    const uniqueByPartition = uniqueKeys && Map.groupBy(uniqueKeys, homeOf);
    await Promise.all(
      (await this.#newPartitionsOf(identity)).map(({ id, number, shard }) =>
        this.host.client.submit(shard, {
          kind: "inheritTexts",
          partitionId: id,
          from: identity.number,
          atMs: 0,
          isLast: false,
          texts: columnsOf([]),
          awaitedKeys: byPartition.get(number) ?? [],
          ...hashes.length > 0 && { awaitedHashes: hashes },
          ...uniqueByPartition && { uniqueKeys: uniqueByPartition.get(number) ?? [] },
        })
      ),
    );
    if (uniqueKeys !== undefined) {
      // Update the catalog, which clients read, only after the new partitions. Those would
      // otherwise reject the messages that clients then send.
      const { queueName, id: partitionId, revision } = identity;
      const report = { queueName, partitionId, revision, hashes: uniqueKeys.map(fnv1a) };
      await this.host.client.submit(0, { kind: "reportUniqueKeys", ...report });
    }
    this.#undrained.set(identity.id, undrained);
  }

  /** Reads the partitioning keys of messages with `unique`. Throws if a message has ended. */
  async #readKeys(partitionId: number, offsets: readonly number[]): Promise<string[]> {
    const slices = new Slices(this.host.clock);
    const keys: string[] = [];
    for (const offset of offsets) {
      await slices.step();
      const partition = this.shard.machine.partition(partitionId);
      if (partition?.offsetsIn("any", offset, offset + 1).next().value !== offset) {
        throw new Error(`The message at offset ${offset} has ended`);
      }
      const place = partition.locate(offset);
      const reader = new StepReader(this.shard, this.host.clock);
      const data = reader.read(place.entryIndex, place.position);
      const { key, options } = decodeMessage(data, reader.bounds.start, reader.bounds.end);
      keys.push(key ?? options.unique!);
    }
    return keys;
  }

  /** The partitions that the growth of an old partition adds, without those of a later growth. */
  async #newPartitionsOf(old: PartitionIdentity): Promise<readonly PartitionInfo[]> {
    const { partitions = [] } = await this.host.client.findQueue(old.queueName) ?? {};
    if (!partitions.some(({ id }) => id === old.id)) {
      throw new Error(`Queue ${JSON.stringify(old.queueName)} was deleted`);
    }
    return partitions.slice(old.growingFrom, old.settings.partitions);
  }

  /** Starts the cooldown of each moved key in its new partition, and that of the queue in all. */
  async #handOverCooldowns(
    { id, number, growingFrom, settings }: PartitionIdentity,
    newPartitions: readonly PartitionInfo[],
    term: AbortSignal,
  ): Promise<void> {
    const { machine } = this.shard;
    for (const { key } of machine.partition(id)?.cooldowns?.list() ?? []) {
      if (partitionOfKey(key ?? "", growingFrom!) !== number) continue;
      const target = key === undefined ? undefined : partitionOfKey(key, settings.partitions);
      for (const one of newPartitions.filter((one) => one.number === (target ?? one.number))) {
        term.throwIfAborted();
        // Read it again, because it may have been lifted during the earlier commands.
        const { untilMs = 0 } = machine.partition(id)?.cooldowns?.get(key) ?? {};
        const forMs = Math.ceil(untilMs - this.shard.nowMs);
        if (forMs <= 0) continue;
        const subject = key === undefined ? {} : { key };
        const command = { kind: "setCooldown", partitionId: one.id, forMs, ...subject } as const;
        await this.host.client.submit(one.shard, { ...command, isInherited: true });
      }
    }
  }

  /** Sends the new partitions the deduplication keys that have moved to them. */
  async #handOverKeys(partitionId: number, term: AbortSignal): Promise<void> {
    const partition = this.shard.machine.partition(partitionId);
    if (partition?.identity.growingFrom === undefined) return;
    const { identity, identity: { number, growingFrom, settings } } = partition;
    const { texts, hashed } = partition.dedupWindows();
    const newPartitions = await this.#newPartitionsOf(identity);
    const shares = new Map(
      newPartitions.map((newPartition) => [newPartition.number, [] as DedupWindow[]]),
    );
    const send = (newPartition: PartitionInfo, isLast: boolean, isHashed: boolean) => {
      term.throwIfAborted();
      return this.host.client.submit(newPartition.shard, {
        kind: "inheritTexts",
        partitionId: newPartition.id,
        from: number,
        atMs: Math.floor(this.shard.nowMs),
        isLast,
        ...isHashed && { isHashed },
        texts: columnsOf(shares.get(newPartition.number)!.splice(0)),
      });
    };
    const targetsOf = ({ placeHash }: DedupWindow): Iterable<number> => {
      if (placeHash === EVERY_PLACE) return shares.keys();
      // This key moved in an earlier growth, so another partition hands it over.
      if (partitionOfHash(placeHash, growingFrom) !== number) return [];
      return [partitionOfHash(placeHash, settings.partitions)];
    };
    const { clock } = this.host;
    const slices = new Slices(clock);
    let seen = 0;
    const sendAll = async (windows: Iterable<DedupWindow>, isLast: boolean, isHashed: boolean) => {
      for (const one of windows) {
        if (++seen % KEYS_PER_STEP === 0) await slices.step();
        for (const target of targetsOf(one)) {
          if (shares.get(target)?.push(one) === KEYS_PER_COMMAND) {
            await send(newPartitions.find((other) => other.number === target)!, false, isHashed);
          }
        }
      }
      const pending = newPartitions.filter((one) => isLast || shares.get(one.number)!.length > 0);
      await Promise.all(pending.map((newPartition) => send(newPartition, isLast, isHashed)));
    };
    try {
      await sendAll(texts, hashed === undefined, false);
      if (hashed !== undefined) await sendAll(hashed, true, true);
      await this.#handOverCooldowns(identity, newPartitions, term);
    } catch (error) {
      if (seen < KEYS_PER_STEP) throw error;
      const nowMs = clock.monotonic();
      this.#retriesUntilMs = Math.max(nowMs, this.#retriesUntilMs) + seen / RETRY_KEYS_PER_MS;
      throw new CostlyFailure(error, Math.ceil(this.#retriesUntilMs - nowMs));
    }
    this.#handedOver.set(partitionId, growingFrom);
  }
}
