/**
 * Restores backups into a cluster in memory, and compares the result with the model at the backup's
 * marks. Every message that was unacked there, or in transit, must be in its restored queue.
 *
 * A restore processes due deadlines and delivers transfers, so a message may also expire, or be
 * deduplicated, canceled or fanned out. A queue may lack as many messages as its counters report
 * for those reasons.
 *
 * @module
 */

import { BackupReader } from "../../../server/broker/backup/backup_reader.ts";
import { PendingCopies } from "../../../server/broker/backup/pending_copies.ts";
import { Restorer } from "../../../server/broker/restore/restoration.ts";
import type { RestoreChoice } from "../../../server/broker/restore/restore_plan.ts";
import { ScratchCluster } from "../../../server/broker/restore/scratch_cluster.ts";
import {
  declarationOf,
  hasFeature,
  type QueueInfo,
  type TransferTarget,
} from "../../../server/queue/mod.ts";
import { type Entry, EntryKind } from "../../../raft/mod.ts";
import {
  decodeCommand,
  decodeMessage,
  decodeUtf8,
  messageEnd,
  messageStart,
} from "../../../lib/wire/mod.ts";
import { isAlive } from "../model/message_model.ts";
import type { ShardModel } from "../model/queue_model.ts";
import type { World } from "../world/world.ts";
import type { Counts } from "./conservation.ts";
import { queueSelector } from "../../../server/broker/backup/queue_selection.ts";

/** The model of a shard at a mark. */
interface Cut {
  /** By partition id. */
  readonly partitions: ReadonlyMap<number, CutPartition>;
  /** The outbox, and the pending copies, which have no id. */
  readonly inTransit: readonly { id?: number; name: string; target: TransferTarget }[];
  /** By source shard: how many of its transfers had arrived anywhere. */
  readonly arrivedCounts: readonly number[];
}

interface CutPartition {
  readonly names: readonly string[];
  readonly counts: Omit<Counts, "published">;
  readonly revision: number;
}

const RULE = "a backup restores every unacked message";

export class BackupChecker {
  readonly #world: World;
  readonly #shards: readonly ShardModel[];
  /** By `SHARD/INDEX`. */
  readonly #cuts = new Map<string, Cut>();

  constructor(world: World, shards: readonly ShardModel[]) {
    this.#world = world;
    this.#shards = shards;
  }

  /** Called after the model has applied an entry. */
  applied(shard: number, { kind, index, data }: Entry): void {
    if (kind !== EntryKind.command || data[0] !== declarationOf("tick").code) return;
    const command = decodeCommand(data);
    if (command.kind !== "tick" || command.mark === undefined) return;
    const { partitions, outbox } = this.#shards[shard]!;
    this.#cuts.set(`${shard}/${index}`, {
      partitions: new Map(Array.from(partitions, ([id, { messages, counts, revision }]) => {
        const names = messages.filter(isAlive).map(({ id }) => id);
        return [id, { names, counts: { ...counts }, revision }];
      })),
      inTransit: [...outbox.list(), ...partitions.values().flatMap(({ copies }) => copies.list())],
      arrivedCounts: this.#shards.map(({ outbox }) => outbox.arrivedCount),
    });
  }

  /** Restores a selection of a backup, and checks the result. */
  async check(bytes: Uint8Array, choose: (queues: string[]) => RestoreChoice): Promise<void> {
    const backup = await BackupReader.open([bytes], "the backup");
    const cuts = backup.machines.map(({ shard, appliedIndex }) =>
      this.#cuts.get(`${shard}/${appliedIndex}`)!
    );
    const catalog = backup.machines[0]!.catalog!;
    const revisions = new Map(catalog.list().map(({ id, revision }) => [id, revision]));
    // Below this level, a partial backup lacks the copies that wait in other queues.
    const hasCopies = backup.head.queues === undefined ||
      backup.machines.every(({ level }) => hasFeature(level, "atomicRestores"));
    const restorer = new Restorer(backup, {});
    restorer.choose(choose(restorer.plan.queues.map(({ name }) => name)));
    const target = new RecordingCluster(cuts.length, backup.head.takenMs);
    await restorer.run(target, "restore");

    const found = target.namesByQueue();
    const isBackedUp = queueSelector(backup.head.queues ?? ["*"]);
    for (const { saved, name } of restorer.plan.queues) {
      // The restore may create a shared dead-letter queue that the backup has left out.
      if (saved.topic !== undefined || !isBackedUp(saved.name)) continue;
      const expected = this.#expectedIn(saved, cuts, hasCopies).map(bodyOf);
      const missing = without(expected, found.get(name) ?? []);
      const restored = target.shards[0]!.machine.catalog!.find(name)!.partitions;
      const ended = saved.partitions.reduce((sum, { id, shard, number }) => {
        const before = cuts[shard]!.partitions.get(id);
        const place = restored[number]!;
        const after = target.shards[place.shard]!.machine.stats(place.id)!;
        // A pending edit may lower a limit.
        const mayDrop = before !== undefined && before.revision < revisions.get(saved.id)!;
        return sum + endedIn(after, mayDrop) - (before ? endedIn(before.counts, mayDrop) : 0);
      }, 0);
      if (missing.length > ended) {
        this.#world.violated(RULE, `${name} lacks ${missing.join(", ")}, and ${ended} have ended`);
      }
      this.#world.counters.add("backup: restored messages checked", expected.length);
      this.#world.counters.add("backup: messages that ended in a restore", missing.length);
    }
    this.#world.counters.add("backup: restores");
  }

  #expectedIn({ name, partitions }: QueueInfo, cuts: readonly Cut[], hasCopies: boolean): string[] {
    const stored = partitions.flatMap(({ id, shard }) =>
      cuts[shard]!.partitions.get(id)?.names ?? []
    );
    const arriving = cuts.flatMap(({ inTransit }, source) =>
      inTransit.filter(({ id, target }) => {
        const place = target.queue === name ? partitions[target.partition] : undefined;
        if (place === undefined) return false;
        if (id === undefined) return hasCopies;
        const rank = this.#shards[source]!.outbox.arrivalRankOf(id);
        return rank >= cuts[place.shard]!.arrivedCounts[source]!;
      })
    );
    this.#world.counters.add("backup: restored messages in transit", arriving.length);
    return [...stored, ...arriving.map(({ name }) => name)];
  }
}

/** Keeps the messages that arrive. */
class RecordingCluster extends ScratchCluster {
  /** By `SHARD/INDEX`. */
  readonly #entries = new Map<string, Uint8Array>();

  /** A `dropOldest` queue would drop its excess on activation, which would hide a loss. */
  override restoreQueue(queue: Parameters<ScratchCluster["restoreQueue"]>[0]): Promise<QueueInfo> {
    return super.restoreQueue({ ...queue, settings: { ...queue.settings, overflow: "reject" } });
  }

  override restorePartition(
    shard: number,
    arrival: Uint8Array,
  ): ReturnType<ScratchCluster["restorePartition"]> {
    this.#entries.set(`${shard}/${this.shards[shard]!.machine.appliedIndex + 1}`, arrival);
    return super.restorePartition(shard, arrival);
  }

  /** The names in the bodies of each queue's live messages, and of the copies that wait for it. */
  namesByQueue(): Map<string, string[]> {
    const names = new Map<string, string[]>();
    for (const [shard, { machine }] of this.shards.entries()) {
      const add = (queue: string, place: { entryIndex: number; position: number }) => {
        const data = this.#entries.get(`${shard}/${place.entryIndex}`)!;
        const [start, end] = [messageStart(data, place.position), messageEnd(data, place.position)];
        const name = decodeUtf8(decodeMessage(data, start, end).body).split(" ", 1)[0]!;
        names.getOrInsertComputed(queue, () => []).push(bodyOf(name));
      };
      for (const partition of machine.partitions()) {
        for (const place of partition.needed(0, Infinity)) {
          if (partition.stateOf(place.offset)) add(partition.identity.queueName, place);
        }
      }
      const pending = new PendingCopies(() => true);
      const copies = [
        ...machine.outbox.lanes.flatMap(({ transfers }) => transfers.values()),
        ...Iterator.from(machine.capture().parts()).flatMap((part) => pending.take(part))
          .flatMap(({ transfers }) => transfers),
      ];
      for (const copy of copies) if (copy.as === "copy") add(copy.target.queue, copy);
    }
    return names;
  }
}

/** Removes the parts of a message's name that come from its headers (`message_name.ts`). */
function bodyOf(name: string): string {
  return name.split(/[@~†]/, 1)[0]!;
}

function endedIn(counts: CutPartition["counts"], withDropped: boolean): number {
  const { acked, dead, expired, purged, repeated, dropped } = counts;
  return acked + dead + expired + purged + repeated + (withDropped ? dropped : 0);
}

/** The difference of two multisets. */
function without(all: readonly string[], others: readonly string[]): string[] {
  const left = Map.groupBy(others, (name) => name);
  return all.filter((name) => left.get(name)?.pop() === undefined);
}
