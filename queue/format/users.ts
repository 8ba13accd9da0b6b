/**
 * Users as plain data, for commands, responses and snapshots.
 *
 * @module
 */

/** The metadata of a token, without the token itself. */
export interface TokenRecord {
  /** The SHA-256 of the token, as 64 hexadecimal digits. The first twelve are its display id. */
  readonly hash: string;
  /** A human-readable note, such as where the token is used. */
  readonly label?: string;
  /** The creation time, in milliseconds since the epoch. */
  readonly createdAtMs: number;
  /** The expiry time, in milliseconds since the epoch. @default {never} */
  readonly endsAtMs?: number;
  /** The access key id, if the token is also a key for the SQS API. */
  readonly accessKeyId?: string;
}

/** A user. */
export interface UserRecord {
  /** The user's name. */
  readonly name: string;
  /** Permissions such as `publish=orders.*`, sorted. */
  readonly allow: readonly string[];
  /** The user's tokens, oldest first. */
  readonly tokens: readonly TokenRecord[];
}

/**
 * A token as stored in shard 0. A key for the SQS API includes the token itself, because signatures
 * cannot be verified with the hash. The secret is never returned, or copied to other shards.
 */
export interface StoredToken extends TokenRecord {
  /** Requires feature level 2. */
  readonly secret?: string;
}

/** A user as stored in shard 0. */
export interface StoredUser extends UserRecord {
  readonly tokens: readonly StoredToken[];
}

export function withoutSecrets(user: StoredUser): UserRecord {
  if (user.tokens.every(({ secret }) => secret === undefined)) return user;
  return { ...user, tokens: user.tokens.map(({ secret: _, ...token }) => token) };
}

/**
 * Returns the access key id for the SQS API. It starts with the token's id.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(accessKeyIdOf("0a1b2c3d4e5f".padEnd(64, "0")), "FMQ0A1B2C3D4E5F00000");
 * ```
 */
export function accessKeyIdOf(hash: string): string {
  return `FMQ${hash.slice(0, 17).toUpperCase()}`;
}

/** An incremental or full update for a shard's copy of the users. */
export interface UserChanges {
  /** The minimum revision that the copy must have; 0 for a full update. */
  readonly since: number;
  /** The revision that the copy has afterwards. */
  readonly revision: number;
  readonly users: readonly UserRecord[];
}
