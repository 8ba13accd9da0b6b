/**
 * Listing and closing the client connections of a node.
 *
 * @module
 */

import { boolean, type Reader, record, text, uint } from "../format/readers.ts";

/** `native` is the client protocol over TCP, and `websocket` the same on the HTTP port. */
export const CONNECTION_PROTOCOLS = ["native", "websocket", "http", "sqs", "amqp"] as const;

/** The most connections in one reply, which keeps its encoding within a time slice. */
export const connectionPageMax = 500;

/** An authenticated client connection. */
export interface ConnectionInfo {
  /** Identifies the connection in the cluster. Ids are never reused. */
  readonly id: string;
  /** The node that the client is connected to. */
  readonly nodeId: number;
  /** `native`, `websocket`, `http`, `sqs` or `amqp`. Later versions may add values. */
  readonly protocol: string;
  /** Whether the node's end of the connection uses TLS. */
  readonly isTls: boolean;
  /** The user. Absent in a cluster without users. */
  readonly user?: string;
  /** The remote address, as `host:port`. It may be that of a proxy. */
  readonly address: string;
  /**
   * The `name` of a FlowMQ client, the `connection_name` or else `product` of an AMQP client, or
   * the `User-Agent`. The client chooses it, so it proves nothing. At most 255 characters.
   */
  readonly clientName: string;
  /** The virtual host of an AMQP connection. */
  readonly virtualHost?: string;
  /** When the node accepted the connection, in milliseconds since 1970. */
  readonly connectedAtMs: number;
}

export const connectionInfo: Reader<ConnectionInfo> = record({
  id: text,
  nodeId: uint,
  protocol: text,
  isTls: boolean,
  "user?": text,
  address: text,
  clientName: text,
  "virtualHost?": text,
  connectedAtMs: uint,
});

/** The parts of a connection id. */
export interface ConnectionPlace {
  readonly nodeId: number;
  readonly thread: number;
  /** Random for each start of the thread, because its numbers start at 1 again. */
  readonly run: string;
  readonly number: number;
}

export function formatConnectionId({ nodeId, thread, run, number }: ConnectionPlace): string {
  return `${nodeId}-${thread}-${run}-${number}`;
}

/** `undefined` if the string is not a connection id. */
export function parseConnectionId(id: string): ConnectionPlace | undefined {
  const [, node, thread, run, number] = /^(\d{1,9})-(\d{1,4})-([0-9a-z]{1,10})-(\d{1,15})$/
    .exec(id) ?? [];
  if (run === undefined) return undefined;
  return { nodeId: Number(node), thread: Number(thread), run, number: Number(number) };
}

export const connectionRequests = {
  /** Lists a page of the connections of a node. Any node forwards it. */
  listConnections: [
    18,
    {
      nodeId: uint,
      limit: uint,
      /** The id of a connection of that node, or the `next` of the previous reply. */
      "after?": text,
      "user?": text,
      "protocol?": text,
      "search?": text,
    },
    "connectionList",
    "reads",
  ],
  /** Any node forwards it to the node in the id. */
  closeConnection: [19, { id: text }, "connectionClosed"],
} as const;

export const connectionReplies = {
  /** `next` is absent on the last page. Earlier pages may be short or empty. */
  connectionList: [134, { connections: [connectionInfo], "next?": text }],
  connectionClosed: [135, { connection: connectionInfo }],
} as const;
