/**
 * A point-in-time capture of a partition. Snapshot parts are generated from it later, while the
 * partition keeps changing.
 *
 * The cost of a capture grows with the leases, not with the backlog: leases are copied, and waiting
 * messages are shared.
 *
 * @module
 */

import type { PartitionConsumers } from "../messages/consumer.ts";
import type { Dispatcher } from "./dispatcher.ts";
import { NO_KEY } from "../structures/key_hash.ts";
import type { KeysCapture } from "../messages/keyed_messages.ts";
import {
  type ConsumerSnapshot,
  type KeyTimes,
  PART_BATCHES_MAX,
  PART_ITEMS_MAX,
  PART_LEASES_MAX,
  PART_RUNS_MAX,
  type PartitionPart,
  type SnapshotPart,
  type WaitingSnapshot,
} from "../../../format/machine_snapshot.ts";
import { type MessageRanges, NO_ROWS, type RangesState } from "../messages/message_ranges.ts";
import type { MessageTable } from "../messages/message_table.ts";
import { type Messages, type MessagesState, NO_MESSAGES } from "../messages/messages.ts";
import type { FeaturesCapture } from "./features.ts";
import type { Lifecycle } from "./lifecycle.ts";
import type { PartitionGrowth } from "./partition_growth.ts";
import type { PartitionIdentity } from "../../../format/queue_info.ts";
import type { RankHeap } from "../structures/rank_heap.ts";
import { groupsOf } from "../structures/groups.ts";

export interface PartitionTables {
  readonly identity: PartitionIdentity;
  readonly ranges: MessageRanges;
  readonly messages: Messages;
  readonly consumers: PartitionConsumers;
  readonly dispatcher: Dispatcher;
  readonly lifecycle: Lifecycle;
  readonly growth: PartitionGrowth | undefined;
}

/** A captured partition. Immutable. */
export interface PartitionState {
  readonly partition: PartitionPart;
  readonly consumers: readonly ConsumerSnapshot[];
  readonly ring: Uint32Array;
  readonly ranges: RangesState;
  readonly messages: MessagesState;
  readonly features: FeaturesCapture;
}

export function capturePartition(tables: PartitionTables, nowMs: number): PartitionState {
  const { identity, messages, dispatcher, lifecycle, growth } = tables;
  const features = lifecycle.features.capture();
  const { nextOffset, freshOffset, bytesPublished, ...rest } = messages.part;
  const { consumers, ring } = tables.consumers.capture();
  return {
    partition: {
      kind: "partition",
      ...identity,
      ...growth?.part,
      nextOffset,
      freshOffset,
      bytesPublished,
      ...dispatcher.part,
      ...rest,
      ...lifecycle.part,
      ...features.header,
    },
    consumers,
    ring,
    ranges: tables.ranges.capture(),
    messages: messages.capture(nowMs),
    features,
  };
}

/** Generates the snapshot parts lazily. Can be called only once per capture. */
export function* partsOfPartition(state: PartitionState): Generator<SnapshotPart> {
  const { consumers, ring } = state;
  yield state.partition;
  for (let at = 0; at < consumers.length; at += PART_ITEMS_MAX) {
    yield { kind: "consumers", consumers: consumers.slice(at, at + PART_ITEMS_MAX) };
  }
  if (ring.length > 0) yield { kind: "ring", consumers: ring };
  // Most partitions are empty, and even generators that yield nothing take time.
  const isEmpty = state.messages === NO_MESSAGES && state.ranges === NO_ROWS;
  if (!isEmpty) yield* partsOfRanges(state);
  for (const parts of state.features.before) yield* parts;
  if (!isEmpty) yield* partsOfMessages(state.messages);
  for (const parts of state.features.after) yield* parts;
}

function* partsOfRanges({ ranges, messages: { passed } }: PartitionState): Generator<SnapshotPart> {
  const { batches, expiries, sizes } = ranges;
  for (const run of batches.runs(PART_BATCHES_MAX)) yield { kind: "batches", ...run };
  for (const runs of passed.runs(PART_RUNS_MAX)) yield { kind: "passed", ...runs };
  for (const { firstOffset, value } of expiries.parts()) {
    yield { kind: "expiries", firstOffset, expiresAtMs: value };
  }
  for (const { firstOffset, value } of sizes.parts()) {
    yield { kind: "sizes", firstOffset, bytes: value };
  }
}

function* partsOfMessages(messages: MessagesState): Generator<SnapshotPart> {
  const { table, lines, delayed, leases, loose, keys } = messages;
  if (keys !== undefined) {
    for (const offsets of keyedIn(table)) {
      const { dueMs: _, ...rows } = rowsOf(table, offsets);
      yield { kind: "keyed", ...rows };
    }
    yield* partsOfKeys(keys);
  }
  const havePriorities = leases.offset.some((offset) => table.priorityOf(offset) > 0);
  for (let at = 0; at < leases.offset.length; at += PART_LEASES_MAX) {
    const end = at + PART_LEASES_MAX;
    const offset = leases.offset.subarray(at, end);
    const { deliveryCount, priority } = rowsOf(table, offset);
    yield {
      kind: "leases",
      offset,
      deadlineMs: leases.deadlineMs.subarray(at, end),
      deliveryCount: deliveryCount.map((before) => before + 1),
      holder: leases.holder.subarray(at, end),
      ...(havePriorities ? { priority } : {}),
    };
  }
  for (const { offset: offsets, deadlineMs, leaseMs, ...kind } of loose) {
    for (let at = 0; at < offsets.length; at += PART_LEASES_MAX) {
      const end = at + PART_LEASES_MAX;
      const offset = offsets.subarray(at, end);
      const { deliveryCount, priority } = waitingIn(rowsOf(table, offset));
      yield {
        kind: "looseLeases",
        ...kind,
        offset,
        deadlineMs: deadlineMs.subarray(at, end),
        leaseMs: leaseMs.subarray(at, end),
        deliveryCount: deliveryCount.map((before) => before + 1),
        ...(priority === undefined ? {} : { priority }),
      };
    }
  }
  for (const offsets of groupsOf(lines.values().flatMap((line) => line), PART_LEASES_MAX)) {
    yield { kind: "returned", ...waitingIn(rowsOf(table, offsets)) };
  }
  for (const offsets of groupsOf(delayed.drain(), PART_LEASES_MAX)) {
    const rows = rowsOf(table, offsets);
    yield { kind: "delayed", dueMs: rows.dueMs, ...waitingIn(rows) };
  }
  for (const runs of delayed.dated.runs(PART_RUNS_MAX)) yield { kind: "dated", ...runs };
}

/**
 * Aligned blocks of this many offsets are never split between parts. Replicas compare their
 * parts, so all versions must generate the same ones.
 */
const KEYED_TOGETHER = 512;

/** Yields the keyed messages in groups, sorted by offset. */
function* keyedIn(table: MessageTable): Generator<number[]> {
  let group: number[] = [];
  let end = 0;
  for (const offset of table.offsets()) {
    if (table.hashOf(offset) === NO_KEY) continue;
    if (offset >= end) {
      end = offset - offset % KEYED_TOGETHER + KEYED_TOGETHER;
      if (group.length + KEYED_TOGETHER > PART_LEASES_MAX) {
        yield group;
        group = [];
      }
    }
    group.push(offset);
  }
  if (group.length > 0) yield group;
}

function* partsOfKeys({ turns, rests, rates, runs }: KeysCapture): Generator<SnapshotPart> {
  for (const { hash } of timesIn(turns)) yield { kind: "keyTurns", hash };
  for (const times of timesIn(rests)) yield { kind: "keyRests", ...times };
  const { hash, atMs } = rates;
  for (let at = 0; at < hash.length; at += PART_LEASES_MAX) {
    const end = at + PART_LEASES_MAX;
    yield { kind: "keyRates", hash: hash.subarray(at, end), atMs: atMs.subarray(at, end) };
  }
  for (let at = 0; at < runs.length; at += PART_LEASES_MAX) {
    yield { kind: "keyRuns", offset: runs.subarray(at, at + PART_LEASES_MAX) };
  }
}

/** Empties a heap of keys, and yields its keys and ranks in order, in groups. */
function* timesIn(heap: RankHeap): Generator<KeyTimes> {
  while (heap.size > 0) {
    const length = Math.min(heap.size, PART_LEASES_MAX);
    const hash = new Float64Array(length);
    const atMs = new Float64Array(length);
    for (let at = 0; at < length; at++, heap.pop()) {
      hash[at] = heap.firstId;
      atMs[at] = heap.firstRank;
    }
    yield { hash, atMs };
  }
}

/** Reads the table rows of some messages. A delivery in progress is not counted. */
function rowsOf(table: MessageTable, offsets: ArrayLike<number>) {
  const { length } = offsets;
  const rows = {
    offset: Float64Array.from(offsets),
    hash: new Float64Array(length),
    state: new Uint8Array(length),
    deliveryCount: new Uint32Array(length),
    priority: new Uint8Array(length),
    dueMs: new Float64Array(length),
  };
  for (let at = 0; at < length; at++) {
    const offset = offsets[at]!;
    rows.hash[at] = table.hashOf(offset);
    rows.state[at] = table.stateOf(offset);
    rows.deliveryCount[at] = table.deliveryCountOf(offset);
    rows.priority[at] = table.priorityOf(offset);
    rows.dueMs[at] = table.dueMsOf(offset) ?? 0;
  }
  return rows;
}

function waitingIn({ offset, deliveryCount, priority }: WaitingSnapshot): WaitingSnapshot {
  const waiting = { offset, deliveryCount };
  return priority?.some((one) => one > 0) ? { ...waiting, priority } : waiting;
}
