/**
 * Frames that relay a client connection from one broker to another, one client frame at a time:
 *
 * ```text
 *  0 u64 connectionId | 8 u8 direction (0 to the leader, 1 back) | 9 u8 1 if the client is a node
 * 10 u8 1 (the client reads frames of any valid size) | 11 u8 × 5 reserved, 0
 * 16 relayFrame: a complete client frame; relayLogin: the SHA-256 of the client's token, in hex;
 *    relayRoom: u8 1 if the client can accept more deliveries, else 0
 * 17 relayRoom, optional: u32 bytes of credit. To the leader, a grant; back, a request for one
 * ```
 *
 * A leader requests credit only after a first grant.
 *
 * @module
 */

import { concatBytes, readU32, readU64, writeU32, writeU64 } from "../format/bytes.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { frameHeaderBytes, writeFrameHeader } from "../format/frame.ts";
import { newBytes } from "../format/new_bytes.ts";
import { PeerFrameType } from "./peer_messages.ts";

/** The connection and direction of a relay frame. */
export interface RelayAddress {
  /** Identifies the client's connection. Assigned by the node that the client is connected to. */
  readonly connectionId: number;
  /**
   * `true` for a frame from the node that the client is connected to, `false` for one back to it.
   */
  readonly toLeader: boolean;
  /** Whether the client is the relaying node's own internal client. */
  readonly isNode?: boolean;
}

const headBytes = 16;

/**
 * Encodes the header of a relay frame. The client's frame is sent right after it.
 *
 * @param clientFrameBytes How long the client's frame is, header included.
 */
export function encodeRelayHead(relay: RelayAddress, clientFrameBytes: number): Uint8Array {
  return encodeRelay(PeerFrameType.relayFrame, relay, clientFrameBytes);
}

/** Encodes the token hash of a relayed client. */
export function encodeRelayLogin(connectionId: number, tokenHash: string): Uint8Array {
  const hash = new TextEncoder().encode(tokenHash);
  const address = { connectionId, toLeader: true };
  return concatBytes([encodeRelay(PeerFrameType.relayLogin, address, hash.length), hash]);
}

/** Encodes whether a relayed client can accept more deliveries. */
export function encodeRelayCapacity(connectionId: number, hasCapacity: boolean): Uint8Array {
  const address = { connectionId, toLeader: true };
  const flag = Uint8Array.of(hasCapacity ? 1 : 0);
  return concatBytes([encodeRelay(PeerFrameType.relayRoom, address, flag.length), flag]);
}

/**
 * Encodes a grant of credit for deliveries, or in the direction of the client a request for one.
 */
export function encodeRelayCredit(address: RelayAddress, bytes: number): Uint8Array {
  const credit = Uint8Array.of(1, 0, 0, 0, 0);
  writeU32(credit, 1, bytes);
  return concatBytes([encodeRelay(PeerFrameType.relayRoom, address, credit.length), credit]);
}

/** Encodes the frame that ends the relay of a client's connection. */
export function encodeRelayClose(relay: RelayAddress): Uint8Array {
  return encodeRelay(PeerFrameType.relayClose, relay, 0);
}

function encodeRelay(type: number, relay: RelayAddress, following: number): Uint8Array {
  const frame = newBytes(frameHeaderBytes + headBytes);
  writeFrameHeader(frame, 0, type, 0, 0, headBytes + following);
  writeU64(frame, frameHeaderBytes, relay.connectionId);
  frame[frameHeaderBytes + 8] = relay.toLeader ? 0 : 1;
  if (relay.isNode) frame[frameHeaderBytes + 9] = 1;
  // A peer at the base level may still limit the frames of a client without this flag.
  frame[frameHeaderBytes + 10] = 1;
  return frame;
}

/**
 * Decodes the connection and direction of a relay frame.
 *
 * @throws {MalformedFrameError} if the payload is malformed.
 */
export function decodeRelayAddress(payload: Uint8Array): RelayAddress {
  if (payload.length < headBytes || payload[8]! > 1) {
    throw new MalformedFrameError(`Cannot read a relay frame of ${payload.length} bytes`);
  }
  return {
    connectionId: readU64(payload, 0),
    toLeader: payload[8] === 0,
    isNode: payload[9] === 1,
  };
}

/**
 * The client's frame in a relayFrame, header included: a view for `decodeFrame` or to be sent on.
 *
 * @param payload A relayFrame payload, already validated by {@linkcode decodeRelayAddress}.
 */
export function relayedFrame(payload: Uint8Array): Uint8Array {
  return payload.subarray(headBytes);
}

/**
 * Whether a relayed client can take more deliveries.
 *
 * @param payload A relayRoom payload, already validated by {@linkcode decodeRelayAddress}.
 */
export function relayedHasCapacity(payload: Uint8Array): boolean {
  return payload[headBytes] === 1;
}

/** The bytes of credit that a relayRoom payload grants or requests, if any. */
export function relayedCredit(payload: Uint8Array): number | undefined {
  return payload.length < headBytes + 5 ? undefined : readU32(payload, headBytes + 1);
}

/**
 * The hash of the token that authenticated a relayed client.
 *
 * @param payload A relayLogin payload, already validated by {@linkcode decodeRelayAddress}.
 */
export function relayedLogin(payload: Uint8Array): string {
  return new TextDecoder().decode(payload.subarray(headBytes));
}
