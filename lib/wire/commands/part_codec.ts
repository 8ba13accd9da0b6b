/**
 * Encodes a snapshot part: one of the bounded pieces into which a shard's state is split
 * (`format/machine_snapshot.ts`). Parts go into snapshots, and into the log when a partition
 * moves.
 *
 * ```text
 * 0 u32 length of the skeleton
 * 4 u32 length of the arrays
 * 8 the skeleton: the part as CBOR, with a placeholder map for each typed array:
 *   {"f64": n} for n floats, {"u32": n} for n words, {"u8": n} for n bytes
 *   the arrays, concatenated in the order of their placeholders, little-endian
 * ```
 *
 * @module
 */

import type { SnapshotPart } from "../../../format/machine_snapshot.ts";
import {
  nonDefaultSettings,
  type QueueSettings,
  withoutNewerDefaults,
} from "../../../format/settings.ts";
import { readU32, writeU32 } from "../format/bytes.ts";
import { borrowCbor, decodeCbor } from "../format/cbor.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { newBytes } from "../format/new_bytes.ts";

/** The size of the two length fields that precede the skeleton. */
export const partHeadBytes = 8;

/** The total length of a part, read from its header. */
export function partBytesAt(bytes: Uint8Array, at: number): number {
  return partHeadBytes + readU32(bytes, at) + readU32(bytes, at + 4);
}

/**
 * Encodes a part.
 *
 * @param omitsDefaults Whether to omit all settings with default values, instead of only those
 *   added in later versions.
 */
export function encodePart(part: SnapshotPart, omitsDefaults: boolean): Uint8Array {
  const arrays: Uint8Array[] = [];
  const skeleton = borrowCbor(withoutArrays(part, arrays, omitsDefaults));
  let arrayBytes = 0;
  for (const array of arrays) arrayBytes += array.length;
  const bytes = newBytes(partHeadBytes + skeleton.length + arrayBytes);
  writeU32(bytes, 0, skeleton.length);
  writeU32(bytes, 4, arrayBytes);
  bytes.set(skeleton, partHeadBytes);
  let at = partHeadBytes + skeleton.length;
  for (const array of arrays) {
    bytes.set(array, at);
    at += array.length;
  }
  return bytes;
}

/**
 * Decodes a snapshot part. `bytes` must hold exactly one.
 *
 * @throws {MalformedFrameError} when the bytes are not a part.
 */
export function decodePart(bytes: Uint8Array): SnapshotPart {
  const arrays = partHeadBytes + readU32(bytes, 0);
  const reader = new ArrayReader(bytes.subarray(arrays));
  const part = withArrays(decodeCbor(bytes.subarray(partHeadBytes, arrays)), reader);
  reader.finish();
  return part as SnapshotPart;
}

type TypedArray = Float64Array | Uint32Array | Uint8Array;

function isTypedArray(value: object): value is TypedArray {
  return value instanceof Float64Array || value instanceof Uint32Array ||
    value instanceof Uint8Array;
}

/** The placeholder for an array in the skeleton. */
function placeholderOf(array: TypedArray): Record<string, number> {
  if (array instanceof Float64Array) return { f64: array.length };
  return array instanceof Uint32Array ? { u32: array.length } : { u8: array.length };
}

/**
 * Builds the skeleton: a deep copy with a placeholder for each typed array. Appends the bytes of
 * those arrays to `arrays`.
 */
function withoutArrays(value: unknown, arrays: Uint8Array[], omitsDefaults: boolean): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (isTypedArray(value)) {
    arrays.push(new Uint8Array(value.buffer, value.byteOffset, value.byteLength));
    return placeholderOf(value);
  }
  if (Array.isArray(value)) return value.map((item) => withoutArrays(item, arrays, omitsDefaults));
  const copy: Record<string, unknown> = {};
  for (const name in value) {
    const item = (value as Record<string, unknown>)[name];
    // Many queues have nearly the same settings, so defaults are omitted. A header or tag may have
    // this name too, but its value is not an object.
    if (name === "settings" && typeof item === "object" && item !== null) {
      const settings = item as QueueSettings;
      copy[name] = omitsDefaults ? nonDefaultSettings(settings) : withoutNewerDefaults(settings);
    } else copy[name] = withoutArrays(item, arrays, omitsDefaults);
  }
  return copy;
}

/** Replaces each placeholder in a decoded skeleton with its typed array. */
function withArrays(value: unknown, reader: ArrayReader): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) value[i] = withArrays(value[i], reader);
    return value;
  }
  const record = value as Record<string, unknown>;
  if (typeof record.f64 === "number") return reader.take(record.f64, Float64Array);
  if (typeof record.u32 === "number") return reader.take(record.u32, Uint32Array);
  if (typeof record.u8 === "number") return reader.take(record.u8, Uint8Array);
  for (const name of Object.keys(record)) record[name] = withArrays(record[name], reader);
  // A carried part has no default settings, and is encoded with `undefined` for each of them.
  if (typeof record.settings === "object" && record.settings !== null) {
    const settings = record.settings as Record<string, unknown>;
    for (const name in settings) if (settings[name] === undefined) delete settings[name];
  }
  return record;
}

/** Reads the arrays that follow a skeleton. */
class ArrayReader {
  readonly #bytes: Uint8Array;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  take<T>(
    count: number,
    type: { readonly BYTES_PER_ELEMENT: number; new (buffer: ArrayBuffer): T },
  ): T {
    const start = this.#at;
    const end = start + count * type.BYTES_PER_ELEMENT;
    if (!Number.isSafeInteger(count) || count < 0 || end > this.#bytes.length) {
      throw new MalformedFrameError(
        `Cannot restore a snapshot part: an array of ${count} items is truncated`,
      );
    }
    this.#at = end;
    // Copy, because a typed array must be aligned to its element size.
    return new type(this.#bytes.slice(start, end).buffer as ArrayBuffer);
  }

  finish(): void {
    if (this.#at === this.#bytes.length) return;
    throw new MalformedFrameError(
      `Cannot restore a snapshot part with ${this.#bytes.length - this.#at} trailing bytes`,
    );
  }
}
