/**
 * The client: a connection to the cluster, and the entry point to the rest of the API.
 *
 * @module
 */

import type { QueueInfo, TrendMinute } from "../lib/wire/mod.ts";
import { type JobBatches, jobBatches } from "./batch_admin.ts";
import type { ClientCore } from "./cluster/core.ts";
import type { ListQueuesOptions } from "./cluster/queue_cache.ts";
import type { DeleteQueueOptions } from "./cluster/queue_deletion.ts";
import { jobTarget } from "./common/job_id.ts";
import type { MessagePlace } from "./common/message_id.ts";
import { checkNoOptions, checkOptionNames, type OptionNames } from "./common/option_names.ts";
import { checkType, type WaitOptions } from "./common/options.ts";
import {
  type JobOptions,
  type JobStatus,
  jobStatus,
  waitForJob,
  type WaitForJobOptions,
} from "./jobs/job_status.ts";
import { cancelJob, type Cancellation } from "./manage/cancel_job.ts";
import { ClusterAdmin } from "./manage/cluster_admin.ts";
import { explain } from "./manage/explain.ts";
import type { Explanation } from "./manage/explanation.ts";
import { LiveReports } from "./manage/live_reports.ts";
import {
  findMessage,
  findPlace,
  messageHistory,
  type MessageHistoryReport,
  type MessageReport,
  promoteMessage,
  type Promotion,
  type Removal,
  removeMessage,
} from "./manage/message_by_id.ts";
import { type WhoAmI, whoAmI } from "./manage/nodes.ts";
import { type QueueReport, queueReports } from "./manage/queue_report.ts";
import { trend } from "./manage/trend.ts";
import { Policies } from "./policy_admin.ts";
import { Users } from "./manage/users.ts";
import { startRelay } from "./outbox/relay.ts";
import type { Relay, RelayOptions } from "./outbox/relay_options.ts";
import { Queue } from "./queue.ts";
import {
  createQueue,
  type CreateQueueOptions,
  deleteQueue,
  editQueue,
  type EditQueueOptions,
  ensureQueue,
  type EnsureQueueOptions,
} from "./queue_admin.ts";
import { QueueHost } from "./queue_host.ts";
import { type CloseOptions, Shutdown } from "./shutdown.ts";
import { Topic } from "./topic.ts";
import { Topics } from "./topic_admin.ts";
import type { MessageBody } from "./typed/message_body.ts";
import { MessageSchema } from "./typed/message_schema.ts";
import type { StandardSchema } from "./typed/standard_schema.ts";

/** Options for `Client.queue()`. */
export interface QueueOptions<Value, Body = Value> {
  /**
   * Validates the JSON of each message, both on publish and on delivery. Accepts a schema from zod,
   * valibot, arktype or any other library that implements [Standard
   * Schema](https://standardschema.dev).
   */
  readonly schema: StandardSchema<Body, Value>;
}

/** Options for `Client.queue()`, with a schema for the results of jobs. */
export interface JobQueueOptions<Value, Body, Result> {
  /** See {@linkcode QueueOptions.schema}. */
  readonly schema?: StandardSchema<Body, Value>;
  /**
   * Validates each result before its job is acked, and again in `job()`, `waitForJob()` and
   * `request()`.
   */
  readonly resultSchema: StandardSchema<unknown, Result>;
}

type AnyQueueOptions = Partial<JobQueueOptions<unknown, unknown, unknown>>;

const queueOptionNames: OptionNames<AnyQueueOptions> = ["schema", "resultSchema"];

function schemaOf(
  queue: string,
  options: AnyQueueOptions | undefined,
  name: keyof AnyQueueOptions,
): MessageSchema<unknown> | undefined {
  if (options === undefined || options === null) return undefined;
  checkOptionNames("use a queue", options, queueOptionNames);
  return name in options ? new MessageSchema(queue, options[name]!) : undefined;
}

/** Exposes a client's internals to CLI commands that send requests outside the public API. */
export let coreOf: (client: Client) => ClientCore;

/** Exposes a client's publishers to the AMQP port, which publishes without promises. */
export let hostOf: (client: Client) => QueueHost;

/**
 * Drops a client's cached location of a queue that another client in this process has changed or
 * deleted.
 */
export let invalidateQueue: (client: Client, name: string) => void;

/** A connection to a cluster. Create one with {@linkcode connect}. */
export class Client implements AsyncDisposable {
  /** Topic management: create, edit, delete and list. */
  readonly topics: Topics;
  /** Job batches: groups of jobs with a completion job. */
  readonly batches: JobBatches;
  /** Cluster administration: nodes, shards and upgrades. */
  readonly cluster: ClusterAdmin;
  /** User and token management. Requires the admin permission. */
  readonly users: Users;
  /** Policies: default settings and limits for queues, by name pattern. */
  readonly policies: Policies;
  readonly #core: ClientCore;
  readonly #queues: QueueHost;
  readonly #shutdown: Shutdown;

  static {
    coreOf = (client) => client.#core;
    hostOf = (client) => client.#queues;
    invalidateQueue = (client, name) => client.#queues.invalidate(name);
  }

  /**
   * Use {@linkcode connect} to create a client.
   *
   * @ignore
   */
  constructor(core: ClientCore) {
    this.#core = core;
    this.#queues = new QueueHost(core);
    this.#shutdown = new Shutdown(core);
    this.topics = new Topics(this.#queues);
    this.batches = jobBatches(core, (name) => this.queue(name));
    this.cluster = new ClusterAdmin(core);
    this.users = new Users(core);
    this.policies = new Policies(core);
  }

  /**
   * Returns a handle for a queue with a schema, without contacting the cluster. Published messages
   * are validated and sent as JSON. Consumers find the schema's output in `value`. They never
   * receive an invalid message: it is dead-lettered with the reason.
   *
   * @param name The queue name.
   * @param options The schema.
   * @returns The queue handle.
   * @throws {TypeError} when the name is not a string, or the schema is not a Standard Schema.
   *
   * @example Usage
   * ```ts ignore
   * import * as z from "zod";
   *
   * const mails = client.queue("mails", { schema: z.object({ to: z.email(), text: z.string() }) });
   * await mails.publish({ to: "ada@example.com", text: "Your coffee is ready" });
   * await mails.work(async (mail) => await send(mail.value.to, mail.value.text));
   * ```
   */
  queue<Value, Body, _Result = unknown>(
    name: string,
    options: QueueOptions<Value, Body> & { readonly resultSchema?: never },
  ): Queue<Value, Body>;
  /** Returns a handle to a queue whose job results are validated and typed by a schema. */
  queue<Value = unknown, Body = MessageBody, Result = unknown>(
    name: string,
    options: JobQueueOptions<Value, Body, Result>,
  ): Queue<Value, Body, Result>;
  /** The same, with an explicit message type: `client.queue<Mail>("mails", { schema })`. */
  queue<Value, _Body = Value, _Result = unknown>(
    name: string,
    options: QueueOptions<Value, unknown>,
  ): Queue<Value>;
  /**
   * Returns a handle for publishing to or consuming from a queue, without contacting the cluster.
   *
   * `client.queue<Mail>("mails")` types the bodies and values for the compiler only: without a
   * schema, nothing is validated. Strings are still sent as they are, so use `text()` rather than
   * `value` to read one that may look like JSON.
   *
   * @param name The queue name.
   * @returns The queue handle.
   * @throws {TypeError} when the name is not a string.
   */
  // All overloads have the same number of type parameters, so that TypeScript can unify them
  // when a single function, such as a mock, stands in for them.
  queue<Value = unknown, _Body = Value, _Result = unknown>(
    name: string,
  ): Queue<Value, unknown extends Value ? MessageBody : Value>;
  queue(name: string, options?: AnyQueueOptions): Queue<unknown, MessageBody> {
    checkType("a queue name", name, "string");
    return new Queue(
      name,
      this.#queues,
      schemaOf(name, options, "schema"),
      schemaOf(name, options, "resultSchema"),
    );
  }

  /**
   * Creates a queue. It does nothing if the queue exists with the given settings.
   * {@linkcode ensureQueue} also accepts a queue that has other settings, and changes them.
   *
   * @param name Up to 255 bytes of UTF-8 without control characters.
   * @param options Settings of the queue, timeout and abort signal.
   * @returns The queue, once all its partitions are ready.
   * @throws {FlowMQError} with code `queueExists` when the queue exists with other settings,
   *   `queueNameInvalid` or `settingsInvalid` when the name or a setting is invalid.
   * @throws {RequestTimeoutError} when the request times out.
   */
  createQueue(name: string, options: CreateQueueOptions = {}): Promise<QueueInfo> {
    return createQueue(this.#core, name, options);
  }

  /**
   * Creates a queue, or changes the settings of one that exists: the first publish may have created
   * it with the default settings. Settings that you do not name stay as they are. `partitions` is a
   * minimum: a queue that already has more keeps them. A setting that was edited since it was
   * declared keeps the edited value, until a program declares a new one.
   *
   * @param name Up to 255 bytes of UTF-8 without control characters.
   * @param options Settings of the queue, timeout and abort signal.
   * @returns The queue, once all its partitions use these settings.
   * @throws {FlowMQError} with code `settingsInvalid` when a value is invalid, or the queue exists
   *   and the setting is immutable; `queueNameInvalid` when the name is invalid; `dataLoss` when
   *   the change can delete messages or results, and `acceptLoss` is not set.
   * @throws {RequestTimeoutError} when the request times out.
   *
   * @example When a program starts
   * ```ts ignore
   * await client.ensureQueue("mails", { leaseMs: 60_000, maxDeliveries: 10 });
   * ```
   */
  ensureQueue(name: string, options: EnsureQueueOptions = {}): Promise<QueueInfo> {
    return ensureQueue(this.#core, name, options);
  }

  /**
   * Changes settings of a queue while it is in use. Settings that you do not name stay as they are.
   *
   * @param name The queue name.
   * @param options The settings to change, timeout and abort signal.
   * @returns The queue, once all its partitions use these settings.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {FlowMQError} with code `settingsInvalid` when a value is invalid or a setting is
   *   immutable; `dataLoss` when the change can delete messages or results, and `acceptLoss` is not
   *   set.
   * @throws {RequestTimeoutError} when the request times out.
   */
  editQueue(name: string, options: EditQueueOptions): Promise<QueueInfo> {
    return editQueue(this.#core, name, options);
  }

  /**
   * Deletes a queue if it is empty, or has no consumers, or both. The check and the deletion are
   * atomic.
   *
   * @param name The queue name.
   * @param options The conditions, timeout and abort signal.
   * @returns The number of ready and delayed messages that were deleted.
   * @throws {FlowMQError} with code `queueNotEmpty` or `queueInUse` when a condition is not met,
   *   or `queueProtected` when the queue has `deletionProtection`.
   * @throws {QueueNotFoundError} when the queue does not exist.
   */
  deleteQueue(
    name: string,
    options: DeleteQueueOptions & ({ ifEmpty: boolean } | { ifUnused: boolean }),
  ): Promise<number>;
  /**
   * Deletes a queue and all messages in it.
   *
   * @param name The queue name.
   * @param options Timeout and abort signal.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when the request times out.
   */
  deleteQueue(name: string, options?: DeleteQueueOptions): Promise<void>;
  deleteQueue(name: string, options: DeleteQueueOptions = {}): Promise<number | void> {
    return deleteQueue(this.#queues, name, options);
  }

  /**
   * Lists the queues of the cluster.
   *
   * @param options A filter, and the timeout for each page of results.
   * @returns The queues, sorted by name.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async queues(options: ListQueuesOptions = {}): Promise<QueueInfo[]> {
    return await this.#core.queues.list(options);
  }

  /**
   * Lists the queues of the cluster with their message counts, like {@linkcode Queue.info}.
   *
   * @param options A filter, and the timeout for each request.
   * @returns The reports, sorted by queue name.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async queueReports(options: ListQueuesOptions = {}): Promise<QueueReport[]> {
    return await this.#core.keepAlive.during(() => queueReports(this.#core, options));
  }

  /**
   * Returns a handle for publishing to a topic and subscribing queues to it, without contacting the
   * cluster.
   *
   * @param name The topic name.
   * @returns The topic handle. `Body` types its messages, for the compiler only.
   * @throws {TypeError} when the name is not a string.
   */
  topic<Body = MessageBody>(name: string): Topic<Body> {
    checkType("a topic name", name, "string");
    checkNoOptions("use a topic", arguments[1]);
    return new Topic(name, this.#queues);
  }

  /**
   * Returns reports on all queues for callers that poll, such as dashboards.
   *
   * @ignore
   */
  liveReports(): LiveReports {
    return new LiveReports(this.#core);
  }

  /**
   * Returns per-minute statistics for the last hour: the queue depth at the end of each minute, and
   * how many messages entered and left during it. Omits minutes that the shard leaders did not
   * observe in full.
   *
   * @param queue The queue name. If omitted, the result is the total of all queues.
   * @param options Timeout and abort signal.
   * @returns The minutes, oldest first.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async trend(queue?: string, options: WaitOptions = {}): Promise<TrendMinute[]> {
    return await trend(this.#core, queue, options);
  }

  /**
   * Returns the user that this client is authenticated as, and its permissions.
   *
   * @param options Timeout and abort signal.
   * @returns The user and the permissions.
   * @throws {ConnectionLostError} when no node responds.
   */
  async whoAmI(options: WaitOptions = {}): Promise<WhoAmI> {
    return await whoAmI(this.#core, options);
  }

  /**
   * Inspects one message without consuming it.
   *
   * @param id `QUEUE/PARTITION/OFFSET`, as in `orders/0/17`, or `QUEUE/jobs/ID` for a `jobId`.
   * @param options Timeout and abort signal.
   * @returns The state of the message, even if it has left the queue.
   * @throws {TypeError} when `id` is not a message id.
   * @throws {FlowMQError} with code `partitionNotFound` when the partition does not exist.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async message(id: string, options: WaitOptions = {}): Promise<MessageReport> {
    return await findMessage(this.#core, await findPlace(this.#core, id, options), options);
  }

  /**
   * Returns the status of a job: its state, attempts, last error, progress and result. In a queue
   * with `resultTtlMs: 0`, only the state and attempts of unfinished jobs are available.
   *
   * @param id The `id` of the job's publish receipt, or `QUEUE/jobs/ID` for a `jobId`.
   * @param options Whether to include details, the timeout and the abort signal.
   * @returns The status of the job.
   * @throws {FlowMQError} with code `jobNotFound` when no such job was published, `jobInTransit`
   *   when it may be on its way from an ack or a topic, `jobRecordExpired` when its record has
   *   expired, or `noJobRecords` when it has finished in a queue that keeps no records.
   */
  async job(id: string, options: JobOptions = {}): Promise<JobStatus> {
    return await jobStatus(this.#core, jobTarget(id), options);
  }

  /**
   * Waits until a job has finished, also through failovers and outages.
   *
   * @param id The `id` of the job's publish receipt, or `QUEUE/jobs/ID` for a `jobId`.
   * @param options The longest wait, and an abort signal.
   * @returns The return value of the handler; `undefined` if the job was acked without a result.
   * @throws {JobFailedError} when the job was dead-lettered, expired, dropped or removed.
   * @throws {JobCanceledError} when it was canceled.
   * @throws {RequestTimeoutError} when it has not finished within `timeoutMs`.
   * @throws {FlowMQError} with code `resultNotStored` when the return value could not be stored,
   *   and with the codes of {@linkcode job}.
   */
  async waitForJob(id: string, options: WaitForJobOptions = {}): Promise<unknown> {
    return await waitForJob(this.#core, jobTarget(id), options);
  }

  /**
   * Removes a ready or delayed message, so that it is never delivered. Use it to cancel a delayed
   * message. Idempotent.
   *
   * @param message The id, `QUEUE/PARTITION/OFFSET` or `QUEUE/jobs/ID`, or the parts of the first.
   * @param options Timeout and abort signal.
   * @returns Whether this call removed the message, or it had already left the queue.
   * @throws {TypeError} when the string is not a message id.
   * @throws {FlowMQError} with code `messageLeased` when a consumer has leased the message,
   *   `messageNotFound` when it was never published, `partitionNotFound` when the partition does
   *   not exist.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when the request times out. The message may have been removed.
   *
   * @example Usage
   * ```ts ignore
   * const receipt = await client.queue("mails").publish("Your coffee is cold", { delayMs: 600_000 });
   * const removal = await client.removeMessage(receipt.id);
   * if (removal === "gone") console.log("Too late: it has already left the queue");
   * ```
   */
  async removeMessage(
    message: string | MessagePlace,
    options: WaitOptions = {},
  ): Promise<Removal> {
    const place = typeof message === "string"
      ? await findPlace(this.#core, message, options)
      : message;
    return await removeMessage(this.#core, place, options);
  }

  /**
   * Cancels a job, whether it is waiting or running. It is never retried or dead-lettered. The
   * signal of its handler aborts with a `JobCanceledError`, and a later ack fails. Idempotent.
   * Needs the `cancel` or `manage` permission.
   *
   * @param job The id, `QUEUE/PARTITION/OFFSET`, or its parts. `QUEUE/jobs/ID` cancels all
   *   unfinished jobs with that `jobId`, and throws `jobNotFound` if there is none, or
   *   `jobInTransit` if one may still arrive.
   * @param options Timeout and abort signal.
   * @returns Whether this call canceled the job, and in which state.
   * @throws {TypeError} when the string is not a job id.
   * @throws {FlowMQError} with code `messageNotFound` when the job was never published.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when the request times out. The job may have been canceled.
   *
   * @example Usage
   * ```ts ignore
   * const { id } = await client.queue("videos").publish("intro.mp4");
   * if (await client.cancelJob(id) === "finished") console.log("Too late: the job has finished");
   * ```
   */
  async cancelJob(job: string | MessagePlace, options: WaitOptions = {}): Promise<Cancellation> {
    const place = typeof job === "object" && job !== null ? job : jobTarget(job);
    return await cancelJob(this.#core, place, options);
  }

  /**
   * Runs a delayed message now, or skips its retry backoff. Rate limits, key order and a pause
   * still apply.
   *
   * @param message The id, `QUEUE/PARTITION/OFFSET` or `QUEUE/jobs/ID`, or the parts of the first.
   * @param options Timeout and abort signal.
   * @returns `promoted`, or the state of a message that was not delayed.
   * @throws {TypeError} when the string is not a message id.
   * @throws {FlowMQError} with code `messageBlocked` when the message would overtake an earlier
   *   delayed message of its key, `messageNotFound` when it was never published.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when no response arrives in time; the message may have been
   *   promoted.
   *
   * @example Usage
   * ```ts ignore
   * const receipt = await client.queue("mails").publish("Your coffee is cold", { delayMs: 600_000 });
   * await client.promoteMessage(receipt.id);
   * ```
   */
  async promoteMessage(
    message: string | MessagePlace,
    options: WaitOptions = {},
  ): Promise<Promotion> {
    const place = typeof message === "string"
      ? await findPlace(this.#core, message, options)
      : message;
    return await promoteMessage(this.#core, place, options);
  }

  /**
   * Returns the history of a message, even after it was acked. Requires the queue setting
   * `historyMs`.
   *
   * @param id `QUEUE/PARTITION/OFFSET`, as in `orders/0/17`, or `QUEUE/jobs/ID` for a `jobId`.
   * @param options Timeout and abort signal.
   * @returns The history events, oldest first. Empty if the queue keeps no history.
   * @throws {TypeError} when `id` is not a message id.
   * @throws {FlowMQError} with code `partitionNotFound` when the partition does not exist.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when the request times out.
   *
   * @example Usage
   * ```ts ignore
   * const { happenings } = await client.messageHistory("orders/0/17");
   * for (const { what, clientName } of happenings) console.log(what, clientName);
   * ```
   */
  async messageHistory(id: string, options: WaitOptions = {}): Promise<MessageHistoryReport> {
    return await messageHistory(this.#core, await findPlace(this.#core, id, options), options);
  }

  /**
   * Explains in one sentence why a message is not being delivered. For a queue, it explains the
   * next message of each partition. Also works while shards have no leader, as long as any node
   * responds.
   *
   * @param target A queue, or the id of a message: `QUEUE/PARTITION/OFFSET` or `QUEUE/jobs/ID`.
   * @param options Timeout and abort signal.
   * @returns One explanation for a message. For a queue, one per partition that has waiting
   *   messages.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {FlowMQError} with code `partitionNotFound` when the partition does not exist.
   */
  async explain(target: string, options: WaitOptions = {}): Promise<Explanation[]> {
    return await explain(this.#core, target, options);
  }

  /**
   * Starts a transactional outbox relay, which publishes each row of a PostgreSQL or SQLite table
   * once, and then deletes it. docs/patterns/database-outbox.md defines the table and the
   * guarantee.
   *
   * @param options The application's query function, the SQL dialect, and optional settings.
   * @returns A promise that resolves when `signal` or {@linkcode close} has stopped the relay. Its
   *   `wake()` method checks the table at once.
   * @throws {TypeError} when an option has the wrong type or is misspelled.
   * @throws {RangeError} when an option is out of range.
   *
   * @example Usage
   * ```ts ignore
   * await client.relay({ dialect: "postgres", query: (sql, values) => pool.query(sql, values) });
   * ```
   */
  relay(options: RelayOptions): Relay {
    return startRelay(this.#core, (queue) => this.#queues.publisher(queue), options);
  }

  /**
   * Closes the client. Its workers shut down first, as if their signals were aborted, and the
   * client stays usable until their running jobs have ended. Then it rejects new publishes, waits
   * until pending publishes and acks are confirmed, releases the messages of its consumers, and
   * closes its connections. Calls still pending at the timeout fail.
   *
   * @param options How long to wait. A repeated call can shorten the wait, but not extend it.
   */
  close(options: CloseOptions = {}): Promise<void> {
    return this.#shutdown.close(options);
  }

  /** Closes the client at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
