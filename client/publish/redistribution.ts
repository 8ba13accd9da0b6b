/**
 * Redistributes unsent messages after a queue gains partitions or is re-created.
 *
 * Within each partition, messages keep their call order, whatever their previous partition.
 * Messages of one call for the same partition stay together, because they are stored atomically.
 *
 * @module
 */

import {
  batchCountMax,
  partitionOfKey,
  PublishArena,
  readMessageDetails,
} from "../../lib/wire/mod.ts";
import type { Batch } from "./batch.ts";
import { clientLimits } from "../common/options.ts";

/** A batch that was not sent. */
export interface Unsent {
  readonly batch: Batch;
  /** The partition for messages that have neither a key nor `unique`. */
  readonly partition: number;
}

/** The properties that decide a message's partition, and whether it must wait. */
export interface MessageRouting {
  /** The partitioning key, if any: the key, or else `unique`. */
  readonly place: string | undefined;
  /**
   * Whether it is deduplicated against messages still in the queue, in which case it may have to
   * wait.
   */
  readonly isUnique: boolean;
}

/** A message in a batch that was not sent. */
interface Message extends MessageRouting {
  readonly batch: Batch;
  /** Its index in the batch. */
  readonly at: number;
  readonly partition: number;
}

/** Messages of one call that go to one partition. */
export interface Group {
  readonly partition: number;
  readonly messages: readonly Message[];
}

/** Divides the messages of batches into groups, in the order of the calls. */
export function* groupsOf(unsent: readonly Unsent[], partitionCount: number): Generator<Group> {
  for (const call of callsOf(unsent, partitionCount)) {
    const groups = Map.groupBy(call, ({ partition }) => partition);
    for (const [partition, messages] of groups) yield { partition, messages };
  }
}

/**
 * Rebatches messages in call order, for a queue that must be looked up again. Messages without a
 * key keep their partition: it may be the same queue, whose other partitions have later messages.
 */
export function inCallOrder(unsent: readonly Unsent[]): Unsent[] {
  const runs: { partition: number; rebatched: RedistributedBatches }[] = [];
  for (const messages of callsOf(unsent, 1)) {
    let run = runs.at(-1);
    const unkeyed = messages.find(({ place }) => place === undefined);
    const partition = (unkeyed ?? run ?? messages[0]!).partition;
    if (run?.partition !== partition) {
      runs.push(run = { partition, rebatched: new RedistributedBatches() });
    }
    run.rebatched.add({ partition, messages });
  }
  return runs.flatMap(({ partition, rebatched }) =>
    rebatched.batches.map((batch) => ({ batch, partition }))
  );
}

/** The messages of each call, in order. */
function* callsOf(unsent: readonly Unsent[], partitionCount: number): Generator<Message[]> {
  const messages = unsent.flatMap((one) => messagesOf(one, partitionCount));
  messages.sort((a, b) => a.batch.orderOf(a.at) - b.batch.orderOf(b.at));
  let first = 0;
  for (const [i, { batch, at }] of messages.entries()) {
    const next = messages[i + 1];
    if (next?.batch.callOf(next.at) === batch.callOf(at)) continue;
    yield messages.slice(first, i + 1);
    first = i + 1;
  }
}

function messagesOf({ batch, partition }: Unsent, partitionCount: number): Message[] {
  return Array.from({ length: batch.messages.count }, (_, at) => {
    const { key, unique } = readMessageDetails(batch.messages.recordAt(at), 0);
    const place = key ?? unique;
    return {
      batch,
      at,
      place,
      isUnique: unique !== undefined && batch.messages.dedupWindowAt(at)?.uniqueForMs === undefined,
      partition: place === undefined ? partition : partitionOfKey(place, partitionCount),
    };
  });
}

/** New batches for one partition, filled with redistributed messages. */
export class RedistributedBatches {
  readonly #arena = new PublishArena();
  readonly batches: Batch[] = [];
  readonly #countMax: number;

  /** @param countMax The most messages that the partition takes in one batch. */
  constructor(countMax: number = batchCountMax) {
    this.#countMax = countMax;
  }

  /** Adds the messages of a group, to one batch if they fit. */
  add({ messages }: Group): void {
    const bytes = messages.reduce(
      (sum, { batch, at }) => sum + batch.messages.recordAt(at).length,
      0,
    );
    let into = this.#lastFor(messages[0]!.batch, messages.length, bytes);
    for (const { batch, at } of messages) {
      const record = batch.messages.recordAt(at);
      if (
        into === undefined || into.messages.count === this.#countMax ||
        into.messages.count > 0 && into.messages.bytes + record.length > clientLimits.batchBytesMax
      ) this.batches.push(into = batch.emptyLike(this.#arena));
      into.copyFrom(batch, at);
    }
  }

  /** Returns the last batch if this many more messages can join it. */
  #lastFor(like: Batch, count: number, bytes: number): Batch | undefined {
    const last = this.batches.at(-1);
    const belongs = last !== undefined && last.timeoutMs === like.timeoutMs &&
      last.create === like.create &&
      last.messages.failsWhenFull === like.messages.failsWhenFull &&
      // Deadlines may differ by one sweep interval, because timeouts are checked only that often.
      Math.abs(last.deadlineMs - like.deadlineMs) <= clientLimits.sweepIntervalMs &&
      last.messages.count + count <= Math.min(clientLimits.batchCountSoft, this.#countMax) &&
      last.messages.bytes + bytes <= clientLimits.batchBytesSoft;
    return belongs ? last : undefined;
  }
}
