/**
 * Tables of structured messages: the name, the number and the fields of each.
 *
 * ```ts ignore
 * const queueRequests = { findQueue: [32, { name: text }, "queueReply", "reads"] } as const;
 * type QueueRequest = MessageOf<typeof queueRequests>; // { kind: "findQueue"; name: string }
 * ```
 *
 * The payload is a CBOR map of the fields, without `kind`, which the frame type encodes.
 *
 * @module
 */

import { borrowCbor, decodeCborMap } from "../format/cbor.ts";
import { encodeFrame } from "../format/frame.ts";
import type { PayloadLimits } from "../format/limits.ts";
import { type Plain, type Reader, readerOf, type Shape, type TypeOf } from "../format/readers.ts";

/**
 * A message's frame type, which is never reused, and its fields. A request also names its reply.
 * `"reads"` marks it as read-only, so it cannot have changed anything if its reply is lost.
 */
export type Declaration = readonly [
  type: number,
  fields: Shape,
  reply?: string,
  note?: "reads",
];

/** Messages by their names. */
export type Declarations = { readonly [kind: string]: Declaration };

/** The union of the declared messages, discriminated by `kind`. */
export type MessageOf<D extends Declarations> = {
  [K in keyof D]: Plain<{ readonly kind: K } & TypeOf<D[K][1]>>;
}[keyof D];

/** Frame types by message name. */
export type TypesOf<D extends Declarations> = { readonly [K in keyof D]: D[K][0] };

/** The codec for the messages of one direction. */
export class MessageTable<const D extends Declarations> {
  readonly types: TypesOf<D>;
  readonly #readers = new Map<number, { readonly kind: string; readonly read: Reader<unknown> }>();

  constructor(declarations: D) {
    const all = Object.entries(declarations);
    this.types = Object.fromEntries(all.map(([kind, [type]]) => [kind, type])) as TypesOf<D>;
    for (const [kind, [type, fields]] of all) {
      this.#readers.set(type, { kind, read: readerOf(fields) });
    }
  }

  /** Encodes the frame of a message. */
  encode(message: MessageOf<D>, shard: number, correlationId: number): Uint8Array {
    const { kind, ...fields } = message as { readonly kind: string };
    return encodeFrame(this.types[kind]!, shard, correlationId, borrowCbor(fields));
  }

  /**
   * Reads the payload of a frame.
   *
   * @returns The message, or `undefined` for a type that is not in the table.
   * @throws {MalformedFrameError} if the payload does not match its type or exceeds its limits.
   */
  decode(type: number, payload: Uint8Array, limits?: PayloadLimits): MessageOf<D> | undefined {
    const reader = this.#readers.get(type);
    if (reader === undefined) return undefined;
    const { kind, read } = reader;
    return { kind, ...read(decodeCborMap(payload, limits), kind) as object } as MessageOf<D>;
  }
}
