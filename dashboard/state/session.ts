/**
 * The current user and their permissions. The node authorizes every request; this only decides
 * which controls to show.
 *
 * @module
 */

import { signal } from "@preact/signals";
import { matches, type Verb } from "../../queue/tables/access.ts";
import { ask, endpoint, hasToken, keepToken, loginWanted, Refusal } from "../api/ask.ts";
import type { Identity } from "../../http/common/shapes.ts";

/** `undefined` until the node has responded. */
export const me = signal<Identity | undefined>(undefined);

/** Fetches the current identity. */
export async function findOut(): Promise<void> {
  const known = await ask(endpoint("GET /v1/whoami"));
  loginWanted.value = undefined;
  me.value = known;
}

/**
 * Logs in with a token.
 *
 * @throws {Refusal} If the token is invalid. It is then discarded.
 */
export async function logIn(token: string): Promise<void> {
  keepToken(token);
  try {
    await findOut();
  } catch (error) {
    if (error instanceof Refusal && error.status !== 0) keepToken(undefined);
    throw error;
  }
}

/** Discards the token and all data loaded with it. */
export function logOut(): void {
  keepToken(undefined);
  location.reload();
}

export { hasToken };

/**
 * Whether the user has a permission.
 *
 * @param queue If omitted, checks for any queue or for the cluster.
 */
export function may(verb: Verb, queue?: string): boolean {
  return (me.value?.allow ?? []).some((permission) => {
    const [allowed, pattern = "*"] = permission.split(/=(.*)/s);
    return allowed === "admin" ||
      allowed === verb && (queue === undefined || matches(pattern, queue));
  });
}
