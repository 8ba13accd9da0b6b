/**
 * A stream that publishes what is written to it.
 *
 * A write does not wait until its message is confirmed, as then there would be one at a time. It waits as long as the
 * publisher has its window full, which is what slows down whoever writes.
 *
 * @module
 */

import { messageOf } from "../../runtime/thrown.ts";
import { ErrorCode } from "../../wire/mod.ts";
import { FlowMQError } from "../common/errors.ts";
import type { MessageBody } from "../typed/message_body.ts";
import type { Publisher, PublishMessageOptions } from "./publisher.ts";

/** A chunk of a stream could not be published; see `Queue.writable()`. */
export class ChunkError extends FlowMQError {
  /** Which chunk it was, from 0. */
  readonly index: number;
  /** The chunk. */
  readonly chunk: unknown;

  /**
   * Creates the error.
   *
   * @param index Which chunk it was, from 0.
   * @param chunk The chunk.
   * @param cause Why it could not be published.
   */
  constructor(index: number, chunk: unknown, cause: unknown) {
    const { code, maybeApplied } = cause instanceof FlowMQError
      ? cause
      : { code: ErrorCode.invalidArgument, maybeApplied: false };
    super(`Cannot write chunk ${index} (from 0): ${messageOf(cause)}`, {
      code,
      maybeApplied,
      cause,
    });
    this.name = "ChunkError";
    this.index = index;
    this.chunk = chunk;
  }
}

/**
 * Makes a stream; see `Queue.writable()`.
 *
 * @param encode Checks a chunk, and makes a body of it.
 * @param publisher Gives the publisher of the queue.
 * @param options What all messages are published with.
 */
export function messageWriter<Chunk>(
  encode: (chunk: Chunk) => MessageBody | Promise<MessageBody>,
  publisher: () => Publisher,
  options: PublishMessageOptions,
): WritableStream<Chunk> {
  let count = 0;
  let unanswered = 0;
  let error: ChunkError | undefined;
  let answeredAll = () => {};
  return new WritableStream<Chunk>({
    async write(chunk, controller) {
      const index = count++;
      const fail = (cause: unknown) => {
        error ??= new ChunkError(index, chunk, cause);
        controller.error(error);
      };
      const answered = () => {
        if (--unanswered === 0) answeredAll();
      };
      unanswered++;
      try {
        const body = await encode(chunk);
        publisher().publish(body, options).catch(fail).then(answered);
      } catch (cause) {
        fail(cause);
        answered();
      }
      await publisher().room();
    },
    async close() {
      if (unanswered > 0) await new Promise<void>((resolve) => answeredAll = resolve);
      if (error !== undefined) throw error;
    },
  });
}
