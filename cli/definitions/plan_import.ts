/**
 * Checks an import from RabbitMQ against what earlier imports left in the cluster. The conversion
 * sees only the file, and a cluster knows its virtual hosts only through its users' permissions.
 *
 * @module
 */

import { VirtualHost } from "../../amqp/common/virtual_host.ts";
import type { Policy } from "../../queue/format/queue_info.ts";
import { sourceQueueOf } from "../../queue/format/queue_name.ts";
import { topicNameOf, topicTarget } from "../../queue/format/topic.ts";
import { matches, matchesLocally } from "../../queue/routing/glob.ts";
import { AMQP_LOGIN_PREFIX, parsePermission } from "../../queue/tables/access.ts";
import { IMPORTED_POLICY_PREFIX, type UserDefinition } from "./model.ts";
import type { Planner } from "./planner.ts";

/** The policy of an earlier import must not give a queue a limit that RabbitMQ has since lifted. */
export function withoutStaleImports(
  { definitions, notes }: Planner,
  undeclared: readonly Policy[],
): Policy[] {
  const isStale = ({ name }: Policy): boolean =>
    definitions.imported !== undefined && name.startsWith(IMPORTED_POLICY_PREFIX);
  for (const { name, pattern } of undeclared.filter(isStale)) {
    const message =
      `An earlier import's policy still applies to new queues that match "${pattern}", ` +
      `and may drop their messages. Unless it is from another file, run: flowmq policy rm ${name}`;
    notes.push({ message });
  }
  return undeclared.filter((policy) => !isStale(policy));
}

/** Returns the users, with permissions that reach no existing name of another virtual host. */
export function confinedUsers(
  planner: Planner,
  users: readonly UserDefinition[],
): readonly UserDefinition[] {
  const { state, definitions: { queues = [], topics = [], imported } } = planner;
  const declared = new Set([
    ...queues.map(({ name }) => name),
    ...topics.map(({ name }) => topicTarget(name)),
  ]);
  const shadowed = new Set(imported!.shadowed);
  const foreign = [...state.entries.keys()].filter((name) =>
    name.includes("/") &&
    (shadowed.has(name) || !declared.has(name) && !declared.has(sourceQueueOf(name)))
  );
  const known = virtualHostsOf(state.users);
  for (const name of virtualHostsOf(users).difference(known)) checkIsFree(planner, name, foreign);
  const current = new Map(state.users.map(({ name, allow }) => [name, allow]));
  return users.map((user) => withLocalPatterns(planner, user, current.get(user.name), foreign));
}

function virtualHostsOf(users: readonly Pick<UserDefinition, "allow">[]): Set<string> {
  const start = `login=${AMQP_LOGIN_PREFIX}`;
  const logins = users.flatMap(({ allow }) => allow).filter((one) => one.startsWith(start));
  return new Set(logins.map((one) => one.slice(start.length)));
}

/** The users of a new virtual host would get whatever an outer one has under its prefix. */
function checkIsFree(planner: Planner, virtualHost: string, foreign: readonly string[]): void {
  const { prefix } = new VirtualHost(virtualHost);
  const taken = foreign.find((name) => (topicNameOf(name) ?? name).startsWith(prefix));
  if (prefix === "" || taken === undefined) return;
  planner.reject(
    ["vhosts"],
    `The users of the new virtual host "${virtualHost}" would get access to "${taken}", which ` +
      "may belong to another one: rename the virtual host, or empty and delete that. If it is " +
      `theirs, first give a user the permission login=${AMQP_LOGIN_PREFIX}${virtualHost}`,
  );
}

/** A new wildcard must not reach into a nested virtual host that has left the file. */
function withLocalPatterns(
  { notes }: Planner,
  user: UserDefinition,
  current: readonly string[] | undefined,
  foreign: readonly string[],
): UserDefinition {
  let example: string | undefined;
  const allow = user.allow.map((permission) => {
    const { verb, isLocal, pattern = "" } = parsePermission(permission);
    if (isLocal || !pattern.includes("*") || current?.includes(permission)) return permission;
    const nested = foreign.find((name) => matches(pattern, name) && !matchesLocally(pattern, name));
    example ??= nested;
    return nested === undefined ? permission : `${verb}:local=${pattern}`;
  });
  if (example !== undefined) {
    const message =
      `The new wildcards of user ${user.name} do not match "/", because "${example}" ` +
      "is not in this file, and may belong to a nested virtual host. To lift that, delete it and " +
      "import again";
    notes.push({ ...(user.path && { path: user.path }), message });
  }
  return { ...user, allow };
}
