/**
 * Checks an import from RabbitMQ against what earlier imports left in the cluster. The conversion
 * sees only the file, and a cluster knows its virtual hosts only through its users' permissions.
 *
 * @module
 */

import { VirtualHost } from "../../server/ports/amqp/common/virtual_host.ts";
import type { Policy } from "../../format/queue_info.ts";
import { sourceQueueOf } from "../../format/queue_name.ts";
import { LOCAL_ROUTING_KEY } from "../../format/setting_kinds.ts";
import type { QueueSettings } from "../../format/settings.ts";
import { topicTarget, withoutTopicPrefix } from "../../format/topic.ts";
import {
  forwardPrefixOf,
  isLocalForward,
  routeTargetOf,
} from "../../format/rules/dead_letter_route.ts";
import { matches, matchesLocally, overlaps } from "../../format/rules/glob.ts";
import { AMQP_LOGIN_PREFIX, parsePermission } from "../../format/rules/permissions.ts";
import { shellWord } from "../../lib/text/shell.ts";
import {
  type Definitions,
  IMPORTED_POLICY_PREFIX,
  type QueueDefinition,
  type UserDefinition,
} from "./model.ts";
import type { Planner } from "./planner.ts";

/** The policy of an earlier import must not give a queue a limit that RabbitMQ has since lifted. */
export function withoutStaleImports(
  { definitions, notes }: Planner,
  undeclared: readonly Policy[],
): Policy[] {
  const prefixes = new Set(
    definitions.imported?.virtualHosts.values().map((name) => new VirtualHost(name).prefix),
  );
  // An imported pattern has no slash after the prefix of its virtual host.
  const isStale = ({ name, pattern }: Policy): boolean =>
    name.startsWith(IMPORTED_POLICY_PREFIX) &&
    prefixes.has(pattern.slice(0, pattern.lastIndexOf("/") + 1));
  for (const { name, pattern } of undeclared.filter(isStale)) {
    const message =
      `An earlier import's policy still applies to new queues that match "${pattern}", ` +
      `and may drop their messages. To remove it, run: flowmq policy rm ${name}`;
    notes.push({ message });
  }
  return undeclared.filter((policy) => !isStale(policy));
}

/**
 * Rejects a file whose virtual hosts would share names or users with those of the cluster. Returns
 * it with permissions and dead-letter routes that reach no name of another virtual host.
 */
export function separateVirtualHosts(planner: Planner): Definitions {
  const { state, definitions } = planner;
  const { queues = [], topics = [], users, imported } = definitions;
  if (imported === undefined) return definitions;
  const { virtualHosts, shadowed } = imported;
  const declared = new Map([
    ...queues.map(({ name, path }) => [name, path] as const),
    ...topics.map(({ name, path }) => [topicTarget(name), path] as const),
  ]);
  const foreign = [...state.entries.keys()].filter((name) =>
    name.includes("/") &&
    (shadowed.has(name) || !declared.has(name) && !declared.has(sourceQueueOf(name)))
  );
  const known = virtualHostsOf(state.users);
  const inFile = new Set(users?.map(({ name }) => name));
  const others = state.users.filter(({ name }) => !inFile.has(name));
  for (const user of users === undefined ? [] : others) {
    if (virtualHostsOf([user]).isDisjointFrom(virtualHosts)) continue;
    const message = `User ${user.name} is not in this file, and keeps its access. If RabbitMQ no ` +
      `longer has it, run: flowmq user rm ${shellWord(user.name)}`;
    planner.notes.push({ message });
  }
  // Without users, a virtual host stays new in every import, and its own later names do no harm.
  const exposed = virtualHostsOf(users ?? []).union(new Set(shadowed.values()));
  for (const name of virtualHosts.difference(known)) {
    if (name === "/") continue;
    const host = new VirtualHost(name);
    checkIsFree(planner, host, exposed.has(name) ? foreign : [], others);
    checkIsUnreachable(planner, host, known, declared);
  }
  const innermostFirst = Array.from(known.union(virtualHosts), (name) => new VirtualHost(name))
    .sort((a, b) => b.prefix.length - a.prefix.length);
  const targets = [
    ...queues.map(({ settings, path }) => [routeTargetOf(settings), path] as const),
    ...topics.map(({ options, path }) => [options.fallback, path] as const),
  ];
  for (const [name, path] of [...declared, ...targets]) {
    if (!name) continue;
    const owner = innermostFirst.find(({ prefix }) => withoutTopicPrefix(name).startsWith(prefix))!;
    if (virtualHosts.has(owner.name)) continue;
    planner.reject(
      path,
      `"${name}" belongs to the cluster's virtual host "${owner.name}": rename it`,
    );
  }
  const current = new Map(state.users.map(({ name, allow }) => [name, allow]));
  return {
    ...definitions,
    queues: queues.map((queue) => withLocalForward(planner, queue, innermostFirst, foreign)),
    ...users && {
      users: users.map((user) => withLocalPatterns(planner, user, current.get(user.name), foreign)),
    },
  };
}

function virtualHostsOf(users: readonly Pick<UserDefinition, "allow">[]): Set<string> {
  const start = `login=${AMQP_LOGIN_PREFIX}`;
  const logins = users.flatMap(({ allow }) => allow).filter((one) => one.startsWith(start));
  return new Set(logins.map((one) => one.slice(start.length)));
}

/** Rejects a new virtual host if an outer one has names under its prefix, or users who reach it. */
function checkIsFree(
  planner: Planner,
  { name, prefix }: VirtualHost,
  foreign: readonly string[],
  otherUsers: readonly Pick<UserDefinition, "name" | "allow">[],
): void {
  const taken = foreign.find((one) => withoutTopicPrefix(one).startsWith(prefix));
  if (taken !== undefined) {
    planner.reject(
      ["vhosts"],
      `The new virtual host "${name}" would get "${taken}", which may belong to another one: ` +
        "rename the virtual host, or empty and delete that. If it belongs there, first give a " +
        `user the permission login=${AMQP_LOGIN_PREFIX}${name}`,
    );
  }
  // Only the users of earlier imports: an admin chose the patterns of the others.
  const intruder = otherUsers.filter((user) => virtualHostsOf([user]).size > 0).find(({ allow }) =>
    allow.map(parsePermission).some(({ verb, isLocal, pattern }) =>
      verb !== "login" && !isLocal && pattern !== undefined &&
      overlaps(withoutTopicPrefix(pattern), `${prefix}*`)
    )
  );
  if (intruder !== undefined) {
    planner.reject(
      ["vhosts"],
      `User ${intruder.name} is not in this file, but would reach the new virtual host "${name}": ` +
        "remove that user, or make its permissions local with flowmq user edit",
    );
  }
}

/** The prefix of the names that a queue's dead letters reach by any routing key, if they do. */
function reachOf({ deadLetterForward = "" }: Partial<QueueSettings>): string | undefined {
  return isLocalForward(deadLetterForward) ? undefined : forwardPrefixOf(deadLetterForward);
}

/** Rejects a new virtual host if a client of an imported one declared a queue that can reach it. */
function checkIsUnreachable(
  planner: Planner,
  { name, prefix }: VirtualHost,
  known: ReadonlySet<string>,
  declared: ReadonlyMap<string, unknown>,
): void {
  const outer = Array.from(known, (one) => new VirtualHost(one).prefix)
    .filter((one) => prefix.startsWith(one));
  const source = planner.state.entries.values().find(({ name, settings }) =>
    !declared.has(name) && Object.keys(settings.amqpDeclaration).length > 0 &&
    outer.some((one) => one === reachOf(settings))
  );
  if (source === undefined) return;
  planner.reject(
    ["vhosts"],
    `Queue "${source.name}" is not in this file, but could dead-letter into the new virtual host ` +
      `"${name}": set its --dead-letter-forward to "${
        reachOf(source.settings)
      }${LOCAL_ROUTING_KEY}" ` +
      "with flowmq queue edit",
  );
}

/** A routing key must not reach into a nested virtual host that is not in the file. */
function withLocalForward(
  { state, notes }: Planner,
  queue: QueueDefinition,
  all: readonly VirtualHost[],
  foreign: readonly string[],
): QueueDefinition {
  const reach = reachOf(queue.settings);
  if (reach === undefined) return queue;
  const isNested = (name: string): boolean =>
    name.startsWith(reach) && name.includes("/", reach.length);
  const isNew = reachOf(state.entries.get(queue.name)?.settings ?? {}) !== reach;
  const example = all.map(({ prefix }) => prefix).find(isNested) ??
    (isNew ? foreign.find(isNested) : undefined);
  if (example === undefined) return queue;
  const message = `Queue "${queue.name}" drops dead letters whose routing key contains "/", ` +
    `because "${example}" is not in this file, and may belong to a nested virtual host`;
  notes.push({ ...(queue.path && { path: queue.path }), message });
  const settings = { ...queue.settings, deadLetterForward: reach + LOCAL_ROUTING_KEY };
  return { ...queue, settings };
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
