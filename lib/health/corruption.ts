/**
 * Describes corrupt log files and the data in them, for the cluster's findings and for `explain`.
 *
 * @module
 */

import { nameOrPlaceholder, NO_COPY } from "../text/corruption_advice.ts";
import { formatMany, formatNodeIds } from "../text/counts.ts";
import type { CorruptData, NodeStatus } from "../wire/mod.ts";

/** More findings would hide the cluster's other problems. */
const NAMED_MAX = 5;

const MANUAL = '"Corrupt log files" in docs/operations/recovery.md';

export function hasCorruptFiles({ shards }: NodeStatus): boolean {
  return shards.some(({ damagedFiles }) => damagedFiles !== undefined);
}

/** Explains a lost quorum to which corrupt replicas contribute. Their logs may be the longest. */
export function describeSetAside(nodes: readonly number[]): string {
  return `No quorum: the replicas on ${
    formatNodeIds(nodes)
  } are set aside as corrupt, and cannot ` +
    "vote. Their files are still there (lost-shard-N), and may hold messages that no other node " +
    "has: keep them. Start any node that is down. Otherwise compare the logs of all nodes before " +
    `you recover from one: see ${MANUAL}.`;
}

/** One message for each replica with corrupt files, and one for each affected queue. */
export function corruptionProblems(statuses: readonly NodeStatus[]): string[] {
  const files = statuses.flatMap(({ nodeId, shards }) =>
    shards.flatMap(({ id, damagedFiles, corruptData }) => {
      if (damagedFiles === undefined) return [];
      const state = corruptData === undefined
        ? "It is repairing them"
        : `It cannot repair them, because ${NO_COPY}: see ${MANUAL}`;
      const names = damagedFiles.join(", ");
      return `Node ${nodeId} has corrupt log files in shard ${id}: ${names}. ${state}. Check its disk.`;
    })
  );
  const data = statuses.flatMap(({ shards }) => shards.flatMap((one) => one.corruptData ?? []));
  const queues = [...Map.groupBy(data, ({ queue }) => queue).values()];
  const more = queues.length - NAMED_MAX;
  return [
    ...files,
    ...queues.slice(0, NAMED_MAX).map(describeCorruptData),
    ...more > 0 ? [`Corrupt data affects ${formatMany(more, "more queue")}.`] : [],
  ];
}

/** Describes the data of one queue, which several nodes may report. */
export function describeCorruptData(data: readonly CorruptData[]): string {
  const { queue } = data[0]!;
  const name = JSON.stringify(queue);
  const word = nameOrPlaceholder(queue);
  const ids = new Set(
    data.flatMap(({ partition, messages }) =>
      messages.map(({ first, last }) =>
        `${word}/${partition}/${first === last ? first : `{${first}..${last}}`}`
      )
    ),
  );
  if (ids.size === 0) {
    return `Job results, history or pending copies of queue ${name} are corrupt, and ${NO_COPY}. ` +
      `If a node is down, start it. Otherwise see ${MANUAL}.`;
  }
  return `Queue ${name} has corrupt messages that block its consumers, and ${NO_COPY}. If a node ` +
    "is down, start it. Otherwise stop the consumers, and remove the messages with: " +
    `flowmq msg rm ${[...ids].join(" ")}`;
}
