/**
 * The interface of a partition's optional state, such as its history or its job records.
 *
 * `null` means "nothing to do". Hooks run on every replica: they must be deterministic, and a
 * change of their effect needs a feature level (`feature_level.ts`).
 *
 * @module
 */

import type { ArrivingMembers } from "../batches/batch_members.ts";
import type { MemberOutcome } from "../batches/member_counts.ts";
import type { NewBatch } from "../fanout/copies.ts";
import type { PublishDetails } from "../../../format/commands.ts";
import type { Feature } from "../../../format/feature_level.ts";
import type { JobEnding, JobResult, StoredResult } from "../../../format/job_record.ts";
import type {
  OffsetRuns,
  PartitionContent,
  PartitionPart,
} from "../../../format/machine_snapshot.ts";
import type { PartitionIdentity, RetainedBytes } from "../../../format/queue_info.ts";
import type { Duplicate } from "../../../format/replies.ts";
import type { DeathReason, KeyBlocker } from "../../../format/transfer.ts";
import type { Consumer } from "../messages/consumer.ts";
import type { MessageRanges } from "../messages/message_ranges.ts";
import type { Messages } from "../messages/messages.ts";
import type { HappeningName } from "../../../format/views/message_view.ts";
import type { PartitionShard } from "./history.ts";

type Hook<State, Arguments extends unknown[] = [], Result = void> =
  | ((state: State, host: FeatureHost, ...args: Arguments) => Result)
  | null;

/** A feature with the in-memory `State` per partition, which snapshots store as `Part`s. */
export interface PartitionFeature<State, Part extends PartitionContent = never> {
  readonly create: (host: FeatureHost) => State;
  /**
   * Whether the queue's settings call for the state. This only creates it; `isUnused` discards it.
   * `null` if only `Features.ensure` creates it. An old setting may be on at any feature level, so
   * a new feature that uses one must record nothing until `host.shard.level` has that feature.
   */
  readonly isEnabled: ((identity: PartitionIdentity) => boolean) | null;
  /** Whether a restore skips its parts unless it is enabled. */
  readonly needsSetting: boolean;
  /** Called when the partition is built, and when its queue's settings change. */
  readonly applySettings: Hook<State>;
  /** Whether to discard the state. Checked often, so it must be cheap. */
  readonly isUnused: Hook<State, [], boolean>;
  /**
   * Whether `create` would rebuild the state as it is. An empty partition whose features are all
   * idle is reduced to its snapshot header.
   */
  readonly isIdle: (state: State) => boolean;
  /** The memory to charge to its queue (`memory_ledger.ts`). Must take constant time. */
  readonly memoryBytes: (state: State, host: FeatureHost) => number;
  /**
   * The parts of that memory that a purge keeps, which select an error's advice. Also constant
   * time.
   */
  readonly retainedBytes: Hook<State, [], RetainedBytes>;
  /** Returns its share of the shard's budgets, when it is discarded or the partition leaves. */
  readonly release: Hook<State>;

  /** Called after a batch was stored. A deduplicated message has an offset, but is not live. */
  readonly published: Hook<State, [batch: PublishedBatch]>;
  readonly delivered: Hook<State, [offset: number, to: Consumer, deliveryCount: number]>;
  /** Called before a delivered message is requeued without a failure. */
  readonly released: Hook<State, [offset: number, by: Consumer, reason: string | undefined]>;
  /** Called before a failed delivery is retried or dead-lettered. */
  readonly failed: Hook<State, [offset: number, failure: FailedDelivery]>;
  readonly parked: Hook<State, [offset: number, reason: DeathReason]>;
  /** Called before a delayed or gated message becomes ready, because it is due. */
  readonly due: Hook<State, [offset: number]>;
  /**
   * Called before one message ends. A dead letter ends when it enters the outbox, which can be long
   * after `failed`. A purge of waiting messages calls `purging` instead.
   */
  readonly ending: Hook<State, [offset: number, ending: Ending, details: EndDetails]>;
  /** Called before all messages that are not leased end. */
  readonly purging: Hook<State, [ending: Ending]>;
  /** Called, possibly repeatedly, while no message is live. */
  readonly drained: Hook<State>;
  /** Called after a failover or a move, during which clients could not reach the partition. */
  readonly renewed: Hook<State>;
  /** Called when the partition becomes active after a move or a restore. */
  readonly arrived: Hook<State>;

  readonly deadlines: DeadlineRules<State> | null;
  readonly outbox: OutboxRules<State> | null;
  readonly logEntries: LogEntryRules<State, Part> | null;
  readonly retention: RetentionRules<State> | null;
  readonly checkInvariants: Hook<State>;

  /**
   * Captures the state as it is now. The parts are read later, once, while the state changes.
   * `omitsCopied` leaves out what a move has copied in advance.
   */
  readonly capture: [Part] extends [never] ? null
    : (state: State, omitsCopied: boolean) => Iterable<Part>;
  /** The rules for each kind of part that `capture` yields. */
  readonly parts: { readonly [Kind in Part["kind"]]: PartRules<State, Part & { kind: Kind }> };
  /** For state in the partition's snapshot header. New features use parts. */
  readonly header: HeaderRules<State> | null;
}

/**
 * The members that most features do not use. Every feature spreads them first, so that all features
 * have one hidden class. A member whose omission could lose data or leak memory unnoticed has no
 * default: the compiler makes each feature decide.
 */
export const FEATURE_DEFAULTS = {
  isEnabled: null,
  needsSetting: false,
  applySettings: null,
  delivered: null,
  released: null,
  failed: null,
  parked: null,
  due: null,
  drained: null,
  renewed: null,
  arrived: null,
  deadlines: null,
  outbox: null,
  header: null,
} as const;

/** Work that is due at a log time. */
export interface DeadlineRules<State> {
  /** `Infinity` for none. */
  firstMs(state: State, host: FeatureHost): number;
  /**
   * Does up to `countMax` steps of due work, and returns their number. `countMax` is zero or
   * negative if the command has done enough.
   */
  advance(state: State, host: FeatureHost, nowMs: number, countMax: number): number;
}

/** Messages that wait for capacity in the shard's outbox. */
export interface OutboxRules<State> {
  isWaiting(state: State): boolean;
  /** @param freed The queues whose transfers have left the outbox, if known. */
  send(state: State, host: FeatureHost, freed: readonly string[] | undefined): void;
}

/**
 * The kinds of data that features keep in the log, one for each feature. A move and a restore copy
 * each kind with its own command, so they do not compile until they handle a new one.
 */
export type LogData = "results" | "checkpoints";

/**
 * Data of a feature that exists only in log entries. Compaction deletes the entries of all other
 * data.
 */
export interface LogEntryRules<State, Part> {
  readonly data: LogData;
  /** The oldest entry that the state needs, if any. */
  firstIndex(state: State): number | undefined;
  /** The entries that a snapshot part needs, in any order. */
  indexesIn(part: Part): Iterable<number>;
  /** The size of the data, for the disk shares. Must take constant time. */
  bytes(state: State): number;
  /** The live messages that cannot be delivered if one of the entries is lost. */
  readonly dependents: ((state: State) => Iterable<DependentMessage>) | null;
}

/** A message that needs a log entry other than its own. */
export interface DependentMessage {
  readonly offset: number;
  readonly entryIndex: number;
}

/**
 * Messages whose bodies are needed even after they end. Their parts need `PartRules.retains` too.
 */
export interface RetentionRules<State> {
  /** An upper bound for their number. */
  count(state: State): number;
  /** The lowest retained offset, or any number from `lowOffset` on if none is below that. */
  lowest(state: State, lowOffset: number): number;
  /** The lowest retained offset in `[from, end)`; `Infinity` for none. */
  next(state: State, from: number, end: number): number;
  /** In any order. */
  offsets(state: State): Iterable<number>;
}

export interface PartRules<State, Part> {
  readonly restore: (state: State, part: Part) => void;
  /**
   * Translates log times, log indexes and session ids for another shard. A restore does this too.
   */
  readonly moved: ((part: Part, move: Move) => Part) | null;
  /** Translates references to other queues for a restore. `undefined` drops the part. */
  readonly restored: ((part: Part, restore: Restore) => Part | undefined) | null;
  /** The messages whose log entries compaction must keep, even if they have ended. */
  readonly retains: ((part: Part) => OffsetRuns) | null;
  /** What a cluster must support to restore the part. `subject` is a plural, for the error. */
  readonly needs: { readonly feature: Feature; readonly subject: string } | null;
}

export interface HeaderRules<State> {
  capture(state: State): Partial<PartitionPart>;
  isIn(part: PartitionPart): boolean;
  restore(state: State, part: PartitionPart): void;
  moved(part: PartitionPart, move: Move): Partial<PartitionPart>;
}

/** How the target shard of a move differs from the source shard. */
export interface Move {
  /** How far the target's log time is ahead of the source's. */
  readonly shiftMs: number;
  /** In a restore: the age of the backup. Jobs keep the dates at which they ended. */
  readonly backup?: { readonly ageMs: number; readonly restoredMs: number };
  /** The index of the entry that carries the part. */
  readonly index: number;
  /** The Raft term of the entry that contains a message in the target shard. */
  termOf(offset: number): number;
  /** Finds a job's result in the target shard, by its distance from the end of all results. */
  resultAt(bytesLeft: number, length: number): StoredResult;
  /** The log entry that holds a job's checkpoint in the target shard. */
  checkpointAt(offset: number): number;
  /** The id of a session in the target shard. */
  sessionIn(id: number): number;
}

/** The restore of one partition from a backup. */
export interface Restore {
  /** The new name of another queue; `undefined` if that queue is not restored. */
  nameOf(queue: string): string | undefined;
  /** New numbers for the sessions that the partition's parts mention, filled by those parts. */
  readonly sessionNumbers: Map<number, number>;
}

/** The features that a partition has now. */
export interface FeatureStates {
  readonly active: readonly {
    readonly feature: Pick<PartitionFeature<unknown>, "retention">;
    readonly state: unknown;
  }[];
  get<State, Part extends PartitionContent>(of: PartitionFeature<State, Part>): State | undefined;
  /** Returns a feature's state, creating it if needed. */
  ensure<State, Part extends PartitionContent>(of: PartitionFeature<State, Part>): State;
}

/** The partition, as its features see it: see `lifecycle.ts` for the transitions. */
export interface FeatureHost {
  readonly identity: PartitionIdentity;
  readonly shard: PartitionShard;
  readonly features: FeatureStates;
  /** For reading. */
  readonly messages: Messages;
  readonly ranges: MessageRanges;
  isParked(offset: number): boolean;
  /** The publisher of a message that is live, is retained, or has a job record. */
  publisherOf(offset: number): number;
  /** A live message's deliveries that were released. Its other past deliveries failed. */
  releasesOf(offset: number): number;
  releaseGated(offset: number): void;
  rejectGated(offset: number, error: string): void;
  replace(offset: number, byOffset: number): void;
  takePlaceOf(blocker: KeyBlocker, offset: number): void;
  route(offset: number, isMatched: boolean): void;
  cancel(offset: number): unknown;
  sendParked(nowMs: number, discardedMax?: number): number;
  dropWhile(excess: "isOverfull" | "hasExcessReady", countMax: number): number;
  /** Call after a transition that may have ended messages. */
  freeEnded(): void;
  /** Call after retained messages were given up outside a hook. */
  dropUnneeded(): void;
}

/** A batch to publish. */
export interface NewMessages {
  readonly count: number;
  readonly bytes: number;
  /** What the size limits count, if not `bytes`. */
  readonly countedBytes?: number;
  /** The log entry that contains the messages. */
  readonly entryIndex: number;
  readonly term: number;
  readonly details?: PublishDetails | undefined;
  readonly sessionId?: number;
  /** The publisher of all messages, or of each. */
  readonly publisher: number | readonly number[];
  /** Without labels, there is no fan-out. */
  readonly labels?: NewBatch["labels"] | undefined;
  readonly members?: ArrivingMembers | undefined;
}

export interface PublishedBatch {
  readonly given: NewMessages;
  readonly firstOffset: number;
  readonly nowMs: number;
  /** The messages that deduplication did not store. */
  repeats: Duplicate[] | undefined;
  /** By the offset of a message that debouncing replaces: the offset of its replacement. */
  replacements: ReadonlyMap<number, number> | undefined;
}

/** Why a consumer lost a message that it did not settle. */
export type Failure = "leaseExpired" | "sessionTimedOut";

export interface FailedDelivery {
  readonly event: "nacked" | "rejected" | Failure;
  readonly by: Consumer;
  /** The consumer's error. */
  readonly reason?: string | undefined;
}

/** One way in which a message ends: a row of `ENDINGS` in `lifecycle.ts`. */
export interface Ending {
  readonly counter: "acked" | "dead" | "expired" | "dropped" | "purged" | "repeated";
  readonly event: HappeningName;
  /** `deathReason` stands for the `DeathReason` in `EndDetails.detail`. */
  readonly job: JobEnding | "deathReason";
  readonly member: MemberOutcome;
  /** Whether the history keeps the message for replay. */
  readonly isReplayable?: true;
  /**
   * Set if the message is discarded without an ack: the cause, as `docs/guide/guarantees.md` lists
   * it.
   */
  readonly discardedBy?: string;
}

export interface EndDetails {
  readonly by?: Consumer;
  /** The delivery that the history event refers to. */
  readonly deliveryCount?: number;
  /** For a leased message: its deliveries, including released ones, but not one being withdrawn. */
  readonly attempts?: number;
  /** The reason of a dead letter, or the id of a replacement. */
  readonly detail?: string;
  readonly result?: JobResult | undefined;
}
