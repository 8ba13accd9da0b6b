/**
 * Collects a command's stdout or a response body as a reply or result, in bounded memory.
 *
 * @module
 */

import { UnrecoverableError } from "../../mod.ts";
import { bodyOf } from "../../server/ports/http/common/json_forms.ts";
import { formatCount } from "../terminal/format.ts";
import { concat } from "../terminal/std.ts";

export class JobOutput {
  /** Whether the output is the reply to a request. Otherwise it is only the job's result. */
  readonly isReply: boolean;
  readonly #bytesMax: number;
  readonly #limitName: string;
  readonly #chunks: Uint8Array[] = [];
  #size = 0;

  /** @param limitName Names the limit in the error, such as "the limit for a message". */
  constructor(isReply: boolean, bytesMax: number, limitName: string) {
    this.isReply = isReply;
    this.#bytesMax = bytesMax;
    this.#limitName = limitName;
  }

  get isOverLimit(): boolean {
    return this.#size > this.#bytesMax;
  }

  /** Copies a chunk. Past the limit, chunks are only counted. */
  add(bytes: Uint8Array): void {
    this.#size += bytes.length;
    if (this.isOverLimit) this.#chunks.length = 0;
    else this.#chunks.push(bytes.slice());
  }

  bytes(): Uint8Array {
    return concat(this.#chunks);
  }

  /**
   * Returns a string if the output is valid UTF-8, otherwise bytes.
   *
   * @param isComplete False if reading stopped at the limit, so the full size is unknown.
   * @throws {UnrecoverableError} If the output exceeds the limit. A retry would repeat the job's
   *   side effects and fail the same way.
   */
  value(isComplete = true): string | Uint8Array {
    if (this.isOverLimit) {
      throw new UnrecoverableError(
        `the ${this.isReply ? "reply" : "result"} has ${isComplete ? "" : "at least "}` +
          `${formatCount(this.#size)} bytes, and ${this.#limitName} is ` +
          formatCount(this.#bytesMax),
      );
    }
    const bytes = this.bytes();
    const json = bodyOf(bytes);
    return "body" in json ? json.body : bytes;
  }
}
