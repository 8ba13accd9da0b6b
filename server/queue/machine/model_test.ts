/**
 * Compares the machine with the reference model. Both get the same random commands, and after each
 * must have the same response, effects and query results.
 *
 * `random_steps.ts` generates the steps, and `step_commands.ts` turns them into commands.
 *
 * `FLOWMQ_MODEL_RUNS` sets the number of sequences. A failure prints the shortest one found, and
 * the seed that reproduces it.
 */

import { batchIdOfTicket } from "../../../format/job_batch.ts";
import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import type { Command, CommandMeta } from "../../../format/commands.ts";
import type { Effects } from "../messages/effects.ts";
import { FEATURE_LEVEL, hasFeature } from "../../../format/feature_level.ts";
import { HistoryEventKind } from "../features/history_events.ts";
import { LiveEntries } from "../partition/live_entries.ts";
import { searchSize } from "../../../tests/search_size.ts";
import { checkCharges } from "../_model/test_shard.ts";
import { ShardMachine } from "./machine.ts";
import type { MachineCapture } from "./machine_capture.ts";
import type { MessagePage, MessageView } from "../../../format/views/message_view.ts";
import { taskCommand } from "../catalog/partition_task.ts";
import type { Reply } from "../../../format/replies.ts";
import { type QueueSettings, queueSettings } from "../../../format/settings.ts";
import { hashAll } from "./state_hash.ts";
import { movePartition, type Port } from "../_model/partition_mover.ts";
import {
  blockingSettings,
  endBlockStep,
  keyRunStep,
  orderedSettings,
} from "../_model/key_run_steps.ts";
import { isLive, isParked } from "../_model/message_model.ts";
import { Model } from "../_model/model.ts";
import type { ModelReply } from "../_model/model_reply.ts";
import type { ModelEffects } from "../_model/model_shard.ts";
import type { PartitionModel } from "../_model/partition_model.ts";
import { settings } from "../_model/random_settings.ts";
import { hashKey } from "../structures/key_hash.ts";
import { columnsOf } from "../messages/dedup_windows.ts";
import { step } from "../_model/random_steps.ts";
import { setUp } from "../_model/set_up.ts";
import { redriveStep } from "../_model/redrive_steps.ts";
import { replySetUp, replyStep } from "../_model/reply_steps.ts";
import { scheduleStep } from "../_model/schedule_steps.ts";
import { commandOf, REPLY_QUEUE, type Step } from "../_model/step_commands.ts";
import { viewsOf } from "../_model/view_model.ts";
import type { Transfer } from "../../../format/transfer.ts";
import { jobBatchStep } from "../_model/job_batch_steps.ts";
import { topicSetUp, topicStep } from "../_model/topic_steps.ts";
import { checkpointBefore, cooldownStep, withJobs } from "../_model/job_steps.ts";

const anyStep = fc.oneof(
  { weight: 15, arbitrary: step },
  { weight: 1, arbitrary: scheduleStep },
  { weight: 1, arbitrary: redriveStep },
  { weight: 1, arbitrary: cooldownStep },
);

const RUNS = Number(Deno.env.get("FLOWMQ_MODEL_RUNS") ?? searchSize(500, 125));
/** The timeout only has to end a hang, so it grows with the search. */
const TIMEOUT_MS = 20 * 60_000 + RUNS * 1_000;
const SHRINK_MS = 120_000;
const LIMITS = {
  windowBatches: 3,
  windowBatchesKept: 1,
  windowRecentEntries: 16,
  windowRecentMs: 400,
  producerRetentionMs: 1_500,
  namedProducerRetentionMs: 2_500,
  dueAtOnce: 4,
  outboxTransfers: 6,
  outboxDeadLetters: 2,
  outboxQueueBytes: 20,
  topicCopies: 12,
  historyBytes: 4_000,
};
const OPTIONS = { shard: 0, limits: LIMITS };

/** A machine and a model side by side. */
class Pair {
  machine = new ShardMachine(OPTIONS);
  readonly model = new Model(LIMITS);
  readonly log: { meta: CommandMeta; command: Command }[] = [];
  readonly captures: { capture: MachineCapture; stateHash: string }[] = [];
  #index = 0;
  #clockMs = 1_000;

  take(step: Step): void {
    if (step.kind === "failover") return this.#failover();
    if (step.kind === "capture") return this.#capture();
    if (step.kind === "reconciler") return this.#reconcile(step.pickItem);
    if (step.kind === "move") return this.#move(step.pickPartition);
    if (step.kind === "passToDeadline") {
      const deadlineMs = this.model.nextDeadlineMs();
      if (deadlineMs !== undefined) this.#clockMs = deadlineMs - step.lessMs;
      return this.apply({ kind: "tick" });
    }
    this.#clockMs += step.passMs;
    if (this.#mayDeleteSender) this.apply({ kind: "tick" });
    const command = commandOf(step, this.model, this.#index);
    const queueOf = (id: number) => this.machine.identity(id)?.queueName;
    if (command === undefined) return;
    const checkpoint = checkpointBefore(command, this.#index);
    if (checkpoint !== undefined) this.apply(checkpoint);
    this.apply(withJobs(command, this.#index, queueOf));
  }

  apply(command: Command): void {
    if (this.#isLateNewcomer(command) || this.#revivesFreedKey(command)) return;
    const index = ++this.#index;
    const meta = { index, term: termAt(index), timestampMs: this.#clockMs };
    this.log.push({ meta, command });
    const expected = this.model.apply(meta, command);
    const reply = plainReply(this.machine.apply(meta, command));
    assertSame(reply, expected, "reply");
    assertSame(plainEffects(this.machine.effects), this.model.effects, "effects");
    this.machine.checkInvariants();
    checkCharges(this.machine);
    this.#compareAnswers();
    this.#clockMs = Math.max(this.#clockMs, this.model.nowMs - 50);
  }

  /**
   * Whether a command would mark a partition that already has messages as newly added. That cannot
   * happen in a cluster, where a new partition starts empty.
   */
  #isLateNewcomer(command: Command): boolean {
    if (command.kind !== "createPartition" && command.kind !== "updatePartition") return false;
    const partition = this.model.partitions.find(({ id }) => id === command.partitionId);
    if (partition === undefined || partition.isHolding || command.growingFrom === undefined) {
      return false;
    }
    return partition.messages.length > 0 && partition.number >= command.growingFrom;
  }

  /**
   * Whether a retroactive TTL could revive a message whose expiry has freed its deduplication key.
   * The message gets the key back only if no later key replaced or swept it, and the model has no
   * sweep. `deduplicator_test.ts` covers these outcomes.
   */
  #revivesFreedKey(command: Command): boolean {
    if (command.kind !== "updatePartition" || !command.settings.retroactiveTtl) return false;
    const partition = this.model.partitions.find(({ id }) => id === command.partitionId);
    if (partition === undefined || partition.settings.ttlMs === 0) return false;
    const addedMs = (command.settings.ttlMs || Infinity) - partition.settings.ttlMs;
    return partition.messages.some((one) =>
      isLive(one) && one.isUniqueUntilDelivery && one.deliveryCount === 0 &&
      one.expiresAtMs <= this.model.nowMs && one.expiresAtMs + addedMs > this.model.nowMs
    );
  }

  /**
   * Below `finalDeletions`, a partition goes on sending if the command that frees the outbox also
   * deletes it. Old logs must replay that way, but no snapshot has it, so it cannot be modeled.
   */
  get #mayDeleteSender(): boolean {
    const { level, outbox, partitions } = this.model;
    return !hasFeature(level, "finalDeletions") && outbox.transfers.length > 0 &&
      partitions.some(({ settings }) => settings.autoDelete) &&
      (this.model.nextDeadlineMs() ?? Infinity) <= this.#clockMs;
  }

  #compareAnswers(): void {
    const { machine, model } = this;
    assertSame(machine.nextDeadlineMs(), model.nextDeadlineMs(), "nextDeadlineMs");
    const ids = [...machine.partitions().map(({ identity }) => identity.id)];
    assertSame(ids, model.partitions.map(({ id }) => id), "partitions");
    assertSame(
      machine.sessions(),
      model.sessions.all.map((s) => model.sessions.info(s)),
      "sessions",
    );
    for (const partition of model.partitions) {
      assertSame(machine.partition(partition.id)?.stats(), partition.stats(), "stats");
      this.#compareHistory(partition);
      this.#compareViews(partition);
      this.#compareJobs(partition);
      this.#compareJobBatches(partition);
      const checkpoints = machine.partition(partition.id)!.checkpoints;
      assertSame(
        partition.messages.map(({ offset }) => checkpoints?.get(offset)?.entryIndex),
        partition.messages.map((one) => isLive(one) ? one.checkpoint?.entryIndex : undefined),
        "checkpoints",
      );
      for (const consumer of partition.consumers.all) {
        const { sessionId, consumerId, partitionId } = consumer;
        const leases = machine.partition(partitionId)!.leases(sessionId, consumerId);
        assertSame(leases, partition.consumers.leases(consumer), "leases");
      }
    }
    assertSame([...machine.retired.keys()], [...model.retired], "retired partitions");
    assertSame(transfersOf(machine), model.outbox.transfers, "the outbox");
    const lowest = model.lowestLiveEntryIndex();
    assertSame(machine.lowestLiveEntryIndex(), lowest, "lowestLiveEntryIndex");
    const live = new Set<number>();
    const entries = new LiveEntries((index) => live.add(index));
    for (const part of machine.capture().parts()) entries.take(part);
    while (entries.step());
    assertSame([...live].sort((a, b) => a - b), model.liveEntries(), "live entries");
    assertSame(machine.access.list(), model.access.users, "users");
    const queues = model.catalog.queues.map(({ info }) => info);
    assertSame(machine.catalog?.list(), queues.sort((a, b) => a.name < b.name ? -1 : 1), "queues");
    for (const { info: { name }, declared = [] } of model.catalog.queues) {
      assertSame(machine.catalog?.declaredFor(name), declared, "declarations");
    }
    const schedules = model.partitions.flatMap(({ id }) => model.schedules.of(id));
    const found = model.partitions.flatMap(({ id }) => machine.schedules.list(id));
    assertSame(found, schedules, "schedules");
    assertSame(machine.schedules.firstDueMs, model.schedules.nextMs(), "nextScheduleMs");
    const redrives = model.partitions.flatMap(({ id }) => model.redrives.of(id));
    const known = model.partitions.flatMap(({ id }) => machine.redrives.list(id));
    assertSame(known, redrives, "redrives");
    const byId = (a: { partitionId: number }, b: { partitionId: number }) =>
      a.partitionId - b.partitionId;
    assertSame(machine.drained().sort(byId), model.drained().sort(byId), "drained");
    assertSame(machine.catalog?.tasks(), model.catalog.tasks(), "tasks");
  }

  #compareJobBatches({ id, jobBatches: model }: PartitionModel): void {
    const index = this.machine.jobBatches;
    const batches = Array.from(index.batchesOf(id).values(), (batch) => batch.info());
    assertSame(batches, model.batches.map((batch) => model.infoOf(batch)), "job batches");
    assertSame(
      index.sourcesOf(id).map((one) => [one.ticket, one.canceledAtMs ?? one.counts.encode()]),
      model.sources.map((one) => [one.ticket, one.canceledAtMs ?? model.countsOf(one)]),
      "the counts of batch members",
    );
    for (const { message: { offset }, places } of model.batches) {
      const found = index.placesOf(id, offset)?.map(({ source }) => source);
      assertSame(found, places && [...places], "the places of batch members");
    }
    const sources = [
      ...model.sources.filter((one) => one.canceledAtMs === undefined),
      ...model.finishedLists,
    ];
    for (const { ticket, source, listed } of sources.filter((one) => one.listed !== undefined)) {
      const from = this.#index % 5;
      const found = index.membersOf(id, batchIdOfTicket(ticket), source, from)?.toArray();
      assertSame(found, listed!.filter((offset) => offset >= from), "the list of batch members");
    }
  }

  /** Compares a page from some offset, or a full paged scan: in each state, or for a key. */
  #compareViews(partition: PartitionModel): void {
    const { machine, model: { nowMs } } = this;
    const state = ([undefined, "ready", "leased", "delayed"] as const)[this.#index % 4];
    const key = partition.messages[this.#index % (2 * partition.messages.length)]?.key;
    const wanted = { ...(state && { state }), ...(key === undefined ? {} : { key }) };
    const views = viewsOf(partition, wanted, nowMs);
    const view = machine.partition(partition.id)!;
    const found: MessageView[] = [];
    const page = { ...wanted, messagesMax: 1 + this.#index % 3, offsetsMax: 7 };
    for (let next: number | undefined = 0; next !== undefined;) {
      const seen: MessagePage = machine.partition(partition.id)!.scan({
        ...page,
        fromOffset: next,
      });
      found.push(...seen.messages);
      for (const { offset, state } of seen.messages) {
        assertSame(view.stateOf(offset), state, "state");
      }
      next = seen.nextOffset;
    }
    assertSame(found, views, "the scanned messages");
  }

  /** Compares the history statistics, and the events of a different message each time. */
  #compareHistory({ id, history, messages }: PartitionModel): void {
    const { machine, model: { nowMs, clientNames } } = this;
    const report = history.report(nowMs, clientNames);
    assertSame(machine.partition(id)?.history, report, "the history report");
    const offset = this.#index % (messages.length + 1);
    const found = machine.partition(id)?.historyOf(offset)?.happenings;
    const expected = report && history.of(offset).map((event) => {
      const { kind, atMs, index, sessionId, consumerId, deliveryCount, detail } = event;
      const what = Object.entries(HistoryEventKind).find(([, one]) => one === kind)![0];
      const clientName = clientNames.get(sessionId);
      return {
        what,
        atMs,
        index,
        sessionId: sessionId || undefined,
        clientName,
        consumerId: consumerId || undefined,
        deliveryCount: deliveryCount || undefined,
        detail,
      };
    });
    assertSame(found, expected, "the events of a message");
  }

  /**
   * Performs one of the catalog's pending tasks, as the reconciler would, but always in this shard.
   */
  #compareJobs({ id, number, jobs, messages }: PartitionModel): void {
    const view = this.machine.partition(id)!;
    // A sample of the offsets, which is different after each command.
    for (let offset = this.#index % 4; offset <= messages.length; offset += 4) {
      const home = offset < 5 && this.#index % 3 === 0 ? 1 - Math.min(1, number) : number;
      const { storedResult, ...job } = view.job(offset, home);
      const stored = storedResult && { storedResult: { ...storedResult, position: 0 } };
      assertSame({ ...job, ...stored }, jobs.find(offset, home), "a job");
      const record = view.results?.recordOf(offset);
      if (record === undefined) continue;
      const { key, batchId, publishedMs, startedMs } = record;
      assertSame({ key, batchId, publishedMs, startedMs }, jobs.factsOf(offset), "a job's facts");
    }
  }

  #reconcile(pickItem: number): void {
    const items = this.model.catalog.tasks();
    const item = items[pickItem % items.length];
    if (item === undefined) return;
    // This shard already hosts the partition, so skip the cancellation for the target.
    if (item.action !== "cancel") this.apply(taskCommand(item));
    const { partitionId, action, revision, movingTo, shard } = item;
    const where = movingTo === undefined ? {} : { shard };
    this.apply({ kind: "partitionDone", partitionId, action, revision, ...where });
  }

  /** Moves a partition to another shard and back, without advancing time. */
  #move(pickPartition: number): void {
    const { model } = this;
    for (let i = 0; i === 0 || i < 30 && this.#isBehind; i++) this.apply({ kind: "tick" });
    const partition = model.partitions[pickPartition % model.partitions.length];
    if (partition === undefined || model.level === 0 || this.#isBehind) return;
    // The move releases a reserved poison candidate. If its TTL has passed, it would expire in the
    // other shard, which the model does not track.
    if (partition.messages.some((one) => one.isPending && one.expiresAtMs <= model.nowMs)) return;
    // The model does not track the other shard's outbox.
    if (partition.copies.lanes.length > 0 || partition.messages.some(isParked)) return;
    const { id: partitionId } = partition;
    const other = new OtherShard(model.nowMs, model.calendarAheadMs);
    const home = new HomeShard(this);
    const tell = (port: Port, movingTo: number) => {
      const { settings, paused, revision, growingFrom, feedPartitions } = port.machine.identity(
        partitionId,
      )!;
      const growth = {
        ...(growingFrom === undefined ? {} : { growingFrom }),
        ...(feedPartitions === undefined ? {} : { feedPartitions }),
      };
      const state = { settings, paused, revision: revision + 1, ...growth, movingTo };
      port.apply({ kind: "updatePartition", partitionId, ...state });
    };
    tell(home, 1);
    movePartition(home, other, partitionId);
    tell(other, 0);
    movePartition(other, home, partitionId);
    const { revision } = this.machine.identity(partitionId)!;
    model.carried(partition, { revision, ...home });
    this.#compareAnswers();
  }

  /** Whether deadlines are still overdue, because one command processes only a limited number. */
  get #isBehind(): boolean {
    return (this.model.nextDeadlineMs() ?? Infinity) <= this.model.nowMs;
  }

  /** Applies a command that the model does not implement. */
  applyAlone(command: Command): { reply: Reply; index: number; term: number } {
    const index = ++this.#index;
    const term = termAt(index);
    const meta = { index, term, timestampMs: this.#clockMs };
    this.log.push({ meta, command });
    const reply = this.machine.apply(meta, command);
    this.model.skip(index);
    this.machine.checkInvariants();
    if (index % 3 === 0) this.#restart();
    return { reply, index, term };
  }

  #restart(): void {
    const parts = structuredClone([...this.machine.capture().parts()]);
    const restored = ShardMachine.restore(OPTIONS, parts);
    assertEquals(restored.stateHash(), this.machine.stateHash());
    this.machine = restored;
  }

  /** Simulates a failover: the machine is restored from a snapshot, as on another node. */
  #failover(): void {
    this.#restart();
    this.#compareAnswers();
  }

  /** Captures the current state while the machine keeps running. */
  #capture(): void {
    const capture = this.machine.capture();
    this.captures.push({ capture, stateHash: this.machine.stateHash() });
  }
}

/** The intermediate shard of a move. Its log and time are unrelated to those of the home shard. */
class OtherShard implements Port {
  readonly machine = new ShardMachine({ shard: 1, limits: LIMITS });
  /** Histories expire in steps of one second, and deduplication windows in steps of ten. */
  readonly #nowMs: number;
  #index = 0;

  constructor(nowMs: number, calendarAheadMs: number) {
    this.#nowMs = nowMs + LATER_MS;
    this.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
    this.apply({ kind: "setCalendar", aheadMs: calendarAheadMs - LATER_MS });
  }

  apply(command: Command): Reply {
    const reply = this.machine.apply(
      { index: ++this.#index, term: 1, timestampMs: this.#nowMs },
      command,
    );
    this.machine.checkInvariants();
    return reply;
  }
}

const LATER_MS = 80_000;

/**
 * The shard under test, as a party to a move. Records the log entries in which the messages of a
 * returning partition are stored.
 */
class HomeShard implements Port {
  readonly places: { firstOffset: number; entryIndex: number; term: number }[] = [];
  readonly checkpointsAt = new Map<number, number>();
  resultsAt = 0;
  happenedAt = 0;
  readonly #pair: Pair;
  #copiedTo = 0;

  constructor(pair: Pair) {
    this.#pair = pair;
  }

  get machine(): ShardMachine {
    return this.#pair.machine;
  }

  apply(command: Command): Reply {
    const { reply, index, term } = this.#pair.applyAlone(command);
    if (command.kind === "arriveMessages" && command.after === this.#copiedTo) {
      const { firstOffset, count } = command;
      this.#copiedTo = firstOffset + count;
      this.places.push({ firstOffset, entryIndex: index, term });
    }
    if (command.kind === "arriveResults") this.resultsAt = index;
    if (command.kind === "arriveCheckpoint") this.checkpointsAt.set(command.offset, index);
    const hasHistory = command.kind === "arriveState" &&
      command.parts.some(({ kind }) => kind === "happenings");
    if (hasHistory) this.happenedAt = index;
    return reply;
  }
}

function termAt(index: number): number {
  return 1 + Math.floor(index / 10);
}

/** Sorted by id. */
function transfersOf(machine: ShardMachine): Transfer[] {
  return [...machine.outbox.lanes].flatMap(({ transfers }) => [...transfers.values()])
    .sort((a, b) => a.id - b.id);
}

function plainReply(reply: Reply): ModelReply {
  if (reply.kind === "refused") return { kind: "refused", reason: reply.reason };
  if (reply.kind === "settled") return { kind: "settled", statuses: [...reply.statuses] };
  if (reply.kind === "settledGroup") return { ...reply, replies: reply.replies.map(plainReply) };
  return reply;
}

function plainEffects(effects: Effects): ModelEffects {
  const { deliveries, reserved, drained, sessionsEnded, consumersEnded, queuesGrown } = effects;
  const { loginsEnded } = effects;
  const plain: ModelEffects = {
    deliveries: [],
    reserved: [...reserved],
    drained: [...drained],
    sessionsEnded: [...sessionsEnded],
    consumersEnded: [...consumersEnded],
    queuesGrown: [...queuesGrown],
    canceled: [...effects.canceled],
    loginsEnded: [...loginsEnded],
  };
  for (let at = 0; at < deliveries.count; at++) {
    plain.deliveries.push({
      sessionId: deliveries.sessionId[at]!,
      consumerId: deliveries.consumerId[at]!,
      partitionId: deliveries.partitionId[at]!,
      offset: deliveries.offset[at]!,
      deliveryCount: deliveries.deliveryCount[at]!,
      entryIndex: deliveries.entryIndex[at]!,
      position: deliveries.position[at]!,
    });
  }
  return plain;
}

/** Much faster than `assertEquals` for equal values, which is the usual case. */
function assertSame(actual: unknown, expected: unknown, what: string): void {
  if (JSON.stringify(actual) !== JSON.stringify(expected)) {
    assertEquals(actual, expected, `The machine and the model differ in ${what}`);
  }
}

/**
 * Stops shrinking before the test times out, which would hide the failure. The time counts from the
 * first failure, so a busy machine cannot interrupt a search that has found none.
 */
function limitShrinking<Ts>(): fc.PluginInstance<Ts> {
  let endMs = Infinity;
  return {
    decorateRun: (run) => (value, context) => {
      if (performance.now() > endMs) return new fc.PreconditionFailure(true);
      // The property is synchronous and has no preconditions, so any result is a failure.
      const result = run(value, context);
      if (result !== null) endMs = Math.min(endMs, performance.now() + SHRINK_MS);
      return result;
    },
  };
}

/** Runs `numRuns` sequences of random steps, each after the steps of `prefix`. */
async function compare(
  settings: fc.Arbitrary<QueueSettings>,
  step: fc.Arbitrary<Step>,
  numRuns: number,
  prefix: fc.Arbitrary<Step[]> = fc.constant([]),
) {
  await fc.assert(
    fc.property(
      settings,
      fc.array(step, { minLength: 30, maxLength: 120 }),
      prefix,
      (settings, steps, first) => {
        const pair = new Pair();
        for (const command of setUp(settings)) pair.apply(command);
        for (const step of [...first, ...steps]) pair.take(step);
        for (const { capture, stateHash } of pair.captures) {
          assertEquals(hashAll(capture.parts()), stateHash, "A capture has changed");
        }
        // Replay without the failovers.
        const replayed = new ShardMachine(OPTIONS);
        for (const { meta, command } of pair.log) replayed.apply(meta, command);
        assertEquals(replayed.stateHash(), pair.machine.stateHash());
      },
    ),
    { numRuns, plugins: [limitShrinking] },
  );
}

Deno.test("ShardMachine.apply() matches the reference model", { timeout: TIMEOUT_MS }, async () => {
  await compare(settings, anyStep, RUNS);
});

Deno.test("ShardMachine.apply() matches the reference model with job batches", async () => {
  await compare(settings, fc.oneof(step, jobBatchStep), Math.ceil(RUNS / 10));
});

Deno.test("ShardMachine.apply() matches the reference model with key runs", async () => {
  await compare(orderedSettings, keyRunStep, Math.ceil(RUNS / 10));
});

Deno.test("ShardMachine.apply() matches the reference model with cooldowns and checkpoints", async () => {
  const command = { kind: "raiseLevel", level: FEATURE_LEVEL } as const;
  const upgraded = fc.constant<Step[]>([{ kind: "command", command, passMs: 0 }]);
  const runs = Math.ceil(RUNS / 10);
  await compare(settings, fc.oneof({ weight: 6, arbitrary: step }, cooldownStep), runs, upgraded);
  await compare(
    orderedSettings,
    fc.oneof({ weight: 6, arbitrary: keyRunStep }, cooldownStep),
    runs,
    upgraded,
  );
});

Deno.test("ShardMachine.apply() matches the reference model with blocked keys", async () => {
  const command = { kind: "raiseLevel", level: FEATURE_LEVEL } as const;
  const upgraded = fc.constant<Step[]>([{ kind: "command", command, passMs: 0 } as const]);
  for (const arbitrary of [step, keyRunStep]) {
    const steps = fc.oneof({ weight: 8, arbitrary }, endBlockStep);
    await compare(blockingSettings, steps, Math.ceil(RUNS / 10), upgraded);
  }
});

Deno.test("ShardMachine.apply() matches the reference model with awaited keys", async () => {
  const stepOf = (command: Command): Step => ({ kind: "command", command, passMs: 0 });
  const report = (from: number) =>
    fc.record(
      {
        awaitedKeys: fc.subarray(["a", "b", "c"]),
        uniqueKeys: fc.subarray(["a", "b", "u"]),
        awaitedHashes: fc.subarray(["a", "b"].map(hashKey)),
      },
      { requiredKeys: ["awaitedKeys"] },
    ).map((keys) => {
      const empty = { atMs: 0, isLast: false, texts: columnsOf([]) };
      return stepOf({ kind: "inheritTexts", partitionId: 3, from, ...keys, ...empty });
    });
  const upgrade = fc.constant(stepOf({ kind: "raiseLevel", level: FEATURE_LEVEL }));
  const steps = fc.oneof({ weight: 20, arbitrary: step }, report(0), report(1), cooldownStep);
  await compare(settings, steps, Math.ceil(RUNS / 10), fc.tuple(upgrade, report(0)));
});

Deno.test("ShardMachine.apply() matches the reference model with held keys in the catalog", async () => {
  const stepOf = (command: Command): Step => ({ kind: "command", command, passMs: 0 });
  const growth: Command[] = [
    { kind: "raiseLevel", level: FEATURE_LEVEL },
    { kind: "editQueue", name: "a", settings: { partitions: 3 }, shardCount: 2 },
    { kind: "partitionDone", partitionId: 3, action: "create" },
  ];
  const report = fc.record({
    partitionId: fc.constantFrom(1, 2, 3),
    revision: fc.constantFrom(0, 1, 5),
    hashes: fc.subarray([7, 8, 9]),
  }).map((fields) => stepOf({ kind: "reportUniqueKeys", queueName: "a", ...fields }));
  await compare(
    settings,
    fc.oneof(step, report),
    Math.ceil(RUNS / 20),
    fc.constant(growth.map(stepOf)),
  );
});

Deno.test("ShardMachine.apply() matches the reference model with purges of many jobs", async () => {
  const commands: Command[] = [
    { kind: "raiseLevel", level: FEATURE_LEVEL },
    { kind: "purgePartition", partitionId: 1 },
  ];
  const [upgrade, purge] = commands.map((command): Step => ({
    kind: "command",
    command,
    passMs: 0,
  }));
  const unlimited = { resultTtlMs: 3_000, maxMessages: 0, maxBytes: 0, maxReady: -1 };
  await compare(
    settings.map((one) => ({ ...one, ...unlimited })),
    fc.oneof({ weight: 14, arbitrary: step }, fc.constant(purge!)),
    Math.ceil(RUNS / 5),
    fc.constant([upgrade!]),
  );
});

Deno.test("ShardMachine.apply() matches the reference model with direct replies", async () => {
  await compare(settings, replyStep, Math.ceil(RUNS / 10), replySetUp);
});

Deno.test("ShardMachine.apply() matches the reference model with topics", async () => {
  await compare(settings, topicStep, Math.ceil(RUNS / 20), topicSetUp);
});

/** Steps that store one message without a publish or a transfer. */
const SOURCES: Record<string, [Step, dropped: number]> = {
  "a schedule": [{
    kind: "schedule",
    pickSchedule: 0,
    what: "fire",
    offMs: 0,
    details: undefined,
    afterMs: 300,
    passMs: 0,
  }, 1],
  "a direct reply": [{
    kind: "settleAndPublish",
    pickConsumer: 0,
    which: 0,
    countOff: 0,
    sequence: 0,
    answered: 0,
    targets: 1,
    replies: "plain",
    passMs: 0,
  }, 1],
  "a gated completion job": [{
    kind: "command",
    command: {
      kind: "createBatch",
      partitionId: 1,
      token: "0".repeat(32),
      onFailure: "continue",
      priority: 0,
      bytes: 4,
      expiresInMs: 9_000,
    },
    passMs: 0,
  }, 0],
};

for (const [source, [step, dropped]] of Object.entries(SOURCES)) {
  Deno.test(`${source} drops ${dropped} of the excess ready messages during a bulk change`, () => {
    const pair = new Pair();
    const settings = queueSettings({ maxReadyBytes: 0, overflow: "dropOldest" });
    pair.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
    pair.apply({ kind: "openSession", timeoutMs: 300, clientName: "one" });
    pair.apply({
      kind: "createQueue",
      name: "replies" in step ? REPLY_QUEUE : "a",
      settings,
      shardCount: 1,
      acceptExisting: false,
    });
    pair.take({ kind: "reconciler", pickItem: 0 });
    const ids = { sessionId: 2, partitionId: 1 };
    pair.apply({ kind: "attachConsumer", ...ids, consumerId: 1, prefetch: 1, drain: false });
    const message = { headers: {}, body: new Uint8Array(4) };
    const timing = { everyMs: 1_000 };
    pair.apply({ kind: "addSchedule", partitionId: 1, id: "x", timing, message, nextMs: 1_000 });
    pair.apply({ kind: "publish", ...ids, baseSequence: 0, count: 20, bytes: 200 });
    // After a full slice, the next command does no due work.
    pair.apply({ kind: "tick" });
    pair.take({ kind: "failover" });
    pair.take(step);
    const stats = pair.machine.partition(1)!.stats();
    assertEquals([stats.published, stats.dropped], [21, 2 * LIMITS.dueAtOnce + dropped]);
  });
}

Deno.test("a partition that an expired session deletes sends no more copies", () => {
  const pair = new Pair();
  const settings = queueSettings({ autoDelete: true, feeds: [{ queue: "next" }] });
  for (const command of setUp(settings)) pair.apply(command);
  pair.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  const labels = { headersOf: () => ({}), partitionOf: () => 0, keyOf: () => undefined };
  pair.apply({
    kind: "publish",
    sessionId: 3,
    partitionId: 1,
    baseSequence: 0,
    count: 3,
    bytes: 30,
    labels,
  });
  pair.apply({ kind: "beginTerm" });
  pair.take({ kind: "transferDone", count: 1, passMs: 500 });
  assertEquals([pair.machine.retired.has(1), pair.machine.outbox.size], [true, 0]);
});

Deno.test("a named producer stays ended if closing it deletes its only partition", () => {
  const pair = new Pair();
  for (const command of setUp(queueSettings({ autoDelete: true }))) pair.apply(command);
  pair.apply({ kind: "openSession", timeoutMs: 300, clientName: "three", producer: "p" });
  const { sessionId } = pair.machine.sessions().at(-1)!;
  const ids = { sessionId, partitionId: 2 };
  pair.apply({ kind: "publish", ...ids, baseSequence: 0, count: 1, bytes: 10 });
  pair.apply({ kind: "attachConsumer", ...ids, consumerId: 1, prefetch: 1, drain: false });
  pair.apply({ kind: "closeSession", sessionId });
  const { state, producers } = pair.machine.sessions().at(-1)!;
  assertEquals([pair.machine.retired.has(2), state, producers], [true, "ended", 0]);
  pair.take({ kind: "passToDeadline", lessMs: 0 });
  assertEquals(pair.machine.sessions().map(({ producer }) => producer), [undefined, undefined]);
});
