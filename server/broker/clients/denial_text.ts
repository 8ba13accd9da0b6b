/**
 * The message of a `permissionDenied` error. It names permissions that an admin can grant as
 * written.
 *
 * @module
 */

import { isReplyQueue, sourceQueueOf } from "../../queue/mod.ts";
import { isReplyQueueOf } from "../../../format/reply_queue.ts";
import { type Verb, VERBS } from "../../../format/rules/permissions.ts";

/** A permission that a user lacks. Any one of the verbs is enough. */
export type MissingPermission =
  /** On a queue or topic, or without `queue` on the cluster. */
  | { readonly verbs: readonly Verb[]; readonly queue?: string }
  /** On a queue that the request does not name, and that `on` describes. */
  | { readonly verbs: readonly [Verb]; readonly action: string; readonly on: string };

const ACTIONS: { readonly [V in Verb]: string } = {
  publish: "publish to",
  consume: "consume from",
  cancel: "cancel jobs in",
  manage: "manage",
  monitor: "see",
  backup: "back up",
  login: "log in to",
  admin: "administer",
};

export function denialText(user: string, missing: MissingPermission): string {
  const text = (action: string, required: string) =>
    `User ${user} is not allowed to ${action}: this requires ${required}`;
  if ("on" in missing) {
    const { verbs: [verb], action, on } = missing;
    return text(action, `the permission ${verb}=QUEUE, where QUEUE is ${on}`);
  }
  const { verbs, queue } = missing;
  const isAny = verbs.length === VERBS.length;
  const target = queue === undefined ? "the cluster" : JSON.stringify(queue);
  const action = `${isAny ? "access" : ACTIONS[verbs[0]!]} ${target}`;
  if (queue === undefined) {
    return text(action, `the permission ${verbs.join(" or ")}`);
  }
  if (isReplyQueue(queue)) {
    // No pattern covers a reply queue: see `AccessTable.allows()`.
    const isForOwner = verbs.includes("consume") || verbs.includes("manage");
    if (!isForOwner || !isReplyQueueOf(user, queue)) {
      return text(action, "the permission admin, because it is a reply queue");
    }
    const on = "the queue that receives the requests";
    return denialText(user, { verbs: ["publish"], action: "receive replies", on });
  }
  const examples = sourceQueueOf(queue) === queue ? ["publish", "consume"] : ["consume"];
  const names = (isAny ? examples : verbs)
    .map((verb) => `${verb}=${queue}`);
  return text(action, `${isAny ? "a permission such as" : "the permission"} ${names.join(" or ")}`);
}
