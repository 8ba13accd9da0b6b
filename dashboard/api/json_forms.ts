/**
 * What the answers of the API have that the pages show. `/openapi.json` describes all of it. Times are ISO 8601.
 *
 * @module
 */

import type {
  ClusterMetadata,
  ClusterNode,
  ConsumerReport,
  NodeStatus,
  PartitionActivity,
  QueueReport,
} from "../../client/mod.ts";
import type { HappeningName } from "../../queue/partition/happenings.ts";

export type { Explanation } from "../../client/mod.ts";
export type {
  ClusterNumbers,
  NodeNumbers,
  QueueNumbers,
  WatchEvent,
} from "../../http/common/overview.ts";

/** The names that `withMoments()` treats as times. */
type MomentName = "now" | "since" | "until" | "heldSince" | `${string}At`;

/** A report of the client after `withMoments()`: `oldestAtMs` becomes `oldestAt`, and 0 becomes `null`. */
type WithMoments<T> = T extends readonly (infer Item)[] ? readonly WithMoments<Item>[]
  : T extends object ? {
      readonly [Key in keyof T as Key extends `${infer Name extends MomentName}Ms` ? Name : Key]:
        Key extends "sinceMs" ? string | null
          : Key extends `${MomentName}Ms` ? string
          : WithMoments<T[Key]>;
    }
  : T;

export interface Me {
  /** `null` where nobody has to log in. */
  readonly user: string | null;
  readonly allow: readonly string[];
  readonly isOpen: boolean;
}

export type Cluster = ClusterMetadata;

/** An unreachable node has `obstacle` instead of its status. Membership is absent while shard 0 has no leader. */
export type Node =
  & Partial<WithMoments<Omit<NodeStatus, "address">>>
  & Partial<Pick<ClusterNode, "state" | "shardsLeft" | "isDrained">>
  & { readonly nodeId: number; readonly address: string | null; readonly obstacle?: string };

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

export type Queue = QueueReport;

export type Activity = WithMoments<PartitionActivity>;

export type Consumer = WithMoments<ConsumerReport>;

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
