/**
 * The offsets of the members that job batches have had in one partition, by which their job records
 * are found. Only a queue that keeps job records has lists. A list is complete or absent, and
 * expires `resultTtlMs` after its batch has finished.
 *
 * @module
 */

import {
  batchIdOfTicket,
  type JobBatchPart,
  type MemberListSnapshot,
} from "../../../format/job_batch.ts";
import { PART_ITEMS_MAX } from "../../../format/machine_snapshot.ts";
import { LargeMap, LargeSet } from "../structures/large_collections.ts";
import { lowerBound } from "../structures/search.ts";

/** The approximate memory use of an empty list, and of each run of consecutive members. */
const LIST_BYTES = 400;
const RUN_BYTES = 16;

/** Lists expire at multiples of this time, as job records do. */
const STEP_MS = 1_000;

const PART_BOUNDS_MAX = 8_192;

interface SourceName {
  readonly ticket: string;
  readonly source: string;
}

interface MemberList extends SourceName {
  /** The start and end of each run, ascending. */
  readonly bounds: number[];
  finishedAtMs: number | undefined;
}

export interface ListsOwner {
  readonly identity: { readonly settings: { readonly resultTtlMs: number } };
}

export class MemberLists {
  readonly #partition: ListsOwner;
  /** By batch id and source, because readers have no ticket. */
  readonly #byName = new LargeMap<string, MemberList>();
  /** By ticket, in order of creation. */
  readonly #running = new LargeMap<string, MemberList>();
  /** In order of their verdicts. */
  readonly #finished = new LargeSet<MemberList>();
  #bytes = 0;

  constructor(partition: ListsOwner) {
    this.#partition = partition;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get firstDeadlineMs(): number {
    if (this.#finished.size === 0) return Infinity;
    const [first] = this.#finished;
    const { resultTtlMs } = this.#partition.identity.settings;
    return Math.ceil((first!.finishedAtMs! + resultTtlMs) / STEP_MS) * STEP_MS;
  }

  /** Starts the list of a new source. */
  open(name: SourceName): void {
    if (this.#partition.identity.settings.resultTtlMs > 0) this.#ensure(name, undefined);
  }

  add(ticket: string, offset: number): void {
    const bounds = this.#running.get(ticket)?.bounds;
    if (bounds === undefined) return;
    if (bounds.at(-1) === offset) bounds[bounds.length - 1]!++;
    else {
      bounds.push(offset, offset + 1);
      this.#bytes += RUN_BYTES;
    }
  }

  finish(ticket: string, nowMs: number): void {
    const list = this.#running.get(ticket);
    if (list === undefined) return;
    list.finishedAtMs = nowMs;
    this.#running.delete(ticket);
    this.#finished.add(list);
  }

  /** The members from an offset on, ascending; `undefined` if there is no list. */
  offsets(batchId: string, source: string, fromOffset: number): Generator<number> | undefined {
    const list = this.#byName.get(`${source} ${batchId}`);
    return list && offsetsIn(list.bounds, fromOffset);
  }

  /** Drops up to `countMax` expired lists, and returns their number. */
  dropExpired(nowMs: number, countMax: number): number {
    let count = 0;
    for (; count < countMax && this.firstDeadlineMs <= nowMs; count++) this.#dropOldest();
    return count;
  }

  /** Drops up to `countMax` lists of batches that finished before a time. */
  dropBefore(timeMs: number, countMax: number): void {
    for (const { finishedAtMs } of this.#finished.values().take(countMax)) {
      if (finishedAtMs! >= timeMs) return;
      this.#dropOldest();
    }
  }

  /** Drops lists to free memory, those of finished batches first. */
  evict(bytes: number): void {
    const goal = Math.max(0, this.#bytes - bytes);
    while (this.#bytes > goal) this.#dropOldest();
  }

  *capture(): Generator<JobBatchPart> {
    let lists: MemberListSnapshot[] = [];
    let size = 0;
    for (
      const { ticket, source, bounds, finishedAtMs } of [
        ...this.#finished,
        ...this.#running.values(),
      ]
    ) {
      const head = { ticket, source, ...(finishedAtMs === undefined ? {} : { finishedAtMs }) };
      for (let at = 0; at === 0 || at < bounds.length; at += PART_BOUNDS_MAX) {
        const some = bounds.slice(at, at + PART_BOUNDS_MAX);
        size += some.length;
        if (lists.push({ ...head, bounds: some }) < PART_ITEMS_MAX && size < PART_BOUNDS_MAX) {
          continue;
        }
        yield { kind: "memberLists", lists };
        [lists, size] = [[], 0];
      }
    }
    if (lists.length > 0) yield { kind: "memberLists", lists };
  }

  restore(lists: readonly MemberListSnapshot[]): void {
    for (const saved of lists) {
      const list = this.#ensure(saved, saved.finishedAtMs);
      for (const bound of saved.bounds) list.bounds.push(bound);
      this.#bytes += RUN_BYTES * saved.bounds.length / 2;
    }
  }

  #ensure({ ticket, source }: SourceName, finishedAtMs: number | undefined): MemberList {
    let list = this.#byName.get(nameOf({ ticket, source }));
    if (list !== undefined) return list;
    list = { ticket, source, bounds: [], finishedAtMs };
    this.#byName.set(nameOf(list), list);
    if (finishedAtMs === undefined) this.#running.set(ticket, list);
    else this.#finished.add(list);
    this.#bytes += LIST_BYTES;
    return list;
  }

  #dropOldest(): void {
    const [list] = this.#finished.size > 0 ? this.#finished : this.#running.values();
    if (!this.#finished.delete(list!)) this.#running.delete(list!.ticket);
    this.#byName.delete(nameOf(list!));
    this.#bytes -= LIST_BYTES + RUN_BYTES * list!.bounds.length / 2;
  }
}

function nameOf({ ticket, source }: SourceName): string {
  return `${source} ${batchIdOfTicket(ticket)}`;
}

function* offsetsIn(bounds: readonly number[], fromOffset: number): Generator<number> {
  const first = lowerBound(bounds.length / 2, (range) => bounds[2 * range + 1]! <= fromOffset);
  for (let at = 2 * first; at < bounds.length; at += 2) {
    for (let offset = Math.max(fromOffset, bounds[at]!); offset < bounds[at + 1]!; offset++) {
      yield offset;
    }
  }
}
