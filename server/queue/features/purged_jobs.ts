/**
 * The jobs of one purge that have no record yet.
 *
 * A purge ends its messages at once, by swapping out the tables that held them. Their records are
 * then written in slices, which empties those tables. Meanwhile, a job's status is read from here.
 *
 * @module
 */

import { PART_LEASES_MAX, PART_RUNS_MAX, type PartOf } from "../../../format/machine_snapshot.ts";
import { FreshMessages } from "../messages/fresh_messages.ts";
import { MessageState, MessageTable } from "../messages/message_table.ts";
import type { WaitingMessages } from "../messages/messages.ts";
import { invariant } from "../structures/invariant.ts";
import { countStep } from "../structures/work.ts";
import { PARKED_DUE_MS } from "./parked_messages.ts";

type Part = PartOf<"purgedJobs">;

export interface PurgedJob {
  readonly offset: number;
  readonly attempts: number;
  readonly wasParked: boolean;
  readonly endedMs: number;
}

export class PurgedJobs {
  readonly #endedMs: number;
  readonly #fresh: FreshMessages;
  /** Also has the rows of the messages that were leased, which the purge has spared. */
  readonly #table: MessageTable;
  /** The number of the other rows. */
  #rowCount: number;
  /** No job is left below this offset. */
  #from = 0;

  constructor({ fresh, table, rowCount }: WaitingMessages, endedMs: number) {
    this.#fresh = fresh;
    this.#table = table;
    this.#rowCount = rowCount;
    this.#endedMs = endedMs;
  }

  get isEmpty(): boolean {
    return this.#fresh.size + this.#rowCount === 0;
  }

  get memoryBytes(): number {
    return 1_000 + this.#table.memoryBytes + this.#fresh.passed.memoryBytes;
  }

  get(offset: number): PurgedJob | undefined {
    const table = this.#table;
    const state = table.stateOf(offset);
    if (state === MessageState.none ? !this.#fresh.has(offset) : state === MessageState.leased) {
      return undefined;
    }
    const wasParked = table.dueMsOf(offset) === PARKED_DUE_MS;
    return { offset, attempts: table.deliveryCountOf(offset), wasParked, endedMs: this.#endedMs };
  }

  /** Removes up to `countMax` jobs, oldest first. */
  take(countMax: number): PurgedJob[] {
    const rows = this.#rows().take(Math.min(countMax, this.#rowCount)).toArray().reverse();
    const jobs: PurgedJob[] = [];
    while (jobs.length < countMax && !this.isEmpty) {
      countStep();
      const offset = Math.min(rows.at(-1) ?? Infinity, this.#fresh.oldest);
      jobs.push(this.get(offset)!);
      if (offset === rows.at(-1)) {
        this.#table.delete(rows.pop()!);
        this.#rowCount--;
      } else this.#fresh.pass(offset);
      this.#from = offset + 1;
    }
    return jobs;
  }

  capture(): Iterable<Part> {
    const copy = { fresh: this.#fresh.capture(), table: this.#table.capture() };
    return new PurgedJobs({ ...copy, rowCount: this.#rowCount }, this.#endedMs).#parts();
  }

  /** Starts a restore with the `purge` of the first part. */
  static restore({ endedMs, ...state }: NonNullable<Part["purge"]>): PurgedJobs {
    const fresh = new FreshMessages();
    fresh.state = state;
    return new PurgedJobs({ fresh, table: new MessageTable(), rowCount: 0 }, endedMs);
  }

  restore({ passed, rows }: Part): void {
    if (passed !== undefined) this.#fresh.ownPassed.restore(passed);
    for (const [at, offset] of rows?.offset.entries() ?? []) {
      const state = rows!.wasParked[at] ? MessageState.delayed : MessageState.ready;
      this.#table.set(offset, state, rows!.attempts[at]!, 0);
      if (state === MessageState.delayed) this.#table.setPlace(offset, PARKED_DUE_MS);
      this.#rowCount++;
    }
  }

  checkInvariants(hasEnded: (offset: number) => boolean): void {
    this.#fresh.checkInvariants();
    const rows = this.#rows().toArray();
    invariant(!this.isEmpty && rows.length === this.#rowCount, "A purge counts its jobs");
    invariant(rows.every(hasEnded), "A purged job has ended");
  }

  #rows(): IteratorObject<number, undefined> {
    const table = this.#table;
    return table.offsets(this.#from).filter((one) => table.stateOf(one) !== MessageState.leased);
  }

  *#parts(): Generator<Part> {
    const kind = "purgedJobs";
    yield { kind, purge: { endedMs: this.#endedMs, ...this.#fresh.state } };
    for (const passed of this.#fresh.passed.runs(PART_RUNS_MAX)) yield { kind, passed };
    while (this.#rowCount > 0) {
      const offsets = this.#rows().take(Math.min(PART_LEASES_MAX, this.#rowCount)).toArray();
      const jobs = offsets.map((offset) => this.get(offset)!);
      this.#rowCount -= jobs.length;
      this.#from = offsets.at(-1)! + 1;
      const rows = {
        offset: Float64Array.from(offsets),
        attempts: Uint32Array.from(jobs, ({ attempts }) => attempts),
        wasParked: Uint8Array.from(jobs, ({ wasParked }) => Number(wasParked)),
      };
      yield { kind, rows };
    }
  }
}
