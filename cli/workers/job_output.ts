/**
 * Collects a command's stdout or a response body as a reply or result, in bounded memory.
 *
 * @module
 */

import { UnrecoverableError } from "../../mod.ts";
import { blockingKey, LostResultError } from "../../client/internal.ts";
import { bodyOf } from "../../server/ports/http/common/json_forms.ts";
import { formatCount } from "../terminal/format.ts";
import { concat } from "../terminal/std.ts";

export class JobOutput {
  /** Whether the output is the reply to a request. Otherwise it is only the job's result. */
  readonly isReply: boolean;
  readonly #bytesMax: number;
  readonly #chunks: Uint8Array[] = [];
  #size = 0;

  constructor(isReply: boolean, bytesMax: number) {
    this.isReply = isReply;
    this.#bytesMax = bytesMax;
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
   * @throws {UnrecoverableError} If a reply exceeds the limit. A retry would repeat the job's
   *   side effects and fail the same way.
   */
  value(isComplete = true): unknown {
    if (this.isOverLimit) {
      const problem = `the ${this.isReply ? "reply" : "result"} has ` +
        `${isComplete ? "" : "at least "}${formatCount(this.#size)} bytes, and ` +
        `${this.isReply ? "the limit for a message" : "the queue's --max-result-bytes"} is ` +
        formatCount(this.#bytesMax);
      if (this.isReply) throw blockingKey(new UnrecoverableError(problem));
      // The work is done, so the job completes without its result.
      return new LostResultError(problem);
    }
    const bytes = this.bytes();
    const json = bodyOf(bytes);
    return "body" in json ? json.body : bytes;
  }
}
