/**
 * Up to 1,024 deduplication windows, packed into one buffer.
 *
 * ```text
 * row: [u32 link] | 12 fingerprint | u32 placeHash | endsMs | partition | offset | index | term
 * ```
 *
 * The last five fields are differences from the first row, each in 0, 1, 2 or 4 bytes, or as a
 * float in 8. So what the messages of a batch share is stored once, and messages that were
 * published one by one need only a few bytes more. A row's values never change, so captures share
 * the rows.
 *
 * @module
 */

import type { FingerprintSnapshot } from "../../../format/machine_snapshot.ts";
import type { Fingerprint } from "./fingerprint.ts";
import { sumOf } from "../structures/counts.ts";

export const ROW_BITS = 10;
export const ROWS_MAX = 1 << ROW_BITS;

const FINGERPRINT_BYTES = 12;
const FIXED_BYTES = FINGERPRINT_BYTES + 4;
const WORDS = FIXED_BYTES / 4;
const FIELDS = 5;
const LINK_BYTES = 4;
const NO_WIDTHS: readonly number[] = [0, 0, 0, 0, 0];

/** The measured memory of the objects around the buffer. */
const OVERHEAD_BYTES = 520;

/** An element of an array that grows by half. */
const SLOT_BYTES = 10;

/** The first message that had a deduplication key. */
export interface FirstMessage {
  /** Its `uniqueDigest`, which detects reuse of the key for other content; empty for none. */
  readonly digest: string;
  /** When the window ends. */
  readonly endsMs: number;
  /** Maps the key to a partition, for any partition count. */
  readonly placeHash: number;
  /** The partition that stored the message. */
  readonly partition: number;
  readonly offset: number;
  readonly index: number;
  readonly term: number;
}

export interface HashedWindow extends FirstMessage {
  readonly fingerprint: Fingerprint;
  /** For a job batch member: the formatted fingerprint of its key without the scope. Else empty. */
  readonly unscoped: string;
}

/**
 * Up to `ROWS_MAX` unpacked rows. Snapshots repack millions through this, without an object for
 * each.
 */
export class WindowColumns {
  count = 0;
  /** For each row: the words of its fingerprint, and its place hash. */
  readonly words: Int32Array = new Int32Array(WORDS * ROWS_MAX);
  /** For each row: its last five fields. */
  readonly values: Float64Array = new Float64Array(FIELDS * ROWS_MAX);
  readonly digests: string[] = new Array(ROWS_MAX).fill("");
  readonly unscoped: string[] = new Array(ROWS_MAX).fill("");

  endsMs(row: number): number {
    return this.values[FIELDS * row]!;
  }
}

export class WindowRows {
  count = 0;
  /** Where a row's fingerprint starts. */
  readonly #head: number;
  #view: DataView;
  #rowBytes: number;
  #bases = NO_WIDTHS;
  #widths = NO_WIDTHS;
  /** Only if a row has one. */
  #digests: string[] | undefined;
  #unscoped: string[] | undefined;
  #stringBytes = 0;

  /** @param hasLinks Whether each row has a link for `window_index.ts`. */
  constructor(hasLinks: boolean) {
    this.#head = hasLinks ? LINK_BYTES : 0;
    this.#rowBytes = this.#head + FIXED_BYTES;
    this.#view = new DataView(new ArrayBuffer(this.#rowBytes));
  }

  /** @throws {RangeError} If the part is malformed. */
  static of({ bases, widths, rows, digests, unscoped }: FingerprintSnapshot): WindowRows {
    const result = new WindowRows(false);
    result.#bases = [...bases];
    result.#widths = [...widths];
    result.#rowBytes += sumOf(result.#widths);
    result.#view = new DataView(rows.buffer, rows.byteOffset, rows.length);
    result.#digests = digests?.slice();
    result.#unscoped = unscoped?.slice();
    result.count = rows.length / result.#rowBytes;
    const isValid = Number.isInteger(result.count) && result.count <= ROWS_MAX &&
      bases.length === NO_WIDTHS.length &&
      widths.length === NO_WIDTHS.length && bases.every(Number.isFinite) &&
      widths.every((width) => [0, 1, 2, 4, 8].includes(width));
    if (!isValid) throw new RangeError("Cannot restore deduplication windows: malformed rows");
    return result;
  }

  get memoryBytes(): number {
    const slots = (this.#digests?.length ?? 0) + (this.#unscoped?.length ?? 0);
    return OVERHEAD_BYTES + this.#view.byteLength + slots * SLOT_BYTES + this.#stringBytes;
  }

  /** Only for rows without links, to which nothing more is appended. */
  get part(): FingerprintSnapshot {
    return {
      bases: Float64Array.from(this.#bases),
      widths: Uint8Array.from(this.#widths),
      rows: new Uint8Array(this.#view.buffer, 0, this.count * this.#rowBytes),
      ...this.#digests && { digests: this.#digests },
      ...this.#unscoped && { unscoped: this.#unscoped },
    };
  }

  matches(row: number, fingerprint: Fingerprint): boolean {
    return this.word(row, 1) === fingerprint[1] && this.word(row, 2) === fingerprint[2];
  }

  append(one: HashedWindow): void {
    const values = [one.endsMs, one.partition, one.offset, one.index, one.term];
    if (this.count === 0) this.#bases = values;
    let widths = this.#widths;
    for (let field = 0; field < values.length; field++) {
      const width = widthOf(values[field]! - this.#bases[field]!);
      if (width > widths[field]!) widths = widths.with(field, width);
    }
    const isFull = (this.count + 1) * this.#rowBytes > this.#view.byteLength;
    if (isFull || widths !== this.#widths) this.#resize(isFull, widths);
    const view = this.#view;
    let at = this.count * this.#rowBytes + this.#head;
    for (let word = 0; word < 3; word++) view.setInt32(at + 4 * word, one.fingerprint[word]!, true);
    view.setUint32(at + FINGERPRINT_BYTES, one.placeHash, true);
    at += FIXED_BYTES;
    for (let field = 0; field < values.length; at += widths[field++]!) {
      write(view, at, widths[field]!, values[field]! - this.#bases[field]!);
    }
    this.#digests = this.#withString(this.#digests, one.digest);
    this.#unscoped = this.#withString(this.#unscoped, one.unscoped);
    this.count++;
  }

  /** Appends some of its rows to `columns`. */
  unpack(start: number, end: number, columns: WindowColumns): void {
    const [view, rowBytes, { words, values, count: first }] = [this.#view, this.#rowBytes, columns];
    const count = end - start;
    let fieldAt = start * rowBytes + this.#head;
    for (let row = 0, at = fieldAt; row < count; row++, at += rowBytes) {
      for (let word = 0; word < WORDS; word++) {
        words[WORDS * (first + row) + word] = view.getInt32(at + 4 * word, true);
      }
      columns.digests[first + row] = this.#digests?.[start + row] ?? "";
      columns.unscoped[first + row] = this.#unscoped?.[start + row] ?? "";
    }
    fieldAt += FIXED_BYTES;
    for (let field = 0; field < FIELDS; fieldAt += this.#widths[field++]!) {
      const [base, width] = [this.#bases[field]!, this.#widths[field]!];
      for (let row = 0, at = fieldAt; row < count; row++, at += rowBytes) {
        values[FIELDS * (first + row) + field] = base + read(view, at, width);
      }
    }
    columns.count += count;
  }

  /** Gives an empty table the rows of `columns` from `start` to `end`, as `append` would. */
  pack(columns: WindowColumns, start: number, end: number): this {
    const { words, values } = columns;
    const bases = this.#bases = Array.from(values.subarray(FIELDS * start, FIELDS * (start + 1)));
    const widths = this.#widths = bases.map((base, field) => {
      let width = 0;
      for (let row = start; row < end; row++) {
        width = Math.max(width, widthOf(values[FIELDS * row + field]! - base));
      }
      return width;
    });
    const rowBytes = this.#rowBytes += sumOf(widths);
    const view = this.#view = new DataView(new ArrayBuffer((end - start) * rowBytes));
    for (let row = start, at = this.#head; row < end; row++, at += rowBytes, this.count++) {
      for (let word = 0; word < WORDS; word++) {
        view.setInt32(at + 4 * word, words[WORDS * row + word]!, true);
      }
      this.#digests = this.#withString(this.#digests, columns.digests[row]!);
      this.#unscoped = this.#withString(this.#unscoped, columns.unscoped[row]!);
    }
    for (let field = 0, fieldAt = this.#head + FIXED_BYTES; field < FIELDS; field++) {
      const [base, width] = [bases[field]!, widths[field]!];
      for (let row = start, at = fieldAt; width > 0 && row < end; row++, at += rowBytes) {
        write(view, at, width, values[FIELDS * row + field]! - base);
      }
      fieldAt += width;
    }
    return this;
  }

  at(row: number): HashedWindow {
    const [view, bases, widths] = [this.#view, this.#bases, this.#widths];
    const start = row * this.#rowBytes + this.#head;
    const endsAt = start + FIXED_BYTES;
    const partitionAt = endsAt + widths[0]!;
    const offsetAt = partitionAt + widths[1]!;
    const indexAt = offsetAt + widths[2]!;
    return {
      fingerprint: [this.word(row, 0), this.word(row, 1), this.word(row, 2)],
      unscoped: this.#unscoped?.[row] ?? "",
      digest: this.#digests?.[row] ?? "",
      endsMs: bases[0]! + read(view, endsAt, widths[0]!),
      placeHash: view.getUint32(start + FINGERPRINT_BYTES, true),
      partition: bases[1]! + read(view, partitionAt, widths[1]!),
      offset: bases[2]! + read(view, offsetAt, widths[2]!),
      index: bases[3]! + read(view, indexAt, widths[3]!),
      term: bases[4]! + read(view, indexAt + widths[3]!, widths[4]!),
    };
  }

  /** One of the three words of a row's fingerprint. */
  word(row: number, word: number): number {
    return this.#view.getInt32(row * this.#rowBytes + this.#head + 4 * word, true);
  }

  link(row: number): number {
    return this.#view.getUint32(row * this.#rowBytes, true);
  }

  setLink(row: number, link: number): void {
    this.#view.setUint32(row * this.#rowBytes, link, true);
  }

  #withString(list: string[] | undefined, text: string): string[] | undefined {
    if (list === undefined && text === "") return undefined;
    list ??= new Array<string>(this.count).fill("");
    list.push(text);
    if (text !== "") this.#stringBytes += stringBytes(text);
    return list;
  }

  #resize(isFull: boolean, widths: readonly number[]): void {
    const [old, oldBytes, oldWidths] = [this.#view, this.#rowBytes, this.#widths];
    const { count } = this;
    // Small steps, because the last rows of a list keep their spare capacity for the whole window.
    const capacity = isFull
      ? Math.min(count + (count >> 2) + 4, ROWS_MAX)
      : old.byteLength / oldBytes;
    const fixedBytes = this.#head + FIXED_BYTES;
    this.#widths = widths;
    this.#rowBytes = fixedBytes + sumOf(widths);
    const view = this.#view = new DataView(new ArrayBuffer(capacity * this.#rowBytes));
    if (widths === oldWidths) return new Uint8Array(view.buffer).set(new Uint8Array(old.buffer));
    for (let row = 0, from = 0, to = 0; row < count; row++) {
      for (const end = from + fixedBytes; from < end; from += 4, to += 4) {
        view.setInt32(to, old.getInt32(from));
      }
      for (let field = 0; field < widths.length; field++) {
        write(view, to, widths[field]!, read(old, from, oldWidths[field]!));
        from += oldWidths[field]!;
        to += widths[field]!;
      }
    }
  }
}

function widthOf(difference: number): number {
  if (difference === 0) return 0;
  if (difference << 24 >> 24 === difference) return 1;
  if (difference << 16 >> 16 === difference) return 2;
  return (difference | 0) === difference ? 4 : 8;
}

function read(view: DataView, at: number, width: number): number {
  if (width === 0) return 0;
  if (width === 1) return view.getInt8(at);
  if (width === 2) return view.getInt16(at, true);
  return width === 4 ? view.getInt32(at, true) : view.getFloat64(at, true);
}

function write(view: DataView, at: number, width: number, difference: number): void {
  if (width === 1) view.setInt8(at, difference);
  else if (width === 2) view.setInt16(at, difference, true);
  else if (width === 4) view.setInt32(at, difference, true);
  else if (width === 8) view.setFloat64(at, difference, true);
}

const STRING_HEADER_BYTES = 16;

/** V8 uses two bytes for every character of a string that has one beyond Latin-1. */
const WIDE = /[\u0100-\uffff]/;

/** The memory of a string, for tables that keep user text. */
function stringBytes(text: string): number {
  return STRING_HEADER_BYTES + Math.ceil(text.length * (WIDE.test(text) ? 2 : 1) / 8) * 8;
}
