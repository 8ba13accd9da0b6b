/**
 * `flowmq connection ls` and `close`, and `flowmq producer rm`.
 *
 * @module
 */

import type { ConnectionInfo } from "../../../mod.ts";
import { CONNECTION_PROTOCOLS } from "../../../lib/wire/messages/connection_messages.ts";
import { choiceFlag, integerFlag, switchFlag, textFlag } from "../../flags/flags.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { UsageError } from "../../terminal/failures.ts";
import { alignRight, formatMany, formatMs, formatRows, oneLine } from "../../terminal/format.ts";

const connectionLs = clusterCommand({
  name: "connection ls",
  summary: "List client connections with their user, address and client name",
  synonyms: ["connection list", "connections"],
  description: [
    "Lists the authenticated connections of all nodes and ports, and warns of each node that does " +
    "not respond. Requires the monitor permission. A user who has it on only some queues sees " +
    "only its own connections.",
  ],
  flags: {
    user: textFlag({ valueName: "USER", help: "List only the connections of this user." }),
    node: integerFlag({
      valueName: "NODE",
      help: "List only the connections to this node.",
      minimum: 1,
      maximum: 999_999_999,
    }),
    protocol: choiceFlag(CONNECTION_PROTOCOLS, {
      help: "List only the connections with this protocol.",
    }),
  },
  examples: {
    "flowmq connection ls": "List all connections.",
    "flowmq connection ls --user shop --protocol amqp": "List the AMQP connections of user shop.",
  },

  async run({ flags: { user, node, protocol } }, client, { stdout }) {
    const list = await client.cluster.connections({ user, nodeId: node, protocol });
    const nowMs = Date.now();
    const rows = list.connections.map((one) => ({
      id: one.id,
      node: alignRight(one.nodeId),
      protocol: one.protocol,
      tls: one.isTls ? "yes" : "no",
      user: one.user ?? "-",
      address: one.address,
      vhost: oneLine(one.virtualHost ?? "-", 32),
      age: alignRight(formatMs(Math.max(0, nowMs - one.connectedAtMs))),
      "client name": oneLine(one.clientName || "-", 64),
    }));
    return {
      json: list,
      text: formatRows(rows, stdout.paint),
      textNotes: [
        rows.length + list.missingNodes.length === 0 ? "no matching connections" : undefined,
      ],
      notes: list.missingNodes.map(({ nodeId, reason }) =>
        `the list lacks node ${nodeId}: ${reason}`
      ),
      exitCode: list.missingNodes.length === 0 ? ExitCode.ok : ExitCode.unreachable,
    };
  },
});

const connectionClose = clusterCommand({
  name: "connection close",
  summary: "Close a client connection",
  synonyms: ["connection kill", "connection rm"],
  description: [
    "Most clients reconnect. To keep one out, revoke its token with flowmq token rm. An AMQP " +
    "client gets 320 CONNECTION_FORCED, and its unacked messages are requeued. Requires the " +
    "admin permission.",
  ],
  positionals: [{ name: "ID", help: "The connection id, from flowmq connection ls." }],
  examples: { "flowmq connection close 2-0-k3f9a0c2x-17": "Close a connection to node 2." },

  async run({ positionals: [id] }, client) {
    const connection = await client.cluster.closeConnection(id!);
    return { json: connection, text: `closed ${describe(connection)}` };
  },
});

function describe({ id, protocol, user, address }: ConnectionInfo): string {
  const owner = user === undefined ? "" : ` of user ${user}`;
  return `${protocol} connection ${id}${owner} from ${address}`;
}

const producerRm = clusterCommand({
  name: "producer rm",
  summary: "Remove named producers that are not connected",
  synonyms: ["producer remove", "producer delete"],
  description: [
    "Frees the memory of named producers that have closed, or whose session has timed out. This " +
    "ends their deduplication: a removed name starts again at sequence 0. Requires the admin " +
    "permission.",
  ],
  flags: {
    user: textFlag({
      valueName: "USER",
      help: "Remove the producers of this user, even a removed one.",
    }),
    all: switchFlag({ help: "Remove the producers of all users, and those without a user." }),
  },
  examples: { "flowmq producer rm --user shop": "Remove the producers of user shop." },

  async answer({ flags: { user, all } }, withCluster) {
    if (all === (user !== undefined)) throw new UsageError("pass either --user NAME or --all");
    const removed = await withCluster((client) => client.cluster.removeProducers({ user, all }));
    return { json: { removed }, text: `removed ${formatMany(removed, "named producer")}` };
  },
});

export const connectionCommands = [connectionLs, connectionClose, producerRm];
