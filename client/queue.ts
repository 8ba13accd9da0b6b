/**
 * The handle for publishing to, consuming from and managing one queue.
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
import type { RedriveInfo } from "../format/redrive.ts";
import { checkAckMessage } from "./consume/messages_with_ack.ts";
import type { OutgoingMessage } from "./publish/message_properties.ts";
import {
  cancelMove,
  type MovedPartition,
  type MoveOptions,
  moveQueue,
} from "./manage/move_queue.ts";
import type { NamedProducer, ProducerOptions } from "./publish/named_producer.ts";
import { messageWriter } from "./publish/message_writer.ts";
import { openProducer } from "./publish/open_producer.ts";
import { checkOptionNames, extraArgumentsError } from "./common/option_names.ts";
import type { WaitOptions } from "./common/options.ts";
import type { ListedJob } from "../format/job_status.ts";
import { type JobPage, jobPage, listJobs, type ListJobsOptions } from "./jobs/job_list.ts";
import { type PeekedMessage, peekOptionNames, type PeekOptions, peekQueue } from "./manage/peek.ts";
import { type PurgeOptions, purgeQueue } from "./manage/purge_queue.ts";
import {
  type PublishMessageOptions,
  publishNames,
  type PublishOptions,
} from "./publish/publisher.ts";
import {
  type CooldownList,
  listCooldowns,
  type PartitionActivity,
  type PartitionStorageReport,
  queueActivity,
  type QueueReport,
  queueReportWithTransit,
  queueStorage,
} from "./manage/queue_report.ts";
import type { QueueHost } from "./queue_host.ts";
import { receiveValid } from "./receive/validated_receive.ts";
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
import type { RedriveReport } from "./manage/redrive_tally.ts";
import { type ReplayOptions, replayQueue, type ReplayReport } from "./manage/replay.ts";
import { Schedules } from "./manage/schedules.ts";
import type { RequestOptions } from "./request/requester.ts";
import type { ReceivedMessage } from "./consume/received_message.ts";
import { captureBody, captureMessage } from "./typed/capture.ts";
import { encodeBody, type MessageBody } from "./typed/message_body.ts";
import type { MessageSchema } from "./typed/message_schema.ts";
import type { JobHandler, WorkOptions, WorkReport } from "./worker/work_options.ts";
import { work } from "./worker/worker.ts";
import {
  type JobOptions,
  type JobStatus,
  jobStatus,
  waitForJob,
  type WaitForJobOptions,
} from "./jobs/job_status.ts";
import { storeForLease } from "./receive/lease_progress.ts";
import type { Subscription } from "../format/topic.ts";
import { listSubscriptions, type ListSubscriptionsOptions } from "./topics/topic_requests.ts";
import { jobTarget } from "./common/job_id.ts";
import type { Cooldown } from "../format/machine_snapshot.ts";
import { cancelJob, type Cancellation } from "./manage/cancel_job.ts";
import {
  type CooldownOptions,
  liftCooldowns,
  type LiftCooldownsOptions,
  startCooldown,
} from "./cluster/cooldowns.ts";

/**
 * A handle for a queue. `Client.queue()` returns one without contacting the cluster.
 *
 * `Value` is the type that consumers receive, and `Body` the type that can be published. They
 * differ only if a schema transforms its input.
 */
export class Queue<
  Value = unknown,
  Body = unknown extends Value ? string | Uint8Array : Value,
  Result = unknown,
> {
  /** The queue name. */
  readonly name: string;
  readonly #host: QueueHost;
  readonly #schema: MessageSchema<Value> | undefined;
  readonly #resultSchema: MessageSchema<Result> | undefined;

  /**
   * Use `Client.queue()` to get a queue.
   *
   * @ignore
   */
  constructor(
    name: string,
    host: QueueHost,
    schema?: MessageSchema<Value>,
    resultSchema?: MessageSchema<Result>,
  ) {
    this.name = name;
    this.#host = host;
    this.#schema = schema;
    this.#resultSchema = resultSchema;
  }

  /**
   * Publishes a message. Messages published in the same turn of the event loop are batched
   * automatically, so many concurrent calls are as fast as one batch.
   *
   * @param body A string is sent as UTF-8, a `Uint8Array` unchanged, and plain data as JSON. With a
   *   schema, every body is validated and sent as JSON. You can reuse the body and the options as
   *   soon as the call returns.
   * @param options Message properties such as key, headers and delay; timeout and abort signal.
   * @returns A receipt, once the message is on disk on a majority of the nodes.
   * @throws {TypeError} when the body would not arrive as it is, such as one with a `Date`.
   * @throws {TypeError} when an option has the wrong type, or two options are mutually exclusive.
   * @throws {RangeError} when an option is out of range.
   * @throws {MessageInvalidError} when the message does not match the schema. Nothing is sent.
   * @throws {RequestTimeoutError} when the message is not confirmed in time. `maybeApplied` is true
   *   if it may have been stored.
   * @throws {MessageTooLargeError} when key, headers and body together exceed the size limit.
   * @throws {QueueNotFoundError} when the queue does not exist and `create` is false.
   * @throws {FlowMQError} when the cluster rejects the message for another reason.
   *
   * @example Usage
   * ```ts ignore
   * const { offset } = await client.queue("orders").publish("one coffee", { key: "table-7" });
   * await client.queue("mails").publish("Your coffee is cold", { delayMs: 600_000, priority: 9 });
   * ```
   */
  publish(body: Body, options: PublishMessageOptions = {}): Promise<Receipt> {
    if (arguments.length > 2) return Promise.reject(extraArgumentsError("publish(body, options)"));
    const schema = this.#schema;
    const { name } = this;
    if (schema === undefined) {
      return this.#host.publisher(name).publish(body as MessageBody, options);
    }
    const own = captureMessage(options);
    const send = (json: MessageBody) => this.#host.publisher(name).publish(json, own);
    return schema.send(() => schema.encode(body), send);
  }

  /**
   * Publishes several messages. Messages without a key all go to one partition.
   *
   * The call is atomic per partition, up to 65,536 messages and 8 MiB, with two exceptions. A
   * message over the queue's `messageBytesMax` fails the call, but the others are still stored.
   * With `failWhenFull`, the batch may also be stored in part.
   *
   * @param messages The messages, in the order to store them.
   * @param options Timeout and abort signal.
   * @returns The receipts, in the order of the messages.
   * @throws The same errors as {@linkcode publish}. Some of the messages may have been stored.
   */
  publishBatch(
    messages: readonly OutgoingMessage<Body>[],
    options: PublishOptions = {},
  ): Promise<Receipt[]> {
    if (arguments.length > 2) {
      return Promise.reject(extraArgumentsError("publishBatch(messages, options)"));
    }
    const schema = this.#schema;
    const own = captureMessage(options);
    const send = (messages: readonly OutgoingMessage<MessageBody>[]) =>
      this.#host.publisher(this.name).publishBatch(messages, own);
    return schema === undefined
      ? send(messages as readonly OutgoingMessage<MessageBody>[])
      : schema.send(() => schema.encodeAll(messages), send);
  }

  /**
   * Prepares a message to publish atomically with an ack, and validates it if the queue has a
   * schema.
   *
   * @param body As for {@linkcode publish}.
   * @param properties Message properties such as key, headers and delay.
   * @returns The message, for `Delivery.ack()`.
   * @throws {MessageInvalidError} when the message does not match the schema.
   * @throws {TypeError} when a property is unknown, or an ack does not support it.
   *
   * @example Usage
   * ```ts ignore
   * const invoices = client.queue("invoices", { schema: Invoice });
   * for await (const order of client.queue("orders", { schema: Order }).consume()) {
   *   await order.ack({ publish: [await invoices.prepare({ total: order.value.price })] });
   * }
   * ```
   */
  async prepare(
    body: Body,
    properties: Omit<MessageToQueue, "queue" | "body"> = {},
  ): Promise<MessageToQueue> {
    if (arguments.length > 2) throw extraArgumentsError("prepare(body, properties)");
    const fields = captureMessage(properties);
    const json = this.#schema === undefined ? undefined : await this.#schema.encode(body);
    const data = encodeBody(json ?? body);
    // Parsing copies the value. A string with a schema must stay JSON, as in a publish.
    const copy = json === undefined && data === body
      ? captureBody(data)
      : JSON.parse(data as string);
    const own = typeof copy === "string" ? json ?? copy : copy;
    const message = { ...fields, queue: this.name, body: own };
    checkAckMessage(this.#host.core, message);
    return message;
  }

  /**
   * Returns a stream that publishes each chunk as a message. It applies backpressure when the
   * writer is faster than the cluster. Closing it waits until all messages are stored.
   *
   * If a publish fails, the stream errors with a {@linkcode ChunkError} that identifies the chunk.
   * Earlier chunks, and some later ones, may have been stored.
   *
   * @param options The properties and the timeout of every message.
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
    checkOptionNames("publish a stream", options, publishNames);
    const encode = (body: Body) => this.#schema?.encode(body) ?? body as MessageBody;
    const publisher = () => this.#host.publisher(this.name);
    return messageWriter(encode, publisher, captureMessage(options), this.#host.core.tracing);
  }

  /**
   * Sends a request to the queue's workers and waits for the reply (request/reply, RPC). The reply
   * is the return value of the {@linkcode work} handler, or the value that a consumer passes to
   * `delivery.ack({ answer })`. A request that has timed out is no longer delivered.
   *
   * @param body As for {@linkcode publish}.
   * @param options The reply timeout, and the key, headers and priority of the request. Aborting
   *   `signal` also removes a request that no worker has leased, if the client has the `manage`
   *   permission.
   * @returns The reply. Its `value` is what the handler returned, or the output of the
   *   `resultSchema`.
   * @throws {MessageInvalidError} when the reply does not match the `resultSchema`.
   * @throws {RequestTimeoutError} when no reply arrives in time. `maybeApplied` is true if a worker
   *   may have received the request.
   * @throws {RequestFailedError} when a worker rejects the request, or its retries are exhausted.
   * @throws {JobCanceledError} when the request's job is canceled.
   * @throws The same errors as {@linkcode publish}, when the request cannot be published.
   *
   * @example Usage
   * ```ts ignore
   * const { value } = await client.queue("prices").request<number>({ table: 7 }, { timeoutMs: 5_000 });
   * ```
   */
  async request<Answer = Result>(
    body: Body,
    options: RequestOptions = {},
  ): Promise<ReceivedMessage<Answer>> {
    if (arguments.length > 2) throw extraArgumentsError("request(body, options)");
    const schema = this.#schema;
    const own = captureMessage(options);
    const send = (body: MessageBody) => this.#host.requester().request(this.name, body, own);
    const reply =
      await (schema?.send(() => schema.encode(body), send) ?? send(body as MessageBody));
    if (this.#resultSchema !== undefined) {
      const what = `The reply from queue ${JSON.stringify(this.name)} does not match the schema`;
      reply.setValue(await this.#resultSchema.check(reply.value, what));
    }
    return reply as ReceivedMessage<Answer>;
  }

  /**
   * Opens a named, idempotent producer. Its messages have sequence numbers, so each is stored
   * exactly once, even if the process crashes and its successor publishes them again. All messages
   * go to one partition. Opening a name again fences off the previous producer and continues its
   * sequence.
   *
   * @param name Up to 200 characters. The name is scoped to the partition.
   * @param options The partition, timeout and abort signal.
   * @returns The producer, once it has fetched its next sequence number.
   * @throws {QueueNotFoundError} when the queue does not exist and `create` is false.
   * @throws {RangeError} when the partition does not exist.
   * @throws {RequestTimeoutError} when the request times out.
   *
   * @example Usage
   * ```ts ignore
   * await using producer = await client.queue("orders").producer("order-importer");
   * for (let i = producer.nextSequence; i < lines.length; i++) {
   *   await producer.publish(lines[i], { sequence: i });
   * }
   * ```
   */
  async producer(name: string, options: ProducerOptions = {}): Promise<NamedProducer<Body>> {
    return await openProducer<Body>(this.#host.core, this.name, name, options, this.#schema);
  }

  /**
   * Starts a {@linkcode Consumer}. If the queue does not exist, the first `next()` throws.
   *
   * @param options Prefetch, partitions, drain, lease and signal.
   * @returns An async iterator.
   * @throws {RangeError} when an option is out of range.
   *
   * @example Usage
   * ```ts ignore
   * await using consumer = client.queue("orders").consume({ prefetch: 10 });
   * for await (const delivery of consumer) await delivery.ack();
   * ```
   */
  consume(options: ConsumeOptions = {}): Consumer<Value> {
    return new Consumer(this.#host.core, this.name, options, this.#schema, this.#resultSchema);
  }

  /**
   * Runs a worker, which calls a handler for each message. This is the simplest way to consume; use
   * {@linkcode consume} to write the loop yourself.
   *
   * If the handler returns, the message is acked, and a request gets the return value as its reply.
   * If it throws, the job is retried with the queue's backoff, and dead-lettered after
   * `maxDeliveries` attempts; an {@linkcode UnrecoverableError} dead-letters it at once. A job
   * whose signal was aborted is not acked by returning. A handler can also settle the message
   * itself, for example with `job.nack({ delayMs })`.
   *
   * The worker leases no more messages than it runs jobs, and extends each lease while its job
   * runs. It survives outages and failovers. Abort `signal` or close the client to shut it down
   * gracefully.
   *
   * @param handler Runs a job, in the async context of this call. Its second argument is the job's
   *   abort signal.
   * @param options Concurrency, timeouts, and when to stop.
   * @returns The number of jobs by outcome, once the running jobs have finished or were released.
   * @throws {TypeError} when the handler is not a function, or an option has the wrong type or is
   *   misspelled.
   * @throws {RangeError} when an option is out of range.
   * @throws {QueueNotFoundError} when the queue does not exist and `create` is false.
   * @throws {FlowMQError} when the client lacks permission to consume from the queue, or is closed.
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
    return work(this.#host.core, this.name, handler, options, this.#schema, this.#resultSchema);
  }

  /**
   * Receives messages without a consumer, like `ReceiveMessage` in SQS. Use it where no connection
   * stays open between receiving and settling: HTTP handlers, scripts, serverless functions.
   * Elsewhere, {@linkcode consume} is faster and extends leases automatically.
   *
   * The leases are not tied to a client. They last for `leaseMs` (the visibility timeout), even if
   * this process or a node fails, and an expired lease counts as a failed attempt. Use
   * {@linkcode settle} to end or extend them. If the response is lost, the messages are redelivered
   * after their leases expire.
   *
   * @param options The maximum number of messages, the long-poll time and the lease duration.
   * @returns Messages from one partition, or an empty array if none is available within `waitMs`.
   * @throws {RangeError} when an option is out of range.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when the request times out.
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
    const { tracing } = this.#host.core;
    if (tracing === undefined) return await this.#receive(options);
    return await tracing.receive(this.name, this.#receive.bind(this, options));
  }

  async #receive(options: ReceiveOptions): Promise<LeasedMessage<Value>[]> {
    const leases = this.#host.leases(this.name);
    return this.#schema === undefined
      ? await leases.receiver.receive(options) as LeasedMessage<Value>[]
      : await receiveValid(this.#host.core, leases, this.#schema, options);
  }

  /**
   * Settles or extends messages from {@linkcode receive} by lease id. Any client with permission to
   * consume from the queue can call it. It is safe to retry after a timeout: an acked message stays
   * acked.
   *
   * @param settles One operation per message, in any order.
   * @param options Timeout and abort signal.
   * @returns The outcome for each message, in the order of `settles`.
   * @throws {TypeError} when a lease id is invalid, or an option does not apply to its operation.
   *   Nothing is settled.
   * @throws {RangeError} when a duration is out of range. Nothing is settled.
   * @throws {FlowMQError} with code `partitionNotFound` when a lease belongs to another queue.
   *   Nothing is settled.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when the request times out. Messages may have been settled.
   */
  settle(settles: readonly LeaseSettle[], options: WaitOptions = {}): Promise<SettleResult[]> {
    const { settler } = this.#host.leases(this.name);
    const span = this.#host.core.tracing?.startSettleAll(this.name, settles?.length);
    if (span === undefined) return settler.settle(settles, options, this.#resultSchema);
    return span.endWith(settler.settle.bind(settler, settles, options, this.#resultSchema));
  }

  /**
   * Stores the progress of a job from {@linkcode receive}. Each call is one write: workers and
   * consumers use `job.progress()`, which coalesces updates.
   *
   * @param leaseId The `leaseId` of the message.
   * @param value Any JSON value of up to 1,024 bytes.
   * @param options The timeout and abort signal.
   * @returns `ok`, or why the lease is no longer valid.
   * @throws {FlowMQError} with code `noJobRecords` when the queue has no `resultTtlMs`.
   */
  async progress(
    leaseId: string,
    value: unknown,
    options: WaitOptions = {},
  ): Promise<Exclude<SettleResult["status"], "gone">> {
    return await storeForLease(this.#host.core, this.name, leaseId, "progress", value, options);
  }

  /**
   * Like `Delivery.saveCheckpoint()`, for a job from {@linkcode receive}.
   *
   * @param leaseId The `leaseId` of the message.
   * @param value Any JSON value of up to 64 KiB.
   * @param options The timeout and abort signal.
   * @returns `ok`, or why the lease is no longer valid.
   */
  async saveCheckpoint(
    leaseId: string,
    value: unknown,
    options: WaitOptions = {},
  ): Promise<Exclude<SettleResult["status"], "gone">> {
    return await storeForLease(this.#host.core, this.name, leaseId, "checkpoint", value, options);
  }

  /**
   * Like `Client.job()`, with the result validated and typed by the `resultSchema`.
   *
   * @param id The id of a job in this queue, or the `jobId` of its publish.
   * @param options Whether to include details, the timeout and the abort signal.
   * @returns The status of the job.
   * @throws {MessageInvalidError} when the stored result does not match the schema.
   */
  async job(id: string | number, options: JobOptions = {}): Promise<JobStatus<Result>> {
    return await jobStatus(this.#host.core, jobTarget(id, this.name), options, this.#resultSchema);
  }

  /**
   * Like `Client.waitForJob()`, with the result validated and typed by the `resultSchema`.
   *
   * @param id The id of a job in this queue, or the `jobId` of its publish.
   * @param options The longest wait, and an abort signal.
   * @returns The result of the job.
   * @throws {MessageInvalidError} when the stored result does not match the schema.
   */
  async waitForJob(id: string | number, options: WaitForJobOptions = {}): Promise<Result> {
    return await waitForJob(this.#host.core, jobTarget(id, this.name), options, this.#resultSchema);
  }

  /**
   * Like `Client.cancelJob()`.
   *
   * @param id The id of a job in this queue, or the `jobId` of its publish.
   * @param options The timeout and abort signal.
   * @returns Whether this call canceled the job, and in which state.
   */
  async cancelJob(id: string | number, options: WaitOptions = {}): Promise<Cancellation> {
    return await cancelJob(this.#host.core, jobTarget(id, this.name), options);
  }

  /**
   * Runs a handler in an OpenTelemetry process span, as {@linkcode work} does for each job. Use it
   * for messages from {@linkcode consume} and {@linkcode receive}. It does not settle them. Without
   * the `telemetry` option of `connect()`, it only calls the handler.
   *
   * @param messages One message, or a batch.
   * @param handler Runs with the span as the active one.
   * @returns The result of the handler.
   * @throws The error of the handler, after recording it.
   *
   * @example Usage
   * ```ts ignore
   * for await (const delivery of queue.consume()) {
   *   await queue.trace(delivery, async () => {
   *     await send(delivery.value);
   *     await delivery.ack();
   *   });
   * }
   * ```
   */
  async trace<Result>(
    messages: ReceivedMessage | Iterable<ReceivedMessage>,
    handler: () => Result | PromiseLike<Result>,
  ): Promise<Result> {
    const { tracing } = this.#host.core;
    return await (tracing === undefined
      ? handler()
      : tracing.process(this.name, messages, handler));
  }

  /** The recurring schedules of the queue; see {@linkcode Schedules}. */
  get schedules(): Schedules<Body> {
    return new Schedules<Body>(this.#host.core, this.name, this.#schema);
  }

  /**
   * Lists messages without consuming them, oldest first. The results are fetched page by page, so
   * they are not a consistent snapshot.
   *
   * @param options Filters. By default, all messages in the queue are listed.
   * @returns The messages.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {FlowMQError} with code `partitionNotFound` when the partition does not exist.
   * @throws {RequestTimeoutError} when the request times out.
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
   * Lists the jobs that are in one state, newest first. The listing never repeats a job, and
   * includes every job that is in that state from its start to its end. It needs the permission to
   * consume.
   *
   * @param options The state, and filters.
   * @returns The jobs, which are fetched page by page.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {FlowMQError} with code `noJobRecords` for `completed` and `canceled` jobs, if the
   *   queue has no `resultTtlMs`.
   *
   * @example Usage
   * ```ts ignore
   * for await (const job of client.queue("mail").jobs({ state: "retrying" })) {
   *   console.log(job.id, job.attempts, job.error);
   * }
   * ```
   */
  jobs(options: ListJobsOptions): AsyncGenerator<ListedJob, void> {
    return listJobs(this.#host.core, this.name, options);
  }

  /**
   * Gets one page of {@linkcode Queue.jobs}, for a user interface with its own paging.
   *
   * @param options The state, filters, and the cursor of the previous page.
   * @returns The jobs, and the cursor of the next page.
   * @throws {QueueNotFoundError} when the queue does not exist.
   *
   * @example Usage
   * ```ts ignore
   * const { jobs, cursor } = await client.queue("mail").jobPage({ state: "failed", pageSize: 20 });
   * ```
   */
  jobPage(options: ListJobsOptions): Promise<JobPage> {
    return jobPage(this.#host.core, this.name, options);
  }

  /**
   * Lists this queue's dead letters without removing them: messages that exhausted their retries,
   * expired or were rejected. On a dead-letter queue, it lists all messages, whatever their source
   * queue.
   *
   * @param options The maximum number to return.
   * @returns The dead letters, oldest first.
   * @throws {QueueNotFoundError} when neither the queue nor its dead-letter queue exists.
   * @throws {RangeError} when the limit is not a positive integer.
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
   * Moves dead letters back to their source queues, without their dead-letter metadata. Each move
   * is atomic. A dead letter stays if its source queue is deleted, full or unknown, and does not
   * block the others.
   *
   * The cluster runs the redrive, and this call waits for it. Aborting `signal` cancels it; closing
   * the client does not.
   *
   * @param options Which dead letters, how many, and the target queue.
   * @returns The number of dead letters moved, and the ones that stayed, each with the reason.
   * @throws {TypeError} when one of `ids` is not a message id.
   * @throws {QueueNotFoundError} when neither the queue nor its dead-letter queue exists.
   * @throws {RequestTimeoutError} when the request times out. Some dead letters may have been
   *   moved.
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
   * Starts a background redrive, which moves the current dead letters back to their source queues.
   * It runs in the cluster and survives client and node failures; {@linkcode redrives} reports its
   * progress. It skips dead letters whose queue is deleted, and waits while a target queue is full.
   * Only one background redrive per queue runs at a time.
   *
   * @param options Which dead letters, the target queue, and a rate limit.
   * @returns The started redrive.
   * @throws {QueueNotFoundError} when the queue `to` does not exist, or no message has been
   *   dead-lettered yet.
   * @throws {FlowMQError} with code `redriveRunning` when a redrive is already running.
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
   * @param options Timeout and abort signal.
   * @returns The redrives, oldest first.
   */
  async redrives(options: WaitOptions = {}): Promise<readonly RedriveInfo[]> {
    return await listQueueRedrives(this.#host.core, this.name, options);
  }

  /**
   * Cancels a redrive. Messages that were already moved are not moved back. Does nothing if the
   * redrive has ended.
   *
   * @param id The id from {@linkcode redrives}.
   * @param options Timeout and abort signal.
   * @returns The redrive.
   * @throws {FlowMQError} with code `redriveNotFound` when the id is unknown.
   */
  async cancelRedrive(id: string, options: WaitOptions = {}): Promise<RedriveInfo> {
    return await cancelQueueRedrive(this.#host.core, this.name, id, options);
  }

  /**
   * Lists messages in transit to this queue: dead letters, messages published with an ack, and
   * replayed messages. They wait while the queue is full or its shard has no leader. A message may
   * still be listed briefly after it has arrived.
   *
   * @param options The maximum number to list, timeout and abort signal.
   * @returns The total count, the messages, and why they are blocked, if they are.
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
   * @param options Timeout and abort signal.
   * @returns How many were removed.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async purgeDeadLetters(options: WaitOptions = {}): Promise<number> {
    return await purgeDeadLetters(this.#host.core, this.name, options);
  }

  /**
   * Returns the activity of each partition: its consumers and their leases, the age of the oldest
   * message, and the throughput.
   *
   * @param options Timeout and abort signal.
   * @returns One item for each partition.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when the request times out.
   */
  activity(options: WaitOptions = {}): Promise<PartitionActivity[]> {
    return queueActivity(this.#host.core, this.name, options);
  }

  /**
   * Returns the queue's settings and message counts.
   *
   * @param options Timeout and abort signal.
   * @returns The current counts, from the leaders of its shards.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async info(options: WaitOptions = {}): Promise<QueueReport> {
    return await queueReportWithTransit(this.#host.core, this.name, options);
  }

  /**
   * Stops all deliveries until {@linkcode resume}. Publishes and acks continue, and consumers keep
   * their leases. Pausing a paused queue does nothing.
   *
   * @param options Timeout and abort signal.
   * @returns Resolves when deliveries have stopped.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async pause(options: WaitOptions = {}): Promise<void> {
    await this.#host.core.queues.edit(this.name, { paused: true }, options);
  }

  /**
   * Resumes deliveries after {@linkcode pause}. Resuming a queue that is not paused does nothing.
   *
   * @param options Timeout and abort signal.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async resume(options: WaitOptions = {}): Promise<void> {
    await this.#host.core.queues.edit(this.name, { paused: false }, options);
  }

  /**
   * Pauses the deliveries of one key, or of the whole queue, until a time. It never shortens a
   * longer cooldown. A handler uses `job.cooldown()`, which also releases its job.
   *
   * @param options The duration or the end, and the key.
   * @returns The cooldown, which ends later than requested if a longer one was running.
   */
  async cooldown(options: CooldownOptions): Promise<Cooldown> {
    return await startCooldown(this.#host.core, this.name, options);
  }

  /**
   * Lists the running cooldowns.
   *
   * @param options Timeout and abort signal.
   * @returns The longest cooldowns, and the number of others.
   */
  async cooldowns(options: WaitOptions = {}): Promise<CooldownList> {
    return await listCooldowns(this.#host.core, this.name, options);
  }

  /**
   * Ends the cooldown of one key, or all cooldowns of the queue. Needs the `manage` permission.
   *
   * @param options The key, timeout and abort signal.
   * @returns Whether a cooldown was running.
   */
  async liftCooldowns(options: LiftCooldownsOptions = {}): Promise<boolean> {
    return await liftCooldowns(this.#host.core, this.name, options);
  }

  /**
   * Moves the queue to other shards while it is in use, preserving order, leases and counts.
   * {@linkcode info} reports the progress. To rebalance all queues, use
   * `client.cluster.spreadQueues()`.
   *
   * @param options The target, and the timeout for each request. The move lasts until all messages
   *   are copied. Aborting `signal` only stops waiting: the move continues.
   * @returns The partitions that moved. Empty if all were already in place, or if the move was
   *   canceled.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async move(options: MoveOptions = {}): Promise<MovedPartition[]> {
    return await moveQueue(this.#host.core, this.name, options);
  }

  /**
   * Cancels a move, without affecting messages or leases. A partition whose handover has started
   * still moves to its new shard. Does nothing if the queue is not moving.
   *
   * @param options The timeout for each request. Aborting `signal` only stops waiting.
   * @returns The partitions that moved anyway.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async cancelMove(options: WaitOptions = {}): Promise<MovedPartition[]> {
    return await cancelMove(this.#host.core, this.name, options);
  }

  /**
   * Removes all messages that are not leased, and those in transit to the queue, such as the
   * waiting copies of a topic. With `leased`, it removes leased messages too, and
   * settling them later is not an error. Partitions are purged independently, not at the same
   * instant.
   *
   * @param options Which messages, timeout and abort signal.
   * @returns The number of messages removed. It is too low if a response was lost and the client
   *   retried.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when the request times out. Some partitions may have been purged.
   */
  async purge(options: PurgeOptions = {}): Promise<number> {
    return await purgeQueue(this.#host.core, this.name, options);
  }

  /**
   * Republishes acked messages that are still in the queue's history (`historyMs`). They are
   * appended as new messages, in their original partition and order. The header
   * `flowmq-replayed-from` has the original id. No message is replayed twice: a second replay
   * covers only messages acked since the first.
   *
   * @param options The start time.
   * @returns The number of messages replayed, and how far back the history reaches. The messages
   *   arrive shortly afterward.
   * @throws {TypeError} when `since` is not a valid time.
   * @throws {FlowMQError} with code `noHistory` when the queue keeps no history.
   * @throws {QueueNotFoundError} when the queue does not exist.
   * @throws {RequestTimeoutError} when the request times out. Some messages may have been replayed.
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
   * Lists the queue's subscriptions, except those to topics that the user may not see.
   *
   * @param options The range to list, the timeout for each request, and an abort signal.
   * @returns The subscriptions, sorted by topic.
   * @throws {QueueNotFoundError} when the queue does not exist.
   */
  async subscriptions(options: ListSubscriptionsOptions = {}): Promise<Subscription[]> {
    return await listSubscriptions(this.#host.core, { target: this.name }, options);
  }

  /**
   * Returns the queue's disk usage. Each partition is measured on its shard's leader; the other
   * nodes use about the same. This reads every stored batch of waiting messages, so do not call it
   * often.
   *
   * @param options Timeout and abort signal.
   * @returns One report for each partition.
   * @throws {QueueNotFoundError} when the queue does not exist.
   */
  async storage(options: WaitOptions = {}): Promise<PartitionStorageReport[]> {
    return await queueStorage(this.#host.core, this.name, options);
  }
}
