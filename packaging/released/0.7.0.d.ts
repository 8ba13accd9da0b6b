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
/// <reference lib="esnext.disposable" />
/** A value that only FlowMQ can create. */
interface Internal {
    readonly internal: never;
}
/**
 * Queue tags: name-value strings for users and tools. The cluster only stores them.
 *
 * @module
 */
/** The tags of a queue, by name. */
type Tags = Readonly<Record<string, string>>;
/** Tags to set, or to remove with `null`. Other tags are unchanged. */
type TagChanges = Readonly<Record<string, string | null>>;

/**
 * Topics and subscriptions as plain data: names, filters, limits and validation.
 *
 * The topic NAME is the catalog entry `topic:NAME`, so everything that publishes to a queue name
 * can publish to a topic. The entry's `topic` field makes it a topic, not the prefix: older
 * clusters may have a plain queue with such a name.
 *
 * @module
 */

/** Selects messages. A message must pass every filter that is set, so `{}` matches all messages. */
interface SubscriptionFilter {
    /** An exact routing key. A message without a routing key has the empty one. */
    readonly routingKey?: string;
    /** Words separated by dots, in which `*` matches one word and `#` matches zero or more. */
    readonly pattern?: string;
    /** Exact header values. `null` requires only that the header is present. */
    readonly headers?: {
        readonly [name: string]: string | null;
    };
    /** Whether all of `headers` must match, or at least one. @default {"all"} */
    readonly match?: "all" | "any";
    /** Distinguishes subscriptions that are otherwise equal. It does not affect routing. */
    readonly name?: string;
}
/** Copies the matching messages of a topic to a target. All fields together are its identity. */
interface Subscription extends SubscriptionFilter {
    /** The name of the topic, without the prefix. */
    readonly topic: string;
    /** A queue name, or `topic:NAME`. */
    readonly target: string;
}
/** The options of a topic that its catalog entry stores, apart from tags. Defaults are omitted. */
interface TopicSettings {
    /** The target for messages that match no subscription. */
    readonly fallback?: string;
    /** Set if the topic is deleted when its last subscription is removed. */
    readonly autoDelete?: true;
    /** The limit on the bytes that its waiting copies keep on disk. */
    readonly maxPendingBytes?: number;
    /** Set if the leader may unsubscribe its stalled queues. */
    readonly evictStalled?: true;
    /** The number of subscriptions that the leader has removed. */
    readonly evictions?: number;
    /** It has lost its last subscription, and is deleted once no copies wait in it. */
    readonly isUnused?: true;
}
/** A topic, with its counts. */
interface TopicInfo {
    /** The name, without the prefix. */
    readonly name: string;
    /** Unique in the cluster, and never reused. */
    readonly id: number;
    /** Incremented by each change of the options. */
    readonly revision: number;
    /** The target for messages that match no subscription. */
    readonly fallback?: string;
    /** Whether the topic is deleted when its last subscription is removed. */
    readonly autoDelete: boolean;
    /** The limit on the bytes that its waiting copies keep on disk, if one is set. */
    readonly maxPendingBytes?: number;
    /** Present if the topic unsubscribes stalled queues. */
    readonly evictStalled?: boolean;
    /** The number of subscriptions that `evictStalled` has removed, if any. */
    readonly evictions?: number;
    /** The topic's tags. */
    readonly tags: Tags;
    /** For an AMQP exchange: its type, flags and arguments. The AMQP port maintains them. */
    readonly amqpDeclaration?: Tags;
    /** The number of subscriptions. */
    readonly subscriptions: number;
    /** The number of messages published since the topic was created. */
    readonly published: number;
    /** The number of messages that were dropped because they reached no queue. */
    readonly unmatched: number;
    /** The number of copies that have yet to arrive, for example because their queues are full. */
    readonly pendingCopies: number;
    /**
     * Up to 10 queues that reject the topic's copies, for example because they are full. Only
     * `Topic.info()` reports them, and omits the field if there are none.
     */
    readonly blocked?: readonly {
        readonly queue: string;
        readonly obstacle: string;
    }[];
    /**
     * Why publishers wait, if the waiting copies have reached their limit. Only `Topic.info()`
     * reports it.
     */
    readonly backpressure?: string;
}

/**
 * Users as plain data, for commands, responses and snapshots.
 *
 * @module
 */
/** The metadata of a token, without the token itself. */
interface TokenRecord {
    /** The SHA-256 of the token, as 64 hexadecimal digits. The first twelve are its display id. */
    readonly hash: string;
    /** A human-readable note, such as where the token is used. */
    readonly label?: string;
    /** The creation time, in milliseconds since the epoch. */
    readonly createdAtMs: number;
    /** The expiry time, in milliseconds since the epoch. @default {never} */
    readonly endsAtMs?: number;
    /** The access key id, if the token is also a key for the SQS API. */
    readonly accessKeyId?: string;
    /**
     * Set if the record is the user's password instead of a token: `sha256:`, `sha512:` or `md5:`,
     * followed by a `password_hash` of RabbitMQ. `hash` is then random, so no token has it.
     */
    readonly passwordHash?: string;
}
/** Limits on what a user's clients may have open. They require feature level 5. */
interface UserLimits {
    /** The most connections to each node, of all protocols together. @default {no limit} */
    readonly maxConnections?: number;
    /** The most AMQP channels on each node. @default {no limit} */
    readonly maxChannels?: number;
    /** The most consumers, each counted once per partition. @default {no limit} */
    readonly maxConsumers?: number;
}
/** A user. */
interface UserRecord extends UserLimits {
    /** The user's name. */
    readonly name: string;
    /** Permissions such as `publish=orders.*`, sorted. */
    readonly allow: readonly string[];
    /** The user's tokens, oldest first. */
    readonly tokens: readonly TokenRecord[];
}

/**
 * Fan-out: which messages of a queue are copied to other queues.
 *
 * @module
 */
/** A fan-out target: a queue that receives a copy of each new message that matches the filters. */
interface Feed {
    /** The name of the target queue. */
    readonly queue: string;
    /**
     * Copy only messages with this key. `*` matches any string, as in `eu-*`. @default {all messages}
     */
    readonly key?: string;
    /** Copy only messages that have all of these headers. `*` in a value matches any string. */
    readonly headers?: {
        readonly [name: string]: string;
    };
}

/**
 * Job batches as plain data: their status, tickets, headers and snapshot parts. See
 * `docs/internals/design/batches.md`.
 *
 * @module
 */

/** What a failed member does to its batch. */
type BatchFailureRule = "continue" | "cancel";
/**
 * The state of a job batch. `open` and `sealed` batches are running. The other states are final.
 */
type JobBatchState = "open" | "sealed" | "completed" | "failed" | "canceled" | "expired" | "removed" | "replaced";
/** The state and counts of a job batch. The counts no longer change once it has finished. */
interface JobBatchInfo {
    /** The offset of its completion job. */
    readonly offset: number;
    /**
     * - `open`: members can be added.
     * - `sealed`: it completes when all members have finished.
     * - `completed`: all members have finished, including any that failed.
     * - `failed`: a member failed under `onFailure: "cancel"`, or see `reason`.
     * - `canceled`, `expired`: it ended early.
     * - `removed`: its completion job was removed, purged or canceled.
     * - `replaced`: it was still open when another batch was created with its `unique` key.
     */
    readonly state: JobBatchState;
    /** Whether a failed member is counted, or fails the batch. */
    readonly onFailure: BatchFailureRule;
    /** The members known so far, including those that members have added. */
    readonly total: number;
    /** Members that have not finished. */
    readonly pending: number;
    /** Members that were acked. */
    readonly succeeded: number;
    /** Members that were dead-lettered, expired, or dropped by a full queue. */
    readonly failed: number;
    /**
     * Members that were canceled, removed or purged, or were unfinished when the batch canceled them.
     */
    readonly canceled: number;
    /** Members that were deduplicated, or replaced by a debounced message. */
    readonly skipped: number;
    /** In milliseconds since the epoch, like the other times. */
    readonly createdAtMs: number;
    /** When the batch expires unless it has finished. */
    readonly expiresAtMs: number;
    /** When the batch reached its final state. */
    readonly finishedAtMs?: number;
    /** Set if the batch failed because it exceeded a limit. */
    readonly reason?: string;
}

/** Settings of a queue. Every field has a value: see {@linkcode queueSettings}. */
interface QueueSettings {
    /**
     * Number of partitions. More partitions spread the load over more shards; order holds within a
     * partition. It can only be increased. @default {1}
     */
    readonly partitions: number;
    /**
     * How long a consumer may hold a message before it is redelivered (the visibility timeout).
     * @default {30000}
     */
    readonly leaseMs: number;
    /**
     * Maximum number of unacked messages, split evenly across the partitions. 0 means no limit.
     * @default {0}
     */
    readonly maxMessages: number;
    /**
     * Maximum total size of unacked messages in bytes, split evenly across the partitions. 0 means no
     * limit. @default {0}
     */
    readonly maxBytes: number;
    /**
     * What happens when the queue is full: reject makes publishers wait, and dropOldest drops the
     * oldest messages that are not leased. @default {"reject"}
     */
    readonly overflow: "reject" | "dropOldest";
    /**
     * Number of failed deliveries after which a message is dead-lettered. 0 means no limit.
     * @default {10}
     */
    readonly maxDeliveries: number;
    /** Delay before the first retry of a failed message. @default {100} */
    readonly backoffFirstMs: number;
    /** Maximum delay between retries. @default {60000} */
    readonly backoffMaxMs: number;
    /** Multiplier applied to the retry delay after each further failure. @default {2} */
    readonly backoffFactor: number;
    /** Jitter of the retry delay, in percent above and below it. @default {20} */
    readonly backoffJitterPercent: number;
    /**
     * Default TTL: a message that is not acked within this time expires. 0 means no TTL. @default {0}
     */
    readonly ttlMs: number;
    /** Dead-letter expired messages instead of dropping them. @default {false} */
    readonly deadLetterExpired: boolean;
    /**
     * Number of consecutive deliveries that may skip an older message of lower priority before it is
     * delivered. 0 means strict priority. @default {0}
     */
    readonly starvationLimit: number;
    /**
     * Delivery order: fifo delivers the oldest message first, and key also delivers the messages of
     * each key one at a time. @default {"fifo"}
     */
    readonly order: "fifo" | "key";
    /** Maximum number of leased messages per key. 0 means no limit. @default {0} */
    readonly keyConcurrency: number;
    /**
     * Rate limit per key, in deliveries per second. It may be a fraction. 0 means no limit.
     * @default {0}
     */
    readonly keyRatePerSecond: number;
    /**
     * Deliver round-robin across keys, so that a busy key does not delay the others. Key order and
     * per-key limits imply it. @default {false}
     */
    readonly fairKeys: boolean;
    /**
     * How long message history is kept, and how long acked messages stay on disk for replay. 0
     * disables history. @default {0}
     */
    readonly historyMs: number;
    /** Delivery delay for messages that are published without one. @default {0} */
    readonly delayMs: number;
    /**
     * Rate limit of the queue, in deliveries per second, split evenly across the partitions. It may
     * be a fraction. 0 means no limit. @default {0}
     */
    readonly ratePerSecond: number;
    /**
     * The dead-letter queue, which several queues may share. If empty, it is the queue's name
     * followed by .dead. @default {""}
     */
    readonly deadLetterQueue: string;
    /**
     * Marks the queue as a dead-letter queue, as a name that ends in .dead does. Messages that fail
     * in it are not dead-lettered again. @default {false}
     */
    readonly forDeadLetters: boolean;
    /**
     * Fan-out: queues that receive a copy of each new message, optionally filtered by key or headers.
     * @default {[]}
     * @deprecated Publish to a topic, and subscribe the queues to it.
     */
    readonly feeds: readonly Feed[];
    /**
     * Do not keep messages in this queue that were fanned out to another one. @default {false}
     * @deprecated Publish to a topic with a fallback queue.
     */
    readonly feedsOnly: boolean;
    /**
     * Delete the queue and its messages after this long without consumer activity. 0 means never.
     * @default {0}
     */
    readonly removeUnusedMs: number;
    /**
     * Name-value pairs for labeling and finding queues. They do not affect delivery. @default {{}}
     */
    readonly tags: Tags;
    /**
     * Maximum size of a published message (key, headers and body) in bytes. Messages from other
     * queues are exempt. 0 means the node's limit. @default {0}
     */
    readonly messageBytesMax: number;
    /** Default long-poll time for receives over HTTP, SQS and receive(). @default {0} */
    readonly receiveWaitMs: number;
    /**
     * Number of messages that may be delivered at once after an idle period, on top of the rate
     * limits. @default {0}
     */
    readonly rateBurst: number;
    /**
     * Apply a change of the TTL to existing messages that have no TTL of their own. @default {false}
     */
    readonly retroactiveTtl: boolean;
    /** Apply a change of the delay to delayed messages that were never delivered. @default {false} */
    readonly retroactiveDelay: boolean;
    /** A purge also ends all deduplication windows. @default {false} */
    readonly purgeDeduplication: boolean;
    /**
     * How long the status and result of a finished job are kept. A change also applies to existing
     * records. 0 disables job records. @default {0}
     */
    readonly resultTtlMs: number;
    /** Maximum size of a job's result in bytes. @default {65536} */
    readonly resultBytesMax: number;
    /**
     * Maximum number of finished jobs whose records are kept, within the result TTL. It is split
     * evenly across the partitions. 0 means no limit. @default {0}
     */
    readonly maxResults: number;
    /**
     * Maximum number of leased messages in the whole queue, across all consumers. It is split evenly
     * across the partitions, and must be at least their number. 0 means no limit. @default {0}
     */
    readonly maxConcurrency: number;
    /**
     * Delete the queue and its messages when its last consumer closes or its session expires. It
     * needs a queue with one partition. @default {false}
     */
    readonly autoDelete: boolean;
    /**
     * Maximum number of ready messages, split evenly across the partitions. Leased and delayed
     * messages do not count. -1 means no limit. @default {-1}
     */
    readonly maxReady: number;
    /**
     * Maximum total size of ready messages in bytes, split evenly across the partitions. Of an AMQP
     * message, only the body counts. -1 means no limit. @default {-1}
     */
    readonly maxReadyBytes: number;
    /**
     * Deliver each partition's messages only to its oldest consumer. The next one takes over when it
     * leaves. @default {false}
     */
    readonly singleActiveConsumer: boolean;
    /**
     * Publish dead letters to this topic instead of a dead-letter queue. If it does not exist, they
     * are dropped. @default {""}
     */
    readonly deadLetterTopic: string;
    /**
     * Forward dead letters to this ordinary queue, which is neither created nor marked as a
     * dead-letter queue. A trailing {routingKey} stands for the routing key, and {localRoutingKey}
     * for one without a slash. If the queue does not exist, they are dropped. @default {""}
     */
    readonly deadLetterForward: string;
    /**
     * The routing key of dead letters, with deadLetterTopic or deadLetterForward. {routingKey} keeps
     * the message's own. @default {"{routingKey}"}
     */
    readonly deadLetterRoutingKey: string;
    /** Drop messages instead of dead-lettering them. @default {false} */
    readonly discardDeadLetters: boolean;
    /**
     * When the queue is full, dead-letter the messages that dropOldest removes, and those of a
     * publish with failWhenFull. That publish still fails. @default {false}
     */
    readonly deadLetterOverflow: boolean;
    /**
     * New messages with a higher priority are ordered as if they had this one, so 0 ignores
     * priorities. Their dead letters and copies keep the original. @default {15}
     */
    readonly maxPriority: number;
    /**
     * The SQS attributes that no other setting stores, such as DeduplicationScope. The SQS API
     * maintains them. @default {{}}
     */
    readonly sqsAttributes: Tags;
    /**
     * The flags and arguments with which an AMQP client declared the queue. The AMQP port maintains
     * them. @default {{}}
     */
    readonly amqpDeclaration: Tags;
    /**
     * Reject requests to delete the queue, or to replace it by a restore. Purging stays allowed.
     * @default {false}
     */
    readonly deletionProtection: boolean;
    /**
     * The header whose value becomes the key of a message that is published over AMQP. If empty,
     * those messages have no key. @default {""}
     */
    readonly keyHeader: string;
    /**
     * The header whose value becomes the deduplication key (unique) of a message that is published
     * over AMQP. @default {""}
     */
    readonly uniqueHeader: string;
    /**
     * With key order, a later message of a key makes the key's debounced message ready, instead of
     * overtaking it. @default {false}
     */
    readonly orderedDebounce: boolean;
}
/** The settings given when creating or updating a queue. All are optional. */
interface GivenSettings extends Partial<QueueSettings> {
    /**
     * Sets individual tags, or removes them with `null`. Other tags are unchanged, so concurrent
     * updates of different tags do not overwrite each other.
     */
    readonly changeTags?: TagChanges;
}

/**
 * The use of resources and the verdicts of admission as plain data, which errors, `explain`, the
 * cluster's status, metrics and the dashboard all show.
 *
 * @module
 */
/** A limited resource. The first four are in bytes, the others are counts. */
type Resource = "memory" | "disk" | "backlog" | "copies" | "queue" | "transit" | "queues" | "partitions" | "sessions" | "schedules" | "subscriptions" | "jobBatches" | "cooldowns" | "checkpoints" | "waits" | "connections" | "channels" | "consumers";
/** The owner that is charged. A tenant has the name of its policy, and a node its id. */
interface ResourceOwner {
    /** The kind of owner. */
    readonly kind: "tenant" | "queue" | "user" | "node";
    /** Its name. */
    readonly name: string;
}
/** Why a request is refused. */
interface Verdict {
    /** The resource that is short. */
    readonly resource: Resource;
    /** The owner that has reached its limit. */
    readonly owner: ResourceOwner;
    /** How much the owner has. */
    readonly used: number;
    /** How much it may have now. */
    readonly limit: number;
    /** A sentence with the owner, the use and the limit, without a final period. */
    readonly problem: string;
    /** How to recover, in the same form. */
    readonly fix: string;
}
/** A tenant's use of one resource on one node, in bytes. */
interface QuotaUse {
    /** The tenant's policy. */
    readonly policy: string;
    /** The resource. */
    readonly resource: "memory" | "disk";
    /** How much the tenant has. */
    readonly used: number;
    /** How much is reserved for it. */
    readonly quota: number;
    /** The quota in its policy, if that was scaled down because all quotas do not fit. */
    readonly statedQuota?: number;
    /** The quota and what it can borrow now, up to its maximum. */
    readonly limit: number;
}
/** One part of a shard's memory for job records. */
interface JobMemoryPool {
    /** The bytes in use. It can exceed `bytesMax`. */
    readonly bytes: number;
    /** The limit. */
    readonly bytesMax: number;
    /**
     * Set if the limit is the memory for the state of all queues. The publishers of the largest
     * queues then wait as it fills, and acks never fail.
     */
    readonly hasBackpressure?: boolean;
    /**
     * The queues that use the most, largest first, without those that the user cannot see. Empty
     * unless the pool is nearly full.
     */
    readonly queues: readonly {
        readonly name: string;
        readonly bytes: number;
    }[];
}
/** A shard's memory for job records. */
interface JobMemory {
    /** The records of completed jobs. Without `hasBackpressure`, acks fail while it is full. */
    readonly completed: JobMemoryPool;
    /** Errors, progress and all other endings. They are not recorded beyond a partition's share. */
    readonly other: JobMemoryPool;
    /**
     * The ids that publishers chose. Messages with one wait beyond a partition's share. Absent if
     * unused.
     */
    readonly customIds?: JobMemoryPool;
}

/**
 * Queues, partitions and policies, as stored in the catalog and in the shards that host partitions.
 *
 * @module
 */

/** A queue's catalog entry. */
interface QueueInfo {
    /** Unique in the cluster, and never reused. */
    readonly id: number;
    /** 1 to 255 bytes of UTF-8 without control characters. */
    readonly name: string;
    /** The current settings. */
    readonly settings: QueueSettings;
    /** Whether delivery is paused. Publishes and acks still work. */
    readonly paused: boolean;
    /** Incremented by each change. */
    readonly revision: number;
    /** Sorted by partition number. */
    readonly partitions: readonly PartitionInfo[];
    /** `creating` until all partitions exist in their shards; `deleting` until all are removed. */
    readonly state: "creating" | "ready" | "deleting";
    /** Set if the entry is a topic and not a queue. Its name then starts with `topic:`. */
    readonly topic?: TopicSettings;
    /** While partitions are being added: the previous partition count. */
    readonly growingFrom?: number;
    /**
     * While partitions are being added: the `fnv1a` hashes of the only keys for which the new ones
     * may reject a message with `unique`. If it is absent, they may reject every key.
     */
    readonly heldKeyHashes?: readonly number[];
    /**
     * While the queue is being restored from a backup: the id of the restore. The state is `creating`
     * until it ends.
     */
    readonly restoration?: string;
    /** For a temporary queue: the id of its client's session in shard 0. */
    readonly owner?: number;
}
/** A partition's catalog entry. */
interface PartitionInfo {
    /** Unique in the cluster, and never reused. */
    readonly id: number;
    /** The index within its queue, from 0. */
    readonly number: number;
    /** The shard that hosts it. */
    readonly shard: number;
    /** The shard that it is moving to. */
    readonly movingTo?: number;
    /** The queue revision at which the move started. */
    readonly movingSince?: number;
    /**
     * The move was canceled. It ends when the shards have applied the cancellation, or the partition
     * has arrived anyway.
     */
    readonly isCancelled?: boolean;
    /** In a lookup: the partition is quarantined, or has a paused command. Publishers avoid it. */
    readonly isQuarantined?: boolean;
}
/** The memory or disk space that a queue or topic uses in one shard. */
interface QueueMemory {
    /** The queue's name, or `topic:NAME`. */
    readonly name: string;
    /** The estimated size. */
    readonly bytes: number;
    /** The part of the memory for deduplication windows, if any. Consuming does not free it. */
    readonly dedupBytes?: number;
    /** The part for the records or the results of finished jobs, if any. */
    readonly resultBytes?: number;
    /** The number of job records, if any, up to `maxResults`. */
    readonly resultCount?: number;
    /** The part for the history and its acked messages, if any. */
    readonly historyBytes?: number;
    /** The part for copies that wait for other queues, if any. */
    readonly copyBytes?: number;
    /** The part of the memory for the sequence numbers of producers, if any. Since 0.6.0. */
    readonly producerBytes?: number;
    /** The part of the memory for schedules, if any. Since 0.6.0. */
    readonly scheduleBytes?: number;
    /** The part for leased messages, if any. Since 0.6.0. */
    readonly leaseBytes?: number;
    /** The part of the memory for consumers, if any. Since 0.6.0. */
    readonly consumerBytes?: number;
    /** The part of the memory for job batches and their member lists, if any. Since 0.6.0. */
    readonly batchBytes?: number;
    /** The rest of the memory that a purge keeps, if any. Since 0.6.0. */
    readonly otherBytes?: number;
    /** Present if the queues of a policy count as one owner. This queue is then their largest. */
    readonly tenant?: {
        /** The policy's name. */
        readonly policy: string;
        /** The policy's pattern. */
        readonly pattern: string;
        /** The size of all its queues. */
        readonly bytes: number;
        /** What most of that is used for, such as `messages` or `job results`. */
        readonly data: string;
    };
}
/** Upper bounds for numeric queue settings. A value that means "unlimited" is above any bound. */
type PolicyLimits = {
    readonly [Name in keyof QueueSettings as QueueSettings[Name] extends number ? Name : never]?: number;
};
/** Default settings and limits for the queues whose names match a pattern. */
interface Policy {
    /** The policy's name. */
    readonly name: string;
    /** The queue names that it covers. `*` matches any characters. */
    readonly pattern: string;
    /** Confines the pattern to one AMQP virtual host: `*` does not match `/`. @default {false} */
    readonly local?: boolean;
    /** Settings for new queues that are created without them. */
    readonly defaults: Partial<QueueSettings>;
    /** Upper bounds for numeric settings. */
    readonly limits: PolicyLimits;
    /** The maximum number of queues and topics that it covers. 0 means no limit. */
    readonly maxQueues: number;
    /** The memory that is reserved for its queues on each node. By default, an equal part of half. */
    readonly memoryQuotaBytes?: number;
    /** The most memory that its queues may use on each node. By default, what they can borrow. */
    readonly maxMemoryBytes?: number;
    /** The disk space that is reserved for its queues on each node. By default, none. */
    readonly diskQuotaBytes?: number;
    /** The most disk space that its queues may use on each node. By default, what they can borrow. */
    readonly maxDiskBytes?: number;
}
/** A policy, and the queues that it covers. */
interface PolicyInfo extends Policy {
    /** The number of queues and topics that it covers. */
    readonly queues: number;
    /** How many of them predate one of its limits, and are above it. */
    readonly exceeding: number;
    /**
     * The names of up to 100 of those. Absent in the list of all policies. The list for one queue has
     * only that name, if it is among them.
     */
    readonly exceedingQueues?: readonly string[];
    /** The use of its quotas, if it is a tenant. Disk space is not always measured. Since 0.6.0. */
    readonly usage?: readonly QuotaUse[];
    /** Why the leader of shard 0 refuses the tenant's publishes, if it does. Since 0.6.0. */
    readonly blocked?: readonly Verdict[];
}

/** Why a message was dead-lettered. It is the value of the header `flowmq-dead-reason`. */
type DeathReason = "maxDeliveries" | "rejected" | "expired" | "overflow";

/**
 * Redrives: the cluster moves dead letters back to their queues. See
 * `server/queue/machine/redrive_commands.ts`.
 *
 * @module
 */

/** The state of a redrive. `failed` means that the target queue was deleted. */
type RedriveState = "running" | "done" | "cancelled" | "failed";
/** A redrive, as reported to clients. All times are wall-clock times. */
interface RedriveInfo {
    /** The id, which is used to cancel the redrive. */
    readonly id: string;
    /** The current state. `failed` means that the queue `to` was deleted. */
    readonly state: RedriveState;
    /** The target queue; absent if each message returns to its source queue. */
    readonly to?: string;
    /** Only messages from this source queue are moved. For shared dead-letter queues. */
    readonly diedIn?: string;
    /** The rate limit, in messages per second. */
    readonly ratePerSecond?: number;
    /** Only messages that were dead-lettered for this reason are moved. */
    readonly deathReason?: DeathReason;
    /** The maximum number of messages to move. */
    readonly limit?: number;
    /**
     * An upper bound for `moved`: the dead letters that were waiting at the start, including those of
     * other queues or with other reasons, but no more than the limit or the number of ids.
     */
    readonly total: number;
    /** The number of messages moved so far. */
    readonly moved: number;
    /** The number of messages skipped because they could not be moved or were leased. */
    readonly left: number;
    /** The start time, in milliseconds since the epoch. */
    readonly startedAtMs: number;
    /** The end time, in milliseconds since the epoch. */
    readonly endedAtMs?: number;
    /** Why the redrive failed. */
    readonly reason?: string;
}

/**
 * Recurring schedules as plain data, the same in commands, snapshots and replies.
 *
 * @module
 */
/**
 * When a schedule is due: by a cron expression in a time zone, or at a fixed interval. The leader
 * computes due times; the state machine only compares them.
 */
type ScheduleTiming = {
    readonly cron: string;
    readonly timeZone: string;
} | {
    readonly everyMs: number;
};
/** A schedule without its message. */
interface ScheduleInfo {
    /** The user-chosen id. */
    readonly id: string;
    /** The cron expression or interval. */
    readonly timing: ScheduleTiming;
    /** The message key, if any. */
    readonly key?: string;
    /** The routing key of the messages, if any. */
    readonly routingKey?: string;
    /** The size of the message body, in bytes. */
    readonly bodyBytes: number;
    /** The TTL of each message, if the schedule sets one. */
    readonly ttlMs?: number;
    /** The message priority, if it is not 0. */
    readonly priority?: number;
    /** The delay of each message after its due time, if any. */
    readonly delayMs?: number;
    /** The deduplication key of the messages, if any. */
    readonly unique?: string;
    /** Set if deduplication applies only until a message is delivered. */
    readonly uniqueUntil?: "delivery";
    /** Whether it is paused. */
    readonly paused: boolean;
    /** The next due time, in milliseconds since the epoch; 0 if there is none. */
    readonly nextMs: number;
    /** The due time of the last run; 0 before the first. */
    readonly lastMs: number;
    /** The number of runs so far, including the skipped ones. */
    readonly fired: number;
    /**
     * The number of runs that `unique` has skipped; absent if none. Counted since 0.7.0, and not for
     * messages that are forwarded to another partition.
     */
    readonly skipped?: number;
}

/**
 * The full state of a shard as plain data. Message bodies stay in the log.
 *
 * A snapshot is a sequence of size-limited parts, so that it never has to be in memory all at once.
 * The order is: the shard header; users, policies, queues, subscriptions, sessions, producers,
 * schedules, redrives and the outbox; each partition, followed by its contents; moving partitions;
 * and the end marker.
 *
 * Equal states produce identical parts on every replica, regardless of the history of its tables:
 * the log determines the order of every list, and derivable data is omitted. The state hash is the
 * hash of the parts.
 *
 * These types are the disk format (`server/broker/snapshots/machine_codec.ts`). A new part or
 * optional field needs a feature level. Any other change needs a new `SNAPSHOT_VERSION`, and a
 * reader for the old.
 *
 * @module
 */

/** A pause of deliveries that ends at a time. */
interface Cooldown {
    /** The key whose messages are paused; absent if all messages are. */
    readonly key?: string;
    /** When it ends. */
    readonly untilMs: number;
}

/**
 * The encoding of per-message options in a message record.
 *
 * ```text
 * u8 fields     1 delay, 2 at, 4 ttl, 8 priority, 16 unique; other bits 0
 * then the fields that are present, in this order:
 * u64 delayMs | u64 atMs | u64 ttlMs | u8 priority | u16 bytes, unique: text
 * ```
 *
 * A message without options omits these bytes. An explicit delay of 0 overrides the queue's default
 * delay. It is encoded as a due time of 1 ms after the epoch, which older versions also understand.
 *
 * @module
 */
/** Per-message options. */
interface MessageOptions {
    /**
     * Delays delivery by this long after publishing. Cannot be combined with `atMs`. If neither is
     * set, the queue's default delay applies.
     */
    readonly delayMs?: number;
    /** Delays delivery until this time, in milliseconds since the epoch. */
    readonly atMs?: number;
    /** The TTL, measured from publishing. */
    readonly ttlMs?: number;
    /** From 0 to 15. Higher priorities are delivered first. */
    readonly priority?: number;
    /**
     * The deduplication key. The message is not stored while an earlier message with the same key is
     * waiting or leased.
     */
    readonly unique?: string;
}

/**
 * Messages in transit to a queue: dead letters, messages published with an ack, and replayed
 * messages. They stay in the source shard's outbox until they arrive.
 *
 * @module
 */

/** A message that has left its queue and is in transit to another. */
interface Departure {
    /** The destination queue. */
    readonly queue: string;
    /** Why the message was dead-lettered. */
    readonly reason: DeathReason;
    /** The last failure reason from its consumer. */
    readonly detail?: string;
    /** Why the last transfer attempt failed, if it did. */
    readonly obstacle?: string;
}
/** The messages in transit from one shard to a queue that is full or slow. */
interface TransitBacklog {
    /** The target queue. */
    readonly queue: string;
    /** The number of messages, including copies that still wait in their source. */
    readonly count: number;
    /** Why the last transfer attempt failed, if it did. */
    readonly obstacle?: string;
    /**
     * Present if corrupt messages block the others: their number. No reachable node can read them.
     */
    readonly corrupt?: number;
    /** Up to 10 of the queues and topics (`topic:NAME`) that the messages come from. */
    readonly sources: readonly string[];
}
/** The messages in transit from a shard. */
interface TransitStatus {
    /** The number of messages in its outbox. */
    readonly messages: number;
    /** The number of copies that wait in their topic or queue for room in the outbox. */
    readonly waitingCopies: number;
    /**
     * The number of queues that have rejected transfers for 5 seconds. Only the leader counts them.
     */
    readonly blockedQueues: number;
    /** Up to 10 of those queues, the largest backlog first. */
    readonly blocked: readonly TransitBacklog[];
}

/** A cluster node, as seen by the responding node. */
interface NodeInfo {
    /** The node id. */
    readonly id: number;
    /** The client address, as `host:port`; `null` if not known yet. */
    readonly address: string | null;
    /** Whether the responding node is connected to it. */
    readonly connected: boolean;
    /**
     * The client port of each thread, if the node has several. Shard N runs on the thread at position
     * N modulo the length of this list. 0 means the port of `address`, which serves all shards.
     */
    readonly ports?: readonly number[];
    /** The port for HTTP, at the host of `address`. */
    readonly httpPort?: number;
}
/** A shard, as seen by the responding node. */
interface ShardInfo {
    /** The shard id, starting at 0. */
    readonly id: number;
    /** The id of the leader node, or 0 if unknown. */
    readonly leader: number;
    /** The highest known Raft term. */
    readonly term: number;
    /** Whether the shard has no quorum because a bug has halted replicas. Since 0.5.0. */
    readonly isHalted?: boolean;
}
/** The cluster topology. */
interface ClusterMetadata {
    /** The cluster id. It is the same on all nodes and never changes. */
    readonly clusterId: string;
    /** The id of the responding node. */
    readonly nodeId: number;
    /** All nodes. */
    readonly nodes: readonly NodeInfo[];
    /** All shards. */
    readonly shards: readonly ShardInfo[];
}
/** The replica of a shard on another node, as the leader of the shard sees it. */
interface FollowerStatus {
    /** The node id. */
    readonly nodeId: number;
    /**
     * `current`: has the whole log or is keeping up with it. `behind`: reachable and catching up.
     * `learner`: reachable, but not yet a voter. `silent`: not responding to the leader.
     */
    readonly state: string;
    /**
     * Whether the node is a voter. With an even number of nodes above two, the newest is a non-voter.
     */
    readonly hasVote: boolean;
    /** The index of the last entry that is known to be on the follower's disk. */
    readonly durableIndex: number;
}
/** A sign that a shard has lost confirmed data, or that its replicas differ. */
interface ReplicaIncident {
    /**
     * `lostEntries`: `nodeId` has committed entries that the cluster lacks. `stateDiffers`: its state
     * differs from that of the reporting node. `clientClaim`: a client reported to `nodeId` that a
     * confirmed entry is missing, which the cluster cannot verify.
     */
    readonly kind: string;
    /** The node id. */
    readonly nodeId: number;
    /** The log index at which it was noticed. */
    readonly index: number;
    /** When it was noticed, in milliseconds since 1970. */
    readonly atMs: number;
}
/** The data of a partition that is in a corrupt log file, and that no reachable node can read. */
interface CorruptData {
    /** The queue name. */
    readonly queue: string;
    /** The partition number. */
    readonly partition: number;
    /** The partition id. */
    readonly partitionId: number;
    /**
     * Inclusive ranges of offsets. Empty if only job results, history or pending copies are
     * affected.
     */
    readonly messages: readonly {
        readonly first: number;
        readonly last: number;
    }[];
}
/** A shard replica on the responding node. */
interface ShardStatus {
    /** The shard id. */
    readonly id: number;
    /**
     * `leader`, `follower`, `candidate`, `preCandidate` or `learner`; `starting` while it is not open
     * yet.
     */
    readonly role: string;
    /** The id of the leader node, or 0 if unknown. */
    readonly leader: number;
    /** The current Raft term. */
    readonly term: number;
    /** The index of the last committed entry. */
    readonly commitIndex: number;
    /** The index of the last applied entry. */
    readonly appliedIndex: number;
    /** The index of the last entry in the replica's log. */
    readonly lastIndex: number;
    /** The index of the last entry that is durable on this node. */
    readonly durableIndex: number;
    /** The size of the replica's log on disk, in bytes. */
    readonly logBytes: number;
    /** The number of sessions in the shard. */
    readonly sessions: number;
    /**
     * The shard's feature level, as applied on this node. Not reported by versions 0.1.0 and 0.2.0.
     */
    readonly featureLevel?: number;
    /**
     * The ids of the shard's voting nodes. There are two sets during a membership change, each of
     * which needs a majority, and none on an empty replica. Since 0.4.0.
     */
    readonly voterSets?: readonly (readonly number[])[];
    /**
     * The replicas on other nodes. Reported only by the leader, and not by versions 0.1.0 and 0.2.0.
     */
    readonly followers?: readonly FollowerStatus[];
    /** The memory for job records; absent if none is in use. Since 0.4.0. */
    readonly jobMemory?: JobMemory;
    /** The messages in transit to other queues; absent if there are none. Since 0.5.0. */
    readonly transit?: TransitStatus;
    /** Up to five queues or tenants that use much memory, largest first. Since 0.5.0. */
    readonly largestQueues?: readonly QueueMemory[];
    /** Reported by the leader once queues use three quarters of their disk space. Since 0.5.0. */
    readonly diskUse?: {
        /** Up to five queues or tenants that keep the most on disk, largest first. */
        readonly largestQueues: readonly QueueMemory[];
        /** Whether a partition has reached its share, so that its publishers wait. */
        readonly isAnyWaiting: boolean;
        /** The bytes of the shard's log that no queue keeps, such as those that await compaction. */
        readonly unchargedBytes?: number;
    };
    /** Set if these two lists omit queues that the user cannot see. Since 0.5.0. */
    readonly hidesQueues?: boolean;
    /** The owners that this leader refuses, and that the user can see, if any. Since 0.6.0. */
    readonly blocked?: readonly Verdict[];
    /** The names of corrupt segments that await repair; absent if there are none. Since 0.5.0. */
    readonly damagedFiles?: readonly string[];
    /** Present once a repair has failed: the affected queues that the user can see. Since 0.5.0. */
    readonly corruptData?: readonly CorruptData[];
    /** Set while the node keeps a corrupt replica that this empty one replaces. Since 0.5.0. */
    readonly hasSetAside?: boolean;
    /**
     * While there is no leader: the nodes that this replica cannot communicate with, because they
     * have not made its `flowmq log skip`. Since 0.5.0.
     */
    readonly unrepairedPeers?: readonly number[];
    /** While there is no leader: a committed index that this replica lacks. Since 0.5.0. */
    readonly missingIndex?: number;
    /** The unresolved incidents that this replica has recorded, if any. Since 0.5.0. */
    readonly incidents?: readonly ReplicaIncident[];
    /** The entry at which a bug has halted this replica. Since 0.5.0. */
    readonly failedEntry?: FailedEntry;
    /** Whether the shard has no quorum because replicas are halted. Since 0.5.0. */
    readonly isHalted?: boolean;
    /** The partitions that `flowmq log skip` has frozen, if any. Since 0.6.0. */
    readonly quarantined?: readonly QuarantinedPartition[];
    /** The kinds of the commands that it has paused, if any. Since 0.6.0. */
    readonly pausedCommands?: readonly string[];
    /** The IDs of the partitions that those commands name, if any. Since 0.6.0. */
    readonly pausedPartitions?: readonly number[];
    /** Reported by the leader once schedules have been behind for ten seconds. Since 0.7.0. */
    readonly lateSchedules?: {
        /** The number of schedules that are due, and have not fired yet. */
        readonly count: number;
        /** The longest delay, in milliseconds. */
        readonly lateMs: number;
        /** Up to five queues with the most late schedules, if the user can see them. */
        readonly queues: readonly string[];
    };
}
/** A partition that is frozen because of a bug. It can be read, but not changed. */
interface QuarantinedPartition {
    /** The partition id. */
    readonly partitionId: number;
    /** Set if its state is inconsistent, so that it can only be exported and dropped. */
    readonly isDamaged?: boolean;
    /** Its queue; absent if the user cannot see it. */
    readonly queue?: string;
}
/** A log entry that made the state machine throw an exception. */
interface FailedEntry {
    /** The index of the entry. */
    readonly index: number;
    /** The Raft term of the entry. */
    readonly term: number;
    /** The kind of its command, such as `publish`. */
    readonly command: string;
    /** The partition that was being processed, if any. The command may be for another one. */
    readonly partitionId?: number;
}
/** The responding node's connection to another node. */
interface PeerStatus {
    /** The node id. */
    readonly nodeId: number;
    /** The client address, as `host:port`; `null` if not known yet. */
    readonly address: string | null;
    /** Whether the connection works in both directions. */
    readonly isConnected: boolean;
    /** A human-readable connection error, if known. */
    readonly obstacle?: string;
}
/** The status that a node reports about itself. */
interface NodeStatus {
    /** The node id. */
    readonly nodeId: number;
    /** The FlowMQ version. */
    readonly version: string;
    /** The address for client connections. */
    readonly address: string;
    /** The address for connections from other nodes. */
    readonly peerAddress: string;
    /** The time since the node started. */
    readonly uptimeMs: number;
    /** The memory usage of the process. */
    readonly memoryBytes: number;
    /** The memory that the process may use. Absent if it is unknown, and before 0.5.0. */
    readonly memoryLimitBytes?: number;
    /** Whether the process is close to that limit. */
    readonly isMemoryLow?: boolean;
    /** The estimated memory that queues use on this node. */
    readonly stateBytes?: number;
    /** The memory that queues may use: the lowest budget of any node. */
    readonly stateBytesMax?: number;
    /** Free disk space, or `null` if unknown. */
    readonly diskFreeBytes: number | null;
    /** Whether the disk is nearly full. */
    readonly isDiskLow: boolean;
    /** Present while snapshots do not fit on the disk: their size. Since 0.6.0. */
    readonly blockedSnapshotBytes?: number;
    /**
     * How far the node's clock is ahead of the cluster clock, in milliseconds; negative if it is
     * behind. Not reported by version 0.1.0.
     */
    readonly clockAheadMs?: number;
    /**
     * Whether remote clients have full access without authentication. Not reported by version 0.1.0.
     */
    readonly isExposed?: boolean;
    /** Failed authentication attempts since the node started. Not reported by version 0.1.0. */
    readonly failedLogins?: number;
    /** Those that the rate limit on passwords rejected. Not reported before version 0.5.0. */
    readonly limitedLogins?: number;
    /**
     * The earliest expiry time of the node's certificates, in milliseconds since 1970. Absent without
     * certificates, and in version 0.1.0.
     */
    readonly certificateEndsAtMs?: number;
    /** When the renewal of a certificate becomes overdue. Not reported before version 0.7.0. */
    readonly certificateOverdueAtMs?: number;
    /** Set if a CA's certificate is the first to expire. Not reported before version 0.7.0. */
    readonly isCaExpiry?: boolean;
    /**
     * During startup, the nodes that this node is waiting for before it serves requests. A new
     * cluster starts once all its nodes are up.
     */
    readonly waitsFor?: readonly number[];
    /**
     * Whether the node considers itself active in every shard: it is the leader, or an up-to-date
     * voter connected to the leader. The leaders' view in `followers` is authoritative. Not reported
     * by versions 0.1.0 and 0.2.0.
     */
    readonly takesPart?: boolean;
    /** The highest feature level that the node supports. Not reported by versions 0.1.0 and 0.2.0. */
    readonly featureLevelMax?: number;
    /** Whether the node was started with `--hold-upgrade` and defers the newest feature level. */
    readonly holdsUpgrade?: boolean;
    /** Distinguishes clusters with the same id, such as the two sides of a recovery. Since 0.4.0. */
    readonly clusterUid?: string;
    /**
     * Present while former members run as a separate cluster after `flowmq cluster recover`. Since
     * 0.4.0.
     */
    readonly split?: {
        /** The nodes on the other side that this node is in contact with. */
        readonly nodes: readonly number[];
        /** Whether this node is on the recovered side, rather than in the original cluster. */
        readonly isRecovered: boolean;
        /** Whether the other side was recovered too, so that neither is the original. */
        readonly areBothRecovered?: boolean;
    };
    /** The users at a limit of this node's ports, if any. Since 0.6.0. */
    readonly blocked?: readonly Verdict[];
    /** What each tenant that the user can see has on this node, if there are any. Since 0.6.0. */
    readonly quotas?: readonly QuotaUse[];
    /** The other nodes. Not reported by versions 0.1.0 and 0.2.0. */
    readonly peers?: readonly PeerStatus[];
    /** The node's shard replicas. */
    readonly shards: readonly ShardStatus[];
}

/**
 * Plain data types for inspecting a partition: its messages, keys, consumers and history.
 *
 * @module
 */
/**
 * - `ready`: waits for a consumer;
 * - `leased`: is leased to a consumer;
 * - `delayed`: waits for its due time.
 */
type LiveState = "ready" | "leased" | "delayed";
/** The state of an inspected message. An `acked` message is retained only by the history. */
type SeenState = LiveState | "acked";
/** What blocks the delivery of a ready message, other than a lease. */
type KeyWait = 
/** A message with the same key was requeued with a delay. */
{
    readonly by: "returned";
    readonly offset: number;
    readonly untilMs: number;
}
/**
 * The key's rate limit is reached or, with `ofQueue`, the partition's. With `isCooldown`, a
 * cooldown is the cause instead.
 */
 | {
    readonly by: "rate";
    readonly untilMs: number;
    readonly ofQueue?: boolean;
    readonly isCooldown?: boolean;
}
/**
 * Partitions are being added to the queue, and older messages with the same key may be in another
 * partition.
 */
 | {
    readonly by: "growing";
};
/** The retries, failures and job records of a partition. */
interface JobCounts {
    /** The delayed messages that wait for another attempt. */
    readonly retrying: number;
    /** Nacks, rejections and lost leases. The count restarts at a failover. */
    readonly failedAttempts: number;
    /** Set if a job has failed five times, or if most recent attempts have failed. */
    readonly isFailing?: boolean;
    /** The records of completed jobs; absent if the queue keeps no job records. */
    readonly completedRecords?: number;
    /** The records of canceled jobs; absent if the queue keeps no job records. */
    readonly canceledRecords?: number;
}
/** The kind of an event in a message's history. */
type HappeningName = "published" | "leased" | "acked" | "nacked" | "rejected" | "returned" | "leaseExpired" | "sessionTimedOut" | "dead" | "expired" | "dropped" | "removed" | "purged" | "replayed" | "canceled" | "replaced";
/** An event in a message's history. */
interface MessageHappening {
    /** The kind of event. */
    readonly what: HappeningName;
    /** When it happened, in log time. */
    readonly atMs: number;
    /** The log index of the command that caused it. */
    readonly index: number;
    /** The session that caused it; absent for a timeout or the queue itself. */
    readonly sessionId?: number;
    /** The client name of that session. */
    readonly clientName?: string;
    /** The id of the consumer within that session. */
    readonly consumerId?: number;
    /** The delivery that the event refers to. */
    readonly deliveryCount?: number;
    /** The reason, if one was given. */
    readonly detail?: string;
}
/** Statistics of a history. */
interface HistoryReport {
    /** The history is complete from this time on. */
    readonly sinceMs: number;
    /** The number of events. */
    readonly happenings: number;
    /** Their approximate memory use, in bytes. */
    readonly bytes: number;
    /** Acked messages that can be replayed. */
    readonly replayable: number;
    /** Messages being replayed that are not in the outbox yet. */
    readonly replaying: number;
}

/**
 * The message counts of a partition.
 *
 * @module
 */

/**
 * Counts of one partition, all in messages unless the name says otherwise. A published message is
 * counted as exactly one of ready, delayed, leased, acked, dead, expired, dropped, repeated and
 * purged.
 */
interface PartitionStats {
    /** The id of the partition. */
    readonly partitionId: number;
    /** The total number of messages published. */
    readonly published: number;
    /** The total number of messages acked. */
    readonly acked: number;
    /** The total number of messages purged. */
    readonly purged: number;
    /** Messages waiting for a consumer. */
    readonly ready: number;
    /** Messages leased to consumers. */
    readonly leased: number;
    /** The total bytes published: keys, headers and bodies. */
    readonly bytesPublished: number;
    /** Bytes of waiting and leased messages. Only for queues with a byte limit. */
    readonly bytesHeld?: number;
    /** The total number of redeliveries. */
    readonly redelivered: number;
    /** The number of consumers, attached or not. */
    readonly consumers: number;
    /** The offset of the next published message. */
    readonly nextOffset: number;
    /** Messages waiting for their due time. */
    readonly delayed: number;
    /** The total number of messages dead-lettered. */
    readonly dead: number;
    /** The total number of messages that expired without being dead-lettered. */
    readonly expired: number;
    /**
     * The total number of messages dropped because the queue was full, or rejected in a dead-letter
     * queue.
     */
    readonly dropped: number;
    /** The total number of messages that were not stored because of deduplication. */
    readonly repeated: number;
}

/**
 * Requests that create, edit, purge and delete queues, and report their statistics.
 *
 * @module
 */

/** The progress of a partition's move to another shard. */
interface MoveProgress {
    /** The destination shard. */
    readonly shard: number;
    /** The percentage of messages copied so far. */
    readonly percent: number;
    /** Why the last attempt failed, if it did. */
    readonly obstacle?: string;
}
/** The counts of a partition, and its move, if it is moving. */
interface PartitionCounts extends PartitionStats, Partial<JobCounts> {
    /** The progress of a move to another shard; absent if the partition is not moving. */
    readonly moving?: MoveProgress;
    /** When the oldest ready, leased or delayed message was published. Present only if requested. */
    readonly oldestAtMs?: number;
    /**
     * When the partition last made progress: a message was acked or dead-lettered, a backlog formed,
     * or consumers started on it. Present with `oldestAtMs` if messages are ready. Since 0.4.0.
     */
    readonly progressAtMs?: number;
    /** Set while it has messages, and it or one of its keys is in a cooldown. Since 0.6.0. */
    readonly hasCooldown?: boolean;
    /**
     * An estimate of its sessionless receivers (HTTP, SQS, `receive()`), which `consumers` excludes;
     * absent if there are none. Since 0.4.0.
     */
    readonly receivers?: number;
    /** Set while a bug has frozen the partition: see `flowmq cluster status`. Since 0.6.0. */
    readonly isQuarantined?: boolean;
}
/** The disk usage of a partition on its shard's leader. */
interface PartitionStorage {
    /** The partition id. */
    readonly partitionId: number;
    /** The number of log records that hold a message that is not acked, or is kept by the history. */
    readonly records: number;
    /** The approximate size of those records. */
    readonly bytes: number;
    /**
     * Log segments that those records keep on disk. They may also hold records of other partitions.
     */
    readonly segments: number;
    /** The total size of those segments. */
    readonly segmentBytes: number;
    /**
     * When the oldest message that is not acked, or is kept by the history, was published; 0 for
     * none.
     */
    readonly oldestAtMs: number;
    /** The records that are retained only for the queue's history. Older brokers report 0. */
    readonly historyRecords: number;
    /** The approximate size of the history records. */
    readonly historyBytes: number;
}

/**
 * Per-minute queue statistics for the last hour.
 *
 * @module
 */

/** The statistics of one or more queues for one minute. */
interface TrendMinute {
    /** The start of the minute, in milliseconds since 1970. */
    readonly atMs: number;
    /** Ready messages at the end of the minute. */
    readonly ready: number;
    /** Leased messages at the end of the minute. */
    readonly leased: number;
    /** Delayed messages at the end of the minute. */
    readonly delayed: number;
    /** Messages dead-lettered up to the end of the minute. */
    readonly dead: number;
    /** Messages published during the minute. */
    readonly published: number;
    /** Messages acked during the minute. */
    readonly acked: number;
}

/**
 * The status of a job, as a partition reports it by its id or in a listing.
 *
 * @module
 */

/**
 * The state of a job.
 *
 * - `waiting`: ready for a worker;
 * - `delayed`: waits for its due time, or for a retry;
 * - `running`: leased to a worker;
 * - `completed`: acked;
 * - `failed`: dead-lettered;
 * - `canceled`: canceled by its id;
 * - `expired`: discarded because its TTL passed;
 * - `dropped`: discarded by a full queue, or rejected in a dead-letter queue;
 * - `removed`: purged, or removed by its id;
 * - `replaced`: replaced by a debounced message.
 */
type JobState = "waiting" | "delayed" | "running" | "completed" | "failed" | "canceled" | "expired" | "dropped" | "removed" | "replaced";
/** One delivery of a job, from its queue's history. */
interface JobAttempt {
    /** The number of the delivery, from 1. */
    readonly attempt: number;
    /** A `released` attempt was requeued without a failure. A `removed` one was purged. */
    readonly outcome: "running" | "completed" | "failed" | "released" | "canceled" | "removed";
    /** When it began, in milliseconds since the epoch; absent if that is before the history. */
    readonly startedAtMs?: number;
    /** When it ended, in milliseconds since the epoch. */
    readonly finishedAtMs?: number;
    /** For a failed attempt: its reason, or `leaseExpired` or `sessionTimedOut`. */
    readonly error?: string;
}
/**
 * A state by which jobs are listed.
 *
 * - `waiting`: ready for a worker;
 * - `scheduled`: delayed before its first attempt;
 * - `retrying`: delayed after an attempt;
 * - `running`: leased to a worker;
 * - `completed`: acked;
 * - `failed`: in the dead-letter queue;
 * - `canceled`: canceled by its id.
 */
type JobListState = "waiting" | "scheduled" | "retrying" | "running" | "completed" | "failed" | "canceled";
/** A row of a job listing. Times are in milliseconds since the epoch. */
interface ListedJob<Progress = unknown> {
    /** The job's id, as in its publish receipt. */
    readonly id: string;
    /** The id of its current message. For a failed job, that is the id of its dead letter. */
    readonly messageId: string;
    /** `QUEUE/jobs/ID`, if its publisher chose a `jobId`. */
    readonly jobId?: string;
    /** The state in which it was found. */
    readonly state: JobListState;
    /** Its message key. */
    readonly key?: string;
    /** The job batch of which it is a member or the completion job. */
    readonly batchId?: string;
    /** The number of deliveries, including one in progress. */
    readonly attempts: number;
    /** When it was published or redriven. */
    readonly publishedAtMs?: number;
    /** For a scheduled or retrying job: when it is due. */
    readonly dueAtMs?: number;
    /** When its running or last attempt began. */
    readonly startedAtMs?: number;
    /** When it was completed, canceled or dead-lettered. */
    readonly finishedAtMs?: number;
    /** How long that attempt took, or has taken so far. */
    readonly durationMs?: number;
    /** The last value of `job.progress()`. */
    readonly progress?: Progress;
    /** The reason of its last failed attempt. */
    readonly error?: string;
    /** For a failed job: why it was dead-lettered. */
    readonly reason?: DeathReason;
    /** The first 200 characters of its body, unless it was completed or canceled. */
    readonly bodyPreview?: string;
    /** The first 200 characters of its result. */
    readonly resultPreview?: string;
}

/**
 * Counts of keys, as plain data.
 *
 * @module
 */
/** Key counts of a queue that delivers round-robin by key. */
interface KeyCounts {
    /** The number of distinct keys among the ready messages. */
    readonly keys: number;
    /** The number of ready messages blocked by another message of their key, or by its rate limit. */
    readonly blocked: number;
}

/**
 * Read-only requests that inspect queues and messages.
 *
 * @module
 */

/** A consumer of a partition. */
interface ConsumerReport {
    /** The session of its client. */
    readonly sessionId: number;
    /** The consumer id within the session. */
    readonly consumerId: number;
    /** The name that the client reported. */
    readonly clientName: string;
    /**
     * The client's address, possibly relayed by another node; `null` while the client is not
     * connected to the shard leader.
     */
    readonly address: string | null;
    /**
     * Whether the consumer can receive deliveries: both it and its session are attached, and it has
     * responded since its last lease expired.
     */
    readonly receiving: boolean;
    /** The maximum number of messages that it can lease. */
    readonly prefetch: number;
    /** The number of messages that it has leased. */
    readonly held: number;
    /** When the lease on its longest-held message began or was last extended. */
    readonly heldSinceMs?: number;
    /** For a disconnected client: when its session expires and its leases are released. */
    readonly sessionEndsAtMs?: number;
}
/** The lease on a message. */
interface LeaseReport {
    /** The lease holder. */
    readonly consumer: ConsumerReport;
    /** When the lease began or was last extended. A failover extends all leases. */
    readonly sinceMs: number;
    /** When the lease expires unless it is extended. */
    readonly endsAtMs: number;
}
/** Why a ready message cannot be delivered even if a consumer is available. */
type KeyBlockReport = KeyWait
/**
 * A message with the same key is leased. If there are several, this one has been leased longest.
 */
 | {
    readonly by: "leased";
    readonly offset: number;
    readonly lease: LeaseReport;
};
/** A peeked message. */
interface PeekedRecord {
    /** The offset in the partition. */
    readonly offset: number;
    /** The message state. */
    readonly state: SeenState;
    /** The delivery count, including the current delivery. */
    readonly deliveryCount: number;
    /** Term of the log entry that holds it. */
    readonly term: number;
    /** Index of the log entry that holds it. */
    readonly index: number;
    /** When it was published, by the clock of the leader, in milliseconds since 1970. */
    readonly publishedAtMs: number;
    /** The lease, if the message is leased. */
    readonly lease?: LeaseReport;
    /** When the current delivery began, if the message is leased. Since 0.6.0. */
    readonly startedAtMs?: number;
    /** The progress of its job as JSON, if it has any. Since 0.6.0. */
    readonly progress?: string;
    /** When it is due, if it is delayed. */
    readonly dueAtMs?: number;
    /** When its TTL expires, if it has one. Nodes before 0.4.0 do not report it. */
    readonly expiresAtMs?: number;
    /** Set if the message is ready but blocked by other messages with its key or by a rate limit. */
    readonly block?: KeyBlockReport;
    /**
     * For a message with a deduplication key: whether that key is still active, and for how long. Not
     * reported by older nodes.
     */
    readonly uniqueTime?: {
        /** Whether a new message with the same key would be a duplicate of this one. */
        readonly counts: boolean;
        /**
         * The time left in the deduplication window, which lasts even if the message is acked or
         * removed.
         */
        readonly uniqueForMs?: number;
        /**
         * The deduplication key is active until the first delivery. If neither this nor `uniqueForMs`
         * is set, it is active while the message is waiting or leased.
         */
        readonly uniqueUntil?: "delivery";
        /**
         * With `uniqueForMs`: a message with the same key is a duplicate only if its digest also
         * matches.
         */
        readonly uniqueDigest?: string;
    };
    /** The message itself: key, headers, options and body. */
    readonly record: Uint8Array;
}
/**
 * The result of a message lookup. `acked`: acked and retained in the queue's history. `gone`: acked
 * or otherwise removed. `unpublished`: the offset is not assigned yet.
 */
interface FoundMessage {
    /** The leader's time. */
    readonly nowMs: number;
    /** The message state. */
    readonly state: SeenState | "gone" | "unpublished";
    /** The offset that the next published message gets. */
    readonly nextOffset: number;
    /** The message, unless the state is `gone` or `unpublished`. */
    readonly message?: PeekedRecord;
    /** Set for a dead-lettered message that has not reached the dead-letter queue yet. */
    readonly departure?: Departure;
}
/** The throughput of a partition, averaged over the last few seconds. */
interface FlowRates {
    /** Messages published per second. */
    readonly published: number;
    /** Deliveries per second. */
    readonly delivered: number;
    /** Messages acked per second. */
    readonly acked: number;
    /** Failed attempts per second. Nodes before 0.7.0 do not report it. */
    readonly failed?: number;
    /** The length of the measurement window. */
    readonly windowMs: number;
}
/** The current activity of a partition. */
interface PartitionInspection {
    /** The id of the partition. */
    readonly partitionId: number;
    /** Whether its queue is paused: nothing is delivered. */
    readonly paused: boolean;
    /** When the oldest remaining message was published; absent if there is none. */
    readonly oldestAtMs?: number;
    /** The throughput. */
    readonly rates: FlowRates;
    /** Key counts, if the queue schedules deliveries by key. */
    readonly keys?: KeyCounts;
    /** The total number of consumers. `consumers` may list fewer. */
    readonly consumerCount: number;
    /**
     * An estimate of its sessionless receivers (HTTP, SQS, `receive()`); absent if there are none.
     */
    readonly receivers?: number;
    /**
     * How many of the `receivers` are workers that wait for messages of this partition without a
     * consumer in it; absent if there are none. Since 0.7.0.
     */
    readonly pollingWorkers?: number;
    /**
     * The first consumers, in attach order. At most 1,000, and fewer when many partitions are
     * inspected.
     */
    readonly consumers: readonly ConsumerReport[];
    /** Present if the queue keeps a history. */
    readonly history?: HistoryReport;
    /** Present if the queue has a concurrency limit (`maxConcurrency`). */
    readonly concurrency?: {
        /** The number of leased messages. */
        readonly leased: number;
        /** The partition's share of the limit. 0 while a new partition waits for the older ones. */
        readonly share: number;
    };
    /**
     * The shard's memory for job records, if any is in use. Only the first partition with job records
     * in each shard has it.
     */
    readonly jobMemory?: JobMemory;
    /** Present while publishes to the partition wait for memory. Since 0.5.0. */
    readonly memoryShortage?: {
        /** The error that publishers get. */
        readonly message: string;
    };
    /** The same for disk space. Since 0.5.0. */
    readonly diskShortage?: NonNullable<PartitionInspection["memoryShortage"]>;
    /** Present while publishes to the partition are refused, for any resource. Since 0.6.0. */
    readonly refusal?: Verdict;
    /** Present while the partition is quarantined after a bug. Since 0.7.0. */
    readonly isQuarantined?: boolean;
    /** Its data that no reachable node can read, if any. Since 0.5.0. */
    readonly corruptData?: readonly CorruptData[];
    /**
     * Its longest cooldowns, if any. Those of keys need permission to consume or manage. Since 0.6.0.
     */
    readonly cooldowns?: readonly Cooldown[];
    /** The number of further cooldowns, if any. */
    readonly unlistedCooldowns?: number;
    /** The number of messages that wait for another attempt, if any. Since 0.7.0. */
    readonly retrying?: number;
    /** Present while dead letters wait in the partition. They count as delayed. */
    readonly parked?: {
        /** The number of dead letters. */
        readonly count: number;
        /** Their dead-letter queue. */
        readonly queue: string;
        /** Why the last transfer to that queue failed, if it did. */
        readonly obstacle?: string;
    };
}

/**
 * Listing and closing the client connections of a node.
 *
 * @module
 */

/** An authenticated client connection. */
interface ConnectionInfo {
    /** Identifies the connection in the cluster. Ids are never reused. */
    readonly id: string;
    /** The node that the client is connected to. */
    readonly nodeId: number;
    /** `native`, `websocket`, `http`, `sqs` or `amqp`. Later versions may add values. */
    readonly protocol: string;
    /** Whether the node's end of the connection uses TLS. */
    readonly isTls: boolean;
    /** The user. Absent in a cluster without users. */
    readonly user?: string;
    /** The remote address, as `host:port`. It may be that of a proxy. */
    readonly address: string;
    /**
     * The `name` of a FlowMQ client, the `connection_name` or else `product` of an AMQP client, or
     * the `User-Agent`. The client chooses it, so it proves nothing. At most 255 characters.
     */
    readonly clientName: string;
    /** The virtual host of an AMQP connection. */
    readonly virtualHost?: string;
    /** When the node accepted the connection, in milliseconds since 1970. */
    readonly connectedAtMs: number;
}

/**
 * The message record: one encoding for publish commands, the log and deliver frames.
 *
 * ```text
 * u8 flags   1 key, 2 headers, 4 options; other bits 0
 * [u16 bytes, key: text] [u32 bytes, headers: CBOR map text → text] [options, see message_options.ts]
 * body
 * ```
 *
 * @module
 */

/** Message headers. Names and values are strings. */
type MessageHeaders = {
    readonly [name: string]: string;
};

/**
 * The headers that are added to a message when it is dead-lettered.
 *
 * @module
 */

/** Properties of the original message that a dead letter preserves. */
interface FormerMessage {
    /** The per-message TTL, if one was set. */
    readonly ttlMs?: number;
    /**
     * When the message was published to the source queue, in milliseconds since 1970. Absent in dead
     * letters from before 0.3.0.
     */
    readonly publishedAtMs?: number;
    /** The deduplication key. */
    readonly unique?: string;
    /**
     * The id of the source partition, which is never reused, even after the queue is deleted. Absent
     * in dead letters from before 0.3.0.
     */
    readonly partitionId?: number;
}
/** Why, when and where a message was dead-lettered, as recorded in its headers. */
interface DeathNote extends FormerMessage {
    /** Why the message was dead-lettered. */
    readonly reason: DeathReason;
    /** The source queue. */
    readonly queue: string;
    /** The source partition. */
    readonly partition: number;
    /** The offset in the source partition. */
    readonly offset: number;
    /** The delivery count; 0 if the message expired before its first delivery. */
    readonly deliveryCount: number;
    /** When the message was dead-lettered, in milliseconds since 1970. */
    readonly atMs: number;
    /** The last reason that a consumer gave. */
    readonly detail?: string;
    /**
     * The stack trace of that reason, if it was an `Error`: the names and top frames of the error and
     * its causes.
     */
    readonly stack?: string;
}

/** Name of an error, as it appears in an `error` frame. */
type ErrorName = keyof typeof ErrorCode;
/**
 * The stable error codes. Compare codes rather than messages. A code is never reused.
 *
 * {@linkcode isRetryable} and {@linkcode endsConnection} define the effect of a code on its request
 * and connection. `docs/reference/protocol.md` is generated from this file.
 *
 * @module
 */
/** Number of each error, by name. */
declare const ErrorCode: {
    /** The payload does not match the frame type. */
    readonly malformedFrame: 1;
    /** A frame's length is over the limit. */
    readonly frameTooLarge: 2;
    /** The protocol version in the hello is not supported. */
    readonly unsupportedProtocol: 3;
    /** The first frame of the connection was not a hello. */
    readonly helloExpected: 4;
    /** The request type is unknown to this version of the broker. */
    readonly unknownRequest: 5;
    /** This node does not lead the shard; the error may name the leader. */
    readonly notLeader: 10;
    /** The shard has no known leader. */
    readonly noLeader: 11;
    /** The leader was deposed while the request was in flight. The request may have been applied. */
    readonly leadershipLost: 12;
    /** Too many requests are pending. */
    readonly overloaded: 13;
    /** The node is about to stop. */
    readonly shuttingDown: 14;
    /** The request timed out and may have been applied. Generated by the client. */
    readonly requestTimeout: 15;
    /** The connection was lost, or an admin closed it. The request may have been applied. */
    readonly connectionLost: 16;
    /** The client was closed before the response arrived. Generated by the client. */
    readonly clientClosed: 17;
    /**
     * The disks are full, or a queue has reached its share of memory. Messages can be consumed but
     * not published.
     */
    readonly diskFull: 18;
    /** No open client connection has this id. */
    readonly connectionNotFound: 19;
    /** The queue does not exist. */
    readonly queueNotFound: 20;
    /** The queue already exists with different settings. */
    readonly queueExists: 21;
    /** The queue name is invalid. */
    readonly queueNameInvalid: 22;
    /** A setting is out of its range. */
    readonly settingsInvalid: 23;
    /** The shard has no such partition. */
    readonly partitionNotFound: 24;
    /** Key, headers and body of a message are over the broker's limit. */
    readonly messageTooLarge: 25;
    /** An argument is outside its range. */
    readonly invalidArgument: 26;
    /** A limit of the cluster, such as the number of sessions, is reached. */
    readonly limitReached: 27;
    /** A queue with this name is being deleted. Retry after the deletion completes. */
    readonly queueDeleting: 28;
    /** The queue is at its size limit and rejects new messages until some are removed. */
    readonly queueFull: 29;
    /** The session timed out, was closed, or never existed. */
    readonly sessionNotFound: 30;
    /** The session has no such consumer. */
    readonly consumerNotFound: 31;
    /** A batch arrived out of order. Resend from the oldest unconfirmed batch. */
    readonly sequenceGap: 32;
    /** A retried batch is so old that its result is no longer stored. */
    readonly sequenceTooOld: 33;
    /** The session is in use by another connection. */
    readonly sessionConflict: 34;
    /** The lease expired or was released. */
    readonly leaseLost: 40;
    /** No message of that offset was ever published. */
    readonly messageNotFound: 41;
    /** A consumer has leased the message. */
    readonly messageLeased: 42;
    /** The message was acked, dead-lettered, expired, dropped or removed. */
    readonly messageGone: 43;
    /** History is not enabled for the queue. */
    readonly noHistory: 44;
    /** The queue has gained partitions. Look it up again and choose a new partition. */
    readonly queueGrown: 45;
    /**
     * The queue is gaining partitions. The operation must wait until the earlier messages have
     * drained.
     */
    readonly queueGrowing: 46;
    /** The queue is moving to other shards. The operation must wait until the move completes. */
    readonly queueMoving: 47;
    /** An earlier message has the same deduplication key but a different digest. */
    readonly uniqueConflict: 48;
    /**
     * No worker could process the request, and its message was dead-lettered. Generated by the
     * client.
     */
    readonly requestFailed: 49;
    /** The queue has no schedule of that id. */
    readonly scheduleNotFound: 50;
    /** A different schedule with this id already exists. */
    readonly scheduleExists: 51;
    /** A redrive is already running for the queue. */
    readonly redriveRunning: 52;
    /** The redrive does not exist, or no longer exists. */
    readonly redriveNotFound: 53;
    /** The message is ready, not delayed. */
    readonly messageReady: 54;
    /** The message would overtake an earlier one of its key. */
    readonly messageBlocked: 55;
    /** The cluster requires authentication, and the client sent no token. */
    readonly loginRequired: 60;
    /** The token is unknown or no longer valid. */
    readonly loginFailed: 61;
    /** The user lacks a permission, which the message names. */
    readonly permissionDenied: 62;
    /** The user does not exist. */
    readonly userNotFound: 63;
    /** A different user with this name already exists. */
    readonly userExists: 64;
    /** The prefix matches none of the user's tokens, or more than one. */
    readonly tokenNotFound: 65;
    /** No job with this id was published. Generated by the client. */
    readonly jobNotFound: 70;
    /**
     * The job has finished, but its record has expired or was not stored. Generated by the client.
     */
    readonly jobRecordExpired: 71;
    /** The queue keeps no job records, because its `resultTtlMs` is 0. */
    readonly noJobRecords: 72;
    /** The shard has no memory or disk space for a job's record. Nothing was acked: retry later. */
    readonly jobRecordsFull: 73;
    /** The job was dead-lettered, or ended without being acked. Generated by the client. */
    readonly jobFailed: 74;
    /** The job was canceled. */
    readonly jobCanceled: 75;
    /** The job batch does not exist, or its record was dropped. */
    readonly batchNotFound: 80;
    /** The job batch is sealed. */
    readonly batchSealed: 81;
    /** The message is the completion job of a batch that has not finished. */
    readonly batchRunning: 82;
    /** The number of members of a job batch is unknown. Generated by the client. */
    readonly batchInDoubt: 83;
    /** The queue fans out, so it does not accept debounced messages. */
    readonly debounceUnsupported: 86;
    /** The topic does not exist. */
    readonly topicNotFound: 87;
    /** The topic already exists with different options, or a queue has its name. */
    readonly topicExists: 88;
    /** The topic cannot be deleted, because it has subscriptions or pending copies. */
    readonly topicInUse: 89;
    /**
     * The name belongs to a temporary queue of another client, or to a queue that is not temporary.
     */
    readonly queueLocked: 92;
    /** The queue was not deleted, because it has messages. */
    readonly queueNotEmpty: 93;
    /** The queue was not deleted, because it has consumers. */
    readonly queueInUse: 94;
    /** The queue has an exclusive consumer, or other consumers prevent one. */
    readonly exclusiveConsumer: 95;
    /** The queue was not deleted or replaced, because it has deletion protection. */
    readonly queueProtected: 96;
    /**
     * A setting, or the number of queues, would exceed the limit of the policy that the message
     * names.
     */
    readonly policyViolation: 90;
    /** The policy does not exist. Generated by the client. */
    readonly policyNotFound: 91;
    /** A message or a job result is corrupt, and no reachable node has an intact copy. */
    readonly messageCorrupt: 97;
    /** A bug has halted the shard. Its queues are unavailable until an operator repairs it. */
    readonly shardHalted: 98;
    /** A bug in the broker. */
    readonly internal: 99;
};
/** Number of an error. */
type ErrorCode = (typeof ErrorCode)[ErrorName];
/**
 * The name of an error code.
 *
 * @param code A number from an `error` frame.
 * @returns The name, or `undefined` for a code this version does not know.
 */
declare function errorName(code: number): ErrorName | undefined;

/**
 * The interfaces to the outside world: time, randomness, network and files. The executable and the
 * client module pass Deno's implementations. The simulator runs the same code with a virtual clock,
 * network and disk.
 *
 * @module
 */

/** Identifies a timer. */
type TimerId = number;
/** A source of time and timers. */
interface Clock {
    /** Milliseconds since the epoch; may jump. */
    now(): number;
    /** Fractional milliseconds since an arbitrary origin. Never decreases. */
    monotonic(): number;
    /** Calls `callback` once, after `ms` milliseconds. Rounding can make it up to 2 ms early. */
    setTimeout(callback: () => void, ms: number): TimerId;
    /** Cancels a timer: its callback never runs, even if it is due. Does nothing after it has run. */
    clearTimeout(id: TimerId): void;
}
/** A host and a TCP port. */
interface Address {
    /** A name or an IP address. */
    readonly hostname: string;
    /** The port. */
    readonly port: number;
}
/** An ordered, bidirectional byte stream. */
interface ByteStream {
    /** Reads up to `buffer.length` bytes; `null` at the end. */
    read(buffer: Uint8Array): Promise<number | null>;
    /** Writes some of the bytes and returns how many. The caller may then reuse the buffer. */
    write(bytes: Uint8Array): Promise<number>;
    /** Closes both directions. A pending read or write ends or rejects. Idempotent. */
    close(): void;
    /** The peer as `host:port`, for log and error messages. */
    readonly remoteAddress: string;
}
/** Opens connections. */
interface Dialer<Connection = ByteStream> {
    /** Opens a connection. The signal cancels the attempt. */
    connect(address: Address, signal?: AbortSignal): Promise<Connection>;
    /**
     * Whether it can reach only the configured servers, as in a browser, and not the addresses that
     * nodes advertise. Those servers relay requests for other nodes.
     */
    readonly staysWithServers?: boolean;
    /** Whether it connects to the nodes' HTTP ports. */
    readonly isHttp?: boolean;
}
/** TLS settings. Certificates and keys are PEM strings. */
interface TlsSettings {
    /** CA certificates to trust in addition to the system's. @default {no others} */
    readonly caCerts?: readonly string[] | undefined;
    /** A client certificate, for servers that require mutual TLS. */
    readonly cert?: string | undefined;
    /** The private key of the client certificate. */
    readonly key?: string | undefined;
}
/** The platform services that a client needs. */
interface ClientRuntime {
    /** The clock and timers. */
    readonly clock: Clock;
    /** Opens plain connections. */
    readonly dialer: Dialer;
    /** Creates a TLS dialer. The server's certificate must match the dialed host. */
    tlsDialer?(settings: TlsSettings): Dialer;
    /** Returns a random number in [0, 1). */
    readonly random: () => number;
    /** Returns up to 64 KiB of cryptographically secure bytes. @default {those of the process} */
    secureRandom?(length: number): Uint8Array;
    /**
     * Called with `true` when pending work must keep the process alive, and with `false` when none
     * remains. If omitted, connections and timers must keep the process alive themselves.
     */
    readonly keepAlive?: (isNeeded: boolean) => void;
}

/**
 * The client's error classes. Distinguish them by `code` or `instanceof`; the message is only for
 * humans. `maybeApplied` reports whether the failed request may have taken effect.
 *
 * @module
 */

/** Options for the {@linkcode FlowMQError} constructor. */
interface FlowMQErrorOptions {
    /** See the table of error codes in docs/internals/protocol.md. */
    readonly code: number;
    /** Whether the request may have taken effect despite the error. @default {false} */
    readonly maybeApplied?: boolean;
    /** The resource whose limit refused the request. By default, that of `cause`. */
    readonly resource?: Resource | undefined;
    /** The underlying error. */
    readonly cause?: unknown;
}
/** The cluster rejected a request or did not respond. The base class of the client's errors. */
declare class FlowMQError extends Error {
    /** A stable number; see the table of error codes in docs/internals/protocol.md. */
    readonly code: number;
    /** `true` if the request may have taken effect, `false` if it definitely did not. */
    readonly maybeApplied: boolean;
    /**
     * The resource whose limit refused the request, such as `memory` or `disk`, which share the code
     * `diskFull`. Later versions may add values. Nodes report it since 0.6.0.
     */
    readonly resource?: Resource;
    /**
     * Creates the error.
     *
     * @param message A human-readable description.
     * @param options The code, `maybeApplied` and `cause`.
     */
    constructor(message: string, options: FlowMQErrorOptions);
}
/** The queue does not exist. */
declare class QueueNotFoundError extends FlowMQError {
    /** The queue name. */
    readonly queue: string;
    /**
     * Creates the error.
     *
     * @param queue The queue name.
     * @param options Whether the request may have taken effect before the queue was deleted, the
     *   cause, and text to append to the message.
     */
    constructor(queue: string, { detail, ...options }?: Omit<FlowMQErrorOptions, "code"> & {
        readonly detail?: string;
    });
}
/** A request timed out. */
declare class RequestTimeoutError extends FlowMQError {
    /** How long the client waited. */
    readonly timeoutMs: number;
    /**
     * Creates the error.
     *
     * @param what The operation, as in "publish to queue orders".
     * @param timeoutMs How long the client waited.
     * @param options Whether the request may have taken effect, the cause, and text to append to the
     *   message.
     */
    constructor(what: string, timeoutMs: number, { detail, ...options }: {
        readonly maybeApplied: boolean;
        readonly cause?: unknown;
        readonly detail?: string | undefined;
    });
}
/** The connection was lost or could not be established. */
declare class ConnectionLostError extends FlowMQError {
    /**
     * Creates the error.
     *
     * @param message A human-readable description.
     * @param options Whether the request may have taken effect, the cause, and a code.
     */
    constructor(message: string, options?: Partial<FlowMQErrorOptions>);
}
/**
 * The node is not the leader of the shard. This error is rare, because the client follows redirects
 * automatically.
 */
declare class NotLeaderError extends FlowMQError {
    /** The leader's node id, or 0 if unknown. */
    readonly leaderHint: number;
    /**
     * Creates the error.
     *
     * @param message A human-readable description.
     * @param leaderHint The leader's node id, or 0.
     */
    constructor(message: string, leaderHint: number);
}
/**
 * The lease of a delivery expired or was released, so the message is available to other consumers.
 */
declare class LeaseExpiredError extends FlowMQError {
    /** The queue. */
    readonly queue: string;
    /** The partition, from 0. */
    readonly partition: number;
    /** The message's offset in the partition. */
    readonly offset: number;
    /**
     * Creates the error.
     *
     * @param queue The queue.
     * @param partition The partition, from 0.
     * @param offset The message's offset.
     * @param options Whether the ack may have taken effect, the cause, and text to append to the
     *   message.
     */
    constructor(queue: string, partition: number, offset: number, { detail, ...options }?: Omit<FlowMQErrorOptions, "code"> & {
        readonly detail?: string | undefined;
    });
}
/** A message (key, headers and body) exceeds the size limit of the broker or the queue. */
declare class MessageTooLargeError extends FlowMQError {
    /** The size of key, headers and body together. */
    readonly bytes: number;
    /** The limit. */
    readonly bytesMax: number;
    /** The queue that sets the limit, or `undefined` for the broker's limit. */
    readonly queue: string | undefined;
    /**
     * Creates the error.
     *
     * @param bytes The size of key, headers and body together.
     * @param bytesMax The limit.
     * @param queue The queue that sets the limit.
     */
    constructor(bytes: number, bytesMax: number, queue?: string);
}
/** The client was closed before the operation completed. */
declare class ClientClosedError extends FlowMQError {
    /**
     * Creates the error.
     *
     * @param options Whether the request may have taken effect.
     */
    constructor(options?: {
        readonly maybeApplied?: boolean;
    });
}

/**
 * The part of the OpenTelemetry API that the client calls. It is typed structurally, so that the
 * client does not depend on the package.
 *
 * @module
 */
/** An OpenTelemetry `Context`. */
interface TelemetryContext {
    /** Returns the value of a key. */
    getValue(key: symbol): unknown;
    /** Returns a copy with a new value. */
    setValue(key: symbol, value: unknown): TelemetryContext;
}
/** An OpenTelemetry `SpanContext`. */
interface TelemetrySpanContext {
    /** The trace id, in hexadecimal. */
    readonly traceId: string;
    /** The span id, in hexadecimal. */
    readonly spanId: string;
}
/** An OpenTelemetry `Span`. */
interface TelemetrySpan {
    /** Returns the ids of the span. */
    spanContext(): TelemetrySpanContext;
    /** Returns `false` if the SDK discards the span, for example because it is not sampled. */
    isRecording?(): boolean;
    /** Sets attributes. */
    setAttributes(attributes: object): unknown;
    /** Adds links. Available since version 1.9 of the API. */
    addLinks?(links: object[]): unknown;
    /** Sets the status. */
    setStatus(status: {
        code: number;
        message?: string;
    }): unknown;
    /** Records an exception. */
    recordException(exception: Error | string): void;
    /** Ends the span. */
    end(): void;
}
/** An OpenTelemetry `Tracer`. */
interface TelemetryTracer {
    /** Starts a span without activating it. */
    startSpan(name: string, options?: object, context?: TelemetryContext): TelemetrySpan;
}
/** The module `@opentelemetry/api`, for the `telemetry` option of `connect()`. */
interface Telemetry {
    /** The context API. */
    readonly context: {
        active(): TelemetryContext;
        with(context: TelemetryContext, run: () => void): unknown;
    };
    /** The propagation API. */
    readonly propagation: {
        inject(context: TelemetryContext, carrier: object): void;
        extract(context: TelemetryContext, carrier: object): TelemetryContext;
        fields(): string[];
        deleteBaggage?(context: TelemetryContext): TelemetryContext;
    };
    /** The trace API. */
    readonly trace: {
        getTracer(name: string, version?: string): TelemetryTracer;
        getSpanContext(context: TelemetryContext): TelemetrySpanContext | undefined;
        setSpan(context: TelemetryContext, span: TelemetrySpan): TelemetryContext;
        setSpanContext(context: TelemetryContext, span: TelemetrySpanContext): TelemetryContext;
        deleteSpan(context: TelemetryContext): TelemetryContext;
    };
}

/**
 * Client options, their defaults and their validation.
 *
 * @module
 */

/** Options for `connect()`. */
interface ConnectOptions {
    /** The client name that the CLI and the dashboard show. @default {"flowmq-client"} */
    readonly name?: string | undefined;
    /** The authentication token, required if the cluster has users. `flowmq user add` prints one. */
    readonly token?: string | undefined;
    /**
     * Enables TLS. `true` trusts the system's certificate authorities. `caCerts` adds others, such as
     * the one that `flowmq secure init` creates.
     * @default {false}
     */
    readonly tls?: boolean | TlsSettings | undefined;
    /** Aborts the connection attempt. */
    readonly signal?: AbortSignal | undefined;
    /** How long `connect()` retries before it rejects. @default {10_000} */
    readonly connectTimeoutMs?: number | undefined;
    /** The default timeout for requests. @default {30_000} */
    readonly requestTimeoutMs?: number | undefined;
    /**
     * How long the cluster keeps this client's leases after its connection is lost. @default {30_000}
     */
    readonly sessionTimeoutMs?: number | undefined;
    /**
     * The maximum number of unconfirmed bytes per queue. Beyond it, `publish()` applies
     * backpressure. @default {8_388_608}
     */
    readonly windowBytes?: number | undefined;
    /** How long a connection may be idle before the client sends a ping. @default {2_000} */
    readonly pingIntervalMs?: number | undefined;
    /**
     * How long the client waits for a ping response before it closes the connection. It waits
     * longer while other responses to this process are also late, and four times as long while the
     * node responds to others of 20 or more clients in this process. @default {5_000}
     */
    readonly pingTimeoutMs?: number | undefined;
    /**
     * Enables OpenTelemetry tracing. Pass the API module:
     * `import * as telemetry from "@opentelemetry/api"`.
     */
    readonly telemetry?: Telemetry | undefined;
    /**
     * Called with the `diskFull` error when publishes start to wait for disk space or memory, and
     * with `undefined` when none waits any longer.
     */
    readonly onBlocked?: ((reason: Error | undefined) => void) | undefined;
    /** Replaces the clock, network and random source, for tests. @default {the system runtime} */
    readonly runtime?: ClientRuntime | undefined;
}
/** The timeout and abort signal of a call. */
interface WaitOptions {
    /** Stops waiting for the response. The request may still take effect. */
    readonly signal?: AbortSignal | undefined;
    /** The timeout for the call. @default {the client's requestTimeoutMs} */
    readonly timeoutMs?: number | undefined;
}

/**
 * The client's cache of the queue catalog, and the requests that read and change the catalog.
 *
 * @module
 */

/** Options for `Client.queues()` and `Client.queueReports()`. */
interface ListQueuesOptions extends WaitOptions {
    /** Only queues that have all of these tags. */
    readonly tags?: Tags | undefined;
}

/**
 * Message bodies: strings, bytes and JSON values.
 *
 * @module
 */
/**
 * A message body. A string or a `Uint8Array` is sent unchanged, anything else as JSON. A promise is
 * not a valid body: await it first.
 */
type MessageBody = string | Uint8Array | number | boolean | null | {
    readonly [name: string]: any;
    readonly then?: never;
};

/**
 * Requests about job batches: create, seal, read, list, wait and cancel.
 *
 * @module
 */

/** The job that runs when a batch has finished. */
interface BatchCompletion {
    /** Its queue, which is created if it does not exist. */
    readonly queue: string;
    /** Up to 64 KiB, with the headers. @default {""} */
    readonly body?: MessageBody | undefined;
    /** Its message headers. @default {{}} */
    readonly headers?: MessageHeaders | undefined;
    /** From 0 to 15. @default {0} */
    readonly priority?: number | undefined;
    /** Its custom id. `QUEUE/jobs/ID` then names the job and the batch. @default {none} */
    readonly jobId?: string | number | undefined;
}
/** Options for `client.batches.create()`. */
interface CreateBatchOptions extends WaitOptions {
    /** The job that runs once when the batch has completed, failed, expired or was canceled. */
    readonly completion: BatchCompletion;
    /**
     * A deduplication key, which makes a retry safe. If a batch of the completion queue has this key
     * and is still open, the new batch replaces it: its members are canceled, and its completion job
     * never runs. If it is sealed or has finished, it is returned with `duplicate: true`.
     * @default {none}
     */
    readonly unique?: string | undefined;
    /**
     * With `"continue"`, a failed member is counted. With `"cancel"`, the first one fails the batch
     * and cancels the other members.
     * @default {"continue"}
     */
    readonly onFailure?: BatchFailureRule | undefined;
    /**
     * When the batch expires unless it has finished, up to one year. Its members keep running.
     * @default {604_800_000}
     */
    readonly expiresInMs?: number | undefined;
}
/** Options for `client.batches.list()`. */
interface ListBatchesOptions extends WaitOptions {
    /** Only batches that are `open` or `sealed`. @default {false} */
    readonly unfinished?: boolean | undefined;
    /** The maximum number of batches. The oldest are returned. @default {Infinity} */
    readonly limit?: number | undefined;
}
/** The state and counts of a job batch. */
interface BatchStatus extends Omit<JobBatchInfo, "offset"> {
    /** The id of the batch and of its completion job. */
    readonly id: string;
}
/** Confirms that a message is stored, and identifies it. */
interface Receipt {
    /**
     * The message id, such as `orders/0/17`. Accepted by `Client.message()` and
     * `Client.removeMessage()`.
     */
    readonly id: string;
    /** The partition, from 0. */
    readonly partition: number;
    /** The offset in the partition, from 0. */
    readonly offset: number;
    /** The Raft term of the log entry that holds the message. */
    readonly term: number;
    /** The index of the log entry that holds the message. */
    readonly index: number;
    /**
     * Whether the message was deduplicated. Either an earlier attempt stored it and the response was
     * lost, or a message with the same `unique` key is still unacked or was published within
     * `uniqueForMs`. In the second case, this is the receipt of that other message.
     */
    readonly duplicate: boolean;
}

/**
 * Message properties: everything that is published with a message besides its body.
 *
 * @module
 */

/** The optional properties of a published message. */
interface MessageProperties {
    /** Selects the partition. Messages with the same key stay in order. */
    readonly key?: string | undefined;
    /**
     * What a topic's subscriptions filter on, up to 255 bytes. It is stored as the header
     * `flowmq-routing-key`. Unlike `key`, it does not affect the order.
     */
    readonly routingKey?: string | undefined;
    /**
     * An id of your choice, of up to 128 characters without `/`. The job can then be read, awaited
     * and canceled as `QUEUE/jobs/ID` in each queue that it reaches, if that queue has a
     * `resultTtlMs`. It does not deduplicate: for that, also pass it as `unique`.
     */
    readonly jobId?: string | number | undefined;
    /** Custom headers, as names and values. */
    readonly headers?: MessageHeaders | undefined;
    /** Delays delivery by at least this long, up to ten years. */
    readonly delayMs?: number | undefined;
    /**
     * Delays delivery until this time. A number is milliseconds since the epoch, and a time in the
     * past means no delay. Cannot be combined with `delayMs`.
     */
    readonly at?: Date | number | undefined;
    /**
     * Like `at`, under the name that a received message's `options` use, so that they can be
     * republished. `at` and `delayMs` take precedence.
     */
    readonly atMs?: number | undefined;
    /**
     * The TTL, up to ten years. The message expires this long after it was published, unless it is
     * leased at that moment.
     */
    readonly ttlMs?: number | undefined;
    /** The priority, from 0 to 15. Higher priorities are delivered first. @default {0} */
    readonly priority?: number | undefined;
    /**
     * A deduplication key of up to 1,024 bytes of UTF-8. The message is not stored if another message
     * with the same value is waiting or leased; the receipt is then that of the other message, with
     * `duplicate: true`. The value can be reused once that message is acked. Without `key`, it
     * selects the partition. With `key`, only messages in that key's partition are compared.
     */
    readonly unique?: string | undefined;
    /**
     * With `unique`: the deduplication window, up to one week. The window starts with the first
     * message and lasts even after that message is acked. Duplicates within it are not stored, and
     * get the first message's receipt. Only for `publish()` and `publishBatch()`.
     */
    readonly uniqueForMs?: number | undefined;
    /**
     * With `unique`: `"delivery"` frees the deduplication key when the message is first delivered
     * instead of when it is acked. A trigger that arrives while the previous one is being processed
     * is then not lost. Only for `publish()`, `publishBatch()` and schedules.
     */
    readonly uniqueUntil?: "delivery" | undefined;
    /**
     * With `uniqueForMs`: a fingerprint of up to 64 bytes, such as a hash of the body. A message with
     * the same `unique` and a different digest is rejected with the code `uniqueConflict`.
     */
    readonly uniqueDigest?: string | undefined;
    /**
     * Makes the message a member of the job batch with this ticket. `JobBatch.add()` sets it, and
     * also counts the members for `seal()`.
     */
    readonly batchTicket?: string | undefined;
    /**
     * With `unique`: debounces the message. It replaces the waiting, never delivered message with the
     * same `unique`, and is due this long from now. A running job is never replaced. Cannot be
     * combined with a delay, `uniqueForMs` or `uniqueUntil`. Only for `publish()` and
     * `publishBatch()`.
     */
    readonly debounceMs?: number | undefined;
    /**
     * With `debounceMs`: the maximum wait. The message is due at most this long after the first of
     * the messages that replaced each other. @default {no limit}
     */
    readonly debounceMaxMs?: number | undefined;
}
/** A message to be published. */
interface OutgoingMessage<Body = string | Uint8Array> extends MessageProperties {
    /**
     * The body, as for `Queue.publish()`. Do not modify a byte array until the message is confirmed.
     */
    readonly body: Body;
}

/**
 * Publishes to one queue: looks up the queue, chooses partitions, and applies backpressure when the
 * window (`windowBytes` of unconfirmed messages) is full.
 *
 * Nearly always the queue is known and the window has space, and `publish()` synchronously copies
 * the message into its partition's open batch. Otherwise the message is queued, and later ones
 * queue behind it to preserve the order.
 *
 * When a queue gains partitions, some keys move, and the cluster rejects batches built for the old
 * partition count. The publisher then sends nothing new until every sent batch is confirmed or has
 * failed, and redistributes the rest in call order (`redistribution.ts`). Only messages with
 * `unique` may have to wait longer (`growth_buffer.ts`). A deleted queue is handled the same way:
 * messages that are definitely not stored go to the next queue with that name, which is created if
 * the message allows it.
 *
 * @module
 */

/** Options for `publish()` and `publishBatch()`. */
interface PublishOptions {
    /**
     * Stops waiting for the confirmation. A message that is already in a batch may still be stored.
     */
    readonly signal?: AbortSignal | undefined;
    /** How long to wait for the confirmation. @default {the client's requestTimeoutMs} */
    readonly timeoutMs?: number | undefined;
    /** Creates the queue with the default settings if it does not exist. @default {true} */
    readonly create?: boolean | undefined;
    /**
     * Fails with `queueFull` at once instead of waiting if the queue is at its size limit. Of a
     * batch, the messages that fit are stored. It never overtakes an earlier publish that waits for
     * capacity, but fails too. Cannot be combined with `batchTicket`.
     * @default {false}
     */
    readonly failWhenFull?: boolean | undefined;
}
/** Options for `publish()`: message properties, timeout and abort signal. */
interface PublishMessageOptions extends PublishOptions, MessageProperties {
}

/**
 * Consumer options and their validation.
 *
 * @module
 */
/** Options for `consume()`. */
interface ConsumeOptions {
    /**
     * The maximum number of unsettled messages that the consumer leases, across all
     * partitions. @default {100}
     */
    readonly prefetch?: number | undefined;
    /**
     * The partition numbers to consume from, without duplicates.
     * @default {all partitions, including those added later}
     */
    readonly partitions?: readonly number[] | undefined;
    /**
     * The lease duration (visibility timeout), from 100 ms to one day.
     * @default {the queue's leaseMs}
     */
    readonly leaseMs?: number | undefined;
    /**
     * How long the client automatically extends the lease of an unsettled message, including a
     * prefetched one that the loop has not reached. Set it higher than your longest job: after this
     * time the message is redelivered to another consumer. With 0, you must call `extendLease()`
     * yourself.
     * @default {3_600_000}
     */
    readonly extendForMs?: number | undefined;
    /** Ends the iteration by throwing the signal's reason. `close()` ends it without an error. */
    readonly signal?: AbortSignal | undefined;
    /**
     * Ends the iteration when no message is ready. You can still settle messages afterward, and the
     * consumer detaches when all are settled.
     * @default {false}
     */
    readonly drain?: boolean | undefined;
    /** Creates the queue with the default settings if it does not exist. @default {false} */
    readonly create?: boolean | undefined;
    /**
     * Makes this the only consumer of its partitions. It fails with the code `exclusiveConsumer` if
     * there are others, and so do later ones until it stops. @default {false}
     */
    readonly exclusive?: boolean | undefined;
}

/**
 * Formats and parses message ids: `QUEUE/PARTITION/OFFSET`.
 *
 * @module
 */
/** The parts of a message id. */
interface MessagePlace {
    /** The queue name, which may contain slashes. */
    readonly queue: string;
    /** The partition number, from 0. */
    readonly partition: number;
    /** The offset in the partition, from 0. */
    readonly offset: number;
}
/**
 * Formats a message id.
 *
 * @param place The queue, partition and offset.
 * @returns For example `orders/0/17`.
 */
declare function formatMessageId({ queue, partition, offset }: MessagePlace): string;
/**
 * Parses a message id.
 *
 * @param id For example `orders/0/17`.
 * @returns The queue, partition and offset, or `undefined` if the string is not a message id.
 *
 * @example Usage
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(parseMessageId("eu/orders/0/17"), { queue: "eu/orders", partition: 0, offset: 17 });
 * assertEquals(parseMessageId("orders"), undefined);
 * ```
 */
declare function parseMessageId(id: string): MessagePlace | undefined;

/**
 * The base class of received messages.
 *
 * @module
 */

/** A message received from the broker. Its fields are decoded on first access. */
declare abstract class ReceivedMessage<Value = unknown> implements MessagePlace {
    #private;
    abstract readonly queue: string;
    abstract readonly partition: number;
    abstract readonly offset: number;
    /** The publish time on the leader's clock, in milliseconds since the epoch. */
    abstract readonly publishedAtMs: number;
    /**
     * Consumers and `Queue.peek()` create received messages.
     *
     * @ignore
     */
    constructor(memory: Internal, start: number, end: number);
    /** The message id, such as `orders/0/17`. */
    get id(): string;
    /**
     * The id for `Client.job()`: `QUEUE/jobs/ID` if the publisher chose a `jobId`, and otherwise the
     * message id. In a queue with `resultTtlMs`, a redriven job keeps the id of its first message.
     */
    get jobId(): string;
    /** The publish time on the leader's clock. */
    get publishedAt(): Date;
    /**
     * The id of the job batch of which the message is a member or the completion job, if any. Pass it
     * to `client.batches.status()`.
     */
    get batchId(): string | undefined;
    /** The topic that the message was published to, if any. */
    get topic(): string | undefined;
    /** The routing key that the message was published to a topic with, if any. */
    get routingKey(): string | undefined;
    /** The message key, if any. */
    get key(): string | undefined;
    /** The message headers. Empty if there are none. */
    get headers(): MessageHeaders;
    /**
     * The last checkpoint that an earlier delivery of the job saved; `undefined` if there is none.
     * See `Delivery.saveCheckpoint()`.
     */
    get checkpoint(): unknown;
    /**
     * The options that the message was published with: delay, due time, TTL, priority and
     * deduplication key (`unique`).
     */
    get options(): MessageOptions;
    /**
     * The raw body. It may share its buffer with other messages that arrived together. Copy it with
     * `slice()` before you keep it for long, or transfer it to another thread while you still use
     * other bodies.
     */
    get body(): Uint8Array;
    /**
     * The decoded body. With a schema, this is the schema's output. Otherwise it is the parsed JSON,
     * or a string if the body is not JSON, or bytes if it is not UTF-8. The string `42` therefore
     * becomes the number 42: use {@linkcode text} to always get a string. The reply to a request
     * keeps the type that the worker returned.
     */
    get value(): Value;
    /**
     * Decodes the body as UTF-8.
     *
     * @returns The text.
     * @throws {TypeError} when the body is not UTF-8.
     */
    text(): string;
    /**
     * Parses the body as JSON.
     *
     * @returns The parsed value.
     * @throws {TypeError} when the body is not UTF-8.
     * @throws {SyntaxError} when the text is not JSON.
     */
    json(): unknown;
}
/** The log position at which an ack, nack, rejection, extension or release was committed. */
interface AckResult {
    /** The partition, from 0. */
    readonly partition: number;
    /** The message's offset in the partition. */
    readonly offset: number;
    /** The Raft term of the log entry that holds the ack, not the message. */
    readonly term: number;
    /** The index of the log entry that holds the ack, not the message. */
    readonly index: number;
}

/**
 * The interface that zod, valibot, arktype and others implement; see https://standardschema.dev.
 *
 * It is declared here so that programs that import the client by URL need no package for its types.
 *
 * @module
 */
/** A Standard Schema, as implemented by zod (3.24+), valibot (1.0+), arktype (2.0+) and others. */
interface StandardSchema<Input = unknown, Output = Input> {
    /** The Standard Schema properties. */
    readonly "~standard": {
        readonly version: 1;
        /** The name of the schema library. */
        readonly vendor: string;
        /** Validates a value, and returns the output or the issues. */
        readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
        /** The input and output types. Not present at runtime. */
        readonly types?: {
            readonly input: Input;
            readonly output: Output;
        } | undefined;
    };
}
/** The result of a validation: the output value, or the issues. */
type SchemaResult<Output> = {
    readonly value: Output;
    readonly issues?: undefined;
} | {
    readonly issues: readonly SchemaIssue[];
};
/** A validation issue. */
interface SchemaIssue {
    /** The error message. */
    readonly message: string;
    /** The path to the invalid value: property names and array indexes, outermost first. */
    readonly path?: readonly (PropertyKey | {
        readonly key: PropertyKey;
    })[] | undefined;
}

/**
 * Validates messages against a schema, on publish and on delivery.
 *
 * Consumers validate a message's JSON, so the publisher validates the JSON too, not the original
 * value. A message that passes on publish then passes on delivery, and a schema that expects a
 * `Date` fails early.
 *
 * @module
 */

/** A message does not match its queue's schema, and was not published. */
declare class MessageInvalidError extends FlowMQError {
    /** All validation issues that the schema reported. */
    readonly issues: readonly SchemaIssue[];
    /**
     * Creates the error.
     *
     * @param what The start of the error message.
     * @param issues The validation issues.
     */
    constructor(what: string, issues: readonly SchemaIssue[]);
}

/**
 * Starts and lifts the cooldowns of a queue.
 *
 * @module
 */

/** The end of a cooldown. Give one of the two. A cooldown lasts at most 24 hours. */
interface CooldownTime {
    /** Its duration from now. */
    readonly forMs?: number | undefined;
    /** Its end on this process's clock. A number is milliseconds since the epoch. */
    readonly until?: Date | number | undefined;
}
/** Options for `Queue.liftCooldowns()`. */
interface LiftCooldownsOptions extends WaitOptions {
    /** Only the cooldown of this key. @default {all cooldowns of the queue} */
    readonly key?: string | undefined;
}
/** Options for `Queue.cooldown()`. */
interface CooldownOptions extends CooldownTime, WaitOptions {
    /** The key to pause. @default {the whole queue} */
    readonly key?: string | undefined;
}
/** Options for `Delivery.cooldown()`. */
interface JobCooldownOptions extends CooldownTime {
    /** What to pause. @default {"key", or "queue" for a job without a key} */
    readonly scope?: "key" | "queue" | undefined;
    /** A string or an error that explains the release of the job. */
    readonly reason?: unknown;
}

/**
 * A message that is leased to a consumer.
 *
 * @module
 */

/** Options for `nack()`. */
interface NackOptions {
    /**
     * The delay before the message is redelivered; 0 redelivers it immediately. Rounded up to whole
     * milliseconds.
     * @default {the queue's backoff}
     */
    readonly delayMs?: number | undefined;
    /** A string or an error that explains the failure. Truncated to 1,024 bytes of UTF-8. */
    readonly reason?: unknown;
}
/** Options for `release()`. */
interface ReleaseOptions {
    /**
     * The delay before the message is redelivered. Rounded up to whole milliseconds.
     * @default {0}
     */
    readonly delayMs?: number | undefined;
    /** A string or an error that explains the release. Truncated to 1,024 bytes of UTF-8. */
    readonly reason?: unknown;
    /** A checkpoint to save first: see `saveCheckpoint()`. If that fails, nothing is released. */
    readonly checkpoint?: unknown;
}
/** A message that is published atomically with an ack. */
interface MessageToQueue<Body = string | Uint8Array> extends OutgoingMessage<Body> {
    /** The queue to publish to. */
    readonly queue: string;
    /** Creates the queue with the default settings if it does not exist. @default {true} */
    readonly create?: boolean | undefined;
    /**
     * Adds the message to the job batch of the acked message, which then also waits for it. No effect
     * if the acked message is not a member of a running batch. @default {false}
     */
    readonly joinBatch?: boolean | undefined;
}
/** Options for `ack()`. */
interface AckOptions {
    /** Messages to publish atomically with the ack: up to 1,024 messages and 8 MiB. */
    readonly publish?: readonly MessageToQueue<MessageBody>[] | undefined;
    /**
     * The job's result, if the queue has a `resultTtlMs`, and the reply, if the message is a request
     * from `Queue.request()`; ignored otherwise. Strings and bytes are sent unchanged, `undefined` as
     * an empty reply, anything else as JSON. If `answer` is omitted, the requester times out.
     */
    readonly answer?: unknown;
}
/** The log position of a nack or a release, or the reason that it failed. */
interface NackResult extends AckResult {
    /**
     * Set if the nack or release was not committed, for example because the lease had expired. `term`
     * and `index` are then 0. The message is redelivered anyway, at the latest when its lease
     * expires.
     */
    readonly failure?: FlowMQError;
}
/** The result of `cooldown()`. */
interface CooldownResult extends NackResult {
    /**
     * When the cooldown ends. `undefined` if it could not be started, and only this job is delayed.
     */
    readonly untilMs: number | undefined;
}
/**
 * A message that is leased to a consumer. It is not delivered to another consumer until it is
 * nacked or released, or the lease expires.
 */
declare class Delivery<Value = unknown> extends ReceivedMessage<Value> {
    #private;
    /** The offset in the partition. */
    readonly offset: number;
    /** The delivery attempt, starting at 1. */
    readonly deliveryCount: number;
    /** The Raft term of the log entry that holds the message. */
    readonly term: number;
    /** The index of the log entry that holds the message. */
    readonly index: number;
    /** The publish time on the leader's clock, in milliseconds since the epoch. */
    readonly publishedAtMs: number;
    /**
     * Consumers create deliveries.
     *
     * @ignore
     */
    constructor(source: Internal, incarnation: number, provenUntilMs: number, offset: number, deliveryCount: number, term: number, index: number, publishedAtMs: number, memory: Internal, start: number, end: number);
    /** The queue name. */
    get queue(): string;
    /** The partition, from 0. */
    get partition(): number;
    /**
     * Whether the message is dead-lettered if this attempt fails. Releases do not count as attempts.
     * Always `false` if the queue has no `maxDeliveries`.
     */
    get isLastAttempt(): boolean;
    /**
     * The number of failed attempts before this one: nacks, errors and expired leases. Unlike
     * `deliveryCount`, it excludes releases and cooldowns. A redrive restarts it at 0.
     */
    get failures(): number;
    /**
     * Sets the progress that `Client.job()` reports. Call it as often as you like: the first value is
     * sent immediately, then the latest one at most twice per second, and the last one with the ack.
     * It is ignored if the queue has no `resultTtlMs`, or the lease is lost.
     *
     * @param value Any JSON value of up to 1,024 bytes.
     * @throws {TypeError} when the value is not JSON-serializable.
     * @throws {RangeError} when it is too large.
     */
    progress(value: unknown): void;
    /**
     * Saves the state from which the job resumes: later deliveries have it as their `checkpoint`. It
     * waits through outages and for disk space, for as long as the lease is valid.
     *
     * @param value Any JSON value of up to 64 KiB.
     * @returns Resolves once the checkpoint is on disk on a majority of the nodes.
     * @throws {TypeError} when the value is not JSON-serializable.
     * @throws {RangeError} when it is too large.
     * @throws {LeaseExpiredError} when the lease is lost. Stop, because another worker may have the
     *   job.
     * @throws {JobCanceledError} when the job was canceled.
     *
     * @example Usage
     * ```ts ignore
     * for (let page = Number(job.checkpoint ?? 0); page < 1_000; page++) {
     *   await importPage(page);
     *   await job.saveCheckpoint(page + 1);
     * }
     * ```
     */
    saveCheckpoint(value: unknown): Promise<void>;
    /** Whether the message was canceled with `Client.cancelJob()`, as far as this client knows. */
    get isCanceled(): boolean;
    /**
     * Aborts with a `JobCanceledError` when the message is canceled while it is leased. A handler of
     * `work()` does not need it, because its own signal aborts too.
     */
    get cancelSignal(): AbortSignal;
    /**
     * Aborts as soon as the job's worker begins to shut down, while the job still has `graceMs` left.
     * A long job can then call `release({ checkpoint })`, which uses no attempt. Returning still acks
     * the job, and throwing still fails it. Outside `work()`, this signal never aborts.
     */
    get shutdownSignal(): AbortSignal;
    /**
     * Acks the message. Once this resolves, the message is never redelivered.
     *
     * You can publish messages atomically with the ack: they are published if and only if the message
     * is acked, even if the connection fails. They arrive in their queues shortly after this
     * resolves.
     *
     * @param options The messages to publish with the ack, and the reply to a request.
     * @returns The log position of the ack.
     * @throws {TypeError} when `publish` is not an array, one of its messages has a field of the
     *   wrong type, or the reply is not JSON-serializable.
     * @throws {LeaseExpiredError} when the lease has expired. The message is redelivered, and nothing
     *   was published.
     * @throws {JobCanceledError} when the message was canceled. Nothing was published.
     * @throws {RequestTimeoutError} when the request times out. The message may have been acked.
     * @throws {MessageTooLargeError} when a message to publish exceeds the size limit.
     * @throws {QueueNotFoundError} when a target queue does not exist and `create` is false.
     * @throws {FlowMQError} with code `messageTooLarge` when the result exceeds `resultBytesMax`.
     *   The message is still leased. While the cluster has no space for the result, the ack waits,
     *   and throws `jobRecordsFull` only if the lease is lost meanwhile.
     * @throws {MessageInvalidError} when the result does not match the `resultSchema`.
     *
     * @example Publish a result atomically with the ack
     * ```ts ignore
     * for await (const delivery of client.queue("orders").consume()) {
     *   await delivery.ack({ publish: [{ queue: "invoices", body: invoiceFor(delivery.json()) }] });
     * }
     * ```
     */
    ack(options?: AckOptions): Promise<AckResult>;
    /**
     * Reports a failed attempt. The message is retried with a higher delivery count after the queue's
     * backoff, which grows with each failure. After `maxDeliveries` failed attempts, it is
     * dead-lettered.
     *
     * This never throws, so it is safe in a `catch` block. If the lease has expired or the cluster
     * does not respond, the message is redelivered anyway. An invalid delay falls back to the queue's
     * backoff.
     *
     * @param options The retry delay and the reason.
     * @returns The log position of the nack, or its `failure`.
     *
     * @example Usage
     * ```ts ignore
     * try {
     *   await send(delivery.json());
     *   await delivery.ack();
     * } catch (error) {
     *   await delivery.nack({ delayMs: 5_000 * Math.random(), reason: error });
     * }
     * ```
     */
    nack(options?: NackOptions): Promise<NackResult>;
    /**
     * Requeues the message without counting a failure, for example to yield to a shutdown. To pause
     * other messages too, use {@linkcode cooldown}. It is redelivered after the given delay. A
     * release does not count toward `maxDeliveries` or increase the backoff, but the delivery count
     * still increases and the TTL keeps running. In a queue with `order: "key"`, the other messages
     * with the same key also wait.
     *
     * It throws only for an invalid `checkpoint`. If the lease has expired, the attempt has already
     * failed: the delay is ignored, the message is retried as after any expired lease, and the result
     * has a `failure`. While any node is older than 0.3.0, a release counts as a failure.
     *
     * @param options The redelivery delay, the reason, and a checkpoint.
     * @returns The log position of the release, or its `failure`.
     *
     * @example Usage
     * ```ts ignore
     * if (job.shutdownSignal.aborted) return await job.release({ checkpoint: { page } });
     * ```
     */
    release(options?: ReleaseOptions): Promise<NackResult>;
    /**
     * Pauses the job's key, or the whole queue, for all workers, and releases the job without
     * counting a failure. Use it when an API responds with 429. It never shortens a longer cooldown.
     *
     * If the cooldown cannot be started, for example because the queue ignores keys, only this job is
     * delayed, and the client logs a warning.
     *
     * @param options How long, and what to pause.
     * @returns The end of the cooldown, and the result of the release.
     * @throws {TypeError} when an option is invalid.
     *
     * @example Usage
     * ```ts ignore
     * const response = await fetch(url, { method: "POST", body: job.body });
     * if (response.status === 429) return await job.cooldown({ forMs: 30_000 });
     * if (!response.ok) throw new Error(`The API returned ${response.status}`);
     * ```
     */
    cooldown(options: JobCooldownOptions): Promise<CooldownResult>;
    /**
     * Dead-letters the message immediately, without retries. Use it for permanent failures. In a
     * dead-letter queue, a rejected message is dropped.
     *
     * @param reason A string or an error that explains the rejection. Truncated to 1,024 bytes of
     *   UTF-8.
     * @returns The log position of the rejection.
     * @throws {LeaseExpiredError} when the lease has expired.
     * @throws {JobCanceledError} when the message was canceled.
     * @throws {RequestTimeoutError} when the request times out.
     */
    reject(reason?: unknown): Promise<AckResult>;
    /**
     * Renews the lease for its full duration. The client does this automatically for unsettled
     * messages; see `ConsumeOptions.extendForMs`.
     *
     * @returns The log position of the extension.
     * @throws {LeaseExpiredError} when the lease has expired. The message is redelivered.
     * @throws {JobCanceledError} when the message was canceled.
     * @throws {RequestTimeoutError} when the request times out.
     */
    extendLease(): Promise<AckResult>;
}

/**
 * A batch of deliveries that are settled together.
 *
 * @module
 */

/** Some messages of a batch could not be settled. */
declare class BatchSettleError extends FlowMQError {
    /** The messages that failed, each with the error that its own `ack()` would have thrown. */
    readonly failures: ReadonlyMap<Delivery, FlowMQError>;
    /**
     * Creates the error.
     *
     * @param failures The messages that failed, with their errors. Must not be empty.
     * @param count The size of the batch.
     */
    constructor(failures: ReadonlyMap<Delivery, FlowMQError>, count: number);
}
/**
 * A non-empty batch of messages from `Consumer.batches()`, in delivery order.
 *
 * Settling the batch skips messages that you have already settled individually, so you can reject
 * one bad message and ack the rest together.
 *
 * @example Usage
 * ```ts ignore
 * for await (const batch of client.queue("orders").consume({ prefetch: 1_000 }).batches(100)) {
 *   await store(batch.deliveries.map((delivery) => delivery.json()));
 *   await batch.ack();
 * }
 * ```
 */
declare class ConsumerBatch<Value = unknown> implements Iterable<Delivery<Value>> {
    #private;
    /** The messages. */
    readonly deliveries: readonly Delivery<Value>[];
    /**
     * Use `Consumer.batches()` to get batches.
     *
     * @ignore
     */
    constructor(deliveries: readonly Delivery<Value>[]);
    /** The number of messages. */
    get length(): number;
    /** Iterates over the messages. */
    [Symbol.iterator](): Iterator<Delivery<Value>>;
    /**
     * Acks the messages. Once this resolves, they are never redelivered.
     *
     * @returns Resolves when all acks are committed.
     * @throws {BatchSettleError} when some messages could not be acked. The error lists them; the
     *   others are acked.
     */
    ack(): Promise<void>;
    /**
     * Nacks the messages; see `Delivery.nack()`. Never throws: if a lease is lost or the cluster does
     * not respond, the message is redelivered anyway, and {@linkcode notReturned} lists it.
     *
     * @param options The retry delay and the reason.
     * @returns Resolves when each nack is committed or has failed.
     */
    nack(options?: NackOptions): Promise<void>;
    /**
     * Requeues the messages without counting a failure; see `Delivery.release()`. Never throws:
     * {@linkcode notReturned} lists the messages that could not be released.
     *
     * @param options The redelivery delay and the reason.
     * @returns Resolves when each release is committed or has failed.
     */
    release(options?: ReleaseOptions): Promise<void>;
    /** The messages for which {@linkcode nack} or {@linkcode release} failed, each with its error. */
    get notReturned(): ReadonlyMap<Delivery<Value>, FlowMQError>;
    /**
     * Rejects the messages, which dead-letters them; see `Delivery.reject()`.
     *
     * @param reason A string or an error that explains the rejection.
     * @returns Resolves when all rejections are committed.
     * @throws {BatchSettleError} when some messages could not be rejected. The others are rejected.
     */
    reject(reason?: unknown): Promise<void>;
}

/**
 * A queue consumer, which merges the messages of all partitions into one iterator.
 *
 * @module
 */

/**
 * Consumes messages from a queue, as an async iterator. Several loops can share a consumer, and
 * each message goes to one of them.
 *
 * Leaving a loop closes the consumer. An iterator cannot distinguish an error from a `break`, so
 * the current message counts as a failed attempt unless it is settled. It is retried with the
 * queue's backoff and dead-lettered after `maxDeliveries` attempts, but never on its first
 * delivery. All other leased messages are released immediately. After {@linkcode stop} or
 * {@linkcode close}, no message counts as failed.
 *
 * If the queue is deleted and re-created within two seconds, the consumer continues with the new
 * queue.
 *
 * @example Usage
 * ```ts ignore
 * for await (const delivery of client.queue("orders").consume()) {
 *   console.log(delivery.text());
 *   await delivery.ack();
 * }
 * ```
 */
declare class Consumer<Value = unknown> implements AsyncIterableIterator<Delivery<Value>, undefined>, AsyncDisposable {
    #private;
    /** The queue name. */
    readonly queue: string;
    /**
     * Use `Queue.consume()` to create a consumer.
     *
     * @ignore
     */
    constructor(core: Internal, queue: string, options: ConsumeOptions, schema?: Internal, resultSchema?: Internal);
    /**
     * Waits for the next message.
     *
     * @returns The message, or `done` after `close()` or when a draining consumer has received all
     *   messages.
     * @throws {QueueNotFoundError} when the queue does not exist, or was deleted and not re-created
     *   in time.
     * @throws {FlowMQError} when a requested partition does not exist, all partitions are
     *   quarantined, or a drain ends at a corrupt message or a quarantined partition.
     * @throws The signal's reason when the signal is aborted.
     */
    next(): Promise<IteratorResult<Delivery<Value>, undefined>>;
    /**
     * Consumes messages in batches, which costs much less per message. A batch contains the messages
     * that have already arrived, and the iterator waits only if there are none. Leaving the loop
     * closes the consumer, and each unsettled message of the batch counts as a failed attempt. A
     * message on its last attempt is delivered alone, so that a poison message does not get others
     * dead-lettered.
     *
     * @param countMax The maximum batch size. A batch never exceeds the prefetch.
     * @returns Non-empty batches, until the consumer ends as described for {@linkcode next}.
     * @throws {RangeError} when `countMax` is not a positive integer.
     *
     * @example Usage
     * ```ts ignore
     * const consumer = client.queue("orders").consume({ prefetch: 1_000 });
     * for await (const batch of consumer.batches(100)) {
     *   await store(batch.deliveries.map((delivery) => delivery.json()));
     *   await batch.ack();
     * }
     * ```
     */
    batches(countMax: number): AsyncGenerator<ConsumerBatch<Value>, undefined, undefined>;
    /** Closes the consumer, like leaving a loop; see {@linkcode Consumer}. */
    return(): Promise<IteratorResult<Delivery<Value>, undefined>>;
    /** Returns an iterator for one loop. Each loop tracks its own current message. */
    [Symbol.asyncIterator](): AsyncIterableIterator<Delivery<Value>, undefined>;
    /**
     * Stops the consumer gracefully: loops end at their next iteration. The application keeps the
     * messages that it has taken until it settles them. The consumer then closes and releases its
     * prefetched messages.
     *
     * @example Finish the current message on SIGTERM
     * ```ts ignore
     * const consumer = client.queue("orders").consume();
     * Deno.addSignalListener("SIGTERM", () => consumer.stop());
     * for await (const delivery of consumer) {
     *   await handle(delivery);
     *   await delivery.ack();
     * }
     * await client.close();
     * ```
     */
    stop(): void;
    /**
     * Changes the prefetch. The consumer keeps the messages that it has, and gets no more until it is
     * below the new limit. 0 pauses it, which requires FlowMQ 0.4.0 on all nodes.
     *
     * @param prefetch The maximum number of unsettled messages, across all partitions.
     * @throws {RangeError} when `prefetch` is not an integer from 0 to 65,536.
     */
    setPrefetch(prefetch: number): void;
    /**
     * Closes the consumer. It waits for pending acks, nacks and rejects, and releases all other
     * leased messages immediately.
     *
     * @returns Resolves when the cluster has confirmed, or after the client's `requestTimeoutMs`. In
     *   that case the client finishes closing when the cluster is reachable again.
     */
    close(): Promise<void>;
    /** Closes the consumer at the end of an `await using` block, like leaving a loop. */
    [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Lists messages in transit to a queue, and why they have not arrived.
 *
 * @module
 */

/**
 * A message in transit to a queue: a dead letter, a message published with an ack, or a replayed
 * message.
 */
interface IncomingMessage {
    /** Why and where the message was dead-lettered, if it was. */
    readonly death: DeathNote | undefined;
    /** The message key. */
    readonly key: string | undefined;
    /** The original headers. */
    readonly headers: MessageHeaders;
    /** The body. */
    readonly body: Uint8Array;
}
/** The messages in transit to a queue. */
interface IncomingReport {
    /** The total number of messages in transit, unless `isIncomplete` is set. */
    readonly count: number;
    /**
     * Set if a shard did not respond within 2 seconds. Its messages are then missing from `count` and
     * `messages`, and `obstacle` names it.
     */
    readonly isIncomplete?: true;
    /** A human-readable reason why some of them are blocked, or `undefined` if none is. */
    readonly obstacle: string | undefined;
    /** Up to `limit` of the messages. */
    readonly messages: readonly IncomingMessage[];
}
/** Options for `Queue.incoming()`. */
interface IncomingOptions extends WaitOptions {
    /** The maximum number of messages to return. With 0, they are only counted. @default {100} */
    readonly limit?: number | undefined;
    /**
     * Only dead letters from this source queue. Requires nodes at 0.3.0 or later. @default {all
     * messages}
     */
    readonly diedIn?: string | undefined;
}

/**
 * Reads the messages of a queue without consuming them.
 *
 * @module
 */

/** Filters for `Queue.peek()`. By default, all messages in the queue are returned. */
interface PeekOptions extends WaitOptions {
    /** Only messages in this state. */
    readonly state?: LiveState | undefined;
    /** Only messages with this key. */
    readonly key?: string | undefined;
    /** Only messages in this partition. */
    readonly partition?: number | undefined;
    /** The offset to start at in each partition. @default {0} */
    readonly offset?: number | undefined;
    /** Only messages published at or after this time. A number is milliseconds since the epoch. */
    readonly from?: Date | number | undefined;
    /** Only messages published before this time. A number is milliseconds since the epoch. */
    readonly to?: Date | number | undefined;
    /** The number of messages to fetch per request, up to 1,000. @default {100} */
    readonly pageSize?: number | undefined;
}
/** A message and its state at the time of the peek. */
declare class PeekedMessage extends ReceivedMessage {
    /** The queue name. */
    readonly queue: string;
    /** The partition, from 0. */
    readonly partition: number;
    /** The offset in the partition. */
    readonly offset: number;
    /** The message state. It can be `acked` only for a message that was looked up by id. */
    readonly state: SeenState;
    /** The number of deliveries so far, including the current one. */
    readonly deliveryCount: number;
    /** The Raft term of the log entry that holds the message. */
    readonly term: number;
    /** The index of the log entry that holds the message. */
    readonly index: number;
    /** The publish time on the leader's clock, in milliseconds since the epoch. */
    readonly publishedAtMs: number;
    /** The lease holder and expiry, if the message is leased. */
    readonly lease: LeaseReport | undefined;
    /**
     * When the current delivery began, if the message is leased. Nodes before 0.6.0 do not report it.
     */
    readonly startedAtMs: number | undefined;
    /** The last value of `job.progress()`, if any. Nodes before 0.6.0 do not report it. */
    readonly progress: unknown;
    /** When a delayed message becomes ready, in milliseconds since the epoch. */
    readonly dueAtMs: number | undefined;
    /** When its TTL expires, in milliseconds since the epoch. Nodes before 0.4.0 do not report it. */
    readonly expiresAtMs: number | undefined;
    /**
     * For a message with a deduplication key (`unique`): whether the key is still in effect, and for
     * how long. Nodes before 0.3.0 do not report it.
     */
    readonly uniqueTime: PeekedRecord["uniqueTime"];
    /** Why a ready message is held back by key order or a rate limit, if it is. */
    readonly block: KeyBlockReport | undefined;
    /**
     * `Queue.peek()` creates peeked messages.
     *
     * @ignore
     */
    constructor(queue: string, partition: number, peeked: PeekedRecord);
}

/**
 * Single messages, by their ids: inspection, history, removal and promotion.
 *
 * @module
 */

/** The state of one message. */
interface MessageReport extends MessagePlace {
    /** The message id, such as `orders/0/17`. */
    readonly id: string;
    /**
     * `acked`: acked, and still in the queue's history. `gone`: acked or otherwise removed, and not
     * retained. `unpublished`: the message does not exist yet. Any other state means that it is in
     * the queue.
     */
    readonly state: FoundMessage["state"];
    /** The offset of the next message published to the partition. */
    readonly nextOffset: number;
    /** The current time on the shard's leader. */
    readonly nowMs: number;
    /** The message; `undefined` if it is gone or unpublished. */
    readonly message: PeekedMessage | undefined;
    /** For a dead letter still in transit: its destination, and why it is blocked. */
    readonly departure?: Departure;
}
/** The history of one message. */
interface MessageHistoryReport extends MessagePlace {
    /** The message id, such as `orders/0/17`. */
    readonly id: string;
    /**
     * `acked`: acked, and available for replay. `gone`: acked or otherwise removed, and not available
     * for replay. `unpublished`: the message does not exist yet. Any other state means that it is in
     * the queue.
     */
    readonly state: FoundMessage["state"];
    /** The queue's history retention; 0 if history is disabled. */
    readonly historyMs: number;
    /** The start of the retained history, in milliseconds since the epoch. */
    readonly sinceMs: number;
    /** The current time on the shard's leader. */
    readonly nowMs: number;
    /** The message's history events since `sinceMs`, oldest first. */
    readonly happenings: readonly MessageHappening[];
}
/**
 * The result of removing a message. In each case it is no longer delivered.
 *
 * - `removed`: this call removed it.
 * - `gone`: it had already been acked or otherwise removed.
 * - `unknown`: it is gone, but a response was lost, so this call may or may not have removed it.
 */
type Removal = "removed" | "gone" | "unknown";
/**
 * The result of promoting a message. In each case it is not delayed any more.
 *
 * - `promoted`: it was delayed or in a retry backoff, and is now ready.
 * - `ready`, `leased`, `gone`: it was in this state already, and nothing changed.
 * - `unknown`: a response was lost, so this call may or may not have promoted it.
 */
type Promotion = "promoted" | "ready" | "leased" | "gone" | "unknown";

/**
 * The result of a redrive, summed over the partitions and dead-letter queues that it covers.
 *
 * @module
 */

/** A dead letter that could not be moved. */
interface LeftDeadLetter {
    /**
     * The id in the dead-letter queue, such as `mail.dead/0/17`. If it was not found, the id that you
     * passed.
     */
    readonly id: string;
    /** Why it was not moved. */
    readonly error: Error;
}
/** The result of `Queue.redriveDeadLetters()`. */
interface RedriveReport {
    /** The number of messages moved. They may still be in transit. */
    readonly moved: number;
    /** The dead letters that were not moved: up to 10,000, with up to 256 distinct errors. */
    readonly left: readonly LeftDeadLetter[];
    /** The number of unmoved dead letters that `left` omits. Absent if the list is complete. */
    readonly unlisted?: number;
}

/**
 * Lists, scans and removes the dead letters of a queue. For redrive, see `redrive.ts`.
 *
 * @module
 */

/**
 * A message in a dead-letter queue. `death` is `undefined` if it was published there directly
 * instead of being dead-lettered.
 */
interface DeadLetter extends IncomingMessage {
    /**
     * The id in the dead-letter queue, such as `mail.dead/0/17`. Accepted by `Client.message()` and
     * by a redrive's `ids`.
     */
    readonly id: string;
    /** Its offset in the dead-letter queue. */
    readonly offset: number;
    /** The body parsed as JSON, or else as a string, or else as bytes. No schema is applied. */
    readonly value: unknown;
    /** The body as a string. Throws a `TypeError` if it is not UTF-8. */
    text(): string;
}
/** Options for `Queue.deadLetters()`. */
interface DeadLettersOptions {
    /** The maximum number of dead letters to return, oldest first. @default {100} */
    readonly limit?: number | undefined;
}

/**
 * Moves queues to other shards.
 *
 * @module
 */

/** Options for `Queue.move()`. */
interface MoveOptions extends WaitOptions {
    /**
     * The target shards. Partitions are assigned to them round-robin, in order.
     *
     * @default {the shards with the fewest partitions}
     */
    readonly shards?: readonly number[] | undefined;
}
/** A partition that has moved. */
interface MovedPartition {
    /** The queue name. */
    readonly queue: string;
    /** The partition number, from 0. */
    readonly partition: number;
    /** The previous shard. */
    readonly from: number;
    /** The new shard. */
    readonly to: number;
}

/**
 * A named, idempotent producer. Its sequence numbers continue across process restarts, so each
 * message is stored exactly once.
 *
 * The sequence must have no gaps, so a single message never fails on its own: either it is stored,
 * or the producer ends and all unconfirmed messages fail. Opening a name again fences off the
 * previous producer.
 *
 * @module
 */

/** Options for `Queue.producer()`. */
interface ProducerOptions {
    /** The partition that all its messages go to. @default {0} */
    readonly partition?: number | undefined;
    /** Creates the queue with the default settings if it does not exist. @default {true} */
    readonly create?: boolean | undefined;
    /** Stops waiting for the producer to open. */
    readonly signal?: AbortSignal | undefined;
    /**
     * The timeout for opening. Once open, the producer ends if messages are pending and none is
     * confirmed for this long.
     * @default {the client's requestTimeoutMs}
     */
    readonly timeoutMs?: number | undefined;
}
/** Message properties and the sequence number, for a named producer. */
interface NumberedProperties extends MessageProperties {
    /**
     * The sequence number: either the next one, or one that was already used. @default {the next one}
     */
    readonly sequence?: number | undefined;
}
/** A named producer, whose messages are stored exactly once. Open one with `Queue.producer()`. */
declare class NamedProducer<Body = string | Uint8Array> implements AsyncDisposable {
    #private;
    /** The producer's name. */
    readonly name: string;
    /**
     * Use `Queue.producer()` to open a producer.
     *
     * @ignore
     */
    constructor(name: string, core: Internal, partition: Internal, timeoutMs: number, schema?: Internal, messageBytesMax?: number, isTopic?: boolean);
    /**
     * The sequence number of the next message, which equals the number of messages stored or pending.
     */
    get nextSequence(): number;
    /**
     * Publishes the next message. Repeating a sequence number that was already used, by this producer
     * or an earlier one of this name, publishes nothing.
     *
     * @param body As for `Queue.publish()`.
     * @param properties Message properties and the sequence number.
     * @returns The receipt. For a repeated number, `undefined` once the original message is stored.
     * @throws {RangeError} when `sequence` would leave a gap.
     * @throws {FlowMQError} when the producer has ended. `maybeApplied` is true if the message may
     *   have been stored.
     */
    publish(body: Body, properties?: NumberedProperties): Promise<Receipt | undefined>;
    /**
     * Waits until all published messages are confirmed, then closes the producer. The cluster keeps
     * the sequence number for one week, for the next producer with this name.
     */
    close(): Promise<void>;
    /** Closes the producer at the end of an `await using` block. */
    [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Lists the jobs of a queue by state, merging the pages of its partitions.
 *
 * @module
 */

/** Selects the jobs for `Queue.jobs()` and `Queue.jobPage()`. */
interface ListJobsOptions extends WaitOptions {
    /** The state of the jobs. */
    readonly state: JobListState;
    /** By the time at which jobs finished, or else were published. @default {"newest"} */
    readonly order?: "newest" | "oldest" | undefined;
    /** Only jobs with this message key. */
    readonly key?: string | undefined;
    /** Only jobs with this custom id. */
    readonly jobId?: string | number | undefined;
    /** Only the members and the completion job of this job batch. */
    readonly batchId?: string | undefined;
    /** Only jobs that finished, or else were published, at or after this time. */
    readonly from?: Date | number | undefined;
    /** Only jobs that finished, or else were published, before this time. */
    readonly to?: Date | number | undefined;
    /** The number of jobs in a page, up to 1,000. @default {100} */
    readonly pageSize?: number | undefined;
    /** The `cursor` of the previous page. The other options must stay the same. */
    readonly cursor?: string | undefined;
}
/** A page of a job listing. */
interface JobPage {
    /** The jobs. */
    readonly jobs: readonly ListedJob[];
    /** Continues the listing; absent at its end. */
    readonly cursor?: string;
    /** Whether a filter stopped at its scan limit. Later pages may have more matches. */
    readonly isPartial: boolean;
    /** Why the queue has no jobs of this state to list, and what to do about it. */
    readonly notice?: string;
}

/**
 * Empties a queue.
 *
 * @module
 */

/** Options for `Queue.purge()`. */
interface PurgeOptions extends WaitOptions {
    /** Also removes leased messages. @default {false} */
    readonly leased?: boolean | undefined;
}

/**
 * Reports on a queue's partitions: counts, activity and disk usage.
 *
 * @module
 */

/** The location and message counts of a partition. */
interface PartitionReport extends PartitionCounts {
    /** The partition number, from 0. */
    readonly partition: number;
    /** The shard that stores the partition. */
    readonly shard: number;
}
/** A partition's disk usage on its shard's leader. */
interface PartitionStorageReport extends PartitionStorage {
    /** The partition number, from 0. */
    readonly partition: number;
    /** The shard that stores the partition. */
    readonly shard: number;
    /** The shard's leader, whose disk was measured. */
    readonly node: number;
}
/** The result of `Queue.info()`. The counts are sums over all partitions. */
interface QueueReport {
    /** The queue name. */
    readonly name: string;
    /** The queue id. */
    readonly id: number;
    /** The queue settings. */
    readonly settings: QueueSettings;
    /** Whether deliveries are paused. */
    readonly paused: boolean;
    /**
     * The previous partition count, while the queue is adding partitions. Messages with a key may be
     * held back during that time.
     */
    readonly growingFrom?: number;
    /** Set while the queue is being restored from a backup. It cannot be used until then. */
    readonly restoring?: true;
    /** Total messages published. */
    readonly published: number;
    /** Messages that were acked. */
    readonly acked: number;
    /** Messages that were purged. */
    readonly purged: number;
    /** Messages that are available for delivery. */
    readonly ready: number;
    /** Messages that are leased (in flight). */
    readonly leased: number;
    /** Messages that are not due yet: published with a delay, or in a retry backoff. */
    readonly delayed: number;
    /**
     * The delayed messages that wait for another attempt. This and the next three counts are absent
     * while a leader runs a version before 0.7.0.
     */
    readonly retrying?: number;
    /** Nacks, rejections and lost leases. The count restarts at a failover. */
    readonly failedAttempts?: number;
    /** The records of completed jobs; absent if the queue keeps no job records. */
    readonly completedRecords?: number;
    /** The records of canceled jobs; absent if the queue keeps no job records. */
    readonly canceledRecords?: number;
    /** Messages that were moved to the dead-letter queue. */
    readonly dead: number;
    /** Messages that expired and were not moved to the dead-letter queue. */
    readonly expired: number;
    /**
     * Messages that were discarded because the queue was full, or rejected in a dead-letter queue.
     */
    readonly dropped: number;
    /** Messages that were deduplicated by their `unique` key and not stored. */
    readonly repeated: number;
    /** Deliveries after the first one of each message. */
    readonly redelivered: number;
    /** Total bytes published. */
    readonly bytesPublished: number;
    /**
     * Bytes of the messages that are ready, leased or delayed; only for queues that have `maxBytes`.
     */
    readonly bytesHeld?: number;
    /** Attached consumers. A consumer counts once for each partition that it consumes. */
    readonly consumers: number;
    /**
     * The publish time of the oldest ready, leased or delayed message. Only present in live reports,
     * such as the dashboard's.
     */
    readonly oldestAtMs?: number;
    /**
     * Messages in transit that wait because the queue is full or slow. Absent if there are none.
     * `Queue.incoming()` lists them.
     */
    readonly waitingInTransit?: number;
    /** The partitions, sorted by number. */
    readonly partitions: readonly PartitionReport[];
}
/** The current activity of a partition. */
interface PartitionActivity extends PartitionInspection {
    /** The partition number, from 0. */
    readonly partition: number;
    /** The shard that stores the partition. */
    readonly shard: number;
    /** The current time on the shard's leader. */
    readonly nowMs: number;
}
/** The cooldowns of a queue. */
interface CooldownList {
    /**
     * That of the whole queue, and then those of keys, longest first: up to 100, of up to 256
     * characters.
     */
    readonly cooldowns: readonly Cooldown[];
    /** The number of further keys with a cooldown, or of all if the user may not read messages. */
    readonly unlisted: number;
}

/**
 * Settles sessionless leases by lease id.
 *
 * Settles with the same partition and options in one event loop turn are merged into one command,
 * across all callers. Commands are safe to retry: a settled message stays settled.
 *
 * @module
 */

/** An operation on a message that `Queue.receive()` has leased. */
interface LeaseSettle {
    /** See `LeasedMessage.leaseId`. */
    readonly leaseId: string;
    /**
     * - `ack`: the message is done, and is removed;
     * - `nack`: the attempt failed, and the message is retried after a backoff;
     * - `reject`: the message is dead-lettered immediately;
     * - `extend`: the lease is renewed;
     * - `release`: the message is redelivered after `delayMs`, without counting a failure.
     */
    readonly operation: "ack" | "nack" | "reject" | "extend" | "release";
    /**
     * For a nack or a release: the delay before redelivery. @default {the queue's backoff for a nack,
     * 0 for a release}
     */
    readonly delayMs?: number | undefined;
    /**
     * For a nack, a reject or a release: a string or an error that explains it. Truncated to 1,024
     * bytes of UTF-8.
     */
    readonly reason?: unknown;
    /**
     * For an extension: the new lease duration from now, up to one day. @default {the previous
     * duration, or the queue's leaseMs for an expired shared lease}
     */
    readonly leaseMs?: number | undefined;
    /**
     * For an ack: the job's result, if the queue has a `resultTtlMs`; ignored otherwise. Strings and
     * bytes are stored unchanged, anything else as JSON.
     */
    readonly answer?: unknown;
    /**
     * For an ack: messages to publish atomically with it, up to 1,024 messages and 8 MiB. They are
     * published only if the status is `ok`.
     */
    readonly publish?: readonly MessageToQueue<MessageBody>[] | undefined;
}
/** The result of one `LeaseSettle`. */
interface SettleResult extends AckResult {
    /** The lease id from the request. */
    readonly leaseId: string;
    /**
     * `leaseLost`: the lease had expired, and the message is being redelivered or is leased to
     * another receiver; or the operation was to extend or requeue a message that is gone. A shared
     * lease is lost only while the message has a non-shared lease, or other messages with its key are
     * leased. `canceled`: the message was canceled with `Client.cancelJob()`. `gone`, only for an ack
     * with `publish`: the message had already been acked, dead-lettered or removed. An earlier try of
     * this ack may have done that, and published the messages.
     */
    readonly status: "ok" | "leaseLost" | "canceled" | "gone";
}
/**
 * A message from `Queue.receive()`. It is not redelivered until its lease ends. Any client that has
 * its `leaseId` and permission to consume from the queue can settle it with `Queue.settle()`.
 */
declare class LeasedMessage<Value = unknown> extends ReceivedMessage<Value> {
    /** The queue name. */
    readonly queue: string;
    /** The partition, from 0. */
    readonly partition: number;
    /** The offset in the partition. */
    readonly offset: number;
    /** Identifies this delivery to `Queue.settle()`, like a receipt handle in SQS. */
    readonly leaseId: string;
    /** The delivery attempt, starting at 1. */
    readonly deliveryCount: number;
    /**
     * Whether the message is dead-lettered if this attempt fails. Releases do not count as attempts.
     * Always `false` if the queue has no `maxDeliveries`, or the node is older than 0.4.0.
     */
    readonly isLastAttempt: boolean;
    /**
     * The number of failed attempts before this one. Unlike `deliveryCount`, it excludes releases.
     */
    readonly failures: number;
    /**
     * When the lease expires unless extended, on the leader's clock, in milliseconds since the epoch.
     */
    readonly leaseEndsAtMs: number;
    /** The Raft term of the log entry that holds the message. */
    readonly term: number;
    /** The index of the log entry that holds the message. */
    readonly index: number;
    /** The publish time on the leader's clock, in milliseconds since the epoch. */
    readonly publishedAtMs: number;
    /**
     * `Queue.receive()` creates leased messages.
     *
     * @ignore
     */
    constructor(partitionId: number, place: Internal, memory: Internal, start: number, end: number);
}

/**
 * Receives messages with sessionless leases.
 *
 * A receive request goes to one partition and returns immediately. To find a partition that has
 * messages, or to wait for some, the receiver long-polls. The poll leases nothing, because leasing
 * in several shards at once could return more messages than the caller wants.
 *
 * If a receive response is lost in a disconnect or failover, the messages are redelivered when
 * their leases expire. If the caller has only stopped waiting, the client releases them.
 *
 * @module
 */

/** Options for `Queue.receive()`. */
interface ReceiveOptions extends WaitOptions {
    /** The maximum number of messages to receive, up to 1,000. @default {1} */
    readonly max?: number | undefined;
    /**
     * How long to wait if no message is available (long polling). @default {the queue's
     * receiveWaitMs}
     */
    readonly waitMs?: number | undefined;
    /** The lease duration (visibility timeout), up to one day. @default {the queue's leaseMs} */
    readonly leaseMs?: number | undefined;
    /**
     * Shares the lease among all receivers that get the message with this option. An older lease id
     * then works as well as the newest, even after the lease has expired and the message is not
     * leased. @default {false}
     */
    readonly shared?: boolean | undefined;
    /**
     * For a queue ordered by key: allows several messages with the same key in one response, in
     * order. Otherwise a key's next message is delivered only after the previous one is
     * settled. @default {false}
     */
    readonly keyRuns?: boolean | undefined;
    /** The request timeout, in addition to `waitMs`. @default {the client's requestTimeoutMs} */
    readonly timeoutMs?: number | undefined;
}

/**
 * Publishes requests, and matches replies to them.
 *
 * A request is a message with two headers: the client's reply queue and an unguessable correlation
 * id. A worker can therefore reply only to requests that it has received. Late and duplicate
 * replies are dropped.
 *
 * Clients before 0.4.0 copy both headers when a handler republishes the headers of its job, so the
 * copy can cause a reply too. A reply that names the message it answers is therefore accepted only
 * if that id matches the request's receipt.
 *
 * @module
 */

/** Options for `request()`. */
interface RequestOptions extends Pick<MessageProperties, "key" | "headers" | "priority">, Omit<PublishOptions, "failWhenFull"> {
    /**
     * How long to wait for the reply. After this time, the request is no longer delivered to workers.
     * @default {the client's requestTimeoutMs}
     */
    readonly timeoutMs?: number | undefined;
}

/**
 * Starts, awaits, lists and cancels redrives. The cluster runs them: see
 * `server/queue/machine/redrive_commands.ts`.
 *
 * @module
 */

/** Options for `Queue.redriveDeadLetters()`. `timeoutMs` limits the time without progress. */
interface RedriveOptions extends WaitOptions {
    /**
     * The maximum number of dead letters to move: the highest priority first, then the
     * oldest. @default {all that exist at the start}
     */
    readonly limit?: number | undefined;
    /** The queue to move the dead letters to. @default {the original queue of each} */
    readonly to?: string | undefined;
    /**
     * Only these dead letters, by their ids in the original queue or in the dead-letter
     * queue. A custom id selects the job that `Client.job()` reports. @default {all}
     */
    readonly ids?: readonly string[] | undefined;
    /** Only messages that were dead-lettered for this reason. @default {all} */
    readonly reason?: DeathReason | undefined;
}
/** Options for `Queue.startRedrive()`, which accepts up to 1,000 `ids`. */
interface StartRedriveOptions extends RedriveOptions {
    /** A rate limit in messages per second: a whole number. @default {none} */
    readonly ratePerSecond?: number | undefined;
    /**
     * Makes the call idempotent: while a redrive with this id is listed, it is returned and no other
     * starts.
     * @default {random}
     */
    readonly redriveId?: string | undefined;
}

/**
 * Republishes acked messages from a queue's history.
 *
 * @module
 */

/** Options for `Queue.replay()`. */
interface ReplayOptions extends WaitOptions {
    /**
     * Replays messages that were acked at or after this time. A number is milliseconds since the
     * epoch.
     */
    readonly since: Date | number;
}
/** The result of `Queue.replay()`. */
interface ReplayReport {
    /** The number of messages replayed. */
    readonly count: number;
    /**
     * The start of the retained history, in milliseconds since the epoch. If it is later than
     * `since`, messages acked before it were not replayed.
     */
    readonly sinceMs: number;
}

/**
 * Schedule options and their validation.
 *
 * Version 0.2.0 ignored some options, such as `tz`. They now take effect or are rejected. A
 * schedule that 0.2.0 created without them is still accepted, so that the same program keeps
 * starting after an upgrade.
 *
 * @module
 */

/** When a schedule publishes, and what. Requires exactly one of `cron` and `everyMs`. */
interface ScheduleOptions<Body = string | Uint8Array> extends WaitOptions {
    /**
     * The schedule's id within its queue. With an id, adding the same schedule again does not create
     * a duplicate.
     * @default {eight random letters and digits}
     */
    readonly id?: string | undefined;
    /**
     * A cron expression: minute, hour, day of month, month, day of week. With six fields, the first
     * is seconds. Also accepts `@hourly`, `@daily`, `@weekly`, `@monthly`, `@yearly`, and Quartz, AWS
     * and systemd expressions.
     */
    readonly cron?: string | undefined;
    /** The time zone of `cron`, such as `Europe/Berlin`. @default {"UTC"} */
    readonly timeZone?: string | undefined;
    /**
     * An alias for `timeZone`.
     *
     * @deprecated Use `timeZone`.
     */
    readonly tz?: string | undefined;
    /**
     * The interval in milliseconds, at least 1,000. The first message is published after one
     * interval.
     */
    readonly everyMs?: number | undefined;
    /**
     * The body of each message. Body, key and headers together are limited to 65,535 bytes. @default
     * {""}
     */
    readonly body?: Body | undefined;
    /**
     * The key of each message. On a queue with several partitions, this requires FlowMQ 0.4.0 on all
     * nodes.
     */
    readonly key?: string | undefined;
    /** The routing key of each message, for a schedule of `topic:NAME`. */
    readonly routingKey?: string | undefined;
    /**
     * The custom job id of every message. It names the unfinished ones, or else the last to finish.
     */
    readonly jobId?: string | number | undefined;
    /** The headers of each message. The schedule adds two: its id and the due time. */
    readonly headers?: MessageHeaders | undefined;
    /** The TTL of each message, up to ten years. */
    readonly ttlMs?: number | undefined;
    /** The priority, from 0 to 15. Higher priorities are delivered first. @default {0} */
    readonly priority?: number | undefined;
    /** Delays each message by this long after its due time, up to ten years. */
    readonly delayMs?: number | undefined;
    /**
     * A deduplication key of up to 1,024 bytes of UTF-8. A run is skipped while a message with the
     * same key is waiting or leased in the queue's first partition, so unconsumed messages do not
     * pile up.
     */
    readonly unique?: string | undefined;
    /** With `unique`: `"delivery"` skips a run only until the earlier message is delivered. */
    readonly uniqueUntil?: "delivery" | undefined;
}

/**
 * The recurring schedules of a queue.
 *
 * @module
 */

/** The result of `Schedules.add()` or `Schedules.ensure()`. */
interface AddedSchedule {
    /** The schedule. */
    readonly schedule: ScheduleInfo;
    /** Whether this call created the schedule. */
    readonly created: boolean;
    /** The id of an identical schedule, if one exists. Both then publish their message. */
    readonly sameAs?: string;
}
/** Options for `Schedules.ensure()`. */
interface EnsureScheduleOptions<Body = string | Uint8Array> extends Omit<ScheduleOptions<Body>, "id"> {
    /** Creates the queue with the default settings if it does not exist. @default {true} */
    readonly create?: boolean | undefined;
}
/** The schedules of one queue; see `Queue.schedules`. */
declare class Schedules<Body = string | Uint8Array> {
    #private;
    /**
     * Use `Queue.schedules` to get an instance.
     *
     * @ignore
     */
    constructor(core: Internal, queue: string, schema?: Internal);
    /**
     * Adds a schedule, which publishes its message once at each due time. Adding the same schedule
     * again does nothing. The queue must exist. To declare schedules at startup, prefer
     * {@linkcode ensure}.
     *
     * Each message has two headers: `flowmq-schedule` is the schedule id, and
     * `flowmq-schedule-due-at` is the due time.
     *
     * @param options When to publish, and what.
     * @returns The schedule.
     * @throws {TypeError} when not exactly one of `cron` and `everyMs` is given, or when `at` or
     *   `uniqueForMs` is given, which schedules do not support.
     * @throws {RangeError} when a value is out of range, or when there is a key, the queue has
     *   several partitions and a node is older than 0.4.0.
     * @throws {QueueNotFoundError} when the queue does not exist.
     * @throws {FlowMQError} with code `scheduleExists` when a different schedule has this id,
     *   `invalidArgument` when an option is invalid.
     *
     * @example Usage
     * ```ts ignore
     * await client.queue("reports").schedules.add({ id: "daily", cron: "0 6 * * *", body: "sales" });
     * ```
     */
    add(options: ScheduleOptions<Body>): Promise<AddedSchedule>;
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
     * @throws {FlowMQError} with code `unknownRequest` while a node is older than 0.3.0,
     *   `invalidArgument` when an option is invalid.
     *
     * @example Usage
     * ```ts ignore
     * await client.queue("reports").schedules.ensure("daily", { cron: "0 6 * * *", body: "sales" });
     * ```
     */
    ensure(id: string, schedule: EnsureScheduleOptions<Body>): Promise<AddedSchedule>;
    /**
     * Lists the schedules of the queue.
     *
     * @param options Timeout and abort signal.
     * @returns All schedules, in the order in which they were added.
     * @throws {QueueNotFoundError} when the queue does not exist.
     */
    list(options?: WaitOptions): Promise<readonly ScheduleInfo[]>;
    /**
     * Removes a schedule. Messages that it has already published remain.
     *
     * @param id The schedule's id.
     * @param options Timeout and abort signal.
     * @throws {FlowMQError} with code `scheduleNotFound` when the schedule does not exist.
     */
    remove(id: string, options?: WaitOptions): Promise<void>;
    /**
     * Pauses a schedule. Runs that fall due while it is paused are skipped.
     *
     * @param id The schedule's id.
     * @param options Timeout and abort signal.
     * @returns The schedule.
     * @throws {FlowMQError} with code `scheduleNotFound` when the schedule does not exist.
     */
    pause(id: string, options?: WaitOptions): Promise<ScheduleInfo>;
    /**
     * Resumes a paused schedule at its next due time. An `everyMs` interval restarts from now.
     *
     * @param id The schedule's id.
     * @param options Timeout and abort signal.
     * @returns The schedule.
     * @throws {FlowMQError} with code `scheduleNotFound` when the schedule does not exist.
     */
    resume(id: string, options?: WaitOptions): Promise<ScheduleInfo>;
}

/**
 * Worker options, their validation, and the worker's report.
 *
 * @module
 */

/**
 * Runs one job.
 *
 * @param job The message.
 * @param signal Aborted when the lease is lost, the job times out, or the grace period of a
 *   shutdown ends. After that, returning does not ack the message.
 * @returns The reply if the message is a request; ignored otherwise.
 */
type JobHandler<Value = unknown> = (job: Delivery<Value>, signal: AbortSignal) => unknown;
/** Options for `work()`. */
interface WorkOptions<Value = unknown> {
    /**
     * The number of jobs that run concurrently. The worker leases no more messages than this,
     * whatever the number of partitions.
     * @default {1}
     */
    readonly concurrency?: number | undefined;
    /**
     * Shuts the worker down gracefully: it starts no more jobs, and running jobs have `graceMs` to
     * finish.
     */
    readonly signal?: AbortSignal | undefined;
    /**
     * How long a job may take. After that, its signal is aborted and the attempt has failed.
     * @default {Infinity}
     */
    readonly timeoutMs?: number | undefined;
    /**
     * How long running jobs may take after a shutdown begins. After that, their signals are aborted
     * and their messages are released. May be `Infinity`.
     * @default {20_000}
     */
    readonly graceMs?: number | undefined;
    /**
     * Stops the worker after this many jobs. The last ones run to completion: `graceMs` does not
     * apply.
     * @default {Infinity}
     */
    readonly maxJobs?: number | undefined;
    /**
     * The lease duration, from 100 ms to one day: how soon this worker's jobs are redelivered if its
     * process crashes or stalls. A live worker extends its leases automatically.
     * @default {the queue's leaseMs}
     */
    readonly leaseMs?: number | undefined;
    /**
     * Stops the worker when no job runs and the queue is paused or has no ready messages. Messages
     * that wait for a rate limit or for their key are ready; delayed ones are not.
     * @default {false}
     */
    readonly drain?: boolean | undefined;
    /**
     * Creates the queue with the default settings if it does not exist when the worker
     * starts. @default {true}
     */
    readonly create?: boolean | undefined;
    /**
     * Called for each job that throws, times out, loses its lease or fails the queue's schema, for
     * logging. It may be async. If `error` comes from the schema, `job.value` is the unvalidated
     * value.
     */
    readonly onFailure?: ((error: unknown, job: Delivery<Value>) => unknown) | undefined;
}
/** The number of jobs that a worker has run, by outcome. */
interface WorkReport {
    /** Jobs that completed and were acked. */
    readonly acked: number;
    /** Jobs that failed. Their messages are retried, up to `maxDeliveries`. */
    readonly nacked: number;
    /** Jobs that failed permanently. Their messages were dead-lettered immediately. */
    readonly rejected: number;
    /**
     * Jobs that were requeued without a failure, by `release()` or because the worker shut down
     * before they finished.
     */
    readonly returned: number;
    /**
     * Jobs whose messages may be redelivered, because the worker lost their leases or ended before
     * their acks were confirmed.
     */
    readonly lost: number;
    /** Jobs that were canceled while they ran. They are not reported to `onFailure`. */
    readonly canceled: number;
}

/**
 * Jobs by their ids: status, and waiting for the result.
 *
 * @module
 */

/** The status of a job. */
interface JobStatus<Result = unknown> {
    /** The job's id, such as `thumbnails/0/17` or `thumbnails/jobs/photo-7`. */
    readonly id: string;
    /** `QUEUE/jobs/ID`, if its publisher chose a `jobId`. Nodes before 0.6.0 do not report it. */
    readonly jobId?: string;
    /** The state of the job. */
    readonly state: JobState;
    /** The id of its newest message. It differs from `id` after a redrive, and for a custom id. */
    readonly messageId: string;
    /**
     * The number of deliveries, including one in progress and those that were released, so it can
     * exceed `maxDeliveries`. A redrive restarts it at 0.
     */
    readonly attempts: number;
    /**
     * The reason of its last failed attempt, even if a later one succeeded. If the worker stopped
     * responding or crashed, it is `leaseExpired` or `sessionTimedOut`.
     */
    readonly error?: string;
    /** For a failed job: why it was dead-lettered. */
    readonly reason?: DeathReason;
    /** For a replaced job: the id of the job that replaced it. */
    readonly replacedBy?: string;
    /** The last value of `job.progress()`. */
    readonly progress?: unknown;
    /** Whether its ack had a result, which may be `undefined`. */
    readonly hasResult: boolean;
    /** For a completed job: the return value of the handler, or the `answer` of the ack. */
    readonly result?: Result;
    /** For a delayed job: its due time, in milliseconds since the epoch. */
    readonly dueAtMs?: number;
    /** For a running job: when this attempt began, in milliseconds since the epoch. */
    readonly startedAtMs?: number;
    /** When it finished, in milliseconds since the epoch. */
    readonly finishedAtMs?: number;
    /**
     * For an unfinished job: its last checkpoint. This field and the next two need the option
     * `details` and the permission `consume`. Nodes before 0.7.0 do not report them.
     */
    readonly checkpoint?: unknown;
    /** For a waiting job: the job with its key, the rate limit or the cooldown that blocks it. */
    readonly block?: KeyBlockReport;
    /** Its last 100 attempts, oldest first, as far as the queue's history (`historyMs`) has them. */
    readonly attemptHistory?: readonly JobAttempt[];
}
/** Options for `job()`. */
interface JobOptions extends WaitOptions {
    /**
     * Also returns `checkpoint`, `block` and `attemptHistory`. They cost the node more than the
     * status does, so do not poll for them. @default {false}
     */
    readonly details?: boolean | undefined;
}
/** Options for `waitForJob()`. */
interface WaitForJobOptions {
    /** Stops waiting. The job is not canceled. */
    readonly signal?: AbortSignal | undefined;
    /** The longest wait. The job is not canceled after it. @default {Infinity} */
    readonly timeoutMs?: number | undefined;
    /**
     * For a custom id: the status of the previous job with that id, or its `messageId`. The wait is
     * then for a later job, which may still be in an outbox table. @default {any job with the id}
     */
    readonly newerThan?: JobStatus | string | undefined;
}
/**
 * A job ended without being completed: it was dead-lettered, expired, dropped, removed or replaced.
 */
declare class JobFailedError extends FlowMQError {
    /** The final status of the job. */
    readonly job: JobStatus;
    /**
     * Creates the error.
     *
     * @param job The final status of the job.
     */
    constructor(job: JobStatus);
}

/**
 * Requests that create, list and delete topics, and manage their subscriptions.
 *
 * @module
 */

/** The topic does not exist. */
declare class TopicNotFoundError extends FlowMQError {
    /** The topic name. */
    readonly topic: string;
    /**
     * Creates the error.
     *
     * @param topic The topic name.
     * @param options Whether the request may have taken effect before the topic was deleted, and the
     *   cause.
     */
    constructor(topic: string, options?: Omit<FlowMQErrorOptions, "code">);
}
/**
 * Options for `client.topics.ensure()` and `client.topics.edit()`: the topic's options, timeout and
 * abort signal.
 */
interface EditTopicOptions extends WaitOptions {
    /**
     * The target for messages that match no subscription: a queue name, or `topic:NAME`. If it is
     * empty or does not exist, they are dropped. @default {""}
     */
    readonly fallback?: string | undefined;
    /** Delete the topic when its last subscription is removed. @default {false} */
    readonly autoDelete?: boolean | undefined;
    /**
     * Publishers wait while the copies that have yet to arrive keep this many bytes on disk. With 0,
     * the limit follows the free disk space. Requires nodes at 0.5.0 or later. @default {0}
     */
    readonly maxPendingBytes?: number | undefined;
    /**
     * Unsubscribe a queue that has stopped accepting copies, instead of making publishers wait. The
     * queue misses later messages. Requires nodes at 0.7.0 or later. @default {false}
     */
    readonly evictStalled?: boolean | undefined;
    /** Name-value pairs for labeling and finding topics. They do not affect routing. @default {{}} */
    readonly tags?: Tags | undefined;
    /** Sets individual tags, or removes them with `null`. Other tags are unchanged. */
    readonly changeTags?: TagChanges | undefined;
}
/** Options for `client.topics.create()`. */
interface CreateTopicOptions extends EditTopicOptions {
    /** If the topic exists, return it unchanged, whatever its options. @default {false} */
    readonly acceptExisting?: boolean | undefined;
}
/** Options for `client.topics.delete()`. */
interface DeleteTopicOptions extends WaitOptions {
    /** Fail if the topic has subscriptions. @default {false} */
    readonly ifUnused?: boolean | undefined;
    /** Discard copies that still wait for their queues, instead of failing. @default {false} */
    readonly force?: boolean | undefined;
}
/** Options for `client.topics.list()`. */
interface ListTopicsOptions extends WaitOptions {
    /** Only topics that have all of these tags. */
    readonly tags?: Tags | undefined;
}
/** Options for `subscribe()` and `unsubscribe()`: the filter, timeout and abort signal. */
type SubscribeOptions = {
    readonly [Name in keyof SubscriptionFilter]?: SubscriptionFilter[Name] | undefined;
} & WaitOptions;
/** Options for `Topic.subscriptions()` and `Queue.subscriptions()`. */
interface ListSubscriptionsOptions extends WaitOptions {
    /** Start after this subscription, which need not exist any more. */
    readonly after?: Subscription | undefined;
    /** The most subscriptions to return. @default {all} */
    readonly limit?: number | undefined;
}

/**
 * Cancels a job by its id.
 *
 * @module
 */

/**
 * The result of canceling a job.
 *
 * - `canceledWaiting`: this call canceled it while it was ready, delayed or waiting for a retry.
 * - `canceledRunning`: this call canceled it while it was leased. Its handler may still be running.
 * - `alreadyCanceled`: another call canceled it, recently or according to its job record.
 * - `finished`: it had already left the queue, for example because it was acked or dead-lettered,
 *   or replaced by a debounced job, which is not canceled.
 * - `unknown`: it has left the queue, but a response was lost, and the cluster no longer has a
 *   record of whether this call canceled it.
 */
type Cancellation = "canceledWaiting" | "canceledRunning" | "alreadyCanceled" | "finished" | "unknown";

/**
 * The handle for publishing to, consuming from and managing one queue.
 *
 * @module
 */

/**
 * A handle for a queue. `Client.queue()` returns one without contacting the cluster.
 *
 * `Value` is the type that consumers receive, and `Body` the type that can be published. They
 * differ only if a schema transforms its input.
 */
declare class Queue<Value = unknown, Body = unknown extends Value ? string | Uint8Array : Value, Result = unknown> {
    #private;
    /** The queue name. */
    readonly name: string;
    /**
     * Use `Client.queue()` to get a queue.
     *
     * @ignore
     */
    constructor(name: string, host: Internal, schema?: Internal, resultSchema?: Internal);
    /**
     * Publishes a message. Messages published in the same turn of the event loop are batched
     * automatically, so many concurrent calls are as fast as one batch.
     *
     * @param body A string is sent as UTF-8, a `Uint8Array` unchanged, anything else as JSON. With a
     *   schema, every body is validated and sent as JSON. Do not modify an array while the publish is
     *   pending.
     * @param options Message properties such as key, headers and delay; timeout and abort signal.
     * @returns A receipt, once the message is on disk on a majority of the nodes.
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
    publish(body: Body, options?: PublishMessageOptions): Promise<Receipt>;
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
    publishBatch(messages: readonly OutgoingMessage<Body>[], options?: PublishOptions): Promise<Receipt[]>;
    /**
     * Prepares a message to publish atomically with an ack, and validates it if the queue has a
     * schema.
     *
     * @param body As for {@linkcode publish}.
     * @param properties Message properties such as key, headers and delay.
     * @returns The message, for `Delivery.ack()`.
     * @throws {MessageInvalidError} when the message does not match the schema.
     *
     * @example Usage
     * ```ts ignore
     * const invoices = client.queue("invoices", { schema: Invoice });
     * for await (const order of client.queue("orders", { schema: Order }).consume()) {
     *   await order.ack({ publish: [await invoices.prepare({ total: order.value.price })] });
     * }
     * ```
     */
    prepare(body: Body, properties?: MessageProperties): Promise<MessageToQueue>;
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
    writable(options?: PublishMessageOptions): WritableStream<Body>;
    /**
     * Sends a request to the queue's workers and waits for the reply (request/reply, RPC). The reply
     * is the return value of the {@linkcode work} handler, or the value that a consumer passes to
     * `delivery.ack({ answer })`. A request that has timed out is no longer delivered.
     *
     * @param body As for {@linkcode publish}.
     * @param options The reply timeout, and the key, headers and priority of the request. Aborting
     *   `signal` also removes a request that no worker has leased, if the client has the `manage`
     *   permission.
     * @returns The reply. Its `value` is what the handler returned: a string, bytes or `undefined`
     *   unchanged, anything else through JSON.
     * @throws {RequestTimeoutError} when no reply arrives in time. `maybeApplied` is true if a worker
     *   may have received the request.
     * @throws {RequestFailedError} when a worker rejects the request, or its retries are exhausted.
     * @throws {JobCanceledError} when the request's job is canceled.
     * @throws {FlowMQError} with code `unknownRequest` while a node is older than 0.3.0.
     * @throws The same errors as {@linkcode publish}, when the request cannot be published.
     *
     * @example Usage
     * ```ts ignore
     * const { value } = await client.queue("prices").request<number>({ table: 7 }, { timeoutMs: 5_000 });
     * ```
     */
    request<Answer = unknown>(body: Body, options?: RequestOptions): Promise<ReceivedMessage<Answer>>;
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
    producer(name: string, options?: ProducerOptions): Promise<NamedProducer<Body>>;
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
    consume(options?: ConsumeOptions): Consumer<Value>;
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
    work(handler: JobHandler<Value>, options?: WorkOptions<Value>): Promise<WorkReport>;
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
     * @throws {RequestTimeoutError} when the request times out, or a node is older than 0.3.0.
     *
     * @example Usage
     * ```ts ignore
     * const queue = client.queue("orders");
     * const messages = await queue.receive({ max: 10, waitMs: 20_000, leaseMs: 60_000 });
     * for (const message of messages) console.log(message.leaseId, message.text());
     * await queue.settle(messages.map(({ leaseId }) => ({ leaseId, operation: "ack" })));
     * ```
     */
    receive(options?: ReceiveOptions): Promise<LeasedMessage<Value>[]>;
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
    settle(settles: readonly LeaseSettle[], options?: WaitOptions): Promise<SettleResult[]>;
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
    progress(leaseId: string, value: unknown, options?: WaitOptions): Promise<Exclude<SettleResult["status"], "gone">>;
    /**
     * Like `Delivery.saveCheckpoint()`, for a job from {@linkcode receive}.
     *
     * @param leaseId The `leaseId` of the message.
     * @param value Any JSON value of up to 64 KiB.
     * @param options The timeout and abort signal.
     * @returns `ok`, or why the lease is no longer valid.
     */
    saveCheckpoint(leaseId: string, value: unknown, options?: WaitOptions): Promise<Exclude<SettleResult["status"], "gone">>;
    /**
     * Like `Client.job()`, with the result validated and typed by the `resultSchema`.
     *
     * @param id The id of a job in this queue, or the `jobId` of its publish.
     * @param options Whether to include details, the timeout and the abort signal.
     * @returns The status of the job.
     * @throws {MessageInvalidError} when the stored result does not match the schema.
     */
    job(id: string | number, options?: JobOptions): Promise<JobStatus<Result>>;
    /**
     * Like `Client.waitForJob()`, with the result validated and typed by the `resultSchema`.
     *
     * @param id The id of a job in this queue, or the `jobId` of its publish.
     * @param options The longest wait, and an abort signal.
     * @returns The result of the job.
     * @throws {MessageInvalidError} when the stored result does not match the schema.
     */
    waitForJob(id: string | number, options?: WaitForJobOptions): Promise<Result>;
    /**
     * Like `Client.cancelJob()`.
     *
     * @param id The id of a job in this queue, or the `jobId` of its publish.
     * @param options The timeout and abort signal.
     * @returns Whether this call canceled the job, and in which state.
     */
    cancelJob(id: string | number, options?: WaitOptions): Promise<Cancellation>;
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
    trace<Result>(messages: ReceivedMessage | Iterable<ReceivedMessage>, handler: () => Result | PromiseLike<Result>): Promise<Result>;
    /** The recurring schedules of the queue; see {@linkcode Schedules}. */
    get schedules(): Schedules<Body>;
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
    peek(options?: PeekOptions): AsyncGenerator<PeekedMessage, void>;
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
    jobs(options: ListJobsOptions): AsyncGenerator<ListedJob, void>;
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
    jobPage(options: ListJobsOptions): Promise<JobPage>;
    /**
     * Lists this queue's dead letters without removing them: messages that exhausted their retries,
     * expired or were rejected. On a dead-letter queue, it lists all messages, whatever their source
     * queue.
     *
     * @param options The maximum number to return.
     * @returns The dead letters, oldest first.
     * @throws {RangeError} when the limit is not a positive integer.
     *
     * @example Usage
     * ```ts ignore
     * for (const { death, body } of await client.queue("mail").deadLetters()) {
     *   console.log(death?.reason, death?.detail, body.length);
     * }
     * ```
     */
    deadLetters(options?: DeadLettersOptions): Promise<DeadLetter[]>;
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
     * @throws {RequestTimeoutError} when the request times out. Some dead letters may have been
     *   moved.
     *
     * @example Usage
     * ```ts ignore
     * const { moved, left } = await client.queue("mail").redriveDeadLetters();
     * for (const { id, error } of left) console.log(`${id} stays: ${error.message}`);
     * ```
     */
    redriveDeadLetters(options?: RedriveOptions): Promise<RedriveReport>;
    /**
     * Like {@linkcode redriveDeadLetters}, but throws if a dead letter cannot be moved, after moving
     * all others. Leased dead letters are skipped with a warning, unless `ids` names them.
     *
     * @param options Which dead letters, how many, and the target queue.
     * @returns The number of dead letters moved.
     * @throws {QueueNotFoundError} when a dead letter's source queue is deleted.
     * @throws {TypeError} when a dead letter has no source queue and `to` is not given.
     * @throws {FlowMQError} when the target queue is full, or one of `ids` is not found.
     * @throws {RequestTimeoutError} when the request times out.
     * @deprecated Use {@linkcode redriveDeadLetters}, which returns the dead letters that stayed.
     */
    redrive(options?: RedriveOptions): Promise<number>;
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
    startRedrive(options?: StartRedriveOptions): Promise<RedriveInfo>;
    /**
     * Lists the running redrives, and the last ten background redrives that have ended.
     *
     * @param options Timeout and abort signal.
     * @returns The redrives, oldest first.
     */
    redrives(options?: WaitOptions): Promise<readonly RedriveInfo[]>;
    /**
     * Cancels a redrive. Messages that were already moved are not moved back. Does nothing if the
     * redrive has ended.
     *
     * @param id The id from {@linkcode redrives}.
     * @param options Timeout and abort signal.
     * @returns The redrive.
     * @throws {FlowMQError} with code `redriveNotFound` when the id is unknown.
     */
    cancelRedrive(id: string, options?: WaitOptions): Promise<RedriveInfo>;
    /**
     * Lists messages in transit to this queue: dead letters, messages published with an ack, and
     * replayed messages. They wait while the queue is full or its shard has no leader. A message may
     * still be listed briefly after it has arrived.
     *
     * @param options The maximum number to list, timeout and abort signal.
     * @returns The total count, a sample of the messages, and why they are blocked, if they are.
     *
     * @example Usage
     * ```ts ignore
     * const { count, obstacle } = await client.queue("mail.dead").incoming({ limit: 0 });
     * ```
     */
    incoming(options?: IncomingOptions): Promise<IncomingReport>;
    /**
     * Removes the dead letters of this queue.
     *
     * @param options Timeout and abort signal.
     * @returns How many were removed.
     * @throws {RequestTimeoutError} when the request times out.
     */
    purgeDeadLetters(options?: WaitOptions): Promise<number>;
    /**
     * Returns the activity of each partition: its consumers and their leases, the age of the oldest
     * message, and the throughput.
     *
     * @param options Timeout and abort signal.
     * @returns One item for each partition.
     * @throws {QueueNotFoundError} when the queue does not exist.
     * @throws {RequestTimeoutError} when the request times out.
     */
    activity(options?: WaitOptions): Promise<PartitionActivity[]>;
    /**
     * Returns the queue's settings and message counts.
     *
     * @param options Timeout and abort signal.
     * @returns The current counts, from the leaders of its shards.
     * @throws {QueueNotFoundError} when the queue does not exist.
     * @throws {RequestTimeoutError} when the request times out.
     */
    info(options?: WaitOptions): Promise<QueueReport>;
    /**
     * Stops all deliveries until {@linkcode resume}. Publishes and acks continue, and consumers keep
     * their leases. Pausing a paused queue does nothing.
     *
     * @param options Timeout and abort signal.
     * @returns Resolves when deliveries have stopped.
     * @throws {QueueNotFoundError} when the queue does not exist.
     * @throws {RequestTimeoutError} when the request times out.
     */
    pause(options?: WaitOptions): Promise<void>;
    /**
     * Resumes deliveries after {@linkcode pause}. Resuming a queue that is not paused does nothing.
     *
     * @param options Timeout and abort signal.
     * @throws {QueueNotFoundError} when the queue does not exist.
     * @throws {RequestTimeoutError} when the request times out.
     */
    resume(options?: WaitOptions): Promise<void>;
    /**
     * Pauses the deliveries of one key, or of the whole queue, until a time. It never shortens a
     * longer cooldown. A handler uses `job.cooldown()`, which also releases its job.
     *
     * @param options The duration or the end, and the key.
     * @returns The cooldown, which ends later than requested if a longer one was running.
     * @throws {FlowMQError} with code `invalidArgument` when the queue ignores keys.
     */
    cooldown(options: CooldownOptions): Promise<Cooldown>;
    /**
     * Lists the running cooldowns.
     *
     * @param options Timeout and abort signal.
     * @returns The longest cooldowns, and the number of others.
     */
    cooldowns(options?: WaitOptions): Promise<CooldownList>;
    /**
     * Ends the cooldown of one key, or all cooldowns of the queue. Needs the `manage` permission.
     *
     * @param options The key, timeout and abort signal.
     * @returns Whether a cooldown was running.
     */
    liftCooldowns(options?: LiftCooldownsOptions): Promise<boolean>;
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
    move(options?: MoveOptions): Promise<MovedPartition[]>;
    /**
     * Cancels a move, without affecting messages or leases. A partition whose handover has started
     * still moves to its new shard. Does nothing if the queue is not moving.
     *
     * @param options The timeout for each request. Aborting `signal` only stops waiting.
     * @returns The partitions that moved anyway.
     * @throws {QueueNotFoundError} when the queue does not exist.
     * @throws {RequestTimeoutError} when the request times out.
     */
    cancelMove(options?: WaitOptions): Promise<MovedPartition[]>;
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
    purge(options?: PurgeOptions): Promise<number>;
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
    replay(options: ReplayOptions): Promise<ReplayReport>;
    /**
     * Lists the queue's subscriptions, except those to topics that the user may not see.
     *
     * @param options The range to list, the timeout for each request, and an abort signal.
     * @returns The subscriptions, sorted by topic.
     * @throws {QueueNotFoundError} when the queue does not exist.
     */
    subscriptions(options?: ListSubscriptionsOptions): Promise<Subscription[]>;
    /**
     * Returns the queue's disk usage. Each partition is measured on its shard's leader; the other
     * nodes use about the same. This reads every stored batch of waiting messages, so do not call it
     * often.
     *
     * @param options Timeout and abort signal.
     * @returns One report for each partition.
     * @throws {QueueNotFoundError} when the queue does not exist.
     */
    storage(options?: WaitOptions): Promise<PartitionStorageReport[]>;
}

/**
 * The handle with which a program adds jobs to a batch, and seals it.
 *
 * @module
 */

/** Options for `JobBatch.seal()`. */
interface SealOptions extends WaitOptions {
    /**
     * The number of members that all processes have published, without those added by acks. Required
     * for a handle from `client.batches.open()`.
     * @default {the number of successful calls of add()}
     */
    readonly count?: number | undefined;
}
/** A job batch that accepts members. Create one with `client.batches.create()`. */
declare class JobBatch {
    #private;
    /** The id of the batch, and of its completion job. */
    readonly id: string;
    /**
     * Whether `client.batches.create()` found a sealed or finished batch with its `unique` key, and
     * created nothing. Such a batch accepts no members, and has no ticket.
     */
    readonly duplicate: boolean;
    /**
     * Use `client.batches.create()` or `client.batches.open()`.
     *
     * @ignore
     */
    constructor(core: Internal, queueOf: (name: string) => Queue<unknown, MessageBody>, batch: Internal, isCreator: boolean);
    /**
     * A secret with which another process can add members and seal the batch.
     *
     * @throws {FlowMQError} with code `batchSealed` for a `duplicate`.
     */
    get ticket(): string;
    /**
     * Publishes a job as a member. Calls need not wait for each other.
     *
     * @param queue A queue name, or a handle, whose schema validates the body.
     * @param body The body, as for `Queue.publish()`.
     * @param options The message properties, timeout and abort signal. `unique` is scoped to the
     *   batch.
     * @returns The receipt of the job.
     * @throws {FlowMQError} with code `batchSealed` after `seal()` or for a `duplicate`, and the
     *   errors of `Queue.publish()`.
     */
    add<Body = MessageBody>(queue: string | Pick<Queue<unknown, Body>, "publish">, body: NoInfer<Body>, options?: Omit<PublishMessageOptions, "batchTicket">): Promise<Receipt>;
    /**
     * Waits for the pending calls of `add()`, and then declares that no more members will be
     * published. The batch completes when they have all finished. Idempotent.
     *
     * @param options The number of members, timeout and abort signal.
     * @returns The status. The batch may have finished already.
     * @throws {FlowMQError} with code `batchInDoubt` when an `add()` may or may not have stored its
     *   job: cancel the batch, or let it expire. If a pending `add()` fails otherwise, its error is
     *   thrown and the batch stays open. With code `batchSealed` when a newer batch has replaced it.
     */
    seal(options?: SealOptions): Promise<BatchStatus>;
}

/**
 * Pages through the members of a job batch, with their results and errors.
 *
 * @module
 */

/** A member of a job batch. A redrive does not change it, because that ends the membership. */
interface BatchMember extends Omit<JobStatus, "state"> {
    /** The state of the job, or `unrecorded` if it has finished and its record has expired. */
    readonly state: JobState | "unrecorded";
}
/** Options for `client.batches.members()`. The timeout applies to each page. */
interface BatchMembersOptions extends WaitOptions {
    /** Only the members in this queue. @default {all queues} */
    readonly queue?: string | undefined;
    /** Continues after the member with this id. @default {from the first member} */
    readonly after?: string | undefined;
    /** Only the members in this state, such as `failed`. @default {all states} */
    readonly state?: JobState | "unrecorded" | undefined;
    /** The maximum number of members. @default {Infinity} */
    readonly limit?: number | undefined;
}

/**
 * Creates, inspects and cancels job batches.
 *
 * @module
 */

/** Manages job batches; see `Client.batches`. */
interface JobBatches {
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
     * const batch = await client.batches.create({ completion: { queue: "albums", body: { album: 7 } } });
     * await Promise.all(photos.map((photo) => batch.add("thumbnails", photo)));
     * await batch.seal();
     * ```
     */
    create(options: CreateBatchOptions): Promise<JobBatch>;
    /**
     * Returns a handle for a batch that another process has created, without contacting the cluster.
     *
     * @param ticket The `ticket` of the batch.
     * @returns The batch. Its `seal()` needs the total `count`.
     * @throws {TypeError} when the string is not a ticket.
     */
    open(ticket: string): JobBatch;
    /**
     * Returns the state and counts of a job batch. In a handler:
     * `client.batches.status(job.batchId!)`.
     *
     * @param id The batch id, or its ticket, whose secret is then checked.
     * @param options Timeout and abort signal.
     * @returns The status.
     * @throws {FlowMQError} with code `batchNotFound` when there is no such batch, or no longer.
     * @throws {QueueNotFoundError} when the completion queue does not exist.
     */
    status(id: string, options?: WaitOptions): Promise<BatchStatus>;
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
     * for await (const { id, state, result, error } of client.batches.members(job.batchId!)) {
     *   console.log(id, state === "completed" ? result : error);
     * }
     * ```
     */
    members(id: string, options?: BatchMembersOptions): AsyncGenerator<BatchMember, void, undefined>;
    /**
     * Lists the job batches of a completion queue.
     *
     * @param queue The queue of their completion jobs.
     * @param options A filter, and the timeout for each request.
     * @returns The batches, oldest first.
     * @throws {QueueNotFoundError} when the queue does not exist.
     */
    list(queue: string, options?: ListBatchesOptions): Promise<BatchStatus[]>;
    /**
     * Waits until a job batch has finished, in whichever state. Its completion job may still run.
     *
     * @param id The batch id, or its ticket, whose secret is then checked.
     * @param options An abort signal, and a timeout for the whole wait. There is none by default.
     * @returns The final status.
     * @throws The same errors as {@linkcode status}.
     */
    wait(id: string, options?: WaitOptions): Promise<BatchStatus>;
    /**
     * Cancels a job batch. Its completion job becomes ready, and the cluster cancels its waiting and
     * running members shortly afterward. Idempotent.
     *
     * @param id The batch id, or its ticket, whose secret is then checked.
     * @param options Timeout and abort signal.
     * @returns The status: `canceled`, unless the batch had finished in another state.
     * @throws The same errors as {@linkcode status}.
     */
    cancel(id: string, options?: WaitOptions): Promise<BatchStatus>;
    /** @deprecated Use `client.batches.list()`. */
    (queue: string, options?: ListBatchesOptions): Promise<BatchStatus[]>;
}

/**
 * Deletes queues, optionally only if they are empty or unused.
 *
 * @module
 */

/** Options for `Client.deleteQueue()`. The conditions need a queue with one partition. */
interface DeleteQueueOptions extends WaitOptions {
    /**
     * Fails with code `queueNotEmpty` if the queue has messages, in any state or in transit to it.
     * @default {false}
     */
    readonly ifEmpty?: boolean | undefined;
    /** Fails with code `queueInUse` if the queue has consumers. @default {false} */
    readonly ifUnused?: boolean | undefined;
}

/**
 * Compares the replicas of every shard. All nodes hash their state at the same log index.
 *
 * The client asks each node for its hash at a marker that is not in the log yet. Once all nodes are
 * waiting, it appends the marker. The result therefore does not depend on how far behind or how
 * busy a node is.
 *
 * @module
 */

/** The state hash of one replica of a shard. */
interface ReplicaHash {
    /** The node id. */
    readonly nodeId: number;
    /** The node's client address, or `null` if unknown. */
    readonly address: string | null;
    /** The state hash, or `undefined` if the node did not report it. */
    readonly hash: string | undefined;
    /** The log index at which the state was hashed. */
    readonly index: number | undefined;
    /** Why the hash is missing. */
    readonly problem: string | undefined;
}
/** The hashes of a shard's replicas at the same log index. */
interface ShardComparison {
    /** The shard number. */
    readonly shard: number;
    /** One item per node. */
    readonly replicas: readonly ReplicaHash[];
}

/**
 * Lists and closes client connections. Each node knows only its own, and any node forwards a
 * request to it, so neither needs a quorum or a route to the other nodes.
 *
 * @module
 */

/** Options for `client.cluster.connections()`. */
interface ListConnectionsOptions extends WaitOptions {
    /** Lists only the connections of this user. */
    readonly user?: string | undefined;
    /** Lists only the connections to this node. */
    readonly nodeId?: number | undefined;
    /** Lists only the connections with this protocol. */
    readonly protocol?: "native" | "websocket" | "http" | "sqs" | "amqp" | undefined;
    /**
     * Text that the user, address, client name, virtual host or protocol must contain, in any case.
     */
    readonly search?: string | undefined;
    /** The most connections to return. @default {all} */
    readonly limit?: number | undefined;
    /** The `next` of the previous result. */
    readonly after?: string | undefined;
}
/** A node whose connections could not be listed. */
interface MissingNode {
    /** The node id. */
    readonly nodeId: number;
    /** Why, such as that it is unreachable or runs an older version. */
    readonly reason: string;
}
/** The result of `client.cluster.connections()`. */
interface ConnectionList {
    /** The connections, sorted by node. */
    readonly connections: readonly ConnectionInfo[];
    /** The nodes whose connections are not in the list. */
    readonly missingNodes: readonly MissingNode[];
    /** Set if `limit` has cut the list. Pass it as `after` to continue. */
    readonly next?: string;
}

/**
 * Cluster administration: topology, membership, shards and upgrades.
 *
 * @module
 */

/** A node of the cluster. */
interface ClusterNode {
    /** The node id. Ids are never reused. */
    readonly nodeId: number;
    /** The address that other nodes connect to, as `host:port`. */
    readonly peerAddress: string;
    /**
     * `joining` until every shard has added the node. `leaving` until every shard has removed it,
     * after which it is no longer listed.
     */
    readonly state: "member" | "joining" | "leaving";
    /** While the node is joining or leaving: the shards that have not completed the change. */
    readonly shardsLeft: readonly number[];
    /** Whether the node is drained, which keeps it from leading shards. */
    readonly isDrained: boolean;
}
/** Options for `client.cluster.drainNode()`. */
interface DrainOptions extends WaitOptions {
    /** Ends the drain, so that the node can lead again. @default {false} */
    readonly end?: boolean | undefined;
}
/** Options for `client.cluster.edit()`. */
interface EditClusterOptions extends WaitOptions {
    /** The target number of shards. It cannot decrease. */
    readonly shards: number;
}
/** Options for `client.cluster.removeProducers()`. Set either `user` or `all`. */
interface RemoveProducersOptions extends WaitOptions {
    /** Removes the producers of this user, who need not exist anymore. */
    readonly user?: string | undefined;
    /** Removes the producers of all users, and those without a user. */
    readonly all?: boolean | undefined;
}
/** Inspects and administers the nodes and shards of a cluster; see `Client.cluster`. */
declare class ClusterAdmin {
    #private;
    /**
     * Use `Client.cluster` to get an instance.
     *
     * @ignore
     */
    constructor(core: Internal);
    /**
     * Returns the cluster topology: the nodes, and the leader of each shard.
     *
     * @param options Timeout and abort signal.
     * @returns The topology as seen by one node.
     * @throws {ConnectionLostError} when no node responds.
     */
    metadata(options?: WaitOptions): Promise<ClusterMetadata>;
    /**
     * Lists the cluster's members, including nodes that are joining or leaving. For their health, see
     * {@linkcode nodeStatus}.
     *
     * @param options Timeout and abort signal.
     * @returns The nodes, sorted by id. Empty until all nodes run FlowMQ 0.3.0 or later.
     * @throws {RequestTimeoutError} when the request times out.
     */
    nodes(options?: WaitOptions): Promise<ClusterNode[]>;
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
    nodeStatus(address?: string, options?: WaitOptions & {
        readonly nodeId?: number | undefined;
    }): Promise<NodeStatus>;
    /**
     * Lists the authenticated client connections of all nodes and ports. Needs no quorum. Requires
     * the `monitor` permission: a user who has it on only some queues gets only its own connections.
     *
     * @param options Filters, a limit, and the timeout for each request.
     * @returns The connections, and the nodes that are down or run a version before 0.5.0.
     * @throws {FlowMQError} with code `invalidArgument` when `nodeId` is not a node of the cluster.
     * @throws {ConnectionLostError} when no node responds.
     */
    connections(options?: ListConnectionsOptions): Promise<ConnectionList>;
    /**
     * Closes a client connection. Most clients reconnect: revoke the token to keep one out. Requires
     * the `admin` permission.
     *
     * @param id The id from {@linkcode connections}.
     * @param options Timeout and abort signal.
     * @returns The connection. Its socket closes within seconds, even if the client does not read.
     * @throws {FlowMQError} with code `connectionNotFound` when no open connection has this id,
     *   `overloaded` when its node is unreachable.
     * @throws {RequestTimeoutError} when the request times out. The connection may have been closed.
     */
    closeConnection(id: string, options?: WaitOptions): Promise<ConnectionInfo>;
    /**
     * Removes named producers that have closed, or whose session has timed out. This ends their
     * deduplication: a removed name starts again at sequence 0. Requires the `admin` permission.
     *
     * @param options Whose producers to remove, and the timeout for each request.
     * @returns The number of removed producers. It may be too low after a failover.
     * @throws {TypeError} unless exactly one of `user` and `all` is set.
     * @throws {FlowMQError} with code `unknownRequest` until the cluster is upgraded to 0.6.0.
     */
    removeProducers(options: RemoveProducersOptions): Promise<number>;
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
    edit(options: EditClusterOptions): Promise<void>;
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
    drainNode(nodeId: number, options?: DrainOptions): Promise<void>;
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
    removeNode(nodeId: number, options?: WaitOptions): Promise<void>;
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
    finishUpgrade(options?: WaitOptions): Promise<void>;
    /**
     * Rebalances all queues across the shards while they are in use, for example after adding shards.
     * Partitions move from the shards with the most partitions to those with the fewest, as with
     * `Queue.move()`. Queues that are adding partitions are skipped.
     *
     * @param options The timeout for each request. Aborting `signal` only stops waiting: moves that
     *   have started continue, and another call waits for the remaining ones.
     * @returns The partitions that have moved.
     * @throws {RequestTimeoutError} when the request times out.
     */
    spreadQueues(options?: WaitOptions): Promise<MovedPartition[]>;
    /**
     * Checks that the replicas of every shard are consistent. Each node hashes its state at the same
     * log index.
     *
     * @param options How long to wait for unresponsive nodes.
     * @returns The hashes of all nodes, by shard.
     * @throws {RequestTimeoutError} when a shard has no leader.
     */
    compareReplicas(options?: WaitOptions): Promise<ShardComparison[]>;
}

/**
 * Explains in one sentence why a message is not being delivered. It works only from the leader's
 * reports on the message and its partition, and sends no requests.
 *
 * @module
 */

/**
 * - `empty`: there is nothing to deliver;
 * - `unpublished`: the message does not exist yet;
 * - `gone`: the message was acked, or left the queue in another way;
 * - `leased`: a consumer has leased it;
 * - `delayed`: it is not due yet, or waits for its dead-letter queue to accept it;
 * - `paused`: the queue is paused;
 * - `noConsumer`: its partition has no consumer;
 * - `consumersAway`: the consumers of its partition are disconnected or unresponsive;
 * - `keyLeased`: its key has as many leased messages as the queue allows;
 * - `keyReturned`: an earlier message with its key is waiting for a retry;
 * - `keyRate`: its key has reached the per-key rate limit;
 * - `queueRate`: its partition has reached its share of the queue's rate limit;
 * - `keyCooldown`, `queueCooldown`: its key, or its queue, is paused until a time;
 * - `queueConcurrency`: its partition has reached its share of the queue's concurrency limit;
 * - `queueGrowing`: the queue is adding partitions, and another partition may have older messages
 *   with its key;
 * - `noCredit`: every consumer is busy: it has reached its prefetch limit, or has yet to send its
 *   next receive request;
 * - `heldBack`: key order or a rate limit holds it back; only for users who may not read the
 *   message;
 * - `underWay`: it is being delivered right now;
 * - `noSubscription`, `copiesBlocked`: a topic has no subscriptions, or a queue rejects its copies;
 * - `targetBlocked`: another queue rejects messages from this one, such as those that its acks
 *   publish;
 * - `memoryFull`: publishes wait, because the queue has reached its share of memory;
 * - `diskFull`: publishes wait, because the disks are nearly full;
 * - `queueFull`: publishes wait, because the queue has reached a size limit;
 * - `limitReached`: publishes wait for another resource, which `verdict` names;
 * - `jobRecordsFull`: acks fail, because the shard's memory for job records is full;
 * - `jobRecordsNearlyFull`: a warning about that memory, which does not delay messages yet;
 * - `corrupt`: a log file is corrupt, and no reachable node has an intact copy;
 * - `quarantined`: a partition is out of service after a bug;
 * - `noQuorum`: the shard has lost its quorum;
 * - `noLeader`: a quorum is reachable, but the shard has no leader.
 */
type ExplanationReason = "empty" | "unpublished" | "gone" | "leased" | "delayed" | "paused" | "noConsumer" | "consumersAway" | "keyLeased" | "keyReturned" | "keyRate" | "queueRate" | "keyCooldown" | "queueCooldown" | "queueConcurrency" | "queueGrowing" | "noCredit" | "heldBack" | "underWay" | "targetBlocked" | "memoryFull" | "diskFull" | "queueFull" | "limitReached" | "jobRecordsFull" | "jobRecordsNearlyFull" | "noSubscription" | "copiesBlocked" | "corrupt" | "quarantined" | "noQuorum" | "noLeader";
/** Why a message is not being delivered. */
interface Explanation {
    /** The machine-readable reason. */
    readonly reason: ExplanationReason;
    /** The human-readable explanation. */
    readonly sentence: string;
    /** The id of the message. */
    readonly id?: string;
    /** The shard, if its availability or memory is the reason. */
    readonly shard?: number;
    /** If publishes wait: the resource, its owner and the limit. Nodes report it since 0.6.0. */
    readonly verdict?: Verdict;
}

/**
 * Requests that a node handles locally, even while shards have no leader.
 *
 * @module
 */

/** The identity and permissions of a client. */
interface WhoAmI {
    /** The authenticated user, or `undefined` for an anonymous client. */
    readonly user: string | undefined;
    /** The client's permissions, such as `publish=orders.*`. */
    readonly allow: readonly string[];
    /** Whether the cluster allows every operation without authentication. */
    readonly isOpen: boolean;
}

/**
 * Policies: default settings, limits and a maximum number of queues, by name pattern.
 *
 * @module
 */

/** The definition of a policy, for `policies.set()`. */
interface PolicyDefinition {
    /** The queue names that it covers. `*` matches any characters, as in permissions. */
    readonly pattern: string;
    /** Confines the pattern to one AMQP virtual host: `*` does not match `/`. @default {false} */
    readonly local?: boolean | undefined;
    /** Settings for new queues that are created without them. @default {{}} */
    readonly defaults?: Partial<QueueSettings> | undefined;
    /** Upper bounds for numeric settings. "Unlimited" is above any bound. @default {{}} */
    readonly limits?: PolicyLimits | undefined;
    /** The maximum number of queues and topics that it covers. 0 means no limit. @default {0} */
    readonly maxQueues?: number | undefined;
    /** The memory that is reserved for its queues on each node. By default, an equal part of half. */
    readonly memoryQuotaBytes?: number | undefined;
    /** The most memory that its queues may use on each node. By default, what they can borrow. */
    readonly maxMemoryBytes?: number | undefined;
    /** The disk space that is reserved for its queues on each node. By default, none. */
    readonly diskQuotaBytes?: number | undefined;
    /** The most disk space that its queues may use on each node. By default, what they can borrow. */
    readonly maxDiskBytes?: number | undefined;
}
/** The result of `policies.set()`. */
interface SetPolicyResult extends PolicyInfo {
    /** Whether the policy is new or differs from the one that it replaced. */
    readonly changed: boolean;
}
/** Options for `policies.list()`. */
interface ListPoliciesOptions extends WaitOptions {
    /** Lists only the policies that cover this queue or `topic:NAME`. It need not exist. */
    readonly queue?: string | undefined;
}
/** Manages the policies of a cluster; see `Client.policies`. */
declare class Policies {
    #private;
    /**
     * Use `Client.policies` to get an instance.
     *
     * @ignore
     */
    constructor(core: Internal);
    /**
     * Creates a policy, or replaces all of it. Idempotent. Existing queues keep their settings and
     * messages. Requires the `admin` permission.
     *
     * @param name 1 to 100 ASCII letters, digits, dots, dashes and underscores.
     * @param definition The pattern, defaults and limits.
     * @param options Timeout and abort signal.
     * @returns The policy, with the existing queues that exceed it.
     * @throws {FlowMQError} with code `settingsInvalid` when the name or a value is invalid.
     *
     * @example Usage
     * ```ts ignore
     * await client.policies.set("shop", {
     *   pattern: "shop.*",
     *   limits: { maxMessages: 1_000_000, partitions: 4 },
     *   maxQueues: 100,
     * });
     * ```
     */
    set(name: string, definition: PolicyDefinition, options?: WaitOptions): Promise<SetPolicyResult>;
    /**
     * Returns a policy, with the queues that exceed it.
     *
     * @param name The policy.
     * @param options Timeout and abort signal.
     * @returns The policy and its counts.
     * @throws {FlowMQError} with code `policyNotFound` when it does not exist, or the user may not
     *   see it.
     */
    info(name: string, options?: WaitOptions): Promise<PolicyInfo>;
    /**
     * Lists the policies whose pattern is within the user's permissions, or those that cover a queue.
     *
     * @param options A queue, timeout and abort signal.
     * @returns The policies, sorted by name. For a queue, the most specific comes first.
     */
    list(options?: ListPoliciesOptions): Promise<readonly PolicyInfo[]>;
    /**
     * Deletes a policy. Queues keep the settings that it gave them. Requires the `admin` permission.
     *
     * @param name The policy.
     * @param options Timeout and abort signal.
     * @returns Whether the policy existed.
     */
    delete(name: string, options?: WaitOptions): Promise<boolean>;
}

/**
 * The users of the cluster, their permissions and their tokens.
 *
 * @module
 */

/** Options for a new token. */
interface TokenOptions extends WaitOptions {
    /** A human-readable label, such as where the token is used. */
    readonly label?: string | undefined;
    /** When the token expires. A number is milliseconds since the epoch. @default {never} */
    readonly endsAt?: Date | number | undefined;
    /**
     * Also makes the token a key for the SQS API. The cluster then stores the token itself, not only
     * its hash, because it needs it to verify signatures. Requires FlowMQ 0.3.0 or later on all
     * nodes. @default {false}
     */
    readonly sqs?: boolean | undefined;
}
/** Options for {@linkcode Users.setPassword}. */
interface PasswordOptions extends WaitOptions {
    /** Also replaces the user's permissions. */
    readonly allow?: readonly string[] | undefined;
    /** Creates the user, who then has no token. @default {false} */
    readonly create?: boolean | undefined;
}
/** A new user or token. */
interface UserWithToken {
    /** The stored user. */
    readonly user: UserRecord;
    /** The new token. Store it now: it cannot be retrieved later. */
    readonly token: string;
    /**
     * With the `sqs` option: the access key id for SQS clients. The token is the secret access key.
     */
    readonly accessKeyId?: string;
}
/**
 * Manages the users of a cluster; see `Client.users`. Every method requires the `admin` permission.
 */
declare class Users {
    #private;
    /**
     * Use `Client.users` to get an instance.
     *
     * @ignore
     */
    constructor(core: Internal);
    /**
     * Creates a user with a token. The first user must be an admin. Creating it enables
     * authentication for the cluster, and this client continues as that user.
     *
     * @param name 1 to 100 letters, digits, dots, dashes, underscores and @.
     * @param allow The permissions, such as `["publish=orders.*", "monitor"]`. The verbs are
     *   `publish`, `consume`, `cancel`, `manage`, `monitor`, `backup`, `login` and `admin`.
     * @param options The user's limits, the token's label and expiry, timeout and abort signal.
     * @returns The user and the token.
     * @throws {FlowMQError} with code `userExists` when the name is taken.
     *
     * @example Usage
     * ```ts ignore
     * const { token } = await client.users.add("shop", ["publish=orders.*"]);
     * ```
     */
    add(name: string, allow: readonly string[], options?: TokenOptions & UserLimits): Promise<UserWithToken>;
    /**
     * Changes a user's limits. Lowering one closes nothing. Requires FlowMQ 0.6.0 or later on all
     * nodes.
     *
     * @param name The user.
     * @param limits The limits to change; 0 removes one.
     * @param options Timeout and abort signal.
     * @returns The user.
     * @throws {FlowMQError} with code `userNotFound` when the user does not exist.
     */
    setLimits(name: string, limits: UserLimits, options?: WaitOptions): Promise<UserRecord>;
    /**
     * Replaces a user's permissions. Takes effect immediately, including for connected clients.
     *
     * @param name The user.
     * @param allow The complete new list of permissions.
     * @param options Timeout and abort signal.
     * @returns The user.
     * @throws {FlowMQError} with code `userNotFound` when the user does not exist.
     */
    edit(name: string, allow: readonly string[], options?: WaitOptions): Promise<UserRecord>;
    /**
     * Removes a user and its tokens. The cluster closes the user's connections.
     *
     * @param name The user.
     * @param options Timeout and abort signal.
     * @throws {FlowMQError} with code `userNotFound` when the user does not exist.
     */
    remove(name: string, options?: WaitOptions): Promise<void>;
    /**
     * Lists the users.
     *
     * @param options Timeout and abort signal.
     * @returns All users, sorted by name. Empty if the cluster has no authentication.
     */
    list(options?: WaitOptions): Promise<readonly UserRecord[]>;
    /**
     * Adds a token to a user. To rotate a token, add the new one, deploy it, and remove the old one.
     *
     * @param name The user.
     * @param options The token's label and expiry, timeout and abort signal.
     * @returns The user and the token.
     * @throws {FlowMQError} with code `userNotFound` when the user does not exist.
     */
    addToken(name: string, options?: TokenOptions): Promise<UserWithToken>;
    /**
     * Sets or replaces a user's password, for AMQP logins and the RabbitMQ management routes, as far
     * as the user's `login` permissions allow. The cluster closes the connections that used another
     * one. The password is listed among the user's `tokens`, and {@linkcode removeToken} removes it.
     * Requires FlowMQ 0.5.0 or later on all nodes.
     *
     * @param name The user.
     * @param passwordHash `sha256:`, `sha512:` or `md5:`, followed by a `password_hash` of RabbitMQ.
     * @param options The permissions, whether to create the user, timeout and abort signal.
     * @returns The user.
     * @throws {FlowMQError} with code `userNotFound`, or `userExists` with `create`.
     */
    setPassword(name: string, passwordHash: string, options?: PasswordOptions): Promise<UserRecord>;
    /**
     * Revokes a token. The cluster closes the connections that authenticated with it.
     *
     * @param name The user.
     * @param id The token's `hash`, a prefix of it that is unique for this user, or the token itself.
     * @param options Timeout and abort signal.
     * @throws {FlowMQError} with code `tokenNotFound` when no token matches, or several do.
     * @throws {TypeError} when `id` is given and is not a string.
     */
    removeToken(name: string, id: string, options?: WaitOptions): Promise<void>;
}

/**
 * The options of an outbox relay, their validation, and what the relay reports.
 *
 * @module
 */
/**
 * Runs one SQL statement in its own transaction, on any connection.
 *
 * @param sql The statement. Its placeholders are `$1`, `$2`, … for PostgreSQL, and `?` for SQLite.
 *   Each occurs once, in the order of `parameters`.
 * @param parameters The values of the placeholders.
 * @returns The rows, in an array or in the `rows` of a result. May be a promise.
 */
type OutboxQuery = (sql: string, parameters: (string | number)[]) => unknown;
/** The row that a relay could not publish. */
interface OutboxFailure {
    /** The row's `token` column. */
    readonly token: string;
    /** The row's `queue` column. */
    readonly queue: string;
    /**
     * `false` if the row is invalid, or was published but not deleted: it stays in the table with
     * `failed_at` set.
     */
    readonly willRetry: boolean;
}
/** Options for `Client.relay()`. */
interface RelayOptions {
    /**
     * Runs the relay's statements, outside any transaction. A synchronous SQLite connection can be
     * the application's own: the relay waits while a transaction is open on it.
     */
    readonly query: OutboxQuery;
    /** The database. */
    readonly dialect: "postgres" | "sqlite";
    /** The outbox table, as `table` or `schema.table`. Case-sensitive. @default {"flowmq_outbox"} */
    readonly table?: string | undefined;
    /** Shuts the relay down gracefully: it finishes the rows that it has claimed. */
    readonly signal?: AbortSignal | undefined;
    /** How often an idle relay checks the table. @default {500} */
    readonly pollMs?: number | undefined;
    /** The most rows per queue and round, up to 10,000. @default {1_000} */
    readonly batchSize?: number | undefined;
    /**
     * The deduplication window, up to one week. A row that is still in the table this long after it
     * was published is published again. In a busy queue, it ends two minutes after the row's
     * deletion, or `2 * (leaseMs + timeoutMs)` if that is longer.
     * @default {900_000}
     */
    readonly uniqueForMs?: number | undefined;
    /**
     * How long other relays leave a queue to this one, for example after a crash.
     * @default {10_000}
     */
    readonly leaseMs?: number | undefined;
    /** How long a publish may take before it is retried with backoff. @default {5_000} */
    readonly timeoutMs?: number | undefined;
    /** Creates missing queues with the default settings. @default {true} */
    readonly create?: boolean | undefined;
    /**
     * Stops the relay when every remaining row has failed, waits for a retry or is claimed by another
     * relay. The relay then also fails if it cannot query the table, instead of retrying.
     * @default {false}
     */
    readonly drain?: boolean | undefined;
    /**
     * Called when a row cannot be published, and without `row` when a statement fails. The relay
     * continues in both cases.
     * @default {logs at most one warning per second}
     */
    readonly onError?: ((error: unknown, row?: OutboxFailure) => unknown) | undefined;
}
/** The number of rows that a relay has handled, by outcome. */
interface RelayReport {
    /** Rows that the cluster confirmed, including those that another relay had published first. */
    readonly published: number;
    /**
     * Rows that were marked as failed: invalid rows, and published rows that `DELETE` left in place.
     */
    readonly failed: number;
}
/** A running relay. The promise resolves when the relay has stopped. */
interface Relay extends Promise<RelayReport> {
    /** Checks the table now instead of at the next poll. Call it after a commit. */
    readonly wake: () => void;
}

/**
 * Creates, changes and deletes queues. `Client` documents each function.
 *
 * @module
 */

/** A subset of a queue's settings, and changes to its tags. */
type SomeQueueSettings = {
    readonly [Name in keyof GivenSettings]?: GivenSettings[Name] | undefined;
};
/** Options for `createQueue()`: queue settings, timeout and abort signal. */
interface CreateQueueOptions extends SomeQueueSettings, WaitOptions {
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
interface EditQueueOptions extends SomeQueueSettings, WaitOptions {
}

/**
 * Closes a client gracefully: first its workers, then its pending requests, then its connections.
 *
 * @module
 */

/** Options for `close()`. */
interface CloseOptions {
    /**
     * The time limit for the whole call. Jobs that still run shortly before it are aborted and
     * released.
     * @default {the time that the workers need to shut down, plus the client's requestTimeoutMs}
     */
    readonly timeoutMs?: number | undefined;
}

/**
 * Finds the queues that a topic would copy messages to.
 *
 * @module
 */

/** The parts of a message that subscriptions filter on. */
interface MessageToRoute {
    /** The routing key. */
    readonly routingKey?: string | undefined;
    /** The headers. Together they must fit into one request, which holds 256 KiB. */
    readonly headers?: MessageHeaders | undefined;
}
/** The queues that would get one message. */
interface Route {
    /** The queues that the user may see, with their ids. */
    readonly queues: readonly {
        readonly name: string;
        readonly id: number;
    }[];
    /** The number of further queues: those that the user may not see, and any beyond 10,000. */
    readonly unlisted: number;
    /** Whether all queues are listed, and the user may publish to each of them directly. */
    readonly canPublish: boolean;
}
/** The result of `Topic.route()`. */
interface Routing {
    /** The topic's id, revision, tags and AMQP declaration. */
    readonly topic: Pick<TopicInfo, "id" | "revision" | "tags" | "amqpDeclaration">;
    /** Whether a topic on any of the routes filters by headers. If not, headers had no effect. */
    readonly usesHeaders: boolean;
    /** One route per message, in order. */
    readonly routes: readonly Route[];
}

/**
 * The handle for publishing to one topic and managing its subscriptions.
 *
 * @module
 */

/** The properties of a message for a topic. */
type TopicMessageProperties = MessageProperties;
/** Options for `Topic.publish()`: message properties, timeout and abort signal. */
interface TopicPublishOptions extends TopicMessageProperties, WaitOptions {
}
/** A message for `Topic.publishBatch()`. */
interface TopicMessage<Body = MessageBody> extends TopicMessageProperties {
    /** The body, as for `Queue.publish()`. */
    readonly body: Body;
}
/** The receiving end of a subscription: a queue, a topic, a queue name, or `topic:NAME`. */
type SubscriptionTarget = string | {
    readonly name: string;
};
/**
 * A handle for a topic, which copies each message to the queues whose subscriptions match it.
 * `Client.topic()` returns one without contacting the cluster.
 *
 * @example Usage
 * ```ts ignore
 * await client.topics.ensure("orders");
 * await client.ensureQueue("invoices");
 * const orders = client.topic("orders");
 * await orders.subscribe("invoices", { pattern: "order.paid.*" });
 * await orders.publish({ id: 7 }, { routingKey: "order.paid.eu" });
 * ```
 */
declare class Topic<Body = MessageBody> {
    #private;
    /** The topic name. */
    readonly name: string;
    /** Its name wherever a queue name is expected: `topic:NAME`. */
    readonly target: string;
    /**
     * Use `Client.topic()` to get a topic.
     *
     * @ignore
     */
    constructor(name: string, host: Internal);
    /**
     * Publishes a message. Each queue with a matching subscription gets exactly one copy. It never
     * creates the topic.
     *
     * @param body As for `Queue.publish()`.
     * @param options The routing key and other message properties; timeout and abort signal.
     * @returns A receipt, once the message is on disk on a majority of the nodes. The copies follow.
     * @throws {TopicNotFoundError} when the topic does not exist.
     * @throws The same errors as `Queue.publish()`.
     */
    publish(body: Body, options?: TopicPublishOptions): Promise<Receipt>;
    /**
     * Publishes several messages.
     *
     * @param messages The messages, in the order to route them.
     * @param options Timeout and abort signal.
     * @returns The receipts, in the order of the messages.
     * @throws The same errors as {@linkcode publish}. Some of the messages may have been stored.
     */
    publishBatch(messages: readonly TopicMessage<Body>[], options?: WaitOptions): Promise<Receipt[]>;
    /**
     * Subscribes a queue or another topic. Every message that is published afterward and passes the
     * filter is copied to it. Idempotent.
     *
     * @param target A queue or topic, which must exist.
     * @param options The filter, timeout and abort signal. Without a filter, all messages match.
     * @returns `false` if the subscription already existed. That may also follow from an automatic
     *   retry.
     * @throws {TypeError} when the filter is invalid.
     * @throws {TopicNotFoundError} when this topic or the target topic does not exist.
     * @throws {QueueNotFoundError} when the target queue does not exist.
     * @throws {FlowMQError} with code `limitReached` when the topic or the cluster has too many
     *   subscriptions.
     */
    subscribe(target: SubscriptionTarget, options?: SubscribeOptions): Promise<boolean>;
    /**
     * Removes a subscription. Copies of earlier messages still arrive. Idempotent.
     *
     * @param target The target of the subscription.
     * @param options Exactly the filter of the subscription; timeout and abort signal.
     * @returns `false` if there was no such subscription. That may also follow from an automatic
     *   retry.
     * @throws {TypeError} when the filter is invalid.
     */
    unsubscribe(target: SubscriptionTarget, options?: SubscribeOptions): Promise<boolean>;
    /**
     * Lists the subscriptions to this topic, except those whose target the user may not see.
     *
     * @param options The range to list, the timeout for each request, and an abort signal.
     * @returns The subscriptions, sorted by target.
     * @throws {TopicNotFoundError} when the topic does not exist.
     */
    subscriptions(options?: ListSubscriptionsOptions): Promise<Subscription[]>;
    /**
     * Finds the queues that would get each message, without publishing anything. It reflects every
     * subscription that was confirmed before the call.
     *
     * @param messages The routing key and headers of each message.
     * @param options Timeout and abort signal.
     * @returns One route per message.
     * @throws {TopicNotFoundError} when the topic does not exist.
     */
    route(messages: readonly MessageToRoute[], options?: WaitOptions): Promise<Routing>;
    /**
     * Returns the topic's options and counts.
     *
     * @param options Timeout and abort signal.
     * @returns The topic.
     * @throws {TopicNotFoundError} when the topic does not exist.
     */
    info(options?: WaitOptions): Promise<TopicInfo>;
}

/**
 * Creates, changes, deletes and lists topics.
 *
 * @module
 */

/**
 * Manages the topics of a cluster; see `Client.topics`. To publish or subscribe, use
 * `Client.topic()`.
 */
declare class Topics {
    #private;
    /**
     * Use `Client.topics` to get an instance.
     *
     * @ignore
     */
    constructor(host: Internal);
    /**
     * Creates a topic. Creating it again with the same options does nothing.
     *
     * @param name Up to 249 bytes of UTF-8 without control characters.
     * @param options Options of the topic, timeout and abort signal.
     * @returns The topic.
     * @throws {FlowMQError} with code `topicExists` when the topic exists with other options, or a
     *   queue is named `topic:NAME`.
     */
    create(name: string, options?: CreateTopicOptions): Promise<TopicInfo>;
    /**
     * Creates a topic, or changes the options of one that exists. Options that you do not name stay
     * as they are.
     *
     * @param name Up to 249 bytes of UTF-8 without control characters.
     * @param options Options of the topic, timeout and abort signal.
     * @returns The topic.
     * @throws {FlowMQError} with code `topicExists` when a queue is named `topic:NAME`.
     */
    ensure(name: string, options?: EditTopicOptions): Promise<TopicInfo>;
    /**
     * Changes options of a topic. Options that you do not name stay as they are.
     *
     * @param name The topic name.
     * @param options The options to change, timeout and abort signal.
     * @returns The topic.
     * @throws {TopicNotFoundError} when the topic does not exist.
     */
    edit(name: string, options: EditTopicOptions): Promise<TopicInfo>;
    /**
     * Deletes a topic, and the subscriptions from and to it.
     *
     * @param name The topic name.
     * @param options Conditions, timeout and abort signal.
     * @throws {TopicNotFoundError} when the topic does not exist.
     * @throws {FlowMQError} with code `topicInUse` when copies still wait for their queues, unless
     *   `force` is set; with `ifUnused`, also when the topic has subscriptions.
     */
    delete(name: string, options?: DeleteTopicOptions): Promise<void>;
    /**
     * Lists the topics of the cluster, with their counts.
     *
     * @param options A filter, and the timeout for each page of results.
     * @returns The topics, sorted by name.
     */
    list(options?: ListTopicsOptions): Promise<TopicInfo[]>;
}

/**
 * The client: a connection to the cluster, and the entry point to the rest of the API.
 *
 * @module
 */

/** Options for `Client.queue()`. */
interface QueueOptions<Value, Body = Value> {
    /**
     * Validates the JSON of each message, both on publish and on delivery. Accepts a schema from zod,
     * valibot, arktype or any other library that implements [Standard
     * Schema](https://standardschema.dev).
     */
    readonly schema: StandardSchema<Body, Value>;
}
/** Options for `Client.queue()`, with a schema for the results of jobs. */
interface JobQueueOptions<Value, Body, Result> {
    /** See {@linkcode QueueOptions.schema}. */
    readonly schema?: StandardSchema<Body, Value>;
    /** Validates each result before its job is acked, and again in `job()` and `waitForJob()`. */
    readonly resultSchema: StandardSchema<unknown, Result>;
}
/** A connection to a cluster. Create one with {@linkcode connect}. */
declare class Client implements AsyncDisposable {
    #private;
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
    /**
     * Use {@linkcode connect} to create a client.
     *
     * @ignore
     */
    constructor(core: Internal);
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
    queue<Value, Body, _Result = unknown>(name: string, options: QueueOptions<Value, Body> & {
        readonly resultSchema?: never;
    }): Queue<Value, Body>;
    /** Returns a handle to a queue whose job results are validated and typed by a schema. */
    queue<Value = unknown, Body = MessageBody, Result = unknown>(name: string, options: JobQueueOptions<Value, Body, Result>): Queue<Value, Body, Result>;
    /** The same, with an explicit message type: `client.queue<Mail>("mails", { schema })`. */
    queue<Value, _Body = Value, _Result = unknown>(name: string, options: QueueOptions<Value, unknown>): Queue<Value>;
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
    queue<Value = unknown, _Body = Value, _Result = unknown>(name: string): Queue<Value, unknown extends Value ? MessageBody : Value>;
    /**
     * Creates a queue. Creating it again with the same settings does nothing. {@linkcode ensureQueue}
     * also accepts a queue that has other settings, and changes them.
     *
     * @param name Up to 255 bytes of UTF-8 without control characters.
     * @param options Settings of the queue, timeout and abort signal.
     * @returns The queue, once all its partitions are ready.
     * @throws {FlowMQError} with code `queueExists` when the queue exists with other settings,
     *   `queueNameInvalid` or `settingsInvalid` when the name or a setting is invalid.
     * @throws {RequestTimeoutError} when the request times out.
     */
    createQueue(name: string, options?: CreateQueueOptions): Promise<QueueInfo>;
    /**
     * Creates a queue, or changes the settings of one that exists: the first publish may have created
     * it with the default settings. Settings that you do not name stay as they are. `partitions` is a
     * minimum: a queue that already has more keeps them.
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
    ensureQueue(name: string, options?: CreateQueueOptions): Promise<QueueInfo>;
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
    editQueue(name: string, options: EditQueueOptions): Promise<QueueInfo>;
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
    deleteQueue(name: string, options: DeleteQueueOptions & ({
        ifEmpty: boolean;
    } | {
        ifUnused: boolean;
    })): Promise<number>;
    /**
     * Deletes a queue and all messages in it.
     *
     * @param name The queue name.
     * @param options Timeout and abort signal.
     * @throws {QueueNotFoundError} when the queue does not exist.
     * @throws {RequestTimeoutError} when the request times out.
     */
    deleteQueue(name: string, options?: DeleteQueueOptions): Promise<void>;
    /**
     * Lists the queues of the cluster.
     *
     * @param options A filter, and the timeout for each page of results.
     * @returns The queues, sorted by name.
     * @throws {RequestTimeoutError} when the request times out.
     */
    queues(options?: ListQueuesOptions): Promise<QueueInfo[]>;
    /**
     * Lists the queues of the cluster with their message counts, like {@linkcode Queue.info}.
     *
     * @param options A filter, and the timeout for each request.
     * @returns The reports, sorted by queue name.
     * @throws {RequestTimeoutError} when the request times out.
     */
    queueReports(options?: ListQueuesOptions): Promise<QueueReport[]>;
    /**
     * Returns a handle for publishing to a topic and subscribing queues to it, without contacting the
     * cluster.
     *
     * @param name The topic name.
     * @returns The topic handle. `Body` types its messages, for the compiler only.
     * @throws {TypeError} when the name is not a string.
     */
    topic<Body = MessageBody>(name: string): Topic<Body>;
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
    trend(queue?: string, options?: WaitOptions): Promise<TrendMinute[]>;
    /**
     * Returns the user that this client is authenticated as, and its permissions.
     *
     * @param options Timeout and abort signal.
     * @returns The user and the permissions.
     * @throws {ConnectionLostError} when no node responds.
     * @throws {FlowMQError} with code `unknownRequest` when the node is older than 0.3.0.
     */
    whoAmI(options?: WaitOptions): Promise<WhoAmI>;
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
    message(id: string, options?: WaitOptions): Promise<MessageReport>;
    /**
     * Returns the status of a job: its state, attempts, last error, progress and result. In a queue
     * without a `resultTtlMs`, only the state and attempts of unfinished jobs are available.
     *
     * @param id The `id` of the job's publish receipt, or `QUEUE/jobs/ID` for a `jobId`.
     * @param options Whether to include details, the timeout and the abort signal.
     * @returns The status of the job.
     * @throws {FlowMQError} with code `jobNotFound` when no such job was published,
     *   `jobRecordExpired` when its record has expired, or `noJobRecords` when it has finished in a
     *   queue that keeps no records.
     */
    job(id: string, options?: JobOptions): Promise<JobStatus>;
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
    waitForJob(id: string, options?: WaitForJobOptions): Promise<unknown>;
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
    removeMessage(message: string | MessagePlace, options?: WaitOptions): Promise<Removal>;
    /**
     * Cancels a job, whether it is waiting or running. It is never retried or dead-lettered. The
     * signal of its handler aborts with a `JobCanceledError`, and a later ack fails. Idempotent.
     * Needs the `cancel` or `manage` permission.
     *
     * @param job The id, `QUEUE/PARTITION/OFFSET`, or its parts. `QUEUE/jobs/ID` cancels all
     *   unfinished jobs with that `jobId`, and throws `jobNotFound` if none has arrived, or one is in
     *   transit.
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
    cancelJob(job: string | MessagePlace, options?: WaitOptions): Promise<Cancellation>;
    /**
     * Runs a delayed message now, or skips its retry backoff. Rate limits, key order and a pause
     * still apply.
     *
     * @param message The id, `QUEUE/PARTITION/OFFSET` or `QUEUE/jobs/ID`, or the parts of the first.
     * @param options Timeout and abort signal.
     * @returns `promoted`, or the state of a message that was not delayed.
     * @throws {TypeError} when the string is not a message id.
     * @throws {FlowMQError} with code `messageBlocked` when the message would overtake an earlier
     *   delayed message of its key, `messageNotFound` when it was never published. The call also
     *   fails while any node is older than 0.4.0.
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
    promoteMessage(message: string | MessagePlace, options?: WaitOptions): Promise<Promotion>;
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
    messageHistory(id: string, options?: WaitOptions): Promise<MessageHistoryReport>;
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
    explain(target: string, options?: WaitOptions): Promise<Explanation[]>;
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
    relay(options: RelayOptions): Relay;
    /**
     * Closes the client. Its workers shut down first, as if their signals were aborted, and the
     * client stays usable until their running jobs have ended. Then it rejects new publishes, waits
     * until pending publishes and acks are confirmed, releases the messages of its consumers, and
     * closes its connections. Calls still pending at the timeout fail.
     *
     * @param options How long to wait. A repeated call can shorten the wait, but not extend it.
     */
    close(options?: CloseOptions): Promise<void>;
    /** Closes the client at the end of an `await using` block. */
    [Symbol.asyncDispose](): Promise<void>;
    /** @deprecated Use `client.cluster.metadata()`. */
    metadata(options?: WaitOptions): Promise<ClusterMetadata>;
    /** @deprecated Use `client.cluster.nodes()`. */
    nodes(options?: WaitOptions): Promise<ClusterNode[]>;
    /** @deprecated Use `client.cluster.nodeStatus()`. */
    nodeStatus(address?: string, options?: WaitOptions & {
        readonly nodeId?: number | undefined;
    }): Promise<NodeStatus>;
    /** @deprecated Use `client.cluster.edit()`. */
    editCluster(options: EditClusterOptions): Promise<void>;
    /** @deprecated Use `client.cluster.drainNode()`. */
    drainNode(nodeId: number, options?: DrainOptions): Promise<void>;
    /** @deprecated Use `client.cluster.removeNode()`. */
    removeNode(nodeId: number, options?: WaitOptions): Promise<void>;
    /** @deprecated Use `client.cluster.finishUpgrade()`. */
    finishUpgrade(options?: WaitOptions): Promise<void>;
    /** @deprecated Use `client.cluster.spreadQueues()`. */
    spreadQueues(options?: WaitOptions): Promise<MovedPartition[]>;
    /** @deprecated Use `client.cluster.compareReplicas()`. */
    compareReplicas(options?: WaitOptions): Promise<ShardComparison[]>;
    /** @deprecated Use `client.topics.create()`. */
    createTopic(name: string, options?: CreateTopicOptions): Promise<TopicInfo>;
    /** @deprecated Use `client.topics.ensure()`. */
    ensureTopic(name: string, options?: EditTopicOptions): Promise<TopicInfo>;
    /** @deprecated Use `client.topics.edit()`. */
    editTopic(name: string, options: EditTopicOptions): Promise<TopicInfo>;
    /** @deprecated Use `client.topics.delete()`. */
    deleteTopic(name: string, options?: DeleteTopicOptions): Promise<void>;
    /** @deprecated Use `client.topics.list()`. */
    listTopics(options?: ListTopicsOptions): Promise<TopicInfo[]>;
    /** @deprecated Use `client.batches.create()`. */
    createBatch(options: CreateBatchOptions): Promise<JobBatch>;
    /** @deprecated Use `client.batches.open()`. */
    openBatch(ticket: string): JobBatch;
    /** @deprecated Use `client.batches.status()`. */
    batch(id: string, options?: WaitOptions): Promise<BatchStatus>;
    /** @deprecated Use `client.batches.wait()`. */
    waitForBatch(id: string, options?: WaitOptions): Promise<BatchStatus>;
    /** @deprecated Use `client.batches.cancel()`. */
    cancelBatch(id: string, options?: WaitOptions): Promise<BatchStatus>;
}

/**
 * `connect()`, which creates a client from node addresses.
 *
 * @module
 */

/**
 * Connects to a cluster. An idle client does not keep the process alive: the process can exit once
 * no publish, ack or consumer loop is pending.
 *
 * @param servers One address, a comma-separated string, or an array. An address is `host:port`, and
 *   the port defaults to 7400. One node is enough to discover the others; list more in case it is
 *   down. With `http://host:7401` or `https://…`, the client connects to the HTTP ports, which
 *   browsers must use.
 * @param options Authentication, TLS and timeouts.
 * @returns A client, once a node has responded.
 * @throws {FlowMQError} with code `loginRequired` when the cluster has users and no token is given,
 *   `loginFailed` when the token is invalid.
 * @throws {ConnectionLostError} when no node responds in time. Thrown immediately when the process
 *   lacks network permission, or, with code `limitReached`, when every node is at its connection
 *   limit.
 * @throws {TypeError} when an address is invalid, or an option is misspelled.
 * @throws The signal's reason when the signal is aborted.
 *
 * @example Usage
 * ```ts ignore
 * import { connect } from "@flowmq/flowmq";
 *
 * await using client = await connect("127.0.0.1:7400");
 * await client.queue("greetings").publish("hello");
 * ```
 */
declare function connect(servers?: string | readonly string[], options?: ConnectOptions): Promise<Client>;

/**
 * The error that reports a canceled job to its handler and to its waiters.
 *
 * @module
 */

/** The job was canceled. It is not retried or dead-lettered, and it has no result. */
declare class JobCanceledError extends FlowMQError {
    /** The job's id, such as `thumbnails/0/17`. */
    readonly jobId: string;
    /**
     * Creates the error.
     *
     * @param jobId The job's id.
     * @param options The cause.
     */
    constructor(jobId: string, options?: Pick<FlowMQErrorOptions, "cause">);
}

/**
 * A stream that publishes what is written to it.
 *
 * A write does not wait for its confirmation, which would allow only one message in flight. It
 * waits only while the publisher has `windowBytes` of unconfirmed messages, which applies
 * backpressure to the writer.
 *
 * @module
 */

/** A chunk of a stream could not be published; see `Queue.writable()`. */
declare class ChunkError extends FlowMQError {
    /** The index of the chunk, from 0. */
    readonly index: number;
    /** The chunk. */
    readonly chunk: unknown;
    /**
     * Creates the error.
     *
     * @param index The index of the chunk, from 0.
     * @param chunk The chunk.
     * @param cause Why it could not be published.
     */
    constructor(index: number, chunk: unknown, cause: unknown);
}

/**
 * The error for a request that failed in the workers.
 *
 * @module
 */

/** A request was rejected by a worker or exhausted its retries. Its message was dead-lettered. */
declare class RequestFailedError extends FlowMQError {
    /** The queue that the request was sent to. */
    readonly queue: string;
    /**
     * `rejected`: a worker rejected the request. `maxDeliveries`: its retries are exhausted.
     * `overflow`: a full queue removed it.
     */
    readonly reason: "rejected" | "maxDeliveries" | "overflow";
    /** The worker's last error message, if any. */
    readonly detail: string | undefined;
    /** The number of deliveries, including those that were released. */
    readonly deliveryCount: number;
    /**
     * Creates the error.
     *
     * @param death The dead letter's metadata.
     */
    constructor({ queue, reason, detail, deliveryCount }: DeathNote);
}

/**
 * The error for a job that must not be retried.
 *
 * @module
 */
/**
 * Throw this from a {@linkcode Queue.work} handler to dead-letter the message immediately, without
 * retries.
 *
 * @example Usage
 * ```ts ignore
 * await client.queue("mails").work(async (job) => {
 *   const { address } = job.json() as { address: string };
 *   if (!address.includes("@")) throw new UnrecoverableError(`Invalid address: ${address}`);
 *   await send(address);
 * });
 * ```
 */
declare class UnrecoverableError extends Error {
    /**
     * Creates the error.
     *
     * @param message The reason, which is stored with the dead letter.
     * @param options The cause.
     */
    constructor(message?: string, options?: ErrorOptions);
}

export { BatchSettleError, ChunkError, Client, ClientClosedError, ClusterAdmin, ConnectionLostError, Consumer, ConsumerBatch, Delivery, ErrorCode, FlowMQError, JobBatch, JobCanceledError, JobFailedError, LeaseExpiredError, LeasedMessage, MessageInvalidError, MessageTooLargeError, NamedProducer, NotLeaderError, PeekedMessage, Policies, Queue, QueueNotFoundError, ReceivedMessage, RequestFailedError, RequestTimeoutError, Schedules, Topic, TopicNotFoundError, Topics, UnrecoverableError, Users, connect, errorName, formatMessageId, parseMessageId };
export type { AckOptions, AckResult, AddedSchedule, Address, BatchCompletion, BatchFailureRule, BatchMember, BatchMembersOptions, BatchStatus, ByteStream, Cancellation, ClientRuntime, Clock, CloseOptions, ClusterMetadata, ClusterNode, ConnectOptions, ConnectionInfo, ConnectionList, ConsumeOptions, ConsumerReport, Cooldown, CooldownList, CooldownOptions, CooldownResult, CooldownTime, CorruptData, CreateBatchOptions, CreateQueueOptions, CreateTopicOptions, DeadLetter, DeadLettersOptions, DeathNote, DeathReason, DeleteQueueOptions, DeleteTopicOptions, Departure, Dialer, DrainOptions, EditClusterOptions, EditQueueOptions, EditTopicOptions, EnsureScheduleOptions, ErrorName, Explanation, ExplanationReason, FailedEntry, Feed, FlowMQErrorOptions, FlowRates, FollowerStatus, FormerMessage, FoundMessage, GivenSettings, HappeningName, HistoryReport, IncomingMessage, IncomingOptions, IncomingReport, JobAttempt, JobBatchInfo, JobBatchState, JobBatches, JobCooldownOptions, JobCounts, JobHandler, JobListState, JobMemory, JobMemoryPool, JobOptions, JobPage, JobQueueOptions, JobState, JobStatus, KeyBlockReport, KeyCounts, KeyWait, LeaseReport, LeaseSettle, LeftDeadLetter, LiftCooldownsOptions, ListBatchesOptions, ListConnectionsOptions, ListJobsOptions, ListPoliciesOptions, ListQueuesOptions, ListSubscriptionsOptions, ListTopicsOptions, ListedJob, LiveState, MessageBody, MessageHappening, MessageHeaders, MessageHistoryReport, MessageOptions, MessagePlace, MessageProperties, MessageReport, MessageToQueue, MessageToRoute, MissingNode, MoveOptions, MoveProgress, MovedPartition, NackOptions, NackResult, NodeInfo, NodeStatus, NumberedProperties, OutboxFailure, OutboxQuery, OutgoingMessage, PartitionActivity, PartitionCounts, PartitionInfo, PartitionInspection, PartitionReport, PartitionStats, PartitionStorage, PartitionStorageReport, PasswordOptions, PeekOptions, PeekedRecord, PeerStatus, Policy, PolicyDefinition, PolicyInfo, PolicyLimits, ProducerOptions, Promotion, PublishMessageOptions, PublishOptions, PurgeOptions, QuarantinedPartition, QueueInfo, QueueMemory, QueueOptions, QueueReport, QueueSettings, QuotaUse, Receipt, ReceiveOptions, RedriveInfo, RedriveOptions, RedriveReport, RedriveState, Relay, RelayOptions, RelayReport, ReleaseOptions, Removal, RemoveProducersOptions, ReplayOptions, ReplayReport, ReplicaHash, ReplicaIncident, RequestOptions, Resource, ResourceOwner, Route, Routing, ScheduleInfo, ScheduleOptions, ScheduleTiming, SchemaIssue, SchemaResult, SealOptions, SeenState, SetPolicyResult, SettleResult, ShardComparison, ShardInfo, ShardStatus, SomeQueueSettings, StandardSchema, StartRedriveOptions, SubscribeOptions, Subscription, SubscriptionFilter, SubscriptionTarget, TagChanges, Tags, Telemetry, TelemetryContext, TelemetrySpan, TelemetrySpanContext, TelemetryTracer, TimerId, TlsSettings, TokenOptions, TokenRecord, TopicInfo, TopicMessage, TopicMessageProperties, TopicPublishOptions, TopicSettings, TransitBacklog, TransitStatus, TrendMinute, UserLimits, UserRecord, UserWithToken, Verdict, WaitForJobOptions, WaitOptions, WhoAmI, WorkOptions, WorkReport };
