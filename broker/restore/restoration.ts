/**
 * Brings what is in a backup into a cluster (`docs/design/backups.md`).
 *
 * First everything in the backup comes to rest: nobody holds a message, and none is on its way to another queue. Then each
 * partition arrives in the cluster as one does that moves from shard to shard: its messages, while they are read from the
 * file, and at the end its state, so that times go on from there. Nobody uses a queue before all are there.
 *
 * @module
 */

import type { PartitionInfo, QueueInfo, ShardMachine, StoredUser } from "../../queue/mod.ts";
import { BACKUP_HOME } from "../../queue/tables/foreign_ids.ts";
import { restoredParts } from "../../queue/moves/restored_parts.ts";
import { commandPartitionId } from "../../wire/mod.ts";
import type { Arriving } from "../cluster/internal_client.ts";
import { packMessages, packState } from "../keepers/packed_partition.ts";
import { type RestoreChoice, RestorePlan } from "./restore_plan.ts";
import { type SavedEntry, SavedShard } from "./saved_shard.ts";
import { type SavedTransfer, SavedTransfers } from "./saved_transfers.ts";

/** What is read of a backup. */
export interface SavedCluster {
  /** The state of each shard. */
  readonly machines: readonly ShardMachine[];
  /** The messages that had left a queue and were not in another one yet. */
  transfers(): Iterable<SavedTransfer>;
  /** The entries that the states need: those of a shard in the order of their indexes. */
  entries(): AsyncIterable<{ readonly shard: number; readonly entries: readonly SavedEntry[] }>;
}

/** The cluster that takes it in. Each request may be repeated. */
export interface RestoringCluster {
  restoreQueue(
    queue:
      & Pick<QueueInfo, "name" | "settings" | "paused" | "growingFrom">
      & { readonly restoration: string },
  ): Promise<QueueInfo>;
  restorePartition(shard: number, arrival: Uint8Array): Promise<Arriving>;
  endRestoration(restoration: string): Promise<void>;
}

/** A partition on its way from the backup into the cluster. */
interface Journey {
  readonly from: SavedShard;
  readonly savedId: number;
  readonly queue: QueueInfo;
  readonly partition: PartitionInfo;
  /** All messages below that are needed have arrived. */
  copiedTo: number;
}

/** Requests that are under way at a time. Mostly they are small, and wait for the disks. */
const UNDER_WAY_MAX = 512;

/** So many places of messages are looked up at first: of most partitions, only a few messages are at hand. */
const PLACES_FIRST = 128;
const PLACES_MAX = 8_192;

/** See the module comment. */
export class Restorer {
  /** What is restored. */
  plan: RestorePlan;
  /** How many messages have arrived, and how many there are. Those between queues are counted at the end. */
  arrived = 0;
  messages: number;
  readonly #backup: SavedCluster;
  readonly #shards: readonly SavedShard[];
  readonly #transfers: SavedTransfers;
  readonly #journeys: readonly Map<number, Journey>[];

  /** Brings the backup to rest. */
  constructor(backup: SavedCluster, choice: RestoreChoice) {
    this.#backup = backup;
    this.#shards = backup.machines.map((machine) => new SavedShard(machine));
    this.#transfers = new SavedTransfers(this.#shards, backup.transfers());
    this.plan = new RestorePlan(backup.machines[0]!.catalog!.list(), choice);
    this.#journeys = this.#shards.map(() => new Map());
    this.messages = this.#countMessages();
  }

  /** Replaces the plan, before anything is restored. */
  choose(choice: RestoreChoice): void {
    this.plan = new RestorePlan(this.#backup.machines[0]!.catalog!.list(), choice);
    this.messages = this.#countMessages();
  }

  /** The users of the backup. */
  get users(): readonly StoredUser[] {
    return this.#shards[0]!.machine.access.listWithSecrets();
  }

  /**
   * Brings everything into the cluster.
   *
   * @param restoration A random text, by which the cluster tells this restoration from others.
   */
  async run(cluster: RestoringCluster, restoration: string): Promise<void> {
    await atATime(this.plan.queues, async ({ saved, name, settings, paused }) => {
      const { growingFrom } = saved;
      const growth = growingFrom === undefined ? {} : { growingFrom };
      const info = { name, settings, paused, ...growth, restoration };
      const queue = await cluster.restoreQueue(info);
      for (const { id: savedId, number, shard } of saved.partitions) {
        const from = this.#shards[shard]!;
        from.ensurePartition(saved, savedId);
        const partition = queue.partitions[number]!;
        this.#journeys[shard]!.set(savedId, { from, savedId, queue, partition, copiedTo: 0 });
      }
    });
    for await (const { shard, entries } of this.#backup.entries()) {
      this.#shards[shard]!.read(entries);
      for (const entry of entries) this.#transfers.notice(shard, entry);
      const ids = new Set(entries.map(({ data }) => commandPartitionId(data)));
      const journeys = [...ids].flatMap((id) => this.#journeys[shard]!.get(id) ?? []);
      const lastIndex = entries.at(-1)?.index ?? 0;
      // All of them have no more messages than a block of the file.
      await atATime(journeys, (journey) => this.#bringMessages(cluster, journey, lastIndex));
    }
    this.#transfers.arrive();
    this.messages = this.#countMessages();
    const all = this.#journeys.flatMap((journeys) => [...journeys.values()]);
    await atATime(all, (journey) => this.#bringMessages(cluster, journey, Infinity));
    await atATime(all, (journey) => this.#bringState(cluster, journey));
    await cluster.endRestoration(restoration);
  }

  /** Instead of {@linkcode run}: reads the backup to its end, which checks every byte. */
  async verify(): Promise<void> {
    for await (const { shard, entries } of this.#backup.entries()) {
      for (const entry of entries) this.#transfers.notice(shard, entry);
    }
    this.#transfers.arrive();
    this.messages = this.#countMessages();
  }

  #countMessages(): number {
    const { machines } = this.#backup;
    return this.plan.queues.flatMap(({ saved }) => saved.partitions)
      .map(({ id, shard }) => machines[shard]!.stats(id))
      .reduce((sum, stats) => sum + (stats ? stats.ready + stats.leased + stats.delayed : 0), 0);
  }

  /** Brings the messages of a partition that are in entries up to one. */
  async #bringMessages(
    cluster: RestoringCluster,
    journey: Journey,
    lastIndex: number,
  ): Promise<void> {
    const { from, savedId, partition: { id: partitionId, shard } } = journey;
    const { addMessage: add } = this.plan;
    for (let count = PLACES_FIRST;; count = Math.min(8 * count, PLACES_MAX)) {
      const places = from.machine.partition(savedId)!.needed(journey.copiedTo, count);
      const end = places.findIndex(({ entryIndex }) => entryIndex > lastIndex);
      const atHand = end < 0 ? places : places.slice(0, end);
      if (atHand.length === 0) return;
      const target = { partitionId, revision: 0, after: journey.copiedTo, add };
      const packed = packMessages(from, atHand, target);
      for (const command of packed.commands) {
        journey.copiedTo = (await cluster.restorePartition(shard, command)).copiedTo;
      }
      if (journey.copiedTo !== packed.end) throw new InterruptedError(journey.queue.name);
      this.arrived += packed.count;
    }
  }

  /** Brings all else there is to know of a partition. Then it lives in the cluster. */
  async #bringState(cluster: RestoringCluster, journey: Journey): Promise<void> {
    const { from, savedId: oldId, queue, partition } = journey;
    const { closedMs, calendarAheadMs, parts } = from.close(oldId);
    const { pausesSchedules, nameOf } = this.plan;
    const restored = restoredParts(parts(), { oldId, queue, partition, pausesSchedules, nameOf });
    const times = { closedMs, calendarAheadMs };
    const head = { partitionId: partition.id, revision: 0, from: BACKUP_HOME, ...times };
    for (const { command, end } of packState(restored, head, 0)) {
      const { isThere, parts } = await cluster.restorePartition(partition.shard, command);
      if (isThere) return;
      if (parts !== end) break;
    }
    throw new InterruptedError(queue.name);
  }
}

/** Something else has happened to a queue that is being restored. */
class InterruptedError extends Error {
  override readonly name = "InterruptedError";

  constructor(queue: string) {
    super(`Queue ${JSON.stringify(queue)} was removed while it was being restored`);
  }
}

/** Does something about each, several at a time. The first error ends it. */
async function atATime<T>(all: readonly T[], work: (one: T) => Promise<void>): Promise<void> {
  const rest = all.values();
  const workers = Array.from({ length: Math.min(UNDER_WAY_MAX, all.length) }, async () => {
    for (const one of rest) await work(one);
  });
  await Promise.all(workers);
}
