/**
 * What the records of a partition's live jobs will state about their messages (`JobFacts`). The
 * message itself is in the log, which the state machine cannot read when the job ends.
 *
 * @module
 */

import { hasFeature } from "../../../format/feature_level.ts";
import { batchIdOfTicket, JobBatchHeader, parseMembership } from "../../../format/job_batch.ts";
import { type JobFacts, RECORDED_KEY_LENGTH_MAX } from "../../../format/job_record.ts";
import { PART_LEASES_MAX, type PartOf } from "../../../format/machine_snapshot.ts";
import { invariant } from "../structures/invariant.ts";
import { OffsetMap } from "../structures/offset_map.ts";
import { OffsetStrings } from "../structures/offset_strings.ts";
import { RangeIndex } from "../structures/range_index.ts";
import { ENTRIES_MAX } from "./custom_ids.ts";
import type { NewMessages } from "./feature.ts";

export type FactsPart = PartOf<"publishTimes" | "attemptStarts" | "jobLabels">;

type Label = PartOf<"jobLabels">["label"];

const LABELS: readonly Label[] = ["key", "batchId"];

export class LiveFacts {
  /**
   * The publish times, by range of offsets. A message before the first range has no known time.
   * `retention.ts` drops the unused ranges.
   */
  readonly publishTimes: RangeIndex = new RangeIndex();
  /** By offset, for running jobs. The start times in the lease table are not replicated. */
  readonly starts: OffsetMap = new OffsetMap();
  /** A table is absent until its first label, because most queues have none. */
  readonly #labels: Partial<Record<Label, OffsetStrings>> = {};
  readonly #shard: { readonly level: number; readonly nowMs: number };

  constructor(shard: { readonly level: number; readonly nowMs: number }) {
    this.#shard = shard;
  }

  get isEmpty(): boolean {
    return this.publishTimes.size + this.starts.size === 0 && !this.hasLabels;
  }

  get hasLabels(): boolean {
    return (this.#labels.key?.size ?? 0) + (this.#labels.batchId?.size ?? 0) > 0;
  }

  get memoryBytes(): number {
    return this.publishTimes.memoryBytes + this.starts.memoryBytes +
      (this.#labels.key?.memoryBytes ?? 0) + (this.#labels.batchId?.memoryBytes ?? 0);
  }

  /**
   * Whether facts are recorded. Once they are, that continues after a move to a shard at a lower
   * feature level. New messages would otherwise fall into the last range, and get its publish time.
   */
  get isEnabled(): boolean {
    return hasFeature(this.#shard.level, "jobFacts") || this.publishTimes.size > 0;
  }

  /** Call before any of the new messages can end. */
  published(firstOffset: number, { count, details, members }: NewMessages): void {
    if (!this.isEnabled) return;
    const { nowMs } = this.#shard;
    if (this.publishTimes.newest !== nowMs) this.publishTimes.append(firstOffset, nowMs);
    if (details === undefined && members === undefined) return;
    let header: string | undefined;
    let membership = parseMembership(header);
    for (let position = 0; position < count; position++) {
      const key = details?.at(position).key ?? "";
      if (key.length <= RECORDED_KEY_LENGTH_MAX) this.label(firstOffset + position, "key", key);
      // A message that a full queue rejects does not join its batch.
      if (members === undefined || position >= members.countMax) continue;
      const own = members.labels.headersOf(position)[JobBatchHeader.member];
      if (own !== header) membership = parseMembership(header = own);
      if (membership === undefined) continue;
      this.label(firstOffset + position, "batchId", batchIdOfTicket(membership.ticket));
    }
  }

  /** The job must not have that label yet. */
  label(offset: number, label: Label, value: string): void {
    if (value === "" || (this.#labels[label]?.size ?? 0) >= ENTRIES_MAX) return;
    (this.#labels[label] ??= new OffsetStrings()).add(offset, value);
  }

  delivered(offset: number): void {
    if (this.isEnabled) this.starts.set(offset, this.#shard.nowMs);
  }

  get(offset: number): JobFacts {
    return {
      key: this.#labels.key?.get(offset),
      batchId: this.#labels.batchId?.get(offset),
      publishedMs: this.publishTimes.at(offset),
      startedMs: this.starts.get(offset),
    };
  }

  delete(offset: number): void {
    if (this.starts.size > 0) this.starts.delete(offset);
    if (this.hasLabels) { for (const label of LABELS) this.#labels[label]?.delete(offset); }
  }

  capture(): Iterable<FactsPart> {
    const [times, pairs] = [this.publishTimes.capture(), this.starts.pairs()];
    const labels = LABELS.map((label) => [label, this.#labels[label]?.capture() ?? []] as const);
    return function* (): Generator<FactsPart> {
      for (const ranges of times.parts()) yield { kind: "publishTimes", ...ranges };
      for (let at = 0; at < pairs.length; at += 2 * PART_LEASES_MAX) {
        yield { kind: "attemptStarts", pairs: pairs.slice(at, at + 2 * PART_LEASES_MAX) };
      }
      for (const [label, parts] of labels) {
        for (const part of parts) yield { kind: "jobLabels", label, ...part };
      }
    }();
  }

  restore(part: FactsPart): void {
    if (part.kind === "publishTimes") return this.publishTimes.restore(part);
    if (part.kind === "jobLabels") {
      return part.value.forEach((value, at) => this.label(part.offset[at]!, part.label, value));
    }
    const { pairs } = part;
    for (let at = 0; at < pairs.length; at += 2) this.starts.set(pairs[at]!, pairs[at + 1]!);
  }

  checkInvariants(
    awaitsRecord: (offset: number) => boolean,
    isLeased: (offset: number) => boolean,
  ): void {
    this.publishTimes.checkInvariants();
    invariant(this.starts.keys().every(isLeased), "Only running jobs have a start time");
    const parts = LABELS.flatMap((label) => [...this.#labels[label]?.capture() ?? []]);
    const offsets = parts.flatMap(({ offset }) => [...offset]);
    invariant(offsets.every(awaitsRecord), "Only jobs without a record have labels");
  }
}
