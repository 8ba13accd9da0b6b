/**
 * Operations on client connections.
 *
 * @module
 */

import { CONNECTION_PROTOCOLS } from "../../wire/messages/connection_messages.ts";
import * as shapes from "../common/connection_shapes.ts";
import { withTimestamps } from "../common/json_schema.ts";
import { json, jsonResponseSpec, operation } from "./operation.ts";
import { choice, integerParameter, text } from "./parameters.ts";

const tag = "Cluster";

/** The most connections in a response. */
const PAGE_MAX = 1_000;

export const connectionOperations = [
  operation({
    id: "listConnections",
    method: "GET",
    path: "/v1/connections",
    tag,
    summary: "List the client connections of all nodes and ports",
    description: "A user who may monitor only some queues gets only its own connections.",
    query: {
      user: text("Only the connections of this user."),
      node: integerParameter("Only the connections to this node.", { minimum: 1 }),
      protocol: choice("Only the connections with this protocol.", CONNECTION_PROTOCOLS),
      text: text("Text that the user, address, client name, virtual host or protocol contains."),
      max: integerParameter(`The most connections to return. Default: ${PAGE_MAX}.`, {
        minimum: 1,
        maximum: PAGE_MAX,
      }),
      after: text("The next of the previous response."),
    },
    answers: { 200: jsonResponseSpec("The connections, sorted by node", shapes.connectionList) },
    async handle({ client, query, wait }) {
      const { user, node: nodeId, protocol, text: search, max: limit = PAGE_MAX, after } = query;
      const options = { user, nodeId, protocol, search, limit, after, ...wait };
      return json(withTimestamps(await client.cluster.connections(options)));
    },
  }),
  operation({
    id: "closeConnection",
    method: "DELETE",
    path: "/v1/connections/{connection}",
    tag,
    summary: "Close a client connection",
    description: "Most clients reconnect. To keep one out, revoke its token.",
    answers: { 200: jsonResponseSpec("The connection that was closed", shapes.connection) },
    async handle({ client, path, wait }) {
      return json(withTimestamps(await client.cluster.closeConnection(path.connection, wait)));
    },
  }),
];
