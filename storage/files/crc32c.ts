/**
 * CRC-32C (Castagnoli), the checksum of records and files.
 *
 * A small embedded WebAssembly module (`crc32c.wat`) computes it. The module can read only its own
 * memory, so input is copied there in chunks that fit the CPU cache. For short input the copy costs
 * more than it saves, and a JavaScript lookup table is used instead.
 *
 * @module
 */

import { crc32cWasm } from "./crc32c_wasm.ts";

/** Offset and size of the module's input buffer. */
const inputOffset = 0x10000;
const inputBytesMax = 0x10000;

/** Up to this length JavaScript is faster than the call and copy. See `crc32c_bench.ts`. */
const plainBytesMax = 32;

/**
 * From this length, the module's SIMD folding routine is faster than its table lookups (see the
 * same benchmark). Folding requires at least 1,056 bytes of input.
 */
const foldedBytesMin = 1792;

/** How much a {@linkcode Crc32cScanner} copies at once. At least `foldedBytesMin`. */
const scannedBytes = 4096;

interface Crc32cExports {
  readonly memory: WebAssembly.Memory;
  readonly crc32c: (crc: number, at: number, length: number) => number;
  readonly crc32cFolded: (crc: number, at: number, length: number) => number;
}

const wasmBytes = Uint8Array.fromBase64(crc32cWasm);

const wasm = new WebAssembly.Instance(new WebAssembly.Module(wasmBytes))
  .exports as unknown as Crc32cExports;

const input = new Uint8Array(wasm.memory.buffer, inputOffset, inputBytesMax);

/** Counts the writes to `input`, so that a scanner can tell whether its copy is still there. */
let inputVersion = 0;

/** The module's first lookup table: the checksum of each byte value. */
const table = new Int32Array(wasm.memory.buffer, 0, 256).slice();

/**
 * Computes the CRC-32C. To checksum incrementally, pass the previous result as `seed`.
 *
 * @example In parts
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const bytes = new TextEncoder().encode("123456789");
 * assertEquals(crc32c(bytes), 0xe3069283);
 * assertEquals(crc32c(bytes.subarray(4), crc32c(bytes.subarray(0, 4))), 0xe3069283);
 * ```
 */
export function crc32c(bytes: Uint8Array, seed = 0): number {
  return crc32cRange(bytes, 0, bytes.length, seed);
}

/** The CRC-32C of a range. Saves the caller a `subarray()` for short ranges. */
export function crc32cRange(bytes: Uint8Array, start: number, end: number, seed = 0): number {
  if (end - start <= plainBytesMax) return crc32cPlain(bytes, start, end, seed);
  inputVersion++;
  let crc = seed;
  for (let at = start; at < end;) {
    const next = Math.min(at + inputBytesMax, end);
    input.set(at === 0 && next === bytes.length ? bytes : bytes.subarray(at, next));
    crc = next - at < foldedBytesMin
      ? wasm.crc32c(crc, inputOffset, next - at)
      : wasm.crc32cFolded(crc, inputOffset, next - at);
    at = next;
  }
  return crc >>> 0;
}

/**
 * Checksums many ranges of one buffer, which must not change meanwhile. For a short range, the copy
 * costs more than the checksum, so neighboring ranges share one.
 */
export class Crc32cScanner {
  readonly #bytes: Uint8Array;
  /** The range that was last copied to the module. */
  #start = 0;
  #end = 0;
  #version = -1;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  /** The same as {@linkcode crc32cRange}. */
  range(start: number, end: number, seed = 0): number {
    if (end - start >= foldedBytesMin) return crc32cRange(this.#bytes, start, end, seed);
    if (this.#version !== inputVersion || start < this.#start || end > this.#end) {
      this.#start = start;
      this.#end = Math.min(start + scannedBytes, this.#bytes.length);
      this.#version = ++inputVersion;
      input.set(this.#bytes.subarray(start, this.#end));
    }
    return wasm.crc32c(seed, inputOffset + start - this.#start, end - start) >>> 0;
  }
}

/** Bytewise JavaScript implementation. */
function crc32cPlain(bytes: Uint8Array, start: number, end: number, seed: number): number {
  let crc = ~seed;
  for (let i = start; i < end; i++) {
    crc = (crc >>> 8) ^ (table[(crc ^ (bytes[i] as number)) & 255] as number);
  }
  return ~crc >>> 0;
}
