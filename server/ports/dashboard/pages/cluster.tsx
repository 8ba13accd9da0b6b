/**
 * The cluster page: nodes, shard leaders and replica lag.
 *
 * @module
 */

import type { Cluster, Node } from "../../http/common/shapes.ts";
import { Health } from "../components/health.tsx";
import { Badge, Card, ListTable, numeric, RelativeTime } from "../components/common.tsx";
import { clusterStats } from "../state/live.ts";
import { cluster, useNodes } from "../state/nodes.ts";
import { hasPermission } from "../state/session.ts";
import { bytes, count, formatDuration, pluralize, size } from "../format/numbers.ts";

/** The refresh interval for replica progress, in milliseconds. */
const REFRESH_MS = 5_000;

export function ClusterPage() {
  const nodes = useNodes(REFRESH_MS);
  if (clusterStats.value === undefined) {
    return <p class="waiting">Loading …</p>;
  }
  return (
    <>
      <h1 class="unseen">Cluster</h1>
      <Health />
      {hasPermission("monitor")
        ? (
          <>
            <Members nodes={nodes} />
            {cluster.value && <Shards cluster={cluster.value} nodes={nodes} />}
          </>
        )
        : <p class="nothing">Viewing nodes requires the permission monitor.</p>}
    </>
  );
}

function Members({ nodes }: { nodes: readonly Node[] }) {
  return (
    <Card title="Nodes">
      <ListTable
        label="Nodes"
        columns={[
          "Node",
          "Address",
          "Version",
          ...numeric("Uptime", "Memory", "Log", "Disk free"),
          "Certificate",
        ]}
      >
        {nodes.map((node) => (
          <tr key={node.nodeId}>
            <th scope="row">
              {node.nodeId} <Membership {...node} />
            </th>
            <td>{node.address ?? "–"}</td>
            {node.obstacle !== undefined
              ? (
                <td colSpan={6}>
                  <Badge mood="bad">unreachable</Badge> {node.obstacle}
                </td>
              )
              : (
                <>
                  <td>{node.version}</td>
                  <td class="number">{formatDuration(node.uptimeMs ?? 0)}</td>
                  <td class="number">{bytes(node.memoryBytes ?? 0)}</td>
                  <td class="number">
                    {bytes((node.shards ?? []).reduce((sum, { logBytes }) => sum + logBytes, 0))}
                  </td>
                  <td class="number">
                    {size(node.diskFreeBytes)}
                  </td>
                  <td>
                    {node.certificateEndsAt === undefined ? "none" : (
                      <>
                        expires <RelativeTime at={node.certificateEndsAt} isAhead />
                      </>
                    )}
                  </td>
                </>
              )}
          </tr>
        ))}
      </ListTable>
    </Card>
  );
}

/** The membership state of a node, if it is unusual. */
function Membership({ state = "member", shardsLeft = [], isDrained }: Node) {
  if (state !== "member") {
    return <Badge mood="busy">{state}, {pluralize(shardsLeft.length, "shard")} remaining</Badge>;
  }
  return isDrained === true ? <Badge mood="warn">drained</Badge> : null;
}

function Shards({ cluster, nodes }: { cluster: Cluster; nodes: readonly Node[] }) {
  return (
    <Card title="Shards">
      <p class="hint">
        Queues are stored in shards. Every node has a replica of each shard, and one replica is the
        leader. A message is durable once a majority has written it to disk.
      </p>
      <ListTable
        label="Shards"
        columns={["Shard", ...cluster.nodes.map(({ id }) => `Node ${id}`), ...numeric("Term")]}
      >
        {cluster.shards.map(({ id, leader, term }) => (
          <tr key={id}>
            <th scope="row">{id}</th>
            {cluster.nodes.map((node) => (
              <td key={node.id}>
                <Replica shard={id} node={node.id} leader={leader} nodes={nodes} />
              </td>
            ))}
            <td class="number">{count(term)}</td>
          </tr>
        ))}
      </ListTable>
    </Card>
  );
}

interface ReplicaProps {
  readonly shard: number;
  readonly node: number;
  readonly leader: number;
  readonly nodes: readonly Node[];
}

/** A lag below this many entries is normal replication delay. */
const LAG_ENTRIES_MIN = 1_000;

function Replica({ shard, node, leader, nodes }: ReplicaProps) {
  if (node === leader) return <Badge mood="good">leader</Badge>;
  const own = nodes.find(({ nodeId }) => nodeId === node);
  if (own?.obstacle !== undefined) return <Badge mood="bad">unreachable</Badge>;
  if (leader === 0) return <Badge mood="warn">no leader</Badge>;
  const lead = nodes.find(({ nodeId }) => nodeId === leader)?.shards?.find(({ id }) =>
    id === shard
  );
  const follower = lead?.followers?.find(({ nodeId }) => nodeId === node);
  if (lead === undefined || follower === undefined) return <Badge mood="calm">follower</Badge>;
  const behind = lead.lastIndex - follower.durableIndex;
  return behind < LAG_ENTRIES_MIN
    ? <Badge mood="calm">follower</Badge>
    : <Badge mood="warn">{count(behind)} entries behind</Badge>;
}
