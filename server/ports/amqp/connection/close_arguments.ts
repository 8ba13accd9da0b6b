/**
 * The arguments that `channel.close` and `connection.close` share.
 *
 * @module
 */

import { type AmqpError, METHOD_IDS, type MethodKind, type MethodOf } from "../codec/mod.ts";

/** @param cause The method that failed, if any. */
export function closeArguments(
  { code, message }: AmqpError,
  cause: MethodKind | undefined,
): Omit<MethodOf<"channel.close">, "kind"> {
  const id = cause === undefined ? 0 : METHOD_IDS[cause];
  return { replyCode: code, replyText: message, classId: id >>> 16, methodId: id & 0xffff };
}
