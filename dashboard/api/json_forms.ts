/**
 * What the answers of the API have that the pages show. `/openapi.json` describes all of it. Times are ISO 8601.
 *
 * @module
 */

import type { ExplanationReason } from "../../client/manage/explanation.ts";
import type { NodeState } from "../../http/common/cluster_health.ts";
import type { HappeningName } from "../../queue/partition/happenings.ts";
import type { QueueSettings } from "../../queue/format/settings.ts";

export interface Me {
  /** `null` where nobody has to log in. */
  readonly user: string | null;
  readonly allow: readonly string[];
  readonly isOpen: boolean;
}

/** The numbers of a queue in the stream. */
export interface QueueNumbers {
  readonly name: string;
  readonly paused: boolean;
  readonly ready: number;
  readonly leased: number;
  readonly delayed: number;
  readonly dead: number;
  readonly consumers: number;
  readonly published: number;
  readonly acked: number;
  /** When the oldest message was published that is still there. */
  readonly oldestAt?: string;
  /** Where its dead letters go, if that is not the usual place. */
  readonly deadLetterQueue?: string;
  readonly forDeadLetters?: boolean;
  /** Messages a second. */
  readonly rates: { readonly published: number; readonly acked: number };
}

/** An event of the stream: the first one has all queues, later ones what changed. */
export interface WatchEvent {
  readonly at: string;
  readonly isComplete?: boolean;
  readonly queues?: readonly QueueNumbers[];
  readonly gone?: readonly string[];
  readonly nodes?: readonly WatchedNode[];
  readonly shards?: WatchedShards;
  readonly error?: { readonly detail: string; readonly status: number };
}

export interface WatchedNode {
  readonly id: number;
  readonly address: string | null;
  readonly connected: boolean;
  /** How many shards it leads. */
  readonly leads: number;
  /** What follows is for those who may monitor. */
  readonly state?: NodeState;
  readonly membership?: "member" | "joining" | "leaving";
  readonly isDrained?: boolean;
  readonly version?: string;
  readonly diskFreeBytes?: number | null;
  readonly isDiskLow?: boolean;
}

export interface WatchedShards {
  readonly count: number;
  /** Those that nobody leads. */
  readonly leaderless: readonly number[];
}

export interface Cluster {
  /** The node that has answered. */
  readonly nodeId: number;
  readonly nodes: readonly {
    readonly id: number;
    readonly address: string | null;
    readonly httpPort?: number;
  }[];
  readonly shards: readonly {
    readonly id: number;
    /** 0 while it has none. */
    readonly leader: number;
    readonly term: number;
  }[];
}

export interface Node {
  readonly nodeId: number;
  readonly version?: string;
  readonly address: string | null;
  readonly uptimeMs?: number;
  readonly memoryBytes?: number;
  readonly diskFreeBytes?: number | null;
  readonly clockAheadMs?: number;
  readonly certificateEndsAt?: string;
  readonly shards?: readonly {
    readonly id: number;
    readonly role: string;
    readonly leader: number;
    readonly lastIndex: number;
    readonly logBytes: number;
    readonly followers?: readonly {
      readonly nodeId: number;
      readonly state: string;
      readonly durableIndex: number;
    }[];
  }[];
  /** Why it does not tell more. */
  readonly obstacle?: string;
  /** What it is in the list of nodes; absent while nobody knows. */
  readonly state?: "member" | "joining" | "leaving";
  /** Of how many shards it has yet to become a replica, or still is one. */
  readonly shardsLeft?: number;
  /** It is to lead nothing. */
  readonly isDrained?: boolean;
}

/** Numbers of the last hour, a value a minute. Minutes that nobody remembers are not there. */
export interface Trend {
  readonly minutes: readonly {
    readonly at: string;
    readonly ready: number;
    readonly leased: number;
    readonly delayed: number;
    readonly dead: number;
    readonly published: number;
    readonly acked: number;
  }[];
}

interface Counts {
  readonly ready: number;
  readonly leased: number;
  readonly delayed: number;
  readonly dead: number;
  readonly published: number;
  readonly acked: number;
  readonly redelivered: number;
  readonly expired: number;
  readonly dropped: number;
  readonly consumers: number;
}

export interface Queue extends Counts {
  readonly name: string;
  readonly settings: QueueSettings;
  readonly paused: boolean;
  readonly partitions: readonly (Counts & {
    readonly partition: number;
    readonly shard: number;
    readonly nextOffset: number;
    readonly moving?: { readonly shard: number; readonly percent: number };
  })[];
}

export interface Activity {
  readonly partition: number;
  readonly shard: number;
  readonly now: string;
  readonly oldestAt?: string;
  readonly rates: {
    readonly published: number;
    readonly delivered: number;
    readonly acked: number;
  };
  readonly consumerCount: number;
  readonly consumers: readonly Consumer[];
  readonly history?: { readonly replayable: number; readonly since: string | null };
}

export interface Consumer {
  readonly sessionId: number;
  readonly consumerId: number;
  readonly clientName: string;
  readonly address: string | null;
  /** Whether it is connected. */
  readonly receiving: boolean;
  readonly prefetch: number;
  readonly held: number;
  readonly heldSince?: string;
  readonly sessionEndsAt?: string;
}

export interface Explanation {
  readonly reason: ExplanationReason;
  readonly sentence: string;
  readonly id?: string;
}

/** The body of a message: as text where it is UTF-8, and else in base 64. */
export interface Body {
  readonly body?: string;
  readonly bodyBase64?: string;
  /** How long it is, where the answer has only its beginning. */
  readonly bodyBytes?: number;
}

export interface Message extends Body {
  readonly id: string;
  readonly state: "ready" | "leased" | "delayed" | "acked";
  readonly partition: number;
  readonly offset: number;
  readonly key: string | null;
  readonly headers: Readonly<Record<string, string>>;
  readonly options: Readonly<Record<string, string | number>>;
  readonly deliveryCount: number;
  readonly publishedAt: string;
  readonly lease?: {
    readonly client: string;
    readonly address: string | null;
    readonly since: string;
    readonly endsAt: string;
  };
  readonly dueAt?: string;
}

export interface FoundMessage {
  readonly id: string;
  readonly state: Message["state"] | "gone" | "unpublished";
  readonly message?: Message;
}

export interface Happening {
  readonly what: HappeningName;
  readonly at: string;
  readonly client?: string;
  readonly deliveryCount?: number;
  readonly detail?: string;
}

export interface MessageHistory {
  readonly historyMs: number;
  readonly since: string | null;
  readonly happenings: readonly Happening[];
}

export interface DeadLetter extends Body {
  /** Its id among the dead letters. */
  readonly id: string;
  /** The id that it had in its queue. */
  readonly message?: string;
  readonly reason?: string;
  readonly detail?: string;
  readonly deliveries?: number;
  readonly died?: string;
  readonly key?: string;
  readonly headers: Readonly<Record<string, string>>;
}

export interface Schedule {
  readonly id: string;
  readonly cron?: string;
  readonly timeZone?: string;
  readonly everyMs?: number;
  readonly key?: string;
  readonly bodyBytes: number;
  readonly paused: boolean;
  readonly nextAt: string | null;
  readonly lastAt: string | null;
  readonly fired: number;
}
