/**
 * The error for a connection that a listener rejects.
 *
 * @module
 */

import type { AcceptedStream } from "./runtime.ts";

/**
 * The listener rejected a client. The stream stays open so that the caller can send the client the
 * error message.
 */
export class RefusedStreamError extends Error {
  override readonly name = "RefusedStreamError";
  readonly stream: AcceptedStream;

  constructor(stream: AcceptedStream, message: string) {
    super(message);
    this.stream = stream;
  }
}
