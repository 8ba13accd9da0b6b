/**
 * The JSON representation of client connections.
 *
 * @module
 */

import { connectionInfo } from "../../../../lib/wire/messages/connection_messages.ts";
import { annotate, fieldsOf, named, text, timestamped, type TypeOf, uint } from "./json_schema.ts";

export type Connection = TypeOf<typeof connection>;
export const connection = named(
  "Connection",
  timestamped(fieldsOf(connectionInfo, {
    id: "Ids are never reused.",
    protocol: "native, websocket, http, sqs or amqp. Later versions may add values.",
    user: "Absent in a cluster without users.",
    address: "The remote address, which may be that of a proxy.",
    clientName: "Chosen by the client: its name, AMQP connection_name or product, or User-Agent.",
    virtualHost: "The virtual host of an AMQP connection.",
  })),
);

export const connectionList = {
  connections: [connection],
  missingNodes: annotate(
    [{ nodeId: uint, reason: text }],
    "The nodes whose connections are not in the list, because they are down or too slow.",
  ),
  "next?": annotate(text, "Set if there are more connections. Pass it as after to continue."),
} as const;
