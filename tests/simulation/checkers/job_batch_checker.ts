/**
 * Checks the statuses of job batches against their members in the model, and that every job which
 * an application added is a member. `JobBatchModel` checks that no batch completes early.
 *
 * Not checked: timestamps, that a batch expires on time, and the limits of batches.
 *
 * @module
 */

import type { BatchStatus } from "../../../client/mod.ts";
import { cancelsMembers, isFinished } from "../../../format/job_batch.ts";
import type { JobBatchModel, ModelBatch } from "../model/job_batch_model.ts";
import { isAlive, type MessageState, type ModelMessage } from "../model/message_model.ts";
import type { World } from "../world/world.ts";

const COUNTS = ["succeeded", "failed", "canceled", "skipped"] as const;

const OUTCOMES: Partial<Record<MessageState, (typeof COUNTS)[number]>> = {
  acked: "succeeded",
  dead: "failed",
  expired: "failed",
  dropped: "failed",
  purged: "canceled",
  repeated: "skipped",
};

export class JobBatchChecker {
  readonly #world: World;
  readonly #model: JobBatchModel;
  /** The first final status of each batch that a client has read, as JSON. */
  readonly #finals = new Map<ModelBatch, string>();
  /** The names of the jobs that were confirmed to join each batch. */
  readonly #joined = new Map<ModelBatch, string[]>();
  readonly #cancelRequests = new Set<string>();
  /** The ids of the batches whose `seal()` has succeeded. */
  readonly #sealed = new Set<string>();

  constructor(world: World, model: JobBatchModel) {
    this.#world = world;
    this.#model = model;
  }

  /** Checks a confirmed creation. */
  created(id: string, completion: string): void {
    const stored = [...this.#model.batches].filter((batch) => batch.completion.id === completion);
    if (stored.length === 1 && stored[0]!.id === id) {
      return this.#world.counters.add("batches: created");
    }
    const what = `${completion} of ${id} is at ${stored.map((batch) => batch.id)}`;
    throw this.#world.violated("a completion job is stored once", what);
  }

  /** Checks a creation that has returned an earlier batch. */
  duplicated(id: string, queue: string, unique: string): void {
    const expected = this.#model.byKey.get(`${queue} ${unique}`)?.at(-1)?.id;
    if (id === expected) return this.#world.counters.add("batches: keys: duplicates");
    throw this.#world.violated("a duplicate is the batch of its key", `${id} is not ${expected}`);
  }

  /** Records a confirmed `seal()`. */
  sealed(id: string): void {
    this.#sealed.add(id);
  }

  /** Records a confirmed `add()`. */
  added(id: string, name: string): void {
    this.#join(this.#model.find(id)!, name);
    this.#world.counters.add("batches: members added");
  }

  /** Records a job that a confirmed ack has published with `joinBatch`. */
  addedByAck(id: string, parent: ModelMessage, name: string): void {
    const batch = this.#model.find(id)!;
    // The completion job has a batch id too, but is no member.
    if (!batch.members.some(({ message }) => message === parent)) return;
    this.#join(batch, name);
    this.#world.counters.add("batches: members added by acks");
  }

  canceling(id: string): void {
    this.#cancelRequests.add(id);
  }

  /** Call before a request. Returns the batches whose responses must have a final state. */
  finished(): ReadonlySet<ModelBatch> {
    return new Set(
      [...this.#model.batches].filter(({ completion, isFinished }) =>
        isFinished || completion.state !== "delayed"
      ),
    );
  }

  /** Checks a status. `finished` is from before its request. */
  observed(status: BatchStatus, finished: ReadonlySet<ModelBatch>): void {
    const { id, state, onFailure, total, pending } = status;
    const batch = this.#model.find(id)!;
    const counts = { succeeded: 0, failed: 0, canceled: 0, skipped: 0, pending: batch.inTransit };
    for (const { message } of batch.members) counts[OUTCOMES[message.state] ?? "pending"]++;
    const check = (invariant: string, holds: boolean) => {
      if (holds) return;
      const what = `${JSON.stringify(status)}; its members are ${JSON.stringify(counts)}`;
      throw this.#world.violated(invariant, what);
    };
    check(
      "a batch counts each member at most once",
      // Members that were unfinished at a cancellation count as canceled, however they end.
      COUNTS.every((name) =>
        status[name] <= counts[name] || name === "canceled" && cancelsMembers(status)
      ) &&
        total === COUNTS.reduce((sum, name) => sum + status[name], pending),
    );
    if (!isFinished(state)) return check("a batch's status is current", !finished.has(batch));
    const isExact = pending + counts.pending === 0 &&
      COUNTS.every((name) => status[name] === counts[name]);
    const isSuccess = onFailure === "continue" ||
      counts.failed + (batch.rule === undefined ? 0 : counts.canceled) === 0;
    const isJustified = state === "replaced" || batch.isReplaced
      ? state === "replaced" && batch.isReplaced
      : state === "completed"
      ? isExact && isSuccess
      : state === "failed"
      ? onFailure === "cancel" && status.failed > 0 || isExact && !isSuccess
      : state === "canceled"
      ? this.#cancelRequests.has(id)
      : state === "removed"
      ? batch.completion.state === "purged"
      : batch.verdict === undefined;
    check("a batch's final state and counts are exact", isJustified);
    check(
      "only the completion job of a completed batch runs",
      state === "completed" || batch.rule === undefined || batch.completion.deliveryCount === 0,
    );
    const first = this.#finals.get(batch);
    const final = JSON.stringify([state, total, COUNTS.map((name) => status[name])]);
    check("a finished batch never changes", final === (first ?? final));
    if (first !== undefined) return;
    this.#finals.set(batch, final);
    const { counters } = this.#world;
    counters.add(`batches: finished: ${state}`);
    if (state !== "completed") return;
    for (const name of COUNTS) counters.add(`batches: exact counts: ${name}`, status[name]);
  }

  /** The canceled and failed batches that have live members. */
  canceledWithLiveMembers(): string[] {
    return [...this.#model.batches]
      .filter(({ verdict, members }) =>
        verdict === "cancel" && members.some(({ message }) => isAlive(message))
      )
      .map(({ id }) => id);
  }

  /** Checks the end-of-run invariants. */
  checkEnd(): void {
    for (const [key, batches] of this.#model.byKey) this.#checkKey(key, batches);
    for (const [{ id, members, verdict }, names] of this.#joined) {
      // Otherwise it may have finished before the ack, which then publishes ordinary jobs.
      if (verdict !== "complete") continue;
      const known = new Set(members.map(({ message }) => message.id));
      const missing = names.find((name) => !known.has(name));
      if (missing === undefined) continue;
      throw this.#world.violated("a job that joins a batch is a member", `${missing} of ${id}`);
    }
  }

  #checkKey(key: string, batches: readonly ModelBatch[]): void {
    const ran = batches.filter(({ completion }) => completion.deliveryCount > 0);
    const sealed = batches.filter(({ id }) => this.#sealed.has(id));
    // A failed batch or an overflowing queue ends a completion job before its first delivery.
    const isRemoved = ({ isReplaced, completion: { state, parked } }: ModelBatch) =>
      !isReplaced &&
      (parked !== undefined || state === "purged" || state === "dropped" || state === "dead");
    if (ran.length > 1 || sealed.some((batch) => batch !== ran[0] && !isRemoved(batch))) {
      const what = `${key}: [${ran.map(({ id }) => id)}] ran, ` +
        `[${sealed.map(({ id }) => id)}] were sealed`;
      throw this.#world.violated("a key runs one completion job, that of its sealed batch", what);
    }
    if (batches.length === 1 || ran[0]?.verdict !== "complete") return;
    this.#world.counters.add("batches: keys: completed after a replacement");
  }

  #join(batch: ModelBatch, name: string): void {
    this.#joined.set(batch, [...this.#joined.get(batch) ?? [], name]);
  }
}
