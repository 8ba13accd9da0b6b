/**
 * The commands in the log of a shard: for each its number, who may have it written, since when, and its fields.
 *
 * They are declared only here. The types (`commands.ts`), the bytes (`wire/commands/command_codec.ts`), what a node
 * takes from others, and the table in `docs/PROTOCOL.md` follow. A new command is a row with a new number, a case in
 * `machine.ts`, and whoever proposes it. If older versions do not know it, it needs a level (`feature_level.ts`).
 *
 * @module
 */

import type { StoredToken, StoredUser } from "./users.ts";
import type { CommandKind, PartitionAction } from "./commands.ts";
import type { ListedNode } from "./member_list.ts";
import type { RememberedSnapshot } from "./machine_snapshot.ts";
import type { ScheduledMessage, ScheduleTiming } from "./schedule.ts";
import type { LettersToQueue, SkippedLetters } from "./redrive.ts";
import type { DeathReason } from "./transfer.ts";
import type { QueueSettings } from "./settings.ts";
import { FEATURES } from "./feature_level.ts";

/** Who may have a command written: clients, by a request; other nodes, as it is; the leader of the shard, by itself. */
export type Sender = "client" | "node" | "leader";

/** What a field can be. `wire/commands/command_codec.ts` has a reader for each. */
export interface FieldTypes {
  /** A whole number of 0 or more. */
  readonly uint: number;
  readonly uints: readonly number[];
  readonly integer: number;
  readonly boolean: boolean;
  readonly text: string;
  readonly texts: readonly string[];
  /** A feature level that this version understands. */
  readonly level: number;
  readonly settings: QueueSettings;
  readonly someSettings: Partial<QueueSettings>;
  readonly partitionAction: PartitionAction | "drain";
  readonly timing: ScheduleTiming;
  readonly message: ScheduledMessage;
  readonly token: StoredToken;
  readonly users: readonly StoredUser[];
  readonly nodes: readonly ListedNode[];
  readonly rememberedTexts: RememberedSnapshot;
  readonly letters: readonly LettersToQueue[];
  readonly skipped: readonly SkippedLetters[];
  readonly deathReason: DeathReason;
}

/** All there is to know of a command, but what it does. */
export interface CommandDeclaration {
  /** Its first byte. Part of the disk format: a number is never used again. */
  readonly code: number;
  readonly from: readonly Sender[];
  /** The feature level from which on it may be in the log. @default {0} */
  readonly level?: number;
  /**
   * The type of each field, with a `?` behind it where the field may be absent. Commands without are packed: they have
   * an interface in `commands.ts`, and a codec of their own.
   */
  readonly fields?: { readonly [name: string]: keyof FieldTypes | `${keyof FieldTypes}?` };
}

export const COMMANDS = {
  // Messages of clients.

  publish: { code: 1, from: ["client"] },
  settle: { code: 2, from: ["client"] },
  settleAndPublish: { code: 20, from: ["client"] },
  /**
   * Lease ready messages of a partition to no session: whoever knows the delivery settles it, by a `settle` of session
   * 0.
   */
  receive: {
    code: 62,
    from: ["client"],
    level: FEATURES.sessionlessLeases,
    fields: {
      partitionId: "uint",
      countMax: "uint",
      /** How long; 0 for as long as the queue says. */
      leaseMs: "uint",
      /** Whether the leases belong to everybody who receives the messages in this way. */
      shared: "boolean?",
      /** Whether several messages of a key may come together, in their order, where the queue is in order by key. */
      keyRuns: "boolean?",
    },
  },
  /** Remove a message that is ready or delayed. A repeat is refused, as the message is gone. */
  removeMessage: { code: 24, from: ["client"], fields: { partitionId: "uint", offset: "uint" } },
  /** Make a delayed message ready now. Rejected if the message is not delayed. */
  promoteMessage: {
    code: 25,
    from: ["client"],
    level: FEATURES.promotions,
    fields: { partitionId: "uint", offset: "uint" },
  },
  /** Remove all messages of a partition that nobody holds. */
  purgePartition: {
    code: 18,
    from: ["client"],
    fields: {
      partitionId: "uint",
      /** Whether those go, too, that somebody holds. Not before feature level 2. */
      leased: "boolean?",
    },
  },
  /**
   * Put acked messages back into a partition, as far as its history has them: those that were acked
   * at `sinceMs` or later, by an entry up to `untilIndex`. A repeat finds none.
   */
  replay: {
    code: 45,
    from: ["client"],
    fields: {
      partitionId: "uint",
      /** By the time of the log. */
      sinceMs: "uint",
      untilIndex: "uint",
    },
  },

  // Messages between queues.

  transfer: { code: 21, from: ["node"] },
  /** Messages of this shard's outbox have arrived. Idempotent. */
  transferDone: { code: 22, from: ["node"], fields: { ids: "uints" } },
  /** A partition has rejected transfers of this shard's outbox, as their keys have moved to another one. Idempotent. */
  rerouteTransfers: {
    code: 120,
    from: ["node"],
    level: FEATURES.keyRouting,
    fields: {
      queue: "text",
      /** The numbers of the two partitions. */
      from: "uint",
      to: "uint",
      ids: "uints",
      /** The highest id that `to` has stored from this shard. */
      takenId: "uint",
    },
  },
  /** A dead letter of this shard's outbox has arrived that was a request: it goes on to who has asked. Idempotent. */
  answerRequest: {
    code: 67,
    from: ["node"],
    level: FEATURES.replies,
    fields: {
      /** Of the transfer. */
      id: "uint",
      /** The queue for the answers to who has asked. */
      queue: "text",
    },
  },

  // Redrives that go on by themselves.

  /** Begin to bring back the dead letters that are in a partition now. A repeat begins no second redrive. */
  startRedrive: {
    code: 84,
    from: ["client"],
    level: FEATURES.redrives,
    fields: {
      partitionId: "uint",
      /** Chosen by the client. */
      id: "text",
      /** Where all go; without it, each goes back to the queue that it died in. */
      to: "text?",
      /** Only those that died in this queue. */
      diedIn: "text?",
      ratePerSecond: "uint?",
      /** Who begins it; absent in an open cluster. */
      user: "text?",
      // The fields below need the feature `selectiveRedrives`. See `Redrive`.
      deathReason: "deathReason?",
      ids: "texts?",
      limit: "uint?",
      awaited: "boolean?",
    },
  },
  /** Have no more letters go back. Idempotent. */
  cancelRedrive: {
    code: 85,
    from: ["client"],
    level: FEATURES.redrives,
    fields: { partitionId: "uint", id: "text" },
  },
  /** Send the next letters of a redrive on their way. */
  moveDeadLetters: {
    code: 86,
    from: ["leader"],
    level: FEATURES.redrives,
    fields: {
      partitionId: "uint",
      /** The redrive. */
      id: "text",
      /** How far it has come: if that is not so any more, nothing happens. */
      fromOffset: "uint",
      /** All letters below have had their turn then. */
      nextOffset: "uint",
      /** How many of them stay. */
      left: "uint",
      letters: "letters",
      // The fields below need the feature `selectiveRedrives`.
      /** The priority that is being scanned. Like `fromOffset`, it identifies a late command. */
      priority: "uint?",
      /** The letters counted in `left`, for an awaited redrive. */
      skipped: "skipped?",
      /** The ids of the redrive that were found, and the offset of each. */
      ids: "texts?",
      idOffsets: "uints?",
    },
  },
  /** The queue that all letters were to go to is gone. */
  failRedrive: {
    code: 87,
    from: ["leader"],
    level: FEATURES.redrives,
    fields: { partitionId: "uint", id: "text", reason: "text" },
  },

  // Sessions and their consumers.

  openSession: {
    code: 3,
    from: ["client", "node"],
    fields: {
      /** How long the session outlives its connection, before others get its messages. */
      timeoutMs: "uint",
      /** For people: `queue info` shows it. */
      clientName: "text",
      /**
       * The name under which it publishes. It goes on where the last session of that name ended. If
       * that session is still alive, this ends it.
       */
      producer: "text?",
      /** Who opens it; absent in an open cluster. */
      user: "text?",
      /**
       * The session is one of another shard, and has this id here (`foreign_ids.ts`): it uses a partition that has
       * moved. Its client attaches it next. If it is known here already, nothing happens.
       */
      sessionId: "uint?",
      /** Whether it was just opened in the other shard. Only then it takes the name of a producer away from another session. */
      isNew: "boolean?",
    },
  },
  /** The session has a connection again. */
  attachSession: { code: 4, from: ["client"], fields: { sessionId: "uint" } },
  /**
   * The session lost a connection: its time-out starts, unless it has been attached again since.
   * Without that condition, late news of an old connection would cut off the new one.
   */
  detachSession: {
    code: 5,
    from: ["leader"],
    fields: {
      sessionId: "uint",
      /** The log index of the command that attached the session over that connection. */
      attachIndex: "uint",
    },
  },
  /** The client ends its session. The messages that it holds are ready again at once. */
  closeSession: { code: 6, from: ["client", "leader"], fields: { sessionId: "uint" } },
  /** Start a consumer of a partition, or change it. Idempotent. */
  attachConsumer: {
    code: 7,
    from: ["client"],
    fields: {
      sessionId: "uint",
      /** Chosen by the client, unique within its session. */
      consumerId: "uint",
      partitionId: "uint",
      /** How many messages it may hold at once, 1 or more. */
      prefetch: "uint",
      /** Whether the client is to be told, once, when nothing is ready: by a `drained` effect. */
      drain: "boolean",
      /** How long it holds a message; 0 for as long as the queue says. */
      leaseMs: "uint?",
    },
  },
  /** The client ends a consumer. The messages that it holds are ready again at once. */
  detachConsumer: {
    code: 8,
    from: ["client"],
    fields: { sessionId: "uint", consumerId: "uint", partitionId: "uint" },
  },

  // The shard itself.

  /** The first command of a new leader. Every session gets its full time-out again, to find that leader. */
  beginTerm: { code: 9, from: ["leader"], fields: {} },
  /** Does nothing itself. Its timestamp lets time pass on a quiet shard. */
  tick: {
    code: 10,
    from: ["client", "leader"],
    fields: {
      /** For the broker, which hashes the state right after this command. The machine ignores it. */
      mark: "uint?",
    },
  },
  /** All nodes understand this feature level: the shard follows its rules from here on. */
  raiseLevel: { code: 46, from: ["node", "leader"], fields: { level: "level" } },
  /**
   * Clocks were set: from here on, the calendar is this far ahead of the time of the log, or behind
   * it where the number is negative. The time of the log goes on evenly.
   */
  setCalendar: {
    code: 47,
    from: ["leader"],
    level: FEATURES.calendar,
    fields: { aheadMs: "integer" },
  },

  // Partitions. The keeper of the catalog proposes these.

  /** A partition comes to live in this shard. Idempotent. */
  createPartition: {
    code: 11,
    from: ["node"],
    fields: {
      partitionId: "uint",
      queueId: "uint",
      queueName: "text",
      partitionNumber: "uint",
      settings: "settings",
      paused: "boolean?",
      /** The revision of the queue's info. @default {0} */
      revision: "uint?",
      /** See `PartitionIdentity`. */
      growingFrom: "uint?",
      /** See `PartitionIdentity`. */
      feedPartitions: "uints?",
    },
  },
  /** The queue of a partition has changed. Idempotent; an older revision than the last one is ignored. */
  updatePartition: {
    code: 17,
    from: ["node"],
    fields: {
      partitionId: "uint",
      revision: "uint",
      settings: "settings",
      paused: "boolean",
      /** See `PartitionIdentity`. */
      growingFrom: "uint?",
      /** See `PartitionIdentity`. */
      movingTo: "uint?",
      /** See `PartitionIdentity`. */
      feedPartitions: "uints?",
    },
  },
  /**
   * Texts that are unique for a time, as an old partition of a growing queue remembers them: they belong to this new one
   * from now on. Idempotent.
   */
  inheritTexts: {
    code: 66,
    from: ["node"],
    level: FEATURES.deduplicationWindows,
    fields: {
      partitionId: "uint",
      /** The number of the old partition. */
      from: "uint",
      /** When they were sent, by the time of its log. */
      atMs: "uint",
      /** Whether these are the last ones. */
      isLast: "boolean",
      texts: "rememberedTexts",
    },
  },
  /** Delete a partition with everything in it. Idempotent. */
  deletePartition: { code: 12, from: ["node"], fields: { partitionId: "uint" } },

  // Partitions that move. The keeper of moves proposes these; `flowmq restore` has partitions arrive in the same way.

  /**
   * A partition that is to move stands still from now on, so that its state can be copied to its new shard.
   * Idempotent.
   */
  closePartition: {
    code: 51,
    from: ["node"],
    level: FEATURES.queueMoves,
    fields: { partitionId: "uint" },
  },
  /** A partition that was closed here, or was to move here, lives in another shard. Idempotent. */
  leavePartition: {
    code: 52,
    from: ["node"],
    level: FEATURES.queueMoves,
    fields: {
      partitionId: "uint",
      /** The revision of its queue's info that it knew when it was closed, or by which it stays. */
      revision: "uint",
      /** Where it lives. */
      shard: "uint",
    },
  },
  arriveMessages: { code: 53, from: ["client", "node"], level: FEATURES.queueMoves },
  arriveState: { code: 54, from: ["client", "node"], level: FEATURES.queueMoves },

  // The catalog, in shard 0.

  /** Make a queue. One that exists with the same settings is fine. */
  createQueue: {
    code: 13,
    from: ["client", "node"],
    fields: {
      name: "text",
      settings: "settings",
      /** How many shards the cluster has. Partitions are spread over them. */
      shardCount: "uint",
      /** An existing queue is fine whatever its settings, as a client only wants to publish. */
      acceptExisting: "boolean",
    },
  },
  /** Change a queue. What is absent stays as it is. */
  editQueue: {
    code: 16,
    from: ["client"],
    fields: {
      name: "text",
      settings: "someSettings",
      /** Whether its messages wait. */
      paused: "boolean?",
      /** How many shards the cluster has. New partitions are spread over them. */
      shardCount: "uint?",
    },
  },
  /** Delete a queue. The keeper has its partitions deleted. */
  deleteQueue: {
    code: 14,
    from: ["client", "leader"],
    fields: {
      name: "text",
      /** Only if it is this queue, and nobody has changed it since. Not before feature level 2. */
      queueId: "uint?",
      revision: "uint?",
    },
  },
  /** Make a queue that comes back from a backup. Nobody uses it before `endRestoration`: its partitions are still to arrive. */
  restoreQueue: {
    code: 74,
    from: ["client"],
    level: FEATURES.restores,
    fields: {
      name: "text",
      settings: "settings",
      /** Whether its messages wait. */
      paused: "boolean",
      /** See `PartitionIdentity`. */
      growingFrom: "uint?",
      /** A random text, by which one restoration is told from others. */
      restoration: "text",
      /** How many shards the cluster has. Partitions are spread over them. */
      shardCount: "uint",
    },
  },
  /** All partitions that a restoration brings have arrived: from now on its queues can be used. Idempotent. */
  endRestoration: {
    code: 75,
    from: ["client"],
    level: FEATURES.restores,
    fields: { restoration: "text", shardCount: "uint" },
  },
  /** Like `restoreQueue`, for a restore that holds a lease and may replace queues. Idempotent. */
  stageQueue: {
    code: 111,
    from: ["client"],
    level: FEATURES.atomicRestores,
    fields: {
      name: "text",
      settings: "settings",
      paused: "boolean",
      growingFrom: "uint?",
      restoration: "text",
      /** Whether the commit replaces a queue of this name. Until then, that queue stays in use. */
      replace: "boolean",
      shardCount: "uint",
    },
  },
  /** Put all staged queues of a restore in place, or none. Does nothing if the restore is committed or aborted already. */
  commitRestoration: {
    code: 112,
    from: ["client"],
    level: FEATURES.atomicRestores,
    fields: {
      restoration: "text",
      /** The number of queues that the client has filled, and their highest id. The staged queues must be these. */
      queues: "uint",
      lastQueueId: "uint",
      shardCount: "uint",
    },
  },
  /** Delete the staged queues of a restore. Does nothing if it is committed. */
  abortRestoration: {
    code: 113,
    from: ["client", "leader"],
    level: FEATURES.atomicRestores,
    fields: { restoration: "text" },
  },
  /** A backup is complete and synced. Shard 0 stores the date of this command. */
  recordBackup: {
    code: 110,
    from: ["client"],
    level: FEATURES.backupTimes,
    fields: { isPartial: "boolean" },
  },
  /** Have the partitions of a queue move to other shards, while it is in use. */
  moveQueue: {
    code: 55,
    from: ["client"],
    level: FEATURES.queueMoves,
    fields: {
      name: "text",
      /** Where to: the first partition goes to the first shard, and so on, in turns. Without it, where the fewest live. */
      shards: "uints?",
      /** How many shards the cluster has. */
      shardCount: "uint",
    },
  },
  /** Have the partitions of a queue stay that are to move. Those that are closed by now go on. */
  cancelMove: { code: 60, from: ["client"], level: FEATURES.queueMoves, fields: { name: "text" } },
  /**
   * A shard has carried out a task for a partition; or, as the action `drain`, the messages from before the queue grew
   * have ended.
   */
  partitionDone: {
    code: 15,
    from: ["node"],
    fields: {
      partitionId: "uint",
      /**
       * Which task. Without it, a late "create" could pass for the "delete" that the catalog waits for:
       * the info would go, and the partition would live on.
       */
      action: "partitionAction",
      /** The revision of the queue's info that was carried out. There may be a newer one. @default {0} */
      revision: "uint?",
      /** Of a partition that was to move: the shard that has deleted it. It has to go from the other one, too. */
      shard: "uint?",
    },
  },
  /** A partition lives in the shard that it was to move to. Idempotent. */
  partitionMoved: {
    code: 56,
    from: ["node"],
    level: FEATURES.queueMoves,
    fields: {
      queueName: "text",
      partitionId: "uint",
      /** The revision that the partition knew: this may be late news of an earlier move. */
      revision: "uint",
      shard: "uint",
    },
  },

  // Users: shard 0 has them, and the others a copy.

  /**
   * Make a user, or change one. What is absent stays as it is. Each token is a new one, so a command with a token that
   * the user has is a repeat, and changes nothing.
   */
  setUser: {
    code: 48,
    from: ["client", "leader"],
    level: FEATURES.users,
    fields: {
      name: "text",
      /** Whether the user is to be made. */
      create: "boolean",
      allow: "texts?",
      /** `createdAtMs` becomes the date of the command. There is no `secret` before feature level 2. */
      addToken: "token?",
      /** The hash, or as many of its first digits as tell it from the user's others. */
      removeToken: "text?",
    },
  },
  removeUser: { code: 49, from: ["client"], level: FEATURES.users, fields: { name: "text" } },
  /**
   * Bring the copy up to date. Idempotent. The reply has the revision of the shard: what is older, or leaves out changes
   * that the shard does not have, changes nothing.
   */
  copyUsers: {
    code: 50,
    from: ["node"],
    level: FEATURES.users,
    // As in `UserChanges`.
    fields: { since: "uint", revision: "uint", users: "users" },
  },

  /** Add the users of a backup that are not there. Idempotent. */
  restoreUsers: {
    code: 76,
    from: ["client"],
    level: FEATURES.restores,
    fields: { users: "users" },
  },

  // The number of shards, in shard 0: see `shard_numbers.ts`.

  /** There are to be more shards. */
  addShards: {
    code: 57,
    from: ["client"],
    level: FEATURES.addedShards,
    fields: {
      /** How many there are, unless shard 0 knows better. */
      from: "uint",
      /** How many there are to be. */
      to: "uint",
    },
  },
  /**
   * A node asks whether it may found the new shards, as one that has never had a replica of them. Later it tells that it
   * has its replicas.
   */
  foundShards: {
    code: 58,
    from: ["node"],
    level: FEATURES.addedShards,
    fields: {
      /** How many shards there are to be. */
      count: "uint",
      node: "uint",
      /** Of its data directory. */
      incarnation: "text",
      hasReplicas: "boolean?",
    },
  },
  /** The new shards work: there are this many now. */
  shardsAdded: { code: 59, from: ["node"], level: FEATURES.addedShards, fields: { count: "uint" } },

  // The nodes of the cluster, in shard 0: see `member_table.ts`.

  /** Who is there. Only the first such command counts. */
  beginMembers: {
    code: 68,
    from: ["leader"],
    level: FEATURES.members,
    fields: {
      /** A random text, by which nodes tell this cluster from others. */
      uid: "text",
      nodes: "nodes",
      shardCount: "uint",
    },
  },
  /** A node with an empty directory joins. It gets a number that no node has had. */
  addNode: {
    code: 69,
    from: ["client"],
    level: FEATURES.members,
    fields: {
      peerAddress: "text",
      /** Of its data directory. */
      incarnation: "text",
      /** Who lets it in, if that user may do so only a few times. */
      user: "text?",
    },
  },
  /** Let a node go. */
  removeNode: {
    code: 70,
    from: ["client", "leader"],
    level: FEATURES.members,
    fields: { node: "uint" },
  },
  /** The other nodes reach a node at another address now. */
  moveNode: {
    code: 71,
    from: ["node"],
    level: FEATURES.members,
    fields: { node: "uint", peerAddress: "text" },
  },
  /** Have a node lead no shard, or let it lead again. */
  drainNode: {
    code: 72,
    from: ["client"],
    level: FEATURES.members,
    fields: { node: "uint", isDrained: "boolean" },
  },
  /** The replicas of a shard are in line with this revision of the list. */
  followMembers: {
    code: 73,
    from: ["node"],
    level: FEATURES.members,
    fields: {
      shard: "uint",
      revision: "uint",
      /** The joining nodes that the shard still lacks. Feature level 3. */
      missing: "uints?",
    },
  },

  // Schedules.

  /** Make a schedule, unless there is one that does the same. */
  addSchedule: {
    code: 30,
    from: ["client"],
    fields: {
      partitionId: "uint",
      id: "text",
      timing: "timing",
      message: "message",
      /** When it is due first. */
      nextMs: "uint",
      /** Whether a schedule that does something else is changed; that takes feature level 2. */
      replace: "boolean?",
    },
  },
  removeSchedule: { code: 31, from: ["client"], fields: { partitionId: "uint", id: "text" } },
  /** Pause a schedule. Idempotent. */
  pauseSchedule: { code: 32, from: ["client"], fields: { partitionId: "uint", id: "text" } },
  /** Let a paused schedule go on. Idempotent. */
  resumeSchedule: {
    code: 33,
    from: ["client"],
    fields: {
      partitionId: "uint",
      id: "text",
      /** The schedule that `nextMs` was worked out for: another one may have its id by now. */
      number: "uint",
      /** When it is due next. */
      nextMs: "uint",
    },
  },
  fireSchedule: { code: 34, from: ["leader"] },
  /** Clocks were set, and a schedule is due at another time than the one it waits for. */
  planSchedule: {
    code: 61,
    from: ["leader"],
    level: FEATURES.scheduleUpdates,
    fields: {
      partitionId: "uint",
      /** The schedule. */
      number: "uint",
      /** The time that it waited for when the new one was worked out. */
      fromMs: "uint",
      /** How far the calendar was ahead of the log then. */
      aheadMs: "integer",
      /** When it is due next; 0 for never. */
      nextMs: "uint",
    },
  },
} as const satisfies { readonly [kind: string]: CommandDeclaration };

/** Looks a command up in the table. */
export function declarationOf(kind: CommandKind): CommandDeclaration {
  return COMMANDS[kind];
}
