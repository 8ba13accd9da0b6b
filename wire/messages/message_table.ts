/**
 * Tables of structured messages: the name, the number and the fields of each.
 *
 * ```ts ignore
 * const queueRequests = { findQueue: [32, { name: text }, "queueReply", "reads"] } as const;
 * type QueueRequest = MessageOf<typeof queueRequests>; // { kind: "findQueue"; name: string }
 * ```
 *
 * The payload of such a message is a CBOR map of its fields, without `kind`, which goes by its number.
 *
 * @module
 */

import type { Feature } from "../../queue/mod.ts";
import { decodeCborMap, encodeCbor } from "../format/cbor.ts";
import { encodeFrame } from "../format/frame.ts";
import type { PayloadLimits } from "../format/limits.ts";
import { type Plain, type Reader, readerOf, type Shape, type TypeOf } from "../format/readers.ts";

/**
 * The number of the frames of a message, which is never used again for another one, and its fields. A request also names
 * its reply, and says if it only reads: then surely nothing has happened when no reply comes. Its last note
 * names the feature that it needs, if any.
 */
export type Declaration = readonly [
  type: number,
  fields: Shape,
  reply?: string,
  ...notes: ("reads" | { readonly needs: Feature })[],
];

/** Messages by their names. */
export type Declarations = { readonly [kind: string]: Declaration };

/** Every message that was declared: a union, told apart by `kind`. */
export type MessageOf<D extends Declarations> = {
  [K in keyof D]: Plain<{ readonly kind: K } & TypeOf<D[K][1]>>;
}[keyof D];

/** The numbers of messages by their names. */
export type TypesOf<D extends Declarations> = { readonly [K in keyof D]: D[K][0] };

/** The messages that go one way. */
export class MessageTable<const D extends Declarations> {
  readonly types: TypesOf<D>;
  readonly #readers = new Map<number, { readonly kind: string; readonly read: Reader<unknown> }>();

  /** Joins what was declared. */
  constructor(declarations: D) {
    const all = Object.entries(declarations);
    this.types = Object.fromEntries(all.map(([kind, [type]]) => [kind, type])) as TypesOf<D>;
    for (const [kind, [type, fields]] of all) {
      this.#readers.set(type, { kind, read: readerOf(fields) });
    }
  }

  /** Makes the frame of a message. */
  encode(message: MessageOf<D>, shard: number, correlationId: number): Uint8Array {
    const { kind, ...fields } = message as { readonly kind: string };
    return encodeFrame(this.types[kind]!, shard, correlationId, encodeCbor(fields));
  }

  /**
   * Reads the payload of a frame.
   *
   * @returns The message, or `undefined` for a type that is not in the table.
   * @throws {MalformedFrameError} when the payload is not what its type asks for, or is over its limits.
   */
  decode(type: number, payload: Uint8Array, limits?: PayloadLimits): MessageOf<D> | undefined {
    const reader = this.#readers.get(type);
    if (reader === undefined) return undefined;
    const { kind, read } = reader;
    return { kind, ...read(decodeCborMap(payload, limits), kind) as object } as MessageOf<D>;
  }
}
