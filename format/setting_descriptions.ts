/**
 * The description of each queue setting. `--help`, `/openapi.json` and the dashboard show it as it
 * is, and `settings_test.ts` writes it into the JSDoc of `QueueSettings`. So it names no flag,
 * field or unit of time.
 *
 * The table is separate from `QUEUE_SETTINGS` to keep it out of the client module.
 *
 * @module
 */

import type { QueueSettings } from "./settings.ts";

export const SETTING_DESCRIPTIONS: { readonly [Name in keyof QueueSettings]: string } = {
  partitions:
    "Number of partitions. More partitions spread the load over more shards; order holds within a partition. It can only be increased.",
  leaseMs:
    "How long a consumer may hold a message before it is redelivered (the visibility timeout).",
  maxMessages:
    "Maximum number of unacked messages, split evenly across the partitions. 0 means no limit.",
  maxBytes:
    "Maximum total size of unacked messages in bytes, split evenly across the partitions. 0 means no limit.",
  overflow:
    "What happens when the queue is full: reject makes publishers wait, and dropOldest drops the oldest messages that are not leased.",
  maxDeliveries:
    "Number of failed deliveries after which a message is dead-lettered. 0 means no limit.",
  backoffFirstMs: "Delay before the first retry of a failed message.",
  backoffMaxMs: "Maximum delay between retries. It never shortens the delay of the first retry.",
  backoffFactor: "Integer by which the retry delay is multiplied after each further failure.",
  backoffJitterPercent: "Jitter of the retry delay, in percent above and below it.",
  ttlMs:
    "Default TTL: a message that is not acked within this time after it is due expires. 0 means no TTL.",
  deadLetterExpired: "Dead-letter expired messages instead of dropping them.",
  starvationLimit:
    "Number of consecutive deliveries that may skip an older message of lower priority before it is delivered. 0 means strict priority.",
  order:
    "Delivery order: fifo delivers the oldest message first, and key also delivers the messages of each key one at a time. A queue that is created with fair keys or a per-key limit defaults to fifo.",
  keyConcurrency: "Maximum number of leased messages per key. 0 means no limit.",
  keyRatePerSecond:
    "Rate limit per key, in deliveries per second. It may be a fraction. 0 means no limit.",
  fairKeys:
    "Deliver round-robin across keys, so that a busy key does not delay the others. Per-key limits imply it.",
  historyMs:
    "How long message history is kept, and how long acked messages stay on disk for replay. 0 disables history.",
  delayMs: "Delivery delay for messages that are published without one.",
  ratePerSecond:
    "Rate limit of the queue, in deliveries per second, split evenly across the partitions. It may be a fraction. 0 means no limit.",
  deadLetterQueue:
    "The dead-letter queue, which several queues may share. If empty, it is the queue's name followed by .dead.",
  forDeadLetters:
    "Marks the queue as a dead-letter queue, as a name that ends in .dead does. Messages that fail in it are not dead-lettered again.",
  feeds:
    "Fan-out: queues that receive a copy of each new message, optionally filtered by key or headers.",
  feedsOnly: "Do not keep messages in this queue that were fanned out to another one.",
  removeUnusedMs:
    "Delete the queue and its messages after this long without consumer activity. 0 means never.",
  tags: "Name-value pairs for labeling and finding queues. They do not affect delivery.",
  messageBytesMax:
    "Maximum size of a published message (key, headers and body) in bytes. Messages from other queues are exempt. 0 means the node's limit.",
  receiveWaitMs: "Default long-poll time for receives over HTTP, SQS and receive().",
  rateBurst:
    "Number of messages that may be delivered at once after an idle period, on top of the rate limits.",
  retroactiveTtl: "Apply a change of the TTL to existing messages that have no TTL of their own.",
  retroactiveDelay: "Apply a change of the delay to delayed messages that were never delivered.",
  purgeDeduplication: "A purge also ends all deduplication windows.",
  resultTtlMs:
    "How long the status and result of a finished job are kept. A change also applies to existing records. 0 disables job records.",
  resultBytesMax: "Maximum size of a job's result in bytes.",
  maxResults:
    "Maximum number of finished jobs whose records are kept, within the result TTL. It is split evenly across the partitions. With a limit, the oldest records are also dropped when memory or disk space is short. 0 means no limit, which is the default for a queue that is created with a result TTL.",
  singleActiveConsumer:
    "Deliver each partition's messages only to its oldest consumer. The next one takes over when it leaves.",
  maxConcurrency:
    "Maximum number of leased messages in the whole queue, across all consumers. It is split evenly across the partitions, and must be at least their number. 0 means no limit.",
  autoDelete:
    "Delete the queue and its messages when its last consumer closes or its session expires. It needs a queue with one partition.",
  keyHeader:
    "The header whose value becomes the key of a message that is published over AMQP. If empty, those messages have no key.",
  uniqueHeader:
    "The header whose value becomes the deduplication key (unique) of a message that is published over AMQP.",
  deletionProtection:
    "Reject requests to delete the queue, or to replace it by a restore. Purging stays allowed.",
  maxReady:
    "Maximum number of ready messages, split evenly across the partitions. Leased and delayed messages do not count. -1 means no limit.",
  maxReadyBytes:
    "Maximum total size of ready messages in bytes, split evenly across the partitions. Of an AMQP message, only the body counts. -1 means no limit.",
  deadLetterTopic:
    "Publish dead letters to this topic instead of a dead-letter queue. Those that reach no queue go to NAME.dead.",
  deadLetterForward:
    "Forward dead letters to this ordinary queue, which is neither created nor marked as a dead-letter queue. A trailing {routingKey} stands for the routing key, and {localRoutingKey} for one without a slash. If the queue does not exist, they go to NAME.dead.",
  deadLetterRoutingKey:
    "The routing key of dead letters, with deadLetterTopic or deadLetterForward. {routingKey} keeps the message's own.",
  discardDeadLetters: "Drop messages instead of dead-lettering them.",
  deadLetterOverflow:
    "When the queue is full, dead-letter the messages that dropOldest removes, and those of a publish with failWhenFull. That publish still fails.",
  maxPriority:
    "New messages with a higher priority are ordered as if they had this one, so 0 ignores priorities. Their dead letters and copies keep the original.",
  sqsAttributes:
    "The SQS attributes that no other setting stores, such as DeduplicationScope. The SQS API maintains them.",
  amqpDeclaration:
    "The flags and arguments with which an AMQP client declared the queue. The AMQP port maintains them.",
};

/**
 * The settings that exist to match SQS and RabbitMQ. `--help` and the reference list them apart.
 */
export const COMPATIBILITY_SETTINGS: ReadonlySet<keyof QueueSettings> = new Set([
  "retroactiveTtl",
  "retroactiveDelay",
  "purgeDeduplication",
  "maxReady",
  "maxReadyBytes",
  "maxPriority",
  "sqsAttributes",
  "amqpDeclaration",
]);

/** The deprecated settings, each with its replacement. They keep working. */
export const DEPRECATED_SETTINGS: { readonly [Name in keyof QueueSettings]?: string } = {
  feeds: "Publish to a topic, and subscribe the queues to it.",
  feedsOnly: "Publish to a topic with a fallback queue.",
};
