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
  /**
   * Set if the record is the user's password instead of a token: `sha256:`, `sha512:` or `md5:`,
   * followed by a `password_hash` of RabbitMQ. `hash` is then random, so no token has it.
   */
  readonly passwordHash?: string;
}

/** Limits on what a user's clients may have open. They require feature level 5. */
export interface UserLimits {
  /** The most connections to each node, of all protocols together. @default {no limit} */
  readonly maxConnections?: number;
  /** The most AMQP channels on each node. @default {no limit} */
  readonly maxChannels?: number;
  /** The most consumers, each counted once per partition. @default {no limit} */
  readonly maxConsumers?: number;
}

/** The field that limits each resource. */
export const USER_LIMITS = {
  connections: "maxConnections",
  channels: "maxChannels",
  consumers: "maxConsumers",
} as const;

/** The limits that are set. In a change, 0 removes one. */
export function limitsOf(user: UserLimits, isChange = false): UserLimits {
  const fields = Object.values(USER_LIMITS).filter((field) =>
    isChange ? user[field] !== undefined : user[field]
  );
  return Object.fromEntries(fields.map((field) => [field, user[field]]));
}

export function hasLimits(user: UserLimits): boolean {
  return Object.keys(limitsOf(user, true)).length > 0;
}

/** A user. */
export interface UserRecord extends UserLimits {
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

/** A user whose SQS keys are ordinary tokens, for a backup that must hold no credential. */
export function withoutKeys<User extends StoredUser>(user: User): User {
  return { ...user, tokens: user.tokens.map(({ secret: _, accessKeyId: __, ...token }) => token) };
}

export function isPassword({ passwordHash }: TokenRecord): boolean {
  return passwordHash !== undefined;
}

/** The record of a user's password, if there is one. */
export function passwordOf(user: Pick<UserRecord, "tokens"> | undefined): TokenRecord | undefined {
  return user?.tokens.find(isPassword);
}

const DIGEST_BYTES = { sha256: 32, sha512: 64, md5: 16 } as const;
export type PasswordAlgorithm = keyof typeof DIGEST_BYTES;

export const PASSWORD_SALT_BYTES = 4;

/**
 * RabbitMQ's user `admin` is imported under another name, because the first user of a secured
 * cluster has that one. Its applications still log in as `admin`, while that user has no password
 * itself.
 */
export const IMPORTED_ADMIN = { loginName: "admin", name: "rabbitmq-admin" } as const;

const PASSWORD_HASH =
  /^(sha256|sha512|md5):((?:[A-Za-z0-9+/]{4}){0,22}[A-Za-z0-9+/]{3}[A-Za-z0-9+/=])$/;

/** Splits a password hash; `undefined` if it is invalid. */
export function parsePasswordHash(passwordHash: string):
  | {
    readonly algorithm: PasswordAlgorithm;
    readonly salt: Uint8Array;
    readonly digest: Uint8Array;
  }
  | undefined {
  const [, name, base64] = PASSWORD_HASH.exec(passwordHash) ?? [];
  if (base64 === undefined) return undefined;
  const algorithm = name as PasswordAlgorithm;
  const bytes = Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
  const digest = bytes.subarray(PASSWORD_SALT_BYTES);
  if (digest.length !== DIGEST_BYTES[algorithm]) return undefined;
  return { algorithm, salt: bytes.subarray(0, PASSWORD_SALT_BYTES), digest };
}

/** Validates a password hash. The message omits the value, which may be a password. */
export function passwordHashProblem(passwordHash: string): string | undefined {
  if (parsePasswordHash(passwordHash) !== undefined) return undefined;
  return "A password hash must be sha256:, sha512: or md5:, followed by a salt of 4 bytes and " +
    "the digest in Base64, as in RabbitMQ's password_hash";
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

/** A key for the SQS API. */
export interface AccessKey {
  readonly user: string;
  /** The token, used to verify signatures. */
  readonly secret: string;
}

/**
 * The publisher of a job from before the cluster had users, or recorded publishers. Every publisher
 * of its queue may read it. Any other publisher is a number from `publisherIdOf()`.
 */
export const ANY_PUBLISHER = 0;
