/**
 * Job batches in the reference model. It counts nothing incrementally: counts come from scanning
 * the members, and a batch keeps every report.
 *
 * @module
 */

import type { CommandOf } from "../../../format/commands.ts";
import {
  type BatchReport,
  describeBatchEnd,
  isFinished,
  JobBatchHeader,
  type JobBatchState,
  type MemberLabels,
  parseMembership,
} from "../../../format/job_batch.ts";
import type { Duplicate } from "../../../format/replies.ts";
import { isLive, type ModelMessage } from "./message_model.ts";
import { type ModelReply, refused } from "./model_reply.ts";
import type { ModelShard } from "./model_shard.ts";
import type { OutcomesModel } from "./outcomes_model.ts";

const RETENTION_MS = 7 * 24 * 60 * 60 * 1_000;
const RETENTION_MS_MIN = 600_000;
const CANCELED_SOURCE_MS = 60_000;

/** The position of an outcome in encoded counts. Any other state is skipped, at 4. */
const POSITIONS: Partial<Record<ModelMessage["state"], number>> = {
  acked: 1,
  dead: 2,
  expired: 2,
  dropped: 2,
  purged: 3,
};

export interface SourceModel {
  readonly ticket: string;
  readonly source: string;
  readonly members: { readonly message: ModelMessage; readonly generation: number }[];
  /** The members that were stored, if the source lists them. */
  readonly listed: number[] | undefined;
  /** The generation of each member that an ack has added. */
  readonly added: number[];
  canceledAtMs?: number;
}

export interface BatchModel {
  readonly message: ModelMessage;
  readonly command: CommandOf<"createBatch">;
  readonly createdAtMs: number;
  readonly expiresAtMs: number;
  readonly reports: CommandOf<"reportBatch">[];
  /** The sources that have reported, also after it finished. */
  readonly places: Set<string> | undefined;
  state: JobBatchState;
  reason?: string;
  sealedCount?: number;
  finishedAtMs?: number;
  dropAtMs?: number;
  isAnnounced?: boolean;
}

interface Owner {
  readonly id: number;
  readonly messages: readonly ModelMessage[];
  readonly settings: { readonly resultTtlMs: number };
  cancel(offset: number): unknown;
}

/**
 * A deduplication key within a batch, or outside all batches. It has the same text as in the
 * machine, because a debounced message uses it as its key, and keys are compared by hash.
 */
export function keyIn(scope: string | undefined, unique: string | undefined): string | undefined {
  return scope === undefined || unique === undefined ? unique : `\0${scope}${unique}`;
}

function cancels({ state, reason }: BatchModel): boolean {
  return state === "canceled" || state === "failed" && !reason || state === "replaced";
}

export class JobBatchesModel {
  batches: BatchModel[] = [];
  /** In order of creation or cancellation. */
  sources: SourceModel[] = [];
  /** The listed sources of finished batches, in order of their verdicts. */
  finishedLists: (SourceModel & { readonly finishedAtMs: number })[] = [];
  readonly #owner: Owner;
  readonly #shard: ModelShard;
  readonly #outcomes: Pick<OutcomesModel, "requeue" | "rejectGated">;

  constructor(owner: Owner, shard: ModelShard, outcomes: OutcomesModel) {
    this.#owner = owner;
    this.#shard = shard;
    this.#outcomes = outcomes;
  }

  get firstDeadlineMs(): number {
    return Math.min(
      ...this.batches.map(({ dropAtMs = Infinity }) => dropAtMs),
      ...this.finishedLists.map((list) => this.#expiryOf(list)),
      ...this.sources.map(({ canceledAtMs = Infinity, members }) =>
        canceledAtMs + (members.some(({ message }) => isLive(message)) ? 0 : CANCELED_SOURCE_MS)
      ),
    );
  }

  /** The token of the batch to which the key of a new message is scoped. */
  scopeOf(labels: MemberLabels | undefined, position: number): string | undefined {
    if (this.#shard.level < 4) return undefined;
    const own = parseMembership(labels?.headersOf(position)[JobBatchHeader.member]);
    return own?.ticket.split(":")[0];
  }

  isGated(message: ModelMessage): boolean {
    return this.batches.some((batch) => batch.message === message && !isFinished(batch.state));
  }

  /** Expires the batch of a due completion job that must not run. Returns whether it did. */
  expire(message: ModelMessage): boolean {
    const batch = this.batches.find((one) => one.message === message && !isFinished(one.state));
    if (batch?.command.rule === undefined) return false;
    this.#finish(batch, "expired");
    return true;
  }

  /** Notices completion jobs that have become due, or have ended. */
  observe(): void {
    for (const batch of this.batches) {
      const { message, state } = batch;
      if (!isFinished(state) && message.state !== "delayed") {
        this.#close(batch, isLive(message) ? "expired" : "removed");
      }
      if (!isLive(message)) batch.dropAtMs ??= this.#shard.nowMs + RETENTION_MS;
    }
  }

  advanceTime(countMax: number): number {
    this.observe();
    const { nowMs } = this.#shard;
    const canceled = this.sources.filter(({ canceledAtMs }) => canceledAtMs !== undefined);
    const steps = [
      ...canceled.flatMap(({ members }) => members).filter(({ message }) => isLive(message))
        .map(({ message }) => () => this.#owner.cancel(message.offset)),
      ...canceled.filter(({ canceledAtMs }) => canceledAtMs! + CANCELED_SOURCE_MS <= nowMs)
        .map((source) => () => this.sources = this.sources.filter((one) => one !== source)),
      ...this.batches.filter(({ dropAtMs = Infinity }) => dropAtMs <= nowMs)
        .sort((a, b) => a.dropAtMs! - b.dropAtMs!)
        .map((batch) => () => this.batches = this.batches.filter((one) => one !== batch)),
      ...this.finishedLists.filter((list) => this.#expiryOf(list) <= nowMs).map(() => () =>
        this.finishedLists.shift()
      ),
    ].slice(0, Math.max(0, countMax));
    for (const step of steps) step();
    return steps.length;
  }

  /** Registers the members among new messages. */
  join(
    messages: readonly ModelMessage[],
    labels: MemberLabels,
    isTransfer: boolean,
    repeats: readonly Duplicate[],
  ): void {
    for (const [position, message] of messages.entries()) {
      const own = parseMembership(labels.headersOf(position)[JobBatchHeader.member]);
      const isRejected = repeats.some((one) => one.position === position && one.refusal);
      if (own === undefined || isRejected || isTransfer !== own.generation > 0) continue;
      const { ticket, generation } = own;
      let source = this.sources.find((one) => one.ticket === ticket);
      if (source === undefined) {
        const name = `${this.#owner.id}.${this.#shard.nowMs}`;
        // A list with this name may have been finished in the same millisecond.
        const isListed = this.#shard.level >= 4 && this.#owner.settings.resultTtlMs > 0 &&
          !this.finishedLists.some((one) => one.ticket === ticket && one.source === name);
        const listed = isListed ? [] : undefined;
        this.sources.push(source = { ticket, source: name, members: [], added: [], listed });
      }
      if (source.canceledAtMs === undefined && isLive(message)) source.listed?.push(message.offset);
      if (source.canceledAtMs === undefined) source.members.push({ message, generation });
      else this.#owner.cancel(message.offset);
    }
  }

  /** Counts a message of an ack if it is a child of an acked member. Returns whether it is. */
  addChild(parents: readonly number[], header: string | undefined): boolean {
    const own = parseMembership(header);
    const source = this.sources.find(({ ticket, members }) =>
      ticket === own?.ticket &&
      members.some(({ message, generation }) =>
        parents.includes(message.offset) && generation + 1 === own.generation
      )
    );
    source?.added.push(own!.generation);
    return source !== undefined;
  }

  countsOf({ members, added }: SourceModel): number[] {
    const ended = members.filter(({ message }) => !isLive(message));
    const generations = [...new Set([...ended.map(({ generation }) => generation), ...added])];
    return [
      members.filter(({ generation }) => generation === 0).length,
      ...[1, 2, 3, 4].map((at) =>
        ended.filter(({ message }) => (POSITIONS[message.state] ?? 4) === at).length
      ),
      ...generations.sort((a, b) => a - b).flatMap((wanted) => [
        wanted,
        ended.filter(({ generation }) => generation === wanted).length,
        added.filter((generation) => generation === wanted).length,
      ]),
    ];
  }

  withUnique(unique: string | undefined): BatchModel | undefined {
    if (unique === undefined) return undefined;
    return this.batches.find(({ command, state }) =>
      command.unique === unique && state !== "replaced"
    );
  }

  replace(batch: BatchModel): void {
    this.#close(batch, "replaced");
    this.#owner.cancel(batch.message.offset);
  }

  open(message: ModelMessage, command: CommandOf<"createBatch">, expiresAtMs: number): ModelReply {
    const createdAtMs = this.#dateMs;
    const places = this.#shard.level >= 4 ? new Set<string>() : undefined;
    this.batches.push({
      message,
      command,
      createdAtMs,
      expiresAtMs,
      reports: [],
      places,
      state: "open",
    });
    return this.replyWith(this.batches.at(-1)!);
  }

  apply(
    command: CommandOf<
      "sealBatch" | "cancelBatch" | "reportBatch" | "finishMembers" | "batchAnnounced"
    >,
  ): ModelReply {
    if (command.kind === "batchAnnounced") {
      const batch = this.batches.find(({ message }) => message.offset === command.offset);
      if (batch !== undefined && isFinished(batch.state)) batch.isAnnounced = true;
      return { kind: "ok" };
    }
    if (command.kind === "finishMembers") {
      const source = this.sources.find(({ ticket }) => ticket === command.ticket);
      if (source === undefined || source.canceledAtMs !== undefined) return { kind: "ok" };
      this.sources = this.sources.filter((one) => one !== source);
      if (source.listed) this.finishedLists.push({ ...source, finishedAtMs: this.#shard.nowMs });
      if (command.cancels) this.sources.push({ ...source, canceledAtMs: this.#shard.nowMs });
      return { kind: "ok" };
    }
    const batch = this.batches.find(({ message, command: { token } }) =>
      message.offset === command.offset &&
      (command.kind === "cancelBatch" || command.token === token)
    );
    const isRunning = batch !== undefined && !isFinished(batch.state);
    if (command.kind === "reportBatch") {
      batch?.places?.add(command.source);
      if (isRunning) {
        batch.reports.push(command);
        this.#finishIfDone(batch);
      }
      const state = batch?.state ?? "removed";
      const verdict = !isFinished(state) ? "count" : batch && cancels(batch) ? "cancel" : "release";
      return { kind: "batchVerdict", verdict };
    }
    if (batch === undefined) return refused("batchNotFound");
    if (command.kind === "cancelBatch") {
      if (isRunning) this.#finish(batch, "canceled");
    } else if (
      batch.state === "replaced" || (batch.sealedCount ?? command.count) !== command.count
    ) {
      return refused("batchSealed");
    } else if (batch.state === "open") {
      if (command.count < this.#sum(batch, (counts) => counts[0]!)) {
        return refused("invalidArgument");
      }
      Object.assign(batch, { state: "sealed", sealedCount: command.count });
      this.#finishIfDone(batch);
    }
    return this.replyWith(batch);
  }

  dropFinished({ records }: CommandOf<"dropFinishedBatches">): ModelReply {
    const finished = this.batches.filter(({ dropAtMs }) => dropAtMs !== undefined)
      .sort((a, b) => a.dropAtMs! - b.dropAtMs!);
    for (const batch of finished.slice(0, records)) {
      if (cancels(batch) && batch.reports.length > 0 && !batch.isAnnounced) break;
      const ageMs = this.#shard.nowMs - (batch.dropAtMs! - RETENTION_MS);
      const isProtected = cancels(batch) || batch.command.unique !== undefined;
      if (isProtected && ageMs < RETENTION_MS_MIN) break;
      this.batches = this.batches.filter((one) => one !== batch);
    }
    return { kind: "ok" };
  }

  replyWith(batch: BatchModel): ModelReply {
    return { kind: "jobBatch", batch: this.infoOf(batch) };
  }

  infoOf(batch: BatchModel): BatchReport {
    const { message, state, command, createdAtMs, expiresAtMs, finishedAtMs } = batch;
    const [succeeded = 0, failed = 0, canceled = 0, skipped = 0] = [1, 2, 3, 4].map((at) =>
      this.#sum(batch, (counts) => counts[at]!)
    );
    const ended = succeeded + failed + canceled + skipped;
    const expected = this.#generations(batch).reduce((sum, one) => sum + one.expected, 0);
    const total = Math.max(ended, expected);
    return {
      ...{ offset: message.offset, state, onFailure: command.onFailure },
      ...command.rule && { rule: command.rule },
      ...batch.reason && { reason: batch.reason },
      ...{ total, pending: total - ended, succeeded, failed, canceled, skipped },
      ...{ createdAtMs, expiresAtMs, ...(finishedAtMs === undefined ? {} : { finishedAtMs }) },
    };
  }

  #expiryOf({ finishedAtMs }: { readonly finishedAtMs: number }): number {
    return Math.ceil((finishedAtMs + this.#owner.settings.resultTtlMs) / 1_000) * 1_000;
  }

  get #dateMs(): number {
    return Math.max(0, this.#shard.nowMs + this.#shard.calendarAheadMs);
  }

  /** The sum over all sources of the highest number that each has reported. */
  #sum({ reports }: BatchModel, numberOf: (counts: readonly number[]) => number): number {
    return Map.groupBy(reports, ({ source }) => source).values()
      .reduce((sum, own) => sum + Math.max(...own.map(({ counts }) => numberOf(counts))), 0);
  }

  /** Runs are too short for more than a few generations. */
  #generations(batch: BatchModel): { ended: number; expected: number }[] {
    return Array.from({ length: 20 }, (_, generation) => {
      const sum = (field: number) =>
        this.#sum(batch, (counts) => {
          const at = counts.findIndex((one, at) => at >= 5 && at % 3 === 2 && one === generation);
          return at < 0 ? 0 : counts[at + field]!;
        });
      const published = Math.max(batch.sealedCount ?? 0, this.#sum(batch, (counts) => counts[0]!));
      return { ended: sum(1), expected: generation === 0 ? published : sum(2) };
    });
  }

  #finishIfDone(batch: BatchModel): void {
    if (batch.command.onFailure === "cancel" && this.#sum(batch, (counts) => counts[2]!) > 0) {
      return this.#finish(batch, "failed");
    }
    const haveEnded = this.#generations(batch).every(({ ended, expected }) => ended >= expected);
    if (batch.state !== "sealed" || !haveEnded) return;
    const { failed, canceled } = this.infoOf(batch);
    const needsAll = batch.command.rule === "fail" || batch.command.rule === "cancel";
    if (!needsAll || failed + canceled === 0) return this.#finish(batch, "completed");
    batch.reason = `${failed + canceled} of its members did not succeed`;
    this.#finish(batch, "failed");
  }

  #finish(batch: BatchModel, state: JobBatchState): void {
    this.#close(batch, state);
    if (state === "completed" || !batch.command.rule) this.#outcomes.requeue(batch.message);
    else this.#outcomes.rejectGated(batch.message, `The batch ${describeBatchEnd(batch)}`);
  }

  #close(batch: BatchModel, state: JobBatchState): void {
    batch.state = state;
    batch.finishedAtMs = this.#dateMs;
  }
}
