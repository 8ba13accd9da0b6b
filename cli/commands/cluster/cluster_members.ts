/**
 * `flowmq cluster add`, `remove`, `replace` and `drain`.
 *
 * @module
 */

import type { Client } from "../../../mod.ts";
import { NODE_ID_MAX } from "../../../server/broker/common/replica_id.ts";
import { JOIN_TIMEOUT_MS } from "../../../server/broker/common/member_rules.ts";
import {
  drainBlocker,
  removalBlocker,
  unknownNodeProblem,
} from "../../../server/broker/requests/member_requests.ts";
import { leaderOf, type NodeView } from "../../../lib/health/cluster_health.ts";
import type { ListedNode, MemberList } from "../../../server/queue/mod.ts";
import {
  DEFAULT_PORT,
  formatAddress,
  isLoopback,
  isWildcard,
  parseAddress,
} from "../../../lib/runtime/address.ts";
import { clusterCommand, type ClusterValues } from "../../messages/cluster_command.ts";
import { versionsOf } from "../../messages/cluster_versions.ts";
import { MemberChanges } from "../../messages/member_changes.ts";
import { additionProblem, nodeAt, replacementProblem } from "../../messages/member_checks.ts";
import { formatNodeIds } from "../../../lib/text/counts.ts";
import { shellWord } from "../../../lib/text/shell.ts";
import { parseInteger } from "../../flags/flag_values.ts";
import { switchFlag } from "../../flags/flags.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../../terminal/failures.ts";
import { formatMs } from "../../terminal/format.ts";
import type { Terminal } from "../../terminal/terminal.ts";

const PEER_PORT = 7402;

const nodeArgument = { name: "NODE", help: "The number of the node.", check: checkNode } as const;

const hostArgument = {
  name: "HOST",
  help: "The new machine's host name or IP address, as its peers reach it. Add :PORT if " +
    `its peer port is not ${PEER_PORT}.`,
  check: readPeerAddress,
} as const;

const resumeNote =
  "After Ctrl-C, the change continues. The command is idempotent: run it again to resume waiting.";

const dryRun = switchFlag({
  help: "Check the change against the cluster and print it, without making it.",
});

const clusterAdd = clusterCommand({
  name: "cluster add",
  summary: "Add a node to a running cluster",
  synonyms: ["node add", "cluster join", "node join", "cluster scale", "cluster expand"],
  description: [
    "Prints the command to run on the new machine, and waits until the new node has caught " +
    `up on every shard and is a member. ${resumeNote}`,
    "With an even number of nodes above two, the newest is a non-voter: four nodes tolerate " +
    "one failure, as three do.",
    `A joining node that is unreachable for ${
      formatMs(JOIN_TIMEOUT_MS)
    } is removed, and the command fails.`,
  ],
  positionals: [hostArgument],
  flags: { dryRun },
  examples: {
    "flowmq cluster add d.example": "Add a node on d.example.",
  },

  async run({ flags, positionals: [host] }, client, terminal) {
    const address = host!;
    const cluster = await inspect(client, flags, terminal);
    const known = nodeAt(cluster.list, address);
    if (known !== undefined && known.change === undefined) {
      const json = { ...jsonOf(known), changed: false, ...(flags.dryRun && { dryRun: true }) };
      return {
        json,
        text: `node ${known.id} at ${address} is already a member: nothing changed`,
      };
    }
    const steps = known === undefined ? instructions(cluster, address, flags) : [];
    for (const line of steps) terminal.stderr.line(line);
    if (flags.dryRun) {
      return {
        json: { peerAddress: address, dryRun: true },
        text: `would add a node at ${address}`,
      };
    }
    const node = await cluster.changes.joined(address);
    return { json: jsonOf(node), text: `node ${node.id} at ${address} is a member` };
  },
});

const clusterRemove = clusterCommand({
  name: "cluster remove",
  summary: "Permanently remove a running or lost node",
  synonyms: [
    "cluster rm",
    "node rm",
    "node remove",
    "node delete",
    "forget_cluster_node",
    "cluster leave",
  ],
  description: [
    "The node transfers its leadership, stops voting and exits. It cannot restart from that " +
    `data directory, and its number is never reused. ${resumeNote}`,
    "The removal is rejected unless a majority of the other nodes is reachable. A cluster " +
    "with two nodes left needs both.",
  ],
  positionals: [nodeArgument],
  flags: { dryRun },
  examples: {
    "flowmq cluster remove 3": "Remove node 3.",
    "flowmq cluster remove 3 --dry-run": "Check the removal, and show which nodes would remain.",
  },

  async run({ flags, positionals: [number] }, client, terminal) {
    const nodeId = Number(number);
    const cluster = await inspect(client, flags, terminal);
    const { changes, list } = cluster;
    rejectIf(unknownNodeProblem(list, nodeId));
    const node = list.nodes.find(({ id }) => id === nodeId);
    if (node === undefined) {
      // The node is already removed. Send the request anyway, so that the permission is checked.
      if (!flags.dryRun) await client.cluster.removeNode(nodeId);
      return {
        json: {
          node: nodeId,
          removed: true,
          changed: false,
          ...(flags.dryRun && { dryRun: true }),
        },
        text: `node ${nodeId} is not in the cluster: nothing changed`,
      };
    }
    warnIfFinalizing(cluster, nodeId, "restart another node", terminal);
    const staying = list.nodes.filter(({ id, change }) => id !== nodeId && change === undefined);
    const remaining = staying.map(({ id }) => id);
    const notes = [
      remaining.length === 2
        ? "only two nodes remain, so the cluster cannot tolerate a failure"
        : undefined,
    ];
    if (flags.dryRun) {
      rejectIf(removalBlocker(list, nodeId, cluster.responding));
      return {
        json: {
          node: nodeId,
          peerAddress: node.peerAddress,
          removed: false,
          remaining,
          dryRun: true,
        },
        text: `would remove node ${nodeId} at ${node.peerAddress}, leaving ${
          formatNodeIds(remaining)
        }`,
        notes,
      };
    }
    await changes.remove(nodeId);
    return {
      json: { node: nodeId, removed: true },
      text: `node ${nodeId} has left the cluster`,
      notes,
    };
  },
});

const clusterReplace = clusterCommand({
  name: "cluster replace",
  summary: "Replace a running or lost node with a new one",
  synonyms: ["node replace", "cluster swap"],
  description: [
    "Like flowmq cluster add followed by remove: the old node leaves once the new one is a " +
    "member. If the new machine has the old node's address, the old node leaves first. " +
    `${resumeNote}`,
    "This is not needed after a disk replacement: the node recovers its data from the others " +
    "automatically.",
  ],
  positionals: [nodeArgument, hostArgument],
  flags: { dryRun },
  examples: {
    "flowmq cluster replace 3 d.example": "Replace node 3, whose machine is lost, with d.example.",
  },

  async run({ flags, positionals: [number, host] }, client, terminal) {
    const nodeId = Number(number);
    const address = host!;
    const cluster = await inspect(client, flags, terminal);
    const { changes, list } = cluster;
    rejectIf(replacementProblem(list, nodeId, address));
    const old = list.nodes.find(({ id }) => id === nodeId);
    const leavesFirst = old?.peerAddress === address;
    if (leavesFirst) rejectIf(removalBlocker(list, nodeId, cluster.responding));
    const known = leavesFirst ? undefined : nodeAt(list, address);
    const steps = known === undefined ? instructions(cluster, address, flags) : [];
    warnIfFinalizing(
      cluster,
      nodeId,
      leavesFirst ? "restart another node" : "start the new node",
      terminal,
    );
    if (old === undefined) terminal.stderr.line(`node ${nodeId} is no longer in the cluster`);
    if (leavesFirst && !flags.dryRun) await changes.remove(nodeId);
    for (const line of steps) terminal.stderr.line(line);
    if (flags.dryRun) {
      const addition = known === undefined
        ? `add a node at ${address}`
        : `keep node ${known.id} at ${address}`;
      const removal = old === undefined ? [] : [`remove node ${nodeId} at ${old.peerAddress}`];
      return {
        json: { peerAddress: address, replaces: nodeId, dryRun: true },
        text: `would ${
          (leavesFirst ? [...removal, addition] : [addition, ...removal]).join(", then ")
        }`,
      };
    }
    const node = await changes.joined(address);
    await changes.remove(nodeId);
    return {
      json: { ...jsonOf(node), replaced: nodeId },
      text: `node ${node.id} at ${address} is a member, and node ${nodeId} has left`,
    };
  },
});

const clusterDrain = clusterCommand({
  name: "cluster drain",
  summary: "Move leadership off a node before maintenance",
  synonyms: ["node drain", "cluster cordon", "node cordon", "cluster maintenance"],
  description: [
    "Other nodes take over as leaders of its shards, so that stopping it causes no pause. " +
    "The node keeps its replicas and its vote. It stays drained across restarts, until " +
    "--end. A graceful shutdown also transfers leadership, so draining is mainly for " +
    "machines that are slow or about to fail.",
  ],
  positionals: [nodeArgument],
  flags: { end: switchFlag({ help: "End the drain, so that the node can lead again." }), dryRun },
  examples: {
    "flowmq cluster drain 2": "Drain node 2, and wait until it leads no shard.",
    "flowmq cluster drain 2 --end": "Let node 2 lead again.",
  },

  async run({ flags, positionals: [number] }, client, terminal) {
    const { end } = flags;
    const nodeId = Number(number);
    const { changes, list, responding } = await inspect(client, flags, terminal);
    const ids = list.nodes.map(({ id }) => id);
    if (!ids.includes(nodeId)) {
      rejectIf(`There is no node ${nodeId} in the cluster. Its nodes are ${ids.join(", ")}`);
    }
    if (flags.dryRun) {
      if (!end) rejectIf(drainBlocker(list, nodeId, responding));
      return {
        json: { node: nodeId, end, dryRun: true },
        text: end
          ? `would let node ${nodeId} lead again`
          : `would move all leaders off node ${nodeId}`,
      };
    }
    if (end) await client.cluster.drainNode(nodeId, { end });
    else await changes.drain(nodeId);
    return {
      json: { node: nodeId, drained: !end },
      text: end ? `node ${nodeId} may lead again` : `node ${nodeId} leads no shard`,
    };
  },
});

type CommonValues = ClusterValues<Record<never, never>>;

/** A snapshot of the cluster before a change. */
interface Cluster {
  readonly changes: MemberChanges;
  readonly list: MemberList;
  readonly views: readonly NodeView[];
  /**
   * The nodes that respond to the leader of shard 0. For the leader itself, or if there is none, a
   * node counts if it reported its status.
   */
  readonly responding: ReadonlySet<number>;
}

async function inspect(
  client: Client,
  { timeout }: CommonValues,
  terminal: Terminal,
): Promise<Cluster> {
  const changes = new MemberChanges(client, terminal, timeout);
  const list = await changes.list();
  const views = await changes.views();
  const leader = leaderOf(0, views.flatMap(({ status }) => status ?? []));
  const responding = views.filter(({ id, status }) => {
    const follower = leader?.shard.followers?.find(({ nodeId }) => nodeId === id);
    return follower === undefined ? status !== undefined : follower.state !== "silent";
  });
  return { changes, list, views, responding: new Set(responding.map(({ id }) => id)) };
}

function rejectIf(problem: string | undefined): void {
  if (problem !== undefined) throw new CommandError(problem, ExitCode.refused);
}

/**
 * Warns if only this node keeps the cluster from raising its feature level. Removing it then
 * finalizes the upgrade, which rules out a downgrade.
 */
function warnIfFinalizing(
  { views }: Cluster,
  nodeId: number,
  remedy: string,
  { stderr }: Terminal,
): void {
  const { next, delays } = versionsOf(views);
  if (delays.length === 0 || delays.some(({ node }) => node !== nodeId)) return;
  stderr.line(
    `Removing node ${nodeId} finalizes the upgrade to feature level ${next}, which rules out a downgrade. ` +
      `To prevent that, ${remedy} with --hold-upgrade before the removal.`,
  );
}

/**
 * Returns the commands to run on the new machine, and any changes needed on existing nodes.
 *
 * @throws {CommandError} If no node can join at the address.
 */
function instructions(
  { list, views }: Cluster,
  address: string,
  { server, secureDir, token, tokenFile }: CommonValues,
): string[] {
  const { hostname, port } = parseAddress(address);
  const known = views.flatMap(({ status, address }) =>
    status !== undefined && address !== null ? [address] : []
  );
  const members = list.nodes;
  const [first] = members;
  const isStandalone = members.length === 1;
  const isLocal = [first!.peerAddress, ...known].map(parseAddress).some(isLoopback);
  if (isStandalone && isLocal && !isLoopback({ hostname, port })) {
    throw new CommandError(
      `node ${first!.id} is unreachable from other machines: restart it with ` +
        `--listen HOST:7400 --peer HOST:${PEER_PORT}, where HOST is its name or IP address, ` +
        "and with its folder from flowmq secure init. Then run this command again",
      ExitCode.refused,
    );
  }
  rejectIf(additionProblem(list, address, views));
  // The client and HTTP ports must collide neither with the peer port nor with another node on the
  // same host.
  const defaultAddress = formatAddress({ hostname, port: DEFAULT_PORT });
  const isClientPort = port === DEFAULT_PORT || port === DEFAULT_PORT + 1;
  const isTaken = list.nodes.some(({ id, peerAddress }) =>
    peerAddress !== address &&
    views.some((view) => view.id === id && view.address === defaultAddress)
  );
  const listen = isClientPort || isTaken
    ? formatAddress({ hostname, port: port - 2 })
    : defaultAddress;
  const isSecured = [secureDir, token, tokenFile].some((one) => one !== undefined);
  const access = [
    ...["-s", server.join(","), "--secure-dir", secureDir ?? "flowmq-secure"],
    ...(tokenFile === undefined ? [] : ["--token-file", tokenFile]),
  ].map(shellWord).join(" ");
  const serve = [
    "flowmq serve --data DIR",
    `--listen ${listen}`,
    ...(port === PEER_PORT ? [] : [`--peer ${address}`]),
    `--join ${known.slice(0, 3).join(",")}`,
    ...(isSecured ? ["--join-token-file join.token"] : []),
    ...(isSecured || isLoopback({ hostname, port }) ? [] : ["--insecure"]),
  ];
  return [
    ...(isClientPort
      ? [
        `port ${port} is taken as the peer port of the new node: for the default ports, pass the host alone`,
      ]
      : []),
    ...(isSecured
      ? [
        "create a join token where the folder of flowmq secure init is, and copy it to the new machine:",
        `  (umask 077; flowmq secure join-token ${hostname} ${access} > join.token)`,
      ]
      : []),
    "start the new node on that machine, with an empty data directory:",
    `  ${serve.join(" ")}`,
    ...(isStandalone
      ? [
        `node ${first!.id} was standalone: from now on, also start it with --join ${listen}. ` +
        "Otherwise it bootstraps a new cluster if its disk is lost",
      ]
      : []),
  ];
}

function jsonOf({ id, peerAddress }: ListedNode): object {
  return { node: id, peerAddress, member: true };
}

function checkNode(text: string): string {
  try {
    return String(parseInteger(text, { minimum: 1, maximum: NODE_ID_MAX }));
  } catch (error) {
    throw new UsageError(
      `${JSON.stringify(text)} is not a valid node number: ${(error as Error).message}`,
    );
  }
}

function readPeerAddress(text: string): string {
  const hasPort = /\]:\d+$|^[^:]*:\d+$/.test(text);
  const host = text.includes(":") && !text.startsWith("[") && !hasPort ? `[${text}]` : text;
  try {
    const address = parseAddress(hasPort ? text : `${host}:${PEER_PORT}`);
    if (address.port > 0 && !isWildcard(address)) return formatAddress(address);
  } catch {
    // Reported below.
  }
  throw new UsageError(
    `${JSON.stringify(text)} is not a valid address: expected HOST or HOST:PORT`,
  );
}

export const memberCommands = [clusterAdd, clusterRemove, clusterReplace, clusterDrain];
