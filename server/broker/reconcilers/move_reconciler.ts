/**
 * Moves partitions to other shards (`docs/internals/design/moving.md`).
 *
 * While a partition is in use, the reconciler copies its messages, job results and job records to
 * the new shard until few are left. It then closes the partition, and copies those and the rest of
 * its state. From then on the new shard owns the partition, and the reconciler records that in the
 * catalog and in this shard.
 *
 * Every step is idempotent. A new leader requests the progress from the new shard, and resumes.
 *
 * Messages that the partition has put into the outbox stay in this shard. The move briefly waits
 * for them to arrive before the partition opens in its new shard, so that later ones do not
 * overtake them.
 *
 * During a move every node stores the partition's messages twice, so the move waits until all disks
 * have space for that.
 *
 * @module
 */

import type { CommandOf, PartitionMove, PartitionView, TransferLane } from "../../queue/mod.ts";
import type { LogData } from "../../queue/features/feature.ts";
import { LOG_DATA } from "../../queue/partition/features.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { sleep } from "../../../lib/runtime/waiting.ts";
import { encodeArriveState, encodeCommand, type MoveProgress } from "../../../lib/wire/mod.ts";
import type { ArrivalProgress, ClusterClient } from "../cluster/internal_client.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { LogFields } from "../common/logger.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { Reconciler } from "./reconciler.ts";
import {
  packCheckpoints,
  packMessages,
  packResults,
  packState,
} from "../replication/packed_partition.ts";
import { refusalMessage } from "../common/demand.ts";

/** The maximum number of messages per round of copying. */
const ROUND_COUNT_MAX = 4_096;

/** Rounds grow by this count, because the first ones run before V8 has optimized the code. */
const ROUND_COUNT_STEP = 256;

/** A round has this many bytes of job records for each message that it may have. */
const JOB_RECORD_BYTES = 32;

/** The approximate disk overhead per message. */
const RECORD_BYTES = 32;

/** How long a move waits for the outbox, and how often it checks, in milliseconds. */
const OUTBOX_WAIT_MS = 2_000;
const OUTBOX_POLL_MS = 5;

/** A task is a partition ID. */
export class MoveReconciler extends Reconciler<number> {
  protected override readonly failureMessage = "Failed to move a partition; retrying";
  protected override readonly tasksMax = 4;
  protected override readonly retries = { msMin: 20, msMax: 2_000, factor: 2 };
  /** The moves in progress, by partition. */
  readonly #moves = new Map<number, Move>();

  /** The progress of a partition's move; `undefined` if it is not moving. */
  progressOf(partitionId: number): MoveProgress | undefined {
    const move = this.shard.machine.moveOf(partitionId);
    if (move === undefined) return undefined;
    const percent = this.#moves.get(partitionId)?.percent ?? 0;
    const obstacle = this.lastFailure(partitionId);
    return { shard: move.shard, percent, ...(obstacle === undefined ? {} : { obstacle }) };
  }

  protected override reset(): void {
    this.#moves.clear();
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

  protected override async execute(partition: number, term: AbortSignal): Promise<void> {
    const { clock, log } = this.host;
    const move = this.#moves.get(partition) ?? this.#begin(partition, term);
    const { queueName: queue, shard } = this.shard.machine.moveOf(partition)!;
    await move.run();
    const ms = Math.round(clock.monotonic() - move.beganMs);
    log.info("Partition moved", { queue, partition, shard, ms });
  }

  #begin(partition: number, term: AbortSignal): Move {
    const checkCapacity = () => this.#checkCapacity(partition);
    const onProgress = () => this.clearFailure(partition);
    const move = new Move(partition, this.shard, this.host, checkCapacity, onProgress, term);
    this.#moves.set(partition, move);
    return move;
  }

  /**
   * Throws unless the remaining messages and a copy of the state, plus those of moves that began
   * earlier, fit on every node. Otherwise several moves could stall halfway.
   */
  #checkCapacity(partitionId: number): void {
    let [bytes, memoryBytes] = [0, 0];
    for (const [id, { leftBytes, copiedMemoryBytes }] of this.#moves) {
      bytes += leftBytes;
      memoryBytes += this.shard.machine.memory.bytesOf(id) - copiedMemoryBytes;
      if (id === partitionId) break;
    }
    const refusal = this.shard.admission.admit({ source: "arrival", memoryBytes });
    if (refusal !== undefined) throw new Error(refusalMessage(refusal));
    const { nodeId, disk, capacity } = this.host;
    const full = [
      ...disk.writableBytes < bytes ? [nodeId] : [],
      ...capacity.nodesWithLessThan(bytes),
    ]
      .sort();
    if (full.length === 0) return;
    const subject = full.length === 1
      ? `The disk of node ${full[0]} has`
      : `The disks of nodes ${full.join(", ")} have`;
    throw new Error(`${subject} no space for another ${Math.max(1, Math.ceil(bytes / 1e6))} MB`);
  }
}

/** The move of one partition, within one leader's term. */
class Move {
  readonly partitionId: number;
  readonly beganMs: number;
  readonly #shard: RunningShard;
  readonly #client: ClusterClient;
  readonly #clock: Clock;
  /**
   * Outbox lanes (the transfers to one partition) that did not empty in time. The move does not
   * wait for them again.
   */
  readonly #stuck = new WeakSet<TransferLane>();
  readonly #checkCapacity: () => void;
  readonly #onProgress: () => void;
  readonly #term: AbortSignal;
  /**
   * All messages below this offset that the partition still retains have been copied to the new
   * shard.
   */
  #copiedTo = 0;
  /** The same for job results, as an entry index, and about how many bytes of them were copied. */
  #results = { copiedTo: 0, bytes: 0 };
  /** The same for job records (`RecordRange`), and whether they lag behind the copied results. */
  #records = { copiedTo: 0, hasMore: false };
  /** The revision of the move that the progress refers to. */
  #revision = 0;
  /** The size limit of the current round, in messages. */
  #roundCount = 0;
  /**
   * Copies the features' data from the log of a closed partition; `null` if `#copy()` has done so.
   */
  readonly #copyRestOf: Record<LogData, (() => Promise<void>) | null> = {
    results: null,
    checkpoints: () => this.#copyCheckpoints(),
  };

  constructor(
    partitionId: number,
    shard: RunningShard,
    { client, clock }: ShardHost,
    checkCapacity: () => void,
    onProgress: () => void,
    term: AbortSignal,
  ) {
    this.partitionId = partitionId;
    this.#shard = shard;
    this.#client = client;
    this.#clock = clock;
    this.beganMs = clock.monotonic();
    this.#checkCapacity = checkCapacity;
    this.#onProgress = onProgress;
    this.#term = term;
  }

  /** The destination; `undefined` once the partition has moved or was deleted. */
  get move(): PartitionMove | undefined {
    return this.#shard.machine.moveOf(this.partitionId);
  }

  get percent(): number {
    return Math.floor(100 * this.#copiedFraction);
  }

  /** About how many bytes are still to be copied. */
  get leftBytes(): number {
    const partition = this.#partition;
    if (partition === undefined) return 0;
    const { ready, leased, delayed, published, bytesPublished } = partition.stats();
    const count = ready + leased + delayed + (partition.history?.replayable ?? 0);
    const resultBytes = Math.max(0, partition.storedBytes - this.#results.bytes);
    return resultBytes + (1 - this.#copiedFraction) * count *
        (RECORD_BYTES + bytesPublished / Math.max(1, published));
  }

  /** About how much memory the job records already take in the new shard. */
  get copiedMemoryBytes(): number {
    const jobs = this.#partition?.results;
    if (jobs === undefined) return 0;
    const { ackedBytes, otherBytes } = jobs.bytes;
    return jobs.records.fractionUpTo(this.#records.copiedTo) * (ackedBytes + otherBytes);
  }

  /** The fraction of the messages that have been copied to the new shard. */
  get #copiedFraction(): number {
    const partition = this.#partition;
    const oldest = partition?.needed(0, 1)[0]?.offset;
    if (partition === undefined || oldest === undefined || this.#copiedTo <= oldest) return 0;
    return (this.#copiedTo - oldest) / (partition.stats().nextOffset - oldest);
  }

  get #partition(): PartitionView | undefined {
    const { machine } = this.#shard;
    return machine.partition(this.partitionId) ?? machine.departure(this.partitionId)?.partition;
  }

  /** Takes all remaining steps. Throws if one fails. */
  async run(): Promise<void> {
    const { partitionId } = this;
    // Reset the progress: since the last attempt, the partition may have moved away and back, and
    // begun another move.
    this.#resetProgress();
    const { queueName, isClosed } = this.#move;
    if (!isClosed) {
      // Find the stuck outbox lanes now, so that they do not delay the move while the partition is
      // closed.
      await this.#awaitOutbox();
      await this.#findCopiedRecords();
      do this.#checkCapacity(); while (!await this.#copy());
      // An empty partition has copied nothing, so check that the new shard accepts it before
      // closing it.
      if (this.#copiedTo === 0) await this.#probeTarget();
      await this.#client.submit(this.#shard.id, { kind: "closePartition", partitionId });
    }
    const { revision, shard } = this.#move;
    while (!await this.#copy());
    for (const data of LOG_DATA) await this.#copyRestOf[data]?.();
    await this.#awaitOutbox();
    await this.#copyState();
    const moved = { partitionId, revision, shard };
    await this.#client.submit(0, { kind: "partitionMoved", queueName, ...moved });
    await this.#client.submit(this.#shard.id, { kind: "leavePartition", ...moved });
  }

  get #move(): PartitionMove {
    this.#term.throwIfAborted();
    const { move } = this;
    if (move === undefined) throw new Error(`Partition ${this.partitionId} is no longer moving`);
    return move;
  }

  /**
   * Waits until the transfers that are in the outbox now have arrived, except those for this
   * partition.
   */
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

  #resetProgress(): void {
    this.#copiedTo = 0;
    this.#results = { copiedTo: 0, bytes: 0 };
    this.#records = { copiedTo: 0, hasMore: false };
  }

  /** Copies the next messages, results and records. Returns whether none are left. */
  async #copy(): Promise<boolean> {
    const move = this.#move;
    // The move may have been canceled and another one started. Start over: the new shard's response
    // gives the actual progress.
    if (move.revision !== this.#revision) this.#resetProgress();
    this.#revision = move.revision;
    this.#roundCount = Math.min(this.#roundCount + ROUND_COUNT_STEP, ROUND_COUNT_MAX);
    const hasAllMessages = await this.#copyMessages(move);
    // The results wait for the records, because each round of records sums up the results ahead.
    const hasAllResults = !this.#records.hasMore && await this.#copyResults(move);
    return await this.#copyRecords(move) && hasAllResults && hasAllMessages;
  }

  get #jobRecords(): NonNullable<PartitionView["results"]>["records"] | undefined {
    return this.#partition?.results?.records;
  }

  /** Requests the progress of earlier attempts, whose records already take memory. */
  async #findCopiedRecords(): Promise<void> {
    if (this.#jobRecords?.range === undefined) return;
    const move = this.#move;
    const none = { firstOffset: 0, storedBytes: 0, records: new Uint8Array() };
    const { copiedTo } = await this.#sendRecords(move, none);
    this.#records = { copiedTo, hasMore: false };
    this.#revision = move.revision;
  }

  async #copyRecords(move: PartitionMove): Promise<boolean> {
    const after = this.#records.copiedTo;
    const resultsEnd = this.#results.copiedTo;
    // Records that this replica has not applied yet would be missing from `storedBytes`.
    if (resultsEnd > this.#shard.machine.appliedIndex + 1) {
      throw new Error("A newer leader has continued the move");
    }
    const run = this.#jobRecords?.runAfter(after, resultsEnd, this.#roundCount * JOB_RECORD_BYTES);
    this.#records.hasMore = false;
    if (run === undefined) return true;
    const { isThere, copiedTo } = await this.#sendRecords(move, run);
    if (isThere) return true;
    if (copiedTo === after) throw new Error("The target shard lacks the results of job records");
    const isStored = copiedTo === run.copiedTo;
    this.#records = { copiedTo, hasMore: isStored && run.hasMore };
    this.#onProgress();
    return isStored && !run.hasMore;
  }

  #sendRecords(
    { shard, revision }: PartitionMove,
    { firstOffset, storedBytes, records }: Pick<
      CommandOf<"arriveRecords">,
      "firstOffset" | "storedBytes" | "records"
    >,
  ): Promise<ArrivalProgress> {
    const command = encodeCommand({
      kind: "arriveRecords",
      partitionId: this.partitionId,
      revision,
      after: this.#records.copiedTo,
      firstOffset,
      resultsEnd: this.#results.copiedTo,
      storedBytes,
      records,
    });
    return this.#client.arrive(shard, command);
  }

  async #copyResults({ shard, revision }: PartitionMove): Promise<boolean> {
    const after = this.#results.copiedTo;
    const results = this.#partition?.results?.storedResults(after) ?? [];
    const target = { partitionId: this.partitionId, revision, after };
    const packed = packResults(this.#shard, results, target);
    if (packed === undefined) return true;
    const { isThere, copiedTo } = await this.#client.arrive(shard, packed.command);
    if (isThere) return true;
    this.#results = { copiedTo, bytes: this.#results.bytes + packed.command.length };
    this.#onProgress();
    return packed.isAll && copiedTo === packed.end;
  }

  async #copyMessages({ shard, revision }: PartitionMove): Promise<boolean> {
    const after = this.#copiedTo;
    // The progress of an earlier leader is unknown, so probe with a single message.
    const countMax = after === 0 ? 1 : this.#roundCount;
    const places = this.#partition!.needed(after, countMax);
    const target = { partitionId: this.partitionId, revision, after };
    const { commands, count, end } = packMessages(this.#shard, places, target);
    // The commands are pipelined. If one is lost, the new shard accepts none after it.
    const responses = await Promise.all(commands.map((one) => this.#client.arrive(shard, one)));
    const last = responses.at(-1);
    if (last === undefined || last.isThere) return true;
    this.#copiedTo = last.copiedTo;
    this.#onProgress();
    return count === places.length && count < countMax && last.copiedTo === end;
  }

  /** The partition must be closed, so that every leader sends the same checkpoints. */
  async #copyCheckpoints(): Promise<void> {
    const { partitionId, shard, revision } = this.#move;
    const checkpoints = this.#partition!.checkpoints?.values() ?? [];
    for (const round of packCheckpoints(this.#shard, checkpoints, { partitionId, revision })) {
      await Promise.all(round.map((one) => this.#client.arrive(shard, one)));
      // The entries of a partition that was deleted meanwhile may be gone.
      if (this.#move.revision !== revision) throw new Error("The partition has moved");
    }
  }

  /** Checks that the new shard accepts the partition, by sending an empty command. */
  async #probeTarget(): Promise<void> {
    const { shard, revision } = this.#move;
    const head = { partitionId: this.partitionId, revision, from: this.#shard.id, after: 0 };
    const emptyCommand = encodeArriveState(
      { ...head, isLast: false, closedMs: 0, calendarAheadMs: 0 },
      [],
    );
    await this.#client.arrive(shard, emptyCommand);
  }

  /** Copies the remaining state of the closed partition. */
  async #copyState(): Promise<void> {
    for (let after = 0; after !== Infinity;) after = await this.#copyParts(after);
  }

  /**
   * Copies the partition's state as snapshot parts, skipping the first `from`. Returns where to
   * resume, or `Infinity` once the new shard owns the partition.
   */
  async #copyParts(from: number): Promise<number> {
    const { shard, revision } = this.#move;
    const departure = this.#shard.machine.departure(this.partitionId)!;
    const { closedMs, calendarAheadMs } = departure;
    const where = { partitionId: this.partitionId, revision, from: this.#shard.id };
    const head = { ...where, closedMs, calendarAheadMs };
    const parts = departure.uncopiedParts().drop(from);
    for (const { command, end } of packState(parts, head, from)) {
      const response = await this.#client.arrive(shard, command);
      if (response.isThere) return Infinity;
      // The new shard has a different number of parts, from an earlier leader's attempt. Resume
      // from there.
      if (response.parts !== end) return response.parts;
      // Throws if the partition was deleted meanwhile.
      this.#move;
    }
    throw new Error("The target shard did not complete the move after the last state part");
  }
}
