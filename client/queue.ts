/**
 * A queue to publish to and to consume from.
 *
 * @module
 */

import type { Receipt } from "./publish/completions.ts";
import type { ConsumeOptions } from "./consume/consume_options.ts";
import { Consumer } from "./consume/consumer.ts";
import type { MessageToQueue } from "./consume/delivery.ts";
import {
  type DeadLetter,
  type DeadLettersOptions,
  listDeadLetters,
  purgeDeadLetters,
} from "./manage/dead_letters.ts";
import { incomingMessages, type IncomingOptions, type IncomingReport } from "./manage/incoming.ts";
import type { RedriveInfo } from "../queue/format/redrive.ts";
import type { MessageProperties, OutgoingMessage } from "./publish/message_properties.ts";
import {
  cancelMove,
  type MovedPartition,
  type MoveOptions,
  moveQueue,
} from "./manage/move_queue.ts";
import type { NamedProducer, ProducerOptions } from "./publish/named_producer.ts";
import { messageWriter } from "./publish/message_writer.ts";
import { openProducer } from "./publish/open_producer.ts";
import { checkOptionNames } from "./common/option_names.ts";
import type { WaitOptions } from "./common/options.ts";
import { type PeekedMessage, peekOptionNames, type PeekOptions, peekQueue } from "./manage/peek.ts";
import { type PurgeOptions, purgeQueue } from "./manage/purge_queue.ts";
import type { PublishMessageOptions, PublishOptions } from "./publish/publisher.ts";
import {
  type PartitionActivity,
  type PartitionStorageReport,
  queueActivity,
  type QueueReport,
  queueReport,
  queueStorage,
} from "./manage/queue_report.ts";
import type { QueueHost } from "./queue_host.ts";
import { receiveFitting } from "./receive/fitting_messages.ts";
import type { LeaseSettle, SettleResult } from "./receive/lease_settler.ts";
import type { LeasedMessage } from "./receive/leased_message.ts";
import type { ReceiveOptions } from "./receive/receiver.ts";
import {
  cancelQueueRedrive,
  listQueueRedrives,
  redriveDeadLetters,
  type RedriveOptions,
  startQueueRedrive,
  type StartRedriveOptions,
} from "./manage/redrive.ts";
import { warnOnce } from "./common/warnings.ts";
import { redriveFailure, type RedriveReport } from "./manage/redrive_tally.ts";
import { type ReplayOptions, replayQueue, type ReplayReport } from "./manage/replay.ts";
import { Schedules } from "./manage/schedules.ts";
import type { RequestOptions } from "./request/requester.ts";
import type { ReceivedMessage } from "./consume/received_message.ts";
import { encodeBody, type MessageBody } from "./typed/message_body.ts";
import type { MessageSchema } from "./typed/message_schema.ts";
import type { JobHandler, WorkOptions, WorkReport } from "./worker/work_options.ts";
import { work } from "./worker/worker.ts";

/**
 * A queue; made by `Client.queue()`, which asks nothing of the cluster.
 *
 * `Value` is what consumers get as the value of a message, and `Body` what can be published. They are the same, unless a
 * schema makes something else of what it reads.
 */
export class Queue<
  Value = unknown,
  Body = unknown extends Value ? string | Uint8Array : Value,
> {
  /** The queue's name. */
  readonly name: string;
  readonly #host: QueueHost;
  readonly #schema: MessageSchema<Value> | undefined;

  /**
   * Queues are made by `Client.queue()`.
   *
   * @ignore
   */
  constructor(name: string, host: QueueHost, schema?: MessageSchema<Value>) {
    this.name = name;
    this.#host = host;
    this.#schema = schema;
  }

  /**
   * Publishes a message. Messages that are published in one turn of the event loop travel together, so many
   * single calls are as fast as a batch.
   *
   * @param body Text is sent as UTF-8, a `Uint8Array` as it is, anything else as JSON. If the queue was given a schema,
   *   everything is checked, and sent as JSON. Do not change an array while the publish is under way.
   * @param options Key, headers, delay and the like, and how long to wait.
   * @returns Where the message is, once it is on the disks of a majority of the nodes.
   * @throws {TypeError} when an option has the wrong type, or two options exclude each other.
   * @throws {RangeError} when an option is out of its range.
   * @throws {MessageInvalidError} when the message does not fit the schema. Nothing is sent then.
   * @throws {RequestTimeoutError} when the message was not confirmed in time. `maybeApplied` says whether it
   *   may be stored all the same.
   * @throws {MessageTooLargeError} when key, headers and body are over the broker's limit.
   * @throws {QueueNotFoundError} when there is no such queue, and `create` is false.
   * @throws {FlowMQError} when the cluster refuses the message for another reason.
   *
   * @example Usage
   * ```ts ignore
   * const { offset } = await client.queue("orders").publish("one coffee", { key: "table-7" });
   * await client.queue("mails").publish("Your coffee is cold", { delayMs: 600_000, priority: 9 });
   * ```
   */
  publish(body: Body, options: PublishMessageOptions = {}): Promise<Receipt> {
    const schema = this.#schema;
    const { name } = this;
    if (schema === undefined) {
      return this.#host.publisher(name).publish(body as MessageBody, options);
    }
    const send = (text: string) => this.#host.publisher(name).publish(text, options);
    return schema.send(() => schema.encode(body), send);
  }

  /**
   * Publishes several messages. Those that go to one partition are stored all or none, as long as they fit
   * into one batch: 65,536 messages, 8 MiB. Messages without a key all go to one partition.
   *
   * @param messages The messages, in the order in which the queue is to store them.
   * @param options How long to wait.
   * @returns The receipts, in the order of the messages.
   * @throws As {@linkcode publish} does; some of the messages may be stored all the same.
   */
  publishBatch(
    messages: readonly OutgoingMessage<Body>[],
    options: PublishOptions = {},
  ): Promise<Receipt[]> {
    const schema = this.#schema;
    const send = (messages: readonly OutgoingMessage<MessageBody>[]) =>
      this.#host.publisher(this.name).publishBatch(messages, options);
    return schema === undefined
      ? send(messages as readonly OutgoingMessage<MessageBody>[])
      : schema.send(() => schema.encodeAll(messages), send);
  }

  /**
   * Prepares a message that is published together with an ack, and checks it if the queue was given a schema.
   *
   * @param body As for {@linkcode publish}.
   * @param properties Key, headers, delay and the like.
   * @returns The message, for `Delivery.ack()`.
   * @throws {MessageInvalidError} when the message does not fit the schema.
   *
   * @example Usage
   * ```ts ignore
   * const invoices = client.queue("invoices", { schema: Invoice });
   * for await (const order of client.queue("orders", { schema: Order }).consume()) {
   *   await order.ack({ publish: [await invoices.prepare({ total: order.value.price })] });
   * }
   * ```
   */
  async prepare(body: Body, properties: MessageProperties = {}): Promise<MessageToQueue> {
    const encoded = this.#schema === undefined ? encodeBody(body) : await this.#schema.encode(body);
    return { ...properties, queue: this.name, body: encoded };
  }

  /**
   * Makes a stream that publishes each chunk as a message. It slows down whoever writes faster than the cluster stores.
   * Closing it waits until all messages are stored.
   *
   * If a message cannot be published, the stream fails with a {@linkcode ChunkError}, which tells the chunk. Chunks before
   * it, and some behind it, may be stored.
   *
   * @param options What all messages are published with, and how long each may take.
   * @returns The stream.
   *
   * @example Publish a file line by line
   * ```ts ignore
   * import { TextLineStream } from "@std/streams";
   *
   * const file = await Deno.open("orders.log");
   * await file.readable
   *   .pipeThrough(new TextDecoderStream())
   *   .pipeThrough(new TextLineStream())
   *   .pipeTo(queue.writable({ ttlMs: 86_400_000 }));
   * ```
   */
  writable(options: PublishMessageOptions = {}): WritableStream<Body> {
    const encode = (body: Body) => this.#schema?.encode(body) ?? body as MessageBody;
    return messageWriter(encode, () => this.#host.publisher(this.name), options);
  }

  /**
   * Asks the workers of the queue, and waits for the answer: what the handler of {@linkcode work} returns, or what a
   * consumer says by `delivery.ack({ answer })`. When the time of a request is over, no worker gets it any more.
   *
   * @param body As for {@linkcode publish}.
   * @param options How long the answer may take; key, headers and priority of the request. Aborting `signal` also
   *   removes a request that no worker has leased, if the client has the `manage` permission.
   * @returns The answer. Its `value` is what the handler returned: a string, bytes or `undefined` unchanged, anything
   *   else through JSON.
   * @throws {RequestTimeoutError} when there is no answer in time. `maybeApplied` says whether a worker may have got it.
   * @throws {RequestFailedError} when a worker has rejected the request, or it has failed too often.
   * @throws {FlowMQError} with code `unknownRequest` when not all nodes have FlowMQ 0.3.0 yet.
   * @throws As {@linkcode publish} does, when the request cannot be published.
   *
   * @example Usage
   * ```ts ignore
   * const { value } = await client.queue("prices").request<number>({ table: 7 }, { timeoutMs: 5_000 });
   * ```
   */
  request<Answer = unknown>(
    body: Body,
    options: RequestOptions = {},
  ): Promise<ReceivedMessage<Answer>> {
    const schema = this.#schema;
    const send = (body: MessageBody) =>
      this.#host.requester().request(this.name, body, options) as Promise<ReceivedMessage<Answer>>;
    return schema === undefined
      ? send(body as MessageBody)
      : schema.send(() => schema.encode(body), send);
  }

  /**
   * Opens a producer with a name. Its messages are numbered, so that each is stored exactly once, even if the
   * process dies and the next one publishes the messages again. All of them go to one partition. A name has
   * one producer at a time: opening it again ends the one before, and goes on with its numbers.
   *
   * @param name Up to 200 characters. Producers of other partitions and queues may have the same name.
   * @param options The partition, and how long to wait.
   * @returns The producer, once it knows how many messages are stored.
   * @throws {QueueNotFoundError} when there is no such queue, and `create` is false.
   * @throws {RangeError} when the queue has no such partition.
   * @throws {RequestTimeoutError} when no answer comes in time.
   *
   * @example Usage
   * ```ts ignore
   * await using producer = await client.queue("orders").producer("importer of orders");
   * for (let i = producer.nextSequence; i < lines.length; i++) {
   *   await producer.publish(lines[i], { sequence: i });
   * }
   * ```
   */
  async producer(name: string, options: ProducerOptions = {}): Promise<NamedProducer<Body>> {
    return await openProducer<Body>(this.#host.core, this.name, name, options, this.#schema);
  }

  /**
   * Takes messages from the queue; see {@linkcode Consumer}. If the queue does not exist, the first `next()`
   * says so.
   *
   * @param options Prefetch, partitions, drain, lease and signal.
   * @returns An async iterator.
   * @throws {RangeError} when an option is out of its range.
   *
   * @example Usage
   * ```ts ignore
   * await using consumer = client.queue("orders").consume({ prefetch: 10 });
   * for await (const delivery of consumer) await delivery.ack();
   * ```
   */
  consume(options: ConsumeOptions = {}): Consumer<Value> {
    return new Consumer(this.#host.core, this.name, options, this.#schema);
  }

  /**
   * Runs a worker, which calls a handler for each message. This is the simplest way to consume; use
   * {@linkcode consume} to write the loop yourself.
   *
   * If the handler returns, the message is acked, and a request gets the return value as its reply. If it throws, the
   * job is retried with the queue's backoff, and dead-lettered after `maxDeliveries` attempts; an
   * {@linkcode UnrecoverableError} dead-letters it at once. A job whose signal was aborted is not acked by returning.
   * A handler can also settle the message itself, for example with `job.nack({ delayMs })`.
   *
   * The worker leases no more messages than it runs jobs, and extends each lease while its job runs. It survives
   * outages and failovers. Abort `signal` or close the client to shut it down gracefully.
   *
   * @param handler Runs a job, in the async context of this call. Its second argument is the job's abort signal.
   * @param options Concurrency, timeouts, and when to stop.
   * @returns The number of jobs by outcome, once the running jobs have finished or were released.
   * @throws {TypeError} when the handler is no function, or an option has the wrong type or is misspelt.
   * @throws {RangeError} when an option is out of its range.
   * @throws {QueueNotFoundError} when there is no such queue, and `create` is false.
   * @throws {FlowMQError} when the client may not consume from the queue, or is closed.
   *
   * @example Usage
   * ```ts ignore
   * const stop = new AbortController();
   * Deno.addSignalListener("SIGTERM", () => stop.abort());
   * await client.queue("mails").work(async (job, signal) => {
   *   await fetch("https://mail.example/send", { method: "POST", body: job.text(), signal });
   * }, { concurrency: 10, timeoutMs: 60_000, signal: stop.signal });
   * await client.close();
   * ```
   */
  work(handler: JobHandler<Value>, options: WorkOptions<Value> = {}): Promise<WorkReport> {
    return work(this.#host.core, this.name, handler, options, this.#schema);
  }

  /**
   * Receives messages without a consumer, for whoever keeps no connection between receiving a message and settling it:
   * HTTP handlers, scripts, functions. For all others, {@linkcode consume} is faster and extends leases by itself.
   *
   * The leases of these messages belong to no client. They last for `leaseMs`, whatever becomes of this process or of
   * any node, and their end counts as a failure. {@linkcode settle} ends or extends them. If the answer of the cluster
   * is lost, as when a connection breaks at that moment, messages stay away until their leases end, and then come again.
   *
   * @param options How many messages, how long to wait for one, and how long they stay away from others.
   * @returns One message or more, of one partition; none if there is none within `waitMs`.
   * @throws {RangeError} when an option is out of its range.
   * @throws {QueueNotFoundError} when there is no such queue.
   * @throws {RequestTimeoutError} when the cluster does not answer in time, or not all nodes have FlowMQ 0.3.0 yet.
   *
   * @example Usage
   * ```ts ignore
   * const queue = client.queue("orders");
   * const messages = await queue.receive({ max: 10, waitMs: 20_000, leaseMs: 60_000 });
   * for (const message of messages) console.log(message.leaseId, message.text());
   * await queue.settle(messages.map(({ leaseId }) => ({ leaseId, operation: "ack" })));
   * ```
   */
  async receive(options: ReceiveOptions = {}): Promise<LeasedMessage<Value>[]> {
    const leases = this.#host.leases(this.name);
    return this.#schema === undefined
      ? await leases.receiver.receive(options) as LeasedMessage<Value>[]
      : await receiveFitting(this.#host.core, leases, this.#schema, options);
  }

  /**
   * Settles or extends messages of {@linkcode receive}, by the ids of their leases. Any client of the cluster may do
   * that that may consume from the queue. What was not answered can be said again: a message that was acked stays so.
   *
   * @param settles What to do with which message. The order does not matter: say one thing about each.
   * @param options How long to wait.
   * @returns What has become of each message, in the order in which they were given.
   * @throws {TypeError} when one of the ids is none, or an option does not go with its operation. Nothing is done then.
   * @throws {RangeError} when a time is out of its range. Nothing is done then.
   * @throws {FlowMQError} with code `partitionNotFound` when a lease is one of another queue. Nothing is done then.
   * @throws {QueueNotFoundError} when there is no such queue.
   * @throws {RequestTimeoutError} when no answer comes in time; messages may be settled all the same.
   */
  settle(settles: readonly LeaseSettle[], options: WaitOptions = {}): Promise<SettleResult[]> {
    return this.#host.leases(this.name).settler.settle(settles, options);
  }

  /** The recurring schedules of the queue; see {@linkcode Schedules}. */
  get schedules(): Schedules<Body> {
    return new Schedules<Body>(this.#host.core, this.name, this.#schema);
  }

  /**
   * Looks at messages without taking them: they stay as they are. The oldest come first. A node looks at them
   * a page at a time, so they are not all seen at the same moment.
   *
   * @param options Which messages; without options, all that are in the queue.
   * @returns The messages.
   * @throws {QueueNotFoundError} when there is no such queue.
   * @throws {FlowMQError} with code `partitionNotFound` when the queue has no such partition.
   * @throws {RequestTimeoutError} when no answer comes in time.
   *
   * @example Usage
   * ```ts ignore
   * for await (const message of client.queue("orders").peek({ state: "leased" })) {
   *   console.log(message.id, message.lease?.consumer.clientName, message.text());
   * }
   * ```
   */
  peek(options: PeekOptions = {}): AsyncGenerator<PeekedMessage, void> {
    checkOptionNames("peek", options, peekOptionNames);
    return peekQueue(this.#host.core, this.name, options);
  }

  /**
   * Shows the dead letters of this queue: messages that failed too often, expired or were rejected. They stay
   * as they are. A queue that is for dead letters shows all that it has, whatever queue they died in.
   *
   * @param options How many to show.
   * @returns The dead letters, oldest first; none if no message has died.
   * @throws {RangeError} when the limit is not a whole number of 1 or more.
   *
   * @example Usage
   * ```ts ignore
   * for (const { death, body } of await client.queue("mail").deadLetters()) {
   *   console.log(death?.reason, death?.detail, body.length);
   * }
   * ```
   */
  async deadLetters(options: DeadLettersOptions = {}): Promise<DeadLetter[]> {
    return await listDeadLetters(this.#host.core, this.name, options);
  }

  /**
   * Brings dead letters back to the queue that each was in, without the note about its death. Each leaves the
   * dead-letter queue and goes back in one step, whatever fails meanwhile. A dead letter that cannot go back
   * stays, and holds up no other: its queue may be deleted or full, or it does not say where it was.
   *
   * The cluster runs the redrive, and this call waits for it. Aborting `signal` cancels it; closing the client does not.
   *
   * @param options Which, how many, and where to.
   * @returns How many are on their way back, and which stay, each with the reason.
   * @throws {TypeError} when one of `ids` is no id of a message.
   * @throws {RequestTimeoutError} when no answer comes in time; some may be on their way all the same.
   *
   * @example Usage
   * ```ts ignore
   * const { moved, left } = await client.queue("mail").redriveDeadLetters();
   * for (const { id, error } of left) console.log(`${id} stays: ${error.message}`);
   * ```
   */
  async redriveDeadLetters(options: RedriveOptions = {}): Promise<RedriveReport> {
    return await redriveDeadLetters(this.#host.core, this.name, options);
  }

  /**
   * Does the same as {@linkcode redriveDeadLetters}, but throws if a dead letter stays. By then all others
   * are on their way. Letters that a consumer has leased are skipped with a warning, unless `ids` names them.
   *
   * @param options Which, how many, and where to.
   * @returns How many are on their way back.
   * @throws {QueueNotFoundError} when the queue that a dead letter was in is deleted.
   * @throws {TypeError} when a dead letter does not say where it was, and you do not give `to`.
   * @throws {FlowMQError} when its queue is full, or one of `ids` is not found.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  async redrive(options: RedriveOptions = {}): Promise<number> {
    const report = await this.redriveDeadLetters(options);
    const failure = redriveFailure(report, options.ids !== undefined);
    if (failure !== undefined) throw failure;
    if (report.left.length > 0) {
      warnOnce("leased letters", "skipped leased dead letters: redriveDeadLetters() lists them.");
    }
    return report.moved;
  }

  /**
   * Has the cluster bring the dead letters back that there are now, each to the queue that it was in. That goes on by
   * itself, whatever becomes of this client or of a node. {@linkcode redrives} tells how far it is. A dead letter whose
   * queue is deleted stays. While a queue is full, the redrive waits. Only one background redrive of a queue runs at a time.
   *
   * @param options Which, where to, and how fast.
   * @returns The redrive, which has begun.
   * @throws {QueueNotFoundError} when there is no queue `to`, or no message has died yet.
   * @throws {FlowMQError} with code `redriveRunning` when the dead letters are being brought back already.
   *
   * @example Usage
   * ```ts ignore
   * const { id, total } = await client.queue("mail").startRedrive({ ratePerSecond: 50 });
   * ```
   */
  async startRedrive(options: StartRedriveOptions = {}): Promise<RedriveInfo> {
    return await startQueueRedrive(this.#host.core, this.name, options);
  }

  /**
   * Lists the running redrives, and the last ten background redrives that have ended.
   *
   * @param options How long to wait.
   * @returns The redrives, the oldest first.
   */
  async redrives(options: WaitOptions = {}): Promise<readonly RedriveInfo[]> {
    return await listQueueRedrives(this.#host.core, this.name, options);
  }

  /**
   * Ends a redrive. What has gone back by then stays there. One that has ended before stays as it is.
   *
   * @param id Its id, as {@linkcode redrives} tells it.
   * @param options How long to wait.
   * @returns The redrive.
   * @throws {FlowMQError} with code `redriveNotFound` when there is none of that id.
   */
  async cancelRedrive(id: string, options: WaitOptions = {}): Promise<RedriveInfo> {
    return await cancelQueueRedrive(this.#host.core, this.name, id, options);
  }

  /**
   * Shows messages that are on their way to this queue and have not arrived: dead letters, messages that were
   * published with an ack, and replayed ones. They wait while the queue is full, or its shard has no leader. One that
   * has just arrived can still be among them for a moment.
   *
   * @param options How many to show, and how long to wait.
   * @returns How many there are, some of them, and what keeps them from arriving.
   *
   * @example Usage
   * ```ts ignore
   * const { count, obstacle } = await client.queue("mail.dead").incoming({ limit: 0 });
   * ```
   */
  async incoming(options: IncomingOptions = {}): Promise<IncomingReport> {
    return await incomingMessages(this.#host.core, this.name, options);
  }

  /**
   * Removes the dead letters of this queue.
   *
   * @param options How long to wait.
   * @returns How many were removed.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  async purgeDeadLetters(options: WaitOptions = {}): Promise<number> {
    return await purgeDeadLetters(this.#host.core, this.name, options);
  }

  /**
   * Tells what goes on in each partition: its consumers and what they hold, the age of the oldest message,
   * and how fast messages go through.
   *
   * @param options How long to wait.
   * @returns One item for each partition.
   * @throws {QueueNotFoundError} when there is no such queue.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  activity(options: WaitOptions = {}): Promise<PartitionActivity[]> {
    return queueActivity(this.#host.core, this.name, options);
  }

  /**
   * Tells the settings and the counts of the queue.
   *
   * @param options How long to wait.
   * @returns The current counts, from the leaders of its shards.
   * @throws {QueueNotFoundError} when there is no such queue.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  async info(options: WaitOptions = {}): Promise<QueueReport> {
    return await queueReport(this.#host.core, this.name, options);
  }

  /**
   * Stops all deliveries until {@linkcode resume}. Publishes and acks go on, and consumers keep the messages
   * that they hold. Pausing a paused queue does nothing.
   *
   * @param options How long to wait.
   * @returns Once nothing more is delivered.
   * @throws {QueueNotFoundError} when there is no such queue.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  async pause(options: WaitOptions = {}): Promise<void> {
    await this.#host.core.queues.edit(this.name, { paused: true }, options);
  }

  /**
   * Starts deliveries again after {@linkcode pause}. Resuming a queue that is not paused does nothing.
   *
   * @param options How long to wait.
   * @throws {QueueNotFoundError} when there is no such queue.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  async resume(options: WaitOptions = {}): Promise<void> {
    await this.#host.core.queues.edit(this.name, { paused: false }, options);
  }

  /**
   * Moves the queue to other shards while it is in use. Order, leases and counts stay as they are.
   * {@linkcode Client.spreadQueues} does so with all queues. {@linkcode info} tells how far a move is.
   *
   * @param options Where to, and how long each answer may take. The move takes as long as it takes to copy the messages,
   *   and goes on when nobody waits for it: `signal` only ends the wait.
   * @returns The partitions that have moved; none if all of them were there already.
   * @throws {QueueNotFoundError} when there is no such queue.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  async move(options: MoveOptions = {}): Promise<MovedPartition[]> {
    return await moveQueue(this.#host.core, this.name, options);
  }

  /**
   * Has the queue stay where it is while it is moving. Nothing happens to its messages, nor to who holds them. A
   * partition that was being handed over goes on to its new shard. If the queue is not moving, nothing happens.
   *
   * @param options How long each answer may take. `signal` only ends the wait, and not what the cluster does.
   * @returns The partitions that had left their shards all the same.
   * @throws {QueueNotFoundError} when there is no such queue.
   * @throws {RequestTimeoutError} when no answer comes in time.
   */
  async cancelMove(options: WaitOptions = {}): Promise<MovedPartition[]> {
    return await cancelMove(this.#host.core, this.name, options);
  }

  /**
   * Removes all messages that nobody holds, and with `leased` the others as well: to settle them later is fine, as they
   * are gone. Each partition does so at a moment of its own.
   *
   * @param options Which messages, and how long to wait.
   * @returns How many messages were removed. If an answer was lost and the client had to ask again, the
   *   number is too low.
   * @throws {QueueNotFoundError} when there is no such queue.
   * @throws {RequestTimeoutError} when no answer comes in time; some partitions may be purged.
   */
  async purge(options: PurgeOptions = {}): Promise<number> {
    return await purgeQueue(this.#host.core, this.name, options);
  }

  /**
   * Brings acked messages back, as far as the history of the queue goes (`historyMs`). They come as new
   * messages, behind those that are there, each in its old partition and in the old order. The header
   * `flowmq-replayed-from` tells the id that a message had. No message comes back twice: a second replay
   * brings back what was acked since the first.
   *
   * @param options Since when.
   * @returns How many come back, and how far the history goes. The messages arrive a little later.
   * @throws {TypeError} when `since` is no time.
   * @throws {FlowMQError} with code `noHistory` when the queue keeps no history.
   * @throws {QueueNotFoundError} when there is no such queue.
   * @throws {RequestTimeoutError} when no answer comes in time; some messages may come back all the same.
   *
   * @example Usage
   * ```ts ignore
   * await client.queue("orders").replay({ since: Date.now() - 600_000 });
   * ```
   */
  async replay(options: ReplayOptions): Promise<ReplayReport> {
    return await replayQueue(this.#host.core, this.name, options);
  }

  /**
   * Tells what the queue holds on disk. For each partition, the node that leads its shard looks at its own
   * disk; the other nodes hold about the same. This reads every batch of messages that waits, so do not ask
   * often.
   *
   * @param options How long to wait.
   * @returns One report for each partition.
   * @throws {QueueNotFoundError} when there is no such queue.
   */
  async storage(options: WaitOptions = {}): Promise<PartitionStorageReport[]> {
    return await queueStorage(this.#host.core, this.name, options);
  }
}
