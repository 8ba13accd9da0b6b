/**
 * Job batches as plain data: their status, tickets, headers and snapshot parts. See
 * `docs/internals/design/batches.md`.
 *
 * @module
 */

import type { MessageLabels } from "./feeds.ts";
import { COMMAND_BOUNDS } from "./limits.ts";

/** The headers of the messages of a job batch. */
export const JobBatchHeader = {
  /** On a member: `GENERATION:TICKET`. */
  member: "flowmq-batch-member",
  /** On the completion job: empty, or the batch id once the job has another id than its batch. */
  completion: "flowmq-batch-completion",
} as const;

export const BATCH_FAILURE_RULES = ["fail", "cancel", "continue"] as const;

/**
 * The failure policy of a batch, which applies to each member that does not succeed:
 *
 * - `fail`: the other members continue, and the batch fails when they have finished.
 * - `cancel`: the same, but a failed member fails the batch at once, and cancels the others.
 * - `continue`: the member is only counted, and the batch can still complete.
 */
export type BatchFailureRule = "fail" | "cancel" | "continue";

/** The failure rule of a batch, as commands, snapshots and replies have it. */
export interface BatchRules {
  /** Whether a failed member cancels the others. Released clients accept no further value. */
  readonly onFailure: "continue" | "cancel";
  /**
   * Needs the feature `successfulBatches`. Without it, a batch completes whatever its members'
   * outcomes, and its completion job also runs if it fails, expires or is canceled.
   */
  readonly rule?: BatchFailureRule;
}

export function batchRulesOf(rule: BatchFailureRule): BatchRules {
  return { onFailure: rule === "cancel" ? "cancel" : "continue", rule };
}

export const JOB_BATCH_STATES = [
  "open",
  "sealed",
  "completed",
  "failed",
  "canceled",
  "expired",
  "removed",
  "replaced",
] as const satisfies readonly JobBatchState[];

/**
 * The state of a job batch. `open` and `sealed` batches are running. The other states are final.
 */
export type JobBatchState =
  | "open"
  | "sealed"
  | "completed"
  | "failed"
  | "canceled"
  | "expired"
  | "removed"
  | "replaced";

/**
 * What a partition does with its members of a batch: keep counting, cancel them, or stop counting.
 */
export type MemberVerdict = "count" | "cancel" | "release";

/** The state and counts of a job batch. The counts no longer change once it has finished. */
export interface JobBatchInfo {
  /** The offset of its completion job. */
  readonly offset: number;
  /**
   * - `open`: members can be added.
   * - `sealed`: it ends when all members have finished.
   * - `completed`: all members have succeeded, or have finished under `onFailure: "continue"`.
   * - `failed`: a member did not succeed, or the batch exceeded a limit.
   * - `canceled`, `expired`: it ended early.
   * - `removed`: its completion job was removed, purged or canceled.
   * - `replaced`: it was still open when another batch was created with its `unique` key.
   */
  readonly state: JobBatchState;
  /** The failure policy for members that do not succeed. */
  readonly onFailure: BatchFailureRule;
  /** The members known so far, including those that members have added. */
  readonly total: number;
  /** Members that have not finished. */
  readonly pending: number;
  /** Members that were acked. */
  readonly succeeded: number;
  /** Members that were dead-lettered, expired, or dropped by a full queue. */
  readonly failed: number;
  /**
   * Members that were canceled, removed or purged, or were unfinished when the batch canceled them.
   */
  readonly canceled: number;
  /** Members that were deduplicated, or replaced by a debounced message. */
  readonly skipped: number;
  /** In milliseconds since the epoch, like the other times. */
  readonly createdAtMs: number;
  /** When the batch expires unless it has finished. */
  readonly expiresAtMs: number;
  /** When the batch reached its final state. */
  readonly finishedAtMs?: number;
  /** Why the batch failed, unless a failed member has canceled the others. */
  readonly reason?: string;
}

/** A batch in a reply. */
export type BatchReport = Omit<JobBatchInfo, "onFailure"> & BatchRules;

/** How a batch that did not complete has ended, as the predicate of a sentence. */
export function describeBatchEnd(
  { state, reason = "A member failed" }: {
    readonly state: JobBatchState;
    readonly reason?: string | undefined;
  },
): string {
  if (state === "failed") return `has failed: ${reason}`;
  return state === "expired" ? "has expired" : `was ${state}`;
}

export function isFinished(state: JobBatchState): boolean {
  return state !== "open" && state !== "sealed";
}

/** Only a request or the failure rule cancels members. An expiry or a limit never discards work. */
export function cancelsMembers(
  { state, reason }: { readonly state: JobBatchState; readonly reason?: string | undefined },
): boolean {
  return state === "canceled" || state === "replaced" ||
    (state === "failed" && reason === undefined);
}

/**
 * The parts of a ticket: `TOKEN:QUEUE/PARTITION/OFFSET`. Its holder can add members to the batch.
 */
export interface BatchTicket {
  readonly token: string;
  readonly queue: string;
  readonly partition: number;
  readonly offset: number;
}

/** The length of a token, in hex digits. */
export const BATCH_TOKEN_LENGTH = 32;

const TICKET = /^([0-9a-f]{32}):(.{1,255})\/(0|[1-9]\d{0,4})\/(0|[1-9]\d{0,14})$/su;

export function formatTicket({ token, queue, partition, offset }: BatchTicket): string {
  return `${token}:${queue}/${partition}/${offset}`;
}

/** Returns `undefined` if the string is not a ticket. */
export function parseTicket(ticket: string): BatchTicket | undefined {
  const match = TICKET.exec(ticket);
  if (match === null) return undefined;
  const [partition, offset] = [Number(match[3]), Number(match[4])];
  return { token: match[1]!, queue: match[2]!, partition, offset };
}

/**
 * Records in the first bit of a random token whether its batch has a deduplication key. The bit is
 * part of the ticket format.
 */
export function markToken(token: string, isUnique: boolean): string {
  return (parseInt(token[0]!, 16) & 7 | (isUnique ? 8 : 0)).toString(16) + token.slice(1);
}

export function batchIdOfTicket(ticket: string): string {
  return ticket.slice(BATCH_TOKEN_LENGTH + 1);
}

/** The id of the batch of which a message is a member or the completion job. */
export function batchIdOfMessage(
  message: { readonly id: string; readonly headers: { readonly [name: string]: string } },
): string | undefined {
  const { [JobBatchHeader.member]: member, [JobBatchHeader.completion]: id } = message.headers;
  if (id !== undefined) return id || message.id;
  const membership = parseMembership(member);
  return membership && batchIdOfTicket(membership.ticket);
}

/** Changes the queue in a batch id, unless `nameOf` returns `undefined`. */
export function renameBatchId(id: string, nameOf: (queue: string) => string | undefined): string {
  return id.replace(/^.+(?=\/\d+\/\d+$)/su, (queue) => nameOf(queue) ?? queue);
}

/** Changes the queue in a valid ticket. Returns `undefined` if `nameOf` does. */
export function renameTicket(
  ticket: string,
  nameOf: (queue: string) => string | undefined,
): string | undefined {
  const parts = parseTicket(ticket)!;
  const queue = nameOf(parts.queue);
  return queue === undefined ? undefined : formatTicket({ ...parts, queue });
}

/** The value of the member header. */
export interface Membership {
  readonly ticket: string;
  /** 0 for a member that was published. A member that an ack adds has its parent's plus one. */
  readonly generation: number;
}

export function formatMembership({ ticket, generation }: Membership): string {
  return `${generation}:${ticket}`;
}

/** Returns `undefined` if the header is absent or invalid. */
export function parseMembership(header: string | undefined): Membership | undefined {
  const match = header === undefined ? null : /^(0|[1-9]\d{0,5}):(.+)$/su.exec(header);
  if (match === null || !TICKET.test(match[2]!)) return undefined;
  const generation = Number(match[1]);
  if (generation >= COMMAND_BOUNDS.batchGenerationsMax) return undefined;
  return { ticket: match[2]!, generation };
}

/** The headers of the messages of a command that is flagged as having batch members. */
export type MemberLabels = Pick<MessageLabels, "headersOf">;

/** A batch in a snapshot. */
export interface JobBatchSnapshot extends BatchRules {
  readonly offset: number;
  readonly token: string;
  /** Its deduplication key, unless it was replaced. */
  readonly unique?: string;
  readonly state: JobBatchState;
  readonly createdAtMs: number;
  readonly expiresAtMs: number;
  readonly finishedAtMs?: number;
  readonly reason?: string;
  /** The number of members of generation 0, once it is sealed. */
  readonly sealedCount?: number;
  /** The sum over all sources, as in `member_counts.ts`. */
  readonly counts: readonly number[];
  /** Set once its completion job has ended: when the record is dropped, in log time. */
  readonly dropAtMs?: number;
}

/** A source of a batch: a partition that has some of its members. */
export interface MemberPlace {
  /** Identifies the source. Unlike a partition id, it survives a restore. */
  readonly source: string;
  /** Where to send the batch's verdict; empty if that queue was not restored with the batch. */
  readonly queue: string;
  readonly partition: number;
}

/** The last counts that a batch has from one source. */
export interface SourceReport extends MemberPlace {
  readonly counts: readonly number[];
}

/** The offsets of a source's members, in a snapshot. A long list continues in the next item. */
export interface MemberListSnapshot {
  readonly ticket: string;
  readonly source: string;
  /** When the batch's verdict arrived, in log time. */
  readonly finishedAtMs?: number;
  /** The start and end of each run of consecutive members, ascending. */
  readonly bounds: readonly number[];
}

/** A partition's counts for one batch, in a snapshot. */
export interface MemberSourceSnapshot {
  readonly ticket: string;
  readonly source: string;
  readonly counts: readonly number[];
  /** When the batch's cancellation arrived, in log time. */
  readonly canceledAtMs?: number;
}

/** The snapshot parts of a partition for job batches, in this order. */
export type JobBatchPart =
  /** Sorted by offset. */
  | { readonly kind: "jobBatches"; readonly batches: readonly JobBatchSnapshot[] }
  /** By the `offset` of their batch, then in order of the first report. */
  | {
    readonly kind: "batchReports";
    readonly reports: readonly (SourceReport & { readonly offset: number })[];
  }
  /** In order of creation or cancellation. */
  | { readonly kind: "batchSources"; readonly sources: readonly MemberSourceSnapshot[] }
  /** Ranges of consecutive members, ascending. Those of a ticket without a source are ignored. */
  | {
    readonly kind: "batchMembers";
    readonly tickets: readonly string[];
    /** Five numbers per range: start, end, live members, generation, and index in `tickets`. */
    readonly ranges: Float64Array;
  }
  /** Sorted by the `offset` of their batch. */
  | {
    readonly kind: "memberPlaces";
    readonly batches: readonly {
      readonly offset: number;
      readonly places: readonly MemberPlace[];
    }[];
  }
  /** Those of finished batches in order of their verdicts, then the others in order of creation. */
  | { readonly kind: "memberLists"; readonly lists: readonly MemberListSnapshot[] };
