/**
 * The members of job batches in one partition.
 *
 * For each batch, the partition is a **source** of counts, which the batch reconciler reports to
 * the batch. Consecutive members of one batch and generation share a range.
 *
 * @module
 */

import {
  formatMembership,
  JobBatchHeader,
  type JobBatchPart,
  type MemberLabels,
  parseMembership,
} from "../../../format/job_batch.ts";
import { PART_LEASES_MAX } from "../../../format/machine_snapshot.ts";
import type { Duplicate } from "../../../format/replies.ts";
import type { Messages } from "../messages/messages.ts";
import { invariant } from "../structures/invariant.ts";
import { MemberCounts, MemberOutcome } from "./member_counts.ts";
import { type ListsOwner, MemberLists } from "./member_lists.ts";
import { LargeMap, LargeSet } from "../structures/large_collections.ts";
import { groupsOf } from "../structures/groups.ts";

/**
 * How long the source of a canceled batch stays, to cancel late members before they are delivered.
 */
export const CANCELED_SOURCE_MS = 60_000;

/** The items per snapshot part of lists whose items have counts for up to 1,000 generations. */
export const PART_COUNTS_MAX = 32;

const RANGE_FIELDS = 5;

/** The members among the messages of a command. */
export interface ArrivingMembers {
  readonly labels: MemberLabels;
  /** Only a transfer has members of later generations: the ack that added them has counted them. */
  readonly isTransfer: boolean;
  /** How many sources may be created. Members of further batches become ordinary messages. */
  readonly sourcesMax: number;
  /** The same for the total number of ranges. */
  readonly rangesMax: number;
  /** Later messages are no members: their publisher gets an error, and does not count them. */
  readonly countMax: number;
  /** Whether new sources list their members. */
  readonly areListed: boolean;
}

export interface MemberSource {
  readonly ticket: string;
  /** See `SourceReport.source`. */
  readonly source: string;
  readonly counts: MemberCounts;
  /** Its ranges with live members, ascending. */
  readonly ranges: Set<MemberRange>;
  canceledAtMs: number | undefined;
}

interface MemberRange {
  start: number;
  end: number;
  /** 0 once the range is no longer in use. */
  live: number;
  readonly generation: number;
  readonly source: MemberSource;
}

/** The partition. */
export interface MembersOwner {
  readonly identity: ListsOwner["identity"] & { readonly id: number };
  cancel(offset: number): unknown;
}

/** The number of batches that `count` messages belong to, and that have no source yet. */
export function countNewSources(
  members: BatchMembers | undefined,
  labels: MemberLabels,
  count: number,
): number {
  const tickets = new LargeSet<string>();
  for (let position = 0; position < count; position++) {
    const { ticket } = parseMembership(labels.headersOf(position)[JobBatchHeader.member]) ?? {};
    if (ticket !== undefined && !members?.sources.has(ticket)) tickets.add(ticket);
  }
  return tickets.size;
}

export class BatchMembers {
  /**
   * The sources whose counts the reconciler has yet to report. Not replicated: a new leader reports
   * all sources.
   */
  readonly changed = new LargeSet<MemberSource>();
  readonly lists: MemberLists;
  readonly #partition: MembersOwner;
  readonly #messages: Messages;
  /** By ticket, in order of creation or cancellation. */
  readonly #sources = new LargeMap<string, MemberSource>();
  /** In order of cancellation. */
  readonly #canceled = new LargeSet<MemberSource>();
  /** The canceled sources that still have ranges. */
  readonly #canceling = new LargeSet<MemberSource>();
  /**
   * Ascending. Unused ranges are removed when they exceed a quarter, so that the array stays within
   * V8's maximum.
   */
  #ranges: MemberRange[] = [];
  #unusedRanges = 0;

  constructor(partition: MembersOwner, messages: Messages) {
    this.lists = new MemberLists(partition);
    this.#partition = partition;
    this.#messages = messages;
  }

  get sources(): ReadonlyMap<string, MemberSource> {
    return this.#sources;
  }

  /** The ranges with live members. */
  get rangeCount(): number {
    return this.#ranges.length - this.#unusedRanges;
  }

  get firstDeadlineMs(): number {
    if (this.#canceled.size === 0) return Infinity;
    const [canceling] = this.#canceling;
    const [canceled] = this.#canceled;
    return canceling?.canceledAtMs ?? canceled!.canceledAtMs! + CANCELED_SOURCE_MS;
  }

  /** Registers the members among the messages just published, from `firstOffset` on. */
  join(
    firstOffset: number,
    { labels, isTransfer, sourcesMax, rangesMax, countMax, areListed }: ArrivingMembers,
    repeats: readonly Duplicate[] | undefined,
    nowMs: number,
  ): void {
    const sizeMax = this.#sources.size + sourcesMax;
    // The publisher gets an error for these, and does not count them.
    const rejected = new LargeSet(repeats?.flatMap((one) => one.refusal ? [one.position] : []));
    let header: string | undefined;
    let membership = parseMembership(header);
    const end = Math.min(this.#messages.nextOffset, firstOffset + countMax);
    for (let offset = firstOffset; offset < end; offset++) {
      const own = labels.headersOf(offset - firstOffset)[JobBatchHeader.member];
      if (own !== header) membership = parseMembership(header = own);
      if (membership === undefined || rejected.has(offset - firstOffset)) continue;
      const { ticket, generation } = membership;
      if (isTransfer === (generation === 0)) continue;
      let source = this.#sources.get(ticket);
      if (source === undefined) {
        if (this.#sources.size >= sizeMax) continue;
        source = this.#create(ticket, `${this.#partition.identity.id}.${nowMs}`);
        if (areListed) this.lists.open(source);
      }
      if (source.canceledAtMs !== undefined) {
        this.#partition.cancel(offset);
        continue;
      }
      if (this.rangeCount >= rangesMax) continue;
      if (generation === 0) source.counts.join();
      if (this.#messages.has(offset)) this.#append(offset, source, generation);
      else source.counts.end(generation, MemberOutcome.skipped);
      this.changed.add(source);
    }
  }

  /**
   * Counts the members that an ack adds, and returns their positions. A message is a member only if
   * it is one generation after an acked member of the same batch.
   */
  addChildren(parents: readonly number[], labels: MemberLabels, count: number): Set<number> {
    const byHeader = new LargeMap<string | undefined, MemberRange>();
    for (const range of new LargeSet(parents.map((offset) => this.#rangeOf(offset)))) {
      if (range === undefined) continue;
      const { source: { ticket }, generation } = range;
      const header = formatMembership({ ticket, generation: generation + 1 });
      if (parseMembership(header) !== undefined) byHeader.set(header, range);
    }
    const positions = new LargeSet<number>();
    for (let position = 0; position < count; position++) {
      const parent = byHeader.get(labels.headersOf(position)[JobBatchHeader.member]);
      if (parent === undefined) continue;
      parent.source.counts.add(parent.generation + 1);
      positions.add(position);
    }
    return positions;
  }

  /** Counts a message that has ended, if it is a member. */
  ended(offset: number, outcome: MemberOutcome): void {
    const range = this.#rangeOf(offset);
    if (range !== undefined) this.#count(range, outcome, 1);
  }

  /** Counts the members that a purge removes: all but the leased ones. */
  purging(outcome: MemberOutcome): void {
    const leased = Map.groupBy(this.#messages.leases.offsets(), (offset) => this.#rangeOf(offset));
    for (const range of this.#ranges) {
      const count = range.live - (leased.get(range)?.length ?? 0);
      if (count > 0) this.#count(range, outcome, count);
    }
  }

  /** Applies the verdict of a batch that has finished. Idempotent. */
  finish(ticket: string, cancels: boolean, nowMs: number): void {
    const source = this.#sources.get(ticket);
    if (source === undefined || source.canceledAtMs !== undefined) return;
    this.changed.delete(source);
    this.#sources.delete(ticket);
    this.lists.finish(ticket, nowMs);
    if (!cancels) {
      for (const range of source.ranges) this.#retire(range);
      return;
    }
    source.canceledAtMs = nowMs;
    this.#sources.set(ticket, source);
    this.#canceled.add(source);
    if (source.ranges.size > 0) this.#canceling.add(source);
  }

  /**
   * Cancels members and drops canceled sources: up to `countMax` in total. Returns their number.
   */
  advanceTime(nowMs: number, countMax: number): number {
    let count = 0;
    for (const { ranges } of this.#canceling) {
      for (const range of ranges) {
        if (count >= countMax) return count;
        const offsets = this.#messages.offsets(range.start, range.end).take(countMax - count);
        for (const offset of offsets.toArray()) {
          this.#partition.cancel(offset);
          count++;
        }
        if (range.live > 0) return count;
      }
    }
    for (const source of this.#canceled) {
      if (count >= countMax || source.canceledAtMs! + CANCELED_SOURCE_MS > nowMs) break;
      this.#canceled.delete(source);
      this.#sources.delete(source.ticket);
      count++;
    }
    return count;
  }

  capture(): JobBatchPart[] {
    const parts: JobBatchPart[] = [];
    const sources = Array.from(this.#sources.values(), (one) => {
      const { ticket, source, counts, canceledAtMs } = one;
      const canceled = canceledAtMs === undefined ? {} : { canceledAtMs };
      return { ticket, source, counts: counts.encode(), ...canceled };
    });
    for (const some of groupsOf(sources, PART_COUNTS_MAX)) {
      parts.push({ kind: "batchSources", sources: some });
    }
    const used = this.#ranges.filter(({ live }) => live > 0);
    for (const some of groupsOf(used, PART_LEASES_MAX / 8)) {
      const tickets = new LargeMap<string, number>();
      const ranges = new Float64Array(RANGE_FIELDS * some.length);
      for (const [at, { start, end, live, generation, source: { ticket } }] of some.entries()) {
        if (!tickets.has(ticket)) tickets.set(ticket, tickets.size);
        ranges.set([start, end, live, generation, tickets.get(ticket)!], RANGE_FIELDS * at);
      }
      parts.push({ kind: "batchMembers", tickets: [...tickets.keys()], ranges });
    }
    return parts;
  }

  restore(part: Extract<JobBatchPart, { kind: "batchSources" | "batchMembers" }>): void {
    if (part.kind === "batchSources") {
      for (const { ticket, source: name, counts, canceledAtMs } of part.sources) {
        const source = this.#create(ticket, name);
        source.counts.raiseTo(counts);
        source.canceledAtMs = canceledAtMs;
        (canceledAtMs === undefined ? this.changed : this.#canceled).add(source);
      }
      return;
    }
    for (let at = 0; at < part.ranges.length; at += RANGE_FIELDS) {
      const [start = 0, end = 0, live = 0, generation = 0, ticket = 0] = part.ranges
        .subarray(at, at + RANGE_FIELDS);
      const source = this.#sources.get(part.tickets[ticket]!);
      if (source !== undefined) this.#push({ start, end, live, generation, source });
    }
    this.#canceling.clear();
    for (const source of this.#canceled) if (source.ranges.size > 0) this.#canceling.add(source);
  }

  checkInvariants(): void {
    let lastEnd = 0;
    for (const { start, end, live, source } of this.#ranges) {
      invariant(start >= lastEnd && end > start, "The ranges of batch members are ascending");
      lastEnd = end;
      if (live === 0) continue;
      const count = this.#messages.offsets(start, end).reduce((sum) => sum + 1, 0);
      invariant(count === live, "A range counts its live members");
      invariant(this.#sources.get(source.ticket) === source, "A range in use has a source");
    }
  }

  #create(ticket: string, name: string): MemberSource {
    const source: MemberSource = {
      ticket,
      source: name,
      counts: new MemberCounts(),
      ranges: new LargeSet(),
      canceledAtMs: undefined,
    };
    this.#sources.set(ticket, source);
    return source;
  }

  #append(offset: number, source: MemberSource, generation: number): void {
    this.lists.add(source.ticket, offset);
    const last = this.#ranges.at(-1);
    const continues = last?.end === offset && last.live > 0 && last.source === source &&
      last.generation === generation;
    if (!continues) {
      return this.#push({ start: offset, end: offset + 1, live: 1, generation, source });
    }
    last.end++;
    last.live++;
  }

  #push(range: MemberRange): void {
    this.#ranges.push(range);
    range.source.ranges.add(range);
  }

  #count(range: MemberRange, outcome: MemberOutcome, count: number): void {
    const { source } = range;
    source.counts.end(range.generation, outcome, count);
    if (source.canceledAtMs === undefined) this.changed.add(source);
    range.live -= count;
    if (range.live === 0) this.#retire(range);
  }

  #retire(range: MemberRange): void {
    range.live = 0;
    range.source.ranges.delete(range);
    if (range.source.ranges.size === 0) this.#canceling.delete(range.source);
    if (4 * ++this.#unusedRanges <= this.#ranges.length) return;
    this.#ranges = this.#ranges.filter(({ live }) => live > 0);
    this.#unusedRanges = 0;
  }

  #rangeOf(offset: number): MemberRange | undefined {
    const ranges = this.#ranges;
    let low = 0;
    for (let high = ranges.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (ranges[middle]!.end <= offset) low = middle + 1;
      else high = middle;
    }
    const range = ranges[low];
    return range !== undefined && range.start <= offset && range.live > 0 ? range : undefined;
  }
}
