/**
 * Logs the failed attempts that the program does not handle.
 *
 * @module
 */

import type { ClientCore } from "../cluster/core.ts";
import { reasonOf } from "./failure_reason.ts";
import type { ReceivedMessage } from "./received_message.ts";

/** @param callback Set if the program's `onFailure` has failed too. */
export function logFailure(
  core: ClientCore,
  job: ReceivedMessage,
  error: unknown,
  callback?: { readonly thrown: unknown },
): void {
  core.failureLog.add(core.nowMs, () => {
    const also = callback === undefined ? "" : `. onFailure threw: ${reasonOf(callback.thrown)}`;
    return `job ${job.id} failed: ${reasonOf(error)}${also}`;
  });
}
