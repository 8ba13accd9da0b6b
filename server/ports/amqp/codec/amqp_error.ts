/**
 * The errors that close a channel or a connection.
 *
 * @module
 */

import { ReplyCode } from "./methods.ts";

export type ReplyName = keyof typeof ReplyCode;

export type ErrorScope = "channel" | "connection";

/** An error to report to the client. Its message is the reply text: `NOT_FOUND - no queue …`. */
export class AmqpError extends Error {
  readonly code: number;
  readonly scope: ErrorScope;

  /** @param scope Defaults to the specification's rule for the code. */
  constructor(reply: ReplyName, text: string, scope?: ErrorScope) {
    super(`${reply} - ${text}`);
    this.name = "AmqpError";
    this.code = ReplyCode[reply];
    const isHard = this.code >= 500 || reply === "CONNECTION_FORCED" || reply === "INVALID_PATH";
    this.scope = scope ?? (isHard ? "connection" : "channel");
  }
}
