/**
 * Hashes and verifies passwords as RabbitMQ does, so that its hashes can be imported: the digest of
 * a salt followed by the password. `format/users.ts` defines how a hash is written.
 *
 * @module
 */

import { md5 } from "npm:@noble/hashes@2.5.1/legacy.js";
import { sha256, sha512 } from "npm:@noble/hashes@2.5.1/sha2.js";
import { concatBytes } from "npm:@noble/hashes@2.5.1/utils.js";
import {
  parsePasswordHash,
  PASSWORD_SALT_BYTES,
  type PasswordAlgorithm,
} from "../../../format/users.ts";
import { argumentRangeError } from "./argument_errors.ts";

const ALGORITHMS = { sha256, sha512, md5 } as const;

function digestOf(algorithm: PasswordAlgorithm, salt: Uint8Array, password: string): Uint8Array {
  return ALGORITHMS[algorithm](concatBytes(salt, new TextEncoder().encode(password)));
}

/**
 * Hashes a password.
 *
 * @param salt Four random bytes.
 */
export function hashPassword(password: string, salt: Uint8Array): string {
  if (salt.length !== PASSWORD_SALT_BYTES) {
    throw argumentRangeError(`A salt must be ${PASSWORD_SALT_BYTES} bytes: got ${salt.length}`);
  }
  return `sha256:${btoa(String.fromCharCode(...salt, ...digestOf("sha256", salt, password)))}`;
}

/** Whether a password has this hash. The comparison takes constant time. */
export function matchesPassword(passwordHash: string, password: string): boolean {
  const parsed = parsePasswordHash(passwordHash);
  if (parsed === undefined) return false;
  const actual = digestOf(parsed.algorithm, parsed.salt, password);
  return actual.reduce((difference, byte, i) => difference | byte ^ parsed.digest[i]!, 0) === 0;
}
