/**
 * Groups the consumers of a queue by worker.
 *
 * A worker has a separate session and connection for each shard, and the cluster does not link
 * them, so consumers are grouped by client name and host. A connection that another node relays has
 * no host. If a name has such a connection, all its consumers form one group.
 *
 * @module
 */

import type { Activity, Consumer } from "../../http/common/shapes.ts";

/** The workers that share a name and a host. */
export interface WorkerGroup
  extends Pick<Consumer, "clientName" | "held" | "prefetch" | "receiving"> {
  readonly hosts: readonly string[];
  readonly instances: number;
  readonly heldSince: string | undefined;
  readonly sessionEndsAt: string | undefined;
}

/** Returns the groups, starting with the one that has held a message longest. */
export function workerGroupsOf(
  partitions: readonly Pick<Activity, "partition" | "consumers">[],
): WorkerGroup[] {
  const all = partitions.flatMap(({ partition, consumers }) =>
    consumers.map((one) => ({
      ...one,
      partition,
      host: /^(\S+):\d+$/.exec(one.address ?? "")?.[1],
    }))
  );
  const groups = [...Map.groupBy(all, ({ clientName }) => clientName).values()].flatMap((named) =>
    named.some(({ host }) => host === undefined)
      ? [named]
      : [...Map.groupBy(named, ({ host }) => host).values()]
  );
  return groups.map((parts): WorkerGroup => ({
    clientName: parts[0]!.clientName,
    hosts: [...new Set(parts.flatMap(({ host }) => host ?? []))],
    instances: Math.max(
      ...Map.groupBy(parts, ({ partition }) => partition).values().map(({ length }) => length),
    ),
    held: parts.reduce((sum, { held }) => sum + held, 0),
    prefetch: parts.reduce((sum, { prefetch }) => sum + prefetch, 0),
    receiving: parts.every(({ receiving }) => receiving),
    heldSince: parts.flatMap(({ heldSince }) => heldSince ?? []).toSorted()[0],
    sessionEndsAt: parts.flatMap(({ sessionEndsAt }) => sessionEndsAt ?? []).toSorted()[0],
  })).toSorted((a, b) => (a.heldSince ?? "~") < (b.heldSince ?? "~") ? -1 : 1);
}
