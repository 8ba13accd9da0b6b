/**
 * Transfers the messages in a shard's outbox to their target queues.
 *
 * For each target partition, the reconciler reads the next messages from the log and proposes them
 * in that partition's shard. Once they are stored there, it removes them from the outbox. Only one
 * batch per partition is in flight, so transfers arrive in ID order and the target can deduplicate
 * by the last ID. If the target queue has grown meanwhile, transfers follow their keys
 * (`key_routing.ts`).
 *
 * A missing dead-letter queue is created. Any other missing queue was deleted after the messages
 * were published, so they are dropped. Dead letters for a topic or an ordinary queue may be
 * diverted first (`routed_dead_letters.ts`). Those that cannot take their route go to `NAME.dead`,
 * unless an AMQP client has declared their queue.
 *
 * @module
 */

import {
  type CommandOf,
  deadLetterQueueOf,
  isReplyQueue,
  laneKey,
  type QueueInfo,
  queueSettings,
  SHARED_DEAD_LETTER_SETTINGS,
  type Transfer,
  type TransferLane,
  type TransferTarget,
} from "../../queue/mod.ts";
import {
  COMMAND_BOUNDS,
  decodeMessage,
  encodeTransfer,
  type MessageBounds,
  messageEnd,
  messageStart,
  parseRequestHeaders,
  PublishArena,
  PublishBatch,
} from "../../../lib/wire/mod.ts";
import { ROUTING_KEY_HEADER, topicNameOf } from "../../../format/topic.ts";
import { cycleQueuesOf } from "../../queue/routing/death_history.ts";
import { keepsUnroutable } from "../../../format/rules/dead_letter_route.ts";
import { needsAnyOf } from "../../../format/transfer.ts";
import { describeCorruptTransit } from "../../../lib/text/corruption_advice.ts";
import { ackedWhenFull } from "../cluster/internal_client.ts";
import { DelayedCopies } from "../common/delayed_routes.ts";
import type { LogFields } from "../common/logger.ts";
import { MessageReader, READ_SLICE_MS } from "../common/message_reader.ts";
import { LaneScheduler } from "./lane_scheduler.ts";
import { CostlyFailure, Reconciler } from "./reconciler.ts";
import { KeyRouting } from "./key_routing.ts";
import { TimeShare, TimeShares } from "../common/slices.ts";
import { sleep } from "../../../lib/runtime/waiting.ts";
import {
  type Diversion,
  diversionOf,
  mayBeDiverted,
  type RouteProblem,
} from "./routed_dead_letters.ts";
import { addTransferred, isReturn } from "./transferred_message.ts";
import { ANY_PUBLISHER } from "../../../format/users.ts";

interface PartitionLocation {
  readonly partitionId: number;
  readonly shard: number;
  /** The partition count of its queue. */
  readonly partitions: number;
  /** The id of its queue's partition 0. */
  readonly firstPartitionId: number;
  /** The most messages that it takes in one transfer. */
  readonly countMax: number;
}

/**
 * The most messages and bytes in one transfer. A transfer takes two commits, so with smaller ones a
 * single consumer that rejects its messages would fill the outbox.
 */
const BATCH_COUNT_MAX = 2_048;
const BATCH_BYTES_MAX = 1 << 20;

/**
 * A transfer is in memory several times, so a tenant starts no more to a shard beyond this size.
 */
const SENT_BYTES_MAX = 4 << 20;

/** The most log entries read for one transfer. Each may block the event loop for a disk read. */
const BATCH_READS_MAX = 256;

/**
 * A tenant's failed transfers of the first size or more are retried at the second, per millisecond.
 */
const LARGE_BYTES = 32 << 10;
const RETRY_BYTES_PER_MS = 16 << 10;

const BEHIND_MISROUTED =
  "Partitions were added to the queue; waiting for earlier messages to its older partitions";

/** Dead letters without a route are logged as a warning at most this often. */
const DROP_WARNING_MS = 10_000;

/**
 * A dead letter that does not go to its current target. `replyQueue` is set for a dropped request.
 */
type Diverted = Diversion & {
  readonly transfer: Transfer;
  readonly replyQueue: string | undefined;
};

/** How long a purge waits for a transfer in flight, and how often it checks. */
const SUSPEND_WAIT_MS = 1_000;
const SUSPEND_POLL_MS = 5;

/**
 * A queue that is full for this long is stalled. Even with a retry delay and a measurement added,
 * an eviction then precedes a publisher's default timeout of 30 seconds.
 */
const STALLED_MS = 20_000;

/** An unbroken series of transfers that a queue rejected because it was full. */
interface Stall {
  durationMs: number;
  lastAtMs: number;
  /** By lane: how many messages its partition had acked at the last rejection. */
  readonly acked: WeakMap<TransferLane, number>;
  /** The lanes that were rejected after the duration had reached `STALLED_MS`. */
  readonly confirmed: WeakSet<TransferLane>;
}

/** The maximum number of queues in the lookup cache. */
const QUEUES_MAX = 1_000;

/** A task is a target partition with pending transfers. */
export class OutboxReconciler extends Reconciler<TransferTarget> {
  protected override readonly failureMessage = "Failed to transfer messages to a queue; retrying";
  protected override readonly retries = { msMin: 50, msMax: 2_000, factor: 2 };
  readonly #queues = new Map<string, QueueInfo>();
  readonly #routing = new KeyRouting(this.shard, this.host.clock);
  readonly #delayedCopies = new DelayedCopies(() => this.shard.machine.catalog);
  /**
   * The size of the next transfer, for lanes whose target lacked capacity. An emptied lane starts
   * afresh.
   */
  readonly #countsMax = new WeakMap<TransferLane, number>();

  /** By queue, while it has lanes. */
  readonly #stalls = new Map<string, Stall>();

  /** By tenant: when its last large retry is due. */
  readonly #retriesUntilMs = new Map<number | undefined, number>();

  /** By tenant. */
  readonly #timeShares = new TimeShares<number>(this.host.clock);

  readonly #inFlight = new Set<TransferTarget>();
  /** The large ones among those transfers. */
  readonly #sent = new Map<TransferTarget, { readonly shard: number; readonly bytes: number }>();
  #nextEnd: PromiseWithResolvers<void> | undefined;
  readonly #suspensions = new Set<{ readonly queue: string; readonly promise: Promise<void> }>();

  readonly #scheduler = new LaneScheduler((target) => this.#localPlace(target)?.shard ?? -1);
  /** The lanes that were opened since the last check. */
  #newLanes: TransferTarget[] = [];

  override setLeading(leading: boolean): void {
    const { outbox } = this.shard.machine;
    // A leader installs no snapshot, so it keeps this outbox for its whole term.
    outbox.watch(leading ? (target) => this.#newLanes.push(target) : undefined);
    this.#newLanes = leading ? Array.from(outbox.lanes, ({ target }) => target) : [];
    this.#stalls.clear();
    super.setLeading(leading);
  }

  #dropWarnedAtMs = -Infinity;

  /** Why transfers to a partition are failing; `undefined` if no attempt has failed. */
  failureTo(target: TransferTarget): string | undefined {
    return this.lastFailure(this.keyOf(target));
  }

  /** How long transfers to a partition have been failing. */
  failingMs(target: TransferTarget): number {
    return this.failedForMs(this.keyOf(target));
  }

  /**
   * Whether a queue has rejected every transfer as full for `STALLED_MS`, and each of its lanes
   * once more after that. A retry delay thus cannot hide that a partition has capacity.
   */
  isStalled(queue: string): boolean {
    const confirmed = this.#stalls.get(queue)?.confirmed;
    const lanes = this.shard.machine.outbox.lanesTo(queue);
    return confirmed !== undefined && lanes.every((lane) => confirmed.has(lane));
  }

  /**
   * Extends a queue's stall if the transfer failed because the queue is full. Any other failure
   * ends the stall. So does an ack in the queue, because a tenant at its quota can stay full while
   * its workers make progress.
   */
  #noteFailure(lane: TransferLane, error: unknown): void {
    const { queue } = lane.target;
    const acked = ackedWhenFull(error);
    const ackedBefore = this.#stalls.get(queue)?.acked.get(lane) ?? acked;
    if (acked === undefined || acked !== ackedBefore) return void this.#stalls.delete(queue);
    const nowMs = this.host.clock.monotonic();
    const stall = this.#stalls.get(queue) ??
      { durationMs: 0, lastAtMs: nowMs, acked: new WeakMap(), confirmed: new WeakSet() };
    // Count at most the longest retry delay, because the queue may have had capacity in a longer
    // gap.
    stall.durationMs += Math.min(nowMs - stall.lastAtMs, this.retries.msMax);
    stall.lastAtMs = nowMs;
    stall.acked.set(lane, acked);
    if (stall.durationMs >= STALLED_MS) stall.confirmed.add(lane);
    this.#stalls.set(queue, stall);
  }

  /**
   * Stops the transfers to a queue until the returned function is called. It waits briefly for
   * those in flight, which would otherwise arrive after a purge has removed them.
   */
  async suspend(queue: string): Promise<() => void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const suspension = { queue, promise };
    this.#suspensions.add(suspension);
    for (let waitedMs = 0; waitedMs < SUSPEND_WAIT_MS; waitedMs += SUSPEND_POLL_MS) {
      if (!this.#inFlight.values().some((target) => target.queue === queue)) break;
      await sleep(this.host.clock, SUSPEND_POLL_MS);
    }
    return () => {
      this.#suspensions.delete(suspension);
      resolve();
    };
  }

  protected override tasks(): Iterable<TransferTarget> {
    if (this.#newLanes.length > 0) {
      for (const target of this.#newLanes.splice(0)) {
        this.#scheduler.add(target, this.host.memory.tenants.of(target.queue));
      }
    }
    return this.#scheduler.take();
  }

  protected override ended(target: TransferTarget): boolean {
    this.#scheduler.remove(target);
    const isPending = this.leading && this.shard.machine.outbox.lane(target) !== undefined;
    if (isPending) this.#newLanes.push(target);
    else this.#stalls.delete(target.queue);
    return isPending;
  }

  protected override keyOf(target: TransferTarget): string {
    return laneKey(target);
  }

  protected override fieldsOf(target: TransferTarget): LogFields {
    const messages = this.shard.machine.outbox.lane(target)?.transfers.size ?? 0;
    return { queue: target.queue, messages };
  }

  protected override execute(target: TransferTarget, term: AbortSignal): Promise<void> {
    // A suspended lane gives up its turn, because other queues need its slot.
    return this.#suspensionOf(target) ?? this.#scheduler.run(target, async () => {
      this.#inFlight.add(target);
      try {
        await this.#moveBatch(target, term);
      } finally {
        this.#inFlight.delete(target);
        if (this.#sent.delete(target)) {
          this.#nextEnd?.resolve();
          this.#nextEnd = undefined;
        }
      }
    });
  }

  #suspensionOf(target: TransferTarget): Promise<void> | undefined {
    return this.#suspensions.values().find(({ queue }) => queue === target.queue)?.promise;
  }

  /** A loop of dead letters needs no request, so nothing else would pace it. */
  #timeShareOf({ queue }: TransferTarget): TimeShare | undefined {
    const tenant = this.host.memory.tenants.of(queue);
    return tenant === undefined ? undefined : this.#timeShares.of(tenant);
  }

  #pauseBefore(target: TransferTarget, place: PartitionLocation): Promise<void> | undefined {
    const { tenants } = this.host.memory;
    let sum = 0;
    for (const [{ queue }, { shard, bytes }] of this.#sent) {
      if (shard === place.shard && tenants.of(queue) === tenants.of(target.queue)) sum += bytes;
    }
    if (sum < SENT_BYTES_MAX) return this.#timeShareOf(target)?.pause();
    return (this.#nextEnd ??= Promise.withResolvers()).promise;
  }

  async #moveBatch(target: TransferTarget, term: AbortSignal): Promise<void> {
    const { client, log } = this.host;
    // The lane may have been emptied while it waited for its turn.
    if (this.shard.machine.outbox.lane(target) === undefined) return;
    // A stale cache entry may have caused the last failure.
    if (this.failureTo(target) !== undefined) this.#queues.delete(target.queue);
    const { newestId: knownId } = this.shard.machine.outbox;
    const place = this.#localPlace(target) ?? await this.#locate(target);
    for (let pause; place && (pause = this.#pauseBefore(target, place));) {
      await pause;
      if (term.aborted || this.#suspensionOf(target) !== undefined) return;
    }
    const lane = this.shard.machine.outbox.lane(target);
    if (term.aborted || lane === undefined) return;
    const { transfers } = lane;
    // Without a target, later transfers may be for a queue that was created after the lookup.
    const first = place === undefined
      ? transfers.values().take(BATCH_COUNT_MAX).filter(({ id }) => id <= knownId).toArray()
      : transfers.values().take(Math.min(this.#countMaxFor(lane), place.countMax)).toArray();
    const found = this.#findDiverted(first, place !== undefined);
    if (found.length > 0) {
      const diverted = await this.#withFallbacks(found);
      if (diverted.length > 0) return await this.#divert(target, diverted);
      // The lane may have changed during the lookup.
      if (term.aborted || !first.every(({ id }) => transfers.has(id))) return;
    }
    if (place === undefined) {
      const ids = first.map(({ id }) => id);
      if (ids.length === 0) return;
      // For a reply queue this is routine: no client is waiting for these replies.
      log[isReplyQueue(target.queue) ? "debug" : "info"](
        "Dropping messages for a deleted queue",
        {
          shard: this.shard.id,
          queue: target.queue,
          messages: ids.length,
        },
      );
      return client.submit(this.shard.id, { kind: "transferDone", ids });
    }
    const lastId = this.#routing.sendableTo(target, place.partitions, first.at(-1)!.id);
    if (lastId === undefined) return await sleep(this.host.clock, 0, term);
    const batch = first.filter(({ id }) => id <= lastId);
    if (batch.length === 0) throw new Error(BEHIND_MISROUTED);
    const { newestId } = this.shard.machine.outbox;
    const read = () => this.#read(batch, place);
    const { ids, replyQueues, command } = this.#timeShareOf(target)?.measure(read) ?? read();
    const { length } = command;
    // Count the transfer before the next wait, or every lane would pass the limit and read its own.
    if (length >= LARGE_BYTES) this.#sent.set(target, { shard: place.shard, bytes: length });
    const unmatched = await this.#findUnmatched(batch.slice(0, ids.length), command);
    if (unmatched.length > 0) return await this.#divert(target, unmatched);
    const { takenId, grownTo, capacity } = await client.transfer(place.shard, command).catch(
      (error) => {
        if (!term.aborted) this.#noteFailure(lane, error);
        return length < LARGE_BYTES
          ? Promise.reject(error)
          : this.#failSlowly(error, target, length);
      },
    );
    this.#stalls.delete(target.queue);
    if (grownTo !== undefined) return await this.#reroute(target, grownTo, newestId, term);
    if (takenId < ids[0]! || this.#countsMax.has(lane)) {
      const { smallTransferCountMax } = COMMAND_BOUNDS;
      const doubled = 2 * (this.#countsMax.get(lane) ?? Infinity);
      this.#countsMax.set(lane, capacity ?? Math.min(doubled, smallTransferCountMax));
    }
    const done = ids.filter((id) => id <= takenId && !replyQueues.has(id));
    if (done.length > 0) await client.submit(this.shard.id, { kind: "transferDone", ids: done });
    const replies = [...replyQueues].filter(([id]) => id <= takenId);
    await Promise.all(replies.map(([id, queue]) => {
      return client.submit(this.shard.id, { kind: "answerRequest", id, queue });
    }));
  }

  /** With only a backoff per lane, hundreds of blocked lanes would take all CPU time. */
  async #failSlowly(error: unknown, { queue }: TransferTarget, bytes: number): Promise<never> {
    const { clock, memory } = this.host;
    // A local refusal arrives within the same turn.
    await sleep(clock, 0);
    const [tenant, nowMs] = [memory.tenants.of(queue), clock.monotonic()];
    const dueMs = Math.max(nowMs, this.#retriesUntilMs.get(tenant) ?? 0) +
      bytes / RETRY_BYTES_PER_MS;
    this.#retriesUntilMs.set(tenant, dueMs);
    throw new CostlyFailure(error, Math.ceil(dueMs - nowMs));
  }

  /**
   * Finds the dead letters that must not go to their current target. Truncates `transfers` if it
   * cannot check them all.
   */
  #findDiverted(transfers: Transfer[], hasTarget: boolean): Diverted[] {
    const diverted: Diverted[] = [];
    const reader = this.#newReader();
    let bytes = 0;
    for (const [at, transfer] of transfers.entries()) {
      if (!mayBeDiverted(transfer)) continue;
      if (bytes >= BATCH_BYTES_MAX || bytes > 0 && reader.pauseBefore(transfer.entryIndex)) {
        transfers.length = at;
        break;
      }
      const data = this.#readMessage(reader, transfer, at === 0)?.data;
      if (data === undefined) {
        transfers.length = at;
        break;
      }
      const { start, end } = reader.bounds;
      bytes += end - start;
      const { headers } = decodeMessage(data, start, end);
      const diversion = diversionOf(transfer, headers, hasTarget);
      if (diversion === undefined) continue;
      const replyQueue = diversion.problem && parseRequestHeaders(headers)?.replyTo;
      diverted.push({ transfer, ...diversion, replyQueue });
    }
    return diverted;
  }

  /** Finds the dead letters in a transfer to a topic that no queue would get. */
  async #findUnmatched(transfers: readonly Transfer[], command: Uint8Array): Promise<Diverted[]> {
    const topic = topicNameOf(transfers[0]!.target.queue);
    if (topic === undefined) return [];
    const keeping = await this.#keepingQueues(transfers);
    const letters = transfers.flatMap((transfer, at) => {
      if (!transfer.death?.route || !keeping.has(transfer.death.queue)) return [];
      const { headers } = decodeMessage(
        command,
        messageStart(command, at),
        messageEnd(command, at),
      );
      return { transfer, headers, routingKey: headers[ROUTING_KEY_HEADER] ?? "" };
    });
    const messages = letters.map(({ headers, routingKey }) => ({ headers, routingKey }));
    const routes = await this.host.client.route(topic, messages);
    // The topic skips the subscribers that would close a cycle.
    return letters
      .filter(({ headers }, at) =>
        routes[at]!.every((one) => cycleQueuesOf(headers)?.includes(one))
      )
      .map(({ transfer }) => toOwnDeadLetterQueue(transfer, "no matching subscription"));
  }

  /** Sends dead letters to `NAME.dead` instead of dropping them, if their queue keeps them. */
  async #withFallbacks(diverted: readonly Diverted[]): Promise<Diverted[]> {
    const failed = diverted.filter(({ problem }) => problem).map(({ transfer }) => transfer);
    const keeping = await this.#keepingQueues(failed);
    return diverted.flatMap((one) => {
      const { transfer, transfer: { death, target }, problem } = one;
      if (problem === undefined || !death!.route || !keeping.has(death!.queue)) return one;
      const fallback = toOwnDeadLetterQueue(transfer, problem);
      return fallback.queue === target.queue ? [] : fallback;
    });
  }

  /** The queues of these routed dead letters that keep those without a route. */
  async #keepingQueues(transfers: readonly Transfer[]): Promise<ReadonlySet<string>> {
    const names = new Set(transfers.flatMap(({ death }) => death?.route ? death.queue : []));
    const queues = await Promise.all(names.values().map((one) => this.host.client.findQueue(one)));
    return new Set(queues.flatMap((one) => one && keepsUnroutable(one.settings) ? one.name : []));
  }

  async #divert(target: TransferTarget, diverted: readonly Diverted[]): Promise<void> {
    const { client, log } = this.host;
    const { id: shard } = this.shard;
    // A requester learns of the failure even if its dead letter is dropped.
    await Promise.all(diverted.map(({ transfer: { id }, replyQueue: queue }) => {
      return queue && client.submit(shard, { kind: "answerRequest", id, queue });
    }));
    const ids = diverted.map(({ transfer }) => transfer.id);
    const queues = diverted.map(({ queue = "" }) => queue);
    await client.submit(shard, { kind: "divertDeadLetters", ids, queues });
    const lane = this.shard.machine.outbox.lane(target);
    const pending = diverted.findIndex(({ transfer }) => lane?.transfers.has(transfer.id));
    const done = pending < 0 ? diverted : diverted.slice(0, pending);
    for (const [reason, letters] of Map.groupBy(done, ({ problem }) => problem)) {
      if (reason === undefined) continue;
      const { queue: movedTo } = letters[0]!;
      const nowMs = this.host.clock.now();
      const isDue = nowMs - this.#dropWarnedAtMs >= DROP_WARNING_MS;
      if (isDue) this.#dropWarnedAtMs = nowMs;
      log[isDue ? "warn" : "debug"](
        movedTo ? "Cannot route dead letters" : "Dropping dead letters",
        {
          shard,
          ...movedTo && { movedTo },
          reason,
          queue: letters[0]!.transfer.death!.queue,
          target: target.queue,
          messages: letters.length,
        },
      );
    }
    if (pending === 0) {
      throw new Error(`Too many dead letters are in transit to ${JSON.stringify(queues[0])}`);
    }
  }

  /**
   * The most messages for the next transfer. Retries are small, because a full target writes each
   * rejected transfer to its log.
   */
  #countMaxFor(lane: TransferLane): number {
    const isLarge = this.failureTo(lane.target) === undefined;
    return this.#countsMax.get(lane) ??
      (isLarge ? BATCH_COUNT_MAX : COMMAND_BOUNDS.smallTransferCountMax);
  }

  /**
   * Reroutes the transfers whose keys have moved from their target partition to newer ones. The
   * target has stored none of its pending transfers, and will never accept these, so rerouting
   * cannot duplicate them.
   *
   * @param newestId The last transfer ID to consider. Later ones may be for a recreated queue of
   *   the same name.
   */
  async #reroute(
    { queue, partition: from }: TransferTarget,
    partitions: number,
    newestId: number,
    term: AbortSignal,
  ): Promise<void> {
    const { client } = this.host;
    const lane = this.shard.machine.outbox.lane({ queue, partition: from });
    if (term.aborted || lane === undefined) return;
    const known = lane.transfers.values().take(BATCH_COUNT_MAX).filter(({ id }) => id <= newestId);
    const moves = Array.from(this.#routing.misrouted(known, partitions), async ([to, ids]) => {
      const place = await this.#locate({ queue, partition: to });
      if (place === undefined) throw new Error(`Queue ${JSON.stringify(queue)} was deleted`);
      const { takenId } = await client.transfer(place.shard, this.#probe(place));
      await client.submit(this.shard.id, {
        kind: "rerouteTransfers",
        queue,
        from,
        to,
        ids,
        takenId,
      });
    });
    // Wait for all reroutes, even if one fails, so that no new task starts on this lane meanwhile.
    // A partition without a leader does not hold up the others.
    const failure = (await Promise.allSettled(moves)).find((one) => one.status === "rejected");
    if (failure !== undefined) throw failure.reason;
  }

  /**
   * Builds a no-op transfer, whose response has the last ID that the partition has stored. ID 0
   * always counts as a duplicate.
   */
  #probe({ partitionId }: PartitionLocation): Uint8Array {
    const messages = new PublishBatch(new PublishArena());
    messages.add("");
    const head = { partitionId, sourceShard: this.shard.id, firstId: 0, lastId: 0 };
    return encodeTransfer(head, messages);
  }

  /**
   * Reads the first of `transfers` from the log, and encodes them as one command. The batch ends at
   * a limit, before a corrupt entry, or where `isReturn()` changes.
   */
  #read(
    transfers: readonly Transfer[],
    { partitionId, firstPartitionId }: PartitionLocation,
  ): { ids: number[]; replyQueues: Map<number, string>; command: Uint8Array } {
    const messages = new PublishBatch(new PublishArena());
    const reader = this.#newReader();
    const ids: number[] = [];
    /** By transfer ID: the reply queue of each dead-lettered request. */
    const replyQueues = new Map<number, string>();
    let [reads, lastIndex] = [0, 0];
    const areReturns = isReturn(transfers[0]!);
    for (const transfer of transfers) {
      const { id, entryIndex } = transfer;
      if (messages.bytes >= BATCH_BYTES_MAX || isReturn(transfer) !== areReturns) break;
      if (entryIndex !== lastIndex && ++reads > BATCH_READS_MAX) break;
      if (ids.length > 0 && reader.pauseBefore(entryIndex)) break;
      lastIndex = entryIndex;
      const read = this.#readMessage(reader, transfer, ids.length === 0);
      if (read === undefined) break;
      const { data, checkpoint } = read;
      addTransferred(
        messages,
        this.shard,
        transfer,
        data,
        reader.bounds,
        firstPartitionId,
        this.#delayedCopies,
        checkpoint,
      );
      ids.push(id);
      const replyQueue = replyQueueFor(transfer, data, reader.bounds);
      if (replyQueue !== undefined) replyQueues.set(id, replyQueue);
    }
    const head = {
      partitionId,
      sourceShard: this.shard.id,
      firstId: ids[0]!,
      lastId: ids.at(-1)!,
      comesBack: areReturns,
      publishers: ids.map((_, at) => transfers[at]!.publisher ?? ANY_PUBLISHER),
    };
    return { ids, replyQueues, command: encodeTransfer(head, messages) };
  }

  /** A reader for one batch, which ends when the reader has used up its time on the disk. */
  #newReader(): MessageReader {
    return new MessageReader(this.shard.store, new TimeShare(this.host.clock, READ_SLICE_MS));
  }

  /** Returns `undefined` for a corrupt entry, so that the transfers before it can still be sent. */
  #readMessage(
    reader: MessageReader,
    transfer: Transfer,
    isFirst: boolean,
  ): { data: Uint8Array; checkpoint: Uint8Array | undefined } | undefined {
    const { entryIndex, position, target, death } = transfer;
    try {
      const index = death?.checkpointIndex;
      const checkpoint = index === undefined ? undefined : reader.checkpoint(index);
      return { data: reader.read(entryIndex, position), checkpoint };
    } catch (error) {
      if (!isFirst && this.shard.reportDamage(error)) return undefined;
      this.shard.failOnCorruption(error);
      if (!needsAnyOf(transfer, this.shard.repair.lostIndexes)) throw error;
      throw new Error(describeCorruptTransit(target.queue), { cause: error });
    }
  }

  /**
   * Locates the target of a topic's copies in this shard's own catalog. Subscribers outnumber the
   * lookup cache, and a cached entry may be that of a replaced queue.
   */
  #localPlace(target: TransferTarget): PartitionLocation | undefined {
    const { catalog, outbox } = this.shard.machine;
    if (outbox.lane(target)?.transfers.values().next().value?.topic === undefined) return undefined;
    const queue = catalog?.find(target.queue);
    return queue?.state === "ready" ? locationIn(queue, target.partition) : undefined;
  }

  /** Locates a partition; `undefined` if it no longer exists. */
  async #locate(target: TransferTarget): Promise<PartitionLocation | undefined> {
    const { queue: name, partition } = target;
    const known = locationIn(this.#queues.get(name), partition);
    if (known !== undefined) return known;
    // The queue may have been created or grown since the last lookup.
    const queue = await this.#find(target);
    if (queue === undefined) return undefined;
    if (this.#queues.size >= QUEUES_MAX) this.#queues.clear();
    this.#queues.set(name, queue);
    return locationIn(queue, partition);
  }

  /** Looks up a queue, and creates it if it is missing and is the target of dead letters. */
  async #find(target: TransferTarget): Promise<QueueInfo | undefined> {
    const { queue } = target;
    const { client, shardCount } = this.host;
    const found = await client.findQueue(queue);
    if (found !== undefined) return found;
    // Check only the transfers that would be dropped now.
    const transfers = this.shard.machine.outbox.lane(target)?.transfers.values()
      .take(BATCH_COUNT_MAX).toArray() ?? [];
    const [keeping] = await this.#keepingQueues(
      transfers.filter(({ death }) => death && deadLetterQueueOf(death.queue) === queue),
    );
    const diedIn = keeping ?? transfers.find(({ death }) => death && !death.route)?.death!.queue;
    // A dead-lettered request goes to its reply queue. If that is gone, no client is waiting.
    if (diedIn === undefined || isReplyQueue(queue)) return undefined;
    const creation = deadLetterQueueCreation(queue, diedIn, shardCount());
    await client.submit(0, creation).catch((error) => this.#failSlowly(error, target, LARGE_BYTES));
    const newQueue = await client.findQueue(queue);
    if (newQueue === undefined) {
      throw new Error(`Queue ${JSON.stringify(queue)} was deleted right after it was created`);
    }
    return newQueue;
  }
}

function toOwnDeadLetterQueue(transfer: Transfer, problem: RouteProblem): Diverted {
  const queue = deadLetterQueueOf(transfer.death!.queue);
  return { transfer, queue, problem, replyQueue: undefined };
}

function locationIn(
  queue: QueueInfo | undefined,
  partition: number,
): PartitionLocation | undefined {
  const found = queue?.partitions.find(({ number }) => number === partition);
  if (found === undefined) return undefined;
  const { length: partitions, 0: first } = queue!.partitions;
  const countMax = queue!.topic ? COMMAND_BOUNDS.topicBatchCountMax : BATCH_COUNT_MAX;
  const { id: partitionId, shard } = found;
  return { partitionId, shard, partitions, firstPartitionId: first!.id, countMax };
}

/** The settings of an automatically created dead-letter queue: no delivery limit. */
const DEAD_LETTER_SETTINGS = queueSettings({ maxDeliveries: 0 });

/** The command that creates the missing dead-letter queue `name` of the queue `diedIn`. */
export function deadLetterQueueCreation(
  name: string,
  diedIn: string,
  shardCount: number,
): CommandOf<"createQueue"> {
  const isOwn = deadLetterQueueOf(diedIn) === name;
  const settings = isOwn ? DEAD_LETTER_SETTINGS : SHARED_DEAD_LETTER_SETTINGS;
  return { kind: "createQueue", name, settings, shardCount, acceptExisting: true };
}

/**
 * The reply queue of a dead-lettered request. The dead letter is sent there after it has been
 * stored in the dead-letter queue, so the requester is notified exactly once, and can already find
 * it in that queue.
 *
 * @param data The entry that has the message.
 * @returns `undefined` if the message is not a request, or is on its way to a reply queue already.
 */
function replyQueueFor(
  { target, death }: Transfer,
  data: Uint8Array,
  { start, end }: MessageBounds,
): string | undefined {
  if (death === undefined || isReplyQueue(target.queue)) return undefined;
  return parseRequestHeaders(decodeMessage(data, start, end).headers)?.replyTo;
}
