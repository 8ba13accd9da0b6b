/**
 * Checks that denials name the right permission, by granting what they name.
 *
 * @module
 */

import { assert } from "@std/assert";
import type { Client } from "../../mod.ts";

/**
 * The least useful permission that a denial offers: the last alternative, or `monitor` if it only
 * gives examples, because any permission must then do.
 */
export function namedPermission(denial: string): string {
  const [, isExample, names = ""] =
    /(?:the permission|(a permission such as)) ((?:\S+ or )*[^\s,]+)/.exec(denial) ?? [];
  assert(names !== "", `The denial names no permission: ${denial}`);
  const last = names.split(" or ").at(-1)!;
  return isExample ? last.replace(/^\w+/, "monitor") : last;
}

let users = 0;

/**
 * Runs an operation as a new user without permissions, and grants the permission that each denial
 * names until it is allowed. Fails if a second denial is about the same queue or topic: the first
 * one then named a permission that was not enough.
 *
 * @param attempt Returns the text of the denial, or `undefined` if the operation was allowed.
 * @param start The permissions that the user starts with.
 * @returns The permissions that were granted, in order.
 */
export async function grantUntilAllowed(
  admin: Client,
  what: string,
  attempt: (token: string) => Promise<string | undefined>,
  start: readonly string[] = [],
): Promise<string[]> {
  const user = `user${++users}`;
  const { token } = await admin.users.add(user, start);
  const granted: string[] = [];
  for (let denial; (denial = await attempt(token)) !== undefined;) {
    const permission = namedPermission(denial);
    const earlier = granted.find((one) => one.split("=")[1] === permission.split("=")[1]);
    assert(earlier === undefined, `${what}: granted ${earlier}, but then: ${denial}`);
    granted.push(permission);
    await admin.users.edit(user, [...start, ...granted]);
  }
  return granted;
}
