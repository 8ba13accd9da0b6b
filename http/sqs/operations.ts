/**
 * What each action of the SQS API does.
 *
 * @module
 */

import { messageActions } from "./messages/mod.ts";
import { moveTaskActions } from "./move_tasks.ts";
import type { Operations } from "./protocol/call.ts";
import { queueActions } from "./queues/mod.ts";

export const OPERATIONS: Operations = {
  ...queueActions,
  ...messageActions,
  ...moveTaskActions,
};

/** Whether an action can make requests that are audited. */
export function isAdministrative(action: string): boolean {
  return !Object.hasOwn(messageActions, action) && !/^(Get|List)/.test(action);
}
