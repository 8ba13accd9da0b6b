/**
 * A stream that publishes what is written to it.
 *
 * A write does not wait for its confirmation, which would allow only one message in flight. It
 * waits only while the publisher has `windowBytes` of unconfirmed messages, which applies
 * backpressure to the writer.
 *
 * @module
 */

import { messageOf } from "../../lib/runtime/thrown.ts";
import { ErrorCode } from "../../lib/wire/mod.ts";
import { FlowMQError } from "../common/errors.ts";
import type { Tracing } from "../tracing/tracing.ts";
import type { MessageBody } from "../typed/message_body.ts";
import type { Publisher, PublishMessageOptions } from "./publisher.ts";

/** A chunk of a stream could not be published; see `Queue.writable()`. */
export class ChunkError extends FlowMQError {
  /** The index of the chunk, from 0. */
  readonly index: number;
  /** The chunk. */
  readonly chunk: unknown;

  /**
   * Creates the error.
   *
   * @param index The index of the chunk, from 0.
   * @param chunk The chunk.
   * @param cause Why it could not be published.
   */
  constructor(index: number, chunk: unknown, cause: unknown) {
    const { code, maybeApplied } = cause instanceof FlowMQError
      ? cause
      : { code: ErrorCode.invalidArgument, maybeApplied: false };
    super(`Cannot write chunk ${index} (zero-based): ${messageOf(cause)}`, {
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
 * Creates the stream; see `Queue.writable()`.
 *
 * @param encode Validates a chunk and converts it to a body.
 * @param publisher Returns the queue's publisher.
 * @param options The options for every message.
 * @param tracing Makes the span that is active now the parent of every publish span.
 */
export function messageWriter<Chunk>(
  encode: (chunk: Chunk) => MessageBody | Promise<MessageBody>,
  publisher: () => Publisher,
  options: PublishMessageOptions,
  tracing?: Tracing,
): WritableStream<Chunk> {
  const send = (body: MessageBody) => publisher().publish(body, options);
  const publish = tracing?.bind(send) ?? send;
  let count = 0;
  let pendingCount = 0;
  let error: ChunkError | undefined;
  let onAllCompleted = () => {};
  return new WritableStream<Chunk>({
    async write(chunk, controller) {
      const index = count++;
      const fail = (cause: unknown) => {
        error ??= new ChunkError(index, chunk, cause);
        controller.error(error);
      };
      const completed = () => {
        if (--pendingCount === 0) onAllCompleted();
      };
      pendingCount++;
      try {
        const body = await encode(chunk);
        publish(body).catch(fail).then(completed);
      } catch (cause) {
        fail(cause);
        completed();
      }
      await publisher().waitForCapacity();
    },
    async close() {
      if (pendingCount > 0) await new Promise<void>((resolve) => onAllCompleted = resolve);
      if (error !== undefined) throw error;
    },
  });
}
