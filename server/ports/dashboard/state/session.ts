/**
 * The current user and their permissions. The node authorizes every request; this only decides
 * which controls to show.
 *
 * @module
 */

import { signal } from "@preact/signals";
import { covers, parsePermission, type Verb } from "../../../../format/rules/permissions.ts";
import { topicTarget } from "../../../../format/topic.ts";
import { ApiError, endpoint, fetchJson, loginReason, storeToken } from "../api/request.ts";
import type { Identity, LiveQueueStats } from "../../http/common/shapes.ts";

/** `undefined` until the node has responded. */
export const currentUser = signal<Identity | undefined>(undefined);

/** Fetches the current identity. */
export async function loadIdentity(): Promise<void> {
  const known = await fetchJson(endpoint("GET /v1/whoami"));
  loginReason.value = undefined;
  currentUser.value = known;
}

/**
 * Logs in with a token.
 *
 * @throws {ApiError} If the token is invalid. It is then discarded.
 */
export async function logIn(token: string): Promise<void> {
  storeToken(token);
  try {
    await loadIdentity();
  } catch (error) {
    if (error instanceof ApiError && error.status !== 0) storeToken(undefined);
    throw error;
  }
}

/** Discards the token and all data loaded with it. */
export function logOut(): void {
  storeToken(undefined);
  location.reload();
}

/**
 * Whether the user has a permission.
 *
 * @param queue If omitted, checks for any queue or for the cluster.
 */
export function hasPermission(verb: Verb, queue?: string): boolean {
  return (currentUser.value?.allow ?? []).map(parsePermission).some((one) =>
    queue === undefined ? one.verb === "admin" || one.verb === verb : covers(one, verb, queue)
  );
}

/** Whether the user may cancel jobs and delete messages by id. */
export function mayCancel(queue: string): boolean {
  return hasPermission("cancel", queue) || hasPermission("manage", queue);
}

/** Whether the user may redrive a queue's dead letters. In a shared queue, their targets vary. */
export function mayRedrive({ name, forDeadLetters }: LiveQueueStats): boolean {
  return hasPermission("publish", forDeadLetters === true ? undefined : name);
}

/** Whether the user has a permission on a topic. */
export function hasTopicPermission(verb: Verb, topic: string): boolean {
  return hasPermission(verb, topicTarget(topic));
}
