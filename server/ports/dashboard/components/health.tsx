/**
 * The health of the cluster: its problems, or a single line if it is healthy.
 *
 * @module
 */

import { clusterStats } from "../state/live.ts";
import { pluralize } from "../format/numbers.ts";

export function Health() {
  if (clusterStats.value === undefined) return null;
  const { nodes, shards, findings } = clusterStats.value;
  return (
    <div role="status">
      {findings.length === 0 && (
        <p class="state good">
          Cluster healthy. {nodes.length === 1
            ? "It has one node, so messages are on one disk. With three nodes, they survive the loss of one."
            : `${nodes.length} nodes up, ${pluralize(shards.count, "shard")} with a leader.`}
        </p>
      )}
      {findings.map(({ severity, message }) => (
        <p key={message} class={`state ${severity === "critical" ? "bad" : "warn"}`}>{message}</p>
      ))}
    </div>
  );
}

/**
 * Shown until the first queue counts arrive. During an outage they never do, so it also shows the
 * cluster's health.
 */
export function AwaitingQueues() {
  return (
    <>
      <Health />
      <p class="waiting">Loading queues …</p>
    </>
  );
}
