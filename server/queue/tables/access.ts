/**
 * Authentication and authorization: the table of users, with their tokens and permissions.
 *
 * @module
 */

import {
  covers,
  coversPrefix,
  isGrantable,
  type ParsedPermission,
  parsePermission,
  permissionProblem,
  type Verb,
  VERBS,
} from "../../../format/rules/permissions.ts";
import {
  type AccessKey,
  hasLimits,
  isPassword,
  passwordHashProblem,
  type StoredUser,
  type UserChanges,
  type UserRecord,
  withoutSecrets,
} from "../../../format/users.ts";
import { invariant } from "../structures/invariant.ts";
import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import type { AccessCounters, UserSnapshot } from "../../../format/machine_snapshot.ts";
import { isReplyQueue, isReplyQueueOf } from "../../../format/reply_queue.ts";
import { hasFeature } from "../../../format/feature_level.ts";

/** The count of a `join` permission; `undefined` for any other permission. */
function joinCountOf(permission: string): number | undefined {
  const [, count] = /^join=(0|[1-9]\d{0,3})$/.exec(permission) ?? [];
  return count === undefined ? undefined : Number(count);
}

/**
 * Validates a user name. Returns an error message, or `undefined` if it is valid.
 *
 * The character set is restricted, because names appear in logs, tables and shell commands.
 */
export function userNameProblem(name: string): string | undefined {
  // Some Unicode letters are invisible, and would let two names look the same.
  const isVisible = !/\p{Default_Ignorable_Code_Point}/u.test(name);
  if (isVisible && /^[\p{L}\p{N}][\p{L}\p{N}._@-]{0,99}$/u.test(name)) return undefined;
  return `${JSON.stringify(name)} is not a valid user name: use 1 to 100 letters, digits, dots, ` +
    "dashes, underscores and @, starting with a letter or digit";
}

/**
 * The users of a cluster. Shard 0 changes them, and every other shard has a copy, so that its
 * leader can authorize requests from its own log.
 *
 * Each change has a revision, from which the reconciler determines what a copy lacks.
 */
export class AccessTable {
  /** See `revocations.ts`. Copies have none. */
  readonly revoked: Set<string> = new Set();
  readonly #users = new Map<string, StoredUser>();
  /** By user: the revision of the last change. */
  readonly #changedAt = new Map<string, number>();
  #revision = 0;
  /**
   * The revision of the last removal. A copy older than that has deleted users, and needs a full
   * update.
   */
  #removedAt = 0;
  /** By hash. */
  readonly #tokens = new Map<string, { readonly user: string; readonly endsAtMs: number }>();
  /** By access key id: the tokens that are keys for the SQS API. Copies have none. */
  readonly #keys = new Map<string, { readonly hash: string; readonly secret: string }>();
  /** Caches the results of `allows`, by verb, user and queue. */
  readonly #permissionCache = new Map<string, boolean>();

  /** Whether there are no users, in which case everything is allowed without authentication. */
  get isOpen(): boolean {
    return this.#users.size === 0;
  }

  get size(): number {
    return this.#users.size;
  }

  /** Incremented by each change. A copy has the revision that it was last updated to. */
  get revision(): number {
    return this.#revision;
  }

  find(name: string): StoredUser | undefined {
    return this.#users.get(name);
  }

  /** All users, sorted by name. */
  list(): UserRecord[] {
    return this.listWithSecrets().map(withoutSecrets);
  }

  /** Like `list`, with secrets. For storage only, never for display. */
  listWithSecrets(): StoredUser[] {
    return [...this.#users.values()].sort((a, b) => a.name < b.name ? -1 : 1);
  }

  /** The changes that a copy at this revision lacks. */
  changesSince(revision: number): UserChanges {
    const since = revision < this.#removedAt ? 0 : revision;
    const users = this.list().filter(({ name }) => this.#changedAt.get(name)! > since);
    return { since, revision: this.#revision, users };
  }

  /** Whether any user has the token with this hash, even if it has expired. */
  hasToken(tokenHash: string): boolean {
    return this.#tokens.has(tokenHash);
  }

  /**
   * The owner of the token with this hash; `undefined` if it is unknown, or expired at this date.
   */
  login(tokenHash: string, dateMs: number): string | undefined {
    const token = this.#tokens.get(tokenHash);
    return token === undefined || token.endsAtMs <= dateMs ? undefined : token.user;
  }

  /**
   * The owner and secret of a key for the SQS API; `undefined` if {@linkcode login} would reject
   * it.
   */
  findKey(accessKeyId: string, dateMs: number): AccessKey | undefined {
    const key = this.#keys.get(accessKeyId);
    const user = key && this.login(key.hash, dateMs);
    return user === undefined ? undefined : { user, secret: key!.secret };
  }

  /** Whether a user has a permission on a queue. */
  allows(user: string, verb: Verb, queue: string): boolean {
    const cacheKey = `${verb} ${user} ${queue}`;
    const known = this.#permissionCache.get(cacheKey);
    if (known !== undefined) return known;
    if (this.#permissionCache.size >= PERMISSION_CACHE_MAX) this.#permissionCache.clear();
    const isAllowed = isReplyQueue(queue)
      ? this.#mayUseReplies(user, verb, queue)
      : this.#permissions(user).some((permission) => covers(permission, verb, queue));
    this.#permissionCache.set(cacheKey, isAllowed);
    return isAllowed;
  }

  /** Whether a user has a permission on every name that starts with a prefix. */
  allowsPrefix(user: string, verb: Verb, prefix: string, isLocal = false): boolean {
    return this.#permissions(user).some((one) => coversPrefix(one, verb, prefix, isLocal));
  }

  /**
   * A user who may publish to any queue may also send requests, and so may use their own reply
   * queues.
   */
  #mayUseReplies(user: string, verb: Verb, queue: string): boolean {
    if (this.allowsSome(user, "admin")) return true;
    return (verb === "consume" || verb === "manage") && isReplyQueueOf(user, queue) &&
      this.allowsSome(user, "publish");
  }

  /** Whether a user has a permission on at least one queue, or a cluster-wide one. */
  allowsSome(user: string, verb: Verb): boolean {
    return this.#permissions(user).some((one) => one.verb === "admin" || one.verb === verb);
  }

  /**
   * How many more nodes a user may add; `undefined` without a `join` permission. Admins are not
   * limited.
   */
  joinsLeft(user: string): number | undefined {
    return this.#users.get(user)?.allow.map(joinCountOf).find((count) => count !== undefined);
  }

  /** Decrements a user's `join` permission. */
  countJoin(name: string): void {
    const user = this.#users.get(name)!;
    const left = `join=${this.joinsLeft(name)! - 1}`;
    const others = user.allow.filter((permission) => joinCountOf(permission) === undefined);
    this.put({ ...user, allow: [...others, left].sort() });
  }

  /** Whether a user may see a queue and its statistics. */
  sees(user: string, queue: string): boolean {
    if (isReplyQueue(queue)) return VERBS.some((verb) => this.allows(user, verb, queue));
    // A listing checks every name once, so the cache would only cost time.
    return this.#permissions(user).some((one) => VERBS.some((verb) => covers(one, verb, queue)));
  }

  /** Adds or replaces a user. */
  put(user: StoredUser): void {
    this.#delete(user.name);
    this.#add(user, ++this.#revision);
  }

  remove(name: string): void {
    this.#delete(name);
    this.#removedAt = ++this.#revision;
  }

  /** Applies changes to a copy. */
  update({ since, revision, users }: UserChanges): void {
    // Remove first, because a token may have moved from one user to another.
    for (const name of since === 0 ? [...this.#users.keys()] : users.map(({ name }) => name)) {
      this.#delete(name);
    }
    for (const user of users) this.#add(user, revision);
    this.#revision = revision;
  }

  /** The revision counters; `undefined` if there never was a user. */
  get numbers(): AccessCounters | undefined {
    if (this.#revision === 0) return undefined;
    return { revision: this.#revision, removedAt: this.#removedAt };
  }

  capture(): UserSnapshot[] {
    return this.listWithSecrets()
      .map((user) => ({ ...user, changedAt: this.#changedAt.get(user.name)! }));
  }

  restoreNumbers({ revision, removedAt }: AccessCounters): void {
    this.#revision = revision;
    this.#removedAt = removedAt;
  }

  restore({ changedAt, ...user }: UserSnapshot): void {
    this.#add(user, changedAt);
  }

  checkInvariants(): void {
    let tokens = 0;
    for (const user of this.#users.values()) {
      const changedAt = this.#changedAt.get(user.name) ?? Infinity;
      invariant(changedAt <= this.#revision, "A user's revision is not in the future");
      for (const { hash } of user.tokens) {
        invariant(this.#tokens.get(hash)?.user === user.name, "A token belongs to its user");
        tokens++;
      }
    }
    invariant(tokens === this.#tokens.size, "A token belongs to one user");
    invariant(this.#changedAt.size === this.#users.size, "Only users have revisions");
    const isKept = this.#keys.values().every(({ hash }) => this.#tokens.has(hash));
    invariant(isKept, "Every access key is a user's token");
  }

  #add(user: StoredUser, revision: number): void {
    this.#permissionCache.clear();
    this.#users.set(user.name, user);
    this.#changedAt.set(user.name, revision);
    for (const { hash, endsAtMs = Infinity, accessKeyId, secret } of user.tokens) {
      this.#tokens.set(hash, { user: user.name, endsAtMs });
      if (accessKeyId !== undefined && secret !== undefined) {
        this.#keys.set(accessKeyId, { hash, secret });
      }
    }
  }

  #delete(name: string): void {
    for (const { hash, accessKeyId = "" } of this.#users.get(name)?.tokens ?? []) {
      this.#tokens.delete(hash);
      this.#keys.delete(accessKeyId);
    }
    this.#users.delete(name);
    this.#changedAt.delete(name);
    this.#permissionCache.clear();
  }

  #permissions(user: string): ParsedPermission[] {
    return this.#users.get(user)?.allow.map(parsePermission) ?? [];
  }
}

/** The size limit of the permission cache. */
const PERMISSION_CACHE_MAX = 10_000;

/** The tokens of all admins. Passwords do not count, because they cannot manage users. */
export function adminTokensOf(users: readonly UserRecord[]): UserRecord["tokens"] {
  return users.filter(({ allow }) => allow.includes("admin"))
    .flatMap(({ tokens }) => tokens.filter((token) => !isPassword(token)));
}

/** When the last admin token expires: `Infinity` for never, `-Infinity` if there is none. */
export function lastAdminExpiryMs(users: readonly UserRecord[]): number {
  return Math.max(-Infinity, ...adminTokensOf(users).map(({ endsAtMs = Infinity }) => endsAtMs));
}

/** The hash of a user's first expired token, if the user has no capacity for another token. */
export function expiredTokenToEvict({ tokens }: UserRecord, dateMs: number): string | undefined {
  if (tokens.length < COMMAND_BOUNDS.tokensMax) return undefined;
  return tokens.find(({ endsAtMs = Infinity }) => endsAtMs <= dateMs)?.hash;
}

/** Whether a change removes a permission or token from a user, or shortens a token's validity. */
export function losesAccess(before: UserRecord, after: UserRecord | undefined): boolean {
  if (after === undefined) return true;
  return before.allow.some((permission) => !after.allow.includes(permission)) ||
    before.tokens.some(({ hash, endsAtMs = Infinity }) => {
      const token = after.tokens.find((token) => token.hash === hash);
      return token === undefined || (token.endsAtMs ?? Infinity) < endsAtMs;
    });
}

/** Validates a user at a feature level. Returns an error message, or `undefined` if it is valid. */
export function userProblem(user: UserRecord, level: number): string | undefined {
  const { name, allow, tokens } = user;
  const { permissionsMax, tokensMax, labelLengthMax } = COMMAND_BOUNDS;
  if (allow.length > permissionsMax) {
    return `A user can have at most ${permissionsMax} permissions: ${name} would have ${allow.length}`;
  }
  if (tokens.length > tokensMax) {
    return `A user can have at most ${tokensMax} tokens: ${name} would have ${tokens.length}. ` +
      `Remove one with: flowmq token rm ${name} ID`;
  }
  const label = tokens.find(({ label = "" }) => label.length > labelLengthMax);
  if (label !== undefined) return `A token label must be at most ${labelLengthMax} characters`;
  const hash = tokens.find(({ hash }) => !/^[0-9a-f]{64}$/.test(hash));
  if (hash !== undefined) return "A token hash must be 64 lowercase hexadecimal digits";
  const joins = hasFeature(level, "members")
    ? allow.filter((permission) => joinCountOf(permission) !== undefined)
    : [];
  if (joins.length > 1) {
    return `A user can have only one join permission: ${name} would have ${joins}`;
  }
  const tooNew = allow.find((permission) => {
    const { verb, isLocal } = parsePermission(permission);
    return !isGrantable(verb, level) || isLocal && !hasFeature(level, "localPermissions");
  });
  if (tooNew !== undefined) {
    return `The permission ${JSON.stringify(tooNew)} needs feature level 4`;
  }
  return userNameProblem(name) ?? newerFieldsProblem(user, level) ??
    allow.filter((permission) => !joins.includes(permission)).map(permissionProblem).find((
      problem,
    ) => problem !== undefined);
}

/** Validates a user's limits and password. */
function newerFieldsProblem(user: UserRecord, level: number): string | undefined {
  const { name, tokens } = user;
  if (hasLimits(user) && !hasFeature(level, "userLimits")) {
    return "User limits need feature level 5";
  }
  const [password, another] = tokens.filter(isPassword);
  if (password === undefined) return undefined;
  if (!hasFeature(level, "passwords")) {
    return "Passwords need feature level 4";
  }
  if (another !== undefined) return `A user can have only one password: ${name} would have more`;
  return passwordHashProblem(password.passwordHash!);
}
