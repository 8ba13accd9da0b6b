/**
 * Delta encoding for increasing pairs of an offset and a log index.
 *
 * Repeated steps are run-length encoded as: count, offset step, index step. Each number is a
 * varint: seven bits per byte, lowest first, with the high bit as the continuation flag. A million
 * messages published one by one take five bytes.
 *
 * @module
 */

import { invariant } from "./invariant.ts";
import { NO_BYTES } from "./empty_collections.ts";

const BYTES_MIN = 64;
/** The maximum size of a step: three numbers of up to 53 bits. */
const STEP_BYTES_MAX = 3 * 8;

/** Encodes steps. */
export class StepWriter {
  #bytes = NO_BYTES;
  #length = 0;
  /** The repeat count of the current step. */
  #count = 0;
  #offsetStep = 0;
  #indexStep = 0;

  add(offsetStep: number, indexStep: number): void {
    if (offsetStep !== this.#offsetStep || indexStep !== this.#indexStep) {
      this.#flush();
      this.#offsetStep = offsetStep;
      this.#indexStep = indexStep;
    }
    this.#count++;
  }

  /** Returns the bytes, and resets the writer for reuse. */
  finish(): Uint8Array {
    this.#flush();
    const bytes = this.#bytes.slice(0, this.#length);
    this.#length = 0;
    return bytes;
  }

  #flush(): void {
    if (this.#count === 0) return;
    if (this.#length + STEP_BYTES_MAX > this.#bytes.length) {
      const grown = new Uint8Array(Math.max(BYTES_MIN, this.#bytes.length * 2));
      grown.set(this.#bytes);
      this.#bytes = grown;
    }
    this.#write(this.#count);
    this.#write(this.#offsetStep);
    this.#write(this.#indexStep);
    this.#count = 0;
  }

  #write(number: number): void {
    while (number >= 0x80) {
      this.#bytes[this.#length++] = (number % 0x80) | 0x80;
      number = Math.floor(number / 0x80);
    }
    this.#bytes[this.#length++] = number;
  }
}

/** Decodes steps, one at a time. */
export class StepReader {
  readonly #bytes: Uint8Array;
  #at = 0;
  /** The remaining repeats of the current step. */
  #left = 0;
  /** Set by `next`. */
  offsetStep = 0;
  /** Set by `next`. */
  indexStep = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  /** Advances to the next step. Returns `false` at the end. */
  next(): boolean {
    if (this.#left-- > 0) return true;
    if (this.#at === this.#bytes.length) return false;
    this.#left = this.#read() - 1;
    this.offsetStep = this.#read();
    this.indexStep = this.#read();
    return true;
  }

  #read(): number {
    let number = 0;
    for (let factor = 1;; factor *= 0x80) {
      const byte = this.#bytes[this.#at++];
      invariant(byte !== undefined && factor < 2 ** 53, "A varint is complete and fits in 53 bits");
      number += (byte & 0x7f) * factor;
      if (byte < 0x80) return number;
    }
  }
}
