/**
 * The parsers of the client port, the peer port, the WebSocket and the AMQP port.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { decodeCborMap, encodeCbor } from "../../../../lib/wire/format/cbor.ts";
import { errorName } from "../../../../lib/wire/format/error_codes.ts";
import { decodeFrame, encodeFrame } from "../../../../lib/wire/format/frame.ts";
import {
  attachLimits,
  frameBytesMax,
  helloBytesMax,
  requestLimits,
} from "../../../../lib/wire/format/limits.ts";
import {
  clientProtocolVersion,
  PeerFrameType,
  ReplyType,
  RequestType,
} from "../../../../lib/wire/mod.ts";
import {
  type FieldValue,
  TABLE_DEPTH_MAX,
} from "../../../../server/ports/amqp/codec/field_table.ts";
import type { Method } from "../../../../server/ports/amqp/codec/mod.ts";
import { amqpLimits } from "../../../../server/ports/amqp/connection/limits.ts";
import { RawAmqp } from "../../../cluster/raw_amqp.ts";
import { WEB_SOCKET_HEAD } from "../../../cluster/raw_http.ts";
import { exchange, HOST, nodeRow, type Ports } from "../node_row.ts";
import type { ParserRow } from "../row.ts";

/** Room for the fields beside the padding. */
const OTHER_BYTES = 100;

const REQUEST_ID = 2;

const HELLO = { protocol: clientProtocolVersion, clientName: "bench", largeFrames: true };

/** An empty map is the item with the most memory for its one byte. */
function paddedFrame(type: number, fields: object, items: number): Uint8Array {
  const padding = new Array(Math.max(0, items - OTHER_BYTES)).fill({});
  return encodeFrame(type, 0, REQUEST_ID, encodeCbor({ ...fields, padding }));
}

/** The outcome of the request with this correlation id, or of any earlier error. */
function replyTo(correlationId: number): (received: Uint8Array) => string | undefined {
  return (received) => {
    let rest = Buffer.from(received);
    while (rest.length >= 4 && rest.length >= 4 + rest.readUInt32LE()) {
      const frame = decodeFrame(rest.subarray(0, 4 + rest.readUInt32LE()));
      if (frame.type === ReplyType.error) {
        return errorName(decodeCborMap(frame.payload)["code"] as number);
      }
      if (frame.correlationId === correlationId) return "accepted";
      rest = rest.subarray(frame.bytes.length);
    }
    return undefined;
  };
}

const hello = encodeFrame(RequestType.hello, 0, REQUEST_ID - 1, encodeCbor(HELLO));

function request({ client }: Ports, frame: Uint8Array): Promise<string> {
  return exchange(client, [hello, frame], replyTo(REQUEST_ID));
}

/** A publish of zeros, which the node reads whole before it finds it malformed. */
function largeFrame(bytes: number): Uint8Array {
  return encodeFrame(RequestType.publish, 0, REQUEST_ID, new Uint8Array(bytes - OTHER_BYTES));
}

function overWebSocket({ http }: Ports, frame: Uint8Array): Promise<string> {
  // One binary message, with a mask of zeros.
  const head = Buffer.alloc(14);
  head.set([0x82, 0xff]);
  head.writeBigUInt64BE(BigInt(hello.length + frame.length), 2);
  // The connection closes after an error, and `exchange()` reports that.
  return exchange(http, [WEB_SOCKET_HEAD, head, hello, frame], () => undefined);
}

async function amqpOutcome(client: RawAmqp): Promise<string> {
  const method = await client.next();
  if (method === undefined) return "closed";
  return "replyCode" in method ? `${method.replyCode}` : "accepted";
}

/** An empty table takes five bytes. */
function emptyTables(bytes: number): FieldValue {
  return new Array(Math.max(0, Math.floor((bytes - OTHER_BYTES) / 5))).fill(new Map());
}

async function logIn({ amqp }: Ports, padding: FieldValue): Promise<string> {
  const clientProperties = new Map([["padding", padding]]);
  using client = await RawAmqp.logIn({ hostname: HOST, port: amqp }, { clientProperties });
  return await amqpOutcome(client);
}

async function declareQueue({ amqp }: Ports, padding: FieldValue): Promise<string> {
  using client = await RawAmqp.logIn({ hostname: HOST, port: amqp });
  await client.expect("connection.tune");
  await client.send(
    0,
    { kind: "connection.tune-ok", channelMax: 1, frameMax: amqpLimits.frameMax, heartbeat: 0 },
    { kind: "connection.open", virtualHost: "/" },
  );
  await client.expect("connection.open-ok");
  await client.send(1, { kind: "channel.open" });
  await client.expect("channel.open-ok");
  const flags = {
    passive: true,
    durable: true,
    exclusive: false,
    autoDelete: false,
    noWait: false,
  };
  const declare: Method = {
    kind: "queue.declare",
    queue: "q",
    ...flags,
    arguments: new Map([["padding", padding]]),
  };
  // The node may close the connection before it has read everything.
  await client.send(1, declare).catch(() => {});
  return await amqpOutcome(client);
}

function nestedArrays(depth: number): FieldValue {
  return depth === 0 ? null : [nestedArrays(depth - 1)];
}

export const rows: readonly ParserRow[] = [
  nodeRow(
    "Client port: first frame",
    helloBytesMax,
    "bytes",
    ({ client }, size) =>
      exchange(client, [paddedFrame(RequestType.hello, HELLO, size)], replyTo(REQUEST_ID)),
  ),
  nodeRow(
    "Client port: frame",
    frameBytesMax,
    "bytes",
    (ports, size) => request(ports, largeFrame(size)),
  ),
  nodeRow(
    "Client port: CBOR request",
    requestLimits.itemsMax,
    "items",
    (ports, size) => request(ports, paddedFrame(RequestType.ping, {}, size)),
  ),
  nodeRow(
    "Client port: `attachConsumer`",
    attachLimits.itemsMax,
    "items",
    (ports, size) => request(ports, paddedFrame(RequestType.attachConsumer, {}, size)),
  ),
  nodeRow(
    "Peer port: first frame",
    helloBytesMax,
    "bytes",
    ({ peer }, size) =>
      exchange(peer, [paddedFrame(PeerFrameType.hello, {}, size)], () => undefined),
  ),
  nodeRow(
    "WebSocket: frame",
    frameBytesMax,
    "bytes",
    (ports, size) => overWebSocket(ports, largeFrame(size)),
  ),
  nodeRow(
    "AMQP: frame of the handshake",
    amqpLimits.handshakeFrameMax,
    "bytes",
    (ports, size) => logIn(ports, emptyTables(size)),
  ),
  nodeRow(
    "AMQP: frame with a field table",
    amqpLimits.frameMax,
    "bytes",
    (ports, size) => declareQueue(ports, emptyTables(size)),
  ),
  nodeRow(
    "AMQP: nesting of a field table",
    TABLE_DEPTH_MAX,
    "levels",
    (ports, size) => declareQueue(ports, nestedArrays(size - 1)),
  ),
];
