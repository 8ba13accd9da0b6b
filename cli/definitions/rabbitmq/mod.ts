/**
 * Converts RabbitMQ's `definitions.json` to definitions. It is pure, and lists whatever it cannot
 * map exactly (`docs/reference/rabbitmq-import.md`).
 *
 * @module
 */

import type { Definitions, PolicyDefinition, ReadDefinitions } from "../model.ts";
import { type Entry, readExportFile } from "./export_file.ts";
import { Findings, quoted } from "./fields.ts";
import { policiesForLaterQueues } from "./later_queues.ts";
import { Namespace } from "./namespace.ts";
import { type PolicyChoices, PolicySet } from "./policy_set.ts";
import { type ListedQueue, Topology } from "./topology.ts";
import { type ConvertedVhost, convertUsers, type ReservedUser } from "./users.ts";

export { isRabbitMqDefinitions } from "./export_file.ts";
export type { ListedQueue, PolicyChoices, ReservedUser };

export interface ConvertOptions {
  /** The policies in effect, from the management API. */
  readonly choices?: PolicyChoices | undefined;
  /** The users to import with their passwords, although their names are special. */
  readonly withUsers?: readonly ReservedUser[] | undefined;
}

export interface Converted extends ReadDefinitions {
  readonly queues: readonly ListedQueue[];
}

/** @param value The parsed JSON of the export of a cluster, or of one virtual host. */
export function convertRabbitMq(
  value: unknown,
  { choices = () => ({}), withUsers = [] }: ConvertOptions = {},
): Converted {
  const findings = new Findings();
  const { problems, unmapped } = findings;
  const file = readExportFile(value, findings);
  if (problems.length > 0) return { definitions: {}, problems, unmapped, queues: [] };

  const namespaces = Namespace.allOf(file.vhosts.keys());
  const vhosts = new Map<string, ConvertedVhost>();
  const policies: PolicyDefinition[] = [];
  const groups = new Map<readonly Entry[], Map<string, Entry[]>>();
  for (const [name, path] of file.vhosts) {
    const own = <T extends Entry>(entries: readonly T[]): T[] =>
      groups.getOrInsertComputed(entries, () => Map.groupBy(entries, ({ vhost }) => vhost))
        .get(name) as T[] | undefined ?? [];
    const namespace = namespaces.get(name || "/")!;
    const set = new PolicySet(own(file.policies), namespace, file.version, choices, findings);
    const queues = own(file.queues);
    const translated = policiesForLaterQueues(
      set,
      queues.map(({ name }) => name),
      namespace,
      findings,
    );
    const supplied = new Set(translated.flatMap(({ defaults }) => Object.keys(defaults)));
    const topology = new Topology(namespace, set, findings);
    for (const queue of queues) topology.addQueue(queue, supplied);
    for (const exchange of own(file.exchanges)) topology.addExchange(exchange);
    for (const binding of own(file.bindings)) topology.addBinding(binding);
    topology.addBuiltInsWithAlternates(path);
    topology.noteLostRoutes();
    policies.push(...translated);
    vhosts.set(name, { namespace, topology });
    // The file cannot show whether applications will declare such names later.
    if (namespace.isLocal && own(file.permissions).length > 0) {
      const { queue: queueNames, exchange: exchangeNames } = namespace.imported;
      const isAdvisory = ![...queueNames, ...exchangeNames].some((one) => one.includes("/"));
      const message = `In virtual host ${quoted(name)}, wildcards do not match "/", so that ` +
        'they reach no other virtual host. Grant permissions by name for later names with "/", ' +
        'and do not dead-letter to them through the exchange "" without a dead-letter routing key';
      unmapped.push({ consequence: "difference", path, message, isAdvisory });
    }
  }
  // This can add built-in exchanges.
  const users = convertUsers(file, vhosts, withUsers, findings);
  const topologies = Array.from(vhosts.values(), ({ topology }) => topology);
  const definitions: Definitions = {
    imported: {
      virtualHosts: new Set(Array.from(vhosts.values(), ({ namespace }) => namespace.name)),
      shadowed: new Map(topologies.flatMap(({ shadowed }) => [...shadowed])),
    },
    policies,
    queues: topologies.flatMap(({ queues }) => queues),
    topics: topologies.flatMap(({ topics }) => topics),
    subscriptions: topologies.flatMap(({ subscriptions }) => [...subscriptions.values()]),
    ...(users.length > 0 && { users }),
  };
  const queues = topologies.flatMap(({ listed }) => [...listed.values()]);
  return { definitions, problems, unmapped, queues };
}
