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
import { AMQP_LOGIN_PREFIX, parsePermission } from "../../queue/tables/access.ts";
import { IMPORTED_POLICY_PREFIX, type UserDefinition } from "./model.ts";
import type { Planner } from "./planner.ts";

/** The policy of an earlier import must not give a queue a limit that RabbitMQ has since lifted. */
export function withoutStaleImports(
  { definitions, notes }: Planner,
  undeclared: readonly Policy[],
): Policy[] {
  const isStale = ({ name }: Policy): boolean =>
    definitions.isImport === true && name.startsWith(IMPORTED_POLICY_PREFIX);
  for (const { name, pattern } of undeclared.filter(isStale)) {
    const message =
      `An earlier import's policy still applies to new queues that match "${pattern}", ` +
      `and may drop their messages. Unless it is from another file, run: flowmq policy rm ${name}`;
    notes.push({ message });
  }
  return undeclared.filter((policy) => !isStale(policy));
}

/** Returns the users with permissions that keep the cluster's virtual hosts apart too. */
export function confinedUsers(
  planner: Planner,
  users: readonly UserDefinition[],
): readonly UserDefinition[] {
  const granted = planner.state.users.flatMap(({ allow }) => allow);
  const known = virtualHostsOf(granted);
  const localPatterns = granted.map(parsePermission).filter(({ isLocal }) => isLocal)
    .map(({ pattern }) => unmarked(pattern!));
  const hosts = virtualHostsOf(users.flatMap(({ allow }) => allow));
  const nesting = new Set<string>();
  for (const [name, host] of hosts) {
    if (host.prefix === "") continue;
    if (!known.has(name)) checkNamesAreFree(planner, host);
    const { inner, prefix } = new VirtualHost(name, [...known.values()]);
    if (inner.length > 0 || localPatterns.some((one) => one.startsWith(prefix))) {
      nesting.add(prefix);
    }
  }
  return users.map((user) => withLocalPatterns(planner, user, [...nesting]));
}

/** The virtual hosts that permissions name, by name. */
function virtualHostsOf(permissions: readonly string[]): Map<string, VirtualHost> {
  const start = `login=${AMQP_LOGIN_PREFIX}`;
  const names = permissions.filter((one) => one.startsWith(start))
    .map((one) => one.slice(start.length));
  return new Map(names.map((name) => [name, new VirtualHost(name)]));
}

/** A name or pattern without the prefix `topic:`. */
function unmarked(name: string): string {
  return topicNameOf(name) ?? name;
}

/** The users of a new virtual host would get whatever an outer one has under its prefix. */
function checkNamesAreFree(planner: Planner, { name, prefix }: VirtualHost): void {
  const { state: { entries }, definitions: { queues = [], topics = [] } } = planner;
  const taken = [...entries.keys()].filter((one) => unmarked(one).startsWith(prefix));
  if (taken.length === 0) return;
  const declared = new Set([
    ...queues.map((one) => one.name),
    ...topics.map((one) => topicTarget(one.name)),
  ]);
  const foreign = taken.find((one) => !declared.has(one) && !declared.has(sourceQueueOf(one)));
  if (foreign === undefined) return;
  planner.reject(
    ["vhosts"],
    `The users of the new virtual host "${name}" would get access to "${foreign}", which is not ` +
      `theirs in this file: delete it, or if it is theirs, first give a user the permission ` +
      `login=${AMQP_LOGIN_PREFIX}${name}`,
  );
}

function withLocalPatterns(
  { notes }: Planner,
  user: UserDefinition,
  prefixes: readonly string[],
): UserDefinition {
  const allow = user.allow.map((permission) => {
    const { verb, pattern = "" } = parsePermission(permission);
    const mayEscape = verb !== "login" && pattern.includes("*") &&
      prefixes.some((prefix) => unmarked(pattern).startsWith(prefix));
    return mayEscape ? `${verb}:local=${pattern}` : permission;
  });
  const changed = allow.find((permission) => !user.allow.includes(permission));
  if (changed !== undefined) {
    const message = `User ${user.name} gets local permissions such as ${changed}, because the ` +
      "cluster has a nested virtual host that is not in this file";
    notes.push({ ...(user.path && { path: user.path }), message });
  }
  return { ...user, allow };
}
