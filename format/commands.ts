/**
 * The commands in the Raft log of a shard. Nothing else changes its state.
 *
 * All ids are safe integers. A command is plain data, which `lib/wire/` encodes. `command_table.ts`
 * declares all commands. Settles and commands that carry messages or partition state are packed
 * (have their own binary codec), and their fields are defined here.
 *
 * @module
 */

import type { COMMANDS, FieldTypes, Sender } from "./command_table.ts";
import type { MessageKeys, MessageLabels } from "./feeds.ts";
import type { SnapshotPart } from "./machine_snapshot.ts";
import type { TransferTarget } from "./transfer.ts";
import type { BatchRules, MemberLabels } from "./job_batch.ts";

/** The metadata of a command's log entry. */
export interface CommandMeta {
  readonly index: number;
  readonly term: number;
  /**
   * Milliseconds since the epoch, from the leader's clock. The machine never lets time go backward.
   */
  readonly timestampMs: number;
}

/** Publish consecutive messages of one producer to one partition: all or none. */
export interface PublishCommand {
  readonly kind: "publish";
  readonly sessionId: number;
  readonly partitionId: number;
  /**
   * The sequence number of the first message. Sequences start at 0 for each producer and partition.
   */
  readonly baseSequence: number;
  readonly count: number;
  /** The total size of the messages, for accounting. The bodies stay in the log. */
  readonly bytes: number;
  /**
   * The partition count that the client used to route the messages by key; 0 if it did not route by
   * key. @default {0}
   */
  readonly partitionCount?: number;
  /** Per-message options; absent if no message has options or a key. */
  readonly details?: PublishDetails;
  /** The keys and headers of the messages, for fan-out. */
  readonly labels?: MessageLabels;
  /** Set if the command is flagged as having members of job batches. */
  readonly batchMembers?: MemberLabels;
  /**
   * Stores the first messages that fit within the size limits, and rejects the others one by one.
   * All of them consume their sequence numbers, so a retry gets the same response.
   */
  readonly failsWhenFull?: boolean;
  /** Set by the leader if the session has no user. Needs the feature `jobPublishers`. */
  readonly publisher?: number;
}

/** The options of each message in a batch, decoded on demand. */
export interface PublishDetails {
  /** Whether any message has an option other than its key. */
  readonly hasOptions: boolean;
  at(position: number): MessageDetails;
}

/** The key and options of one message. */
export interface MessageDetails {
  readonly key?: string;
  /** The delivery delay, counted from the publish. */
  readonly delayMs?: number;
  /** The delivery time, in milliseconds since the epoch. */
  readonly atMs?: number;
  /** The TTL, counted from the publish. */
  readonly ttlMs?: number;
  /** From 0 to 15; 15 goes first. */
  readonly priority?: number;
  /** The deduplication key: the message is not stored while a live message has the same one. */
  readonly unique?: string;
  /**
   * With `unique`: the deduplication window. The key then applies for this long after the first
   * message with it was stored, whether or not that message is still live.
   */
  readonly uniqueForMs?: number;
  /** With `unique`: deduplicate only until the first delivery. Excludes `uniqueForMs`. */
  readonly uniqueUntil?: "delivery";
  /**
   * With `uniqueForMs`: a digest of the content. If it differs from that of the first message with
   * the key, the message is rejected with `uniqueConflict`.
   */
  readonly uniqueDigest?: string;
  /**
   * With `unique`: the message replaces the waiting one with that key, and is due this long after
   * the publish (`debounce.ts`). Excludes a delay and a deduplication window.
   */
  readonly debounceMs?: number;
  /** With `debounceMs`: the message is due at most this long after the first one of its burst. */
  readonly debounceMaxMs?: number;
  /**
   * With `uniqueForMs`: the hash that selects the partition, of the message key or else the
   * deduplication key.
   */
  readonly placeHash?: number;
}

/**
 * How a consumer settles a leased message. Stored as one byte. `return` releases a message without
 * counting a failure. It needs feature level 2; below that, a client must close the consumer to
 * release its messages.
 */
export const SettleOperation = { ack: 0, nack: 1, extend: 2, reject: 3, return: 4 } as const;
export type SettleOperation = (typeof SettleOperation)[keyof typeof SettleOperation];

/** The `consumerId` by which session 0 settles messages with shared leases. */
export const SHARED_CONSUMER_ID = 1;

/**
 * Ack, nack, extend, reject or release messages of one partition, leased to a consumer or without a
 * session.
 */
export interface SettleCommand {
  readonly kind: "settle";
  /** 0 for messages leased by `receive`. Requires feature level 2. */
  readonly sessionId: number;
  /**
   * For session 0: `SHARED_CONSUMER_ID` for shared leases, which accept any past delivery count of
   * a message; otherwise 0.
   */
  readonly consumerId: number;
  readonly partitionId: number;
  readonly operation: SettleOperation;
  readonly offsets: readonly number[];
  /**
   * The delivery count of each lease. A message that has been redelivered since is left unchanged,
   * unless its lease is shared.
   */
  readonly deliveryCounts: readonly number[];
  /**
   * The redelivery delay; 0 for none. Defaults to the backoff for a nack, and to 0 for a release.
   */
  readonly delayMs?: number;
  /** For a nack, reject or release: a human-readable reason of up to 1,024 bytes. */
  readonly reason?: string;
  /**
   * The stack trace of the reason, for the dead letter. Ignored without the feature `errorStacks`.
   */
  readonly stack?: string;
  /** For a reject: the dead letter blocks its key. Ignored without the feature `blockedKeys`. */
  readonly blocksKey?: true;
  /**
   * When extending sessionless leases: the new duration, counted from now. Defaults to the previous
   * duration.
   */
  readonly leaseMs?: number;
  /**
   * For acks: the result of each job (`lib/wire/commands/job_results.ts`). Needs the feature
   * `jobRecords`.
   */
  readonly results?: readonly Uint8Array[];
  /** Where the results start in the log entry, one after the other. Set by the decoder. */
  readonly resultsAt?: number;
}

/**
 * Settles of any sessions and partitions, applied in order. Each succeeds or is rejected on its
 * own. Messages are dispatched after the last one.
 */
export interface SettleGroupCommand {
  readonly kind: "settleGroup";
  readonly settles: readonly SettleCommand[];
}

/** The result for each offset of a settle command. Stored as one byte. */
export const SettleStatus = {
  /** Applied, now or earlier: acked messages stay acked. */
  ok: 0,
  /** The lease of this delivery has ended, and the message is not acked. */
  leaseLost: 1,
  /** Not applied, because another lease in the same command was lost. This lease is still valid. */
  notDone: 2,
  /** Not applied, because the message was canceled. */
  canceled: 3,
  /** For a sessionless ack that publishes: not applied, because the message has already ended. */
  gone: 4,
} as const;
export type SettleStatus = (typeof SettleStatus)[keyof typeof SettleStatus];

/**
 * Atomically ack messages and publish others. The new messages are stored in the entry, and reach
 * their queues through the outbox, which replies may bypass.
 */
export interface SettleAndPublishCommand {
  readonly kind: "settleAndPublish";
  /** 0 for sessionless leases, which have no sequence numbers. Needs `sessionlessAckPublish`. */
  readonly sessionId: number;
  readonly consumerId: number;
  readonly partitionId: number;
  /** The acked messages, in ascending order. */
  readonly offsets: readonly number[];
  readonly deliveryCounts: readonly number[];
  /** The command's sequence number within the session, which detects retries. */
  readonly sequence: number;
  /** The client has responses for all lower sequence numbers, so their records can be discarded. */
  readonly answeredBelow: number;
  /** The target partition of each message in the entry. */
  readonly targets: readonly TransferTarget[];
  /** The publisher of the messages. Set by the leader. */
  readonly publisher?: number;
  /** The size of the whole command. Set by the decoder. */
  readonly bytes?: number;
  /** Set if the command is flagged as having members of job batches. */
  readonly batchMembers?: MemberLabels;
  /**
   * For acks: the result of each job (`lib/wire/commands/job_results.ts`). Needs the feature
   * `jobRecords`.
   */
  readonly results?: readonly Uint8Array[];
  /** Where the results start in the log entry, one after the other. Set by the decoder. */
  readonly resultsAt?: number;
  /** Set if all messages go to one reply queue, and none has a key or options. */
  readonly replies?: { readonly bytes: number; readonly labels: MessageLabels };
}

/**
 * Atomically store messages from a shard's outbox in one partition. The outbox reconciler proposes
 * these commands in id order.
 */
export interface TransferCommand {
  readonly kind: "transfer";
  readonly partitionId: number;
  /** The shard of the outbox. */
  readonly sourceShard: number;
  /** The lowest and the highest id of the messages in that outbox. */
  readonly firstId: number;
  readonly lastId: number;
  readonly count: number;
  /** Bytes of the messages, for the statistics. */
  readonly bytes: number;
  /** Per-message options; absent if no message has options or a key. */
  readonly details?: PublishDetails;
  /**
   * Keys and headers. Absent for messages that return to a queue, which are not fanned out again.
   */
  readonly labels?: MessageLabels;
  /** Maps the messages' keys to partitions; absent if `details` is. */
  readonly keys?: MessageKeys;
  /** Set if the command is flagged as having members of job batches. */
  readonly batchMembers?: MemberLabels;
  /** The publisher of each message; absent if all have `ANY_PUBLISHER`. */
  readonly publishers?: readonly number[];
  /** The headers of messages that return to a queue, which may name the jobs that they continue. */
  readonly returning?: Pick<MessageLabels, "headersOf" | "amqpPropertyBytes">;
}

/**
 * Publish the message of a due schedule. The message is in the entry. The schedule reconciler may
 * propose it twice, or after this node has lost leadership.
 */
export interface FireScheduleCommand {
  readonly kind: "fireSchedule";
  readonly partitionId: number;
  /** Identifies the schedule. */
  readonly number: number;
  /** The due time that it is fired for. */
  readonly dueMs: number;
  /** The following due time; 0 for never. */
  readonly nextMs: number;
  /** Bytes of the message, for the statistics. */
  readonly bytes: number;
  /** The message's options; absent if it has no options or key. */
  readonly details?: PublishDetails;
  readonly labels?: MessageLabels;
}

/** Create a job batch. Its completion job is in the entry. */
export interface CreateBatchCommand extends BatchRules {
  readonly kind: "createBatch";
  readonly partitionId: number;
  /** The secret of the batch. It also identifies a retry. */
  readonly token: string;
  /** The deduplication key. An open batch with this key is replaced, and any other is returned. */
  readonly unique?: string;
  readonly expiresInMs: number;
  /** Bytes of the completion job, for the statistics. */
  readonly bytes: number;
  readonly priority: number;
  /** The publisher of the completion job. Set by the leader. */
  readonly publisher?: number;
  /** The custom id of the completion job. Set by the decoder. */
  readonly customId?: string;
}

/**
 * Consecutive messages of a partition that is moving to this shard. They keep their offsets. Some
 * may be gone by the end of the move, and are never read.
 */
export interface ArriveMessagesCommand {
  readonly kind: "arriveMessages";
  readonly partitionId: number;
  /** The partition's queue revision in its old shard, which identifies the move. */
  readonly revision: number;
  /** All needed messages below this offset have already arrived. */
  readonly after: number;
  readonly firstOffset: number;
  readonly count: number;
}

/** Job results of a partition that is moving to this shard (`arrived_results.ts`). */
export interface ArriveResultsCommand {
  readonly kind: "arriveResults";
  readonly partitionId: number;
  /** See `ArriveMessagesCommand.revision`. */
  readonly revision: number;
  /** It has all needed results in the old shard's entries from index `after` to below `end`. */
  readonly after: number;
  readonly end: number;
  /** The size of the results. */
  readonly bytes: number;
}

/** Where the results start in the entry of an `arriveResults` command. */
export const ARRIVED_RESULTS_AT = 40;

/**
 * The snapshot parts of a partition that is moving to this shard, sent after its messages. The last
 * part activates the partition, unless it must wait for the commit of a restore.
 */
export interface ArriveStateCommand {
  readonly kind: "arriveState";
  readonly partitionId: number;
  /** See `ArriveMessagesCommand.revision`. */
  readonly revision: number;
  /** The number of parts sent in earlier commands. */
  readonly after: number;
  readonly parts: readonly SnapshotPart[];
  readonly isLast: boolean;
  /** The source shard. */
  readonly from: number;
  /** When the partition was frozen for the move, in the source shard's log time. */
  readonly closedMs: number;
  /** The wall clock's offset from that log time. */
  readonly calendarAheadMs: number;
}

/**
 * A task that the catalog assigns to a shard. `cancel` cancels a partition's move to that shard.
 */
export type PartitionAction = "create" | "update" | "delete" | "cancel";

export type CommandKind = keyof typeof COMMANDS;

/** A command with its own binary codec, whose fields `command_table.ts` does not declare. */
export type PackedCommand =
  | PublishCommand
  | SettleCommand
  | SettleGroupCommand
  | SettleAndPublishCommand
  | TransferCommand
  | FireScheduleCommand
  | CreateBatchCommand
  | ArriveMessagesCommand
  | ArriveResultsCommand
  | ArriveStateCommand;

/** The command type for a kind. */
export type CommandOf<K extends CommandKind> = K extends PackedCommand["kind"]
  ? Extract<PackedCommand, { kind: K }>
  : Plain<{ readonly kind: K } & FieldsOf<(typeof COMMANDS)[K]>>;

/** The fields that a table row declares. A `?` suffix makes a field optional. */
type FieldsOf<Row> = Row extends { readonly fields: infer F } ?
    & { readonly [N in keyof F as F[N] extends keyof FieldTypes ? N : never]: TypeOf<F[N]> }
    & { readonly [N in keyof F as F[N] extends `${string}?` ? N : never]?: TypeOf<F[N]> }
  : never;

type TypeOf<T> = T extends keyof FieldTypes ? FieldTypes[T]
  : T extends `${infer Name extends keyof FieldTypes}?` ? FieldTypes[Name]
  : never;

/** Flattens an intersection into one object type. */
type Plain<T> = { [N in keyof T]: T[N] } & unknown;

export type Command = CommandOf<CommandKind>;

export type ScheduleCommand = CommandOf<Extract<CommandKind, `${string}Schedule`>>;

/** The commands that a sender may propose, excluding packed ones. */
export type CommandFrom<S extends Sender> = {
  [K in PlainKind]: S extends (typeof COMMANDS)[K]["from"][number] ? CommandOf<K> : never;
}[PlainKind];

type PlainKind = Exclude<CommandKind, PackedCommand["kind"]>;

/** A `uniqueDigest` that ends with this matches every stored digest that starts with it. */
export const DIGEST_PREFIX_END = "\x1f";
