/**
 * Decoding errors. A peer that sends malformed bytes is broken or hostile: it receives an `error`
 * frame with the code, and its connection is closed. An oversized request is the exception and is
 * rejected like any other request.
 *
 * @module
 */

import { ErrorCode } from "./error_codes.ts";

/** Malformed input. Decoders throw only this error. */
export class MalformedFrameError extends Error {
  /**
   * The `ErrorCode` to report: `frameTooLarge` if a frame's length is over its limit,
   * `invalidArgument` for an oversized request, otherwise `malformedFrame`.
   */
  readonly code: number;

  /**
   * @param code Defaults to `malformedFrame`.
   * @param options May carry a `cause`.
   */
  constructor(message: string, code: number = ErrorCode.malformedFrame, options?: ErrorOptions) {
    super(message, options);
    this.name = "MalformedFrameError";
    this.code = code;
  }
}

/** The log was written by a later version, which this one does not understand. */
export class LaterVersionError extends MalformedFrameError {
  constructor(level: number, levelMax: number) {
    super(
      "This version of FlowMQ is too old for its cluster: run the same version as the other nodes " +
        `(the log has feature level ${level}, and this version supports up to ${levelMax})`,
    );
    this.name = "LaterVersionError";
  }
}

/** The peer uses TLS, but this side does not. */
export class UnexpectedTlsError extends MalformedFrameError {
  constructor() {
    super(
      "Cannot read a frame: the other side uses TLS (see the tls option of connect(), --tls-ca, or --peer-tls-cert between nodes)",
    );
  }
}
