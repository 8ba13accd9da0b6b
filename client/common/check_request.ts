/**
 * Validates a request before it is sent.
 *
 * Scripts are not always type-checked. If a client sends a number in place of a string, the broker
 * can only close the connection. The client would then retry forever, and fail every other request
 * on that connection each time.
 *
 * @module
 */

import {
  argumentTypeError,
  type ClientRequest,
  decodeFrame,
  decodeRequest,
  encodeRequest,
  MalformedFrameError,
} from "../../lib/wire/mod.ts";

/** Decodes a request as the broker would, and throws a `TypeError` if it is malformed. */
export function checkRequest(what: string, request: ClientRequest): void {
  try {
    const { type, payload } = decodeFrame(encodeRequest(request, 0, 0));
    decodeRequest(type, payload);
    if (hasLoneSurrogate(request)) {
      throw new MalformedFrameError("Cannot read CBOR text that is not UTF-8");
    }
  } catch (error) {
    if (!(error instanceof MalformedFrameError)) throw error;
    const problem = error.message.replace(/^Cannot read /, "");
    throw argumentTypeError(`Cannot ${what}: invalid argument: ${problem}`, { cause: error });
  }
}

/** Longer text is not checked, and its lone surrogates are sent as U+FFFD. */
const CHECKED_LENGTH_MAX = 63;

/** The encoder would replace it with U+FFFD, so that different names would become the same. */
function hasLoneSurrogate(value: unknown): boolean {
  if (typeof value === "string") return value.length <= CHECKED_LENGTH_MAX && !value.isWellFormed();
  if (typeof value !== "object" || value === null || ArrayBuffer.isView(value)) return false;
  return Object.entries(value).some((entry) => entry.some(hasLoneSurrogate));
}
