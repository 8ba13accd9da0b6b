/**
 * The recurring schedules of a queue.
 *
 * @module
 */

import {
  argumentTypeError,
  ErrorCode,
  type ReplyTo,
  type RequestKind,
  type ScheduleInfo,
  type TypedRequest,
} from "../../lib/wire/mod.ts";
import type { Verb } from "../../format/rules/permissions.ts";
import { fanOutRefusal } from "../publish/checked_message.ts";
import type { ClientCore } from "../cluster/core.ts";
import { requestPartition } from "../cluster/partitions.ts";
import { awaitRemoval, QueueNotFoundError } from "../common/errors.ts";
import { checkOptionNames, extraArgumentsError } from "../common/option_names.ts";
import { waitOf, type WaitOptions } from "../common/options.ts";
import { randomId } from "../common/secure_random.ts";
import { type CheckedSchedule, checkSchedule, type ScheduleOptions } from "./schedule_options.ts";
import type { MessageBody } from "../typed/message_body.ts";
import type { MessageSchema } from "../typed/message_schema.ts";
import { findDestination, isForTopic } from "../topics/routing_key.ts";
import { captureMessage } from "../typed/capture.ts";

/** The result of `Schedules.add()` or `Schedules.ensure()`. */
export interface AddedSchedule {
  /** The schedule. */
  readonly schedule: ScheduleInfo;
  /** Whether this call created the schedule. */
  readonly created: boolean;
}

/** Options for `Schedules.ensure()`. */
export interface EnsureScheduleOptions<Body = string | Uint8Array>
  extends Omit<ScheduleOptions<Body>, "id"> {
  /** Creates the queue with the default settings if it does not exist. @default {true} */
  readonly create?: boolean | undefined;
}

/** The schedules of one queue; see `Queue.schedules`. */
export class Schedules<Body = string | Uint8Array> {
  readonly #core: ClientCore;
  readonly #queue: string;
  readonly #schema: MessageSchema<unknown> | undefined;

  /**
   * Use `Queue.schedules` to get an instance.
   *
   * @ignore
   */
  constructor(core: ClientCore, queue: string, schema?: MessageSchema<unknown>) {
    this.#core = core;
    this.#queue = queue;
    this.#schema = schema;
  }

  /**
   * Adds a schedule, which publishes its message once at each due time. Adding the same schedule
   * again returns the existing one. The queue must exist. To change a schedule, use
   * {@linkcode ensure}.
   *
   * Each message has two headers: `flowmq-schedule` is the schedule id, and
   * `flowmq-schedule-due-at` is the due time.
   *
   * @param options When to publish, and what.
   * @returns The schedule.
   * @throws {TypeError} when not exactly one of `cron` and `everyMs` is given, or when `at` or
   *   `uniqueForMs` is given, which schedules do not support.
   * @throws {RangeError} when a value is out of range.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {FlowMQError} with code `scheduleExists` when a different schedule has this id,
   *   `invalidArgument` when an option is invalid.
   *
   * @example Usage
   * ```ts ignore
   * await client.queue("reports").schedules.add({ id: "daily", cron: "0 6 * * *", body: "sales" });
   * ```
   */
  async add(options: ScheduleOptions<Body>): Promise<AddedSchedule> {
    if (arguments.length > 1) throw extraArgumentsError("add(options)");
    const own = await this.#encode(options);
    return this.#add(own.id ?? undefined, checkSchedule(own, this.#core), false, own);
  }

  /**
   * Creates a schedule, or updates the one with this id (an upsert). Use it to declare schedules at
   * startup; several processes can declare the same one. If only the message changes, the schedule
   * keeps its next due time, and a paused schedule stays paused. The queue is created if it does
   * not exist.
   *
   * @param id The schedule's id within its queue.
   * @param options When to publish, and what, as with {@linkcode add}.
   * @returns The schedule.
   * @throws {TypeError} as {@linkcode add} does.
   * @throws {RangeError} as {@linkcode add} does.
   * @throws {QueueNotFoundError} when the queue does not exist and `create` is false.
   * @throws {FlowMQError} with code `invalidArgument` when an option is invalid.
   *
   * @example Usage
   * ```ts ignore
   * await client.queue("reports").schedules.ensure("daily", { cron: "0 6 * * *", body: "sales" });
   * ```
   */
  async ensure(id: string, schedule: EnsureScheduleOptions<Body>): Promise<AddedSchedule> {
    if (arguments.length > 2) throw extraArgumentsError("ensure(id, options)");
    if (typeof id !== "string" || typeof schedule !== "object" || schedule === null) {
      throw argumentTypeError(
        "Cannot create a schedule: pass an id and then the options, " +
          'as in ensure("daily", { cron: "0 6 * * *" })',
      );
    }
    if ("id" in schedule && schedule.id !== undefined && schedule.id !== id) {
      throw argumentTypeError(`Cannot declare schedule ${id} with another id in its options`);
    }
    const { create = true, ...options } = schedule;
    checkOptionNames<EnsureScheduleOptions>("declare a schedule", { create }, ["create"]);
    const checked = checkSchedule(await this.#encode(options), this.#core);
    try {
      return await this.#add(id, checked, true, options);
    } catch (error) {
      if (!create || !(error instanceof QueueNotFoundError)) throw error;
    }
    // The cache may still have a deleted queue of this name.
    this.#core.queues.evict(this.#queue);
    await findDestination(this.#core, this.#queue, options, true, waitOf(options));
    return await this.#add(id, checked, true, options);
  }

  /** Validates and encodes the body, if the queue has a schema. */
  async #encode(options: ScheduleOptions<Body>): Promise<ScheduleOptions<MessageBody>> {
    const schema = this.#schema;
    if (schema === undefined) return captureMessage(options) as ScheduleOptions<MessageBody>;
    if (options.body === undefined) {
      throw argumentTypeError(
        `Cannot create a schedule without a body, because queue ${JSON.stringify(this.#queue)} ` +
          "has a schema: pass a body that matches it",
      );
    }
    const encode = () => schema.encode(options.body, "the messages of a schedule");
    const own = captureMessage({ ...options, body: undefined });
    const [body, again] = await Promise.all([encode(), encode()]);
    if (body.data === again.data) return { ...own, body };
    throw argumentTypeError(
      "Cannot create a schedule whose schema generates a default, such as a random id, because " +
        "every run would get the same one. Set that property in the body",
    );
  }

  async #add(
    name: string | undefined,
    { timing, message }: CheckedSchedule,
    replace: boolean,
    options: WaitOptions,
  ): Promise<AddedSchedule> {
    if (isForTopic(this.#queue, message)) {
      await findDestination(this.#core, this.#queue, message, false, waitOf(options));
    }
    if (message.unique !== undefined) {
      await this.#core.queues.find(this.#queue, waitOf(options), "publish");
      const refusal = fanOutRefusal(this.#core, this.#queue, { isUnique: true });
      if (refusal !== undefined) throw refusal;
    }
    // During a rolling upgrade, the leader may ignore `isUnnamed`, and then needs an id.
    const id = name ?? randomId(this.#core.runtime.random);
    const { schedule, created } = await this.#request(
      name === undefined
        ? "add a schedule"
        : `${replace ? "declare" : "add"} schedule ${JSON.stringify(name)}`,
      (partitionId) => {
        const wanted = { partitionId, id, timing, message };
        return replace
          ? { kind: "ensureSchedule", ...wanted, replace }
          : { kind: "addSchedule", ...wanted, isUnnamed: name === undefined };
      },
      waitOf(options),
      "publish",
    );
    return { schedule, created };
  }

  /**
   * Lists the schedules of the queue.
   *
   * @param options Timeout and abort signal.
   * @returns All schedules, in the order in which they were added.
   * @throws {QueueNotFoundError} when the queue does not exist.
   */
  async list(options: WaitOptions = {}): Promise<readonly ScheduleInfo[]> {
    const { schedules } = await this.#request(
      `list the schedules of queue ${JSON.stringify(this.#queue)}`,
      (partitionId) => ({ kind: "listSchedules", partitionId }),
      options,
    );
    return schedules;
  }

  /**
   * Removes a schedule. Messages that it has already published remain.
   *
   * @param id The schedule's id.
   * @param options Timeout and abort signal.
   * @throws {FlowMQError} with code `scheduleNotFound` when the schedule does not exist.
   */
  async remove(id: string, options: WaitOptions = {}): Promise<void> {
    const removal = this.#request(
      `remove schedule ${JSON.stringify(id)}`,
      (partitionId) => ({ kind: "removeSchedule", partitionId, id }),
      options,
      "publish",
      "manage",
    );
    await awaitRemoval(removal, ErrorCode.scheduleNotFound);
  }

  /**
   * Pauses a schedule. Runs that fall due while it is paused are skipped.
   *
   * @param id The schedule's id.
   * @param options Timeout and abort signal.
   * @returns The schedule.
   * @throws {FlowMQError} with code `scheduleNotFound` when the schedule does not exist.
   */
  async pause(id: string, options: WaitOptions = {}): Promise<ScheduleInfo> {
    return await this.#change("pause", id, options);
  }

  /**
   * Resumes a paused schedule at its next due time. An `everyMs` interval restarts from now.
   *
   * @param id The schedule's id.
   * @param options Timeout and abort signal.
   * @returns The schedule.
   * @throws {FlowMQError} with code `scheduleNotFound` when the schedule does not exist.
   */
  async resume(id: string, options: WaitOptions = {}): Promise<ScheduleInfo> {
    return await this.#change("resume", id, options);
  }

  async #change(
    what: "pause" | "resume",
    id: string,
    options: WaitOptions,
  ): Promise<ScheduleInfo> {
    const kind = `${what}Schedule` as const;
    const { schedule } = await this.#request(
      `${what} schedule ${JSON.stringify(id)}`,
      (partitionId) => ({ kind, partitionId, id }),
      options,
      "publish",
      "manage",
    );
    return schedule;
  }

  /** Sends a request to the first partition, which stores the queue's schedules. */
  async #request<K extends RequestKind>(
    what: string,
    request: (partitionId: number) => TypedRequest<K>,
    options: WaitOptions,
    ...needs: Verb[]
  ): Promise<ReplyTo<K>> {
    const first = { queue: this.#queue, partition: 0 };
    return (await requestPartition(this.#core, first, what, request, options, ...needs)).reply;
  }
}
