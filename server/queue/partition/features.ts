/**
 * The features of a partition: the list of all, and those that one partition has.
 *
 * @module
 */

import { BATCHES } from "../features/batches.ts";
import { BLOCKED_KEYS } from "../features/blocked_keys.ts";
import { BULK_CHANGE } from "../features/bulk_change.ts";
import { CANCELLATIONS } from "../features/cancellations.ts";
import { CHECKPOINTS } from "../features/checkpoints.ts";
import { COOLDOWNS } from "../features/cooldowns.ts";
import { DEBOUNCE_ORDER } from "../features/debounce_order.ts";
import { DEDUPLICATION } from "../features/deduplication.ts";
import { FAN_OUT } from "../features/fan_out.ts";
import type {
  DependentMessage,
  FeatureHost,
  FeatureStates,
  LogData,
  Move,
  PartitionFeature,
  PartRules,
} from "../features/feature.ts";
import { HISTORY } from "../features/history_feature.ts";
import { JOBS } from "../features/jobs.ts";
import { LIVE_IDS } from "../features/live_ids.ts";
import { PARKING } from "../features/parked_messages.ts";
import type {
  PartitionContent,
  PartitionPart,
  SnapshotPart,
} from "../../../format/machine_snapshot.ts";
import { JOB_PUBLISHERS } from "./job_publishers.ts";

/**
 * Hooks run in the order of the rows. `deadlines` orders the work that is due, which shares a limit
 * per command. `snapshot` orders the parts, with those of the messages at 0. Released logs and
 * snapshots depend on all three orders. A new feature is the last row, without numbers.
 */
const TABLE = [
  { feature: HISTORY, deadlines: 2, snapshot: 2 },
  // Before batches: a canceled job batch would end a replaced message a second time.
  { feature: DEDUPLICATION, deadlines: 3, snapshot: -1 },
  { feature: PARKING, deadlines: 0, snapshot: 1 },
  { feature: BATCHES, deadlines: 1, snapshot: 4 },
  { feature: FAN_OUT, deadlines: 0, snapshot: 3 },
  { feature: JOBS, deadlines: 4, snapshot: 5 },
  { feature: CANCELLATIONS, deadlines: 5, snapshot: 0 },
  { feature: COOLDOWNS },
  { feature: CHECKPOINTS },
  // It ends when no other work is due.
  { feature: BULK_CHANGE, deadlines: Number.MAX_SAFE_INTEGER },
  { feature: DEBOUNCE_ORDER },
  { feature: BLOCKED_KEYS },
  { feature: LIVE_IDS },
  // Before fan-out, because `pending_copies.ts` needs the publishers of the copies that it reads.
  { feature: JOB_PUBLISHERS, snapshot: 2 },
] as const;

type KindsOf<Feature> = Feature extends { parts: infer Parts } ? keyof Parts : never;

/** The snapshot parts that belong to features. Code that handles all others is thus exhaustive. */
export type FeaturePart = Extract<
  PartitionContent,
  { kind: KindsOf<(typeof TABLE)[number]["feature"]> }
>;

type AnyFeature = PartitionFeature<unknown, FeaturePart>;
type AnyRules = PartRules<unknown, FeaturePart>;

interface Row {
  readonly feature: AnyFeature;
  readonly deadlines: number;
  readonly snapshot: number;
}

/** The orders of a row without numbers. Rows with equal numbers keep their order. */
const LAST = { deadlines: TABLE.length, snapshot: TABLE.length };

/** The cast is safe because a feature is called only with its own state and parts. */
const ROWS = TABLE.map((row) => ({ ...LAST, ...row })) as unknown as readonly Row[];

export const PARTITION_FEATURES: readonly AnyFeature[] = ROWS.map(({ feature }) => feature);

const OWNERS: ReadonlyMap<string, AnyFeature> = new Map(
  ROWS.flatMap(({ feature }) => Object.keys(feature.parts).map((kind) => [kind, feature] as const)),
);

export function isFeaturePart(part: SnapshotPart): part is FeaturePart {
  return OWNERS.has(part.kind);
}

export function rulesOf({ kind }: FeaturePart): AnyRules {
  return OWNERS.get(kind)!.parts[kind] as AnyRules;
}

/** The kinds of data that a move or a restore must copy from the log, beside the messages. */
export const LOG_DATA: readonly LogData[] = ROWS.flatMap(({ feature }) =>
  feature.logEntries?.data ?? []
);

/** The log entries that hold the data of a part's feature. */
export function logEntriesIn(part: FeaturePart): Iterable<number> {
  return OWNERS.get(part.kind)!.logEntries?.indexesIn(part) ?? [];
}

/** Whether a snapshot header has the state of a feature. */
export function hasFeatureFields(part: PartitionPart): boolean {
  return ROWS.some(({ feature }) => feature.header?.isIn(part));
}

/** Translates the features' fields of a snapshot header for another shard. */
export function movedFeatureFields(part: PartitionPart, move: Move): Partial<PartitionPart> {
  const moved = ROWS.map(({ feature: { header } }) =>
    header?.isIn(part) && header.moved(part, move)
  );
  return Object.assign({}, ...moved);
}

export interface ActiveFeature extends Row {
  readonly state: unknown;
}

/** The captured parts of the features, before and after those of the messages. */
export interface FeaturesCapture {
  readonly header: Partial<PartitionPart>;
  readonly before: readonly Iterable<SnapshotPart>[];
  readonly after: readonly Iterable<SnapshotPart>[];
}

/** The memory of an active feature whose tables are empty. */
export const FEATURE_BYTES = 900;

const NONE: readonly ActiveFeature[] = [];
const NO_CAPTURE: FeaturesCapture = { header: {}, before: [], after: [] };

/** The features that one partition uses. The others cost neither memory nor time. */
export class Features implements FeatureStates {
  /** In table order. Replaced on every change, so a hook may add or discard features. */
  active = NONE;
  readonly #host: FeatureHost;

  constructor(host: FeatureHost) {
    this.#host = host;
  }

  get<State, Part extends PartitionContent>(of: PartitionFeature<State, Part>): State | undefined {
    for (const { feature, state } of this.active) {
      if (feature === of as unknown) return state as State;
    }
    return undefined;
  }

  ensure<State, Part extends PartitionContent>(of: PartitionFeature<State, Part>): State {
    const known = this.get(of);
    if (known !== undefined) return known;
    const state = of.create(this.#host);
    const { active } = this;
    this.active = ROWS.flatMap((row) =>
      row.feature === of as unknown
        ? [{ ...row, state }]
        : active.filter(({ feature }) => feature === row.feature)
    );
    return state;
  }

  discard<State, Part extends PartitionContent>(of: PartitionFeature<State, Part>): void {
    const state = this.get(of);
    if (state === undefined) return;
    of.release?.(state, this.#host);
    this.active = this.active.filter(({ feature }) => feature !== of as unknown);
  }

  discardUnused(): void {
    for (const { feature, state } of this.active) {
      if (feature.isUnused?.(state, this.#host)) this.discard(feature);
    }
  }

  applySettings(): void {
    for (const { feature } of ROWS) {
      if (feature.isEnabled?.(this.#host.identity)) this.ensure(feature);
    }
    this.notify("applySettings");
    this.discardUnused();
  }

  /** Calls a hook that has no arguments. */
  notify(
    hook: "applySettings" | "release" | "drained" | "renewed" | "arrived" | "checkInvariants",
  ): void {
    for (const { feature, state } of this.active) feature[hook]?.(state, this.#host);
  }

  get isIdle(): boolean {
    for (const { feature, state } of this.active) if (!feature.isIdle(state)) return false;
    return true;
  }

  get memoryBytes(): number {
    let bytes = this.active.length * FEATURE_BYTES;
    for (const { feature, state } of this.active) bytes += feature.memoryBytes(state, this.#host);
    return bytes;
  }

  /** The oldest log entry that holds data of a feature; `Infinity` for none. */
  get firstEntryIndex(): number {
    let first = Infinity;
    for (const { feature, state } of this.active) {
      first = Math.min(first, feature.logEntries?.firstIndex(state) ?? Infinity);
    }
    return first;
  }

  /** The size of the features' data in the log. */
  get storedBytes(): number {
    let bytes = 0;
    for (const { feature, state } of this.active) bytes += feature.logEntries?.bytes(state) ?? 0;
    return bytes;
  }

  *dependentMessages(): Generator<DependentMessage> {
    for (const { feature, state } of this.active) {
      yield* feature.logEntries?.dependents?.(state) ?? [];
    }
  }

  get firstDeadlineMs(): number {
    let firstMs = Infinity;
    for (const { feature, state } of this.active) {
      firstMs = Math.min(firstMs, feature.deadlines?.firstMs(state, this.#host) ?? Infinity);
    }
    return firstMs;
  }

  /** Does about `countMax` steps of due work, and returns their number. */
  advanceTime(nowMs: number, countMax: number): number {
    let count = 0;
    for (const { feature, state } of this.#sortedBy("deadlines")) {
      count += feature.deadlines?.advance(state, this.#host, nowMs, countMax - count) ?? 0;
    }
    return count;
  }

  get waitsForOutbox(): boolean {
    for (const { feature, state } of this.active) if (feature.outbox?.isWaiting(state)) return true;
    return false;
  }

  sendPending(freed: readonly string[] | undefined): void {
    for (const { feature, state } of this.active) feature.outbox?.send(state, this.#host, freed);
  }

  capture(omitsCopied = false): FeaturesCapture {
    if (this.active.length === 0) return NO_CAPTURE;
    const header = {};
    const [before, after]: [Iterable<SnapshotPart>[], Iterable<SnapshotPart>[]] = [[], []];
    for (const { feature, state, snapshot } of this.#sortedBy("snapshot")) {
      Object.assign(header, feature.header?.capture(state));
      if (feature.capture !== null) {
        (snapshot < 0 ? before : after).push(feature.capture(state, omitsCopied));
      }
    }
    return { header, before, after };
  }

  restoreHeader(part: PartitionPart): void {
    for (const { feature } of ROWS) {
      if (feature.header?.isIn(part)) feature.header.restore(this.ensure(feature), part);
    }
  }

  restore(part: FeaturePart): void {
    const feature = OWNERS.get(part.kind)!;
    const state = feature.needsSetting ? this.get(feature) : this.ensure(feature);
    if (state !== undefined) rulesOf(part).restore(state, part);
  }

  #sortedBy(order: "deadlines" | "snapshot"): readonly ActiveFeature[] {
    const { active } = this;
    return active.length < 2 ? active : active.toSorted((a, b) => a[order] - b[order]);
  }
}
