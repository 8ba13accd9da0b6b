/**
 * Who looks at the pages, and what they may do. The node decides that for each request: here it only says what to offer.
 *
 * @module
 */

import { signal } from "@preact/signals";
import { matches, type Verb } from "../../queue/tables/access.ts";
import { ask, endpoint, hasToken, keepToken, loginWanted, Refusal } from "../api/ask.ts";
import type { Identity } from "../../http/common/shapes.ts";

/** `undefined` until the node has said it. */
export const me = signal<Identity | undefined>(undefined);

/** Asks the node who is there. */
export async function findOut(): Promise<void> {
  const known = await ask(endpoint("GET /v1/whoami"));
  loginWanted.value = undefined;
  me.value = known;
}

/**
 * Takes a token.
 *
 * @throws {Refusal} If nobody has it. Then it is forgotten.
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

/** Forgets the token, and all that was seen with it. */
export function logOut(): void {
  keepToken(undefined);
  location.reload();
}

export { hasToken };

/**
 * Whether the user may do something.
 *
 * @param queue To this queue; to any, or to the cluster, where it is left out.
 */
export function may(verb: Verb, queue?: string): boolean {
  return (me.value?.allow ?? []).some((permission) => {
    const [allowed, pattern = "*"] = permission.split(/=(.*)/s);
    return allowed === "admin" ||
      allowed === verb && (queue === undefined || matches(pattern, queue));
  });
}
