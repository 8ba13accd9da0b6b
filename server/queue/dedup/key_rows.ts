/**
 * Deduplication keys or custom job ids, and their messages, packed into one buffer outside V8's
 * heap. Rows fill it from the front, and their UTF-8 keys from the back. Captures share the buffer,
 * because only a row's link, neighbors and superseded flag change.
 *
 * @module
 */

import { fingerprintOfBytes } from "./fingerprint.ts";
import type { IndexedRows } from "./window_index.ts";
import { ROWS_MAX } from "./window_rows.ts";

const AT = { link: 0, hash: 4, keyStart: 8, flags: 12, offset: 16, term: 24, burst: 32 } as const;
const FLAG = { endsAtDelivery: 1, escaped: 2, superseded: 4 } as const;
/**
 * A row of a custom job id has no term or burst, but the offsets of the adjacent jobs with its id.
 */
const NEIGHBOR_AT = { older: AT.term, newer: AT.burst } as const;
export const ROW_BYTES = 40;

/** The measured memory of the objects around the buffer. */
const OVERHEAD_BYTES = 400;

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
let scratch = new Uint8Array(256);

/** A message with a deduplication key. */
export interface DedupKeyOwner {
  readonly offset: number;
  /** The Raft term of the log entry that contains the message. */
  readonly term: number;
  /** Whether its key applies only until its first delivery. */
  readonly endsAtDelivery?: true;
  /** If it is debounced: when the first message of its burst was published. */
  readonly burstAtMs?: number;
}

/** A key as a row stores it. */
export interface PackedKey {
  readonly bytes: Uint8Array;
  readonly hash: number;
  /** Whether the bytes are JSON, because UTF-8 cannot represent the key's lone surrogates. */
  readonly isEscaped: boolean;
}

/** A new key is looked up and then added, and is hashed only once for both. */
let last: { readonly text: string; readonly key: PackedKey } | undefined;

/** The result is valid until the next call. */
export function packKey(text: string): PackedKey {
  if (last?.text !== text) last = { text, key: pack(text) };
  return last.key;
}

function pack(text: string): PackedKey {
  const isEscaped = !text.isWellFormed();
  if (isEscaped) text = JSON.stringify(text);
  if (scratch.length < 3 * text.length) scratch = new Uint8Array(3 * text.length);
  const bytes = scratch.subarray(0, encoder.encodeInto(text, scratch).written);
  // With a simple hash, a publisher could cheaply put all of its keys into one bucket.
  return { bytes, hash: fingerprintOfBytes(bytes)[0], isEscaped };
}

export class KeyRows implements IndexedRows<string> {
  readonly id: number;
  count = 0;
  readonly #bytes: Uint8Array;
  readonly #view: DataView;

  /** Has space for `first`, and up to `spareBytes` more. */
  constructor(id: number, first: PackedKey, spareBytes: number) {
    this.id = id;
    this.#bytes = new Uint8Array(
      first.bytes.length + Math.min(ROW_BYTES + spareBytes, ROWS_MAX * ROW_BYTES),
    );
    this.#view = new DataView(this.#bytes.buffer);
  }

  get memoryBytes(): number {
    return OVERHEAD_BYTES + this.#bytes.length;
  }

  fits(key: PackedKey): boolean {
    return (this.count + 1) * ROW_BYTES + key.bytes.length <= this.#keyEnd(this.count);
  }

  /** Returns the number of the new row, which must fit. */
  append({ bytes, hash, isEscaped }: PackedKey, owner: DedupKeyOwner): number {
    const view = this.#view;
    const at = this.count * ROW_BYTES;
    const keyStart = this.#keyEnd(this.count) - bytes.length;
    const flags = (owner.endsAtDelivery ? FLAG.endsAtDelivery : 0) | (isEscaped ? FLAG.escaped : 0);
    this.#bytes.set(bytes, keyStart);
    view.setInt32(at + AT.hash, hash, true);
    view.setUint32(at + AT.keyStart, keyStart, true);
    view.setUint8(at + AT.flags, flags);
    view.setFloat64(at + AT.offset, owner.offset, true);
    view.setFloat64(at + AT.term, owner.term, true);
    view.setFloat64(at + AT.burst, owner.burstAtMs ?? Infinity, true);
    return this.count++;
  }

  /** The same for a custom job id. */
  appendLinked(key: PackedKey, offset: number, older: number, newer: number): number {
    return this.append(key, { offset, term: older, burstAtMs: newer });
  }

  neighbor(row: number, side: keyof typeof NEIGHBOR_AT): number {
    return this.#view.getFloat64(row * ROW_BYTES + NEIGHBOR_AT[side], true);
  }

  setNeighbor(row: number, side: keyof typeof NEIGHBOR_AT, offset: number): void {
    this.#view.setFloat64(row * ROW_BYTES + NEIGHBOR_AT[side], offset, true);
  }

  offset(row: number): number {
    return this.#view.getFloat64(row * ROW_BYTES + AT.offset, true);
  }

  key(row: number): PackedKey {
    const bytes = this.#bytes.subarray(this.#keyEnd(row + 1), this.#keyEnd(row));
    return { bytes, hash: this.word(row), isEscaped: this.#has(row, FLAG.escaped) };
  }

  text(row: number): string {
    const { bytes, isEscaped } = this.key(row);
    return isEscaped ? JSON.parse(decoder.decode(bytes)) : decoder.decode(bytes);
  }

  owner(row: number): DedupKeyOwner {
    const at = row * ROW_BYTES;
    const owner: { -readonly [Name in keyof DedupKeyOwner]: DedupKeyOwner[Name] } = {
      offset: this.offset(row),
      term: this.#view.getFloat64(at + AT.term, true),
    };
    const burstAtMs = this.#view.getFloat64(at + AT.burst, true);
    if (this.#has(row, FLAG.endsAtDelivery)) owner.endsAtDelivery = true;
    if (burstAtMs !== Infinity) owner.burstAtMs = burstAtMs;
    return owner;
  }

  /** Whether a newer message has taken over the row's key. */
  isSuperseded(row: number): boolean {
    return this.#has(row, FLAG.superseded);
  }

  supersede(row: number): void {
    this.#bytes[row * ROW_BYTES + AT.flags]! |= FLAG.superseded;
  }

  matches(row: number, text: string): boolean {
    return this.text(row) === text;
  }

  word(row: number): number {
    return this.#view.getInt32(row * ROW_BYTES + AT.hash, true);
  }

  link(row: number): number {
    return this.#view.getUint32(row * ROW_BYTES + AT.link, true);
  }

  setLink(row: number, handle: number): void {
    this.#view.setUint32(row * ROW_BYTES + AT.link, handle, true);
  }

  #has(row: number, flag: number): boolean {
    return (this.#view.getUint8(row * ROW_BYTES + AT.flags) & flag) !== 0;
  }

  #keyEnd(row: number): number {
    if (row === 0) return this.#bytes.length;
    return this.#view.getUint32((row - 1) * ROW_BYTES + AT.keyStart, true);
  }
}
