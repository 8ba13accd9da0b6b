/**
 * A replica's state at one log index, which a client reads for a backup: first the state parts,
 * then the entries that they reference.
 *
 * The captured messages may be acked while the client reads, so their entries are pinned against
 * compaction until the capture is released.
 *
 * @module
 */

import type { ShardMachine, SnapshotPart } from "../../queue/mod.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { encodeRecords, RecordEntry, recordSpans, type ShardStore } from "../../../storage/mod.ts";
import { concatBytes, emptyBytes, encodePart } from "../../../lib/wire/mod.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { Slices } from "../common/slices.ts";
import { LiveSetBuilder } from "../snapshots/live_set.ts";
import { topicNameOf } from "../../../format/topic.ts";
import { withoutKeys } from "../../../format/users.ts";
import {
  isSelectedTransfer,
  partitionsOf,
  type QueueSelector,
  selectedParts,
} from "./queue_selection.ts";
import { DeadLetterCheck } from "./dead_letter_check.ts";
import { EntryReferences } from "./entry_references.ts";
import { redactedEntry } from "./redacted_entry.ts";

/** The target size of a piece: the data in one response. */
const PIECE_BYTES = 512 << 10;

/** The maximum size of a piece. A larger part or record is split across pieces. */
const PIECE_BYTES_MAX = 4 << 20;

/** The two sections of a capture. */
export type CapturedKind = "state" | "entries";

/** The next bytes of a capture. */
export interface CapturePiece {
  readonly bytes: Uint8Array;
  /** Whether the last part or record continues in the next piece. */
  readonly isCut: boolean;
  readonly entriesLeft?: number;
  /** Whether this section has ended. */
  readonly isLast: boolean;
}

/** What a capture contains. */
export interface CaptureScope {
  /** Selects queues, and leaves out the users. */
  readonly isChosen?: QueueSelector | undefined;
  /** The names and patterns behind `isChosen`. */
  readonly patterns?: readonly string[] | undefined;
  /** Whether the users keep their SQS keys. */
  readonly withKeys: boolean;
}

export class StateCapture {
  /** The number of SQS keys that the captured users lack. */
  readonly omittedKeys: number;
  /** Messages that wait or are leased in the chosen queues. */
  readonly messages: number;
  /** Messages in transit from this shard to the chosen queues, or from the chosen topics. */
  readonly inTransit: number;
  readonly #shard: RunningShard;
  readonly #log: ReturnType<ShardStore["pinLog"]>;
  readonly #slices: Slices;
  readonly #live: LiveSetBuilder;
  /** Only for a partial backup. */
  readonly #references: EntryReferences | undefined;
  readonly #deadLetters: DeadLetterCheck | undefined;
  readonly #parts: Iterator<SnapshotPart>;
  #entries: Iterator<number> | undefined;
  #entriesRead = 0;
  #isReleased = false;
  /** The remainder of data that was too large for one piece. */
  #remainder: Uint8Array = emptyBytes;
  /** Serializes reads. */
  #lastRead: Promise<unknown> = Promise.resolve();

  /** Captures the current state. */
  constructor(shard: RunningShard, clock: Clock, { isChosen, patterns, withKeys }: CaptureScope) {
    const { machine, store } = shard;
    this.#shard = shard;
    this.#slices = new Slices(clock);
    const index = machine.appliedIndex;
    this.#log = store.pinLog(index, machine.lowestLiveEntryIndex() ?? index + 1);
    const users = withKeys || isChosen ? [] : machine.access.list();
    this.omittedKeys =
      users.flatMap(({ tokens }) => tokens.filter((one) => one.accessKeyId)).length;
    const partitionIds = isChosen && partitionsOf(machine, isChosen);
    this.messages = messagesIn(machine, partitionIds);
    this.inTransit = inTransitFrom(machine, isChosen);
    this.#references = isChosen && new EntryReferences();
    this.#deadLetters = isChosen && new DeadLetterCheck(machine, isChosen, patterns);
    this.#live = new LiveSetBuilder(this.#references?.addMessages);
    const parts = isChosen
      ? this.#references!.watch(selectedParts(machine, isChosen))
      : machine.capture().parts();
    this.#parts = this.#live.watch(withKeys ? parts : partsWithoutKeys(parts));
  }

  /** Whether the capture was released, or its log was replaced. */
  get isInvalid(): boolean {
    return this.#isReleased || this.#log.isStale;
  }

  release(): void {
    this.#isReleased = true;
    this.#log.release();
  }

  /**
   * Reads the next piece: all of the state first, then the entries.
   *
   * @throws {CorruptRecordError} If an entry is corrupt.
   * @throws {ForeignDeadLetterError} If the piece would have a dead letter of an unselected queue.
   */
  read(kind: CapturedKind): Promise<CapturePiece> {
    const piece = this.#lastRead.then(() => this.#read(kind));
    this.#lastRead = piece.catch(() => {});
    return piece;
  }

  async #read(kind: CapturedKind): Promise<CapturePiece> {
    let isLast = false;
    if (this.#remainder.length === 0) {
      const { pieces, isAll } = kind === "state" ? await this.#readState() : await this.#readLog();
      this.#remainder = concatBytes(pieces);
      isLast = isAll;
    }
    const bytes = this.#remainder.subarray(0, PIECE_BYTES_MAX);
    this.#remainder = this.#remainder.subarray(bytes.length);
    const isCut = this.#remainder.length > 0;
    const entriesLeft = this.#live.set.size - this.#entriesRead;
    return { bytes, isCut, isLast: isLast && !isCut, ...(kind === "entries" && { entriesLeft }) };
  }

  async #readState(): Promise<{ pieces: Uint8Array[]; isAll: boolean }> {
    const pieces: Uint8Array[] = [];
    for (let bytes = 0; bytes < PIECE_BYTES;) {
      const { done, value } = this.#parts.next();
      if (!done) this.#deadLetters?.checkPart(value);
      if (!done) bytes += pieces[pieces.push(encodePart(value, true)) - 1]!.length;
      do await this.#slices.step(); while (this.#live.step());
      if (done) return { pieces, isAll: true };
    }
    return { pieces, isAll: false };
  }

  async #readLog(): Promise<{ pieces: Uint8Array[]; isAll: boolean }> {
    this.#entries ??= this.#live.set.from(0)[Symbol.iterator]();
    const entries: RecordEntry[] = [];
    for (let bytes = 0; bytes < PIECE_BYTES && !this.isInvalid;) {
      const { done, value } = this.#entries.next();
      if (done) return { pieces: recordSpans(entries), isAll: true };
      const entry = this.#shard.store.entry(value);
      entries.push(this.#redacted(entry));
      this.#entriesRead++;
      bytes += entry.end - entry.start;
      await this.#slices.step();
    }
    return { pieces: recordSpans(entries), isAll: false };
  }

  #redacted(entry: RecordEntry): RecordEntry {
    if (this.#references === undefined) return entry;
    const references = this.#references.of(entry.index);
    this.#deadLetters!.checkEntry(entry.data, references);
    const data = redactedEntry(entry.data, references, this.#shard);
    return data === entry.data ? entry : new RecordEntry(encodeRecords([{ ...entry, data }]), 0);
  }
}

function* partsWithoutKeys(parts: Iterable<SnapshotPart>): Generator<SnapshotPart> {
  for (const part of parts) {
    yield part.kind === "users" ? { ...part, users: part.users.map(withoutKeys) } : part;
  }
}

function inTransitFrom(machine: ShardMachine, isChosen: QueueSelector = () => true): number {
  let total = 0;
  for (const { target, transfers } of machine.outbox.lanes) {
    if (isChosen(target.queue)) total += transfers.size;
    else for (const one of transfers.values()) if (isSelectedTransfer(one, isChosen)) total++;
  }
  for (const { source: { queueName }, target, count } of machine.pendingCopies()) {
    const isIncluded = isChosen(target.queue) ||
      isChosen(queueName) && topicNameOf(queueName) !== undefined;
    if (isIncluded) total += count;
  }
  return total;
}

function messagesIn(machine: ShardMachine, partitionIds: ReadonlySet<number> | undefined): number {
  if (partitionIds === undefined) {
    const { ready, leased, delayed, dead } = machine.liveCounts();
    return ready + leased + delayed + dead;
  }
  let messages = 0;
  for (const id of partitionIds) {
    const { ready, leased, delayed } = machine.stats(id)!;
    messages += ready + leased + delayed;
  }
  return messages;
}
