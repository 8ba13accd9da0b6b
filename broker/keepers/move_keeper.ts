/**
 * Brings partitions of a shard to other shards (`docs/design/moving.md`).
 *
 * While a partition is in use, the keeper copies the messages to the new shard, until hardly any are left. Then it has the
 * partition closed, copies the rest, and all else there is to know of it. From then on the partition lives there, and the
 * catalog and this shard are told.
 *
 * Every step may happen twice: a new leader asks the new shard how far the partition has come, and goes on.
 *
 * Messages that the partition has put into the outbox stay in this shard. They get a moment to arrive before the partition
 * opens in its new shard, so that later ones do not overtake them.
 *
 * For a while all nodes have the messages of a partition twice. So it stays where it is until all their disks have room
 * for that.
 *
 * @module
 */

import type { PartitionMove, PartitionView, TransferLane } from "../../queue/mod.ts";
import type { Clock } from "../../runtime/runtime.ts";
import { sleep } from "../../runtime/waiting.ts";
import { encodeArriveState, type MoveProgress } from "../../wire/mod.ts";
import type { ClusterClient } from "../cluster/internal_client.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { LogFields } from "../common/logger.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { Keeper } from "./keeper.ts";
import { packMessages, packState } from "./packed_partition.ts";

/** The most messages in a round of copying. */
const ROUND_COUNT_MAX = 4_096;

/** About how many bytes a message takes on the disk besides what it has in it. */
const RECORD_BYTES = 32;

/** How long a move waits for the outbox, and how often it checks, in milliseconds. */
const OUTBOX_WAIT_MS = 2_000;
const OUTBOX_POLL_MS = 5;

/** The keeper of one shard. A task is the id of a partition. */
export class MoveKeeper extends Keeper<number> {
  protected override readonly failure = "Could not move a partition yet";
  protected override readonly tasksMax = 4;
  protected override readonly retries = { msMin: 20, msMax: 2_000, factor: 2 };
  /** The partitions that have begun to move. */
  readonly #moves = new Map<number, Move>();

  /** How far a partition is on its way to another shard; `undefined` if it stays here. */
  progressOf(partitionId: number): MoveProgress | undefined {
    const move = this.shard.machine.moveOf(partitionId);
    if (move === undefined) return undefined;
    const percent = this.#moves.get(partitionId)?.percent ?? 0;
    const obstacle = this.obstacle(partitionId);
    return { shard: move.shard, percent, ...(obstacle === undefined ? {} : { obstacle }) };
  }

  override lead(leading: boolean): void {
    this.#moves.clear();
    super.lead(leading);
  }

  protected override *tasks(): Generator<number> {
    const { machine } = this.shard;
    for (const partitionId of this.#moves.keys()) {
      if (machine.moveOf(partitionId) === undefined) this.#moves.delete(partitionId);
    }
    yield* machine.moving();
  }

  protected override fieldsOf(partition: number): LogFields {
    return { partition };
  }

  protected override async carryOut(partition: number, term: AbortSignal): Promise<void> {
    const { clock, log } = this.host;
    const move = this.#moves.get(partition) ?? this.#begin(partition, term);
    const { queueName: queue, shard } = this.shard.machine.moveOf(partition)!;
    await move.carry();
    const ms = Math.round(clock.monotonic() - move.beganMs);
    log.info("A partition has moved", { queue, partition, shard, ms });
  }

  #begin(partition: number, term: AbortSignal): Move {
    const checkRoom = () => this.#checkRoom(partition);
    const goesOn = () => this.goesOn(partition);
    const move = new Move(partition, this.shard, this.host, checkRoom, goesOn, term);
    this.#moves.set(partition, move);
    return move;
  }

  /**
   * Throws if the messages that are still to be copied do not fit on the disks of all nodes, besides those of partitions
   * that began to move before. Otherwise several could get stuck half-way.
   */
  #checkRoom(partitionId: number): void {
    let bytes = 0;
    for (const [id, { leftBytes }] of this.#moves) {
      bytes += leftBytes;
      if (id === partitionId) break;
    }
    const { nodeId, disk, room } = this.host;
    const full = [...disk.roomBytes < bytes ? [nodeId] : [], ...room.lacking(bytes)].sort();
    if (full.length === 0) return;
    const whose = full.length === 1
      ? `The disk of node ${full[0]} has`
      : `The disks of nodes ${full.join(", ")} have`;
    throw new Error(`${whose} no room for ${Math.max(1, Math.ceil(bytes / 1e6))} MB more`);
  }
}

/** The way of one partition, as far as one leader brings it. */
class Move {
  readonly partitionId: number;
  readonly beganMs: number;
  readonly #shard: RunningShard;
  readonly #client: ClusterClient;
  readonly #clock: Clock;
  /** Lanes of the outbox that did not clear in time. The move does not wait for them again. */
  readonly #stuck = new WeakSet<TransferLane>();
  readonly #checkRoom: () => void;
  readonly #goesOn: () => void;
  readonly #term: AbortSignal;
  /** All messages below that are needed have arrived, as far as is known here. */
  #copiedTo = 0;
  /** The revision of the move for which `#copiedTo` was true. */
  #revision = 0;

  constructor(
    partitionId: number,
    shard: RunningShard,
    { client, clock }: ShardHost,
    checkRoom: () => void,
    goesOn: () => void,
    term: AbortSignal,
  ) {
    this.partitionId = partitionId;
    this.#shard = shard;
    this.#client = client;
    this.#clock = clock;
    this.beganMs = clock.monotonic();
    this.#checkRoom = checkRoom;
    this.#goesOn = goesOn;
    this.#term = term;
  }

  /** Where to; `undefined` when the partition has moved, or was deleted. */
  get move(): PartitionMove | undefined {
    return this.#shard.machine.moveOf(this.partitionId);
  }

  /** How many of the messages have arrived, in percent. */
  get percent(): number {
    return Math.floor(100 * this.#share);
  }

  /** About how many bytes are still to be copied. */
  get leftBytes(): number {
    const partition = this.#partition;
    if (partition === undefined) return 0;
    const { ready, leased, delayed, published, bytesPublished } = partition.stats();
    const count = ready + leased + delayed + (partition.history?.replayable ?? 0);
    return (1 - this.#share) * count * (RECORD_BYTES + bytesPublished / Math.max(1, published));
  }

  /** How many of the messages have arrived, from 0 to 1. */
  get #share(): number {
    const partition = this.#partition;
    const oldest = partition?.needed(0, 1)[0]?.offset;
    if (partition === undefined || oldest === undefined || this.#copiedTo <= oldest) return 0;
    return (this.#copiedTo - oldest) / (partition.stats().nextOffset - oldest);
  }

  get #partition(): PartitionView | undefined {
    const { machine } = this.#shard;
    return machine.partition(this.partitionId) ?? machine.departure(this.partitionId)?.partition;
  }

  /** Takes all steps that are left. Throws if one of them fails. */
  async carry(): Promise<void> {
    const { partitionId } = this;
    // Since the last attempt it may have left, come back, and be about to leave once more.
    this.#copiedTo = 0;
    const { queueName, isClosed } = this.#move;
    if (!isClosed) {
      // Finds the stuck lanes while the partition is still in use.
      await this.#awaitOutbox();
      do this.#checkRoom(); while (!await this.#copy());
      // An empty one has not shown yet that the new shard takes it.
      if (this.#copiedTo === 0) await this.#knock();
      await this.#client.submit(this.#shard.id, { kind: "closePartition", partitionId });
    }
    const { revision, shard } = this.#move;
    while (!await this.#copy());
    await this.#awaitOutbox();
    await this.#copyState();
    const moved = { partitionId, revision, shard };
    await this.#client.submit(0, { kind: "partitionMoved", queueName, ...moved });
    await this.#client.submit(this.#shard.id, { kind: "leavePartition", ...moved });
  }

  get #move(): PartitionMove {
    this.#term.throwIfAborted();
    const { move } = this;
    if (move === undefined) throw new Error(`Partition ${this.partitionId} does not move any more`);
    return move;
  }

  /** Waits until the transfers that are in the outbox now have arrived, except those for this partition. */
  async #awaitOutbox(): Promise<void> {
    const { queueName, number } = this.#shard.machine.identity(this.partitionId)!;
    const { newestId } = this.#shard.machine.outbox;
    const deadlineMs = this.#clock.monotonic() + OUTBOX_WAIT_MS;
    const isPending = (lane: TransferLane) =>
      lane.transfers.keys().next().value! <= newestId && !this.#stuck.has(lane) &&
      (lane.target.queue !== queueName || lane.target.partition !== number);
    while (this.#shard.machine.outbox.lanes.some(isPending)) {
      if (this.#clock.monotonic() < deadlineMs) {
        await sleep(this.#clock, OUTBOX_POLL_MS, this.#term);
      } else {
        for (const lane of this.#shard.machine.outbox.lanes.filter(isPending)) {
          this.#stuck.add(lane);
        }
      }
    }
  }

  /** Copies some of the messages that have not arrived. Returns whether these were all. */
  async #copy(): Promise<boolean> {
    const { shard, revision } = this.#move;
    // The move may have been cancelled, and another one begun: the new shard says how far that is.
    if (revision !== this.#revision) this.#copiedTo = 0;
    this.#revision = revision;
    const after = this.#copiedTo;
    // Nothing is known of how far an earlier leader has come: one message asks for it.
    const countMax = after === 0 ? 1 : ROUND_COUNT_MAX;
    const places = this.#partition!.needed(after, countMax);
    const target = { partitionId: this.partitionId, revision, after };
    const { commands, count, end } = packMessages(this.#shard, places, target);
    // They go out together. If one is lost, the new shard takes none behind it.
    const answers = await Promise.all(commands.map((one) => this.#client.arrive(shard, one)));
    const last = answers.at(-1);
    if (last === undefined || last.isThere) return true;
    this.#copiedTo = last.copiedTo;
    this.#goesOn();
    return count === places.length && count < countMax && last.copiedTo === end;
  }

  /** Asks whether the new shard takes the partition, by bringing nothing. */
  async #knock(): Promise<void> {
    const { shard, revision } = this.#move;
    const head = { partitionId: this.partitionId, revision, from: this.#shard.id, after: 0 };
    const nothing = encodeArriveState(
      { ...head, isLast: false, closedMs: 0, calendarAheadMs: 0 },
      [],
    );
    await this.#client.arrive(shard, nothing);
  }

  /** Copies all else there is to know of the closed partition. */
  async #copyState(): Promise<void> {
    for (let after = 0; after !== Infinity;) after = await this.#copyParts(after);
  }

  /** Copies the parts of its state from one on. Returns where to go on, `Infinity` when the partition lives there. */
  async #copyParts(from: number): Promise<number> {
    const { shard, revision } = this.#move;
    const departure = this.#shard.machine.departure(this.partitionId)!;
    const { closedMs, calendarAheadMs } = departure;
    const where = { partitionId: this.partitionId, revision, from: this.#shard.id };
    const head = { ...where, closedMs, calendarAheadMs };
    for (const { command, end } of packState(departure.parts().drop(from), head, from)) {
      const answer = await this.#client.arrive(shard, command);
      if (answer.isThere) return Infinity;
      // An earlier leader has come further, or not so far.
      if (answer.parts !== end) return answer.parts;
      // It may have been deleted meanwhile.
      this.#move;
    }
    throw new Error("The state of a partition has an end");
  }
}
