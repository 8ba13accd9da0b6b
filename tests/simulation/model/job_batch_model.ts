/**
 * Job batches across all shards. The model sees every member at once, so it checks that no batch
 * completes while a member is live or in transit.
 *
 * @module
 */

import {
  type BatchFailureRule,
  isFinished,
  JobBatchHeader,
  type Membership,
  parseMembership,
  parseTicket,
} from "../../../format/job_batch.ts";
import type { Command, CommandOf, Reply, Transfer } from "../../../server/queue/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import { decodeCommand } from "../../../lib/wire/mod.ts";
import { isAlive, type MessageState, type ModelMessage } from "./message_model.ts";
import type { ModelPartition, StoredMessage } from "./partition_model.ts";
import type { ShardHost } from "./shard_host.ts";

/** How long a partition cancels late members on arrival. */
const CANCELS_FOR_MS = 60_000;

const LOST: ReadonlySet<MessageState> = new Set(["dead", "expired", "dropped", "purged"]);

export interface ModelBatch {
  readonly id: string;
  readonly completion: ModelMessage;
  readonly rule: BatchFailureRule | undefined;
  readonly members: StoredMessage[];
  /** Members that an ack has added, and that have not reached their queue. */
  inTransit: number;
  isSealed: boolean;
  isFinished: boolean;
  isReplaced: boolean;
  /** Set once its record may have been dropped to free memory. */
  mayBeDropped?: true;
  /**
   * Set when it finishes, unless it has expired or its completion job was removed. `complete` means
   * that all members have ended, whether or not they succeeded.
   */
  verdict?: "complete" | "cancel";
  /** When each partition applied the cancellation. */
  readonly canceledAtMs: Map<ModelPartition, number>;
}

export class JobBatchModel {
  /** By token. */
  readonly #batches = new Map<string, ModelBatch>();
  /** The batch of each completion job. */
  readonly #completions = new Map<ModelMessage, ModelBatch>();
  /** The batches of each deduplication key, oldest first, by `QUEUE KEY`. */
  readonly byKey = new Map<string, readonly ModelBatch[]>();
  /** Members that the next command of their shard cancels. */
  readonly #toCancel = new Map<ModelPartition, ModelMessage[]>();

  has(token: string): boolean {
    return this.#batches.has(token);
  }

  get batches(): Iterable<ModelBatch> {
    return this.#batches.values();
  }

  find(id: string): ModelBatch | undefined {
    return this.#batches.values().find((batch) => batch.id === id);
  }

  /** Applies the key of a creation, replacing an open batch. Returns whether it is a duplicate. */
  deduplicate(
    host: ShardHost,
    entry: Entry,
    partition: ModelPartition,
    unique: string | undefined,
    reply: Reply & { kind: "jobBatch" },
  ): boolean {
    const earlier = unique ? this.byKey.get(`${partition.queue} ${unique}`)?.at(-1) : undefined;
    const isOpen = earlier && !earlier.isSealed && !earlier.isFinished && isGated(earlier);
    const isDropped = earlier?.mayBeDropped && !reply.duplicate;
    const expected = isOpen || isDropped ? undefined : earlier?.completion.offset;
    if ((reply.duplicate ? reply.batch.offset : undefined) !== expected) {
      const what = `${JSON.stringify(reply)} after ${earlier?.id}`;
      host.violated("a key returns its batch exactly if that is no longer open", entry, what);
    }
    if (isOpen) {
      earlier.isFinished = earlier.isReplaced = true;
      earlier.verdict = "cancel";
      partition.cancel(earlier.completion.offset);
      host.count("batches: keys: replaced");
    }
    return expected !== undefined;
  }

  create(
    { token, unique, rule }: CommandOf<"createBatch">,
    { queue, number }: ModelPartition,
    completion: ModelMessage,
  ): void {
    const batch: ModelBatch = {
      id: `${queue}/${number}/${completion.offset}`,
      completion,
      rule,
      members: [],
      inTransit: 0,
      isSealed: false,
      isFinished: false,
      isReplaced: false,
      canceledAtMs: new Map(),
    };
    this.#batches.set(token, batch);
    this.#completions.set(completion, batch);
    if (unique === undefined) return;
    const key = `${queue} ${unique}`;
    this.byKey.set(key, [...this.byKey.get(key) ?? [], batch]);
  }

  /** Registers the members among the messages that an entry has stored. */
  stored(host: ShardHost, entry: Entry, partition: ModelPartition, firstOffset: number): void {
    if (this.#batches.size === 0) return;
    const command = decodeCommand(entry.data);
    for (const [position, message] of partition.messagesFrom(firstOffset).entries()) {
      const membership = membershipAt(command, position);
      const batch = membership && this.#batchOf(membership.ticket);
      if (batch === undefined) continue;
      if (command.kind === "transfer") batch.inTransit--;
      batch.members.push({ partition, message });
      const sinceMs = host.nowMs - (batch.canceledAtMs.get(partition) ?? -Infinity);
      if (sinceMs < CANCELS_FOR_MS) partition.cancel(message.offset);
    }
  }

  /** Counts the members that an entry has put in the outbox. */
  posted(command: Command, transfers: readonly Transfer[]): void {
    for (const { as, position } of transfers) {
      const batch = as === "member" && this.#batchOf(membershipAt(command, position)!.ticket);
      if (batch) batch.inTransit++;
    }
  }

  passTime(partition: ModelPartition): void {
    for (const { offset } of this.#toCancel.get(partition) ?? []) partition.cancel(offset);
    this.#toCancel.delete(partition);
  }

  finishMembers(
    host: ShardHost,
    entry: Entry,
    partition: ModelPartition,
    { ticket, cancels }: CommandOf<"finishMembers">,
  ): void {
    const batch = this.#batchOf(ticket);
    if (batch === undefined || !cancels) return;
    if (!batch.isFinished) host.violated("only a finished batch cancels members", entry, ticket);
    const own = batch.members.filter((one) => one.partition === partition);
    const live = own.map(({ message }) => message).filter(isAlive);
    const isKnown = host.nowMs - (batch.canceledAtMs.get(partition) ?? -Infinity) < CANCELS_FOR_MS;
    if (!isKnown && own.length > 0) batch.canceledAtMs.set(partition, host.nowMs);
    this.#toCancel.set(partition, [...this.#toCancel.get(partition) ?? [], ...live]);
  }

  /** Only a batch whose completion job has ended may be dropped. */
  dropFinished(partition: ModelPartition): void {
    for (const [completion, batch] of this.#completions) {
      const isHere = partition.messageAt(completion.offset) === completion;
      if (isHere && !isAlive(completion)) batch.mayBeDropped = true;
    }
  }

  /** Follows the reply to a command that may have finished the batch at `offset`. */
  changed(
    host: ShardHost,
    entry: Entry,
    partition: ModelPartition,
    offset: number,
    reply: Reply,
  ): void {
    const completion = partition.messageAt(offset);
    const batch = completion && this.#completions.get(completion);
    if (batch && reply.kind === "jobBatch" && reply.batch.state === "sealed") batch.isSealed = true;
    const hasEnded = reply.kind === "jobBatch"
      ? isFinished(reply.batch.state)
      : reply.kind === "batchVerdict" && reply.verdict !== "count";
    if (batch === undefined || batch.isFinished || !hasEnded) return;
    batch.isFinished = true;
    // Otherwise the batch has expired, or its completion job was removed.
    if (!isGated(batch)) return;
    const state = reply.kind === "jobBatch" ? reply.batch.state : undefined;
    const isCompleted = reply.kind === "jobBatch"
      ? state === "completed" || reply.batch.reason !== undefined
      : reply.kind === "batchVerdict" && reply.verdict === "release";
    batch.verdict = isCompleted ? "complete" : "cancel";
    const lost = batch.members.filter(({ message }) => LOST.has(message.state)).length;
    const error = !isCompleted
      ? `The batch ${state === "canceled" ? "was canceled" : "has failed: A member failed"}`
      : lost > 0 && batch.rule !== "continue"
      ? `The batch has failed: ${lost} of its members did not succeed`
      : undefined;
    partition.endGate(batch.completion, error);
    const live = batch.members.filter(({ message }) => isAlive(message)).length;
    if (!isCompleted || live + batch.inTransit === 0) return;
    const what = `${live} are live and ${batch.inTransit} in transit`;
    host.violated("a batch completes after all its members have ended", entry, what);
  }

  #batchOf(ticket: string): ModelBatch | undefined {
    return this.#batches.get(parseTicket(ticket)?.token ?? "");
  }
}

function isGated({ completion }: ModelBatch): boolean {
  return completion.state === "delayed" && completion.deliveryCount === 0 && !completion.parked;
}

function membershipAt(command: Command, position: number): Membership | undefined {
  const labels = "batchMembers" in command ? command.batchMembers : undefined;
  return parseMembership(labels?.headersOf(position)[JobBatchHeader.member]);
}
