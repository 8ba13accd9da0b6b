/**
 * The tokens, SQS keys and passwords that were removed from a user. The cluster refuses to add one
 * again, so that neither a definitions file nor a backup can undo a revocation.
 *
 * @module
 */

import type { TokenRecord } from "../../../format/users.ts";

/** Beyond this many, the oldest revocation is dropped, because a new one must never fail. */
export const REVOCATIONS_MAX = 20_000;

/** Identifies a credential. The `hash` of a password is random, so its `passwordHash` counts. */
export function revocationOf(
  user: string,
  { hash, passwordHash }: Pick<TokenRecord, "hash" | "passwordHash">,
): string {
  return passwordHash === undefined ? hash : `${user} ${passwordHash}`;
}

/** The hashes of a user's revoked passwords. */
export function revokedPasswordsOf(user: string, revoked: readonly string[]): string[] {
  return revoked.filter((one) => one.startsWith(`${user} `)).map((one) => one.split(" ")[1]!);
}

/** Adds revocations to a set that has the oldest first. */
export function addRevocations(revoked: Set<string>, added: Iterable<string>): void {
  for (const one of added) revoked.add(one);
  for (const oldest of revoked) {
    if (revoked.size <= REVOCATIONS_MAX) return;
    revoked.delete(oldest);
  }
}
