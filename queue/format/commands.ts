/**
 * The commands in the Raft log of a shard. Nothing else changes its state.
 *
 * All ids are safe integers. A command is plain data; `wire/` turns it into bytes. `command_table.ts` declares them all.
 * Those with messages, and settles, are packed: what they have stands here.
 *
 * @module
 */

import type { COMMANDS, FieldTypes, Sender } from "./command_table.ts";
import type { MessageKeys, MessageLabels } from "./feeds.ts";
import type { SnapshotPart } from "./machine_snapshot.ts";
import type { TransferTarget } from "./transfer.ts";

/** What the log says about a command. */
export interface CommandMeta {
  readonly index: number;
  readonly term: number;
  /** Milliseconds since the epoch, from the leader's clock. For the machine, time never moves back. */
  readonly timestampMs: number;
}

/** Publish consecutive messages of one producer to one partition: all or none. */
export interface PublishCommand {
  readonly kind: "publish";
  readonly sessionId: number;
  readonly partitionId: number;
  /** The producer's number of the first message. Its messages to a partition are numbered from 0. */
  readonly baseSequence: number;
  readonly count: number;
  /** Bytes of the messages, for the counts. The bodies stay in the log. */
  readonly bytes: number;
  /**
   * How many partitions the client knew of when it chose this one by the keys of the messages; 0 if it
   * did not choose by key. @default {0}
   */
  readonly partitionCount?: number;
  /** What the messages ask for, absent where they are plain and without keys. */
  readonly details?: PublishDetails;
  /** The keys and headers of the messages, for queues that feed others. */
  readonly labels?: MessageLabels;
}

/** What each message of a batch asks for, read out of the bytes when somebody needs it. */
export interface PublishDetails {
  /** Whether a message asks for anything besides the order of its key. */
  readonly hasOptions: boolean;
  at(position: number): MessageDetails;
}

/** What one message asks for. */
export interface MessageDetails {
  readonly key?: string;
  /** It waits this long after it is published. */
  readonly delayMs?: number;
  /** It waits until this time, in milliseconds since the epoch. */
  readonly atMs?: number;
  /** It expires this long after it is published. */
  readonly ttlMs?: number;
  /** From 0 to 9; 9 goes first. */
  readonly priority?: number;
  /** It is not stored while another message with the same text is alive. */
  readonly unique?: string;
  /** With `unique`: instead, it is not stored for so long after the first message with the same text was. */
  readonly uniqueForMs?: number;
  /** With `unique`: its text counts only until it is first delivered. Not together with `uniqueForMs`. */
  readonly uniqueUntil?: "delivery";
  /** With `uniqueForMs`: another message with the text is a repeat only if it has the same digest. */
  readonly uniqueDigest?: string;
  /** With `uniqueForMs`: the hash of its key or, without one, of its text, by which the partition is chosen. */
  readonly placeHash?: number;
}

/**
 * What a consumer says about a message that it holds. Stored as one byte. `return` gives a message back without a
 * failure. Before feature level 2, a consumer ends instead.
 */
export const SettleOperation = { ack: 0, nack: 1, extend: 2, reject: 3, return: 4 } as const;
export type SettleOperation = (typeof SettleOperation)[keyof typeof SettleOperation];

/** The `consumerId` by which session 0 settles messages with shared leases. */
export const EVERYBODY = 1;

/** Ack, nack, extend, reject or return messages of one partition that a consumer holds, or that belong to no session. */
export interface SettleCommand {
  readonly kind: "settle";
  /** 0 for messages that `receive` has leased. That takes feature level 2. */
  readonly sessionId: number;
  /** Of session 0: `EVERYBODY`, who settles by any delivery of a message, or 0. */
  readonly consumerId: number;
  readonly partitionId: number;
  readonly operation: SettleOperation;
  readonly offsets: readonly number[];
  /** Which delivery of each message is meant. If that is not the current one, the message is left alone. */
  readonly deliveryCounts: readonly number[];
  /** How long the message waits; 0 for not at all. Without it, the back-off after a nack, and no time after a return. */
  readonly delayMs?: number;
  /** For a nack, a reject or a return: why, in up to 1,024 bytes. For people. */
  readonly reason?: string;
  /** The stack trace of the reason, for the dead letter. Ignored without the feature `errorStacks`. */
  readonly stack?: string;
  /** For an extension of loose leases: how long they last from now on, instead of as long as before. */
  readonly leaseMs?: number;
}

/** What became of each offset of a settle command. Stored as one byte. */
export const SettleStatus = {
  /** Done, or had been done before: acked messages stay acked. */
  ok: 0,
  /** This delivery is over, as its lease has ended, and the message is not acked. */
  leaseLost: 1,
  /** Nothing was done, as another lease of the same command is lost. This one goes on. */
  notDone: 2,
} as const;
export type SettleStatus = (typeof SettleStatus)[keyof typeof SettleStatus];

/**
 * Ack messages and publish others: all or nothing. The new messages are in the entry, and go to
 * their queues through the outbox.
 */
export interface SettleAndPublishCommand {
  readonly kind: "settleAndPublish";
  readonly sessionId: number;
  readonly consumerId: number;
  readonly partitionId: number;
  /** The acked messages, in rising order. */
  readonly offsets: readonly number[];
  readonly deliveryCounts: readonly number[];
  /** The session's number of this command, by which a repeat is recognised. */
  readonly sequence: number;
  /** The client has the answers to all lower numbers: they are not repeated, and can be forgotten. */
  readonly answeredBelow: number;
  /** Where each message of the entry goes. */
  readonly targets: readonly TransferTarget[];
}

/**
 * Messages from the outbox of a shard arrive in one partition: all or none. The keeper of that
 * outbox proposes these commands in the order of the ids.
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
  /** What its messages ask for; absent where they are plain and without keys. */
  readonly details?: PublishDetails;
  /** Their keys and headers. Absent where they come back to a queue: they are not copied again. */
  readonly labels?: MessageLabels;
  /** The partitions of their keys; absent where `details` is. */
  readonly keys?: MessageKeys;
}

/**
 * A schedule is due: publish its message, which is in the entry. The schedule keeper proposes it,
 * perhaps twice, or when this node no longer leads.
 */
export interface FireScheduleCommand {
  readonly kind: "fireSchedule";
  readonly partitionId: number;
  /** The schedule. */
  readonly number: number;
  /** The due time that it is fired for. */
  readonly dueMs: number;
  /** When it is due after that; 0 when never again. */
  readonly nextMs: number;
  /** Bytes of the message, for the statistics. */
  readonly bytes: number;
  /** What the message asks for; absent where it is plain and without a key. */
  readonly details?: PublishDetails;
  readonly labels?: MessageLabels;
}

/**
 * Messages of a partition that moves here. They are neighbours, and keep their offsets. Some may have ended:
 * nobody asks for those.
 */
export interface ArriveMessagesCommand {
  readonly kind: "arriveMessages";
  readonly partitionId: number;
  /** The revision of the queue's info that the partition knew in its old shard: it tells one move from another. */
  readonly revision: number;
  /** All messages below that are needed have arrived before. */
  readonly after: number;
  readonly firstOffset: number;
  readonly count: number;
}

/** All else there is to know of a partition that moves here. With the last part it begins to live here. */
export interface ArriveStateCommand {
  readonly kind: "arriveState";
  readonly partitionId: number;
  /** As with the messages. */
  readonly revision: number;
  /** How many parts came before these. */
  readonly after: number;
  readonly parts: readonly SnapshotPart[];
  readonly isLast: boolean;
  /** The shard that it comes from. */
  readonly from: number;
  /** When it was closed there, by the time of that log. */
  readonly closedMs: number;
  /** How far the calendar was ahead of that time. */
  readonly calendarAheadMs: number;
}

/** What the catalog wants a shard to do about a partition. `cancel`: it will not come there after all. */
export type PartitionAction = "create" | "update" | "delete" | "cancel";

/** The name of a command. */
export type CommandKind = keyof typeof COMMANDS;

/** A command that is declared without its fields. */
export type PackedCommand =
  | PublishCommand
  | SettleCommand
  | SettleAndPublishCommand
  | TransferCommand
  | FireScheduleCommand
  | ArriveMessagesCommand
  | ArriveStateCommand;

/** The command of that name. */
export type CommandOf<K extends CommandKind> = K extends PackedCommand["kind"]
  ? Extract<PackedCommand, { kind: K }>
  : Plain<{ readonly kind: K } & FieldsOf<(typeof COMMANDS)[K]>>;

/** What a row of the table declares; a field may be absent if there is a `?` behind its type. */
type FieldsOf<Row> = Row extends { readonly fields: infer F } ?
    & { readonly [N in keyof F as F[N] extends keyof FieldTypes ? N : never]: TypeOf<F[N]> }
    & { readonly [N in keyof F as F[N] extends `${string}?` ? N : never]?: TypeOf<F[N]> }
  : never;

type TypeOf<T> = T extends keyof FieldTypes ? FieldTypes[T]
  : T extends `${infer Name extends keyof FieldTypes}?` ? FieldTypes[Name]
  : never;

/** The same type, written as one object. */
type Plain<T> = { [N in keyof T]: T[N] } & unknown;

export type Command = CommandOf<CommandKind>;

/** A command about a schedule. */
export type ScheduleCommand = CommandOf<Extract<CommandKind, `${string}Schedule`>>;

/** What somebody may have written, besides packed commands. */
export type CommandFrom<S extends Sender> = {
  [K in PlainKind]: S extends (typeof COMMANDS)[K]["from"][number] ? CommandOf<K> : never;
}[PlainKind];

type PlainKind = Exclude<CommandKind, PackedCommand["kind"]>;
