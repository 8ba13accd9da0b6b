/**
 * The syntax and meaning of permissions.
 *
 * A permission is a verb and a queue pattern, as in `publish=orders.*`. Without a pattern, it
 * covers all queues. `*` matches any characters.
 *
 * | verb      | allows                                                          |
 * | --------- | --------------------------------------------------------------- |
 * | `publish` | publishing messages, directly or by a schedule                  |
 * | `consume` | receiving, settling and peeking at messages                     |
 * | `cancel`  | canceling and removing messages by id; from feature level 4 on  |
 * | `manage`  | creating, editing, pausing, purging, replaying, deleting queues |
 * | `monitor` | viewing queues, their statistics and the nodes, but no messages |
 * | `backup`  | taking backups; cluster-wide; from feature level 4 on           |
 * | `login`   | using the password: `login=amqp:VHOST` or `login=management`    |
 * | `admin`   | everything, including users; cluster-wide, so takes no pattern  |
 *
 * From feature level 4 on, `publish:local=*` confines a pattern to one virtual host
 * (`matchesLocally`). The marker is on the verb because every string is already a valid pattern.
 *
 * `join=1` lets that many new nodes join the cluster, and covers no queue. It is accepted from
 * feature level 2 on.
 *
 * Any permission on a queue lets a user see the queue and its statistics. Publishing to or
 * consuming from a missing queue creates it.
 *
 * A reply queue belongs to the user in its name (`reply_queue.ts`). Only `admin` covers the reply
 * queues of other users, whatever pattern a permission has.
 *
 * @module
 */

import { hasFeature } from "../feature_level.ts";
import { nameProblem } from "../queue_name.ts";
import { matches, matchesLocally } from "./glob.ts";

/** The verbs that cover queues. */
export const VERBS = ["publish", "consume", "cancel", "manage", "monitor", "admin"] as const;
export type Verb = (typeof VERBS)[number] | "backup" | "login";

const LOCAL = ":local";

/** The names that `login` covers: an AMQP virtual host, and RabbitMQ's management routes. */
export const AMQP_LOGIN_PREFIX = "amqp:";
export const MANAGEMENT_LOGIN = "management";

/** Whether users can have a verb at a feature level. */
export function isGrantable(verb: string, level: number): boolean {
  if (verb === "backup") return hasFeature(level, "backupPermission");
  if (verb === "login") return hasFeature(level, "passwords");
  return verb !== "cancel" || hasFeature(level, "cancelPermission");
}

export interface ParsedPermission {
  readonly verb: string;
  readonly isLocal: boolean;
  readonly pattern: string | undefined;
}

/** Splits a permission, without validating it. */
export function parsePermission(permission: string): ParsedPermission {
  const at = permission.indexOf("=");
  const head = at < 0 ? permission : permission.slice(0, at);
  const isLocal = head.endsWith(LOCAL);
  const verb = isLocal ? head.slice(0, -LOCAL.length) : head;
  return { verb, isLocal, pattern: at < 0 ? undefined : permission.slice(at + 1) };
}

/** Whether a permission grants a verb on a queue or topic that is not a reply queue. */
export function covers(permission: ParsedPermission, verb: Verb, queue: string): boolean {
  const { verb: granted, isLocal, pattern = "*" } = permission;
  return granted === "admin" ||
    granted === verb && (isLocal ? matchesLocally : matches)(pattern, queue);
}

/**
 * Whether a permission covers every name that starts with a prefix.
 *
 * @param isLocal Only the names without a slash after the prefix count.
 */
export function coversPrefix(
  permission: ParsedPermission,
  verb: Verb,
  prefix: string,
  isLocal: boolean,
): boolean {
  // No pattern contains a control character, so only a trailing `*` matches it.
  return (isLocal || !permission.isLocal) && covers(permission, verb, `${prefix}\0`);
}

/**
 * Validates a permission. Returns an error message, or `undefined` if it is valid.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(permissionProblem("publish=orders.*"), undefined);
 * assertEquals(
 *   permissionProblem("write=orders"),
 *   '"write=orders" is not a valid permission: ' +
 *     "it must start with publish, consume, cancel, manage, monitor, backup, login or admin",
 * );
 * ```
 */
export function permissionProblem(permission: string): string | undefined {
  const { verb, isLocal, pattern } = parsePermission(permission);
  const quoted = JSON.stringify(permission);
  if (![...VERBS, "backup", "login"].includes(verb)) {
    return `${quoted} is not a valid permission: it must start with publish, consume, cancel, ` +
      "manage, monitor, backup, login or admin";
  }
  if (pattern === undefined && !isLocal) return undefined;
  if (verb === "admin" || verb === "backup") {
    return `${quoted} is not a valid permission: ${verb} is cluster-wide and takes no queue`;
  }
  const isPlace = pattern === MANAGEMENT_LOGIN || /^amqp:./.test(pattern ?? "");
  if (verb === "login" && (isLocal || !isPlace)) {
    return `${quoted} is not a valid permission: use login, login=${MANAGEMENT_LOGIN}, or ` +
      `login=${AMQP_LOGIN_PREFIX}VHOST, as in login=${AMQP_LOGIN_PREFIX}/`;
  }
  if (pattern === undefined) {
    return `${quoted} is not a valid permission: add a pattern, as in ${permission}=*`;
  }
  return nameProblem(`The queue in permission ${quoted}`, pattern);
}
