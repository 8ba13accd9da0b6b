/**
 * Chooses the queues to move. AMQP cannot list queues, so RabbitMQ's come from its definitions.
 *
 * @module
 */

import { VirtualHost } from "../../server/ports/amqp/common/virtual_host.ts";
import { matches } from "../../format/rules/glob.ts";
import type { ListedQueue } from "../definitions/rabbitmq/mod.ts";
import { UsageError } from "../terminal/failures.ts";
import type { MovedQueue } from "./dialect.ts";

export interface Inventory {
  /** RabbitMQ's queues and virtual hosts, if its definitions were given. */
  readonly rabbitMq: readonly ListedQueue[];
  readonly virtualHosts: Iterable<string>;
  /** The full names of the queues, if the source is FlowMQ. */
  readonly flowMq?: readonly string[] | undefined;
}

export interface SelectionFlags {
  readonly vhost: string | undefined;
  readonly queue: readonly string[];
  readonly skip: readonly string[];
  readonly delayQueue: readonly string[];
}

export interface SelectedQueue extends MovedQueue, Pick<ListedQueue, "omission" | "isTemporary"> {
  /** Set if only the command line names it. */
  readonly isUnlisted?: boolean;
}

export function selectQueues(inventory: Inventory, flags: SelectionFlags): SelectedQueue[] {
  const { vhost: only } = flags;
  const hosts = [...new Set([...inventory.virtualHosts, only ?? "/", "/"])]
    .map((name) => new VirtualHost(name))
    .sort((a, b) => b.prefix.length - a.prefix.length);
  const hostOf = (label: string): VirtualHost =>
    hosts.find(({ prefix }) => label.startsWith(prefix))!;
  const labeled = (queue: ListedQueue): SelectedQueue => {
    const { vhost, name } = queue;
    const label = new VirtualHost(vhost).prefix + name;
    // The queue `shop/jobs` of `/` has no FlowMQ name if there is a virtual host `shop`.
    return { ...queue, label: hostOf(label).name === vhost ? label : `${vhost}:${name}` };
  };
  const inRabbitMq = new Map(
    inventory.rabbitMq.filter(({ omission }) => !omission).map(labeled).map((
      one,
    ) => [one.label, one]),
  );
  const byLabel = (label: string): SelectedQueue => {
    const host = hostOf(label);
    return inRabbitMq.get(label) ?? { vhost: host.name, name: host.fromNative(label), label };
  };
  const queues = (inventory.flowMq?.map(byLabel) ?? inventory.rabbitMq.map(labeled))
    .filter(({ vhost }) => vhost === (only ?? vhost));
  const isMatch = (pattern: string, { name, label }: MovedQueue): boolean =>
    matches(pattern, label) || only !== undefined && matches(pattern, name);
  const { prefix } = new VirtualHost(only ?? "/");
  for (const name of flags.queue) {
    if (name.includes("*") || queues.some((queue) => isMatch(name, queue))) continue;
    queues.push({ ...byLabel(name.startsWith(prefix) ? name : prefix + name), isUnlisted: true });
  }
  const patterns = { queue: flags.queue, skip: flags.skip, "delay-queue": flags.delayQueue };
  for (const [flag, given] of Object.entries(patterns)) {
    const unused = given.find((pattern) => !queues.some((queue) => isMatch(pattern, queue)));
    if (unused === undefined) continue;
    throw new UsageError(
      `--${flag} ${JSON.stringify(unused)} matches no queue: use its FlowMQ name, such as ` +
        "shop/orders for the virtual host shop",
    );
  }
  const isIn = (list: readonly string[], queue: MovedQueue): boolean =>
    list.some((pattern) => isMatch(pattern, queue));
  return queues
    .map((queue) => ({ ...queue, isDelayQueue: isIn(flags.delayQueue, queue) }))
    .filter((one) => flags.queue.length === 0 || one.isDelayQueue || isIn(flags.queue, one))
    .filter((one) => !isIn(flags.skip, one))
    .sort((a, b) => a.label < b.label ? -1 : 1);
}
