/**
 * The client library for FlowMQ, a durable, replicated message queue.
 *
 * # Publishing
 *
 * `flowmq dev` starts a local cluster. `connect` connects to it, and `Client.queue` returns a
 * handle for a queue. The first publish creates the queue.
 *
 * ```ts ignore
 * import { connect } from "@flowmq/flowmq";
 *
 * await using client = await connect("127.0.0.1:7400");
 * const greetings = client.queue("greetings");
 * await greetings.publish("hello");
 * ```
 *
 * When `Queue.publish` resolves, the message is on disk on a majority of the nodes. Delivery is at
 * least once: a message is redelivered until a consumer acks it, and never after the ack has
 * resolved.
 *
 * # Workers
 *
 * `Queue.work` calls a handler for each message, here with a concurrency of 10. The message is
 * acked when the handler returns. If the handler throws, the job is retried with exponential
 * backoff and eventually dead-lettered. An `UnrecoverableError` dead-letters it immediately.
 *
 * ```ts ignore
 * const mails = client.queue("mails");
 * await mails.publish({ to: "ada@example.com" }, { delayMs: 60_000 });
 * await mails.work(async (job) => await send(job.value), { concurrency: 10 });
 * ```
 *
 * To write the loop yourself, iterate over `Queue.consume`:
 *
 * ```ts ignore
 * for await (const delivery of mails.consume()) {
 *   await send(delivery.value);
 *   await delivery.ack();
 * }
 * ```
 *
 * # Schema validation
 *
 * A schema (zod, valibot, arktype or any other Standard Schema) validates and types each message.
 * Publishing an invalid message fails before anything is sent, and workers receive only valid
 * messages.
 *
 * ```ts ignore
 * import * as z from "zod";
 *
 * const mails = client.queue("mails", { schema: z.object({ to: z.email() }) });
 * await mails.work(async ({ value }) => await send(value.to));
 * ```
 *
 * # Error handling
 *
 * The client reconnects and retries automatically when a node or a connection fails. A request that
 * times out rejects with a `FlowMQError`, whose `maybeApplied` is true if the request may have
 * taken effect.
 *
 * # More features
 *
 * - **Publishing**: `Queue.publishBatch`, `Queue.writable` for streams, `Queue.producer` for
 *   exactly-once publishing, `Queue.schedules` for recurring messages, and `MessageProperties` for
 *   per-message options
 * - **Consuming**: `Consumer.batches`, `Delivery.ack` with an atomic publish, `Delivery.release` to
 *   requeue a message without counting a failure, `Queue.receive` for serverless functions
 * - **Dead letters**: `Queue.deadLetters`, `Queue.redriveDeadLetters`
 * - **Inspection**: `Queue.info`, `Queue.peek`, `Client.messageHistory`, and `Client.explain`,
 *   which reports why a message is not being delivered
 * - **Fan-out and batches**: `Client.topic`, `Client.topics`, `Client.batches`
 * - **Administration**: `Client.ensureQueue` with `QueueSettings`, `Queue.pause`, `Client.users`,
 *   `Client.cluster`
 *
 * @module
 */

export * from "./client/mod.ts";
