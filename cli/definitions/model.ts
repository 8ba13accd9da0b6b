/**
 * Definitions as plain data: the queues, topics, subscriptions, schedules, policies and users that
 * a file declares or a cluster has. Values have their stored form: milliseconds, bytes and hashes.
 *
 * @module
 */

import type { StoredToken, UserLimits } from "../../format/users.ts";
import type { Policy } from "../../format/queue_info.ts";
import type { ScheduledMessage, ScheduleTiming } from "../../format/schedule.ts";
import type { QueueSettings } from "../../format/settings.ts";
import type { Tags } from "../../format/tags.ts";
import type { Subscription, TopicOptions } from "../../format/topic.ts";

/**
 * The keys and indexes that lead to a value in a file, such as `["queues", 3]`. It yields a line.
 */
export type Path = readonly (string | number)[];

/** An item that may come from a file. */
export interface Located {
  readonly path?: Path;
}

/** A problem or a note about a place in a file. */
export interface Finding extends Located {
  readonly message: string;
  /** For a duplicate: the place of the original. */
  readonly first?: Path;
}

/**
 * What an unmapped part of a file leads to, gravest first: messages can be lost, something that
 * applications may use is missing, or it behaves slightly differently.
 */
export const CONSEQUENCES = ["loss", "omission", "difference"] as const;

export type Consequence = typeof CONSEQUENCES[number];

/** A part of another product's file that has no equivalent, or only an approximate one. */
export interface Unmapped extends Finding {
  readonly consequence: Consequence;
  /** Set if the file's own objects are imported exactly, so that `--strict` accepts it. */
  readonly isAdvisory?: boolean;
}

/** The checks that a queue or topic opts out of, so that every existing one can be exported. */
export interface Exemptions {
  /** It predates a policy that forbids it, so it is created before the file's policies. */
  readonly exceedsPolicy?: boolean;
  /** It may route messages to queues and topics that do not exist. */
  readonly allowMissingTargets?: boolean;
}

export interface QueueDefinition extends Located, Exemptions {
  readonly name: string;
  /** An omitted setting has the value that a new queue would get, which policies may supply. */
  readonly settings: Partial<QueueSettings>;
  /** The names of those `settings` that a policy may replace, as in an AMQP declaration. */
  readonly implied?: readonly string[];
  /** The version of its file, which decides what an omitted setting means (`file_version.ts`). */
  readonly fileVersion?: number;
}

export interface TopicDefinition extends Located, Exemptions {
  /** Without the prefix `topic:`. */
  readonly name: string;
  readonly options: Omit<TopicOptions, "changeTags">;
  /** For an AMQP exchange: its type, flags and arguments. */
  readonly amqpDeclaration?: Tags;
}

export interface SubscriptionDefinition extends Subscription, Located {}

export interface ScheduleDefinition extends Located {
  /** A queue name, or `topic:NAME`. */
  readonly queue: string;
  readonly id: string;
  readonly timing: ScheduleTiming;
  readonly message: ScheduledMessage;
  /** The version of its file, which decides whether the timing may be ambiguous. */
  readonly fileVersion?: number;
}

export interface PolicyDefinition extends Policy, Located {}

/** A token. `secret` is the token itself, if it is known. Only an SQS key stores it. */
export interface TokenDefinition
  extends Pick<StoredToken, "hash" | "label" | "endsAtMs" | "secret">, Located {
  /** Whether it is also a key for the SQS API. */
  readonly sqs?: boolean;
  /** Why the secret could not be read. That is an error only if the token must be created. */
  readonly secretProblem?: string;
}

export interface UserDefinition extends Located, UserLimits {
  readonly name: string;
  readonly allow: readonly string[];
  /** If absent, pruning leaves the user's tokens and password alone. */
  readonly tokens?: readonly TokenDefinition[];
  /** A password in its stored form. An empty one removes the password. */
  readonly passwordHash?: string;
  /** The same in plain text. */
  readonly password?: string;
}

/** The start of the names of the policies that an import creates. */
export const IMPORTED_POLICY_PREFIX = "rabbitmq.";

/** An absent section is left alone, also when pruning. */
export interface Definitions {
  /**
   * Set if they were converted from RabbitMQ's file, which cannot see what earlier imports left.
   */
  readonly imported?: {
    readonly virtualHosts: ReadonlySet<string>;
    /**
     * The catalog names that were left out, each with the inner virtual host whose prefix it has.
     */
    readonly shadowed: ReadonlyMap<string, string>;
  };
  readonly policies?: readonly PolicyDefinition[];
  readonly queues?: readonly QueueDefinition[];
  readonly topics?: readonly TopicDefinition[];
  readonly subscriptions?: readonly SubscriptionDefinition[];
  readonly schedules?: readonly ScheduleDefinition[];
  readonly users?: readonly UserDefinition[];
}

/** The result of reading or converting a file. */
export interface ReadDefinitions {
  readonly definitions: Definitions;
  /** Errors. A file with any of them changes nothing. */
  readonly problems: readonly Finding[];
  readonly unmapped: readonly Unmapped[];
}
