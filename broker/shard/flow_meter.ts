/**
 * Measures how fast messages go through the partitions of a shard that is led here.
 *
 * Every few seconds the meter notes the counts that the machine keeps of each partition. A rate is the difference to
 * the note before the last one: an average over one to two intervals. Each change goes into the trend of the last hour.
 *
 * @module
 */

import { type PartitionFlow, type ShardMachine, Tally } from "../../queue/mod.ts";
import type { FlowRates } from "../../wire/mod.ts";
import type { Clock } from "../../runtime/runtime.ts";
import type { Calendar } from "../cluster/calendar_clock.ts";
import { PartitionCounters } from "./partition_counters.ts";
import { Trend } from "./trend.ts";

/** Minutes begin with a note. */
const INTERVAL_MS = 5_000;

/** A rate over less than this would be a guess: clients send all at once what waited for the leader. */
const WINDOW_MS_MIN = 1_000;

/** Who asks what has changed may miss what did so in the last moment. */
const FRESH_MS = 900;

/** It is noted for so long after somebody has asked for it. */
const WATCHED_MS = 60_000;

/** The counts of all partitions at one moment. */
interface Note {
  readonly atMs: number;
  /** The last entry of the log that counts. */
  readonly index: number;
  readonly flows: Map<number, PartitionFlow>;
}

/** Which partitions have changed since an entry of the log. */
export interface FlowChanges {
  /** The last entry that counts: who knows the answer can go on from there. */
  readonly index: number;
  includes(partitionId: number): boolean;
}

const NOTHING: PartitionFlow = {
  published: 0,
  delivered: 0,
  acked: 0,
  dead: 0,
  ready: 0,
  leased: 0,
  delayed: 0,
  consumers: 0,
};

const NO_FLOWS: ReadonlyMap<number, PartitionFlow> = new Map();

/** Measures rates for as long as a node leads. */
export class FlowMeter {
  /** What has gone through whenever this node led. */
  readonly tally = new Tally();
  /** The same for each partition. */
  readonly partitions = new PartitionCounters();
  /** How the partitions fared in the last hour. */
  readonly trend = new Trend();
  readonly #clock: Clock;
  readonly #calendar: Calendar;
  /** The notes by which rates are measured: the last two, oldest first. */
  #notes: readonly Note[] = [];
  /** The number of the interval that has begun with the last one. */
  #interval = 0;
  #newest: Note | undefined;
  /** By partition: the note by which it had changed. Only while somebody wants to know. */
  #changes: Map<number, number> | undefined;
  /** Since which entry they are known. */
  #changesSince = 0;
  #watchedAtMs = 0;
  /** By partition with ready messages: the date of its last progress. */
  readonly #progressAtMs = new Map<number, number>();

  constructor(clock: Clock, calendar: Calendar = clock) {
    this.#clock = clock;
    this.#calendar = calendar;
  }

  /** What has gone through each partition, and what is in it, a few seconds ago at most. */
  get flows(): ReadonlyMap<number, PartitionFlow> {
    return this.#newest?.flows ?? NO_FLOWS;
  }

  /**
   * Begins anew with the counts of now: this node leads, and has applied all that was in the log before. After a start
   * that is the whole log, and nothing of it is new.
   */
  begin(machine: ShardMachine): void {
    const nowMs = this.#calendar.now();
    this.#interval = intervalAt(nowMs);
    this.#newest = undefined;
    this.#changes = undefined;
    this.#progressAtMs.clear();
    this.#notes = [this.#note(machine)];
    this.trend.clear(nowMs);
    machine.count(this.tally);
    this.partitions.begin(machine);
  }

  /** This node does not lead any more: there are no rates. */
  end(machine: ShardMachine): void {
    this.#notes = [];
    this.#newest = undefined;
    this.#changes = undefined;
    this.#progressAtMs.clear();
    this.trend.clear(0);
    machine.count();
    this.partitions.end();
  }

  /** Notes the counts if it is time; called often. */
  check(machine: ShardMachine): void {
    const last = this.#notes.at(-1);
    if (last === undefined) return;
    const nowMs = this.#calendar.now();
    if (intervalAt(nowMs) === this.#interval) return;
    this.#interval = intervalAt(nowMs);
    const note = this.#note(machine);
    this.#notes = [last, note];
    this.trend.pass(nowMs);
    if (note.atMs - this.#watchedAtMs > WATCHED_MS) this.#changes = undefined;
  }

  /** Nothing has gone through since the last note, which could as well be of now. */
  rest(): void {
    const last = this.#notes.at(-1);
    if (last === undefined) return;
    const nowMs = this.#calendar.now();
    this.#interval = intervalAt(nowMs);
    this.#notes = [{ ...last, atMs: this.#clock.monotonic() }];
    this.trend.pass(nowMs);
  }

  /** A partition has come from another shard: what went through it there does not count here. */
  arrived(machine: ShardMachine, partitionId: number): void {
    const now = machine.partition(partitionId)?.flow();
    if (now === undefined) return;
    for (const { flows } of this.#notes) flows.set(partitionId, now);
    this.#newest?.flows.set(partitionId, now);
    this.#changes?.set(partitionId, machine.appliedIndex);
    this.#noteProgress(partitionId, NOTHING, now);
    this.trend.arrived(partitionId);
    this.partitions.arrived(partitionId);
  }

  /**
   * When a partition with ready messages last made progress, accurate to one interval. For a new leader, that is when
   * it began to lead.
   */
  progressAtMs(partitionId: number): number | undefined {
    return this.#progressAtMs.get(partitionId);
  }

  /** The average rates of a partition since the oldest note. */
  rates(machine: ShardMachine, partitionId: number): FlowRates {
    const [since] = this.#notes;
    const now = machine.partition(partitionId)?.flow();
    if (since === undefined || now === undefined) {
      return { published: 0, delivered: 0, acked: 0, windowMs: 0 };
    }
    const windowMs = Math.max(WINDOW_MS_MIN, this.#clock.monotonic() - since.atMs);
    // A partition that was made after the note began with nothing.
    const then = since.flows.get(partitionId) ?? NOTHING;
    const rate = (count: keyof PartitionFlow) => (now[count] - then[count]) * 1_000 / windowMs;
    return {
      published: rate("published"),
      delivered: rate("delivered"),
      acked: rate("acked"),
      windowMs,
    };
  }

  /**
   * Tells which partitions have changed after an entry of the log, for those who ask again and again. Of an entry that is
   * too long ago, or was another leader's, it is not known: then all may have.
   */
  changesAfter(machine: ShardMachine, index: number): FlowChanges {
    const nowMs = this.#clock.monotonic();
    this.#watchedAtMs = nowMs;
    let newest = this.#newest;
    if (newest === undefined) return { index: 0, includes: () => true };
    if (newest.index < machine.appliedIndex && nowMs - newest.atMs >= FRESH_MS) {
      newest = this.#note(machine);
    }
    if (this.#changes === undefined) {
      this.#changes = new Map();
      this.#changesSince = newest.index;
    }
    const changes = this.#changes;
    const isKnown = index >= this.#changesSince;
    return { index: newest.index, includes: (id) => !isKnown || (changes.get(id) ?? 0) > index };
  }

  #note(machine: ShardMachine): Note {
    const before = this.#newest?.flows;
    const index = machine.appliedIndex;
    const flows = new Map<number, PartitionFlow>();
    let left = before?.size ?? 0;
    for (const [id, flow] of machine.flows()) {
      const known = before?.get(id);
      if (known !== undefined) left--;
      const isChanged = known === undefined || !isSame(known, flow);
      flows.set(id, isChanged ? flow : known);
      if (isChanged) this.#noteProgress(id, known ?? NOTHING, flow);
      if (!isChanged || before === undefined) continue;
      this.trend.changed(id, known ?? NOTHING, flow);
      this.#changes?.set(id, index);
    }
    if (left > 0 && this.#changes !== undefined) {
      // Their only consumers have left, and there never was a message. Or they are gone.
      for (const id of before!.keys()) if (!flows.has(id)) this.#changes.set(id, index);
    }
    for (const id of left > 0 ? this.#progressAtMs.keys() : []) {
      if (!flows.has(id)) this.#progressAtMs.delete(id);
    }
    return this.#newest = { atMs: this.#clock.monotonic(), index, flows };
  }

  /** Progress is an ack, a dead letter, or the start of a backlog or of work on it. Redeliveries are not progress. */
  #noteProgress(partitionId: number, before: PartitionFlow, now: PartitionFlow): void {
    const hasProgressed = now.acked !== before.acked || now.dead !== before.dead ||
      before.ready === 0 || before.leased === 0 && now.leased > 0;
    if (now.ready === 0) this.#progressAtMs.delete(partitionId);
    else if (hasProgressed) this.#progressAtMs.set(partitionId, Math.floor(this.#calendar.now()));
  }
}

function intervalAt(ms: number): number {
  return Math.floor(ms / INTERVAL_MS);
}

function isSame(a: PartitionFlow, b: PartitionFlow): boolean {
  return a.published === b.published && a.delivered === b.delivered && a.acked === b.acked &&
    a.dead === b.dead && a.ready === b.ready && a.leased === b.leased &&
    a.delayed === b.delayed && a.consumers === b.consumers;
}
