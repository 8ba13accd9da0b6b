/**
 * Checks what clients learn about jobs: statuses, results, waits and cancellations.
 *
 * While a request is in flight, the checker collects each status that the job has in the model. The
 * response must be one of them, so it is neither stale nor invented. Results and progress are
 * compared with the values that the handlers reported to the checker, and not with the log.
 *
 * Not checked: timestamps, `replacedBy`, that a record is dropped after its TTL, and the memory
 * limits of records.
 *
 * @module
 */

import type { Cancellation, JobStatus } from "../../../client/mod.ts";
import { formatMessageId, type MessagePlace } from "../../../client/common/message_id.ts";
import { isPendingJob } from "../../../format/job_status.ts";
import { isAlive, type ModelMessage } from "../model/message_model.ts";
import type { ModelPartition, StoredMessage } from "../model/partition_model.ts";
import type { World } from "../world/world.ts";

type CheckedField = "messageId" | "attempts" | "error" | "reason" | "progress" | "result";

/** A response: a status or a part of one, or that the job has no record. */
export type ObservedJob =
  | Pick<JobStatus, "state"> & { readonly [Name in CheckedField]?: JobStatus[Name] | undefined }
  | { readonly state: "unrecorded" };

/** A request about a job that is in flight. */
export interface JobWatch {
  readonly place: MessagePlace;
  readonly first: StoredMessage;
  /** The statuses that the job has had since the request began, by their JSON. */
  readonly statuses: Map<string, ObservedJob>;
  readonly wasCanceled: boolean;
  /** Whether its queue has been without records since the request began. */
  lackedRecords: boolean;
}

/** A delivery of a message. */
export interface DeliveryPlace extends MessagePlace {
  readonly deliveryCount: number;
}

/** The checker's view of the model. */
export interface JobLookup {
  find(place: MessagePlace): StoredMessage | undefined;
  partitionsOf(queue: string): readonly ModelPartition[];
  /** The messages with this name that have returned to a queue, oldest first. */
  returnsOf(queue: string, name: string): readonly StoredMessage[];
}

export class JobChecker {
  /** The jobs that were delivered last, oldest first. */
  readonly recent: MessagePlace[] = [];
  /** The latest jobs whose handlers take long enough to be canceled, oldest first. */
  readonly slow: MessagePlace[] = [];
  readonly #world: World;
  readonly #model: JobLookup;
  readonly #watches = new Set<JobWatch>();
  /** The results that handlers have given to their acks, by delivery count. */
  readonly #answers = new Map<ModelMessage, Map<number, unknown>>();
  /** The progress that handlers have reported, as JSON. */
  readonly #progress = new Map<ModelMessage, Set<string>>();
  /** The messages whose cancellation a call has reported as its own. */
  readonly #claimed = new Set<ModelMessage>();

  constructor(world: World, model: JobLookup) {
    this.#world = world;
    this.#model = model;
  }

  /** Call after the model has applied an entry. */
  applied(): void {
    for (const watch of this.#watches) this.#collect(watch);
  }

  /** Starts to follow a job, before a request about it is sent. */
  watch(place: MessagePlace): JobWatch {
    const first = this.#model.find(place)!;
    const wasCanceled = this.#canceledOf(first) !== undefined;
    const watch = { place, first, statuses: new Map(), wasCanceled, lackedRecords: false };
    this.#collect(watch);
    this.#watches.add(watch);
    return watch;
  }

  unwatch(watch: JobWatch): void {
    this.#watches.delete(watch);
  }

  /** Checks the response to a status request or a wait. */
  observed(watch: JobWatch, job: ObservedJob, how: "status" | "wait"): void {
    const { counters } = this.#world;
    const fields = Object.entries(job).map(([name, value]) => [name, JSON.stringify(value)]);
    const isSame = (status: Record<string, unknown>) =>
      fields.every(([name, value]) => JSON.stringify(status[name!]) === value);
    if (!watch.statuses.values().some(isSame)) {
      this.#violated("a job's status is current and exact", watch, JSON.stringify(job));
    }
    counters.add(`jobs: ${how}: ${job.state}`);
    if (job.state === "unrecorded") return;
    if (how === "wait" && isPendingJob(job.state)) {
      this.#violated("a wait ends when its job has finished", watch, job.state);
    }
    if (job.result !== undefined) counters.add("jobs: results checked");
    if (job.error !== undefined) counters.add("jobs: errors checked");
    if ((job.messageId ?? formatMessageId(watch.place)) !== formatMessageId(watch.place)) {
      counters.add("jobs: ids followed through a redrive");
    }
    if (job.progress === undefined) return;
    const progress = JSON.stringify(job.progress);
    const messages = this.#messagesOf(watch.first);
    if (!messages.some(({ message }) => this.#progress.get(message)?.has(progress))) {
      this.#violated("a job's progress was reported by its handler", watch, progress);
    }
    counters.add("jobs: progress checked");
  }

  /** Checks a request that failed because the queue keeps no records. */
  lackedRecords(watch: JobWatch): void {
    if (watch.lackedRecords) return this.#world.counters.add("jobs: queues without records");
    this.#violated("a queue with resultTtlMs keeps job records", watch, "noJobRecords");
  }

  /** Checks the response to a cancellation. */
  canceled(watch: JobWatch, cancellation: Cancellation): void {
    const message = this.#canceledOf(watch.first);
    const isOwn = cancellation === "canceledWaiting" || cancellation === "canceledRunning";
    const outcome = cancellation === "canceledWaiting" ? "waiting" : "running";
    const hasEnded = ({ state }: ObservedJob) =>
      state === "unrecorded" ||
      !isPendingJob(state) && (state !== "canceled" || cancellation === "unknown");
    const isTrue = isOwn
      ? message?.canceled?.outcomes.includes(outcome) && !watch.wasCanceled &&
        !this.#claimed.has(message)
      : cancellation === "alreadyCanceled"
      ? message !== undefined
      : watch.statuses.values().some(hasEnded);
    if (!isTrue) this.#violated("a cancellation is reported truthfully", watch, cancellation);
    if (isOwn) this.#claimed.add(message!);
    this.#world.counters.add(`jobs: cancellations: ${cancellation}`);
  }

  /** Checks the job id of a delivery. `origin` is the message that it names. */
  delivered(place: MessagePlace, origin: MessagePlace, isSlow: boolean): void {
    const { message } = this.#model.find(place)!;
    // The names of dead letters and replays do not identify one job.
    if (/[†~]/.test(message.id)) return;
    const returns = this.#model.returnsOf(place.queue, message.id);
    const isFirst = (one: ModelMessage) => returns.every((other) => other.message !== one);
    const first = this.#model.find(origin)!;
    const mayRestart = !this.#haveAllRecords(place.queue);
    if (first.message.id !== message.id || !isFirst(first.message) && !mayRestart) {
      const what = `${formatMessageId(place)} has the job id ${formatMessageId(origin)}`;
      throw this.#world.violated("a redriven job keeps its id", what);
    }
    const list = isSlow ? this.slow : this.recent;
    if (isFirst(first.message) && list.push(origin) > 20) list.shift();
  }

  /** Checks the checkpoint and the failure count that a delivery came with. */
  resumed(job: DeliveryPlace & { readonly checkpoint: unknown; readonly failures: number }): void {
    const { message, message: { checkpoints = [] } } = this.#model.find(job)!;
    const what = `delivery ${job.deliveryCount} of ${formatMessageId(job)}`;
    const isCurrent = message.state === "leased" && message.deliveryCount === job.deliveryCount;
    // A delivery that was sent before a refund still includes the refunded lease.
    const unfailed = job.deliveryCount - 1 - job.failures;
    if (isCurrent && unfailed !== message.unfailed && unfailed !== message.unfailedAtDelivery) {
      throw this.#world.violated("a delivery knows its failures", `${what} has ${job.failures}`);
    }
    const last = checkpoints.findLastIndex((one) => one.deliveryCount < job.deliveryCount);
    const json = JSON.stringify(job.checkpoint);
    if (last === -1) {
      if (json !== undefined) this.#world.counters.add("jobs: checkpoints of dead letters");
      return;
    }
    // A delivery may be sent after its lease has ended, with whatever the job has by then.
    if (!isAlive(message) || checkpoints.slice(last).some((one) => one.json === json)) {
      return this.#world.counters.add("jobs: checkpoints checked");
    }
    throw this.#world.violated("a job resumes from its last checkpoint", `${what} has ${json}`);
  }

  /** Checks that a confirmed checkpoint is in the log. */
  saved(place: MessagePlace, value: unknown): void {
    const json = JSON.stringify(value);
    if (this.#model.find(place)!.message.checkpoints?.some((one) => one.json === json)) return;
    throw this.#world.violated("a confirmed checkpoint is stored", json);
  }

  /** Records the progress that a handler reports. */
  progressing(place: MessagePlace, value: unknown): void {
    const { message } = this.#model.find(place)!;
    const values = this.#progress.get(message) ?? new Set();
    this.#progress.set(message, values.add(JSON.stringify(value)));
  }

  /** Records the result that an ack is about to send. */
  answering(place: DeliveryPlace, answer: unknown): void {
    const { message } = this.#model.find(place)!;
    const answers = this.#answers.get(message) ?? new Map();
    this.#answers.set(message, answers.set(place.deliveryCount, answer));
  }

  /** Whether a delivery was canceled while its consumer had the lease. */
  isCanceledWhileLeased(place: DeliveryPlace): boolean {
    return this.#model.find(place)!.message.canceled?.heldDelivery === place.deliveryCount;
  }

  /** Checks a cancellation that a lease holder has learned, from its signal or a failed settle. */
  notified(place: MessagePlace, how: "signal" | "settle"): void {
    this.#world.counters.add(`jobs: cancellations learned from a ${how}`);
    if (this.#model.find(place)!.message.canceled !== undefined) return;
    const what = `${formatMessageId(place)}, by a ${how}`;
    throw this.#world.violated("only a canceled job is reported as canceled", what);
  }

  /** The job's first message, and those that redrives have created for it. */
  #messagesOf(first: StoredMessage): StoredMessage[] {
    return [first, ...this.#model.returnsOf(first.partition.queue, first.message.id)];
  }

  #canceledOf(first: StoredMessage): ModelMessage | undefined {
    return this.#messagesOf(first).find(({ message }) => message.canceled)?.message;
  }

  #haveAllRecords(queue: string): boolean {
    return this.#model.partitionsOf(queue).every(({ jobs }) => jobs.isComplete);
  }

  #collect(watch: JobWatch): void {
    const add = (status: ObservedJob) => watch.statuses.set(JSON.stringify(status), status);
    const messages = this.#messagesOf(watch.first);
    const newest = messages.at(-1)!;
    // Without its newest record or a link, a job has the status of an earlier message.
    const isExact = messages.length === 1 ||
      !newest.partition.jobs.mayLack(newest.message) && this.#haveAllRecords(watch.place.queue);
    for (const { partition: { jobs, queue, number }, message } of isExact ? [newest] : messages) {
      if (!jobs.isEnabled) watch.lackedRecords = true;
      if (jobs.mayLack(message)) add({ state: "unrecorded" });
      const job = jobs.statusOf(message);
      if (job === undefined) continue;
      const { ackedDelivery = 0, progress, ...status } = job;
      const expected = {
        ...status,
        messageId: formatMessageId({ queue, partition: number, offset: message.offset }),
        progress: progress && JSON.parse(progress),
        result: this.#answers.get(message)?.get(ackedDelivery),
      };
      add(expected);
      if (jobs.mayLackReason(message)) add({ ...expected, reason: undefined });
    }
  }

  #violated(invariant: string, { place, statuses }: JobWatch, got: string): never {
    const what = `${formatMessageId(place)}: got ${got}; it was ${[...statuses.keys()].join(", ")}`;
    throw this.#world.violated(invariant, what);
  }
}
