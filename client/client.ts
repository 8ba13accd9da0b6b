/**
 * The client: a connection to the cluster, and the entry point to the rest of the API.
 *
 * @module
 */

import {
  argumentTypeError,
  type ClusterMetadata,
  ErrorCode,
  type NodeStatus,
  type QueueInfo,
  type TrendMinute,
} from "../wire/mod.ts";
import type { GivenSettings } from "../queue/format/settings.ts";
import { untilAborted } from "../runtime/waiting.ts";
import { compareReplicas, type ShardComparison } from "./manage/comparison.ts";
import type { ClientCore } from "./cluster/core.ts";
import type { ListQueuesOptions } from "./cluster/queue_cache.ts";
import {
  checkDeleteQueueOptions,
  deleteQueue,
  deleteQueueIf,
  type DeleteQueueOptions,
} from "./cluster/queue_deletion.ts";
import { createTemporaryQueue, deleteTemporaryQueues } from "./cluster/temporary_queues.ts";
import { Deadline } from "./common/deadline.ts";
import { hasCode, QueueNotFoundError } from "./common/errors.ts";
import { explain } from "./manage/explain.ts";
import type { Explanation } from "./manage/explanation.ts";
import { cancelJob, type Cancellation } from "./manage/cancel_job.ts";
import {
  findMessage,
  messageHistory,
  type MessageHistoryReport,
  messagePlace,
  type MessageReport,
  promoteMessage,
  type Promotion,
  type Removal,
  removeMessage,
} from "./manage/message_by_id.ts";
import {
  type ClusterNode,
  clusterNodes,
  drainNode,
  type DrainOptions,
  editCluster,
  type EditClusterOptions,
  removeNode,
} from "./manage/members.ts";
import type { MessagePlace } from "./common/message_id.ts";
import { type MovedPartition, spreadQueues } from "./manage/move_queue.ts";
import { clusterMetadata, nodeStatus, type WhoAmI, whoAmI } from "./manage/nodes.ts";
import { checkOptionNames, type OptionNames } from "./common/option_names.ts";
import { waitOf, type WaitOptions } from "./common/options.ts";
import { warnOnce } from "./common/warnings.ts";
import { startRelay } from "./outbox/relay.ts";
import type { Relay, RelayOptions } from "./outbox/relay_options.ts";
import { Queue } from "./queue.ts";
import { QueueHost } from "./queue_host.ts";
import { type QueueReport, queueReports } from "./manage/queue_report.ts";
import { LiveReports } from "./manage/live_reports.ts";
import { trend } from "./manage/trend.ts";
import type { MessageBody } from "./typed/message_body.ts";
import { MessageSchema } from "./typed/message_schema.ts";
import type { StandardSchema } from "./typed/standard_schema.ts";
import { Users } from "./manage/users.ts";
import { type BatchMember, batchMembers, type BatchMembersOptions } from "./jobs/batch_members.ts";
import { JobBatch } from "./job_batch.ts";
import {
  type BatchStatus,
  cancelBatch,
  createBatch,
  type CreateBatchOptions,
  findBatch,
  listBatches,
  type ListBatchesOptions,
  waitForBatch,
} from "./batches/batch_requests.ts";
import {
  type JobStatus,
  jobStatus,
  waitForJob,
  type WaitForJobOptions,
} from "./jobs/job_status.ts";
import { type TopicInfo, topicTarget } from "../queue/format/topic.ts";
import { Topic } from "./topic.ts";
import {
  checkBareTopicName,
  type CreateTopicOptions,
  deleteTopic,
  type DeleteTopicOptions,
  type EditTopicOptions,
  listTopics,
  type ListTopicsOptions,
  putTopic,
} from "./topics/topic_requests.ts";
import { jobTarget } from "./common/job_id.ts";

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
  /** Validates each result before its job is acked, and again in `job()` and `waitForJob()`. */
  readonly resultSchema: StandardSchema<unknown, Result>;
}

/** A subset of a queue's settings, and changes to its tags. */
export type SomeQueueSettings = {
  readonly [Name in keyof GivenSettings]?: GivenSettings[Name] | undefined;
};

/** Options for `createQueue()`: queue settings, timeout and abort signal. */
export interface CreateQueueOptions extends SomeQueueSettings, WaitOptions {
  /**
   * Deletes the queue when this client closes or its session expires. A failover does not delete
   * it. Backups do not restore it.
   *
   * @default {false}
   */
  readonly temporary?: boolean | undefined;
  /** If the queue exists, return it unchanged, whatever its settings. @default {false} */
  readonly acceptExisting?: boolean | undefined;
}

/** Options for `editQueue()`: the settings to change, timeout and abort signal. */
export interface EditQueueOptions extends SomeQueueSettings, WaitOptions {}

/** Options for `close()`. */
export interface CloseOptions {
  /**
   * The time limit for the whole call. Jobs that still run shortly before it are aborted and released.
   * @default {the time that the workers need to shut down, plus the client's requestTimeoutMs}
   */
  readonly timeoutMs?: number | undefined;
}

type AnyQueueOptions = Partial<JobQueueOptions<unknown, unknown, unknown>>;

const queueOptionNames: OptionNames<AnyQueueOptions> = ["schema", "resultSchema"];

/** Extracts the queue settings that the caller specified. */
function settingsOf(options: CreateQueueOptions): GivenSettings {
  const {
    signal: _signal,
    timeoutMs: _timeoutMs,
    temporary: _temporary,
    acceptExisting: _accepts,
    ...settings
  } = options;
  checkBareTopicName("deadLetterTopic", options.deadLetterTopic);
  for (const tags of [options.tags, options.changeTags]) {
    // Fail here, because nodes reject the whole frame if it contains the key `__proto__`.
    if (typeof tags !== "object" || !Object.hasOwn(tags, "__proto__")) continue;
    throw argumentTypeError("Cannot use __proto__ as a tag name: it is reserved");
  }
  return Object.fromEntries(Object.entries(settings).filter(([, value]) => value !== undefined));
}

/**
 * Returns the schema, if any. Ignores a non-object, because earlier versions ignored the second
 * argument.
 */
function schemaOf(
  queue: string,
  options: AnyQueueOptions | undefined,
  name: keyof AnyQueueOptions,
): MessageSchema<unknown> | undefined {
  if (typeof options !== "object" || options === null) return undefined;
  checkOptionNames("use a queue", options, queueOptionNames, queueOptionNames);
  return name in options ? new MessageSchema(queue, options[name]!) : undefined;
}

/** Exposes a client's internals to CLI commands that send requests outside the public API. */
export let coreOf: (client: Client) => ClientCore;

/** Exposes a client's publishers to the AMQP port, which publishes without promises. */
export let hostOf: (client: Client) => QueueHost;

/** Drops a client's cached location of a queue that another client in this process has changed or deleted. */
export let invalidateQueue: (client: Client, name: string) => void;

/** A connection to a cluster. Create one with {@linkcode connect}. */
export class Client implements AsyncDisposable {
  /** User and token management. Requires the admin permission. */
  readonly users: Users;
  readonly #core: ClientCore;
  readonly #queues: QueueHost;
  #closing: Promise<void> | undefined;
  /**
   * Aborted when the timeout of a second `close()` call expires, which cuts the first one short.
   */
  readonly #closeOverdue = new AbortController();

  static {
    coreOf = (client) => client.#core;
    hostOf = (client) => client.#queues;
    invalidateQueue = (client, name) => {
      client.#core.queues.evict(name);
      client.#queues.deleted(name);
    };
  }

  /**
   * Use {@linkcode connect} to create a client.
   *
   * @ignore
   */
  constructor(core: ClientCore) {
    this.#core = core;
    this.#queues = new QueueHost(core);
    this.users = new Users(core);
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
   * `client.queue<Mail>("mails")` types the bodies and values for the compiler only: without a schema, nothing is validated.
   * Strings are still sent as they are, so use `text()` rather than `value` to read one that may look like JSON.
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
    if (typeof name !== "string") {
      throw argumentTypeError(
        `Cannot use a queue name that is not a string: current type is ${typeof name}`,
      );
    }
    return new Queue(
      name,
      this.#queues,
      schemaOf(name, options, "schema"),
      schemaOf(name, options, "resultSchema"),
    );
  }

  /**
   * Creates a queue. Creating it again with the same settings does nothing. {@linkcode ensureQueue} also
   * accepts a queue that has other settings, and changes them.
   *
   * @param name Up to 255 bytes of UTF-8 without control characters.
   * @param options Settings of the queue, timeout and abort signal.
   * @returns The queue, once all its partitions are ready.
   * @throws {FlowMQError} with code `queueExists` when the queue exists with other settings,
   *   `queueNameInvalid` or `settingsInvalid` when the name or a setting is invalid.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async createQueue(name: string, options: CreateQueueOptions = {}): Promise<QueueInfo> {
    if (options.temporary) {
      return await createTemporaryQueue(this.#core, name, settingsOf(options), waitOf(options));
    }
    const { acceptExisting = false } = options;
    const create = (accepts: boolean) =>
      this.#core.queues.create(name, settingsOf(options), accepts, waitOf(options));
    try {
      return await create(acceptExisting);
    } catch (error) {
      // Without settings, the request looks like a publisher's first use, which a node may disallow.
      if (!acceptExisting || !hasCode(error, ErrorCode.queueNotFound)) throw error;
      return await create(false);
    }
  }

  /**
   * Creates a queue, or changes the settings of one that exists: the first publish may have created it with
   * the default settings. Settings that you do not name stay as they are. `partitions` is a minimum: a queue that
   * already has more keeps them.
   *
   * @param name Up to 255 bytes of UTF-8 without control characters.
   * @param options Settings of the queue, timeout and abort signal.
   * @returns The queue, once all its partitions use these settings.
   * @throws {FlowMQError} with code `settingsInvalid` when a value is invalid, or the queue exists
   *   and the setting is immutable; `queueNameInvalid` when the name is invalid.
   * @throws {RequestTimeoutError} when the request times out.
   *
   * @example When a program starts
   * ```ts ignore
   * await client.ensureQueue("mails", { leaseMs: 60_000, maxDeliveries: 10 });
   * ```
   */
  async ensureQueue(name: string, options: CreateQueueOptions = {}): Promise<QueueInfo> {
    for (;;) {
      try {
        return await this.createQueue(name, options);
      } catch (error) {
        if (!hasCode(error, ErrorCode.queueExists)) throw error;
      }
      try {
        const info = await this.editQueue(name, await this.#withoutShrinking(name, options));
        if (info.settings.forDeadLetters && !options.forDeadLetters && options.maxDeliveries) {
          warnOnce(
            `maxDeliveries of ${name}`,
            `ignores maxDeliveries of queue ${JSON.stringify(name)} and drops its rejected ` +
              "messages, because it is a dead-letter queue (forDeadLetters). " +
              "Set its deadLetterQueue to make it a work queue.",
          );
        }
        return info;
      } catch (error) {
        // If the queue was deleted between the create and the edit, loop to create it again.
        if (!(error instanceof QueueNotFoundError)) throw error;
      }
    }
  }

  /**
   * Omits `partitions` from the options if the queue already has more, because an edit cannot
   * remove partitions.
   */
  async #withoutShrinking(name: string, options: CreateQueueOptions): Promise<CreateQueueOptions> {
    if (options.partitions === undefined) return options;
    const { settings } = await this.#core.queues.refresh(name, waitOf(options));
    return options.partitions < settings.partitions
      ? { ...options, partitions: undefined }
      : options;
  }

  /**
   * Changes settings of a queue while it is in use. Settings that you do not name stay as they are.
   *
   * @param name The queue name.
   * @param options The settings to change, timeout and abort signal.
   * @returns The queue, once all its partitions use these settings.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {FlowMQError} with code `settingsInvalid` when a value is invalid or a setting is
   *   immutable.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async editQueue(name: string, options: EditQueueOptions): Promise<QueueInfo> {
    const settings = settingsOf(options);
    return await this.#core.queues.edit(name, { settings }, waitOf(options));
  }

  /**
   * Deletes a queue if it is empty, or has no consumers, or both. The check and the deletion are
   * atomic.
   *
   * @param name The queue name.
   * @param options The conditions, timeout and abort signal.
   * @returns The number of ready and delayed messages that were deleted.
   * @throws {FlowMQError} with code `queueNotEmpty` or `queueInUse` when a condition is not met.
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
  async deleteQueue(name: string, options: DeleteQueueOptions = {}): Promise<number | void> {
    checkDeleteQueueOptions(options);
    const { ifEmpty, ifUnused, ...wait } = options;
    let isKept = false;
    try {
      if (ifEmpty === undefined && ifUnused === undefined) {
        return await deleteQueue(this.#core, name, wait);
      }
      const queue = await this.#core.queues.refresh(name, wait, "manage");
      return await deleteQueueIf(this.#core, queue, options);
    } catch (error) {
      isKept = hasCode(error, ErrorCode.queueNotEmpty, ErrorCode.queueInUse);
      throw error;
    } finally {
      if (!isKept) invalidateQueue(this, name);
    }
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
    if (typeof name !== "string") {
      throw argumentTypeError(
        `Cannot use a topic name that is not a string: current type is ${typeof name}`,
      );
    }
    return new Topic(name, this.#queues);
  }

  /**
   * Creates a topic. Creating it again with the same options does nothing.
   *
   * @param name Up to 249 bytes of UTF-8 without control characters.
   * @param options Options of the topic, timeout and abort signal.
   * @returns The topic.
   * @throws {FlowMQError} with code `topicExists` when the topic exists with other options, or a
   *   queue is named `topic:NAME`.
   */
  async createTopic(name: string, options: CreateTopicOptions = {}): Promise<TopicInfo> {
    checkBareTopicName("a topic name", name);
    return await putTopic(this.#core, "create", name, options);
  }

  /**
   * Creates a topic, or changes the options of one that exists. Options that you do not name stay
   * as they are.
   *
   * @param name Up to 249 bytes of UTF-8 without control characters.
   * @param options Options of the topic, timeout and abort signal.
   * @returns The topic.
   * @throws {FlowMQError} with code `topicExists` when a queue is named `topic:NAME`.
   */
  async ensureTopic(name: string, options: EditTopicOptions = {}): Promise<TopicInfo> {
    checkBareTopicName("a topic name", name);
    return await putTopic(this.#core, "ensure", name, options);
  }

  /**
   * Changes options of a topic. Options that you do not name stay as they are.
   *
   * @param name The topic name.
   * @param options The options to change, timeout and abort signal.
   * @returns The topic.
   * @throws {TopicNotFoundError} when the topic does not exist.
   */
  async editTopic(name: string, options: EditTopicOptions): Promise<TopicInfo> {
    return await putTopic(this.#core, "edit", name, options);
  }

  /**
   * Deletes a topic, and the subscriptions from and to it.
   *
   * @param name The topic name.
   * @param options Conditions, timeout and abort signal.
   * @throws {TopicNotFoundError} when the topic does not exist.
   * @throws {FlowMQError} with code `topicInUse` when copies still wait for their queues, unless
   *   `force` is set; with `ifUnused`, also when the topic has subscriptions.
   */
  async deleteTopic(name: string, options: DeleteTopicOptions = {}): Promise<void> {
    try {
      await deleteTopic(this.#core, name, options);
    } finally {
      invalidateQueue(this, topicTarget(name));
    }
  }

  /**
   * Lists the topics of the cluster, with their counts.
   *
   * @param options A filter, and the timeout for each page of results.
   * @returns The topics, sorted by name.
   */
  async listTopics(options: ListTopicsOptions = {}): Promise<TopicInfo[]> {
    return await listTopics(this.#core, options);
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
   * @throws {FlowMQError} with code `unknownRequest` when the node is older than 0.3.0.
   */
  async whoAmI(options: WaitOptions = {}): Promise<WhoAmI> {
    return await whoAmI(this.#core, options);
  }

  /**
   * Rebalances all queues across the shards while they are in use, for example after adding shards.
   * Partitions move from the shards with the most partitions to those with the fewest, as with
   * {@linkcode Queue.move}. Queues that are adding partitions are skipped.
   *
   * @param options The timeout for each request. Aborting `signal` only stops waiting: moves that
   *   have started continue, and another call waits for the remaining ones.
   * @returns The partitions that have moved.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async spreadQueues(options: WaitOptions = {}): Promise<MovedPartition[]> {
    return await spreadQueues(this.#core, options);
  }

  /**
   * Returns the cluster topology: the nodes, and the leader of each shard.
   *
   * @param options Timeout and abort signal.
   * @returns The topology as seen by one node.
   * @throws {ConnectionLostError} when no node responds.
   */
  async metadata(options: WaitOptions = {}): Promise<ClusterMetadata> {
    return await clusterMetadata(this.#core, options);
  }

  /**
   * Adds shards to a running cluster. New queues and new partitions are distributed across all
   * shards.
   *
   * @param options The target number of shards, timeout and abort signal.
   * @returns Resolves when the new shards are available. Does nothing if the cluster already has
   *   that many.
   * @throws {FlowMQError} with code `invalidArgument` when the cluster already has more shards,
   *   `unknownRequest` when a node is too old to support this.
   * @throws {RequestTimeoutError} when the shards are not available in time, or a node is
   *   unreachable.
   */
  async editCluster(options: EditClusterOptions): Promise<void> {
    await editCluster(this.#core, options);
  }

  /**
   * Finalizes a rolling upgrade that was deferred with `--hold-upgrade`, which enables the features
   * of the version that all nodes now run. After this, no node can be downgraded. Idempotent.
   *
   * @param options Timeout and abort signal.
   * @returns Resolves when the change is committed.
   * @throws {FlowMQError} with code `unknownRequest` when the node that handles the request is too
   *   old.
   * @throws {RequestTimeoutError} when another node stays unreachable or runs an older version; see
   *   `cause`.
   */
  async finishUpgrade(options: WaitOptions = {}): Promise<void> {
    const request = { kind: "finishUpgrade" } as const;
    await this.#core.shards.request("finish the upgrade", request, options);
  }

  /**
   * Lists the cluster's members, including nodes that are joining or leaving. For their health, see
   * {@linkcode nodeStatus}.
   *
   * @param options Timeout and abort signal.
   * @returns The nodes, sorted by id. Empty until all nodes run FlowMQ 0.3.0 or later.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async nodes(options: WaitOptions = {}): Promise<ClusterNode[]> {
    return await clusterNodes(this.#core, options);
  }

  /**
   * Permanently removes a node from the cluster. The node transfers its leaderships, its replicas
   * are removed, and its process exits. Idempotent.
   *
   * @param nodeId The node id. The node may already be down.
   * @param options Timeout and abort signal.
   * @returns Resolves when the removal is committed. {@linkcode nodes} shows the progress, and
   *   lists the node until it has left.
   * @throws {FlowMQError} with code `invalidArgument` when a majority of the other nodes is not
   *   reachable.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async removeNode(nodeId: number, options: WaitOptions = {}): Promise<void> {
    await removeNode(this.#core, nodeId, options);
  }

  /**
   * Moves all leaderships off a node, so that it can be stopped without disruption. The node
   * remains a voting member.
   *
   * @param nodeId The node id.
   * @param options Timeout and abort signal. Set `end` to let the node lead again.
   * @returns Resolves when the change is committed. {@linkcode metadata} shows the leader of each
   *   shard.
   * @throws {FlowMQError} with code `invalidArgument` when the node does not exist, or no other
   *   node can lead.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async drainNode(nodeId: number, options: DrainOptions = {}): Promise<void> {
    await drainNode(this.#core, nodeId, options);
  }

  /**
   * Returns a node's status, including its replicas, memory usage and uptime.
   *
   * @param address The node's client address. If omitted, any node responds.
   * @param options Timeout and abort signal. With `nodeId`, the contacted node forwards the request
   *   to that node.
   * @returns The status.
   * @throws {ConnectionLostError} when the node does not respond.
   * @throws {TypeError} when the address is invalid.
   */
  async nodeStatus(
    address?: string,
    options: WaitOptions & { readonly nodeId?: number | undefined } = {},
  ): Promise<NodeStatus> {
    return await nodeStatus(this.#core, address, options);
  }

  /**
   * Inspects one message without consuming it.
   *
   * @param id `QUEUE/PARTITION/OFFSET`, as in `orders/0/17`.
   * @param options Timeout and abort signal.
   * @returns The state of the message, even if it has left the queue.
   * @throws {TypeError} when `id` is not a message id.
   * @throws {FlowMQError} with code `partitionNotFound` when the partition does not exist.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async message(id: string, options: WaitOptions = {}): Promise<MessageReport> {
    return await findMessage(this.#core, messagePlace(id), options);
  }

  /**
   * Returns the status of a job: its state, attempts, last error, progress and result. In a queue
   * without a `resultTtlMs`, only the state and attempts of unfinished jobs are available.
   *
   * @param id The `id` of the job's publish receipt, or `QUEUE/jobs/ID` for a `jobId`.
   * @param options The timeout and abort signal.
   * @returns The status of the job.
   * @throws {FlowMQError} with code `jobNotFound` when no such job was published,
   *   `jobRecordExpired` when its record has expired, or `noJobRecords` when it has finished in a
   *   queue that keeps no records.
   */
  async job(id: string, options: WaitOptions = {}): Promise<JobStatus> {
    return await jobStatus(this.#core, jobTarget(id), options);
  }

  /**
   * Waits until a job has finished, also through failovers and outages. Its queue must have a
   * `resultTtlMs`.
   *
   * @param id The `id` of the job's publish receipt, or `QUEUE/jobs/ID` for a `jobId`.
   * @param options The longest wait, and an abort signal.
   * @returns The return value of the handler; `undefined` if the job was acked without a result.
   * @throws {JobFailedError} when the job was dead-lettered, expired, dropped or removed.
   * @throws {JobCanceledError} when it was canceled.
   * @throws {RequestTimeoutError} when it has not finished within `timeoutMs`.
   * @throws {FlowMQError} with the codes of {@linkcode job}.
   */
  async waitForJob(id: string, options: WaitForJobOptions = {}): Promise<unknown> {
    return await waitForJob(this.#core, jobTarget(id), options);
  }

  /**
   * Removes a ready or delayed message, so that it is never delivered. Use it to cancel a delayed
   * message. Idempotent.
   *
   * @param message The id, `QUEUE/PARTITION/OFFSET`, or its parts.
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
    const place = typeof message === "string" ? messagePlace(message) : message;
    return await removeMessage(this.#core, place, options);
  }

  /**
   * Cancels a job, whether it is waiting or running. It is never retried or dead-lettered. The
   * signal of its handler aborts with a `JobCanceledError`, and a later ack fails. Idempotent.
   * Needs the `cancel` or `manage` permission.
   *
   * @param job The id, `QUEUE/PARTITION/OFFSET`, or its parts. `QUEUE/jobs/ID` cancels all
   *   unfinished jobs with that `jobId`, and throws `jobNotFound` if none has arrived.
   * @param options Timeout and abort signal.
   * @returns Whether this call canceled the job, and in which state.
   * @throws {TypeError} when the string is not a job id.
   * @throws {FlowMQError} with code `messageNotFound` when the job was never published. The call
   *   also fails while any node is older than 0.4.0.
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
   * Runs a delayed message now, or skips its retry backoff. Rate limits, key order and a pause still apply.
   *
   * @param message The id, `QUEUE/PARTITION/OFFSET`, or its parts.
   * @param options Timeout and abort signal.
   * @returns `promoted`, or the state of a message that was not delayed.
   * @throws {TypeError} when the string is not a message id.
   * @throws {FlowMQError} with code `messageBlocked` when the message would overtake an earlier
   *   delayed message of its key, `messageNotFound` when it was never published. The call also
   *   fails while any node is older than 0.4.0.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when no response arrives in time; the message may have been promoted.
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
    const place = typeof message === "string" ? messagePlace(message) : message;
    return await promoteMessage(this.#core, place, options);
  }

  /**
   * Returns the history of a message, even after it was acked. Requires the queue setting
   * `historyMs`.
   *
   * @param id `QUEUE/PARTITION/OFFSET`, as in `orders/0/17`.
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
    return await messageHistory(this.#core, messagePlace(id), options);
  }

  /**
   * Creates a job batch: a group of jobs, and a completion job that runs once when they have all
   * finished.
   *
   * @param options The completion job, deduplication key, rule for failed members, and expiry.
   * @returns The batch. Unless it is a `duplicate`, add its members, and then seal it.
   * @throws {FlowMQError} with code `limitReached` when the shard has too many batches.
   * @throws {RequestTimeoutError} when the request times out. If the batch was created, it expires,
   *   unless a retry with the same `unique` key replaces it.
   *
   * @example Usage
   * ```ts ignore
   * const batch = await client.createBatch({ completion: { queue: "albums", body: { album: 7 } } });
   * await Promise.all(photos.map((photo) => batch.add("thumbnails", photo)));
   * await batch.seal();
   * ```
   */
  async createBatch(options: CreateBatchOptions): Promise<JobBatch> {
    const created = await createBatch(this.#core, options);
    return new JobBatch(this.#core, (name) => this.queue(name), created, true);
  }

  /**
   * Returns a handle for a batch that another process has created, without contacting the cluster.
   *
   * @param ticket The `ticket` of the batch.
   * @returns The batch. Its `seal()` needs the total `count`.
   * @throws {TypeError} when the string is not a ticket.
   */
  openBatch(ticket: string): JobBatch {
    return new JobBatch(this.#core, (name) => this.queue(name), { ticket }, false);
  }

  /**
   * Returns the state and counts of a job batch. In a handler: `client.batch(job.batchId!)`.
   *
   * @param id The batch id, or its ticket, whose secret is then checked.
   * @param options Timeout and abort signal.
   * @returns The status.
   * @throws {FlowMQError} with code `batchNotFound` when there is no such batch, or no longer.
   * @throws {QueueNotFoundError} when the completion queue does not exist.
   */
  async batch(id: string, options: WaitOptions = {}): Promise<BatchStatus> {
    return await findBatch(this.#core, id, options);
  }

  /**
   * Pages through the members of a job batch, with their states, results and errors. Their queues
   * need a `resultTtlMs`. Members that were deduplicated on arrival are not listed.
   *
   * @param id The batch id, or its ticket, whose secret is then checked.
   * @param options A queue, a starting point, a limit, and the timeout and abort signal.
   * @returns The members, ordered by queue, partition and offset.
   * @throws {FlowMQError} with code `batchNotFound`. On reaching a queue: with code `noJobRecords`
   *   if it keeps none, `jobRecordExpired` if it no longer has those of the batch, or
   *   `permissionDenied` if the user may not read its jobs.
   *
   * @example Usage
   * ```ts ignore
   * for await (const { id, state, result, error } of client.batchMembers(job.batchId!)) {
   *   console.log(id, state === "completed" ? result : error);
   * }
   * ```
   */
  batchMembers(
    id: string,
    options: BatchMembersOptions = {},
  ): AsyncGenerator<BatchMember, void, undefined> {
    return batchMembers(this.#core, id, options);
  }

  /**
   * Lists the job batches of a completion queue.
   *
   * @param queue The queue of their completion jobs.
   * @param options A filter, and the timeout for each request.
   * @returns The batches, oldest first.
   * @throws {QueueNotFoundError} when the queue does not exist.
   */
  async batches(queue: string, options: ListBatchesOptions = {}): Promise<BatchStatus[]> {
    return await listBatches(this.#core, queue, options);
  }

  /**
   * Waits until a job batch has finished, in whichever state. Its completion job may still run.
   *
   * @param id The batch id, or its ticket, whose secret is then checked.
   * @param options An abort signal, and a timeout for the whole wait. There is none by default.
   * @returns The final status.
   * @throws The same errors as {@linkcode batch}.
   */
  async waitForBatch(id: string, options: WaitOptions = {}): Promise<BatchStatus> {
    return await waitForBatch(this.#core, id, options);
  }

  /**
   * Cancels a job batch. Its completion job becomes ready, and the cluster cancels its waiting and
   * running members shortly afterward. Idempotent.
   *
   * @param id The batch id, or its ticket, whose secret is then checked.
   * @param options Timeout and abort signal.
   * @returns The status: `canceled`, unless the batch had finished in another state.
   * @throws The same errors as {@linkcode batch}.
   */
  async cancelBatch(id: string, options: WaitOptions = {}): Promise<BatchStatus> {
    return await cancelBatch(this.#core, id, options);
  }

  /**
   * Explains in one sentence why a message is not being delivered. For a queue, it explains the
   * next message of each partition. Also works while shards have no leader, as long as any node
   * responds.
   *
   * @param target A queue, or the id of a message: `QUEUE/PARTITION/OFFSET`.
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
   * Checks that the replicas of every shard are consistent. Each node hashes its state at the same
   * log index.
   *
   * @param options How long to wait for unresponsive nodes.
   * @returns The hashes of all nodes, by shard.
   * @throws {RequestTimeoutError} when a shard has no leader.
   */
  async compareReplicas(options: WaitOptions = {}): Promise<ShardComparison[]> {
    return await this.#core.keepAlive.during(() => compareReplicas(this.#core, options));
  }

  /**
   * Starts a transactional outbox relay, which publishes each row of a PostgreSQL or SQLite table
   * once, and then deletes it. docs/DATABASE_OUTBOX.md defines the table and the guarantee.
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
   * Closes the client. Its workers shut down first, as if their signals were aborted, and the client stays usable
   * until their running jobs have ended. Then it rejects new publishes, waits until pending publishes and acks are
   * confirmed, releases the messages of its consumers, and closes its connections. Calls still pending at the timeout fail.
   *
   * @param options How long to wait. A repeated call can shorten the wait, but not extend it.
   */
  close(options: CloseOptions = {}): Promise<void> {
    checkOptionNames<CloseOptions>("close a client", options, ["timeoutMs"]);
    const { timeoutMs } = options;
    if (this.#closing !== undefined && timeoutMs !== undefined) {
      const { parts, runtime: { clock } } = this.#core;
      for (const part of [...parts]) void part.shutDown?.(timeoutMs);
      const timer = clock.setTimeout(() => this.#closeOverdue.abort(), timeoutMs);
      return this.#closing.finally(() => clock.clearTimeout(timer));
    }
    return this.#closing ??= this.#core.keepAlive.during(() => this.#close(timeoutMs));
  }

  /** Closes the client at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(timeoutMs: number | undefined): Promise<void> {
    const { parts, runtime: { clock }, settings: { requestTimeoutMs } } = this.#core;
    const overdue = this.#closeOverdue.signal;
    const deadline = (ms: number) => new Deadline(clock, ms, undefined, overdue);
    let closeDeadline = timeoutMs === undefined ? undefined : deadline(timeoutMs);
    this.#core.isShuttingDown = true;
    const workers = [...parts].flatMap((part) => part.shutDown?.(timeoutMs ?? Infinity) ?? []);
    if (workers.length > 0) {
      await untilAborted(Promise.all(workers), closeDeadline?.signal ?? overdue).catch(() => {});
    }
    this.#core.isClosing = true;
    closeDeadline ??= deadline(requestTimeoutMs);
    try {
      const work = Promise.all([...parts].map((part) => part.finish()));
      await untilAborted(work, closeDeadline.signal).catch(() => {});
      await deleteTemporaryQueues(this.#core, closeDeadline.signal);
      await this.#core.sessions.close(closeDeadline.signal);
    } finally {
      closeDeadline.end();
    }
    for (const part of [...parts]) part.abandon();
    this.#core.close();
  }
}
