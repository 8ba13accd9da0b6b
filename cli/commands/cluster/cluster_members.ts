/**
 * `flowmq cluster add`, `remove`, `replace` and `drain`.
 *
 * @module
 */

import type { Client, ClusterNode } from "../../../mod.ts";
import { NODE_ID_MAX } from "../../../broker/common/replica_id.ts";
import { formatAddress, parseAddress } from "../../../runtime/address.ts";
import { clusterCommand, type ClusterValues } from "../../messages/cluster_command.ts";
import { MemberChanges } from "../../messages/member_changes.ts";
import { parseInteger } from "../../flags/flag_values.ts";
import { switchFlag } from "../../flags/flags.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../../terminal/failures.ts";
import type { Terminal } from "../../terminal/terminal.ts";

/** Where other nodes reach a node that was told nothing else. */
const PEER_PORT = 7402;

const nodeArgument = { name: "NODE", help: "The number of the node." } as const;

const hostArgument = {
  name: "HOST",
  help:
    `The new machine, as the other nodes reach it: a name or an IP address, with a port if that ` +
    `is not ${PEER_PORT}.`,
} as const;

const goesOn =
  "After Ctrl-C what has begun goes on, and the same command follows it again. It does no harm to call it twice.";

export const clusterAdd = clusterCommand({
  name: "cluster add",
  summary: "Take a new node into the cluster while it is in use",
  synonyms: ["node add", "cluster join", "node join", "cluster scale", "cluster expand"],
  description: [
    "Says what to run on the new machine, and waits until the new node is a member: every shard has sent it all that " +
    `there is. ${goesOn}`,
    "Of an even number of nodes above two, the newest has no vote: with four nodes one may fail, as with three.",
  ],
  positionals: [hostArgument],
  examples: {
    "flowmq cluster add d.example": "A fourth node.",
  },

  async answer({ flags, positionals: [host] }, ask, terminal) {
    const address = readPeerAddress(host!);
    const node = await ask((client) => add(client, address, flags, terminal));
    return { json: jsonOf(node), text: `node ${node.nodeId} at ${address} is a member` };
  },
});

export const clusterRemove = clusterCommand({
  name: "cluster remove",
  summary: "Let a node go for good, whether it is up or lost",
  synonyms: [
    "cluster rm",
    "node rm",
    "node remove",
    "node delete",
    "forget_cluster_node",
    "cluster leave",
  ],
  description: [
    "The node hands over what it leads, gives up its votes, and ends by itself. It does not start again from that data " +
    `directory, and no other node gets its number. ${goesOn}`,
    "This is refused where no majority of the other nodes is there. With two nodes left, both are needed.",
  ],
  positionals: [nodeArgument],
  examples: {
    "flowmq cluster remove 3": "Node 3 leaves.",
  },

  async answer({ flags, positionals: [number] }, ask, terminal) {
    const nodeId = readNode(number!);
    const left = await ask(async (client) => {
      const changes = new MemberChanges(client, terminal, flags.timeout);
      await changes.nodes();
      await changes.remove(nodeId);
      return await changes.nodes();
    });
    return {
      json: { node: nodeId, removed: true },
      text: `node ${nodeId} has left the cluster`,
      notes: [
        left.length === 2 ? "both nodes that are left are needed: neither may fail" : undefined,
      ],
    };
  },
});

export const clusterReplace = clusterCommand({
  name: "cluster replace",
  summary: "Put a new node in the place of another one, which may be lost",
  synonyms: ["node replace", "cluster swap"],
  description: [
    "As flowmq cluster add, and then remove: the old node leaves when the new one is a member. If the new machine has " +
    `the address of the old one, the old node leaves first. ${goesOn}`,
    "A node that only got a new disk needs none of this: it gets everything from the others by itself.",
  ],
  positionals: [nodeArgument, hostArgument],
  examples: {
    "flowmq cluster replace 3 d.example":
      "The machine of node 3 is gone, and d.example takes over.",
  },

  async answer({ flags, positionals: [number, host] }, ask, terminal) {
    const nodeId = readNode(number!);
    const address = readPeerAddress(host!);
    const node = await ask(async (client) => {
      const changes = new MemberChanges(client, terminal, flags.timeout);
      const old = (await changes.nodes()).find((one) => one.nodeId === nodeId);
      if (old?.peerAddress === address) await changes.remove(nodeId);
      const added = await add(client, address, flags, terminal);
      await changes.remove(nodeId);
      return added;
    });
    return {
      json: { ...jsonOf(node), replaced: nodeId },
      text: `node ${node.nodeId} at ${address} is a member, and node ${nodeId} has left`,
    };
  },
});

export const clusterDrain = clusterCommand({
  name: "cluster drain",
  summary: "Have a node lead nothing, before its machine is stopped for a while",
  synonyms: ["node drain", "cluster cordon", "node cordon", "cluster maintenance"],
  description: [
    "Other nodes lead its shards from then on, so that nobody waits when it stops. It stays a member with its copies and " +
    "its vote, until --end also after a restart. A node that is stopped hands over by itself, too: this is for machines " +
    "that are slow, or about to fail.",
  ],
  positionals: [nodeArgument],
  flags: { end: switchFlag({ help: "Let the node lead again." }) },
  examples: {
    "flowmq cluster drain 2": "Returns when node 2 leads no shard.",
    "flowmq cluster drain 2 --end": "It may lead again.",
  },

  async answer({ flags, positionals: [number] }, ask, terminal) {
    const { end } = flags;
    const nodeId = readNode(number!);
    await ask(async (client) => {
      const changes = new MemberChanges(client, terminal, flags.timeout);
      await changes.nodes();
      if (end) await client.drainNode(nodeId, { end });
      else await changes.drain(nodeId);
    });
    return {
      json: { node: nodeId, drained: !end },
      text: end ? `node ${nodeId} may lead again` : `node ${nodeId} leads no shard`,
    };
  },
});

/** Says how to start a new node, and waits until it is a member. */
async function add(
  client: Client,
  address: string,
  flags: ClusterValues<Record<never, never>>,
  terminal: Terminal,
): Promise<ClusterNode> {
  const changes = new MemberChanges(client, terminal, flags.timeout);
  const before = await changes.nodes();
  const find = (nodes: readonly ClusterNode[]) =>
    nodes.find((node) => node.peerAddress === address && node.state !== "leaving");
  if (find(before) === undefined) {
    for (const line of await instructions(client, address, before, flags)) {
      terminal.stderr.line(line);
    }
  }
  return await changes.joined(find, `waiting for the node at ${address}`);
}

/** What to run on the new machine, and what changes on the others. */
async function instructions(
  client: Client,
  address: string,
  members: readonly ClusterNode[],
  { secureDir, token, tokenFile }: ClusterValues<Record<never, never>>,
): Promise<string[]> {
  const { hostname, port } = parseAddress(address);
  const { nodes } = await client.metadata();
  const known = nodes.flatMap((node) =>
    node.connected && node.address !== null ? [node.address] : []
  );
  const [first] = members;
  const isAlone = members.length === 1;
  if (isAlone && !isLocal(address) && [first!.peerAddress, ...known].some(isLocal)) {
    throw new CommandError(
      `no other machine reaches node ${
        first!.nodeId
      }: start it again with --listen HOST:7400 --peer HOST:${PEER_PORT}, ` +
        "where HOST is its name or IP address, and then call this again",
      ExitCode.refused,
    );
  }
  const isSecured = [secureDir, token, tokenFile].some((one) => one !== undefined);
  const serve = [
    "flowmq serve --data DIR",
    `--listen ${formatAddress({ hostname, port: 7400 })}`,
    ...(port === PEER_PORT ? [] : [`--peer ${address}`]),
    `--join ${known.slice(0, 3).join(",")}`,
    ...(isSecured ? ["--join-token-file join.token"] : []),
  ];
  return [
    ...(isSecured
      ? [
        "make a join token where the folder of flowmq secure init is, and copy it to the new machine:",
        `  (umask 077; flowmq secure join-token ${hostname} > join.token)`,
      ]
      : []),
    "start the new node there, with a data directory that is empty:",
    `  ${serve.join(" ")}`,
    ...(isAlone
      ? [
        `node ${
          first!.nodeId
        } was alone: from now on start it with --join ${hostname}:7400, too. Otherwise it begins a ` +
        "cluster of its own when its disk is lost",
      ]
      : []),
  ];
}

/** Whether an address is there for its own machine only. */
function isLocal(address: string): boolean {
  return /^(localhost|127\.[\d.]+|\[::1\]):/.test(address);
}

function jsonOf({ nodeId, peerAddress }: ClusterNode): object {
  return { node: nodeId, peerAddress, member: true };
}

function readNode(text: string): number {
  try {
    return parseInteger(text, { minimum: 1, maximum: NODE_ID_MAX });
  } catch (error) {
    throw new UsageError(`${JSON.stringify(text)} is no node: ${(error as Error).message}`);
  }
}

function readPeerAddress(text: string): string {
  const hasPort = /\]:\d+$|^[^:]*:\d+$/.test(text);
  const host = text.includes(":") && !text.startsWith("[") && !hasPort ? `[${text}]` : text;
  try {
    return formatAddress(parseAddress(hasPort ? text : `${host}:${PEER_PORT}`));
  } catch {
    throw new UsageError(`${JSON.stringify(text)} is no machine: it takes HOST or HOST:PORT`);
  }
}
