/**
 * The error for a connection that a listener rejects.
 *
 * @module
 */

import type { AcceptedStream } from "./runtime.ts";

/** The client is not admitted. The stream stays open so that the message can be sent to it. */
export class RefusedStreamError extends Error {
  override readonly name = "RefusedStreamError";
  readonly stream: AcceptedStream;

  constructor(stream: AcceptedStream, message: string) {
    super(message);
    this.stream = stream;
  }
}
