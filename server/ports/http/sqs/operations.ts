/**
 * The implementations of the SQS actions.
 *
 * @module
 */

import { messageActions } from "./messages/mod.ts";
import { moveTaskActions } from "./move_tasks.ts";
import type { Operations } from "./protocol/call.ts";
import { ACCOUNT } from "./protocol/queue_url.ts";
import { queueActions } from "./queues/mod.ts";

export const OPERATIONS: Operations = {
  ...queueActions,
  ...messageActions,
  ...moveTaskActions,

  // Terraform and other tools call this action of STS to validate their credentials.
  async GetCallerIdentity(call) {
    const { user } = await call.client.whoAmI(call.wait);
    const resource = user === undefined ? "root" : `user/${user}`;
    return {
      Arn: `arn:aws:iam::${ACCOUNT}:${resource}`,
      UserId: user ?? ACCOUNT,
      Account: ACCOUNT,
    };
  },
};

/**
 * Whether an action can change the cluster in ways that are audited, and so needs a private client.
 */
export function isAdministrative(action: string): boolean {
  return !Object.hasOwn(messageActions, action) && !/^(Get|List)/.test(action);
}
