/**
 * Wraps peer frames that pass between two threads of a node, adding the peer's node ID.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import {
  decodeFrame,
  type Frame,
  frameHeaderBytes,
  newBytes,
  writeFrameHeader,
} from "../../../lib/wire/mod.ts";

/** The frame type of the wrapper. No frame between nodes uses it. */
export const PEER_FRAME = 255;

/** Wraps a frame, which may come in several parts. */
export function wrapPeerFrame(node: NodeId, parts: readonly Uint8Array[]): Uint8Array[] {
  let length = 0;
  for (const part of parts) length += part.length;
  const head = newBytes(frameHeaderBytes);
  writeFrameHeader(head, 0, PEER_FRAME, 0, node, length);
  return [head, ...parts];
}

/** Returns the peer's node ID and the wrapped frame. */
export function unwrapPeerFrame({ type, correlationId, payload }: Frame): [NodeId, Frame] {
  if (type !== PEER_FRAME) throw new Error(`Unexpected frame type ${type} from another thread`);
  return [correlationId, decodeFrame(payload)];
}
