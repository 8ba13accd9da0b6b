/// <reference lib="esnext.disposable" />
/**
 * Users as plain data: in commands, answers and snapshots.
 *
 * @module
 */
/** What a token is known by. */
interface TokenRecord {
    /** SHA-256 of the token, in 64 hexadecimal digits. The first twelve are its id for people. */
    readonly hash: string;
    /** For people: where the token is used. */
    readonly label?: string;
    /** Dates, in milliseconds since 1970. */
    readonly createdAtMs: number;
    /** From this date on, the token is refused. @default {never} */
    readonly endsAtMs?: number;
    /** Of a token that is a key for the SQS API, too: by what programs name it. */
    readonly accessKeyId?: string;
}
/** A user. */
interface UserRecord {
    /** The user's name. */
    readonly name: string;
    /** Permissions such as `publish=orders.*`, sorted. */
    readonly allow: readonly string[];
    /** In the order in which they were added. */
    readonly tokens: readonly TokenRecord[];
}
/**
 * A token as shard 0 keeps it: where it is a key for the SQS API, with the token itself, as its signatures cannot be
 * checked by the hash. Nobody is told the secret, and other shards have no copy of it.
 */
interface StoredToken extends TokenRecord {
    /** Not before feature level 2. */
    readonly secret?: string;
}
/** A user as shard 0 keeps it. */
interface StoredUser extends UserRecord {
    readonly tokens: readonly StoredToken[];
}

/**
 * The nodes of the cluster, as shard 0 has them written down since feature level 2.
 *
 * @module
 */
/** A node of the cluster. */
interface ListedNode {
    /** Its number. No other node ever gets it. */
    readonly id: number;
    /** Where the other nodes reach it, as `host:port`. */
    readonly peerAddress: string;
    /** Of its data directory when it joined; absent for the nodes that were there before there was a list. */
    readonly incarnation?: string;
    /** `joining`: not all shards have it yet. `leaving`: not all shards have let it go. Otherwise absent. */
    readonly change?: "joining" | "leaving";
    /** The revision of the list that brought the change. */
    readonly since?: number;
    /** Whether it is to lead no shard. */
    readonly isDrained?: boolean;
}
/** The list of all nodes. */
interface MemberList {
    /** Tells the cluster from every other one: a random text. */
    readonly uid: string;
    /** One more after each change that shards have to follow. */
    readonly revision: number;
    /** In the order of their numbers. */
    readonly nodes: readonly ListedNode[];
    /** The highest number that a node has ever had. */
    readonly lastId: number;
    /** By shard: the newest revision that its replicas follow. */
    readonly followed: readonly number[];
}

/**
 * Which messages of a queue other queues get copies of.
 *
 * @module
 */
/** Another queue that gets copies of new messages: of all, or of those that fit. */
interface Feed {
    /** Its name. */
    readonly queue: string;
    /** Only messages with this key. A star stands for any text: `eu-*`. @default {all messages} */
    readonly key?: string;
    /** Only messages that have all of these headers. A star in a value stands for any text. */
    readonly headers?: {
        readonly [name: string]: string;
    };
}

/**
 * The tags of a queue: what people and programs note down about it, as names with texts. The cluster only keeps them.
 *
 * @module
 */
/** The tags of a queue by their names. */
type Tags = Readonly<Record<string, string>>;
/** Tags to be set, and with `null` to be removed. Others stay as they are. */
type TagChanges = Readonly<Record<string, string | null>>;

/** Settings of a queue. Every field has a value: see {@linkcode queueSettings}. */
interface QueueSettings {
    /** How many partitions it has: more of them spread the load over more shards. @default {1} */
    readonly partitions: number;
    /** How long a consumer holds a message before it goes to another. @default {30_000} */
    readonly leaseMs: number;
    /**
     * How many messages may wait and be leased, shared evenly by the partitions; 0 is without limit.
     * @default {0}
     */
    readonly maxMessages: number;
    /**
     * How many bytes the messages may have that wait and are leased, shared evenly by the partitions; 0 is
     * without limit. @default {0}
     */
    readonly maxBytes: number;
    /** What happens when there are so many: new ones wait at the publisher, or old ones go. @default {"reject"} */
    readonly overflow: "reject" | "dropOldest";
    /** A message that has failed so often goes to the dead-letter queue; 0 for never. @default {10} */
    readonly maxDeliveries: number;
    /** How long a message waits after its first failure; 0 for not at all. @default {100} */
    readonly backoffFirstMs: number;
    /** The longest it waits after a failure. @default {60_000} */
    readonly backoffMaxMs: number;
    /** How many times longer it waits after each further failure. @default {2} */
    readonly backoffFactor: number;
    /** By how much the wait is spread, up and down. @default {20} */
    readonly backoffJitterPercent: number;
    /** How long a message lives that nobody acks; 0 for ever. @default {0} */
    readonly ttlMs: number;
    /** Whether a message that expires goes to the dead-letter queue. @default {false} */
    readonly deadLetterExpired: boolean;
    /**
     * After so many deliveries in a row that passed over an older message of less priority, the oldest one
     * is delivered; 0 for strict priority. @default {0}
     */
    readonly starvationLimit: number;
    /** What is delivered one after the other: nothing, or the messages of each key. @default {"fifo"} */
    readonly order: "fifo" | "key";
    /** How many messages of a key may be with consumers at a time; 0 for any number. @default {0} */
    readonly keyConcurrency: number;
    /**
     * How many messages of a key may be delivered in a second; 0 for any number. 0.5 is one in two seconds.
     * @default {0}
     */
    readonly keyRatePerSecond: number;
    /** Whether keys take turns. They do anyway in an order by key, and with limits. @default {false} */
    readonly fairKeys: boolean;
    /**
     * For how long it is remembered what happened to messages, and for how long acked ones can be brought
     * back; 0 for not at all. @default {0}
     */
    readonly historyMs: number;
    /** How long a new message waits that does not say so itself. @default {0} */
    readonly delayMs: number;
    /**
     * How many messages may be delivered in a second, shared evenly by the partitions; 0 for any number. 0.5 is one in
     * two seconds. @default {0}
     */
    readonly ratePerSecond: number;
    /** The queue for its dead letters; empty for the one with its own name and `.dead`. @default {""} */
    readonly deadLetterQueue: string;
    /** Whether it is for dead letters, as those are whose names end in `.dead`: nothing dies there. @default {false} */
    readonly forDeadLetters: boolean;
    /** Other queues that get copies of its new messages. @default {[]} */
    readonly feeds: readonly Feed[];
    /** Whether messages that other queues get do not stay in this one. @default {false} */
    readonly feedsOnly: boolean;
    /** The queue ends when nobody has consumed from it for so long; 0 for never. @default {0} */
    readonly removeUnusedMs: number;
    /** What people and programs note down about it, as names with texts. The cluster only keeps them. @default {{}} */
    readonly tags: Tags;
    /**
     * How many bytes key, headers and body of a message may have together; 0 for as many as a node takes. It is for
     * those who publish here: messages that come from other queues are never refused. @default {0}
     */
    readonly messageBytesMax: number;
    /** How long those wait for a message who receive without a consumer, and do not say it. @default {0} */
    readonly receiveWaitMs: number;
}
/** Some settings, as they are asked for. */
interface GivenSettings extends Partial<QueueSettings> {
    /**
     * Single tags to be set, and with `null` to be removed. The others stay as they are, so those who change different ones
     * do not undo each other's changes.
     */
    readonly changeTags?: TagChanges;
}

/**
 * What is known of queues and their partitions: in the catalog, and in the shards where partitions live.
 *
 * @module
 */

/** The catalog's info of a queue. */
interface QueueInfo {
    /** Unique in the cluster, and never used again. */
    readonly id: number;
    /** 1 to 255 bytes of UTF-8 without control characters. */
    readonly name: string;
    /** As they are now. */
    readonly settings: QueueSettings;
    /** Nothing is delivered; publishes and acks go on. */
    readonly paused: boolean;
    /** Counts its changes. */
    readonly revision: number;
    /** In the order of their numbers. */
    readonly partitions: readonly PartitionInfo[];
    /** `creating` until every shard concerned has its partition; `deleting` until it has none. */
    readonly state: "creating" | "ready" | "deleting";
    /** While it is getting more partitions: how many it had before. */
    readonly growingFrom?: number;
    /** While it comes back from a backup: the restoration that brings it. Until then it is `creating`. */
    readonly restoration?: string;
}
/** The catalog's info of a partition. */
interface PartitionInfo {
    /** Unique in the cluster, and never used again. */
    readonly id: number;
    /** Its place in its queue, from 0. */
    readonly number: number;
    /** The shard it lives in. */
    readonly shard: number;
    /** The shard that it is moving to. */
    readonly movingTo?: number;
    /** The revision of the info by which it began to move. */
    readonly movingSince?: number;
    /** The move was cancelled. It is over when the shards know, or the partition has arrived all the same. */
    readonly isCancelled?: boolean;
}

/**
 * Redrives that go on by themselves: dead letters go back, while nobody waits for it. See
 * `queue/machine/redrive_commands.ts`.
 *
 * @module
 */
/** `failed`: the queue that all were to go to was deleted. */
type RedriveState = "running" | "done" | "cancelled" | "failed";
/** A redrive, as clients see it. All times are dates. */
interface RedriveInfo {
    /** The name by which it can be cancelled. */
    readonly id: string;
    /** `failed`: the queue `to` was deleted. */
    readonly state: RedriveState;
    /** The queue that all go to; absent where each goes back to the queue that it died in. */
    readonly to?: string;
    /** Only those that died in this queue go back, where several queues have their dead letters in one. */
    readonly diedIn?: string;
    /** How many may go back in a second. */
    readonly ratePerSecond?: number;
    /** How many dead letters waited when it began, also those of other queues that have theirs in the same one. */
    readonly total: number;
    /** How many have gone back. */
    readonly moved: number;
    /** How many stay, as they cannot go back or were with a consumer. */
    readonly left: number;
    /** When it began, in milliseconds since 1970. */
    readonly startedAtMs: number;
    /** When it ended, in milliseconds since 1970. */
    readonly endedAtMs?: number;
    /** Why it has failed. */
    readonly reason?: string;
}

/**
 * Recurring schedules as plain data, the same in commands, snapshots and replies.
 *
 * @module
 */
/**
 * When a schedule is due: by a cron expression in a time zone, or at equal distances. The leader
 * works out the times; the machine only compares them.
 */
type ScheduleTiming = {
    readonly cron: string;
    readonly timeZone: string;
} | {
    readonly everyMs: number;
};
/** What a schedule publishes each time. */
interface ScheduledMessage {
    readonly key?: string;
    /** Names to values. */
    readonly headers: {
        readonly [name: string]: string;
    };
    readonly body: Uint8Array;
    /** How long each message lives after it is published. */
    readonly ttlMs?: number;
    /** From 0 to 9. @default {0} */
    readonly priority?: number;
    /** How long each message waits after its due time. */
    readonly delayMs?: number;
    /** A message is not stored while another one with this text is in the partition. */
    readonly unique?: string;
    /** With `unique`: only while the other one has not been delivered. */
    readonly uniqueUntil?: "delivery";
}
/** A schedule without its message. */
interface ScheduleInfo {
    /** What people call it. */
    readonly id: string;
    /** When it is due. */
    readonly timing: ScheduleTiming;
    /** The key of its message, where it has one. */
    readonly key?: string;
    /** How long the body of its message is. */
    readonly bodyBytes: number;
    /** How long each message lives, where it says so itself. */
    readonly ttlMs?: number;
    /** The priority of its messages, where that is not 0. */
    readonly priority?: number;
    /** How long each message waits after its due time, if it does. */
    readonly delayMs?: number;
    /** The text that its messages are unique by, if they are. */
    readonly unique?: string;
    /** Whether they are so only until they are delivered. */
    readonly uniqueUntil?: "delivery";
    /** Whether it is paused. */
    readonly paused: boolean;
    /** When it is due next, in milliseconds since the epoch; 0 when never again. */
    readonly nextMs: number;
    /** The due time that it was fired for last, 0 before the first. */
    readonly lastMs: number;
    /** How often it was fired. */
    readonly fired: number;
}

/** Why a message died. It is the value of the header `flowmq-dead-reason`. */
type DeathReason = "maxDeliveries" | "rejected" | "expired";

/**
 * The commands in the Raft log of a shard. Nothing else changes its state.
 *
 * All ids are safe integers. A command is plain data; `wire/` turns it into bytes. `command_table.ts` declares them all.
 * Those with messages, and settles, are packed: what they have stands here.
 *
 * @module
 */

/**
 * What a consumer says about a message that it holds. Stored as one byte. `return` gives a message back without a
 * failure. Before feature level 2, a consumer ends instead.
 */
declare const SettleOperation: {
    readonly ack: 0;
    readonly nack: 1;
    readonly extend: 2;
    readonly reject: 3;
    readonly return: 4;
};
type SettleOperation = (typeof SettleOperation)[keyof typeof SettleOperation];
/** Ack, nack, extend, reject or return messages of one partition that a consumer holds, or that belong to no session. */
interface SettleCommand {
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
    /** For an extension of loose leases: how long they last from now on, instead of as long as before. */
    readonly leaseMs?: number;
}

/**
 * What a message asks of its queue beside being delivered, as bytes of its record.
 *
 * ```text
 * u8 fields     1 delay, 2 at, 4 ttl, 8 priority, 16 unique; other bits 0
 * then those that there are, in this order:
 * u64 delayMs | u64 atMs | u64 ttlMs | u8 priority | u16 bytes, unique: text
 * ```
 *
 * A message that asks for nothing has no such bytes. One that asks for a delay of 0 does not want that of its queue: it
 * is due one millisecond after 1970 began, which older versions understand, too.
 *
 * @module
 */
/** What a message asks of its queue. Whatever is absent was not asked for. */
interface MessageOptions {
    /**
     * Nobody gets it before so long after it was published; not together with `atMs`. With neither, the queue says how
     * long.
     */
    readonly delayMs?: number;
    /** Nobody gets it before this time, in milliseconds since the epoch. */
    readonly atMs?: number;
    /** It expires so long after it was published. */
    readonly ttlMs?: number;
    /** From 0 to 9: those of a higher one go first. */
    readonly priority?: number;
    /** Not stored as long as an earlier message with the same text waits or is held. */
    readonly unique?: string;
}

/**
 * One message as bytes, the same in a publish command, in the log, and in a deliver frame.
 *
 * ```text
 * u8 flags   1 key, 2 headers, 4 options; other bits 0
 * [u16 bytes, key: text] [u32 bytes, headers: CBOR map text → text] [options, see message_options.ts]
 * body
 * ```
 *
 * @module
 */

/** The headers of a message: names to values, both text. */
type MessageHeaders = {
    readonly [name: string]: string;
};

/**
 * What a publish command says of messages whose text is unique for a time, or until their delivery.
 *
 * It stands behind the messages, and not in their records: consumers of older versions read those, and a record goes on
 * to other queues, where the time means nothing.
 *
 * ```text
 * for each such message, in their order:
 * u32 position | u64 uniqueForMs, 0 until the first delivery | u8 bytes, digest: text
 * ```
 *
 * @module
 */
/** For how long the text of a message is unique, if not for as long as the message is alive. */
interface UniqueTime {
    /** Counts from the first message with the text, in milliseconds. */
    readonly uniqueForMs?: number;
    /** Instead: until the message is first delivered. */
    readonly uniqueUntil?: "delivery";
    /** With `uniqueForMs`: another message with the text is a repeat only if it has the same digest. */
    readonly uniqueDigest?: string;
}

/**
 * The packed layout of a publish command. The client lays the messages out once. The same bytes are replicated and
 * written to every disk, and consumers get slices of them.
 *
 * ```text
 *  0  the command header, see command_header.ts; its u16 at 2 is how many partitions the queue had when
 *     the client chose this one by the keys of the messages, or 0 if it was not chosen by keys
 * 16  u64 sessionId
 * 24  u64 baseSequence
 * 32  u32 count
 * 36  u32 features: 1 some message has options, 2 some message has a key, 4 some message is unique for a time, or until its delivery;
 *     other bits 0
 * 40  u32 × count   where each message ends, counted from the beginning of the message area
 *     message area: one record after the other, see message_record.ts
 *     with feature 4: for how long messages are unique, see unique_times.ts
 * ```
 *
 * A log from before there were features says 0 there, whatever is in its messages.
 *
 * @module
 */

/** The fields of a publish command besides its messages. */
interface PublishTarget {
    /** The shard of the partition. */
    readonly shard: number;
    /** The session in that shard. */
    readonly sessionId: number;
    /** Where to. */
    readonly partitionId: number;
    /** The number of the first message. */
    readonly baseSequence: number;
    /** How many partitions the queue had when this one was chosen by keys. @default {0: it was not} */
    readonly partitionCount?: number;
}
/**
 * Messages on their way into one publish command.
 *
 * Each body is copied into the message area when the message is added: the caller may use its array again at once.
 * Areas of consecutive batches lie one behind the other in large chunks, so that small batches cost no allocation of
 * their own.
 *
 * @example Usage
 * ```ts
 * import { decodeMessage } from "./message_record.ts";
 * import { messageEnd, messageStart, PublishArena, PublishBatch } from "./publish_batch.ts";
 *
 * const batch = new PublishBatch(new PublishArena());
 * batch.add("hello", "key-1");
 * const command = batch.encodeCommand({ shard: 0, sessionId: 7, partitionId: 3, baseSequence: 0 });
 * const message = decodeMessage(command, messageStart(command, 0), messageEnd(command, 0));
 * if (message.key !== "key-1" || message.body.length !== 5) throw new Error("not what went in");
 * ```
 */
declare class PublishBatch {
    #private;
    /**
     * Begins an empty batch. Only the newest batch of an arena may be added to.
     *
     * @param arena Where the bytes go.
     */
    constructor(arena: PublishArena);
    /** How many messages it holds. */
    get count(): number;
    /** How long its message area is. */
    get bytes(): number;
    /**
     * Adds a message.
     *
     * @param body Copied; text becomes UTF-8.
     * @param key At most 65,535 bytes of UTF-8.
     * @param time For how long it is unique by the text in its options, if not for as long as it is alive.
     * @returns How many bytes the message takes in the area.
     * @throws {RangeError} when the key is too long.
     */
    add(body: string | Uint8Array, key?: string, headers?: Uint8Array, options?: Uint8Array, time?: UniqueTime): number;
    /**
     * Adds a message that is laid out already.
     *
     * @param record A message as it is in a command that was checked; copied.
     */
    addRecord(record: Uint8Array, time?: UniqueTime): void;
    /** Whether some message is unique for a time. */
    get hasTimes(): boolean;
    /** For how long a message is unique, if it asks for that. */
    timeAt(position: number): UniqueTime | undefined;
    /**
     * Looks at a message.
     *
     * @param position From 0.
     */
    recordAt(position: number): Uint8Array;
    /** How many bytes key, headers and body of a message have together. */
    contentBytesAt(position: number): number;
    /** Lays out everything before the message area, frame header included. Frame = head + tail. */
    encodeHead(type: number, correlationId: number, target: PublishTarget): Uint8Array;
    /** The messages: a view that stays valid. */
    get area(): Uint8Array;
    /** The messages, and what follows them in the command. It stays valid. */
    get tail(): Uint8Array;
    /** Makes the whole command in one piece. */
    encodeCommand(target: PublishTarget): Uint8Array;
}
/**
 * Memory for message areas: a chunk that batches share, one behind the other. Chunks grow with what
 * goes through, so that a quiet queue costs little and a busy one seldom asks for memory.
 */
declare class PublishArena {
    #private;
    /** The chunk in use. Those before it live as long as a batch in them. */
    chunk: Uint8Array;
    /** How much of the chunk is taken. */
    used: number;
    /**
     * Makes an arena.
     *
     * @param chunkBytesMax The most to ask memory for at once, but for a batch that needs more.
     */
    constructor(chunkBytesMax?: number);
    /** Begins a new chunk. */
    renew(bytes: number): void;
}

/**
 * Readers of structured data. A reader checks a value and gives it its type. What is made of them reads like a type, and
 * the type follows from it, so that a message is declared once:
 *
 * ```ts ignore
 * const person = { name: text, "born?": uint, friends: [text] };
 * type Person = TypeOf<typeof person>; // { name: string; born?: number; friends: readonly string[] }
 * ```
 *
 * A field that is not declared is ignored, so that a later version may add some.
 *
 * @module
 */

/** Checks a value. `field` is the name that the {@linkcode MalformedFrameError} tells where it is something else. */
type Reader<T> = (value: unknown, field: string) => T;
/** A value as it is declared: a reader, a list of such values, or a map of them. */
type Shape = Reader<unknown> | readonly Shape[] | Fields;
/** The fields of a map. Those that may be absent have a name that ends in `?`. */
type Fields = {
    readonly [name: string]: Shape;
};
/** The type that a declaration stands for. */
type TypeOf<S> = S extends Reader<infer T> ? T : S extends readonly (infer Item)[] ? readonly TypeOf<Item>[] : Plain<{
    readonly [K in keyof S as K extends `${string}?` ? never : K]: TypeOf<S[K]>;
} & {
    readonly [K in keyof S as K extends `${infer Name}?` ? Name : never]?: TypeOf<S[K]>;
}>;
/** The same type, written as one object. */
type Plain<T> = {
    [K in keyof T]: T[K];
} & unknown;

/**
 * Who is there: the first words on a connection, the nodes and shards of the cluster, and how they are.
 *
 * @module
 */

/** A node of the cluster, as another one sees it. */
interface NodeInfo {
    /** Its number. */
    readonly id: number;
    /** Where clients reach it, as `host:port`; `null` while that is not known. */
    readonly address: string | null;
    /** Whether the node that answered has a connection to it. */
    readonly connected: boolean;
    /**
     * If it has several threads, the port for clients of each. The thread of a shard is its number modulo the length of
     * this list. 0 stands for the port of `address`, where all shards can be reached.
     */
    readonly ports?: readonly number[];
    /** The port for HTTP, at the host of `address`. */
    readonly httpPort?: number;
}
/** A shard, as the node that answered sees it. */
interface ShardInfo {
    /** Its number, from 0. */
    readonly id: number;
    /** The node that leads it, 0 while that is not known. */
    readonly leader: number;
    /** The newest term heard of. */
    readonly term: number;
}
/** The map of the cluster. */
interface ClusterMetadata {
    /** The same on all nodes of a cluster, for ever. */
    readonly clusterId: string;
    /** The node that answered. */
    readonly nodeId: number;
    /** All nodes. */
    readonly nodes: readonly NodeInfo[];
    /** All shards. */
    readonly shards: readonly ShardInfo[];
}
/** The replica of a shard on another node, as the leader of the shard sees it. */
interface FollowerStatus {
    /** The node. */
    readonly nodeId: number;
    /**
     * `current`: it has the whole log, or gets it as it grows. `behind`: it answers, and is catching up. `learner`: it
     * answers, and has no vote yet. `silent`: it does not answer the leader.
     */
    readonly state: string;
    /** Whether the node has a vote: of an even number of nodes above two, the newest has none. */
    readonly hasVote: boolean;
    /** The last entry that is known to be on its disk. */
    readonly durableIndex: number;
}
/** A replica of a shard on the node that answered. */
interface ShardStatus {
    /** The shard. */
    readonly id: number;
    /** `leader`, `follower`, `candidate`, `preCandidate` or `learner`; `starting` while it is not open yet. */
    readonly role: string;
    /** The leader it knows, or 0. */
    readonly leader: number;
    /** Its term. */
    readonly term: number;
    /** Entries up to here are committed. */
    readonly commitIndex: number;
    /** Entries up to here are applied. */
    readonly appliedIndex: number;
    /** The last entry of its log. */
    readonly lastIndex: number;
    /** The last entry that is on its disk. */
    readonly durableIndex: number;
    /** Bytes of its log on disk. */
    readonly logBytes: number;
    /** Sessions of the shard. */
    readonly sessions: number;
    /** Its feature level, as far as this node has applied the log. Versions 0.1.0 and 0.2.0 do not tell. */
    readonly featureLevel?: number;
    /** Only the leader tells: the replicas on the other nodes. Versions 0.1.0 and 0.2.0 do not. */
    readonly followers?: readonly FollowerStatus[];
}
/** Another node, as far as the node that answered has to do with it. */
interface PeerStatus {
    /** Its number. */
    readonly nodeId: number;
    /** Where clients reach it, as `host:port`; `null` while that is not known. */
    readonly address: string | null;
    /** Whether both can send to each other. */
    readonly isConnected: boolean;
    /** Why they cannot, where that is known: a sentence for people. */
    readonly obstacle?: string;
}
/** A node, as it sees itself. */
interface NodeStatus {
    /** Its number. */
    readonly nodeId: number;
    /** Of the software. */
    readonly version: string;
    /** Where it takes clients. */
    readonly address: string;
    /** Where it takes other nodes. */
    readonly peerAddress: string;
    /** Since it was started. */
    readonly uptimeMs: number;
    /** What the process takes of the machine's memory. */
    readonly memoryBytes: number;
    /** How many more bytes there is room for on its disk, `null` where it does not know. */
    readonly diskFreeBytes: number | null;
    /** Its disk is nearly full. */
    readonly isDiskLow: boolean;
    /**
     * How far its clock is ahead of the calendar of the cluster, in milliseconds; negative where it is behind. Nodes of
     * version 0.1.0 do not tell.
     */
    readonly clockAheadMs?: number;
    /**
     * Whether clients on other machines can do everything without a login. Nodes of version 0.1.0 do not tell.
     */
    readonly isExposed?: boolean;
    /** How many logins it has refused since it was started. Nodes of version 0.1.0 do not tell. */
    readonly failedLogins?: number;
    /**
     * When the first of its certificates ends, in milliseconds since 1970; absent where it has none, and from nodes of
     * version 0.1.0.
     */
    readonly certificateEndsAtMs?: number;
    /**
     * While it starts and does not serve yet: the nodes that it waits for. A new cluster begins when all of its nodes
     * are there.
     */
    readonly waitsFor?: readonly number[];
    /**
     * Whether it takes part in every shard, as far as it knows: it leads, or follows closely, has a vote, and is connected
     * to the leader. The last word is the leaders': see `followers` of a shard. Versions 0.1.0 and 0.2.0 do not tell.
     */
    readonly takesPart?: boolean;
    /** The highest feature level that its version understands. Versions 0.1.0 and 0.2.0 do not tell. */
    readonly featureLevelMax?: number;
    /** It was started with `--hold-upgrade`, and holds off the newest feature level. */
    readonly holdsUpgrade?: boolean;
    /** The other nodes. Versions 0.1.0 and 0.2.0 do not tell. */
    readonly peers?: readonly PeerStatus[];
    /** Its replicas. */
    readonly shards: readonly ShardStatus[];
}
declare const welcome: {
    readonly protocol: Reader<number>;
    readonly version: Reader<string>;
    readonly clusterId: Reader<string>;
    readonly nodeId: Reader<number>;
    readonly limits: {
        readonly frameBytesMax: Reader<number>;
        readonly messageBytesMax: Reader<number>;
        readonly batchCountMax: Reader<number>;
    };
    readonly shardCount: Reader<number>;
    /** The node has no data yet: other nodes may tell it that it belongs to another cluster. */
    readonly "isNew?": Reader<boolean>;
    /** Who the client is now; absent in an open cluster. */
    readonly "user?": Reader<string>;
};
/** What a node says to a client that it takes. */
type Welcome = TypeOf<typeof welcome>;

/**
 * What happened to the messages of a partition, in the order of the log.
 *
 * A happening is a place in each of a few typed arrays, in chunks that start small. Happenings
 * never change: new ones are added behind, and old ones are only passed over, until their chunk can
 * go. So a capture shares the chunks.
 *
 * @module
 */

/** What can happen to a message. */
type HappeningName = "published" | "leased" | "acked" | "nacked" | "rejected" | "returned" | "leaseExpired" | "sessionTimedOut" | "dead" | "expired" | "dropped" | "removed" | "purged" | "replayed";

/**
 * What there is to see of a partition, as plain data: its messages, keys and consumers, and what happened.
 *
 * @module
 */

/**
 * - `ready`: waits for a consumer;
 * - `leased`: is with a consumer;
 * - `delayed`: waits for a time.
 */
type LiveState = "ready" | "leased" | "delayed";
/** `acked`: it has ended, and the history keeps it. */
type SeenState = LiveState | "acked";
/** What a ready message waits for, if that has nothing to do with a consumer. */
type KeyWait = 
/** A message of its key has come back, and is delayed. */
{
    readonly by: "returned";
    readonly offset: number;
    readonly untilMs: number;
}
/** As many messages of its key were delivered lately as are allowed; `ofQueue`: of its whole partition. */
 | {
    readonly by: "rate";
    readonly untilMs: number;
    readonly ofQueue?: boolean;
}
/** Its queue is getting more partitions: messages of its key may be in another one. */
 | {
    readonly by: "growing";
};
/** Something that happened to a message. */
interface MessageHappening {
    /** What has happened. */
    readonly what: HappeningName;
    /** The time of the log. */
    readonly atMs: number;
    /** The log index of the command by which it happened. */
    readonly index: number;
    /** The session of the client that did it, absent where time or the queue did. */
    readonly sessionId?: number;
    /** The name that this client gave itself. */
    readonly clientName?: string;
    /** Which of its consumers. */
    readonly consumerId?: number;
    /** The delivery that it is about. */
    readonly deliveryCount?: number;
    /** Why, if somebody said so. */
    readonly detail?: string;
}

/**
 * What has become of the messages of a partition, in numbers.
 *
 * @module
 */

/**
 * Counts of one partition, all in messages unless the name says otherwise. A published message is counted
 * as exactly one of ready, delayed, leased, acked, dead, expired, dropped, repeated and purged.
 */
interface PartitionStats {
    /** The id of the partition. */
    readonly partitionId: number;
    /** Ever published. */
    readonly published: number;
    /** Ever acked. */
    readonly acked: number;
    /** Ever purged. */
    readonly purged: number;
    /** Waiting for a consumer. */
    readonly ready: number;
    /** Held by consumers. */
    readonly leased: number;
    /** Bytes ever published: keys, headers and bodies. */
    readonly bytesPublished: number;
    /** Bytes of the messages that wait or are held; only of queues that have a limit of bytes. */
    readonly bytesHeld?: number;
    /** Deliveries of messages that had been delivered before. */
    readonly redelivered: number;
    /** Consumers there are, attached or not. */
    readonly consumers: number;
    /** The offset the next published message gets. */
    readonly nextOffset: number;
    /** Waiting for a time. */
    readonly delayed: number;
    /** Ever moved to the dead-letter queue. */
    readonly dead: number;
    /** Ever expired, and not moved there. */
    readonly expired: number;
    /** Ever thrown away because the queue was full, or rejected in a dead-letter queue. */
    readonly dropped: number;
    /** Not stored, as one with the same unique text was alive. */
    readonly repeated: number;
}

/**
 * Queues: making, changing, emptying and deleting them, and what they hold.
 *
 * @module
 */

/** How far a partition is on its way to another shard. */
interface MoveProgress {
    /** Where it will live. */
    readonly shard: number;
    /** How many of its messages are there already, in percent. */
    readonly percent: number;
    /** Why it does not get on, if the last attempt has failed. */
    readonly obstacle?: string;
}
/** The counts of a partition, and its move, if it is moving. */
interface PartitionCounts extends PartitionStats {
    /** How far it is on its way to another shard; absent when it stays where it is. */
    readonly moving?: MoveProgress;
    /** When its oldest message was published that is ready, leased or delayed; only if that was asked for. */
    readonly oldestAtMs?: number;
}
/** What a partition holds on the disk of the node that leads its shard. */
interface PartitionStorage {
    /** The partition. */
    readonly partitionId: number;
    /** Records of the log with a message that is not acked, or is kept by the history. */
    readonly records: number;
    /** About how many bytes those records have. */
    readonly bytes: number;
    /** Files of the log that stay because of such a record, be it of others, too. */
    readonly segments: number;
    /** The bytes of those files. */
    readonly segmentBytes: number;
    /** When the oldest message that is not acked, or is kept by the history, was published; 0 for none. */
    readonly oldestAtMs: number;
    /** Those of the records that only the history of the queue keeps. An older broker says 0. */
    readonly historyRecords: number;
    /** About how many bytes those have. */
    readonly historyBytes: number;
}

/**
 * How queues fared in the last hour.
 *
 * @module
 */

/** How a queue, or several, fared in a minute. */
interface TrendMinute {
    /** When it began, in milliseconds since 1970. */
    readonly atMs: number;
    /** Messages that waited for a consumer at its end. */
    readonly ready: number;
    /** Messages that consumers held at its end. */
    readonly leased: number;
    /** Messages that waited for a time at its end. */
    readonly delayed: number;
    /** Messages that had been moved to the dead-letter queue by its end. */
    readonly dead: number;
    /** Messages that were published in it. */
    readonly published: number;
    /** Messages that were acked in it. */
    readonly acked: number;
}

/**
 * Counts of keys, as plain data.
 *
 * @module
 */
/** Counts of keys that take turns. */
interface KeyCounts {
    /** How many keys the ready messages have. */
    readonly keys: number;
    /** How many ready messages wait for others of their key, or for its rate. */
    readonly blocked: number;
}

/**
 * The history of a partition: what happened to its messages within a window of time, and which acked
 * messages can be brought back.
 *
 * A queue whose `historyMs` is 0 has no history, and pays nothing. With a history, every happening is noted.
 * An acked message takes one bit: its entry stays in the log, and its batch in the index, until the ack falls
 * out of the window. The window is shorter where the memory for the histories of the shard is short.
 *
 * ```text
 *   acked ──▶ replayable ── replay ──▶ replaying ── outbox ──▶ a new message in the same partition
 *                 └── the window has passed: forgotten
 * ```
 *
 * A replay takes all messages that were acked since some time and up to some entry of the log. So a replay
 * that is repeated finds nothing: if a message that it brought back is acked again, that ack comes later.
 * The messages go through the outbox of the shard (`outbox.ts`), the oldest first, as there is room.
 *
 * @module
 */

/** What a history holds. */
interface HistoryReport {
    /** It knows everything that happened since. */
    readonly sinceMs: number;
    /** How many happenings these are. */
    readonly happenings: number;
    /** About how much memory they take. */
    readonly bytes: number;
    /** Acked messages that can be brought back. */
    readonly replayable: number;
    /** Messages that are being brought back, and are not in the outbox yet. */
    readonly replaying: number;
}

/**
 * Messages on their way to a queue: dead letters, messages that were published with an ack, and such as are replayed.
 * Until they arrive they are in the outbox of the shard that they come from.
 *
 * @module
 */

/** Where a message is that has left its queue and has not arrived in another one. */
interface Departure {
    /** The queue that it goes to. */
    readonly queue: string;
    /** Why it died. */
    readonly reason: DeathReason;
    /** What its consumer said about it last. */
    readonly detail?: string;
    /** What kept the last attempt from bringing it there; absent where nothing did. */
    readonly obstacle?: string;
}

/**
 * Tables of structured messages: the name, the number and the fields of each.
 *
 * ```ts ignore
 * const queueRequests = { findQueue: [32, { name: text }, "queueReply", "reads"] } as const;
 * type QueueRequest = MessageOf<typeof queueRequests>; // { kind: "findQueue"; name: string }
 * ```
 *
 * The payload of such a message is a CBOR map of its fields, without `kind`, which goes by its number.
 *
 * @module
 */

/**
 * The number of the frames of a message, which is never used again for another one, and its fields. A request also names
 * its reply, and says if it only reads: then surely nothing has happened when no reply comes.
 */
type Declaration = readonly [type: number, fields: Shape, reply?: string, effect?: "reads"];
/** Messages by their names. */
type Declarations = {
    readonly [kind: string]: Declaration;
};
/** Every message that was declared: a union, told apart by `kind`. */
type MessageOf<D extends Declarations> = {
    [K in keyof D]: Plain<{
        readonly kind: K;
    } & TypeOf<D[K][1]>>;
}[keyof D];

/**
 * Looking into a queue, and at single messages. Nothing is changed by it.
 *
 * @module
 */

/** A consumer of a partition. */
interface ConsumerReport {
    /** The session of its client. */
    readonly sessionId: number;
    /** Its number in that session. */
    readonly consumerId: number;
    /** What its client calls itself. */
    readonly clientName: string;
    /**
     * Where its client is connected, perhaps by way of another node; `null` while it is not connected to
     * the leader of the shard.
     */
    readonly address: string | null;
    /** Whether deliveries go to it: it and its session are attached. */
    readonly receiving: boolean;
    /** How many messages it may hold. */
    readonly prefetch: number;
    /** How many it does. */
    readonly held: number;
    /** Since when it has held the one it has held longest: its lease began or was extended last. */
    readonly heldSinceMs?: number;
    /** Of a client that is not connected: when its session ends, and what it holds is given back. */
    readonly sessionEndsAtMs?: number;
}
/** How a message is leased. */
interface LeaseReport {
    /** Who holds it. */
    readonly consumer: ConsumerReport;
    /** When the lease began or was extended last. A new leader extends all of them. */
    readonly sinceMs: number;
    /** When it ends unless it is extended. */
    readonly endsAtMs: number;
}
/** What a ready message waits for, besides a consumer. */
type KeyBlockReport = KeyWait
/** A consumer has a message of its key; of several, this one for the longest time. */
 | {
    readonly by: "leased";
    readonly offset: number;
    readonly lease: LeaseReport;
};
/** A message as a node looks at it. */
interface PeekedRecord {
    /** Its place in the partition. */
    readonly offset: number;
    /** What has become of it. */
    readonly state: SeenState;
    /** How often it was delivered, the delivery under way included. */
    readonly deliveryCount: number;
    /** Term of the log entry that holds it. */
    readonly term: number;
    /** Index of the log entry that holds it. */
    readonly index: number;
    /** When it was published, by the clock of the leader, in milliseconds since 1970. */
    readonly publishedAtMs: number;
    /** Who holds it, if it is leased. */
    readonly lease?: LeaseReport;
    /** When it is due, if it is delayed. */
    readonly dueAtMs?: number;
    /** What it waits for, if it is ready but others of its key, or a rate, hold it back. */
    readonly block?: KeyBlockReport;
    /** Of a message with a unique text: whether that still counts, and for how long. Older nodes do not say. */
    readonly uniqueTime?: {
        /** Whether another message with the text would be a repeat of this one. */
        readonly counts: boolean;
        /** So much longer, whatever becomes of the message. */
        readonly uniqueForMs?: number;
        /** Until it is first delivered. Without both, it is as long as the message waits or is leased. */
        readonly uniqueUntil?: "delivery";
        /** With `uniqueForMs`: another message with the text is a repeat only if it has the same digest. */
        readonly uniqueDigest?: string;
    };
    /** The message itself: key, headers, options and body. */
    readonly record: Uint8Array;
}
/**
 * One message: `acked` is what was acked and is kept by the history of its queue, `gone` what was acked or
 * came to another end, `unpublished` what is still to come.
 */
interface FoundMessage {
    /** The leader's time. */
    readonly nowMs: number;
    /** What has become of it. */
    readonly state: SeenState | "gone" | "unpublished";
    /** The offset that the next published message gets. */
    readonly nextOffset: number;
    /** The message, unless it is gone or still to come. */
    readonly message?: PeekedRecord;
    /** Of a message that died, and has not arrived in the dead-letter queue yet. */
    readonly departure?: Departure;
}
/** How fast messages go through a partition: an average over the last few seconds. */
interface FlowRates {
    /** Messages published a second. */
    readonly published: number;
    /** Deliveries a second. */
    readonly delivered: number;
    /** Messages acked a second. */
    readonly acked: number;
    /** The time that was measured. */
    readonly windowMs: number;
}
/** What goes on in a partition. */
interface PartitionInspection {
    /** The id of the partition. */
    readonly partitionId: number;
    /** Whether its queue is paused: nothing is delivered. */
    readonly paused: boolean;
    /** When the oldest message that is not gone was published; absent when there is none. */
    readonly oldestAtMs?: number;
    /** How fast messages go through. */
    readonly rates: FlowRates;
    /** Where keys take turns: what there is of them. */
    readonly keys?: KeyCounts;
    /** How many consumers it has. */
    readonly consumerCount: number;
    /** The first of them, in the order in which they attached; a thousand at most, fewer of many partitions. */
    readonly consumers: readonly ConsumerReport[];
    /** Where the queue keeps one. */
    readonly history?: HistoryReport;
}

/**
 * What the machine answers to a command.
 *
 * @module
 */

/** Why a single message of a batch was refused. Only add reasons at the end: see {@linkcode detailOfRepeat}. */
declare const UNIQUE_REFUSALS: readonly ["uniqueConflict", "limitReached"];
/** A message of a batch that was not stored, and the message that has its unique text. */
interface Repeat {
    /** Its place in the batch. Its offset stays unused. */
    readonly position: number;
    /** The offset of the other message. */
    readonly offset: number;
    /** The log index of the entry that held the other message when it was published, or holds it while it is alive. */
    readonly index: number;
    readonly term: number;
    /** The partition that has the other message, where it is not this one: the queue has grown since. */
    readonly partition?: number;
    /** Why it was refused, if it is no repeat. Then all numbers but its place are 0. */
    readonly refusal?: (typeof UNIQUE_REFUSALS)[number];
}

/**
 * The answers to publish and settle requests. They are packed, as there is one for every batch:
 *
 * ```text
 * published   0 u32 partitionId | 4 u32 count | 8 u64 firstOffset | 16 u64 term | 24 u64 index
 *            32 u8 duplicate | 33 u8 × 3 reserved, 0 | 36 u32 repeats | 40 u64 publishedAtMs
 *            then repeats × (0 u32 position | 4 u32 detail | 8 u64 offset | 16 u64 term | 24 u64 index)
 * settled     0 u32 partitionId | 4 u32 count | 8 u64 term | 16 u64 index | 24 u8 × count status
 * ```
 *
 * @module
 */

/** What became of a publish command. */
interface Published {
    /** Where the messages are. */
    readonly partitionId: number;
    /** How many. */
    readonly count: number;
    /** They have consecutive offsets from here. */
    readonly firstOffset: number;
    /** Of the entry that holds them. */
    readonly term: number;
    /** Of the entry that holds them. */
    readonly index: number;
    /** The command had been carried out before: this is the first result. */
    readonly duplicate: boolean;
    /** The leader's time when it took them in. */
    readonly publishedAtMs: number;
    /** Messages that were not stored, as one with the same unique text counts; absent for none. */
    readonly repeats?: readonly Repeat[] | undefined;
}
/** What became of a settle command. */
interface Settled {
    /** Where the messages are. */
    readonly partitionId: number;
    /** Of the entry that holds the command. */
    readonly term: number;
    /** Of the entry that holds the command. */
    readonly index: number;
    /** A `SettleStatus` for each offset, in the order of the command. */
    readonly statuses: Uint8Array;
}

/**
 * Sessions, their consumers, and what a client is told about them unasked.
 *
 * @module
 */

declare const sessionPushes: {
    /** A consumer that asked to drain has got all there was. */
    readonly drained: readonly [201, {
        /** The term of the leader that says so. */
        readonly term: Reader<number>;
        readonly consumerId: Reader<number>;
        readonly partitionId: Reader<number>;
    }];
    /** A session is over, or has to be attached again. */
    readonly sessionEnded: readonly [202, {
        readonly sessionId: Reader<number>;
        /** `timedOut`, `leaderChanged`, `attachedElsewhere` or `partitionMoved`. */
        readonly reason: Reader<string>;
    }];
    /** A consumer has been ended by the cluster. */
    readonly consumerEnded: readonly [203, {
        readonly consumerId: Reader<number>;
        readonly partitionId: Reader<number>;
        /** `queueDeleted`. */
        readonly reason: Reader<string>;
    }];
    /** The queue of a consumer has got more partitions than its client may know of. */
    readonly queueGrown: readonly [204, {
        readonly consumerId: Reader<number>;
        readonly partitionId: Reader<number>;
        readonly partitionCount: Reader<number>;
    }];
};

declare const requests: {
    startRedrive: readonly [84, {
        readonly "to?": Reader<string>;
        readonly "diedIn?": Reader<string>;
        readonly "ratePerSecond?": Reader<number>;
        readonly partitionId: Reader<number>;
        readonly id: Reader<string>;
    }, "redriveReply"];
    cancelRedrive: readonly [85, {
        partitionId: Reader<number>;
        id: Reader<string>;
    }, "redriveReply"];
    listRedrives: readonly [86, {
        readonly partitionId: Reader<number>;
    }, "redriveList", "reads"];
    restoreQueue: readonly [95, {
        readonly name: Reader<string>;
        readonly settings: Reader<QueueSettings>;
        readonly paused: Reader<boolean>;
        readonly "growingFrom?": Reader<number>;
        readonly restoration: Reader<string>;
    }, "queueReply"];
    restorePartition: readonly [96, {
        readonly arrival: Reader<Uint8Array<ArrayBufferLike>>;
    }, "arrivingReply"];
    endRestoration: readonly [97, {
        readonly restoration: Reader<string>;
    }, "done"];
    restoreUsers: readonly [98, {
        readonly users: readonly [Reader<StoredUser>];
    }, "done"];
    trend: readonly [111, {
        readonly "partitions?": readonly [Reader<number>];
    }, "trendReply", "reads"];
    joinCluster: readonly [80, {
        readonly peerAddress: Reader<string>;
        readonly incarnation: Reader<string>;
    }, "joinReply"];
    removeNode: readonly [81, {
        readonly node: Reader<number>;
    }, "done"];
    drainNode: readonly [82, {
        readonly node: Reader<number>;
        readonly isDrained: Reader<boolean>;
    }, "done"];
    listMembers: readonly [83, {}, "memberListReply", "reads"];
    holdShard: readonly [92, {
        readonly mark: Reader<number>;
        readonly "ends?": Reader<boolean>;
    }, "done"];
    captureState: readonly [93, {
        readonly mark: Reader<number>;
        readonly "queues?": readonly [Reader<string>];
    }, "stateCaptured"];
    readCapture: readonly [94, {
        readonly mark: Reader<number>;
        readonly what: Reader<"state" | "entries">;
    }, "capturePiece"];
    receive: readonly [26, {
        readonly partitionId: Reader<number>;
        readonly countMax: Reader<number>;
        readonly leaseMs: Reader<number>;
        readonly "shared?": Reader<boolean>;
        readonly "keyRuns?": Reader<boolean>;
    }, "received"];
    awaitMessages: readonly [27, {
        readonly waitId: Reader<number>;
        readonly partitions: readonly [Reader<number>];
        readonly waitMs: Reader<number>;
    }, "messagesAwaited", "reads"];
    endWait: readonly [28, {
        readonly waitId: Reader<number>;
    }, "messagesAwaited", "reads"];
    whoAmI: readonly [110, {}, "whoAmIReply", "reads"];
    setUser: readonly [70, {
        readonly "addToken?": {
            readonly hash: Reader<string>;
            readonly "label?": Reader<string>;
            readonly createdAtMs: Reader<number>;
            readonly "endsAtMs?": Reader<number>;
        };
        readonly name: Reader<string>;
        readonly create: Reader<boolean>;
        readonly "allow?": readonly [Reader<string>];
        readonly "removeToken?": Reader<string>;
    }, "userReply"];
    setUserWithKey: readonly [73, {
        readonly addToken: {
            readonly secret: Reader<string>;
            readonly hash: Reader<string>;
            readonly "label?": Reader<string>;
            readonly createdAtMs: Reader<number>;
            readonly "endsAtMs?": Reader<number>;
        };
        readonly name: Reader<string>;
        readonly create: Reader<boolean>;
        readonly "allow?": readonly [Reader<string>];
        readonly "removeToken?": Reader<string>;
    }, "userReply"];
    removeUser: readonly [71, {
        readonly name: Reader<string>;
    }, "done"];
    listUsers: readonly [72, {}, "userList", "reads"];
    incoming: readonly [56, {
        readonly queue: Reader<string>;
        readonly fromId: Reader<number>;
        readonly count: Reader<number>;
        readonly "diedIn?": Reader<string>;
    }, "incomingReply", "reads"];
    peek: readonly [50, {
        readonly partitionId: Reader<number>;
        readonly fromOffset: Reader<number>;
        readonly count: Reader<number>;
        readonly "state?": Reader<LiveState>;
        readonly "key?": Reader<string>;
        readonly "fromMs?": Reader<number>;
        readonly "toMs?": Reader<number>;
    }, "peekReply", "reads"];
    findMessage: readonly [51, {
        readonly partitionId: Reader<number>;
        readonly offset: Reader<number>;
    }, "findMessageReply", "reads"];
    inspect: readonly [52, {
        readonly partitionIds: readonly [Reader<number>];
    }, "inspectReply", "reads"];
    messageHistory: readonly [54, {
        readonly partitionId: Reader<number>;
        readonly offset: Reader<number>;
    }, "messageHistoryReply", "reads"];
    addSchedule: readonly [60, {
        readonly timing: Reader<ScheduleTiming>;
        readonly message: Reader<ScheduledMessage>;
        readonly partitionId: Reader<number>;
        readonly id: Reader<string>;
    }, "scheduleReply"];
    ensureSchedule: readonly [65, {
        readonly timing: Reader<ScheduleTiming>;
        readonly message: Reader<ScheduledMessage>;
        readonly replace: Reader<boolean>;
        readonly partitionId: Reader<number>;
        readonly id: Reader<string>;
    }, "scheduleReply"];
    removeSchedule: readonly [61, {
        partitionId: Reader<number>;
        id: Reader<string>;
    }, "done"];
    pauseSchedule: readonly [62, {
        partitionId: Reader<number>;
        id: Reader<string>;
    }, "scheduleReply"];
    resumeSchedule: readonly [63, {
        partitionId: Reader<number>;
        id: Reader<string>;
    }, "scheduleReply"];
    listSchedules: readonly [64, {
        readonly partitionId: Reader<number>;
    }, "scheduleList", "reads"];
    createQueue: readonly [30, {
        readonly name: Reader<string>;
        readonly settings: Reader<GivenSettings>;
        readonly acceptExisting: Reader<boolean>;
    }, "queueReply"];
    deleteQueue: readonly [31, {
        readonly name: Reader<string>;
    }, "done"];
    findQueue: readonly [32, {
        readonly name: Reader<string>;
    }, "queueReply", "reads"];
    listQueues: readonly [33, {
        readonly "after?": Reader<string>;
    }, "queueList", "reads"];
    queueStats: readonly [34, {
        readonly partitionIds: readonly [Reader<number>];
        readonly "brief?": Reader<boolean>;
        readonly "oldest?": Reader<boolean>;
        readonly "changedAfter?": Reader<number>;
    }, "queueStatsReply", "reads"];
    queueStorage: readonly [35, {
        readonly partitionIds: readonly [Reader<number>];
    }, "queueStorageReply", "reads"];
    editQueue: readonly [36, {
        readonly name: Reader<string>;
        readonly settings: Reader<GivenSettings>;
        readonly "paused?": Reader<boolean>;
    }, "queueReply"];
    moveQueue: readonly [38, {
        readonly name: Reader<string>;
        readonly "shards?": readonly [Reader<number>];
    }, "queueReply"];
    cancelMove: readonly [39, {
        readonly name: Reader<string>;
    }, "queueReply"];
    purgePartition: readonly [37, {
        readonly partitionId: Reader<number>;
    }, "purged"];
    emptyPartition: readonly [43, {
        readonly partitionId: Reader<number>;
    }, "purged"];
    removeMessage: readonly [53, {
        readonly partitionId: Reader<number>;
        readonly offset: Reader<number>;
    }, "done"];
    replay: readonly [55, {
        readonly partitionId: Reader<number>;
        readonly sinceMs: Reader<number>;
        readonly untilIndex: Reader<number>;
    }, "replayed"];
    openSession: readonly [10, {
        readonly timeoutMs: Reader<number>;
        readonly clientName: Reader<string>;
        readonly "producer?": Reader<string>;
    }, "sessionOpened"];
    attachSession: readonly [11, {
        readonly sessionId: Reader<number>;
    }, "done"];
    closeSession: readonly [12, {
        readonly sessionId: Reader<number>;
    }, "done"];
    attachConsumer: readonly [22, {
        readonly sessionId: Reader<number>;
        readonly consumerId: Reader<number>;
        readonly partitionId: Reader<number>;
        readonly prefetch: Reader<number>;
        readonly drain: Reader<boolean>;
        readonly "leaseMs?": Reader<number>;
        readonly "partitionCount?": Reader<number>;
        readonly held: readonly [Reader<readonly [offset: number, deliveryCount: number]>];
    }, "done"];
    detachConsumer: readonly [23, {
        readonly sessionId: Reader<number>;
        readonly consumerId: Reader<number>;
        readonly partitionId: Reader<number>;
    }, "done"];
    hello: readonly [1, {
        readonly protocol: Reader<number>;
        readonly clientName: Reader<string>;
        readonly "token?": Reader<string>;
    }, "welcome", "reads"];
    ping: readonly [2, {}, "pong", "reads"];
    metadata: readonly [3, {}, "metadataReply", "reads"];
    nodeStatus: readonly [4, {
        readonly "nodeId?": Reader<number>;
    }, "nodeStatusReply", "reads"];
    stateHash: readonly [5, {
        readonly mark: Reader<number>;
    }, "stateHashReply", "reads"];
    markState: readonly [6, {
        readonly mark: Reader<number>;
    }, "done"];
    editCluster: readonly [7, {
        readonly shards: Reader<number>;
    }, "done"];
    finishUpgrade: readonly [8, {}, "done"];
};
declare const replies: {
    redriveReply: readonly [165, {
        readonly redrive: Reader<RedriveInfo>;
    }];
    redriveList: readonly [166, {
        readonly redrives: readonly [Reader<RedriveInfo>];
    }];
    arrivingReply: readonly [172, {
        readonly copiedTo: Reader<number>;
        readonly parts: Reader<number>;
        readonly isThere: Reader<boolean>;
    }];
    trendReply: readonly [186, {
        readonly minutes: readonly [Reader<TrendMinute>];
    }];
    joinReply: readonly [163, {
        readonly node: Reader<number>;
        readonly clusterId: Reader<string>;
        readonly firstShards: Reader<number>;
        readonly shardCount: Reader<number>;
        readonly members: Reader<MemberList>;
    }];
    memberListReply: readonly [164, {
        readonly "members?": Reader<MemberList>;
    }];
    stateCaptured: readonly [168, {
        readonly level: Reader<number>;
        readonly messages: Reader<number>;
        readonly "shards?": Reader<number>;
        readonly "queues?": Reader<number>;
        readonly "unsettled?": Reader<string>;
    }];
    capturePiece: readonly [169, {
        readonly bytes: Reader<Uint8Array<ArrayBufferLike>>;
        readonly isCut: Reader<boolean>;
        readonly "entriesLeft?": Reader<number>;
        readonly isLast: Reader<boolean>;
    }];
    received: readonly [154, {
        readonly endsAtMs: Reader<number>;
        readonly deliveries: Reader<Uint8Array<ArrayBufferLike>>;
        readonly "waitMs?": Reader<number>;
    }];
    messagesAwaited: readonly [155, {
        readonly partitions: readonly [Reader<number>];
    }];
    whoAmIReply: readonly [185, {
        readonly "user?": Reader<string>;
        readonly allow: readonly [Reader<string>];
        readonly isOpen: Reader<boolean>;
    }];
    userReply: readonly [198, {
        readonly user: Reader<UserRecord>;
    }];
    userList: readonly [199, {
        readonly users: readonly [Reader<UserRecord>];
    }];
    incomingReply: readonly [184, {
        readonly total: Reader<number>;
        readonly "obstacle?": Reader<string>;
        readonly messages: readonly [{
            readonly id: Reader<number>;
            readonly partition: Reader<number>;
            readonly record: Reader<Uint8Array<ArrayBufferLike>>;
        }];
        readonly "nextId?": Reader<number>;
    }];
    peekReply: readonly [178, {
        readonly nowMs: Reader<number>;
        readonly messages: readonly [{
            readonly offset: Reader<number>;
            readonly state: Reader<SeenState>;
            readonly deliveryCount: Reader<number>;
            readonly term: Reader<number>;
            readonly index: Reader<number>;
            readonly publishedAtMs: Reader<number>;
            readonly "lease?": Reader<LeaseReport>;
            readonly "dueAtMs?": Reader<number>;
            readonly "block?": Reader<KeyBlockReport>;
            readonly "uniqueTime?": Reader<{
                readonly counts: boolean;
                readonly uniqueForMs?: number;
                readonly uniqueUntil?: "delivery";
                readonly uniqueDigest?: string;
            }>;
            readonly record: Reader<Uint8Array<ArrayBufferLike>>;
        }];
        readonly "nextOffset?": Reader<number>;
    }];
    findMessageReply: readonly [179, Reader<FoundMessage>];
    inspectReply: readonly [180, {
        readonly nowMs: Reader<number>;
        readonly index: Reader<number>;
        readonly partitions: readonly [Reader<PartitionInspection>];
    }];
    messageHistoryReply: readonly [182, {
        readonly nowMs: Reader<number>;
        readonly state: Reader<SeenState | "gone" | "unpublished">;
        readonly nextOffset: Reader<number>;
        readonly historyMs: Reader<number>;
        readonly sinceMs: Reader<number>;
        readonly happenings: readonly [Reader<MessageHappening>];
    }];
    scheduleReply: readonly [188, {
        readonly schedule: Reader<ScheduleInfo>;
        readonly created: Reader<boolean>;
        readonly "sameAs?": Reader<string>;
    }];
    scheduleList: readonly [192, {
        readonly schedules: readonly [Reader<ScheduleInfo>];
    }];
    queueReply: readonly [158, {
        readonly queue: Reader<QueueInfo>;
        readonly created: Reader<boolean>;
    }];
    queueList: readonly [159, {
        readonly queues: readonly [Reader<QueueInfo>];
        readonly "next?": Reader<string>;
    }];
    queueStatsReply: readonly [160, {
        readonly partitions: readonly [Reader<PartitionCounts>];
        readonly "index?": Reader<number>;
    }];
    queueStorageReply: readonly [161, {
        readonly nodeId: Reader<number>;
        readonly partitions: readonly [Reader<PartitionStorage>];
    }];
    purged: readonly [162, {
        readonly count: Reader<number>;
        readonly term: Reader<number>;
        readonly index: Reader<number>;
    }];
    replayed: readonly [183, {
        readonly count: Reader<number>;
        readonly term: Reader<number>;
        readonly index: Reader<number>;
    }];
    sessionOpened: readonly [138, {
        readonly sessionId: Reader<number>;
        readonly "producers?": readonly [{
            readonly partitionId: Reader<number>;
            readonly nextSequence: Reader<number>;
        }];
        readonly term: Reader<number>;
        readonly index: Reader<number>;
    }];
    done: readonly [140, {
        readonly term: Reader<number>;
        readonly index: Reader<number>;
    }];
    welcome: readonly [129, {
        readonly protocol: Reader<number>;
        readonly version: Reader<string>;
        readonly clusterId: Reader<string>;
        readonly nodeId: Reader<number>;
        readonly limits: {
            readonly frameBytesMax: Reader<number>;
            readonly messageBytesMax: Reader<number>;
            readonly batchCountMax: Reader<number>;
        };
        readonly shardCount: Reader<number>;
        readonly "isNew?": Reader<boolean>;
        readonly "user?": Reader<string>;
    }];
    pong: readonly [130, {}];
    metadataReply: readonly [131, Reader<ClusterMetadata>];
    nodeStatusReply: readonly [132, Reader<NodeStatus>];
    stateHashReply: readonly [133, {
        readonly index: Reader<number>;
        readonly term: Reader<number>;
        readonly hash: Reader<string>;
    }];
    error: readonly [255, {
        readonly code: Reader<number>;
        readonly name: Reader<string>;
        readonly message: Reader<string>;
        readonly maybeApplied: Reader<boolean>;
        readonly "leader?": Reader<number>;
        readonly "bytesMax?": Reader<number>;
    }];
};
interface SettleRequest {
    readonly kind: "settle";
    readonly command: Uint8Array;
}
/** What a broker sends unasked, but for deliveries. */
type ServerPush = MessageOf<typeof sessionPushes>;
/** The name of a request that is a CBOR map, or of a settle. */
type RequestKind = keyof typeof requests | "settle";
/** One such request, as a parameter by which `K` is found out. */
type RequestToAsk<K extends RequestKind> = Extract<MessageOf<typeof requests> | SettleRequest, {
    kind: K;
}> & {
    readonly kind: K;
};
/** What is in the reply to a request. */
type ReplyTo<K extends RequestKind> = K extends keyof typeof requests ? TypeOf<(typeof replies)[(typeof requests)[K][2]][1]> : Settled;
/** One push, by its name. */
type PushOf<K extends ServerPush["kind"]> = Extract<ServerPush, {
    kind: K;
}>;

/**
 * What a dead letter says about its death: headers beside those that the message was published with.
 *
 * @module
 */

/** What a dead letter tells of the message that it was. */
interface FormerMessage {
    /** How long the message was to live, where it said so itself. */
    readonly ttlMs?: number;
    /** When it was published to that queue, in milliseconds since 1970. Letters from before 0.3.0 do not tell it. */
    readonly publishedAtMs?: number;
    /** The text by which it was unique. */
    readonly unique?: string;
    /** The id of its partition: no other has it, also when the queue is gone. Letters from before 0.3.0 do not tell it. */
    readonly partitionId?: number;
}
/** What became of a message, as its headers tell. */
interface DeathNote extends FormerMessage {
    /** Why it died. */
    readonly reason: DeathReason;
    /** The queue that it was in. */
    readonly queue: string;
    /** The partition there. */
    readonly partition: number;
    /** Its place there. */
    readonly offset: number;
    /** How often it was delivered; 0 if it expired waiting. */
    readonly deliveryCount: number;
    /** When it died, in milliseconds since 1970. */
    readonly atMs: number;
    /** The last reason that a consumer gave. */
    readonly detail?: string;
}

/** Name of an error, as it appears in an `error` frame. */
type ErrorName = keyof typeof ErrorCode;
/**
 * The stable error codes. Programs compare codes, people read messages; a code is never reused.
 *
 * What a code means for its request and its connection is told by {@linkcode isRetryable} and
 * {@linkcode endsConnection}; `docs/PROTOCOL.md` has the same table in prose.
 *
 * @module
 */
/** Number of each error, by name. */
declare const ErrorCode: {
    /** The bytes of a frame are not what its type asks for. */
    readonly malformedFrame: 1;
    /** A frame's length is over the limit. */
    readonly frameTooLarge: 2;
    /** The protocol version of the hello is not spoken here. */
    readonly unsupportedProtocol: 3;
    /** A connection began with something else than a hello. */
    readonly helloExpected: 4;
    /** The request type is unknown to this version of the broker. */
    readonly unknownRequest: 5;
    /** This node does not lead the shard; the error may name the leader. */
    readonly notLeader: 10;
    /** Nobody is known to lead the shard at the moment. */
    readonly noLeader: 11;
    /** The leader was deposed while the request was under way: it may have been applied. */
    readonly leadershipLost: 12;
    /** Too much is waiting already. */
    readonly overloaded: 13;
    /** The node is about to stop. */
    readonly shuttingDown: 14;
    /** No answer in time. Made by the client: the request may have been applied. */
    readonly requestTimeout: 15;
    /** The connection was lost. Made by the client: the request may have been applied. */
    readonly connectionLost: 16;
    /** The client was closed before the request was answered. Made by the client. */
    readonly clientClosed: 17;
    /** No majority is there with room on its disks: messages can be consumed, and none published. */
    readonly diskFull: 18;
    /** No queue of that name. */
    readonly queueNotFound: 20;
    /** A queue of that name exists, with other settings. */
    readonly queueExists: 21;
    /** A queue may not be called that. */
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
    /** A queue of that name is being deleted: try again when it has gone. */
    readonly queueDeleting: 28;
    /** The queue has as many messages as it may: nothing more is taken until some are gone. */
    readonly queueFull: 29;
    /** The session has timed out, was closed, or never was. */
    readonly sessionNotFound: 30;
    /** The session has no such consumer. */
    readonly consumerNotFound: 31;
    /** A batch came before the batches that precede it: resend from the oldest unconfirmed one. */
    readonly sequenceGap: 32;
    /** A repeated batch is so old that its result is forgotten. */
    readonly sequenceTooOld: 33;
    /** The session is in use by another connection. */
    readonly sessionConflict: 34;
    /** The delivery is over: its lease expired or was returned. */
    readonly leaseLost: 40;
    /** No message of that offset was ever published. */
    readonly messageNotFound: 41;
    /** A consumer holds the message. */
    readonly messageLeased: 42;
    /** The message is done with: acked, dead, expired, dropped or removed. */
    readonly messageGone: 43;
    /** The queue keeps no history: what it is asked for is not remembered. */
    readonly noHistory: 44;
    /** The queue has more partitions than the publisher knew: look it up, and choose again. */
    readonly queueGrown: 45;
    /** The queue is getting more partitions: this has to wait until messages from before are gone. */
    readonly queueGrowing: 46;
    /** The queue is moving to other shards: this has to wait until it is there. */
    readonly queueMoving: 47;
    /** A message with the same unique text and another digest was published before. */
    readonly uniqueConflict: 48;
    /** No worker could carry out a request: its message is dead. Made by the client. */
    readonly requestFailed: 49;
    /** The queue has no schedule of that id. */
    readonly scheduleNotFound: 50;
    /** The queue has a schedule of that id that does something else. */
    readonly scheduleExists: 51;
    /** The dead letters of the queue are being brought back already. */
    readonly redriveRunning: 52;
    /** There is no redrive of that id, or not any more. */
    readonly redriveNotFound: 53;
    /** The cluster has users, and the client has no token. */
    readonly loginRequired: 60;
    /** Nobody has this token, or not any more. */
    readonly loginFailed: 61;
    /** The user lacks a permission, which the message names. */
    readonly permissionDenied: 62;
    readonly userNotFound: 63;
    /** A user of that name exists, and is another one. */
    readonly userExists: 64;
    /** The user has no such token, or more than one that begins like this. */
    readonly tokenNotFound: 65;
    /** A bug of the broker. */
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

/** One frame as it came in. */
declare class Frame {
    /** What the frame is; see `client_messages.ts` and `peer_messages.ts`. */
    readonly type: number;
    /** The shard a request is for, 0 where it does not matter. */
    readonly shard: number;
    /** Joins a reply to its request; 0 for a push. */
    readonly correlationId: number;
    /** The content: a view that stays valid. Only the owner of the frame may write to it. */
    readonly payload: Uint8Array;
    /**
     * Makes a view of the frame at `bytes[start..end)`, which holds a whole one.
     *
     * @param start Where the length field is.
     * @param end Where the payload ends.
     */
    constructor(bytes: Uint8Array, start: number, end: number);
    /** The whole frame as it came in, header included. A relay passes this on. */
    get bytes(): Uint8Array;
}

/**
 * The world outside, as the rest of the code sees it: time, chance, connections and files. The
 * executable and the client module pass Deno's; the simulator passes a virtual clock, network and
 * disk, and runs the same code.
 *
 * @module
 */

/** Names a timer. */
type TimerId = number;
/** Time. */
interface Clock {
    /** Milliseconds since the epoch; may jump. */
    now(): number;
    /** Milliseconds since some moment, with fractions; never goes back. */
    monotonic(): number;
    /** Calls `callback` once, after `ms` milliseconds. */
    setTimeout(callback: () => void, ms: number): TimerId;
    /** Forgets a timer; nothing happens if it has fired already. */
    clearTimeout(id: TimerId): void;
}
/** A host and a TCP port. */
interface Address {
    /** A name or an IP address. */
    readonly hostname: string;
    /** The port. */
    readonly port: number;
}
/** A connection: bytes both ways, in order. */
interface ByteStream {
    /** Reads up to `buffer.length` bytes; `null` at the end. */
    read(buffer: Uint8Array): Promise<number | null>;
    /** Writes some of the bytes, and says how many. After that the caller may change them. */
    write(bytes: Uint8Array): Promise<number>;
    /** Ends both directions; a read or write under way ends or rejects. May be called again. */
    close(): void;
    /** The other end, as `host:port`, for messages to people. */
    readonly remoteAddress: string;
}
/** Makes connections. */
interface Dialer<Connection = ByteStream> {
    /** Opens a connection; the signal gives up. */
    connect(address: Address, signal?: AbortSignal): Promise<Connection>;
    /**
     * Whether it reaches only the servers that the caller named, as from a browser, and not the addresses that nodes tell.
     * These servers relay what is for others.
     */
    readonly staysWithServers?: boolean;
    /** Whether it goes to the HTTP ports of nodes. */
    readonly isHttp?: boolean;
}
/** How connections are encrypted. Certificates and keys are texts in PEM. */
interface TlsSettings {
    /** Authorities whose certificates count, too, beside those that the system knows. @default {no others} */
    readonly caCerts?: readonly string[] | undefined;
    /** A certificate of this side, for a server that asks for one. */
    readonly cert?: string | undefined;
    /** The key of that certificate. */
    readonly key?: string | undefined;
}
/** What a client needs. */
interface ClientRuntime {
    /** Time. */
    readonly clock: Clock;
    /** Connections. */
    readonly dialer: Dialer;
    /** Makes encrypted connections, to servers whose certificate names the host that is dialled. */
    tlsDialer?(settings: TlsSettings): Dialer;
    /** Chance: a number from 0 up to but not including 1. */
    readonly random: () => number;
    /** Bytes that nobody can guess. @default {those of the process} */
    secureRandom?(length: number): Uint8Array;
    /**
     * Told when something begins that the process has to live for, and when nothing is under way any more. Where
     * this is left out, connections and timers are to keep it alive by themselves.
     */
    readonly keepAlive?: (isNeeded: boolean) => void;
}

/**
 * The errors that a caller may want to tell apart. Compare `code`, or use `instanceof`; the message is for
 * people. `maybeApplied` answers the question that matters after a failure: did surely nothing happen?
 *
 * @module
 */

/** What an error says besides its message. */
interface FlowMQErrorOptions {
    /** See the table of error codes in docs/PROTOCOL.md. */
    readonly code: number;
    /** Whether the cluster may have carried out the request all the same. @default {false} */
    readonly maybeApplied?: boolean;
    /** The error behind this one. */
    readonly cause?: unknown;
}
/** The cluster refused a request, or did not answer it. */
declare class FlowMQError extends Error {
    /** A stable number; see the table of error codes in docs/PROTOCOL.md. */
    readonly code: number;
    /** `false`: surely nothing happened. `true`: the cluster may have carried out the request. */
    readonly maybeApplied: boolean;
    /**
     * Makes the error.
     *
     * @param message For people.
     * @param options For programs.
     */
    constructor(message: string, options: FlowMQErrorOptions);
}
/** There is no queue with this name. */
declare class QueueNotFoundError extends FlowMQError {
    /** The name. */
    readonly queue: string;
    /**
     * Makes the error.
     *
     * @param queue The name.
     * @param options Whether the request may have been carried out before the queue was deleted, the error
     *   behind this one, and a detail for the message.
     */
    constructor(queue: string, { detail, ...options }?: Omit<FlowMQErrorOptions, "code"> & {
        readonly detail?: string;
    });
}
/** No answer came in time. */
declare class RequestTimeoutError extends FlowMQError {
    /** How long the client waited. */
    readonly timeoutMs: number;
    /**
     * Makes the error.
     *
     * @param what What the client asked for, as in "publish to queue orders".
     * @param timeoutMs How long it waited.
     * @param options Whether the request may have been carried out, and the error behind this one.
     */
    constructor(what: string, timeoutMs: number, options: {
        readonly maybeApplied: boolean;
        readonly cause?: unknown;
    });
}
/** The connection was lost, or none could be made. */
declare class ConnectionLostError extends FlowMQError {
    /**
     * Makes the error.
     *
     * @param message For people.
     * @param options Whether the request may have been carried out, the error behind this one, and a code.
     */
    constructor(message: string, options?: Partial<FlowMQErrorOptions>);
}
/** The node does not lead the shard. The client finds the leader by itself, so you hardly ever see this error. */
declare class NotLeaderError extends FlowMQError {
    /** The node that leads, or 0 if that is not known. */
    readonly leaderHint: number;
    /**
     * Makes the error.
     *
     * @param message For people.
     * @param leaderHint The node that leads, or 0.
     */
    constructor(message: string, leaderHint: number);
}
/** The lease of a delivery is over: it expired or was given back, and the message goes to another consumer. */
declare class LeaseExpiredError extends FlowMQError {
    /** The queue. */
    readonly queue: string;
    /** The partition, from 0. */
    readonly partition: number;
    /** The message's offset in the partition. */
    readonly offset: number;
    /**
     * Makes the error.
     *
     * @param queue The queue.
     * @param partition The partition, from 0.
     * @param offset The message's offset.
     * @param options Whether the ack may have been carried out, the error behind this one, and a detail for the
     *   message.
     */
    constructor(queue: string, partition: number, offset: number, { detail, ...options }?: Omit<FlowMQErrorOptions, "code"> & {
        readonly detail?: string | undefined;
    });
}
/** Key, headers and body of a message are over the limit of the broker or of the queue. */
declare class MessageTooLargeError extends FlowMQError {
    /** The size of key, headers and body together. */
    readonly bytes: number;
    /** The limit. */
    readonly bytesMax: number;
    /** The queue whose limit it is; `undefined` if it is the broker's. */
    readonly queue: string | undefined;
    /**
     * Makes the error.
     *
     * @param bytes The size of key, headers and body together.
     * @param bytesMax The limit.
     * @param queue The queue whose limit it is.
     */
    constructor(bytes: number, bytesMax: number, queue?: string);
}
/** The client was closed before it could answer. */
declare class ClientClosedError extends FlowMQError {
    /**
     * Makes the error.
     *
     * @param options Whether the request may have been carried out.
     */
    constructor(options?: {
        readonly maybeApplied?: boolean;
    });
}

/**
 * The settings of a client.
 *
 * @module
 */

/** Settings of `connect()`. */
interface ConnectOptions {
    /** For people: shown by the broker's tools. @default {"flowmq-client"} */
    readonly name?: string | undefined;
    /** By which the client logs in, where the cluster has users: `flowmq user add` shows it. */
    readonly token?: string | undefined;
    /**
     * Encrypts connections. `true` trusts the authorities that the system trusts; `caCerts` adds others, as those of
     * `flowmq secure init`.
     * @default {false}
     */
    readonly tls?: boolean | TlsSettings | undefined;
    /** Stops connecting. */
    readonly signal?: AbortSignal | undefined;
    /** How long `connect()` tries before it rejects. @default {10_000} */
    readonly connectTimeoutMs?: number | undefined;
    /** How long a request may take. @default {30_000} */
    readonly requestTimeoutMs?: number | undefined;
    /** How long the cluster keeps the leases of this client after its connection is lost. @default {30_000} */
    readonly sessionTimeoutMs?: number | undefined;
    /** How many unconfirmed bytes a queue may have; beyond that, `publish()` waits. @default {8_388_608} */
    readonly windowBytes?: number | undefined;
    /** How long a connection may be quiet before the client sends a ping. @default {2_000} */
    readonly pingIntervalMs?: number | undefined;
    /** How long the answer to a ping may take before the client gives the connection up. @default {5_000} */
    readonly pingTimeoutMs?: number | undefined;
    /** Clock, network and chance, for tests. @default {those of this process} */
    readonly runtime?: ClientRuntime | undefined;
}
/** How long to wait, and a signal to stop waiting. */
interface WaitOptions {
    /** Stops waiting. The cluster may carry out the request all the same. */
    readonly signal?: AbortSignal | undefined;
    /** How long it may take. @default {the client's requestTimeoutMs} */
    readonly timeoutMs?: number | undefined;
}
type SettingName = Exclude<keyof ConnectOptions, "token" | "tls" | "signal" | "runtime">;
/** The settings of a client, with the defaults filled in. */
type ClientSettings = {
    readonly [Name in SettingName]-?: NonNullable<ConnectOptions[Name]>;
}
/** The client that makes the first user sets it. */
 & {
    token: string | undefined;
};

/**
 * One connection to one node: a hello, then requests with their replies, and pushes.
 *
 * A connection knows nothing of queues. It ends once: when the socket closes, a frame is malformed, the
 * broker sends an error frame, or the node falls silent. Then every request that waits for a reply fails, in
 * the order in which they were sent. After that nothing is sent any more.
 *
 * @module
 */

/** Waits for one reply. */
interface ReplyHandler {
    /** The reply has come. If this throws, the connection ends, and `lost` is called, too. */
    replied(frame: Frame): void;
    /** The connection ended before the reply: the cluster may have carried out the request. */
    lost(error: ConnectionLostError): void;
}
/** What a connection tells its owner. */
interface ConnectionEvents {
    /** A frame that answers no request. If this throws, the connection ends. */
    pushed(connection: Connection, frame: Frame): void;
    /** The connection has ended, and every request that waited has failed. */
    ended(connection: Connection): void;
}
/** A connection that has said hello. */
declare class Connection {
    #private;
    /** Where it was dialled. */
    readonly address: Address;
    private constructor();
    /**
     * Dials a node and says hello.
     *
     * @throws {ConnectionLostError} when nobody answers there, or not as a node does.
     */
    static open(address: Address, settings: ClientSettings, runtime: ClientRuntime, events: ConnectionEvents, signal: AbortSignal): Promise<Connection>;
    /** What the node said about itself. */
    get welcome(): Welcome;
    /** Whether it has ended. */
    get isEnded(): boolean;
    /** Gives a request its number, before its frame is sent. `handler` gets the reply. */
    expect(handler: ReplyHandler, isPatient?: boolean): number;
    /** Sends a frame, in one part or two; see `FrameWriter.send`. The arrays must not be changed from now on. */
    send(head: Uint8Array, body?: Uint8Array): void;
    /**
     * Sends a request and waits for its reply.
     *
     * @param taken Gets the reply before the next frame is read, and the shard that it comes from.
     * @throws {FlowMQError} when the reply is an error, or none to this request, or the connection ends first.
     */
    request<K extends RequestKind>(request: RequestToAsk<K>, shard: number, taken?: (reply: ReplyTo<K>, from: number) => void): Promise<ReplyTo<K>>;
    /** Ends the connection. */
    close(reason?: unknown): void;
    /** Calls back when the connection ends, after all requests have failed; at once if it has ended already. */
    whenEnded(callback: (error: FlowMQError) => void): (error: FlowMQError) => void;
    /** Takes back a callback of {@linkcode whenEnded}. */
    unwatch(callback: (error: FlowMQError) => void): void;
    /**
     * Finds out whether the node is silent; runs with every sweep.
     *
     * @returns Whether an answer is so late that other nodes should be asked who leads.
     */
    checkAlive(nowMs: number, settings: ClientSettings): boolean;
}

/**
 * Who leads which shard, as far as a client knows.
 *
 * @module
 */

/** See the module comment. */
declare class Leaders {
    #private;
    /** Sets a callback for when a shard has another leader than before. */
    whenChanged(callback: (shard: number, leader: number) => void): void;
    /** The node that leads a shard, or 0 while that is not known. */
    of(shard: number): number;
    /** The shards that a node leads. */
    ledBy(nodeId: number): number[];
    /** A broker says that another node leads a shard; 0 for nobody. */
    note(shard: number, leader: number): void;
    /** Learns from the map of the cluster. */
    learn(shards: ClusterMetadata["shards"]): void;
    /** A node may have died: the next map tells who leads its shards now. */
    forget(nodeId: number): void;
    /** Forgets all: the cluster is a new one. */
    clear(): void;
}

/**
 * The cluster as a client sees it: the nodes, who leads which shard, and the connections.
 *
 * A request goes straight to the leader of its shard. If the leader cannot be reached, another node relays
 * the request. What the client knows may be out of date at any time. So it asks for the map again when a
 * leader refuses, when a connection is lost, and when a connection owes an answer for too long. After a lost
 * connection it dials all other nodes at once, and uses the first that answers.
 *
 * The client refuses nodes of another cluster, unless its own cluster is lost and a new one has taken its
 * place. It believes that when two things hold: a server that the caller named was a node of the old cluster
 * and now is one of another, and no known address leads to the old cluster any more. A new cluster with the
 * same members has the same id; the client recognises it by a log that went back. In both cases the client
 * first forgets all it knew: the old numbers of sessions and partitions mean others in the new cluster.
 *
 * @module
 */

/** Gets the frames that answer no request, of all connections. */
type PushListener = (connection: Connection, frame: Frame) => void;
/** Nodes, leaders and connections of one client. */
declare class Cluster {
    #private;
    readonly settings: ClientSettings;
    readonly runtime: ClientRuntime;
    /** Who leads which shard. */
    readonly leaders: Leaders;
    /**
     * @param servers Where to look for the first node.
     * @param onPush Gets the frames that answer no request.
     */
    constructor(servers: readonly Address[], settings: ClientSettings, runtime: ClientRuntime, onPush: PushListener);
    /** Goes up each time the cluster is found to be a new one. */
    get life(): number;
    /** The limit for key, headers and body of a message together. */
    get messageBytesMax(): number;
    /** A signal that is aborted when the client closes. */
    get closed(): AbortSignal;
    /**
     * Waits for a connection that can serve a shard: to its leader, or to a node that relays.
     *
     * @throws {FlowMQError} when the cluster does not let the client in.
     * @throws {ClientClosedError} when the cluster is closed, and the signal's reason.
     */
    acquire(shard: number, signal?: AbortSignal): Promise<Connection>;
    /**
     * Waits for a connection to any node.
     *
     * @throws {ConnectionLostError} when the signal is aborted; its cause is the last failed attempt. At once
     *   when all nodes refuse for a reason that will not pass.
     */
    acquireAny(signal?: AbortSignal): Promise<Connection>;
    /** Connects to the node at an address; rejects with a `ConnectionLostError` if nobody answers. */
    connectTo(address: Address): Promise<Connection>;
    /** Sets a callback for when the cluster is found to be a new one. It runs before the new one is asked anything. */
    whenNew(callback: (error: FlowMQError) => void): void;
    /**
     * Asks a node for the map of the cluster. While no answer comes, it asks one more node after the other, so
     * that a silent node does not hold up the rest.
     *
     * @param avoid Ask this node only if there is no other.
     * @throws {ConnectionLostError} when no node answers.
     */
    metadata(avoid?: Connection): Promise<ClusterMetadata>;
    /** Finds silent connections, and keeps up with nodes that come and go; runs with every sweep. */
    sweep(nowMs: number): void;
    /** Ends all connections. */
    close(): void;
    /** Forgets all that was known: the cluster is a new one, without the old data. */
    beginAnew(): void;
}

/**
 * Keeps the process alive while somebody waits for the client, and lets it end otherwise.
 *
 * @module
 */

/** See the module comment. */
declare class KeepAlive {
    #private;
    constructor(runtime: ClientRuntime);
    /** Keeps the process alive until {@linkcode rest} finds that nobody waits for anything. */
    wake(): void;
    /** Keeps the process alive while somebody waits for a promise. */
    during<T>(work: () => Promise<T>): Promise<T>;
    /** Lets the process end, unless somebody waits for a promise. */
    rest(): void;
    /** Lets the process end, for good: after the close there is no sweep that calls {@linkcode rest}. */
    close(): void;
}

/**
 * The shards of the cluster, to be asked until they answer.
 *
 * @module
 */

/** What else a caller of {@linkcode Shards.ask} wants to hear. */
interface AskEvents<Reply> {
    /** An attempt may have been carried out, and is repeated. */
    doubted?(): void;
    /** The partition that was asked about is in another shard. */
    moved?(): void;
    /** The answer has come when the caller had stopped waiting. */
    late?(reply: Reply): void;
}
/** See the module comment. */
declare class Shards {
    #private;
    constructor(cluster: Cluster, keepAlive: KeepAlive);
    /**
     * Asks a shard until it answers. Errors that may pass are tried again, at whichever node leads by then.
     *
     * @param what What is asked for, for the error: "Cannot {what} within 500 ms".
     * @param shard The shard that has the partition. The first one has all that is not about partitions.
     * @throws {TypeError} when a value in the request has the wrong type.
     * @throws {QueueNotFoundError} when there is no queue of the name in the request.
     * @throws {FlowMQError} when the answer is another error, or none comes in time.
     */
    ask<K extends RequestKind>(what: string, request: RequestToAsk<K>, options?: WaitOptions, shard?: number, events?: AskEvents<ReplyTo<K>>): Promise<ReplyTo<K>>;
}

/**
 * The queues that a client knows, as the catalog of the cluster has them.
 *
 * @module
 */

/** Settings of `Client.queues()` and `Client.queueReports()`. */
interface ListQueuesOptions extends WaitOptions {
    /** Only queues that have all of these tags. */
    readonly tags?: Tags | undefined;
}
/** A request about one queue, whose info is in the answer. */
type QueueRequest = RequestToAsk<"findQueue" | "createQueue" | "editQueue" | "moveQueue" | "cancelMove">;
/** See the module comment. */
declare class KnownQueues {
    #private;
    constructor(shards: Shards, clock: Clock);
    /** Finds a queue. The client may know it from before; then the info can be out of date. */
    find(name: string, options?: WaitOptions): Promise<QueueInfo>;
    /** Asks the cluster for a queue; throws a `QueueNotFoundError` if there is none. */
    refresh(name: string, options?: WaitOptions): Promise<QueueInfo>;
    /** Asks the catalog about a queue, or to change it. `verb` is for the error: "Cannot {verb} queue …". */
    ask(verb: string, request: QueueRequest, options: WaitOptions): Promise<QueueInfo>;
    /** Finds a queue, or creates it with the default settings. */
    findOrCreate(name: string, options?: WaitOptions): Promise<QueueInfo>;
    /** Creates a queue; with `acceptExisting`, one that exists is fine whatever its settings. */
    create(name: string, settings: GivenSettings, acceptExisting: boolean, options?: WaitOptions): Promise<QueueInfo>;
    /** Changes settings of a queue, pauses it or resumes it. */
    edit(name: string, change: {
        readonly settings?: GivenSettings;
        readonly paused?: boolean;
    }, options?: WaitOptions): Promise<QueueInfo>;
    /** Lists queues, sorted by name, some at a time. An older broker has all in one page. */
    pages(options: ListQueuesOptions): AsyncGenerator<readonly QueueInfo[]>;
    /** Lists queues, sorted by name. */
    list(options: ListQueuesOptions): Promise<QueueInfo[]>;
    /** Forgets the info of a queue, if it is at least `ageMs` old. */
    forget(name: string, ageMs?: number): void;
    /** Forgets all queues: the cluster is a new one. */
    clear(): void;
}

/**
 * A client's session in one shard, and the loop that keeps it attached to a connection.
 *
 * ```text
 *            acquire a connection
 *  ┌───────────────┴───────────────┐
 *  │ no id yet: openSession        │ has an id: attachSession
 *  │                               │   ├─ attaching: producers send at once
 *  │                               │   └─ sessionNotFound: members are told, no id any more
 *  └───────────────┬───────────────┘
 *            ready: members send                   members: producers or consumers of partitions
 *                  │  connection lost, notLeader, sessionEnded …
 *            down: members wait, back to the top
 * ```
 *
 * Producers do not wait for the answer to an attach: a publish behind it comes behind it in the log, too, and
 * needs only a session that the shard knows. Consumers do wait, because the shard sends them messages over
 * this connection only once the attach is applied.
 *
 * Producers and consumers of a shard have separate sessions. So a publisher that has to begin a new session
 * does not cost a consumer its leases.
 *
 * When a partition moves to another shard, the sessions of its consumers and named producers become known there,
 * by another number, and these members go on there (`inShard`).
 *
 * @module
 */

/** A producer or a consumer of one partition. */
interface SessionMember {
    /** The session has an id, and the attach is on its way: send what does not need the answer. */
    attaching(): void;
    /** The session is attached: send, also what was sent over another connection and not answered. */
    ready(): void;
    /** The session is not attached any more, or could not be: nothing can be sent. */
    down(): void;
    /** The cluster has forgotten the session; a new one will be opened. */
    forgotten(error: FlowMQError): void;
    /**
     * The cluster refuses to open a session, for example because it has too many, or does not let the client in any
     * more. It is asked again after a pause.
     */
    denied(error: FlowMQError): void;
    /** The cluster is a new one, without the session and the partition. The session has ended. */
    outlived(error: FlowMQError): void;
}
/**
 * Numbers the acks of a session that publish messages. The cluster remembers the result of each until it
 * hears that the client has the answer, so that an ack that is sent again publishes nothing twice.
 */
declare class SettleNumbers {
    #private;
    /** All acks below this number are answered, or given up. */
    get answeredBelow(): number;
    /** Takes the next number. */
    take(): number;
    /** Notes that a number is answered, or given up. */
    answered(sequence: number): void;
}
/** A session in one shard; see the module comment. */
declare class Session {
    #private;
    readonly shard: number;
    readonly settles: SettleNumbers;
    /**
     * Whether another shard knows it, too. Then it stays open until the client closes: a shard that is told to close a
     * session passes that on to where partitions have moved.
     */
    isKnownElsewhere: boolean;
    /** Makes a session; it is opened when it gets its first member. `producer` is the name of a named producer. */
    constructor(shard: number, cluster: Cluster, producer?: string, settles?: SettleNumbers);
    /** Makes the same session as another shard knows it, by this number. */
    inShard(shard: number, id: number): Session;
    /** The number that the shard gave it; 0 before that. */
    get id(): number;
    /** The term of the leader that opened or attached it last. */
    get term(): number;
    /** The connection that it is attached to, if it is. */
    get connection(): Connection | undefined;
    /** The connection for publishes: the one that it is attached to, or is just being attached to. */
    get publishConnection(): Connection | undefined;
    /** While it is not attached: the last error. */
    get lastError(): FlowMQError | undefined;
    /** The number of the next message of a named producer, as it was when the session was opened. */
    nextSequence(partitionId: number): number;
    /** An answer has named this index of the shard's log. */
    noteIndex(index: number): void;
    /** A producer leaves: keeps its next sequence number for the next producer of the partition. */
    keepSequence(partitionId: number, next: number): void;
    /** The sequence number that a new producer of a partition begins with. */
    takeSequence(partitionId: number): number;
    get memberCount(): number;
    /** Adds a member. If the session is attached, the member is told at once. */
    add(member: SessionMember): void;
    remove(member: SessionMember): void;
    /**
     * A member has got an error that concerns the whole session: attaches it again after a short pause. Does
     * nothing if the session has left that connection already.
     */
    disturb(connection: Connection, error: FlowMQError): void;
    /**
     * The broker does not serve the session over this connection any more. It may say so before the attach is
     * answered.
     */
    detached(connection: Connection, error: FlowMQError): void;
    /** Another node leads the shard now: attaches the session there. */
    moved(leader: number): void;
    /** Ends the session because the cluster is a new one: there, its number may be that of another client's session. */
    outlive(error: FlowMQError): void;
    /** Closes the session: the cluster gives back its leases and forgets its sequence numbers. */
    close(signal: AbortSignal): Promise<void>;
}

/**
 * The sessions of a client: for each shard one for its producers and one for its consumers.
 *
 * @module
 */

/** What a session is for. */
type SessionPurpose = "producers" | "consumers";
/** Hands out sessions, and closes those that nobody needs any more. */
declare class SessionPool {
    #private;
    /** Makes an empty pool. */
    constructor(cluster: Cluster);
    /** The session that new members of a shard join. */
    get(shard: number, purpose: SessionPurpose): Session;
    /** Opens a session for one named producer. It closes when it has no members any more. */
    open(shard: number, producer: string): Session;
    /** From now on new producers join another session than this one; its members finish what they have sent. */
    replace(session: Session): void;
    /** Finds a session as another shard knows it, to which a partition has moved that it uses. */
    follow(session: Session, shard: number): Session;
    /** Finds a session by its number in a shard. */
    find(shard: number, id: number): Session | undefined;
    /** Closes replaced sessions and those of named producers once they have no members; runs with every sweep. */
    sweep(signal: AbortSignal): void;
    /** Forgets all sessions: the cluster is a new one. */
    outlive(error: FlowMQError): void;
    /** Closes all sessions. */
    close(signal: AbortSignal): Promise<void>;
}

/**
 * The parts that all of a client shares: the cluster, its shards and sessions, the known queues, and one
 * timer.
 *
 * @module
 */

/** Gets what the cluster sends to one consumer of a partition. */
interface PushTarget {
    /** What comes from a shard that it has left is late, and dropped. */
    readonly partition: {
        readonly shard: number;
    };
    /** Messages have come. The session may have moved to another connection by now. */
    delivered(connection: Connection, payload: Uint8Array): void;
    /** The partition has nothing ready for this consumer. */
    drained(connection: Connection, drained: PushOf<"drained">): void;
    /** The cluster has ended the consumer. */
    ended(ended: PushOf<"consumerEnded">): void;
    /** The queue has more partitions. */
    grown(grown: PushOf<"queueGrown">): void;
}
/** A part of the client that waits for answers: a publisher, a consumer or a named producer. */
interface ClientPart {
    /** Whether somebody waits for it: then the process has to stay alive. */
    isBusy(): boolean;
    /** Fails what is late; runs ten times a second. */
    sweep(nowMs: number): void;
    /** The client is being closed: waits for the answers that are still to come. */
    finish(): Promise<void>;
    /** Fails what is not answered by now. */
    abandon(): void;
}
/** See the module comment. */
declare class ClientCore {
    #private;
    readonly settings: ClientSettings;
    readonly runtime: ClientRuntime;
    readonly keepAlive: KeepAlive;
    readonly cluster: Cluster;
    readonly shards: Shards;
    readonly queues: KnownQueues;
    readonly sessions: SessionPool;
    readonly parts: Set<ClientPart>;
    /** Whether `close()` was called: from then on publishes fail, so that the wait for the others has an end. */
    isClosing: boolean;
    /** The number of the last wait for messages: see `receiver.ts`. */
    lastWaitId: number;
    /** Makes the core of a client; it dials nothing yet. */
    constructor(servers: readonly Address[], settings: ClientSettings, runtime: ClientRuntime);
    /** The monotonic time. */
    get nowMs(): number;
    /** Whether the client has been closed. */
    get isClosed(): boolean;
    /** Gives a consumer of a partition its number. A client uses no number twice. */
    register(target: PushTarget): number;
    /** Drops from now on what comes for this consumer. */
    unregister(consumerId: number): void;
    /** Stops the timer and closes all connections. */
    close(): void;
}

/**
 * Compares the replicas of every shard: all nodes hash their state at the same place in the log.
 *
 * The client asks each node for its hash at a mark that is not in the log yet. When all nodes wait for the
 * mark, the client puts it into the log. So it does not matter how far each node is, or how busy.
 *
 * @module
 */

/** What a node says about its replica of a shard. */
interface ReplicaHash {
    /** The node. */
    readonly nodeId: number;
    /** Where the node takes clients, `null` while nobody knows. */
    readonly address: string | null;
    /** The hash of its state; `undefined` if the node did not tell it. */
    readonly hash: string | undefined;
    /** The log index at which the state was hashed. */
    readonly index: number | undefined;
    /** Why there is no hash. */
    readonly problem: string | undefined;
}
/** The replicas of a shard at one moment. */
interface ShardComparison {
    /** The number of the shard. */
    readonly shard: number;
    /** One for each node. */
    readonly replicas: readonly ReplicaHash[];
}

/**
 * The ids of messages, as people read and write them: `QUEUE/PARTITION/OFFSET`.
 *
 * @module
 */
/** Where a message is. */
interface MessagePlace {
    /** The queue's name, which may have slashes in it. */
    readonly queue: string;
    /** The partition's number in the queue, from 0. */
    readonly partition: number;
    /** The message's place in the partition, from 0. */
    readonly offset: number;
}
/**
 * Writes the id of a message.
 *
 * @param place Where it is.
 * @returns For example `orders/0/17`.
 */
declare function formatMessageId({ queue, partition, offset }: MessagePlace): string;
/**
 * Reads the id of a message.
 *
 * @param id For example `orders/0/17`.
 * @returns Where the message is, or `undefined` when the text is no id.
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
 * The memory of messages that came together.
 *
 * A copy for each body would cost a consumer a tenth of its speed and more. So bodies are views of copies that each
 * have some of them. The application may transfer such a copy to another thread, with the body that it wants to
 * have there. That empties all views of the copy: whatever is read later comes from the bytes that only the client has.
 *
 * @module
 */
/** See the module comment. */
declare class MessageMemory {
    #private;
    /** The records of the messages. Nothing of this is handed out. */
    readonly records: Uint8Array;
    constructor(
    /** The records of the messages. Nothing of this is handed out. */
    records: Uint8Array);
    /** The bytes from `start` to `end`, for the application. */
    handOut(start: number, end: number): Uint8Array;
}

/**
 * A message that came from a broker.
 *
 * @module
 */

/** A message that came from a broker. It is decoded when you ask for its parts. */
declare abstract class ReceivedMessage<Value = unknown> implements MessagePlace {
    #private;
    abstract readonly queue: string;
    abstract readonly partition: number;
    abstract readonly offset: number;
    /** When the message was published, by the clock of the leader, in milliseconds since the epoch. */
    abstract readonly publishedAtMs: number;
    /**
     * Messages come from consumers and from `Queue.peek()`.
     *
     * @ignore
     */
    constructor(memory: MessageMemory, start: number, end: number);
    /** Its id, as in `orders/0/17`. */
    get id(): string;
    /** When the message was published, by the clock of the leader. */
    get publishedAt(): Date;
    /** The key that it was published with, if any. */
    get key(): string | undefined;
    /** The headers that it was published with; empty if there were none. */
    get headers(): MessageHeaders;
    /**
     * The options that it was published with: delay, time, time to live, priority and `unique`, as far as it
     * has them.
     */
    get options(): MessageOptions;
    /**
     * The body. It may share its memory with the bodies of messages that came at the same time: copy it with `slice()`
     * before you transfer it to another thread while you hold others, or keep it for long.
     */
    get body(): Uint8Array;
    /**
     * What the message says. If the queue was given a schema, this is what the schema has made of the message. Otherwise it is
     * the value that the body stands for as JSON, or its text if it is no JSON, or its bytes if it is no text either. So the
     * text `42` is the number 42: {@linkcode text} gives the text in any case.
     */
    get value(): Value;
    /**
     * Sets what the schema of the queue has made of the message.
     *
     * @ignore
     */
    setValue(value: Value): void;
    /**
     * The body as text.
     *
     * @returns The text.
     * @throws {TypeError} when the body is not UTF-8.
     */
    text(): string;
    /**
     * The body as JSON.
     *
     * @returns The value that the JSON stands for.
     * @throws {TypeError} when the body is not UTF-8.
     * @throws {SyntaxError} when the text is not JSON.
     */
    json(): unknown;
}

/**
 * Looks at the messages of a queue without taking them.
 *
 * @module
 */

/** Which messages to look at. Without options: all that are in the queue. */
interface PeekOptions extends WaitOptions {
    /** Only those in this state. */
    readonly state?: LiveState | undefined;
    /** Only those with this key. */
    readonly key?: string | undefined;
    /** Only those of this partition. */
    readonly partition?: number | undefined;
    /** Only those from this offset on, in each partition. @default {0} */
    readonly offset?: number | undefined;
    /** Only those published at this time or later; a number is milliseconds since 1970. */
    readonly from?: Date | number | undefined;
    /** Only those published before this time; a number is milliseconds since 1970. */
    readonly to?: Date | number | undefined;
    /** How many messages to ask a node for at once, up to 1,000. @default {100} */
    readonly pageSize?: number | undefined;
}
/** A message as it was when a node looked at it. */
declare class PeekedMessage extends ReceivedMessage {
    /** The queue's name. */
    readonly queue: string;
    /** The partition, from 0. */
    readonly partition: number;
    /** Its place in the partition. */
    readonly offset: number;
    /** The state it was in. Only a message that you asked for by its id may be `acked`. */
    readonly state: SeenState;
    /** How often it was delivered, the present delivery included. */
    readonly deliveryCount: number;
    /** Term of the log entry that holds the message. */
    readonly term: number;
    /** Index of the log entry that holds the message. */
    readonly index: number;
    /** When the message was published, by the clock of the leader, in milliseconds since the epoch. */
    readonly publishedAtMs: number;
    /** Who holds it and until when, if it is leased. */
    readonly lease: LeaseReport | undefined;
    /** When it becomes ready, in milliseconds since 1970, if it is delayed. */
    readonly dueAtMs: number | undefined;
    /** Of a message with a `unique` text: whether that still counts, and for how long. A node before 0.3.0 does not say. */
    readonly uniqueTime: PeekedRecord["uniqueTime"];
    /** What it waits for, if it is ready but other messages of its key, or the rate of its key or queue, hold it back. */
    readonly block: KeyBlockReport | undefined;
    /**
     * Peeked messages are made by `Queue.peek()`.
     *
     * @ignore
     */
    constructor(queue: string, partition: number, peeked: PeekedRecord);
}

/**
 * Single messages, by their ids: looks at one, tells its history, removes it.
 *
 * @module
 */

/** What the cluster knows of a message. */
interface MessageReport extends MessagePlace {
    /** As in `orders/0/17`. */
    readonly id: string;
    /**
     * `acked`: it was acked, and the history of its queue keeps it. `gone`: it was acked or ended otherwise,
     * and is not kept. `unpublished`: there is no such message yet. Otherwise it is in the queue.
     */
    readonly state: FoundMessage["state"];
    /** The offset that the next message of the partition gets. */
    readonly nextOffset: number;
    /** The time of the node that leads the shard. */
    readonly nowMs: number;
    /** The message; `undefined` if it is gone or unpublished. */
    readonly message: PeekedMessage | undefined;
    /** Where a dead letter goes that has not arrived in the dead-letter queue yet, and why it waits. */
    readonly departure?: Departure;
}
/** What the history of a queue tells of a message. */
interface MessageHistoryReport extends MessagePlace {
    /** As in `orders/0/17`. */
    readonly id: string;
    /**
     * `acked`: it was acked, and a replay can bring it back. `gone`: it was acked or ended otherwise, and
     * cannot come back. `unpublished`: there is no such message yet. Otherwise it is in the queue.
     */
    readonly state: FoundMessage["state"];
    /** How long the queue keeps its history; 0 for not at all. */
    readonly historyMs: number;
    /** The history begins at this time, in milliseconds since 1970. */
    readonly sinceMs: number;
    /** The time of the node that leads the shard. */
    readonly nowMs: number;
    /** What happened to the message since `sinceMs`, oldest first. */
    readonly happenings: readonly MessageHappening[];
}
/**
 * What became of a message that was to be removed. In each case it is not delivered any more.
 *
 * - `removed`: it waited in the queue, and was removed.
 * - `gone`: it was acked before, or had ended otherwise.
 * - `unknown`: one of the two. The message is gone, but an answer was lost, so this very call may have
 *   removed it.
 */
type Removal = "removed" | "gone" | "unknown";

/**
 * Says in a sentence why a message is not being delivered. It works out the reason from what the leader told
 * of the message and its partition, and asks the cluster nothing.
 *
 * @module
 */

/**
 * - `empty`: there is nothing to deliver;
 * - `unpublished`: there is no such message yet;
 * - `gone`: the message was acked, or ended otherwise;
 * - `leased`: a consumer holds it;
 * - `delayed`: its time has not come;
 * - `paused`: the queue is paused;
 * - `noConsumer`: nobody consumes from its partition;
 * - `consumersAway`: the consumers of its partition are not connected;
 * - `keyLeased`: consumers hold as many messages of its key as the queue allows;
 * - `keyReturned`: an earlier message of its key was nacked, has to go first, and is delayed;
 * - `keyRate`: its key has reached the rate that the queue allows;
 * - `queueRate`: its partition has reached its share of the rate that the queue has;
 * - `queueGrowing`: its queue is getting more partitions, and another one may have older messages of its key;
 * - `noCredit`: each consumer holds as many messages as its prefetch allows;
 * - `underWay`: a consumer is just getting it;
 * - `noQuorum`: too few nodes answer for the shard to work;
 * - `noLeader`: enough nodes answer, but the shard has no leader.
 */
type ExplanationReason = "empty" | "unpublished" | "gone" | "leased" | "delayed" | "paused" | "noConsumer" | "consumersAway" | "keyLeased" | "keyReturned" | "keyRate" | "queueRate" | "queueGrowing" | "noCredit" | "underWay" | "noQuorum" | "noLeader";
/** Why a message is not being delivered. */
interface Explanation {
    /** The reason, for programs. */
    readonly reason: ExplanationReason;
    /** The explanation, for people. */
    readonly sentence: string;
    /** The message that it explains. */
    readonly id?: string;
    /** The shard that does not work, if that is the reason. */
    readonly shard?: number;
}

/**
 * The cluster as it is written down: who belongs to it, who joins and who leaves, and how many shards there are.
 *
 * @module
 */

/** A node of the cluster. */
interface ClusterNode {
    /** Its number. No other node ever gets it. */
    readonly nodeId: number;
    /** Where the other nodes reach it, as `host:port`. */
    readonly peerAddress: string;
    /** `joining` until all shards have it, `leaving` until all shards have let it go. Then it is not listed any more. */
    readonly state: "member" | "joining" | "leaving";
    /** While it joins or leaves: the shards that are not done with it. */
    readonly shardsLeft: readonly number[];
    /** Whether it is to lead no shard. */
    readonly isDrained: boolean;
}
/** Settings of `Client.drainNode()`. */
interface DrainOptions extends WaitOptions {
    /** Lets the node lead again. @default {false} */
    readonly end?: boolean | undefined;
}
/** What `Client.editCluster()` changes, and how long to wait. */
interface EditClusterOptions extends WaitOptions {
    /** How many shards there are to be. There cannot be fewer than before. */
    readonly shards: number;
}

/**
 * Moves queues to other shards.
 *
 * @module
 */

/** Settings of `Queue.move()`. */
interface MoveOptions extends WaitOptions {
    /**
     * Where to: the first partition goes to the first shard, the second one to the second, and so on in turns.
     *
     * @default {the shards with the fewest partitions}
     */
    readonly shards?: readonly number[] | undefined;
}
/** A partition that has moved. */
interface MovedPartition {
    /** The queue's name. */
    readonly queue: string;
    /** Its number in the queue, from 0. */
    readonly partition: number;
    /** The shard it lived in. */
    readonly from: number;
    /** The shard it lives in now. */
    readonly to: number;
}

/**
 * Questions that a node answers by itself, even while shards have no leader.
 *
 * @module
 */

/** Who a client is to the cluster, and what it may do. */
interface WhoAmI {
    /** Who has logged in; `undefined` where nobody has. */
    readonly user: string | undefined;
    /** All that it may do, as permissions such as `publish=orders.*`. */
    readonly allow: readonly string[];
    /** Whether everybody can do everything without a login. */
    readonly isOpen: boolean;
}

/**
 * Those who wait for messages to be confirmed.
 *
 * @module
 */

/** Where a published message is stored. */
interface Receipt {
    /** The partition, from 0. */
    readonly partition: number;
    /** The message's place in the partition, from 0. */
    readonly offset: number;
    /** Term of the log entry that holds it. */
    readonly term: number;
    /** Index of the log entry that holds it. */
    readonly index: number;
    /**
     * Whether the message was there before. Either an earlier attempt had stored it and its answer was lost, or
     * a message with the same `unique` is not acked yet, or was published within `uniqueForMs`: then the receipt is that
     * of the other message.
     */
    readonly duplicate: boolean;
}
/** One call that publishes: waits for its messages. */
interface Completion {
    /** The place of its first message in all that its publisher publishes. */
    readonly order: number;
    /** How long it may take until a message is confirmed. */
    readonly timeoutMs: number;
    /** Whether a queue that does not exist is created. */
    readonly create: boolean;
    /** A message is stored. Called once for each message; `order` is its place in all that its publisher publishes. */
    confirmed(partition: number, offset: number, published: Published, order: number): void;
    /** A message is not stored, or perhaps not. Without an `order`, that goes for all that are left. */
    failed(error: unknown, order?: number): void;
}

/**
 * The options of a consumer, and their checks.
 *
 * @module
 */
/** Settings of `consume()`. */
interface ConsumeOptions {
    /** How many messages the consumer may hold at once, all partitions together. @default {100} */
    readonly prefetch?: number | undefined;
    /**
     * The numbers of the partitions to take from, each once.
     * @default {all partitions, also those that the queue gets later}
     */
    readonly partitions?: readonly number[] | undefined;
    /**
     * How long a message stays with the consumer unless the lease is extended: 100 ms to a day.
     * @default {the queue's leaseMs}
     */
    readonly leaseMs?: number | undefined;
    /**
     * How long the client extends the lease of a message that is not settled; this includes messages that the
     * loop has not taken yet. Set it higher than your longest job: after this time another consumer gets the
     * message as well. With 0 the client extends nothing, and `extendLease()` is up to you.
     * @default {3_600_000}
     */
    readonly extendForMs?: number | undefined;
    /** Ends the iteration with the signal's reason as an error. `close()` ends it without one. */
    readonly signal?: AbortSignal | undefined;
    /**
     * Whether the iteration ends when no message is ready. You can still settle messages after that; the
     * consumer detaches when all of them are settled.
     * @default {false}
     */
    readonly drain?: boolean | undefined;
    /** Whether a queue that does not exist is created, with the default settings. @default {false} */
    readonly create?: boolean | undefined;
}

/**
 * What a message is published with besides its body.
 *
 * @module
 */

/** What a message may be published with besides its body. */
interface MessageProperties {
    /** Decides the partition: messages with the same key stay in order. */
    readonly key?: string | undefined;
    /** Names and their values. */
    readonly headers?: MessageHeaders | undefined;
    /** The message is delivered after this time at the earliest: up to ten years. */
    readonly delayMs?: number | undefined;
    /**
     * The message is delivered at this time at the earliest; a number is milliseconds since 1970. A time in the
     * past means at once. Not together with `delayMs`.
     */
    readonly at?: Date | number | undefined;
    /** The same as the options of a received message have it, so that they can be published again. `at` and `delayMs` go before it. */
    readonly atMs?: number | undefined;
    /** The message expires so long after it was published, unless a consumer holds it then: up to ten years. */
    readonly ttlMs?: number | undefined;
    /** From 0 to 9; a message with a higher priority is delivered first. @default {0} */
    readonly priority?: number | undefined;
    /**
     * Stores the message only if no other one with the same text here is in the queue, waiting or held by a
     * consumer. Otherwise the receipt is that of the other message, with `duplicate: true`. After that one is
     * acked, the text is free again. Without a key, the text decides the partition; with a key, only messages
     * in the partition of the key are compared. Up to 1,024 bytes of UTF-8.
     */
    readonly unique?: string | undefined;
    /**
     * With `unique`: stores the message only if none was published with the same text within this time, up to a
     * week. The time counts from the first one, whatever has become of it, and its receipt is the answer to all others.
     * Only for `publish()` and `publishBatch()`.
     */
    readonly uniqueForMs?: number | undefined;
    /**
     * With `unique`: `"delivery"` frees the text when the message is first delivered, and not when it is acked. So a
     * trigger is not lost that comes while a consumer works on the one before. Only for `publish()`, `publishBatch()` and
     * schedules.
     */
    readonly uniqueUntil?: "delivery" | undefined;
    /**
     * With `uniqueForMs`: a short text, such as a hash of the body, up to 64 bytes. Another message with the same
     * `unique` and another digest is refused with the code `uniqueConflict`.
     */
    readonly uniqueDigest?: string | undefined;
}
/** A message to be published. */
interface OutgoingMessage<Body = string | Uint8Array> extends MessageProperties {
    /** As for `Queue.publish()`. Do not change an array before the message is confirmed. */
    readonly body: Body;
}

/**
 * What can be published: text, bytes, and whatever JSON can hold.
 *
 * @module
 */
/**
 * What can be published: text and a `Uint8Array` are sent as they are, anything else as JSON. A promise is none: wait for
 * its value.
 */
type MessageBody = string | Uint8Array | number | boolean | null | {
    readonly [name: string]: any;
    readonly then?: never;
};

/**
 * The partitions of a queue: where they are, and questions to their shards.
 *
 * A question to a whole queue goes to all its shards at once. If one of them fails, the question fails. Some
 * questions change the queue, such as a purge: so the error says how many partitions have already answered.
 *
 * @module
 */

/** The partition that a producer sends to, or a consumer takes from. */
interface PartitionPlace {
    /** The queue's name. */
    readonly queue: string;
    /** Unique in the cluster. */
    readonly partitionId: number;
    /** The partition's number in its queue, from 0. */
    readonly number: number;
    /** The shard it lives in. */
    readonly shard: number;
}

/**
 * A batch of acks, nacks, rejections, extensions or releases for messages of one partition: one frame.
 *
 * @module
 */

/** What a nack, a release or a rejection says besides. */
type SettleOptions = Pick<SettleCommand, "delayMs" | "reason">;
/** Where the cluster has stored an ack, nack, rejection, extension or release. */
interface AckResult {
    /** The partition, from 0. */
    readonly partition: number;
    /** The message's offset in the partition. */
    readonly offset: number;
    /** Term of the log entry that holds the ack, not the message. */
    readonly term: number;
    /** Index of the log entry that holds the ack, not the message. */
    readonly index: number;
}
/** What became of a batch. A position is the place of a message in the batch. */
interface SettleOutcome {
    /** Whether all of them are settled. */
    readonly isComplete: boolean;
    /** Why a message is not settled; `undefined` where it is. */
    readonly errorOf: (position: number) => FlowMQError | undefined;
    /** Where the ack of a message is stored; throws if it is not. */
    readonly resultOf: (position: number) => AckResult;
}

/**
 * A message that a consumer holds.
 *
 * @module
 */

/** Settings of `nack()`. */
interface NackOptions {
    /**
     * How long the message waits before it is delivered again; 0 is not at all. Parts of a millisecond are rounded up.
     * @default {the queue's back-off}
     */
    readonly delayMs?: number | undefined;
    /** Why, for people: a text, or what was thrown. It is cut off after 1,024 bytes of UTF-8. */
    readonly reason?: unknown;
}
/** Settings of `release()`. */
interface ReleaseOptions {
    /**
     * How long the message waits before it is delivered again. Parts of a millisecond are rounded up.
     * @default {0: whoever is free gets it at once}
     */
    readonly delayMs?: number | undefined;
    /** Why, for people: a text, or what was thrown. It is cut off after 1,024 bytes of UTF-8. */
    readonly reason?: unknown;
}
/** A message that is published together with an ack. */
interface MessageToQueue<Body = string | Uint8Array> extends OutgoingMessage<Body> {
    /** The queue to publish to. */
    readonly queue: string;
    /** Whether a queue that does not exist is created, with the default settings. @default {true} */
    readonly create?: boolean | undefined;
}
/** Settings of `ack()`. */
interface AckOptions {
    /** Messages to publish if the message is acked, and only then: up to 1,024, 8 MiB. */
    readonly publish?: readonly MessageToQueue<MessageBody>[] | undefined;
    /**
     * The answer, if the message is a request of `Queue.request()`; of others it is ignored. Text and bytes are sent as they
     * are, `undefined` as an empty answer, anything else as JSON. Without `answer`, who has asked waits in vain.
     */
    readonly answer?: unknown;
}
/** Where the cluster has stored a nack or a release, or why it has not. */
interface NackResult extends AckResult {
    /**
     * Why the cluster has not stored it, if it has not, as when the lease was over; `term` and `index`
     * are 0 then. The message is delivered again all the same: another consumer has it already, or gets it when
     * the lease ends.
     */
    readonly failure?: FlowMQError;
}
/** Deliveries that are next to each other in one batch. */
interface SettlePart {
    readonly deliveries: readonly Delivery[];
    /** The position of the first one. */
    readonly position: number;
    /** The outcome of the batch. */
    readonly outcome: Promise<SettleOutcome>;
}
/** What a delivery needs of the consumer that has received it, in the life that the consumer was in then. */
interface DeliverySource {
    readonly partition: PartitionPlace;
    isCurrent(life: number): boolean;
    holds(life: number, delivery: Delivery): boolean;
    letGo(delivery: Delivery): void;
    settle(operation: SettleOperation, delivery: Delivery, life: number, options?: SettleOptions): Promise<AckResult>;
    settleAll(operation: SettleOperation, deliveries: readonly Delivery[], options: SettleOptions): SettlePart[];
    ackAndPublish(delivery: Delivery, life: number, messages: readonly MessageToQueue<MessageBody>[]): Promise<AckResult>;
}
/** A message that is leased to this consumer. Nobody else gets it until it is acked or nacked, or the lease expires. */
declare class Delivery<Value = unknown> extends ReceivedMessage<Value> {
    #private;
    /** Its place in the partition. */
    readonly offset: number;
    /** Which delivery of the message this is: 1 for the first. */
    readonly deliveryCount: number;
    /** Term of the log entry that holds the message. */
    readonly term: number;
    /** Index of the log entry that holds the message. */
    readonly index: number;
    /** When the message was published, by the clock of the leader, in milliseconds since the epoch. */
    readonly publishedAtMs: number;
    /**
     * Deliveries are made by consumers.
     *
     * @ignore
     */
    constructor(source: DeliverySource, life: number, offset: number, deliveryCount: number, term: number, index: number, publishedAtMs: number, memory: MessageMemory, start: number, end: number);
    /** The queue's name. */
    get queue(): string;
    /** The partition, from 0. */
    get partition(): number;
    /**
     * Acks the message: once this has resolved, nobody gets it again.
     *
     * You can publish messages with the ack. The cluster does both in one step, so they are published if and
     * only if the message is acked, even if the connection breaks meanwhile. They arrive in their queues soon
     * after this resolves.
     *
     * @param options The messages to publish with the ack, and the answer to a request.
     * @returns Where the ack is stored.
     * @throws {TypeError} when `publish` is no array, or a message in it has a value of the wrong type, or JSON cannot hold
     *   the answer.
     * @throws {LeaseExpiredError} when the lease was over: the message goes to another consumer, and nothing
     *   was published.
     * @throws {RequestTimeoutError} when no answer comes in time; the message may be acked all the same.
     * @throws {MessageTooLargeError} when a message to publish is over the broker's limit.
     * @throws {QueueNotFoundError} when a queue to publish to does not exist, and `create` is false.
     *
     * @example Pass a result on
     * ```ts ignore
     * for await (const delivery of client.queue("orders").consume()) {
     *   await delivery.ack({ publish: [{ queue: "invoices", body: invoiceFor(delivery.json()) }] });
     * }
     * ```
     */
    ack(options?: AckOptions): Promise<AckResult>;
    /**
     * Gives the message back because it could not be handled now. After a pause it is delivered again, with a
     * higher delivery count. The queue's settings say how long the pause is; it grows with each failure. After
     * the last of `maxDeliveries` the message goes to the dead letters.
     *
     * This never throws, so you can call it in a `catch` block. When the lease is over or the cluster does not
     * answer, the message is delivered again anyway. A delay that cannot be is left to the queue.
     *
     * @param options How long the pause is, and why.
     * @returns Where the nack is stored, or why it is not.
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
     * Gives the message back although nothing was wrong with it, for instance because a service has had too many
     * requests. It is delivered again after the delay that you name. That is no failure: the message does not come
     * nearer to the dead letters, and its next failure waits no longer. Its delivery count and its time to live go on. In
     * a queue with `order: "key"`, the other messages of its key wait, too.
     *
     * Like `nack()`, this never throws. When the lease is over, the message has failed already, and is delivered again
     * as after any lost lease: the delay does not count then, and `failure` in the result says so. While a node of the
     * cluster is older than 0.3.0, a release counts as a failure.
     *
     * @param options How long the message waits, and why.
     * @returns Where the release is stored, or why it is not.
     *
     * @example Usage
     * ```ts ignore
     * const response = await fetch(url, { method: "POST", body: delivery.body });
     * if (response.status === 429) await delivery.release({ delayMs: 30_000, reason: "too many requests" });
     * else await delivery.ack();
     * ```
     */
    release(options?: ReleaseOptions): Promise<NackResult>;
    /**
     * Gives the message up because nobody will ever be able to handle it: it goes to the dead letters at once.
     *
     * @param reason Why, for people: a text, or what was thrown. It is cut off after 1,024 bytes of UTF-8.
     * @returns Where the rejection is stored.
     * @throws {LeaseExpiredError} when the lease was over already.
     * @throws {RequestTimeoutError} when no answer comes in time.
     */
    reject(reason?: unknown): Promise<AckResult>;
    /**
     * Starts the lease again, with its full length. The client does this by itself while you hold a message;
     * see `ConsumeOptions.extendForMs`.
     *
     * @returns Where the extension is stored.
     * @throws {LeaseExpiredError} when the lease was over: the message goes to another consumer.
     * @throws {RequestTimeoutError} when no answer comes in time.
     */
    extendLease(): Promise<AckResult>;
    /**
     * Whether the message can still be settled, as far as this client knows.
     *
     * @ignore
     */
    get isCurrent(): boolean;
    /**
     * Whether the message is still leased to this consumer, as far as this client knows.
     *
     * @ignore
     */
    get isHeld(): boolean;
    /**
     * What the application wants to become of the message; `undefined` if it has not said so, or could not publish with
     * its ack.
     *
     * @ignore
     */
    get said(): SettleOperation | undefined;
    /**
     * The application will not handle this delivery: it goes back when the consumer detaches.
     *
     * @ignore
     */
    letGo(): void;
    /**
     * The application has left its loop at this message: that counts as a failure, unless the message is settled.
     *
     * @ignore
     */
    leave(): void;
    /**
     * Settles all deliveries that were not settled one by one. They may be of several partitions.
     *
     * @ignore
     */
    static settleAll(deliveries: readonly Delivery[], operation: SettleOperation, options: SettleOptions): SettlePart[];
}

/**
 * Several messages that a consumer holds, and settles together.
 *
 * @module
 */

/** Some messages of a batch could not be settled. */
declare class BatchSettleError extends FlowMQError {
    /** The messages that failed, each with the error that its own `ack()` would have thrown. */
    readonly failures: ReadonlyMap<Delivery, FlowMQError>;
    /**
     * Makes the error.
     *
     * @param failures At least one message, with its error.
     * @param count How many messages the batch has.
     */
    constructor(failures: ReadonlyMap<Delivery, FlowMQError>, count: number);
}
/**
 * Messages that came from `Consumer.batches()`: one or more, in the order in which they came.
 *
 * Settling the batch leaves out the messages that you have acked, nacked or rejected one by one. So you can
 * reject a bad message, and ack the others together.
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
     * Batches are made by consumers.
     *
     * @ignore
     */
    constructor(deliveries: readonly Delivery<Value>[]);
    /** How many messages it has. */
    get length(): number;
    /** Iterates over the messages. */
    [Symbol.iterator](): Iterator<Delivery<Value>>;
    /**
     * Acks the messages: once this has resolved, nobody gets them again.
     *
     * @returns When all acks are stored.
     * @throws {BatchSettleError} when some messages could not be acked. The error has them with the reasons;
     *   the others are acked.
     */
    ack(): Promise<void>;
    /**
     * Gives the messages back; see `Delivery.nack()`. This never throws: where a lease is lost or the cluster does
     * not answer, the message is delivered again anyway. {@linkcode notReturned} tells.
     *
     * @param options How long they wait, and why.
     * @returns When the cluster has stored it, as far as that is possible.
     */
    nack(options?: NackOptions): Promise<void>;
    /**
     * Gives the messages back although nothing was wrong with them; see `Delivery.release()`. This never throws;
     * {@linkcode notReturned} tells which could not be given back.
     *
     * @param options How long they wait, and why.
     * @returns When the cluster has stored it, as far as that is possible.
     */
    release(options?: ReleaseOptions): Promise<void>;
    /** The messages that {@linkcode nack} or {@linkcode release} could not give back, each with the reason. */
    get notReturned(): ReadonlyMap<Delivery<Value>, FlowMQError>;
    /**
     * Rejects the messages: they go to the dead letters. See `Delivery.reject()`.
     *
     * @param reason Why, for people: a text, or what was thrown.
     * @returns When all rejections are stored.
     * @throws {BatchSettleError} when some messages could not be rejected; the others are.
     */
    reject(reason?: unknown): Promise<void>;
    /**
     * The application has left its loop at this batch; see `Delivery.leave()`.
     *
     * @ignore
     */
    leave(): void;
}

/**
 * What the schemas of zod, valibot, arktype and others have in common; see https://standardschema.dev.
 *
 * The client describes it itself, so that programs that import the client by URL need no package for its types.
 *
 * @module
 */
/** A schema, as zod (from 3.24), valibot (from 1.0), arktype (from 2.0) and others make them. */
interface StandardSchema<Input = unknown, Output = Input> {
    /** What the schema can do. */
    readonly "~standard": {
        readonly version: 1;
        /** The library that has made it. */
        readonly vendor: string;
        /** Checks a value, and gives back what the schema makes of it. */
        readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
        /** What it takes and what it gives: there is nothing here when a program runs. */
        readonly types?: {
            readonly input: Input;
            readonly output: Output;
        } | undefined;
    };
}
/** What a schema says of a value: what it has made of it, or what is wrong. */
type SchemaResult<Output> = {
    readonly value: Output;
    readonly issues?: undefined;
} | {
    readonly issues: readonly SchemaIssue[];
};
/** One thing that is wrong with a value. */
interface SchemaIssue {
    /** What is wrong. */
    readonly message: string;
    /** Where in the value: names of fields and positions in lists, from the outside in. */
    readonly path?: readonly (PropertyKey | {
        readonly key: PropertyKey;
    })[] | undefined;
}

/**
 * Checks the values of messages, before they are published and when they have come.
 *
 * A schema reads the JSON of a message. So what is checked before a publish is that JSON too, and not the value itself:
 * what passes there passes at the consumer, and a schema that wants a `Date` says at once that JSON has none.
 *
 * @module
 */

/** A message does not fit the schema of its queue, and was not published. */
declare class MessageInvalidError extends FlowMQError {
    /** All that is wrong with it, as the schema tells it. */
    readonly issues: readonly SchemaIssue[];
    /**
     * Makes the error.
     *
     * @param what What cannot be done.
     * @param issues What is wrong.
     */
    constructor(what: string, issues: readonly SchemaIssue[]);
}
/** A message whose body has become text. */
type MessageWithText<Message> = Omit<Message, "body"> & {
    readonly body: string;
};
/** The schema of a queue; see the module comment. */
declare class MessageSchema<Value> {
    #private;
    /** @throws {TypeError} when it is no schema. */
    constructor(queue: string, schema: StandardSchema<unknown, Value>);
    /**
     * Makes JSON of the body of a message; a promise if the schema takes its time.
     *
     * @param what Which message it is, for the error.
     * @throws {MessageInvalidError} when it does not fit.
     * @throws {TypeError} when JSON cannot hold it.
     */
    encode(body: unknown, what?: string): string | Promise<string>;
    /** Does so with several messages; see {@linkcode encode}. */
    encodeAll<Message extends {
        readonly body: unknown;
    }>(messages: readonly Message[]): MessageWithText<Message>[] | Promise<MessageWithText<Message>[]>;
    /**
     * Checks a value.
     *
     * @returns What the schema makes of it; a promise if that takes its time.
     * @throws {MessageInvalidError} when it does not fit.
     */
    check(value: unknown, refusal: string): Value | Promise<Value>;
    /**
     * Sends what was checked. Calls that do not wait for each other are sent in their order, even if some of the checks take
     * longer than others.
     */
    send<Checked, Sent>(check: () => Checked | Promise<Checked>, send: (checked: Checked) => Promise<Sent>): Promise<Sent>;
}

/**
 * A consumer of a queue: the messages of all its partitions, one after the other.
 *
 * @module
 */

/**
 * Takes messages from a queue, as an async iterator. Several loops may share it: each message goes to one.
 *
 * Leaving a loop closes the consumer. Nobody can tell an error from a `break`, so the message that the loop was
 * at counts as failed, unless it is settled: it comes again after the queue's back-off, and goes to the dead
 * letters after the last of `maxDeliveries`. All other messages that were delivered go to other consumers at once.
 * After {@linkcode stop} or {@linkcode close}, none counts as failed.
 *
 * If the queue is deleted, the consumer goes on with the next queue of the name, if that is created within
 * two seconds.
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
    /** The queue's name. */
    readonly queue: string;
    /**
     * Consumers are made by `Queue.consume()`.
     *
     * @ignore
     */
    constructor(core: ClientCore, queue: string, options: ConsumeOptions, schema?: MessageSchema<Value>);
    /**
     * Waits for the next message.
     *
     * @returns The message, or the end: after `close()`, or when a draining consumer has got all messages.
     * @throws {QueueNotFoundError} when there is no such queue, or it was deleted and not created again soon.
     * @throws {FlowMQError} when the queue does not have the partitions that you asked for.
     * @throws The signal's reason when the signal is aborted.
     */
    next(): Promise<IteratorResult<Delivery<Value>, undefined>>;
    /**
     * Takes several messages at a time, which costs the client much less per message. A batch has the messages
     * that have come by then; it waits only if there are none. Leaving the loop closes the consumer, and each
     * message of the batch that is not settled counts as failed. So that a bad one does not take others along, a
     * message that may die of its next failure comes alone.
     *
     * @param countMax The most messages in a batch. A batch never has more than the prefetch.
     * @returns Batches of one message or more, until the consumer ends as {@linkcode next} tells.
     * @throws {RangeError} when `countMax` is not a whole number of 1 or more.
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
    /** Closes the consumer as a loop does that is left; see {@linkcode Consumer}. */
    return(): Promise<IteratorResult<Delivery<Value>, undefined>>;
    /** Begins a loop. Each loop knows which message it is at. */
    [Symbol.asyncIterator](): AsyncIterableIterator<Delivery<Value>, undefined>;
    /**
     * Takes no more messages: loops end when they ask for the next one. The application keeps the messages that
     * it has taken until it settles them; then the consumer closes by itself, and the messages that nobody has
     * taken go to others.
     *
     * @example Finish the current message when the process is told to end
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
     * Changes the prefetch for each partition.
     *
     * @ignore
     */
    allow(prefetch: number): void;
    /**
     * Stops consuming. It waits for the answers to acks and the like; all other messages that were delivered go
     * to others at once.
     *
     * @returns When the cluster has done it, or after the client's `requestTimeoutMs`. The client then does the
     *   rest when it can reach the cluster again.
     */
    close(): Promise<void>;
    /** Closes the consumer at the end of an `await using` block, which is left as a loop is. */
    [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Shows messages that are on their way to a queue, and why they have not arrived.
 *
 * @module
 */

/** A message on its way to a queue: a dead letter, or one that was published with an ack, or replayed. */
interface IncomingMessage {
    /** How it died, if it is a dead letter. */
    readonly death: DeathNote | undefined;
    /** The key it was published with. */
    readonly key: string | undefined;
    /** The headers it was published with. */
    readonly headers: MessageHeaders;
    /** The body. */
    readonly body: Uint8Array;
}
/** The messages that are on their way to a queue. */
interface IncomingReport {
    /** How many there are. */
    readonly count: number;
    /** What keeps some of them from arriving, for people; `undefined` if nothing does. */
    readonly obstacle: string | undefined;
    /** As many of them as you asked for. */
    readonly messages: readonly IncomingMessage[];
}
/** Settings of `Queue.incoming()`. */
interface IncomingOptions extends WaitOptions {
    /** The most messages to show; 0 only counts them. @default {100} */
    readonly limit?: number | undefined;
    /** Only dead letters that died in this queue. It takes nodes from 0.3.0 on. @default {all messages} */
    readonly diedIn?: string | undefined;
}

/**
 * Looks at the dead letters of a queue, and removes them. `redrive.ts` brings them back.
 *
 * @module
 */

/** A message in a dead-letter queue. `death` is `undefined` if it was published to that queue. */
interface DeadLetter extends IncomingMessage {
    /** Its offset in the dead-letter queue. */
    readonly offset: number;
}
/** Settings of `Queue.deadLetters()`. */
interface DeadLettersOptions {
    /** The most dead letters to show, the oldest first. @default {100} */
    readonly limit?: number | undefined;
}

/**
 * A producer with a name. Its messages are numbered, and the numbers go on when the process starts again, so
 * that each message is stored exactly once.
 *
 * The numbers must have no gap. So no message is given up on its own: either it is stored, or the producer
 * ends, and all unconfirmed messages fail. A name has one producer at a time: opening it again ends the one
 * before.
 *
 * @module
 */

/** Settings of `Queue.producer()`. */
interface ProducerOptions {
    /** Which partition it publishes to: all its messages go to one. @default {0} */
    readonly partition?: number | undefined;
    /** Whether a queue that does not exist is created, with the default settings. @default {true} */
    readonly create?: boolean | undefined;
    /** Stops waiting for the producer to open. */
    readonly signal?: AbortSignal | undefined;
    /**
     * How long opening may take. Later, the producer ends if messages wait and none is confirmed for this long.
     * @default {the client's requestTimeoutMs}
     */
    readonly timeoutMs?: number | undefined;
}
/** Key, headers and the like of a message of a named producer, and its number. */
interface NumberedProperties extends MessageProperties {
    /** The number of the message: the next one, or one that is stored already. @default {the next one} */
    readonly sequence?: number | undefined;
}
/** A producer with a name, whose messages are stored exactly once; made by `Queue.producer()`. */
declare class NamedProducer<Body = string | Uint8Array> implements AsyncDisposable {
    #private;
    /** The producer's name. */
    readonly name: string;
    /**
     * Producers are made by `Queue.producer()`.
     *
     * @ignore
     */
    constructor(name: string, core: ClientCore, partition: PartitionPlace, timeoutMs: number, schema?: MessageSchema<unknown>);
    /** The number that the next message gets: the count of messages that are stored or on their way. */
    get nextSequence(): number;
    /**
     * Waits until it is known how many messages are stored.
     *
     * @ignore
     */
    opened(): Promise<void>;
    /**
     * Publishes the next message. Publishing one again that an earlier producer of this name has stored does
     * nothing.
     *
     * @param body As for `Queue.publish()`.
     * @param properties Key, headers, delay and the like, and the number of the message.
     * @returns Where the message is, or `undefined` if an earlier producer of this name has stored it.
     * @throws {RangeError} when `sequence` is neither the next number nor that of a message stored earlier.
     * @throws {FlowMQError} when the producer has ended; `maybeApplied` says whether the message may be stored.
     */
    publish(body: Body, properties?: NumberedProperties): Promise<Receipt | undefined>;
    /**
     * Waits until every message published so far is confirmed, then ends the producer. For a week the cluster
     * remembers how many messages it has stored, for the next producer of the name.
     */
    close(): Promise<void>;
    /** Closes the producer at the end of an `await using` block. */
    [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Empties a queue.
 *
 * @module
 */

/** Settings of `Queue.purge()`. */
interface PurgeOptions extends WaitOptions {
    /** Whether messages are removed, too, that somebody holds. @default {false} */
    readonly leased?: boolean | undefined;
}

/**
 * Checks messages before they are published, as far as a client can.
 *
 * @module
 */

/** A message that was checked, with headers and options encoded. */
interface CheckedMessage {
    readonly body: string | Uint8Array;
    readonly key: string | undefined;
    readonly headers: Uint8Array | undefined;
    readonly options: Uint8Array | undefined;
    /** The text that decides the partition, if any does: the key, or else `unique`. */
    readonly place: string | undefined;
    /** Whether it is not to be stored beside another one with the same text, for as long as that is alive. */
    readonly isUnique: boolean;
    /** For how long it is unique, if it asks for that, or for the end with its delivery. */
    readonly time: UniqueTime | undefined;
}

/**
 * What the cluster may find wrong with single messages of a batch.
 *
 * @module
 */

/** Tells what is wrong with a message of a batch; `undefined` where nothing is. */
type ErrorOfMessage = (messages: PublishBatch, at: number) => FlowMQError | undefined;

/**
 * Messages for one partition that are sent together, and are confirmed or fail together.
 *
 * @module
 */

/** A batch; see the module comment. */
declare class Batch {
    #private;
    /** The time-out of its messages: only messages that agree on it share a batch. */
    readonly timeoutMs: number;
    /** How much of the time-out was left when the batch was begun; messages agree on that, too. */
    readonly leftMs: number;
    /** Whether a queue that does not exist is created; messages agree on that, too. */
    readonly create: boolean;
    /** The messages. */
    readonly messages: PublishBatch;
    /** When the time of its first message is up, by the monotonic clock. */
    readonly deadlineMs: number;
    /** The number of its first message. It is given when the batch is first sent, and -1 before. */
    baseSequence: number;
    /** How many attempts to send it may have been stored: those that were not surely refused. */
    attemptsInDoubt: number;
    /** How often it was taken back. An attempt from before says nothing about those after. */
    timesTakenBack: number;
    /** Whether the newest attempt to send it waits for its answer. */
    isInFlight: boolean;
    /** Its messages have failed already. It is sent again only because batches behind it need its numbers. */
    isGivenUp: boolean;
    /** Makes an empty batch, whose time began at `nowMs` by the monotonic clock. */
    constructor(arena: PublishArena, 
    /** The time-out of its messages: only messages that agree on it share a batch. */
    timeoutMs: number, 
    /** How much of the time-out was left when the batch was begun; messages agree on that, too. */
    leftMs: number, nowMs: number, 
    /** Whether a queue that does not exist is created; messages agree on that, too. */
    create: boolean);
    /** Whether it has a number: it was sent, and may be stored under that number. */
    get wasSent(): boolean;
    /** Whether it may have been stored. */
    get isInDoubt(): boolean;
    /** Makes an empty batch with the same time-out and the same deadline. */
    emptyLike(arena: PublishArena): Batch;
    /** Copies a message into the batch, and returns how many bytes it takes there. */
    add({ body, key, headers, options, time }: CheckedMessage, call: Completion, order: number): number;
    /** Copies a message of another batch into this one, and whoever waits for it. */
    addOf(batch: Batch, at: number): void;
    /** The call that published a message. */
    callOf(at: number): Completion;
    /** The place of a message in the order in which its publisher was called. */
    orderOf(at: number): number;
    /** The batch is surely not stored: it may get another number, or another partition. */
    takeBack(): void;
    /** Tells those who wait that their messages are stored. */
    confirm(partition: number, published: Published): void;
    /** Tells those who wait that their messages are not stored, or perhaps not. */
    fail(error: FlowMQError): void;
    /** The messages that nothing is wrong with, as a batch of their own; this one if that is true of all. */
    without(errorOf: ErrorOfMessage): Batch;
    /** Fails the other messages. */
    failSome(errorOf: ErrorOfMessage): void;
}

/**
 * Sends batches to one partition, in order, each stored exactly once.
 *
 * **Numbers.** The messages of a session to a partition are numbered from 0 without a gap. The broker takes a
 * batch only if it begins with the number that comes next, and answers a repeated batch with its first
 * result. So after any failure the producer sends all unconfirmed batches again, the oldest first
 * (go-back-N). They go out right behind the request that attaches the session, without waiting for its
 * answer.
 *
 * **A queue that grows.** The broker refuses a batch if the queue has more partitions than the producer knew.
 * Neither that batch nor any behind it is stored, so their numbers are free again. The producer only waits
 * for the answers to the batches before them; the publisher then deals out the rest anew.
 *
 * **Time-outs.** A batch whose time is up while it may be stored breaks the numbering. The producer is then
 * retired: it finishes the batches that it has sent, under the old session. A successor with a new session
 * gets the batches that were never sent, and waits until the retired producer has finished, since the broker
 * does not order two sessions. The late batch is still sent again while a batch behind it has time left:
 * without it there would be a gap, and under a new number the batch behind it might be stored twice. So the
 * late batch fails with `maybeApplied`, even if the broker has refused it each time until then. If all
 * batches behind it were refused, too, their numbers are free: the late batch is dropped, and surely not
 * stored.
 *
 * **A partition that moves.** The old shard passes on what it gets, and the answers say where the partition is.
 * Then the producer is retired, too, and has a successor in the new shard.
 *
 * **A queue that is deleted.** Batches that are surely not stored go back to the publisher, for the next
 * queue of the name. Batches that may be stored may have been consumed as well: they fail with
 * `maybeApplied`.
 *
 * @module
 */

/** What a producer tells its owner: the publisher of the queue, or a named producer. */
interface ProducerEvents {
    /** So many bytes are confirmed or have failed: there is room for more. */
    released(bytes: number): void;
    /** A batch is full or sent: messages without a key may go to the next partition now. */
    sealed(producer: PartitionProducer): void;
    /** The producer is retired. `unsent` are the batches for its successor, in order. */
    retired(producer: PartitionProducer, unsent: Batch[]): void;
    /** The partition was deleted, or may be. The producer sends nothing new; `takeUnsent` hands over the rest. */
    partitionLost(producer: PartitionProducer): void;
    /** The queue has more partitions than were known. The producer sends nothing new before `goOn`. */
    queueGrown(producer: PartitionProducer): void;
    /** While the producer sends nothing new: all that it has sent is confirmed or has failed. */
    answered(): void;
    /**
     * The partition lives in another shard by now. The old one passes on what is sent to it, so the producer may go on.
     * Or it is told to `giveWay`, or to `follow`.
     */
    moved(producer: PartitionProducer, shard: number): void;
}
/** One attempt to send a batch. */
declare class Attempt implements ReplyHandler {
    #private;
    readonly producer: PartitionProducer;
    readonly batch: Batch;
    readonly connection: Connection;
    /** The producer's epoch at that time: errors of an earlier epoch no longer count. */
    readonly epoch: number;
    constructor(producer: PartitionProducer, batch: Batch, connection: Connection, 
    /** The producer's epoch at that time: errors of an earlier epoch no longer count. */
    epoch: number);
    /** Whether the batch was taken back since. */
    get isOver(): boolean;
    replied(frame: Frame): void;
    lost(error: FlowMQError): void;
}
/** See the module comment. */
declare class PartitionProducer implements SessionMember {
    #private;
    /** The partition it sends to. */
    partition: PartitionPlace;
    /** The session that its messages are numbered in. */
    session: Session;
    /**
     * Makes a producer; `session.add` has to be called with it.
     *
     * @param partitionCount How many partitions the queue has, if keys decide which one gets a message.
     */
    constructor(partition: PartitionPlace, session: Session, runtime: ClientRuntime, events: ProducerEvents, partitionCount?: number);
    /** Whether no message waits to be sent or confirmed. */
    get isIdle(): boolean;
    /**
     * Opens the batch that the next messages go into. The caller adds them at once; the batch is sent at the
     * end of this turn of the event loop.
     *
     * @param count How many messages the caller adds: they stay in one batch.
     * @param bytes How large they are, about.
     * @param leftMs How much of the time-out is left, if the messages have waited in line.
     */
    begin(count: number, bytes: number, call: Completion, leftMs?: number): Batch;
    /** Takes over the unsent batches of a retired producer, and sends them when that one has finished. */
    succeed(predecessor: PartitionProducer, unsent: readonly Batch[]): void;
    attaching(): void;
    ready(): void;
    down(): void;
    forgotten(error: FlowMQError): void;
    denied(error: FlowMQError): void;
    outlived(error: FlowMQError): void;
    /** Sets the number of the first message; only before anything is sent. */
    goOnAt(sequence: number): void;
    /** A batch is stored, in this shard. */
    confirmed(attempt: Attempt, published: Published, shard: number): void;
    /** A batch was refused, or its answer was lost. */
    refused(attempt: Attempt, error: FlowMQError): void;
    /** Whether all that was sent is confirmed or has failed. */
    get isAnswered(): boolean;
    /** Sends nothing new until `goOn`. */
    hold(): void;
    /** Hands over the batches that were not sent, in order. None of them is stored. */
    takeUnsent(): Batch[];
    /** Goes on after a growth of the queue: from now on batches are filled for this number of partitions. */
    goOn(partitionCount: number): void;
    /** Takes batches that were filled elsewhere, behind those that it has. */
    take(batches: readonly Batch[]): void;
    /** Finishes what it has, and takes nothing more. */
    finish(): void;
    /** The partition has moved: finishes what it has sent, and leaves the rest to a successor in this shard. */
    giveWay(shard: number): void;
    /** The partition has moved: goes on with its numbers in the new shard, which knows its session by another one. */
    follow(session: Session): void;
    /** Leaves the session while it is idle. The next producer of the partition goes on with its numbers. */
    leave(): void;
    /** Fails batches whose time is up; runs ten times a second. */
    sweep(nowMs: number): void;
    /** Fails all batches: the client is being closed. */
    fail(error: (maybeApplied: boolean) => FlowMQError): void;
}

/**
 * Publishes to one queue: finds the queue, chooses partitions, and makes messages wait while there is no
 * room.
 *
 * Nearly always the queue is known and the window has room. Then `publish()` copies the message into the open
 * batch of its partition before it returns. Otherwise the message waits in line, and later ones wait behind
 * it, so that the order is kept.
 *
 * When a queue gets more partitions, some keys move to other partitions, and the cluster refuses batches that
 * were filled for the old number. The publisher then sends nothing new until every batch that it has sent is
 * confirmed or has failed. Then it deals out the rest anew, in the order of the calls (`dealing.ts`), and goes on;
 * only messages with `unique` may have to wait (`held_back.ts`). It does the same when the queue was deleted:
 * messages that are surely not stored go to the next queue of the name, which is created if the message allows
 * that.
 *
 * @module
 */

/** Settings of `publish()` and `publishBatch()`. */
interface PublishOptions {
    /** Stops waiting. If the message was in a batch by then, it may be stored all the same. */
    readonly signal?: AbortSignal | undefined;
    /** How long it may take until the message is confirmed. @default {the client's requestTimeoutMs} */
    readonly timeoutMs?: number | undefined;
    /** Whether a queue that does not exist is created, with the default settings. @default {true} */
    readonly create?: boolean | undefined;
}
/** Settings of `publish()`: what the message is published with, and how long to wait. */
interface PublishMessageOptions extends PublishOptions, MessageProperties {
}
/** See the module comment. */
declare class Publisher implements ProducerEvents, ClientPart {
    #private;
    /** `onLeft` is called when the publisher ends because nobody has used it for long. */
    constructor(core: ClientCore, queue: string, onLeft: () => void);
    /** Publishes one message; see `Queue.publish`. */
    publish(body: MessageBody, options: PublishMessageOptions): Promise<Receipt>;
    /** Publishes several messages; see `Queue.publishBatch`. */
    publishBatch(messages: readonly OutgoingMessage<MessageBody>[], options: PublishOptions): Promise<Receipt[]>;
    /** Waits as long as messages wait in line: for those who have more of them than fit into the memory. */
    room(): Promise<void>;
    /** Waits until every message published so far is confirmed or has failed. */
    finish(): Promise<void>;
    /** Fails all messages that are left: the client is being closed. */
    abandon(): void;
    sweep(nowMs: number): void;
    isBusy(): boolean;
    /**
     * Ends the publisher, unless a message is under way. The next one for this queue asks the cluster again
     * where the queue is, and goes on with the numbers of this one.
     */
    leave(): void;
    released(bytes: number): void;
    sealed(producer: PartitionProducer): void;
    retired(producer: PartitionProducer, unsent: Batch[]): void;
    queueGrown(): void;
    answered(): void;
    moved(producer: PartitionProducer, shard: number): void;
    partitionLost(): void;
}

/**
 * What the shards of a queue tell of its partitions: counts, what goes on, what lies on disk.
 *
 * @module
 */

/** A partition of a queue: where it lives, and its counts. */
interface PartitionReport extends PartitionCounts {
    /** Its number in the queue, from 0. */
    readonly partition: number;
    /** The shard it lives in. */
    readonly shard: number;
}
/** What a partition holds on the disk of the node that leads its shard. */
interface PartitionStorageReport extends PartitionStorage {
    /** Its number in the queue, from 0. */
    readonly partition: number;
    /** The shard it lives in. */
    readonly shard: number;
    /** The node that leads the shard. It has looked at its own disk. */
    readonly node: number;
}
/** What `Queue.info()` tells. The counts of the queue are the sums over its partitions. */
interface QueueReport {
    /** The queue's name. */
    readonly name: string;
    /** Its number in the cluster. */
    readonly id: number;
    /** Its settings. */
    readonly settings: QueueSettings;
    /** Whether the queue is paused: nothing is delivered then. */
    readonly paused: boolean;
    /** While the queue is getting more partitions: how many it had. Messages with a key may have to wait. */
    readonly growingFrom?: number;
    /** Messages ever published. */
    readonly published: number;
    /** Messages that were acked. */
    readonly acked: number;
    /** Messages that were purged. */
    readonly purged: number;
    /** Messages that wait for a consumer. */
    readonly ready: number;
    /** Messages that consumers hold. */
    readonly leased: number;
    /** Messages that wait for a time: published with a delay, or nacked and backing off. */
    readonly delayed: number;
    /** Messages that were moved to the dead-letter queue. */
    readonly dead: number;
    /** Messages that expired and were not moved to the dead-letter queue. */
    readonly expired: number;
    /** Messages that were thrown away because the queue was full, or that were rejected in a dead-letter queue. */
    readonly dropped: number;
    /** Messages that were not stored because one with the same `unique` was there. */
    readonly repeated: number;
    /** Deliveries after the first one of each message. */
    readonly redelivered: number;
    /** Bytes ever published. */
    readonly bytesPublished: number;
    /** Bytes of the messages that are ready, leased or delayed; only for queues that have `maxBytes`. */
    readonly bytesHeld?: number;
    /** Attached consumers. One that takes from several partitions counts once for each. */
    readonly consumers: number;
    /** When the oldest message was published that is ready, leased or delayed; only in reports for those who watch. */
    readonly oldestAtMs?: number;
    /** The partitions, in the order of their numbers. */
    readonly partitions: readonly PartitionReport[];
}
/** What goes on in a partition of a queue. */
interface PartitionActivity extends PartitionInspection {
    /** Its number in the queue, from 0. */
    readonly partition: number;
    /** The shard it lives in. */
    readonly shard: number;
    /** The time of the node that leads the shard. */
    readonly nowMs: number;
}

/**
 * Settles messages that belong to no consumer, by the ids of their leases.
 *
 * What is said in one turn of the event loop about messages of one partition, in the same words, becomes one command,
 * whoever says it. Commands may be repeated: a message that is settled stays so.
 *
 * @module
 */

/** What to do with a message that `Queue.receive()` has leased. */
interface LeaseSettle {
    /** See `LeasedMessage.leaseId`. */
    readonly leaseId: string;
    /**
     * - `ack`: the message is done, and gone for good;
     * - `nack`: it has failed, and comes again after a pause;
     * - `reject`: it goes to the dead letters at once;
     * - `extend`: its lease begins anew;
     * - `release`: it comes again after `delayMs`, and has not failed.
     */
    readonly operation: "ack" | "nack" | "reject" | "extend" | "release";
    /** Of a nack or a release: how long the pause is. @default {the queue's back-off, and none after a release} */
    readonly delayMs?: number | undefined;
    /** Of a nack, a reject or a release: why, a text or what was thrown. It is cut off after 1,024 bytes of UTF-8. */
    readonly reason?: unknown;
    /**
     * Of an extension: how long the lease lasts from now on, up to a day. @default {as long as before; a shared one that
     * was over: the queue's leaseMs}
     */
    readonly leaseMs?: number | undefined;
}
/** What has become of it. */
interface SettleResult extends AckResult {
    /** The id that was given. */
    readonly leaseId: string;
    /**
     * `leaseLost`: the lease was over, and the message comes again, or somebody else has it; or the message is gone, and
     * was to be extended or to come again. A shared lease is lost only while somebody holds the message in another way, or
     * others of its key.
     */
    readonly status: "ok" | "leaseLost";
}
/** Settles leases of one queue. */
declare class LeaseSettler {
    #private;
    constructor(core: ClientCore, queue: string);
    /** See `Queue.settle()`. */
    settle(settles: readonly LeaseSettle[], options: WaitOptions): Promise<SettleResult[]>;
}

/**
 * The ids of leases that belong to no session: `PARTITION_ID.OFFSET.DELIVERY_COUNT`, with an `s` behind it where the
 * lease is shared.
 *
 * @module
 */
/** The delivery that a lease is about. */
interface LeasePlace {
    /** Unique in the cluster. */
    readonly partitionId: number;
    readonly offset: number;
    readonly deliveryCount: number;
    /** Whether it belongs to everybody who has received the message with a shared lease. */
    readonly isShared: boolean;
}

/**
 * A message that belongs to no consumer.
 *
 * @module
 */

/** Where a leased message is, and how and until when it is leased. */
type LeasedPlace = Pick<LeasedMessage, "queue" | "partition" | "offset" | "deliveryCount" | "term" | "index" | "publishedAtMs" | "leaseEndsAtMs"> & Pick<LeasePlace, "isShared">;
/**
 * A message that was received by `Queue.receive()`. Nobody else gets it until its lease ends. Whoever knows its
 * `leaseId` settles it, by `Queue.settle()` of any client of the cluster.
 */
declare class LeasedMessage<Value = unknown> extends ReceivedMessage<Value> {
    /** The queue's name. */
    readonly queue: string;
    /** The partition, from 0. */
    readonly partition: number;
    /** Its place in the partition. */
    readonly offset: number;
    /** By this, `Queue.settle()` knows the message and this delivery of it. */
    readonly leaseId: string;
    /** Which delivery of the message this is: 1 for the first. */
    readonly deliveryCount: number;
    /** When the lease ends unless it is extended, by the clock of the leader, in milliseconds since the epoch. */
    readonly leaseEndsAtMs: number;
    /** Term of the log entry that holds the message. */
    readonly term: number;
    /** Index of the log entry that holds the message. */
    readonly index: number;
    /** When the message was published, by the clock of the leader, in milliseconds since the epoch. */
    readonly publishedAtMs: number;
    /**
     * Leased messages are made by `Queue.receive()`.
     *
     * @ignore
     */
    constructor(partitionId: number, place: LeasedPlace, memory: MessageMemory, start: number, end: number);
}

/**
 * Receives messages of a queue that belong to no consumer.
 *
 * A partition is asked for messages, and answers at once. A queue with several partitions is first asked which of them
 * have any; so is every queue when there were none. That question can wait for an answer. It leases nothing: if it did
 * so in several shards, there would be more messages than the caller wants.
 *
 * The answer to a request that leases messages may be lost, with a connection or a leader. Then the messages come again
 * when their leases end. If the caller has just stopped waiting, the client gives them back.
 *
 * @module
 */

/** Settings of `Queue.receive()`. */
interface ReceiveOptions extends WaitOptions {
    /** The most messages to receive, up to 1,000. @default {1} */
    readonly max?: number | undefined;
    /** How long to wait when there is no message. @default {the queue's receiveWaitMs} */
    readonly waitMs?: number | undefined;
    /** How long the messages stay away from others, up to a day. @default {the queue's leaseMs} */
    readonly leaseMs?: number | undefined;
    /**
     * Whether the leases belong to everybody who receives the messages in this way: an older lease id works as well as
     * the newest, also when the lease is over and nobody has the message. @default {false}
     */
    readonly shared?: boolean | undefined;
    /**
     * Of a queue in order by key: whether several messages of a key may come together, in their order. Without it, the
     * next message of a key comes when the one before is settled. @default {false}
     */
    readonly keyRuns?: boolean | undefined;
    /** How long an answer may take, besides `waitMs`. @default {the client's requestTimeoutMs} */
    readonly timeoutMs?: number | undefined;
}
/** Receives the messages of one queue. */
declare class Receiver {
    #private;
    constructor(core: ClientCore, queue: string);
    /** See `Queue.receive()`. */
    receive(options: ReceiveOptions): Promise<LeasedMessage[]>;
}

/**
 * Receives messages that fit the schema of their queue.
 *
 * @module
 */

/** What a client has for the messages of a queue that belong to no consumer. */
interface QueueLeases {
    readonly receiver: Receiver;
    readonly settler: LeaseSettler;
}

/**
 * Publishes requests, and brings each the answer that is its own.
 *
 * A request is a message with two headers: the reply queue of the client, and an id that nobody can guess. So a worker can
 * answer the requests that it has got, and no others. An answer whose request is not waiting any more is dropped: it is
 * late, or it has come before.
 *
 * @module
 */

/** Settings of `request()`. */
interface RequestOptions extends Pick<MessageProperties, "key" | "headers" | "priority">, PublishOptions {
    /**
     * How long the answer may take. After that, workers do not get the request any more.
     * @default {the client's requestTimeoutMs}
     */
    readonly timeoutMs?: number | undefined;
}
/** See the module comment. */
declare class Requester implements ClientPart {
    #private;
    /** @param publisherOf Finds the publisher of a queue, or makes it. */
    constructor(core: ClientCore, publisherOf: (queue: string) => Publisher);
    /** Publishes a request and waits for the answer; see `Queue.request`. */
    request(queue: string, body: MessageBody, options: RequestOptions): Promise<ReceivedMessage>;
    isBusy(): boolean;
    sweep(nowMs: number): void;
    finish(): Promise<void>;
    abandon(): void;
}

/**
 * What the queues of a client share. `client.queue("orders")` makes another object each time, and all of them publish
 * through one publisher: so their messages travel together, and stay in order.
 *
 * @module
 */

/** What a queue needs of its client; each part is made when it is first needed. */
declare class QueueHost {
    #private;
    /** The shared parts of the client. */
    readonly core: ClientCore;
    constructor(core: ClientCore);
    /** The publisher of a queue. */
    publisher(queue: string): Publisher;
    /** Receives and settles messages of a queue without a consumer. */
    leases(queue: string): QueueLeases;
    /** Makes requests, and gets the answers. */
    requester(): Requester;
    /** The queue was deleted: from now on messages go to the next one of this name. */
    deleted(queue: string): void;
}

/**
 * Brings dead letters back to the queues that they were in.
 *
 * Each goes back by an ack that publishes it to its old queue: one step. So if this is interrupted, each dead
 * letter was moved once or not at all. A dead letter that cannot go back stays, and holds up no other.
 *
 * @module
 */

/** Settings of `Queue.redriveDeadLetters()` and `Queue.redrive()`. */
interface RedriveOptions {
    /** The most to bring back: by priority, then the oldest first. @default {as many as there are when it begins} */
    readonly limit?: number | undefined;
    /** Brings them all to this queue. @default {the queue that each was in} */
    readonly to?: string | undefined;
    /** Only these, by the id that each had in its old queue, or has in the dead-letter queue. @default {all} */
    readonly ids?: readonly string[] | undefined;
}
/** A dead letter that could not be brought back. */
interface LeftDeadLetter {
    /** Its id in the dead-letter queue, as in `mail.dead/0/17`; if it was not found, the id that you gave. */
    readonly id: string;
    /** Why it stays. */
    readonly error: Error;
}
/** What `Queue.redriveDeadLetters()` did. */
interface RedriveReport {
    /** How many messages are on their way back. */
    readonly moved: number;
    /** The dead letters that stay. */
    readonly left: readonly LeftDeadLetter[];
}

/**
 * Redrives that the cluster carries out by itself: they go on when the client that began them is gone.
 *
 * @module
 */

/** Settings of `Queue.startRedrive()`. */
interface StartRedriveOptions extends WaitOptions {
    /** Brings them all to this queue. @default {the queue that each was in} */
    readonly to?: string | undefined;
    /** How many go back in a second at most: a whole number. @default {as many as can} */
    readonly ratePerSecond?: number | undefined;
}

/**
 * Brings acked messages back, as far as the history of a queue goes.
 *
 * @module
 */

/** Settings of `Queue.replay()`. */
interface ReplayOptions extends WaitOptions {
    /** Brings back messages that were acked at this time or later; a number is milliseconds since 1970. */
    readonly since: Date | number;
}
/** What `Queue.replay()` did. */
interface ReplayReport {
    /** How many messages come back. */
    readonly count: number;
    /**
     * The history begins at this time, in milliseconds since 1970. If that is later than what you asked for,
     * messages that were acked before are missing.
     */
    readonly sinceMs: number;
}

/**
 * The options of a schedule, and their checks.
 *
 * Version 0.2.0 ignored some options that people gave, such as `tz`. They count now, or are refused. But what a
 * program has set up by then goes on, since it has to start again with a later version.
 *
 * @module
 */

/** When a schedule publishes, and what. It takes either `cron` or `everyMs`. */
interface ScheduleOptions<Body = string | Uint8Array> extends WaitOptions {
    /**
     * The name of the schedule in its queue. With an id, you can add the schedule again without getting a
     * second one.
     * @default {eight random letters and digits}
     */
    readonly id?: string | undefined;
    /**
     * When the schedule is due: minute, hour, day of the month, month, day of the week. With six fields, the
     * first one is the second. It can also be `@hourly`, `@daily`, `@weekly`, `@monthly`, `@yearly`, or an
     * expression of Quartz, AWS or systemd.
     */
    readonly cron?: string | undefined;
    /** The time zone of `cron`, such as `Europe/Berlin`. @default {"UTC"} */
    readonly timeZone?: string | undefined;
    /** The same as `timeZone`, by the name of the flag of `flowmq queue schedule add`. */
    readonly tz?: string | undefined;
    /** The time from one message to the next, in milliseconds: 1,000 or more. The first one comes after this time. */
    readonly everyMs?: number | undefined;
    /** The body of each message. Body, key and headers together: up to 65,535 bytes. @default {""} */
    readonly body?: Body | undefined;
    /** The key of each message. With a key, the queue must have only one partition. */
    readonly key?: string | undefined;
    /** The headers of each message. The schedule adds two: its id, and the time that was due. */
    readonly headers?: MessageHeaders | undefined;
    /** Each message expires so long after it was published: up to ten years. */
    readonly ttlMs?: number | undefined;
    /** From 0 to 9; a message with a higher priority is delivered first. @default {0} */
    readonly priority?: number | undefined;
    /** Each message is delivered so long after it was due, at the earliest: up to ten years. */
    readonly delayMs?: number | undefined;
    /**
     * A message is left out while another one with the same text is in the first partition of the queue, waiting or held
     * by a consumer. So messages that nobody takes do not gather. Up to 1,024 bytes of UTF-8.
     */
    readonly unique?: string | undefined;
    /** With `unique`: `"delivery"` leaves a message out only while the other one has not been delivered. */
    readonly uniqueUntil?: "delivery" | undefined;
}

/**
 * The recurring schedules of a queue.
 *
 * @module
 */

/** What `Schedules.add()` or `Schedules.ensure()` did. */
interface AddedSchedule {
    /** The schedule. */
    readonly schedule: ScheduleInfo;
    /** Whether it is new. */
    readonly created: boolean;
    /** The id of another schedule that does exactly the same: from now on each message comes twice. */
    readonly sameAs?: string;
}
/** The schedules of one queue; see `Queue.schedules`. */
declare class Schedules<Body = string | Uint8Array> {
    #private;
    /**
     * Made by `Queue.schedules`.
     *
     * @ignore
     */
    constructor(core: ClientCore, queue: string, schema?: MessageSchema<unknown>);
    /**
     * Adds a schedule. From now on it publishes its message to the queue, once for each time that is due.
     * Adding the same schedule again does nothing. The queue must exist. For a program that declares its schedules at
     * each start, {@linkcode ensure} is better.
     *
     * Each message has two headers: `flowmq-schedule` is the id of the schedule, `flowmq-schedule-due-at` the
     * time that was due.
     *
     * @param options When to publish, and what.
     * @returns The schedule.
     * @throws {TypeError} when there is neither `cron` nor `everyMs`, or both, or an option that only single
     *   messages have: `at` or `uniqueForMs`.
     * @throws {RangeError} when there is a key and the queue has several partitions, or a value is out of its
     *   range.
     * @throws {QueueNotFoundError} when there is no such queue.
     * @throws {FlowMQError} with code `scheduleExists` when another schedule has this id, with
     *   `invalidArgument` when the cluster cannot use an option.
     *
     * @example Usage
     * ```ts ignore
     * await client.queue("reports").schedules.add({ id: "daily", cron: "0 6 * * *", body: "sales" });
     * ```
     */
    add(options: ScheduleOptions<Body>): Promise<AddedSchedule>;
    /**
     * Makes a schedule, or gives the one with this id these values. So a program can declare its schedules at each start,
     * and a new version of it changes them. What stays the same goes on: with another message alone, the schedule keeps its
     * next due time. One that somebody has paused stays paused. Several programs may declare the same schedule.
     *
     * @param id The name of the schedule in its queue.
     * @param options When to publish, and what, as with {@linkcode add}.
     * @returns The schedule.
     * @throws {TypeError} as {@linkcode add} does.
     * @throws {RangeError} as {@linkcode add} does.
     * @throws {QueueNotFoundError} when there is no such queue.
     * @throws {FlowMQError} with code `unknownRequest` when a node has not FlowMQ 0.3.0 yet, with `invalidArgument` when
     *   the cluster cannot use an option.
     *
     * @example Usage
     * ```ts ignore
     * await client.queue("reports").schedules.ensure("daily", { cron: "0 6 * * *", body: "sales" });
     * ```
     */
    ensure(id: string, options: Omit<ScheduleOptions<Body>, "id">): Promise<AddedSchedule>;
    /**
     * Lists the schedules of the queue.
     *
     * @param options How long to wait.
     * @returns All schedules, in the order in which they were added.
     * @throws {QueueNotFoundError} when there is no such queue.
     */
    list(options?: WaitOptions): Promise<readonly ScheduleInfo[]>;
    /**
     * Removes a schedule. The messages that it has published stay.
     *
     * @param id The schedule's id.
     * @param options How long to wait.
     * @throws {FlowMQError} with code `scheduleNotFound` when there is none.
     */
    remove(id: string, options?: WaitOptions): Promise<void>;
    /**
     * Pauses a schedule. The messages that are due meanwhile are never published.
     *
     * @param id The schedule's id.
     * @param options How long to wait.
     * @returns The schedule.
     * @throws {FlowMQError} with code `scheduleNotFound` when there is none.
     */
    pause(id: string, options?: WaitOptions): Promise<ScheduleInfo>;
    /**
     * Lets a paused schedule go on, with the next time that is due. One with `everyMs` starts from now.
     *
     * @param id The schedule's id.
     * @param options How long to wait.
     * @returns The schedule.
     * @throws {FlowMQError} with code `scheduleNotFound` when there is none.
     */
    resume(id: string, options?: WaitOptions): Promise<ScheduleInfo>;
}

/**
 * The options of a worker, their checks, and what it reports.
 *
 * @module
 */

/**
 * Does the job that a message asks for.
 *
 * @param job The message.
 * @param signal Aborted when the job should end: its lease is lost, its time is over, or the worker has to end.
 * @returns If the message is a request, the answer; otherwise the result is not looked at.
 */
type JobHandler<Value = unknown> = (job: Delivery<Value>, signal: AbortSignal) => unknown;
/** Settings of `work()`. */
interface WorkOptions {
    /**
     * How many jobs run at a time. The worker holds no other messages, however many partitions the queue has.
     * @default {1}
     */
    readonly concurrency?: number | undefined;
    /** Ends the worker: it takes no more jobs, and finishes those at hand. */
    readonly signal?: AbortSignal | undefined;
    /** How long a job may take. After that, its signal is aborted, and it has failed unless it still returns. @default {no limit} */
    readonly timeoutMs?: number | undefined;
    /** How long jobs may still take when the worker ends. After that, their signals are aborted. @default {20_000} */
    readonly graceMs?: number | undefined;
    /**
     * How soon others get the messages of this worker if its process dies or stands still: 100 ms to a day. As long as it
     * lives, it keeps them.
     * @default {the queue's leaseMs}
     */
    readonly leaseMs?: number | undefined;
    /** Whether the worker ends when no message is ready and no job runs. @default {false} */
    readonly drain?: boolean | undefined;
    /** Whether a queue that does not exist is created, with the default settings. @default {true} */
    readonly create?: boolean | undefined;
    /** Called when a job has failed: for logs. `error` is what the handler has thrown. */
    readonly onFailure?: ((error: unknown, job: Delivery) => void) | undefined;
}
/** How many jobs a worker has had, by what became of their messages. */
interface WorkReport {
    /** Done. */
    readonly acked: number;
    /** Failed: the messages come again, until they have failed too often. */
    readonly nacked: number;
    /** Failed for good: the messages went to the dead letters at once. */
    readonly rejected: number;
    /** Given back without a failure: by `release()`, or unfinished when the worker had to end. */
    readonly returned: number;
    /** Others get the messages again: the worker had lost their leases, or no node has confirmed an ack before it ended. */
    readonly lost: number;
}

/**
 * A queue to publish to and to consume from.
 *
 * @module
 */

/**
 * A queue; made by `Client.queue()`, which asks nothing of the cluster.
 *
 * `Value` is what consumers get as the value of a message, and `Body` what can be published. They are the same, unless a
 * schema makes something else of what it reads.
 */
declare class Queue<Value = unknown, Body = unknown extends Value ? string | Uint8Array : Value> {
    #private;
    /** The queue's name. */
    readonly name: string;
    /**
     * Queues are made by `Client.queue()`.
     *
     * @ignore
     */
    constructor(name: string, host: QueueHost, schema?: MessageSchema<Value>);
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
    publish(body: Body, options?: PublishMessageOptions): Promise<Receipt>;
    /**
     * Publishes several messages. Those that go to one partition are stored all or none, as long as they fit
     * into one batch: 65,536 messages, 8 MiB. Messages without a key all go to one partition.
     *
     * @param messages The messages, in the order in which the queue is to store them.
     * @param options How long to wait.
     * @returns The receipts, in the order of the messages.
     * @throws As {@linkcode publish} does; some of the messages may be stored all the same.
     */
    publishBatch(messages: readonly OutgoingMessage<Body>[], options?: PublishOptions): Promise<Receipt[]>;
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
    prepare(body: Body, properties?: MessageProperties): Promise<MessageToQueue>;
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
    writable(options?: PublishMessageOptions): WritableStream<Body>;
    /**
     * Asks the workers of the queue, and waits for the answer: what the handler of {@linkcode work} returns, or what a
     * consumer says by `delivery.ack({ answer })`. When the time of a request is over, no worker gets it any more.
     *
     * @param body As for {@linkcode publish}.
     * @param options How long the answer may take; key, headers and priority of the request.
     * @returns The answer. Its `value` is what the handler has returned, as far as JSON can hold that.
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
    request<Answer = unknown>(body: Body, options?: RequestOptions): Promise<ReceivedMessage<Answer>>;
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
    producer(name: string, options?: ProducerOptions): Promise<NamedProducer<Body>>;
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
    consume(options?: ConsumeOptions): Consumer<Value>;
    /**
     * Works on the messages of the queue: a handler does the job that each one asks for. This is the simplest way to
     * consume; {@linkcode consume} is for those who want to take messages themselves.
     *
     * A handler that returns has its message acked. If it throws, the message comes again after the queue's back-off, and
     * goes to the dead letters after the last of `maxDeliveries`; an {@linkcode UnrecoverableError} sends it there at once.
     * What the handler settles itself, as by `job.nack({ delayMs })`, stays so. What it returns is the answer if the
     * message is a request.
     *
     * The worker holds no more messages than it does jobs at a time, so that others get their share. It keeps a message
     * for as long as its job runs. Outages and changes of leader are survived; abort `signal` to end the worker.
     *
     * @param handler Does a job. Its second argument is a signal that is aborted when the job should end.
     * @param options How many jobs at a time, how long they may take, and when to end.
     * @returns After an abort, once the jobs at hand are finished or given back: how many jobs there were.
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
    work(handler: JobHandler<Value>, options?: WorkOptions): Promise<WorkReport>;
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
    receive(options?: ReceiveOptions): Promise<LeasedMessage<Value>[]>;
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
    settle(settles: readonly LeaseSettle[], options?: WaitOptions): Promise<SettleResult[]>;
    /** The recurring schedules of the queue; see {@linkcode Schedules}. */
    get schedules(): Schedules<Body>;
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
    peek(options?: PeekOptions): AsyncGenerator<PeekedMessage, void>;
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
    deadLetters(options?: DeadLettersOptions): Promise<DeadLetter[]>;
    /**
     * Brings dead letters back to the queue that each was in, without the note about its death. Each leaves the
     * dead-letter queue and goes back in one step, whatever fails meanwhile. A dead letter that cannot go back
     * stays, and holds up no other: its queue may be deleted or full, or it does not say where it was.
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
    redriveDeadLetters(options?: RedriveOptions): Promise<RedriveReport>;
    /**
     * Does the same as {@linkcode redriveDeadLetters}, but throws if a dead letter stays. By then all others
     * are on their way.
     *
     * @param options Which, how many, and where to.
     * @returns How many are on their way back.
     * @throws {QueueNotFoundError} when the queue that a dead letter was in is deleted.
     * @throws {TypeError} when a dead letter does not say where it was, and you do not give `to`.
     * @throws {FlowMQError} when its queue is full, or one of `ids` is not found.
     * @throws {RequestTimeoutError} when no answer comes in time.
     */
    redrive(options?: RedriveOptions): Promise<number>;
    /**
     * Has the cluster bring the dead letters back that there are now, each to the queue that it was in. That goes on by
     * itself, whatever becomes of this client or of a node. {@linkcode redrives} tells how far it is. A dead letter whose
     * queue is deleted stays. While a queue is full, the redrive waits. There is one at a time for a queue of dead letters.
     *
     * @param options Where to, and how fast.
     * @returns The redrive, which has begun.
     * @throws {QueueNotFoundError} when there is no queue `to`, or no message has died yet.
     * @throws {FlowMQError} with code `redriveRunning` when the dead letters are being brought back already.
     *
     * @example Usage
     * ```ts ignore
     * const { id, total } = await client.queue("mail").startRedrive({ ratePerSecond: 50 });
     * ```
     */
    startRedrive(options?: StartRedriveOptions): Promise<RedriveInfo>;
    /**
     * Lists what {@linkcode startRedrive} has begun: the one that goes on, and the last ten that have ended.
     *
     * @param options How long to wait.
     * @returns The redrives, the oldest first.
     */
    redrives(options?: WaitOptions): Promise<readonly RedriveInfo[]>;
    /**
     * Ends a redrive. What has gone back by then stays there. One that has ended before stays as it is.
     *
     * @param id Its id, as {@linkcode redrives} tells it.
     * @param options How long to wait.
     * @returns The redrive.
     * @throws {FlowMQError} with code `redriveNotFound` when there is none of that id.
     */
    cancelRedrive(id: string, options?: WaitOptions): Promise<RedriveInfo>;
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
    incoming(options?: IncomingOptions): Promise<IncomingReport>;
    /**
     * Removes the dead letters of this queue.
     *
     * @param options How long to wait.
     * @returns How many were removed.
     * @throws {RequestTimeoutError} when no answer comes in time.
     */
    purgeDeadLetters(options?: WaitOptions): Promise<number>;
    /**
     * Tells what goes on in each partition: its consumers and what they hold, the age of the oldest message,
     * and how fast messages go through.
     *
     * @param options How long to wait.
     * @returns One item for each partition.
     * @throws {QueueNotFoundError} when there is no such queue.
     * @throws {RequestTimeoutError} when no answer comes in time.
     */
    activity(options?: WaitOptions): Promise<PartitionActivity[]>;
    /**
     * Tells the settings and the counts of the queue.
     *
     * @param options How long to wait.
     * @returns The current counts, from the leaders of its shards.
     * @throws {QueueNotFoundError} when there is no such queue.
     * @throws {RequestTimeoutError} when no answer comes in time.
     */
    info(options?: WaitOptions): Promise<QueueReport>;
    /**
     * Stops all deliveries until {@linkcode resume}. Publishes and acks go on, and consumers keep the messages
     * that they hold. Pausing a paused queue does nothing.
     *
     * @param options How long to wait.
     * @returns Once nothing more is delivered.
     * @throws {QueueNotFoundError} when there is no such queue.
     * @throws {RequestTimeoutError} when no answer comes in time.
     */
    pause(options?: WaitOptions): Promise<void>;
    /**
     * Starts deliveries again after {@linkcode pause}. Resuming a queue that is not paused does nothing.
     *
     * @param options How long to wait.
     * @throws {QueueNotFoundError} when there is no such queue.
     * @throws {RequestTimeoutError} when no answer comes in time.
     */
    resume(options?: WaitOptions): Promise<void>;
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
    move(options?: MoveOptions): Promise<MovedPartition[]>;
    /**
     * Has the queue stay where it is while it is moving. Nothing happens to its messages, nor to who holds them. A
     * partition that was being handed over goes on to its new shard. If the queue is not moving, nothing happens.
     *
     * @param options How long each answer may take. `signal` only ends the wait, and not what the cluster does.
     * @returns The partitions that had left their shards all the same.
     * @throws {QueueNotFoundError} when there is no such queue.
     * @throws {RequestTimeoutError} when no answer comes in time.
     */
    cancelMove(options?: WaitOptions): Promise<MovedPartition[]>;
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
    purge(options?: PurgeOptions): Promise<number>;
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
    replay(options: ReplayOptions): Promise<ReplayReport>;
    /**
     * Tells what the queue holds on disk. For each partition, the node that leads its shard looks at its own
     * disk; the other nodes hold about the same. This reads every batch of messages that waits, so do not ask
     * often.
     *
     * @param options How long to wait.
     * @returns One report for each partition.
     * @throws {QueueNotFoundError} when there is no such queue.
     */
    storage(options?: WaitOptions): Promise<PartitionStorageReport[]>;
}

/**
 * Reports on all queues, for those who look again and again. After the first look, the shards only tell what has changed:
 * so ten thousand queues cost little while most of them are quiet.
 *
 * @module
 */

/** See the module comment. */
declare class LiveReports {
    #private;
    constructor(core: ClientCore);
    /**
     * Reports on all queues as they are now, or were a second ago.
     *
     * @param options How long to wait for each answer.
     * @returns The reports, sorted by the names of the queues.
     */
    next(options?: WaitOptions): Promise<readonly QueueReport[]>;
}

/**
 * The users of the cluster, their permissions and their tokens.
 *
 * @module
 */

/** What a new token is for, and how long it counts. */
interface TokenOptions extends WaitOptions {
    /** For people: where the token is used. */
    readonly label?: string | undefined;
    /** From this date on the token is refused; a number is in milliseconds since 1970. @default {never} */
    readonly endsAt?: Date | number | undefined;
    /**
     * Whether it is a key for the SQS API as well. Then the cluster keeps the token itself and not only its hash, as
     * signatures are checked by it. All nodes need FlowMQ 0.3.0 or later. @default {false}
     */
    readonly sqs?: boolean | undefined;
}
/** A new user or token. */
interface UserWithToken {
    /** The user as the cluster has it. */
    readonly user: UserRecord;
    /** The new token. Keep it: nobody can show it again. */
    readonly token: string;
    /** With the option `sqs`: the access key id of programs that use the SQS API. The token is its secret access key. */
    readonly accessKeyId?: string;
}
/** The users of a cluster; see `Client.users`. All of this takes the permission `admin`. */
declare class Users {
    #private;
    /**
     * Made by `Client.users`.
     *
     * @ignore
     */
    constructor(core: ClientCore);
    /**
     * Makes a user with a token. With the first user of a cluster, everybody has to log in: this client goes on as
     * that user, who has to be an admin.
     *
     * @param name 1 to 100 letters, digits, dots, dashes, underscores and @.
     * @param allow What the user may do, such as `["publish=orders.*", "monitor"]`. The verbs are `publish`,
     *   `consume`, `manage`, `monitor` and `admin`.
     * @param options What the token is for, how long it counts, and how long to wait.
     * @returns The user and the token.
     * @throws {FlowMQError} with code `userExists` when there is a user of this name.
     *
     * @example Usage
     * ```ts ignore
     * const { token } = await client.users.add("shop", ["publish=orders.*"]);
     * ```
     */
    add(name: string, allow: readonly string[], options?: TokenOptions): Promise<UserWithToken>;
    /**
     * Changes what a user may do. This counts at once, also for clients that are connected.
     *
     * @param name The user.
     * @param allow All that the user may do from now on.
     * @param options How long to wait.
     * @returns The user.
     * @throws {FlowMQError} with code `userNotFound` when there is none.
     * @throws {TypeError} when `allow` is missing.
     */
    edit(name: string, allow: readonly string[], options?: WaitOptions): Promise<UserRecord>;
    /**
     * Removes a user and its tokens. The cluster closes the user's connections.
     *
     * @param name The user.
     * @param options How long to wait.
     * @throws {FlowMQError} with code `userNotFound` when there was none.
     */
    remove(name: string, options?: WaitOptions): Promise<void>;
    /**
     * Lists the users.
     *
     * @param options How long to wait.
     * @returns All users, sorted by name; none in an open cluster.
     */
    list(options?: WaitOptions): Promise<readonly UserRecord[]>;
    /**
     * Gives a user one more token. To replace a token, add the new one, use it, and remove the old one.
     *
     * @param name The user.
     * @param options What the token is for, how long it counts, and how long to wait.
     * @returns The user and the token.
     * @throws {FlowMQError} with code `userNotFound` when there is no such user.
     */
    addToken(name: string, options?: TokenOptions): Promise<UserWithToken>;
    /**
     * Takes a token away. The cluster closes the connections that have logged in with it.
     *
     * @param name The user.
     * @param id The `hash` of the token, or as many of its first digits as tell it from the user's others. The token
     *   itself will do, too.
     * @param options How long to wait.
     * @throws {FlowMQError} with code `tokenNotFound` when the user has no such token, or several.
     * @throws {TypeError} when `id` is not text.
     */
    removeToken(name: string, id: string, options?: WaitOptions): Promise<void>;
}

/**
 * The client: a connection to the cluster, from which everything else is made.
 *
 * @module
 */

/** What `Client.queue()` is told about the messages of a queue. */
interface QueueOptions<Value, Body = Value> {
    /**
     * Checks each message, when it is published and when it has come: a schema of zod, valibot, arktype, or anything else that
     * follows [Standard Schema](https://standardschema.dev). It reads the JSON of the message.
     */
    readonly schema: StandardSchema<Body, Value>;
}
/** Some settings of a queue, and changes of its tags. */
type SomeQueueSettings = {
    readonly [Name in keyof GivenSettings]?: GivenSettings[Name] | undefined;
};
/** Settings of the queue that `createQueue()` makes, and how long to wait. */
interface CreateQueueOptions extends SomeQueueSettings, WaitOptions {
}
/** Settings of a queue that `editQueue()` changes, and how long to wait. */
interface EditQueueOptions extends SomeQueueSettings, WaitOptions {
}
/** Settings of `close()`. */
interface CloseOptions {
    /** How long to wait for answers. @default {the client's requestTimeoutMs} */
    readonly timeoutMs?: number | undefined;
}
/** A connection to a cluster; made by {@linkcode connect}. */
declare class Client implements AsyncDisposable {
    #private;
    /** The users of the cluster, who only an admin sees and changes. */
    readonly users: Users;
    /**
     * Clients are made by {@linkcode connect}.
     *
     * @ignore
     */
    constructor(core: ClientCore);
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
     * @param name The queue's name.
     * @returns The queue.
     * @throws {TypeError} when the name is not text.
     */
    queue<_Value, _Body>(name: string): Queue<unknown, MessageBody>;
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
    createQueue(name: string, options?: CreateQueueOptions): Promise<QueueInfo>;
    /**
     * Creates a queue, or changes the settings of one that exists: the first publish may have created it with
     * the default settings. Settings that you do not name stay as they are.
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
    ensureQueue(name: string, options?: CreateQueueOptions): Promise<QueueInfo>;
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
    editQueue(name: string, options: EditQueueOptions): Promise<QueueInfo>;
    /**
     * Deletes a queue and all messages in it.
     *
     * @param name The queue's name.
     * @param options How long to wait.
     * @throws {QueueNotFoundError} when there was no such queue.
     * @throws {RequestTimeoutError} when no answer comes in time.
     */
    deleteQueue(name: string, options?: WaitOptions): Promise<void>;
    /**
     * Lists the queues of the cluster.
     *
     * @param options Which queues, and how long to wait for each answer: there may be very many queues.
     * @returns The queues, sorted by name.
     * @throws {RequestTimeoutError} when no answer comes in time.
     */
    queues(options?: ListQueuesOptions): Promise<QueueInfo[]>;
    /**
     * Lists the queues of the cluster with what is in them, as {@linkcode Queue.info} does for one.
     *
     * @param options Which queues, and how long to wait for each answer.
     * @returns The reports, sorted by the names of the queues.
     * @throws {RequestTimeoutError} when no answer comes in time.
     */
    queueReports(options?: ListQueuesOptions): Promise<QueueReport[]>;
    /**
     * Reports on all queues for those who look again and again, as dashboards do.
     *
     * @ignore
     */
    liveReports(): LiveReports;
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
    trend(queue?: string, options?: WaitOptions): Promise<TrendMinute[]>;
    /**
     * Tells who this client has logged in as, and what it may do.
     *
     * @param options How long to wait.
     * @returns The user and the permissions.
     * @throws {ConnectionLostError} when no node answers.
     * @throws {FlowMQError} with code `unknownRequest` when the node has an older version than 0.3.0.
     */
    whoAmI(options?: WaitOptions): Promise<WhoAmI>;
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
    spreadQueues(options?: WaitOptions): Promise<MovedPartition[]>;
    /**
     * Shows the map of the cluster: its nodes, and which node leads which shard.
     *
     * @param options How long to wait.
     * @returns The map as one node sees it.
     * @throws {ConnectionLostError} when no node answers.
     */
    metadata(options?: WaitOptions): Promise<ClusterMetadata>;
    /**
     * Gives the cluster more shards while it is in use. New queues, and new partitions, are spread over all of them.
     *
     * @param options How many shards there are to be, and how long to wait.
     * @returns Once the new shards work. If there are as many already, nothing happens.
     * @throws {FlowMQError} with code `invalidArgument` when the cluster has more, with `unknownRequest` when a node is
     *   of a version that cannot do it.
     * @throws {RequestTimeoutError} when they do not work in time, or not all nodes are there.
     */
    editCluster(options: EditClusterOptions): Promise<void>;
    /**
     * Switches on what came with the version that all nodes have by now, if a node was started with `--hold-upgrade`. From
     * then on no node can go back to the version before. Doing it twice does no harm.
     *
     * @param options How long to wait.
     * @returns Once it is written down, so that it lasts.
     * @throws {FlowMQError} with code `unknownRequest` when the node that would do it has an older version.
     * @throws {RequestTimeoutError} when another node is away for that long, or has an older version: `cause` says which.
     */
    finishUpgrade(options?: WaitOptions): Promise<void>;
    /**
     * Lists the nodes that the cluster has written down: its members, those that join and those that leave. How they are
     * is told by {@linkcode nodeStatus}.
     *
     * @param options How long to wait.
     * @returns The nodes in the order of their numbers; none before all nodes have FlowMQ 0.3.0.
     * @throws {RequestTimeoutError} when no answer comes in time.
     */
    nodes(options?: WaitOptions): Promise<ClusterNode[]>;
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
    removeNode(nodeId: number, options?: WaitOptions): Promise<void>;
    /**
     * Has a node lead no shard, so that nobody notices when its machine stops. It stays a member, and keeps its vote.
     *
     * @param nodeId The number of the node.
     * @param options `end` lets the node lead again; and how long to wait.
     * @returns Once it is written down: {@linkcode metadata} shows who leads which shard.
     * @throws {FlowMQError} with code `invalidArgument` when there is no such node, or no other one that can lead.
     * @throws {RequestTimeoutError} when no answer comes in time.
     */
    drainNode(nodeId: number, options?: DrainOptions): Promise<void>;
    /**
     * Asks a node for its status: its replicas, its memory, how long it has been up.
     *
     * @param address Where the node takes clients; any node answers if this is left out.
     * @param options How long to wait. With `nodeId`, the node asks that other node and passes the answer on.
     * @returns The status.
     * @throws {ConnectionLostError} when the node does not answer.
     * @throws {TypeError} when the address cannot be read.
     */
    nodeStatus(address?: string, options?: WaitOptions & {
        readonly nodeId?: number | undefined;
    }): Promise<NodeStatus>;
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
    message(id: string, options?: WaitOptions): Promise<MessageReport>;
    /**
     * Removes a message that waits in its queue, ready or delayed. So you can call off what you published with
     * a delay. Nobody gets the message any more. Removing it twice does no harm.
     *
     * @param message The id, `QUEUE/PARTITION/OFFSET`, or the queue's name together with the receipt of the
     *   publish.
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
     * const removal = await client.removeMessage({ queue: "mails", ...receipt });
     * if (removal === "gone") console.log("Too late: somebody has read it");
     * ```
     */
    removeMessage(message: string | MessagePlace, options?: WaitOptions): Promise<Removal>;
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
    messageHistory(id: string, options?: WaitOptions): Promise<MessageHistoryReport>;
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
    explain(target: string, options?: WaitOptions): Promise<Explanation[]>;
    /**
     * Compares the replicas of every shard: each node hashes its state at the same place in the log.
     *
     * @param options How long to wait for nodes that do not answer.
     * @returns The hashes of all nodes, shard by shard.
     * @throws {RequestTimeoutError} when a shard has no leader.
     */
    compareReplicas(options?: WaitOptions): Promise<ShardComparison[]>;
    /**
     * Closes the client. It waits until all publishes and acks have been answered, gives back the messages that
     * its consumers hold, and closes its connections. What is not answered in time fails. Publishes that begin
     * after this call fail, too.
     *
     * @param options How long to wait.
     */
    close(options?: CloseOptions): Promise<void>;
    /** Closes the client at the end of an `await using` block. */
    [Symbol.asyncDispose](): Promise<void>;
}

/**
 * From the address of a node to a client.
 *
 * @module
 */

/**
 * Connects to a cluster. A client that nobody closes does not keep a program alive: the program ends when no
 * publish, no ack and no loop that waits for messages is left.
 *
 * @param servers One address, several separated by commas, or a list. An address is `host:port`; the port is
 *   7400 if it is left out. One node is enough to find the others; name more in case one is down.
 *   With `http://host:7401` or `https://…` it goes to the HTTP ports of the nodes, as browsers have to.
 * @param options Settings.
 * @returns A client, once a node has answered.
 * @throws {FlowMQError} with code `loginRequired` when the cluster has users and there is no token, with
 *   `loginFailed` when nobody has the token.
 * @throws {ConnectionLostError} when no node answers in time. It comes at once when the program may not use
 *   the network, and, with code `limitReached`, when no node takes more clients.
 * @throws {TypeError} when an address cannot be read, or an option is misspelt.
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
 * A stream that publishes what is written to it.
 *
 * A write does not wait until its message is confirmed, as then there would be one at a time. It waits as long as the
 * publisher has its window full, which is what slows down whoever writes.
 *
 * @module
 */

/** A chunk of a stream could not be published; see `Queue.writable()`. */
declare class ChunkError extends FlowMQError {
    /** Which chunk it was, from 0. */
    readonly index: number;
    /** The chunk. */
    readonly chunk: unknown;
    /**
     * Makes the error.
     *
     * @param index Which chunk it was, from 0.
     * @param chunk The chunk.
     * @param cause Why it could not be published.
     */
    constructor(index: number, chunk: unknown, cause: unknown);
}

/**
 * The error of a request that no worker could carry out.
 *
 * @module
 */

/** No worker could carry out a request. Its message is with the dead letters of the queue. */
declare class RequestFailedError extends FlowMQError {
    /** The queue that was asked. */
    readonly queue: string;
    /** `rejected`: a worker has given it up. `maxDeliveries`: it has failed too often. */
    readonly reason: "rejected" | "maxDeliveries";
    /** What the worker said about it last, if anything: the message of its error. */
    readonly detail: string | undefined;
    /** How often workers have tried. */
    readonly deliveryCount: number;
    /**
     * Makes the error.
     *
     * @param death What the dead letter says.
     */
    constructor({ queue, reason, detail, deliveryCount }: DeathNote);
}

/**
 * The error for a job that nobody will ever be able to do.
 *
 * @module
 */
/**
 * Thrown by a handler of {@linkcode Queue.work}: the message goes to the dead letters at once, as no later attempt would
 * do any better.
 *
 * @example Usage
 * ```ts ignore
 * await client.queue("mails").work(async (job) => {
 *   const { address } = job.json() as { address: string };
 *   if (!address.includes("@")) throw new UnrecoverableError(`This is no address: ${address}`);
 *   await send(address);
 * });
 * ```
 */
declare class UnrecoverableError extends Error {
    /**
     * Makes the error.
     *
     * @param message Why, for people: the dead letter says it.
     * @param options The error behind this one.
     */
    constructor(message?: string, options?: ErrorOptions);
}

export { BatchSettleError, ChunkError, Client, ClientClosedError, ConnectionLostError, Consumer, ConsumerBatch, Delivery, ErrorCode, FlowMQError, LeaseExpiredError, LeasedMessage, MessageInvalidError, MessageTooLargeError, NamedProducer, NotLeaderError, PeekedMessage, Queue, QueueNotFoundError, ReceivedMessage, RequestFailedError, RequestTimeoutError, Schedules, UnrecoverableError, Users, connect, errorName, formatMessageId, parseMessageId };
export type { AckOptions, AckResult, AddedSchedule, Address, ByteStream, ClientRuntime, Clock, CloseOptions, ClusterMetadata, ClusterNode, ConnectOptions, ConsumeOptions, ConsumerReport, CreateQueueOptions, DeadLetter, DeadLettersOptions, DeathNote, DeathReason, Departure, Dialer, DrainOptions, EditClusterOptions, EditQueueOptions, ErrorName, Explanation, ExplanationReason, Feed, FlowMQErrorOptions, FlowRates, FollowerStatus, FormerMessage, FoundMessage, GivenSettings, HappeningName, HistoryReport, IncomingMessage, IncomingOptions, IncomingReport, JobHandler, KeyBlockReport, KeyCounts, KeyWait, LeaseReport, LeaseSettle, LeftDeadLetter, ListQueuesOptions, LiveState, MessageBody, MessageHappening, MessageHeaders, MessageHistoryReport, MessageOptions, MessagePlace, MessageProperties, MessageReport, MessageToQueue, MoveOptions, MoveProgress, MovedPartition, NackOptions, NackResult, NodeInfo, NodeStatus, NumberedProperties, OutgoingMessage, PartitionActivity, PartitionCounts, PartitionInfo, PartitionInspection, PartitionReport, PartitionStats, PartitionStorage, PartitionStorageReport, PeekOptions, PeekedRecord, PeerStatus, ProducerOptions, PublishMessageOptions, PublishOptions, PurgeOptions, QueueInfo, QueueOptions, QueueReport, QueueSettings, Receipt, ReceiveOptions, RedriveInfo, RedriveOptions, RedriveReport, RedriveState, ReleaseOptions, Removal, ReplayOptions, ReplayReport, ReplicaHash, RequestOptions, ScheduleInfo, ScheduleOptions, ScheduleTiming, SchemaIssue, SchemaResult, SeenState, SettleResult, ShardComparison, ShardInfo, ShardStatus, SomeQueueSettings, StandardSchema, StartRedriveOptions, TagChanges, Tags, TimerId, TlsSettings, TokenOptions, TokenRecord, TrendMinute, UserRecord, UserWithToken, WaitOptions, WhoAmI, WorkOptions, WorkReport };
