/**
 * The client: a connection to the cluster, from which everything else is made.
 *
 * @module
 */

import {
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
import type { ListQueuesOptions } from "./cluster/known_queues.ts";
import { Deadline } from "./common/deadline.ts";
import { hasCode, QueueNotFoundError, removed } from "./common/errors.ts";
import { explain } from "./manage/explain.ts";
import type { Explanation } from "./manage/explanation.ts";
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
import { Queue } from "./queue.ts";
import { QueueHost } from "./queue_host.ts";
import { type QueueReport, queueReports } from "./manage/queue_report.ts";
import { LiveReports } from "./manage/live_reports.ts";
import { trend } from "./manage/trend.ts";
import type { MessageBody } from "./typed/message_body.ts";
import { MessageSchema } from "./typed/message_schema.ts";
import type { StandardSchema } from "./typed/standard_schema.ts";
import { Users } from "./manage/users.ts";

/** What `Client.queue()` is told about the messages of a queue. */
export interface QueueOptions<Value, Body = Value> {
  /**
   * Checks each message, when it is published and when it has come: a schema of zod, valibot, arktype, or anything else that
   * follows [Standard Schema](https://standardschema.dev). It reads the JSON of the message.
   */
  readonly schema: StandardSchema<Body, Value>;
}

/** Some settings of a queue, and changes of its tags. */
export type SomeQueueSettings = {
  readonly [Name in keyof GivenSettings]?: GivenSettings[Name] | undefined;
};

/** Settings of the queue that `createQueue()` makes, and how long to wait. */
export interface CreateQueueOptions extends SomeQueueSettings, WaitOptions {}

/** Settings of a queue that `editQueue()` changes, and how long to wait. */
export interface EditQueueOptions extends SomeQueueSettings, WaitOptions {}

/** Settings of `close()`. */
export interface CloseOptions {
  /**
   * The time limit for the whole call. Jobs that still run shortly before it are aborted and released.
   * @default {the time that the workers need to shut down, plus the client's requestTimeoutMs}
   */
  readonly timeoutMs?: number | undefined;
}

const queueOptionNames: OptionNames<QueueOptions<unknown>> = ["schema"];

/** The settings of a queue that were given. */
function settingsOf(options: CreateQueueOptions): GivenSettings {
  const { signal: _signal, timeoutMs: _timeoutMs, ...settings } = options;
  for (const tags of [options.tags, options.changeTags]) {
    // No node reads a frame with that name.
    if (typeof tags !== "object" || !Object.hasOwn(tags, "__proto__")) continue;
    throw new TypeError("Cannot use __proto__ as the name of a tag as it is reserved");
  }
  return Object.fromEntries(Object.entries(settings).filter(([, value]) => value !== undefined));
}

/** The schema of a queue, if one was given. Before there were any, programs could pass anything beside the name. */
function schemaOf(
  queue: string,
  options: QueueOptions<unknown> | undefined,
): MessageSchema<unknown> | undefined {
  if (typeof options !== "object" || options === null) return undefined;
  checkOptionNames("use a queue", options, queueOptionNames, queueOptionNames);
  return "schema" in options ? new MessageSchema(queue, options.schema) : undefined;
}

/** The parts of a client, for commands that ask the cluster what programs do not. */
export let coreOf: (client: Client) => ClientCore;

/** Drops a client's cached location of a queue that another client in this process has changed or deleted. */
export let invalidateQueue: (client: Client, name: string) => void;

/** A connection to a cluster; made by {@linkcode connect}. */
export class Client implements AsyncDisposable {
  /** The users of the cluster, who only an admin sees and changes. */
  readonly users: Users;
  readonly #core: ClientCore;
  readonly #queues: QueueHost;
  #closing: Promise<void> | undefined;
  /** Aborted at the timeout of a repeated `close()`. */
  readonly #closeOverdue = new AbortController();

  static {
    coreOf = (client) => client.#core;
    invalidateQueue = (client, name) => {
      client.#core.queues.forget(name);
      client.#queues.deleted(name);
    };
  }

  /**
   * Clients are made by {@linkcode connect}.
   *
   * @ignore
   */
  constructor(core: ClientCore) {
    this.#core = core;
    this.#queues = new QueueHost(core);
    this.users = new Users(core);
  }

  /**
   * Names a queue whose messages have a schema. All that is published there is checked, and sent as JSON. Consumers find
   * what the schema makes of a message in `value`. They never see a message that does not fit: it goes to the dead letters
   * with the reason. This asks nothing of the cluster yet.
   *
   * @param name The queue's name.
   * @param options The schema.
   * @returns The queue.
   * @throws {TypeError} when the name is not text, or the schema is none.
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
  queue<Value, Body>(name: string, options: QueueOptions<Value, Body>): Queue<Value, Body>;
  /** The same if you name the type of the messages: `client.queue<Mail>("mails", { schema })`. */
  queue<Value, _Body = Value>(name: string, options: QueueOptions<Value, unknown>): Queue<Value>;
  /**
   * Names a queue to publish to or to consume from. This asks nothing of the cluster yet.
   *
   * `client.queue<Mail>("mails")` types the bodies and values for the compiler only: without a schema, nothing is validated.
   * Strings are still sent as they are, so use `text()` rather than `value` to read one that may look like JSON.
   *
   * @param name The queue's name.
   * @returns The queue.
   * @throws {TypeError} when the name is not text.
   */
  // With as many type parameters as the others, the three are one to TypeScript where a function stands in for them.
  queue<Value = unknown, _Body = Value>(
    name: string,
  ): Queue<Value, unknown extends Value ? MessageBody : Value>;
  queue(name: string, options?: QueueOptions<unknown>): Queue<unknown, MessageBody> {
    if (typeof name !== "string") {
      throw new TypeError(
        `Cannot use a queue whose name is not text: current value is ${typeof name}`,
      );
    }
    return new Queue(name, this.#queues, schemaOf(name, options));
  }

  /**
   * Creates a queue. Creating it again with the same settings does nothing. {@linkcode ensureQueue} also
   * accepts a queue that has other settings, and changes them.
   *
   * @param name Up to 255 bytes of UTF-8 without control characters.
   * @param options Settings of the queue, and how long to wait.
   * @returns The queue, once all its partitions are ready.
   * @throws {FlowMQError} with code `queueExists` when the queue exists with other settings,
   *   `queueNameInvalid` or `settingsInvalid` when the cluster refuses the name or a setting.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  async createQueue(name: string, options: CreateQueueOptions = {}): Promise<QueueInfo> {
    return await this.#core.queues.create(name, settingsOf(options), false, waitOf(options));
  }

  /**
   * Creates a queue, or changes the settings of one that exists: the first publish may have created it with
   * the default settings. Settings that you do not name stay as they are. `partitions` is a minimum: a queue that
   * already has more keeps them.
   *
   * @param name Up to 255 bytes of UTF-8 without control characters.
   * @param options Settings of the queue, and how long to wait.
   * @returns The queue, once all its partitions use these settings.
   * @throws {FlowMQError} with code `settingsInvalid` when the cluster refuses a value, or the queue exists
   *   and a setting cannot be changed any more; `queueNameInvalid` when it refuses the name.
   * @throws {RequestTimeoutError} when no answer comes in time.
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
            `ignores maxDeliveries of queue ${
              JSON.stringify(name)
            } and drops its rejected messages, as it ` +
              "is a dead-letter queue (forDeadLetters). Set its deadLetterQueue to make it a work queue.",
          );
        }
        return info;
      } catch (error) {
        // Removed in between.
        if (!(error instanceof QueueNotFoundError)) throw error;
      }
    }
  }

  /** Omits a valid number of partitions that the queue already exceeds, since it cannot lose any. */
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
   * @param name The queue's name.
   * @param options The settings to change, and how long to wait.
   * @returns The queue, once all its partitions use these settings.
   * @throws {QueueNotFoundError} when there is no such queue.
   * @throws {FlowMQError} with code `settingsInvalid` when the cluster refuses a value, or a setting cannot
   *   be changed.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  async editQueue(name: string, options: EditQueueOptions): Promise<QueueInfo> {
    const settings = settingsOf(options);
    return await this.#core.queues.edit(name, { settings }, waitOf(options));
  }

  /**
   * Deletes a queue and all messages in it.
   *
   * @param name The queue's name.
   * @param options How long to wait.
   * @throws {QueueNotFoundError} when there was no such queue.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  async deleteQueue(name: string, options: WaitOptions = {}): Promise<void> {
    const what = `delete queue ${JSON.stringify(name)}`;
    try {
      const removal = this.#core.shards.ask(what, { kind: "deleteQueue", name }, options);
      await removed(removal, ErrorCode.queueNotFound);
    } finally {
      this.#core.queues.forget(name);
      this.#queues.deleted(name);
    }
  }

  /**
   * Lists the queues of the cluster.
   *
   * @param options Which queues, and how long to wait for each answer: there may be very many queues.
   * @returns The queues, sorted by name.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  async queues(options: ListQueuesOptions = {}): Promise<QueueInfo[]> {
    return await this.#core.queues.list(options);
  }

  /**
   * Lists the queues of the cluster with what is in them, as {@linkcode Queue.info} does for one.
   *
   * @param options Which queues, and how long to wait for each answer.
   * @returns The reports, sorted by the names of the queues.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  async queueReports(options: ListQueuesOptions = {}): Promise<QueueReport[]> {
    return await this.#core.keepAlive.during(() => queueReports(this.#core, options));
  }

  /**
   * Reports on all queues for those who look again and again, as dashboards do.
   *
   * @ignore
   */
  liveReports(): LiveReports {
    return new LiveReports(this.#core);
  }

  /**
   * Tells the last hour, minute by minute: what was in a queue at the end of each, and how many messages came and went
   * in it. Minutes are left out that the leaders of its shards have not seen from beginning to end.
   *
   * @param queue The queue's name; all queues together if it is left out.
   * @param options How long to wait.
   * @returns The minutes, oldest first.
   * @throws {QueueNotFoundError} when there is no such queue.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  async trend(queue?: string, options: WaitOptions = {}): Promise<TrendMinute[]> {
    return await trend(this.#core, queue, options);
  }

  /**
   * Tells who this client has logged in as, and what it may do.
   *
   * @param options How long to wait.
   * @returns The user and the permissions.
   * @throws {ConnectionLostError} when no node answers.
   * @throws {FlowMQError} with code `unknownRequest` when the node has an older version than 0.3.0.
   */
  async whoAmI(options: WaitOptions = {}): Promise<WhoAmI> {
    return await whoAmI(this.#core, options);
  }

  /**
   * Spreads all queues over the shards of the cluster while they are in use, for instance when it has got more of them.
   * Partitions move from the shards that have the most to those that have the fewest, as by {@linkcode Queue.move}.
   * Queues that are getting more partitions stay where they are.
   *
   * @param options How long each answer may take. Moves that have begun go on when nobody waits for them: `signal` only
   *   ends the wait. Called again, it waits for those that are left.
   * @returns The partitions that have moved.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  async spreadQueues(options: WaitOptions = {}): Promise<MovedPartition[]> {
    return await spreadQueues(this.#core, options);
  }

  /**
   * Shows the map of the cluster: its nodes, and which node leads which shard.
   *
   * @param options How long to wait.
   * @returns The map as one node sees it.
   * @throws {ConnectionLostError} when no node answers.
   */
  async metadata(options: WaitOptions = {}): Promise<ClusterMetadata> {
    return await clusterMetadata(this.#core, options);
  }

  /**
   * Gives the cluster more shards while it is in use. New queues, and new partitions, are spread over all of them.
   *
   * @param options How many shards there are to be, and how long to wait.
   * @returns Once the new shards work. If there are as many already, nothing happens.
   * @throws {FlowMQError} with code `invalidArgument` when the cluster has more, with `unknownRequest` when a node is
   *   of a version that cannot do it.
   * @throws {RequestTimeoutError} when they do not work in time, or not all nodes are there.
   */
  async editCluster(options: EditClusterOptions): Promise<void> {
    await editCluster(this.#core, options);
  }

  /**
   * Switches on what came with the version that all nodes have by now, if a node was started with `--hold-upgrade`. From
   * then on no node can go back to the version before. Doing it twice does no harm.
   *
   * @param options How long to wait.
   * @returns Once it is written down, so that it lasts.
   * @throws {FlowMQError} with code `unknownRequest` when the node that would do it has an older version.
   * @throws {RequestTimeoutError} when another node is away for that long, or has an older version: `cause` says which.
   */
  async finishUpgrade(options: WaitOptions = {}): Promise<void> {
    const request = { kind: "finishUpgrade" } as const;
    await this.#core.shards.ask("finish the upgrade", request, waitOf(options));
  }

  /**
   * Lists the nodes that the cluster has written down: its members, those that join and those that leave. How they are
   * is told by {@linkcode nodeStatus}.
   *
   * @param options How long to wait.
   * @returns The nodes in the order of their numbers; none before all nodes have FlowMQ 0.3.0.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  async nodes(options: WaitOptions = {}): Promise<ClusterNode[]> {
    return await clusterNodes(this.#core, options);
  }

  /**
   * Removes a node from the cluster, for good. It hands over what it leads, its replicas go, and it ends by itself. Doing
   * it twice does no harm.
   *
   * @param nodeId The number of the node, which may be gone already.
   * @param options How long to wait.
   * @returns Once it is written down: {@linkcode nodes} shows how far it is, and lists the node until it has left.
   * @throws {FlowMQError} with code `invalidArgument` when no majority of the other nodes is there.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  async removeNode(nodeId: number, options: WaitOptions = {}): Promise<void> {
    await removeNode(this.#core, nodeId, options);
  }

  /**
   * Has a node lead no shard, so that nobody notices when its machine stops. It stays a member, and keeps its vote.
   *
   * @param nodeId The number of the node.
   * @param options `end` lets the node lead again; and how long to wait.
   * @returns Once it is written down: {@linkcode metadata} shows who leads which shard.
   * @throws {FlowMQError} with code `invalidArgument` when there is no such node, or no other one that can lead.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  async drainNode(nodeId: number, options: DrainOptions = {}): Promise<void> {
    await drainNode(this.#core, nodeId, options);
  }

  /**
   * Asks a node for its status: its replicas, its memory, how long it has been up.
   *
   * @param address Where the node takes clients; any node answers if this is left out.
   * @param options How long to wait. With `nodeId`, the node asks that other node and passes the answer on.
   * @returns The status.
   * @throws {ConnectionLostError} when the node does not answer.
   * @throws {TypeError} when the address cannot be read.
   */
  async nodeStatus(
    address?: string,
    options: WaitOptions & { readonly nodeId?: number | undefined } = {},
  ): Promise<NodeStatus> {
    return await nodeStatus(this.#core, address, options);
  }

  /**
   * Looks at one message without taking it.
   *
   * @param id `QUEUE/PARTITION/OFFSET`, as in `orders/0/17`.
   * @param options How long to wait.
   * @returns What the cluster knows of the message, even if it is gone.
   * @throws {TypeError} when `id` is no id of a message.
   * @throws {FlowMQError} with code `partitionNotFound` when the queue has no such partition.
   * @throws {QueueNotFoundError} when there is no such queue.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  async message(id: string, options: WaitOptions = {}): Promise<MessageReport> {
    return await findMessage(this.#core, messagePlace(id), options);
  }

  /**
   * Removes a message that waits in its queue, ready or delayed. So you can call off what you published with
   * a delay. Nobody gets the message any more. Removing it twice does no harm.
   *
   * @param message The id, `QUEUE/PARTITION/OFFSET`, or its parts.
   * @param options How long to wait.
   * @returns Whether the message was removed, or was gone before.
   * @throws {TypeError} when the text is no id of a message.
   * @throws {FlowMQError} with code `messageLeased` when a consumer holds the message, `messageNotFound` when
   *   it was never published, `partitionNotFound` when the queue has no such partition.
   * @throws {QueueNotFoundError} when there is no such queue.
   * @throws {RequestTimeoutError} when no answer comes in time; the message may be removed all the same.
   *
   * @example Usage
   * ```ts ignore
   * const receipt = await client.queue("mails").publish("Your coffee is cold", { delayMs: 600_000 });
   * const removal = await client.removeMessage(receipt.id);
   * if (removal === "gone") console.log("Too late: somebody has read it");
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
   * Runs a delayed message now, or skips its retry backoff. Rate limits, key order and a pause still apply.
   *
   * @param message The id, `QUEUE/PARTITION/OFFSET`, or its parts.
   * @param options How long to wait.
   * @returns `promoted`, or the state of a message that was not delayed.
   * @throws {TypeError} when the string is not a message id.
   * @throws {FlowMQError} with code `messageBlocked` when the message would overtake an earlier delayed message of its key,
   *   `messageNotFound` when it was never published. Also while a node is older than 0.4.0.
   * @throws {QueueNotFoundError} when there is no such queue.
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
   * Tells what happened to a message, even after it was acked. The queue must keep a history (`historyMs`).
   *
   * @param id `QUEUE/PARTITION/OFFSET`, as in `orders/0/17`.
   * @param options How long to wait.
   * @returns What happened, oldest first; nothing if the queue keeps no history.
   * @throws {TypeError} when `id` is no id of a message.
   * @throws {FlowMQError} with code `partitionNotFound` when the queue has no such partition.
   * @throws {QueueNotFoundError} when there is no such queue.
   * @throws {RequestTimeoutError} when no answer comes in time.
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
   * Says in a sentence why a message is not being delivered. For a queue, it explains the next message of
   * each partition. This also works while shards have no leader, as long as some node answers.
   *
   * @param target A queue, or the id of a message: `QUEUE/PARTITION/OFFSET`.
   * @param options How long to wait.
   * @returns One explanation for a message; for a queue, one for each partition in which messages wait.
   * @throws {QueueNotFoundError} when there is no such queue.
   * @throws {FlowMQError} with code `partitionNotFound` when the queue has no such partition.
   */
  async explain(target: string, options: WaitOptions = {}): Promise<Explanation[]> {
    return await explain(this.#core, target, options);
  }

  /**
   * Compares the replicas of every shard: each node hashes its state at the same place in the log.
   *
   * @param options How long to wait for nodes that do not answer.
   * @returns The hashes of all nodes, shard by shard.
   * @throws {RequestTimeoutError} when a shard has no leader.
   */
  async compareReplicas(options: WaitOptions = {}): Promise<ShardComparison[]> {
    return await this.#core.keepAlive.during(() => compareReplicas(this.#core, options));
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
    let timeUp = timeoutMs === undefined ? undefined : deadline(timeoutMs);
    this.#core.isShuttingDown = true;
    const workers = [...parts].flatMap((part) => part.shutDown?.(timeoutMs ?? Infinity) ?? []);
    if (workers.length > 0) {
      await untilAborted(Promise.all(workers), timeUp?.signal ?? overdue).catch(() => {});
    }
    this.#core.isClosing = true;
    timeUp ??= deadline(requestTimeoutMs);
    try {
      const work = Promise.all([...parts].map((part) => part.finish()));
      await untilAborted(work, timeUp.signal).catch(() => {});
      await this.#core.sessions.close(timeUp.signal);
    } finally {
      timeUp.end();
    }
    for (const part of [...parts]) part.abandon();
    this.#core.close();
  }
}
