/**
 * The feature level of a shard: which rules its machine follows, and what may be in its log and
 * snapshots.
 *
 * During a rolling upgrade, all replicas must apply the same log identically. A rule that an older
 * version lacks therefore takes effect only at a `raiseLevel` command, which a leader proposes once
 * all nodes support the level. Code checks features by name; only this file has the numbers.
 *
 * @module
 */

/** The version that introduced each level. Only the last can be unreleased: see CHANGELOG.md. */
export const LEVEL_VERSIONS = [
  "0.1.0",
  "0.2.0",
  "0.3.0",
  "0.4.0",
  "0.5.0",
  "0.6.0",
  "0.7.0",
  "0.8.0",
];

/** The highest level that this version understands. */
export const FEATURE_LEVEL = LEVEL_VERSIONS.length - 1;

/**
 * The lowest level at which a shard serves (`server/broker/cluster/level_gate.ts`). Only the state
 * machine and the readers of stored data check for the features up to this level.
 */
export const BASE_LEVEL = 6;

/** The level of each feature that some code checks for. A released entry never changes. */
export const FEATURES = {
  /** `raiseLevel`, and the level in snapshots. */
  storedLevel: 1,
  /** Messages with a delivery date, and schedules, follow the wall clock (`cluster_clock.ts`). */
  calendar: 1,
  /** Poison candidates are delivered alone (`lifecycle.ts`). */
  poisonCandidates: 1,
  /** Leases and sessions that are due together expire in batches (`dueAtOnce` in `limits.ts`). */
  boundedExpiry: 1,
  /** Users and permissions (`access.ts`). */
  users: 1,
  /** More shards than the cluster began with (`shard_count.ts`). */
  addedShards: 1,
  /** Queues move to other shards (`moving_queues.ts`). */
  queueMoves: 1,

  /**
   * Schedules can be replaced, can delay and deduplicate, and continue after the wall clock is set
   * back.
   */
  scheduleUpdates: 2,
  /** Sessionless leases (`receive`), and releases that do not count as a failure. */
  sessionlessLeases: 2,
  /**
   * A partition that is frozen for a move releases its undelivered poison candidates
   * (`Partition.close`).
   */
  withdrawnPoisonCandidates: 2,
  /** Fan-out (`copies.ts`). */
  fanOut: 2,
  /** Several queues use one dead-letter queue. */
  sharedDeadLetterQueues: 2,
  /** Tags of queues. */
  tags: 2,
  /** A default delay for the messages of a queue. */
  queueDelays: 2,
  /** A rate limit for a whole queue. */
  queueRates: 2,
  /** Queues that are deleted when unused. */
  queueExpiry: 2,
  /** A queue's own limit on the size of messages. */
  queueMessageSizes: 2,
  /** Fractional rate limits. */
  fractionalRates: 2,
  /**
   * Nodes join and leave (`member_table.ts`), and the finalization of an upgrade can be deferred.
   */
  members: 2,
  /** Backups, and queues and users that are restored from them (`catalog_commands.ts`). */
  restores: 2,
  /** Redrives that the cluster runs (`redrive_commands.ts`). */
  redrives: 2,

  /** A growing queue keeps the longest deduplication window (`deduplicator.ts`). */
  longestDeduplicationWindow: 3,
  /**
   * Redrives select by id, reason and limit, run concurrently, and can be awaited
   * (`redrive_commands.ts`).
   */
  selectiveRedrives: 3,
  /** A failed join blocks no other membership change (`member_table.ts`). */
  failedJoins: 3,
  /** A restore replaces queues atomically (`restore_index.ts`). */
  atomicRestores: 3,
  /** The time of the last backup is stored. */
  backupTimes: 3,
  /** The state records the last index of recent Raft terms (`term_history.ts`). */
  termHistory: 3,
  /** Transfers and schedules follow a key that has moved to a newer partition (`admission.ts`). */
  keyRouting: 3,
  /**
   * A queue that receives dead letters can have a dead-letter queue of its own (`queue_links.ts`).
   */
  deadLetterChains: 3,
  /** A rate limit allows no burst, unless `rateBurst` is set (`key_limits.ts`). */
  strictRates: 3,
  /**
   * A changed TTL or delay can apply to existing messages, and a purge can end deduplication
   * windows (`partition.ts`).
   */
  retroactiveSettings: 3,
  /** A dead letter has the stack trace of its last error (`lifecycle.ts`). */
  errorStacks: 3,
  /** Replies within shard 0 bypass the outbox (`outbox_commands.ts`). */
  directReplies: 3,
  /**
   * A dead letter waits in its partition while the outbox is full (`parked_messages.ts`), and one
   * that expired while waiting keeps its delivery count.
   */
  parkedDeadLetters: 3,
  /** A partition accepts a large transfer only if all of it fits (`outbox_commands.ts`). */
  largeTransfers: 3,
  /** A queue caps the priority of arriving messages (`maxPriority`). */
  priorityCaps: 3,
  /**
   * A publish stores the messages that fit into a queue, and rejects the others (`admission.ts`).
   */
  failWhenFull: 3,
  /** Job batches (`job_batch_commands.ts`). */
  jobBatches: 3,
  /** A concurrency limit for a whole queue (`concurrency_limit.ts`). */
  queueConcurrency: 3,
  /**
   * Temporary queues, `autoDelete`, and conditional deletion (`owned_queues.ts`,
   * `retirePartition`).
   */
  queueLifetimes: 3,
  /** Size limits that count only ready messages (`partition_limits.ts`). */
  readyLimits: 3,
  /** Job records, results and progress (`job_table.ts`). */
  jobRecords: 3,
  /** A message replaces the waiting one with its deduplication key (`debounce.ts`). */
  debounce: 3,
  /**
   * Paused, stopped, exclusive and single active consumers (`server/queue/messages/consumer.ts`).
   */
  consumerControl: 3,
  /** The ack of a sessionless lease can publish messages (`outbox_commands.ts`). */
  sessionlessAckPublish: 3,
  /** Topics and subscriptions (`topic.ts`). */
  topics: 3,
  /** Dead letters go to a topic or an ordinary queue, or are discarded (`dead_letter_route.ts`). */
  deadLetterRoutes: 3,

  /** Users can have the `cancel` permission (`access.ts`). */
  cancelPermission: 4,
  /** The deduplication keys of batch members are scoped to their batch (`member_keys.ts`). */
  memberKeys: 4,
  /** Deduplication windows store fingerprints, and have no fixed budget (`hashed_windows.ts`). */
  windowFingerprints: 4,
  /**
   * A message that a full queue rejects and dead-letters joins no batch (`job_batch_commands.ts`).
   */
  rejectedMembers: 4,
  /** The members of a batch can be listed (`member_lists.ts`, `member_places.ts`). */
  memberLists: 4,
  /**
   * A recreated, restored or recovered queue skips the offsets of earlier jobs
   * (`offset_floors.ts`).
   */
  uniqueIds: 4,
  /** A restore keeps the times at which jobs ended (`RecordsPause`). */
  restoredJobTimes: 4,
  /** Jobs are found by the ids that their publishers chose (`custom_ids.ts`). */
  customJobIds: 4,
  /**
   * Results stay in the log, acks never wait for memory, and partitions have shares
   * (`job_budget.ts`).
   */
  storedResults: 4,
  /** A move copies job records while the partition is still in use (`copied_records.ts`). */
  copiedRecords: 4,
  /** Job records are limited by count (`maxResults`). */
  resultCounts: 4,
  /** SQS attributes and AMQP declarations are settings, not tags (`reserved_tags.ts`). */
  portSettings: 4,
  /**
   * A deleted AMQP exchange delivers its pending copies before its topic is removed (`topics.ts`).
   */
  drainedTopicDeletion: 4,
  /**
   * AMQP exchanges can delay messages, whose TTL then starts when they are due
   * (`exchange_delay.ts`).
   */
  delayedExchanges: 4,
  /** Default settings and limits by name pattern (`policies.ts`). */
  policies: 4,
  /** A consumer can take poison candidates along with other messages (`dispatcher.ts`). */
  consumersWithoutIsolation: 4,
  /** Every target queue has an equal share of the outbox (`outbox.ts`). */
  transitShares: 4,
  /** Transfers record their size, and those shares also limit bytes (`outbox.ts`). */
  transitBytes: 4,
  /** A transfer of several messages is stored only if all fit (`outbox_commands.ts`). */
  exactTransfers: 4,
  /** A purge removes the messages in transit to its queue (`outbox_commands.ts`). */
  transitPurges: 4,
  /** A topic has a setting for the bytes that its waiting copies retain (`topic.ts`). */
  topicByteLimits: 4,
  /**
   * The deduplication keys of ended messages are freed as a backlog drains (`dedup_key_table.ts`).
   */
  drainedKeySweeps: 4,
  /**
   * A publish that an offline repair skips keeps its offsets and sequence numbers (`skipPublish`).
   */
  skippedPublishes: 4,
  /** Replicas check each other (`peer_messages.ts`), and the state records when terms began. */
  replicaChecks: 4,
  /** Large changes of settings and releases of leases run in slices (`bulk_change.ts`). */
  bulkChanges: 4,
  /** Users can have a password (`users.ts`), and the `login` permission (`access.ts`). */
  passwords: 4,
  /** Permissions can be confined to one virtual host, as in `publish:local=*` (`access.ts`). */
  localPermissions: 4,
  /** `deadLetterForward` can be confined to one virtual host (`dead_letter_route.ts`). */
  localForwards: 4,
  /** Users can have the `backup` permission (`access.ts`). */
  backupPermission: 4,
  /** A queue can be protected from deletion (`deletion_protection.ts`). */
  deletionProtection: 4,

  /**
   * A restore into a cluster with queues skips offsets only for the restored names
   * (`offset_floors.ts`).
   */
  restoredNameFloors: 5,
  /** A user can have limits on connections, channels and consumers (`users.ts`). */
  userLimits: 5,
  /** A partition that a command has deleted sends none of its waiting copies or dead letters. */
  finalDeletions: 5,
  /** An admin can remove named producers (`removeProducers`). */
  producerRemoval: 5,
  /**
   * A `uniqueDigest` can match by prefix, so a retry may change its options
   * (`server/ports/http/api/idempotency.ts`).
   */
  digestPrefixes: 5,
  /** Policies state quotas and maximums for memory and disk space (`queue_info.ts`). */
  policyQuotas: 5,
  /**
   * The leader throttles a partition that is short of memory, and job tables have no pools
   * (`Throttle`).
   */
  throttles: 5,
  /**
   * The limits on histories, member lists and batch sources apply to each partition, not to a
   * shard.
   */
  partitionCaps: 5,
  /**
   * The tables of a partition that are not paged have a size limit (`partitionRows` in
   * `limits.ts`).
   */
  boundedRows: 5,
  /**
   * A window that merges those of several message keys goes to every added partition
   * (`EVERY_PLACE`).
   */
  mergedWindows: 5,
  /** A repair can freeze partitions and pause commands (`quarantine.ts`). */
  quarantine: 5,
  /** `maxReadyBytes` counts only the body of an AMQP message (`countsOnlyBodies`). */
  bodyLimits: 5,
  /** A key or a partition can be paused until a time (`cooldowns.ts`). */
  cooldowns: 5,
  /** A running job can save a checkpoint for its next delivery (`checkpoints.ts`). */
  checkpoints: 5,
  /** The completion job of a batch is found by its custom id (`job_batch_commands.ts`). */
  completionIds: 5,
  /**
   * A queue can take the keys of AMQP messages from their headers (`keyHeader`, `uniqueHeader`).
   */
  keyHeaders: 5,
  /** A large purge writes its job records in slices (`purged_jobs.ts`). */
  slicedPurges: 5,
  /** A snapshot states how many deduplication windows follow (`hashed_windows.ts`). */
  windowCounts: 5,

  /** Producer windows drop the old responses beyond their last few (`publisher_table.ts`). */
  trimmedWindows: 6,
  /** The leader drops finished job batches to free memory (`dropFinishedBatches`). */
  evictedBatches: 6,
  /** A schedule counts the runs that its deduplication key skips (`fireSchedule`). */
  skippedRuns: 6,
  /** Partitions share the slices while due work is left over (`ShardTables.advanceTime`). */
  deadlineTurns: 6,
  /** A later message of a key ends the burst of its debounced message (`debounce_order.ts`). */
  orderedDebounce: 6,
  /**
   * New partitions inherit cooldowns, and hold back only the paused keys (`partition_growth.ts`).
   */
  awaitedKeys: 6,
  /** Compaction removes ended messages from an entry that is still needed (`trimmed_entry.ts`). */
  trimmedEntries: 6,
  /**
   * No full table or throttle rejects the progress or the checkpoint of a running job
   * (`job_commands.ts`).
   */
  reservedSteps: 6,
  /** A consumer's extension of a message that has ended fails (`lifecycle.ts`). */
  strictExtensions: 6,
  /** A consumer whose lease expires gets no messages until it responds (`consumer.ts`). */
  unresponsiveConsumers: 6,
  /** A release that arrives after its lease was lost refunds the attempt (`lifecycle.ts`). */
  lateReleases: 6,
  /** A topic can unsubscribe its stalled queues, and counts that (`copy_limit_reconciler.ts`). */
  subscriberEviction: 6,
  /**
   * The catalog keeps quarantined queues and topics, whose copies follow their targets
   * (`shard_tables.ts`).
   */
  keptQuarantines: 6,
  /** A job record has the key, the batch and the times of its message (`job_facts.ts`). */
  jobFacts: 6,

  /** A new queue gets its defaults in the command that creates it. */
  newQueueDefaults: 7,
  /** The TTL of a delayed message starts when it is due (`messages.ts`). */
  ttlFromDueTime: 7,
  /** A reject in a dead-letter queue is a nack (`lifecycle.ts`). */
  keptDeadLetters: 7,
  /**
   * The catalog stores what programs have declared for a queue or topic (`declared_settings.ts`).
   */
  declaredSettings: 7,
  /** The cap on the retry delay is never below the first delay (`backoff.ts`). */
  backoffFloor: 7,
  /**
   * Without fair queuing, keyed and unkeyed messages compete by priority and age (`messages.ts`).
   */
  mergedKeys: 7,
  /** Key order includes debouncing, and a debounced value is its own key (`debounce_order.ts`). */
  debounceKeys: 7,
  /** An edit to key order also applies to the waiting messages (`key_index_reconciler.ts`). */
  indexedKeys: 7,
  /** An ordered message that runs out of attempts blocks its key (`blocked_keys.ts`). */
  blockedKeys: 7,
  /** A completion job runs only if its batch has completed (`BatchRules`). */
  successfulBatches: 7,
  /** The leader drops the oldest job records of a queue with `maxResults` (`dropJobRecords`). */
  evictedRecords: 7,
  /** A queue without job records knows the custom ids of its unfinished jobs (`live_ids.ts`). */
  liveJobIds: 7,
  /**
   * A consumer's result that is too large is left out, and its ack succeeds (`job_commands.ts`).
   */
  omittedResults: 7,
  /** A job has its publisher, in a cluster with users (`job_publishers.ts`). */
  jobPublishers: 7,
  /** Removed credentials and access stay revoked (`revocations.ts`, `leaking_link.ts`). */
  revocations: 7,
} as const;

export type Feature = keyof typeof FEATURES;

/** Whether a feature is enabled at a level. */
export function hasFeature(level: number, feature: Feature): boolean {
  // The lookup is slow, because V8 keeps so large an object in a hash table.
  return level >= FEATURE_LEVEL || level >= FEATURES[feature];
}
