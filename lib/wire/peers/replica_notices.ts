/**
 * The notices with which the replicas of a shard check each other. Each is a CBOR map. A receiver
 * ignores kinds that it does not know.
 *
 * @module
 */

import { decodeCborMap, encodeCbor } from "../format/cbor.ts";
import { encodeFrame } from "../format/frame.ts";
import { readerOf, text, type TypeOf, uint } from "../format/readers.ts";
import { PeerFrameType } from "./peer_messages.ts";

const notices = {
  /** The highest commit that the sender knows of, and the leader that sent the entry, or 0. */
  committed: { index: uint, term: uint, source: uint },
  /** The sender's replica stops, because the leader lacks this entry. */
  diverged: { replica: uint, index: uint },
  /** The leader requests the state hash at a mark that it is about to append. */
  compare: { mark: uint },
  /** The response. Hashes are comparable only between nodes of one version. */
  hash: { mark: uint, replica: uint, hash: text, version: text },
} as const;

type Kind = keyof typeof notices;

export type ReplicaNotice<K extends Kind = Kind> = {
  [One in K]: { readonly kind: One } & TypeOf<typeof notices[One]>;
}[K];

const readers = new Map<unknown, (value: unknown, name: string) => object>(
  Object.entries(notices).map(([kind, fields]) => [kind, readerOf(fields)]),
);

export function encodeReplicaNotice(shard: number, notice: ReplicaNotice): Uint8Array {
  return encodeFrame(PeerFrameType.notice, shard, 0, encodeCbor(notice));
}

/**
 * Returns `undefined` for an unknown kind.
 *
 * @throws {MalformedFrameError} if the payload is malformed.
 */
export function decodeReplicaNotice(payload: Uint8Array): ReplicaNotice | undefined {
  const map = decodeCborMap(payload);
  const fields = readers.get(map.kind)?.(map, "notice");
  return fields && { ...fields, kind: map.kind } as ReplicaNotice;
}
