/**
 * Commands that change users. Shard 0 owns the users; the other shards have copies.
 *
 * While any user exists, an admin must be able to authenticate. The first user must therefore be an
 * admin with a token, and the last such admin can be removed only after all other users.
 *
 * @module
 */

import {
  accessKeyIdOf,
  isPassword,
  limitsOf,
  type StoredUser,
  withoutSecrets,
} from "../../../format/users.ts";
import { adminTokensOf, lastAdminExpiryMs, losesAccess, userProblem } from "../tables/access.ts";
import { leakingLinkProblem } from "../tables/leaking_link.ts";
import { addRevocations, revocationOf } from "../tables/revocations.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import type { CommandOf } from "../../../format/commands.ts";
import { limitReached, OK, refused, type Reply } from "../../../format/replies.ts";
import type { ShardTables } from "./shard_tables.ts";

/** Creates or updates a user. */
export function setUser(tables: ShardTables, command: CommandOf<"setUser">): Reply {
  const { name, create, addToken, removeToken } = command;
  const { access, limits: { users: usersMax } } = tables;
  const rejection = checkShard(tables, true);
  if (rejection !== undefined) return rejection;
  const before = access.find(name);
  if (before === undefined && !create) return userNotFound(name);
  if (addToken !== undefined && access.revoked.has(revocationOf(name, addToken))) {
    const what = isPassword(addToken) ? "This password" : `Token ${addToken.hash.slice(0, 12)}`;
    return refused(
      "invalidArgument",
      `${what} was revoked: remove it, or replace it with a new one`,
    );
  }
  // A backup without secrets restores an SQS key as an ordinary token, which gets its secret here.
  const lostKey = addToken?.secret !== undefined && hasFeature(tables.level, "revocations")
    ? before?.tokens.find(({ hash, secret }) => hash === addToken.hash && secret === undefined)
    : undefined;
  if (addToken !== undefined && lostKey === undefined && access.hasToken(addToken.hash)) {
    const isRetry = before?.tokens.some(({ hash }) => hash === addToken.hash);
    if (isRetry) return { kind: "user", user: withoutSecrets(before!) };
    return refused("invalidArgument", "This token belongs to another user: create a new one");
  }
  if (before !== undefined && create) {
    return refused("userExists", `User ${name} already exists`);
  }
  if (before === undefined && access.size >= usersMax) return limitReached("users", usersMax);
  const allow = [...new Set(command.allow ?? before?.allow)].sort();
  let tokens = before?.tokens ?? [];
  if (removeToken !== undefined) {
    const found = tokens.filter(({ hash }) => removeToken !== "" && hash.startsWith(removeToken));
    if (found.length !== 1) return tokenNotFound(name, removeToken, found.length);
    tokens = tokens.filter((token) => token !== found[0]);
  }
  // A new password replaces the old one. The same one keeps its record, and so its connections.
  const replaced = addToken && isPassword(addToken) ? tokens.find(isPassword) : lostKey;
  const isSamePassword = replaced !== lostKey && replaced?.passwordHash === addToken?.passwordHash;
  if (addToken !== undefined && !isSamePassword) {
    tokens = [...tokens.filter((token) => token !== replaced), {
      ...addToken,
      createdAtMs: Math.max(0, tables.calendarMs),
      ...(addToken.secret === undefined ? {} : { accessKeyId: accessKeyIdOf(addToken.hash) }),
    }];
  }
  const user = { name, allow, tokens, ...limitsOf({ ...before, ...limitsOf(command, true) }) };
  const problem = userProblem(user, tables.level) ??
    (before !== undefined && hasFeature(tables.level, "revocations")
      ? leakingLinkProblem(tables.catalog!, before, user)
      : undefined);
  if (problem !== undefined) return refused("invalidArgument", problem);
  return applyUserChange(tables, name, user) ?? { kind: "user", user: withoutSecrets(user) };
}

export function removeUser(tables: ShardTables, name: string): Reply {
  const rejection = checkShard(tables, true);
  if (rejection !== undefined) return rejection;
  if (tables.access.find(name) === undefined) return userNotFound(name);
  return applyUserChange(tables, name, undefined) ?? OK;
}

/**
 * Adds the users and revocations of a backup. Existing users lose the tokens that it has revoked,
 * and existing admins get their saved tokens, because a rebuilt cluster starts with an old one.
 */
export function restoreUsers(tables: ShardTables, command: CommandOf<"restoreUsers">): Reply {
  const rejection = checkShard(tables, true);
  if (rejection !== undefined) return rejection;
  const { access, calendarMs, level, limits: { users: usersMax } } = tables;
  const savedRevocations = hasFeature(level, "revocations") ? command.revoked : undefined;
  // The cluster's own revocations come last, so that the limit drops those of the backup first.
  const revoked = new Set([
    ...new Set(savedRevocations).difference(access.revoked),
    ...access.revoked,
  ]);
  const validTokensOf = ({ name, tokens }: StoredUser): StoredUser["tokens"] =>
    tokens.filter((token) => !revoked.has(revocationOf(name, token)));
  const saved = command.users.map((user) => ({
    ...user,
    tokens: validTokensOf(user).filter(({ hash }) => !access.hasToken(hash)),
  }));
  const missing = saved.filter(({ name }) => access.find(name) === undefined);
  const admins = savedRevocations ? saved.filter(({ allow }) => allow.includes("admin")) : [];
  const existing = access.listWithSecrets().map((user) => {
    const kept = validTokensOf(user);
    const same = user.allow.includes("admin")
      ? admins.filter(({ name }) => name === user.name)
      : [];
    const added = adminTokensOf(same).filter(({ endsAtMs = Infinity }) => endsAtMs > calendarMs);
    if (kept.length === user.tokens.length && added.length === 0) return user;
    return { ...user, tokens: [...kept, ...added].slice(0, COMMAND_BOUNDS.tokensMax) };
  });
  const changed = [...existing.filter((user) => user !== access.find(user.name)), ...missing];
  const problem = changed.map((user) => userProblem(user, level))
    .find((problem) => problem !== undefined);
  if (problem !== undefined) return refused("invalidArgument", problem);
  if (access.size + missing.length > usersMax) return limitReached("users", usersMax);
  if (changed.length > 0 && lastAdminExpiryMs([...existing, ...missing]) <= calendarMs) {
    return refused(
      "invalidArgument",
      "No admin would have a valid token after restoring these users",
    );
  }
  access.revoked.clear();
  addRevocations(access.revoked, revoked);
  changeAndRevoke(tables, () => {
    for (const user of changed) access.put(user);
  });
  return OK;
}

/** Updates a shard's copy of the users. */
export function copyUsers(tables: ShardTables, command: CommandOf<"copyUsers">): Reply {
  const rejection = checkShard(tables, false);
  if (rejection !== undefined) return rejection;
  const { access } = tables;
  const { since, revision } = command;
  if (since <= access.revision && revision > access.revision) {
    changeAndRevoke(tables, () => access.update(command));
  }
  return { kind: "usersCopied", revision: access.revision };
}

/** Rejects a user command that was sent to the wrong shard. */
function checkShard({ shard }: ShardTables, needsShardZero: boolean): Reply | undefined {
  if ((shard === 0) === needsShardZero) return undefined;
  return refused(
    "invalidArgument",
    `Wrong shard ${shard}: shard 0 owns the users, and the other shards have copies`,
  );
}

/**
 * Updates or removes a user. Returns a rejection instead if users would remain, but no admin among
 * them could authenticate.
 */
function applyUserChange(
  tables: ShardTables,
  name: string,
  after: StoredUser | undefined,
): Reply | undefined {
  const { access, calendarMs } = tables;
  const users = access.list().filter((user) => user.name !== name);
  if (after !== undefined) users.push(after);
  if (users.length > 0 && lastAdminExpiryMs(users) <= calendarMs) {
    return refused(
      "invalidArgument",
      access.isOpen
        ? "The first user must have the admin permission and a token, or no user could create others"
        : `User ${name} is the only admin with a valid token: add another one first`,
    );
  }
  if (hasFeature(tables.level, "revocations")) {
    // Expired tokens are left out, or short-lived ones would soon displace all real revocations.
    const removed = access.find(name)?.tokens.filter(({ hash, endsAtMs = Infinity }) =>
      endsAtMs > calendarMs && !after?.tokens.some((token) => token.hash === hash)
    );
    addRevocations(access.revoked, removed?.map((token) => revocationOf(name, token)) ?? []);
  }
  changeAndRevoke(tables, () => after === undefined ? access.remove(name) : access.put(after));
  return undefined;
}

/** Applies a change of the users, and disconnects users who lose access. */
function changeAndRevoke({ access, effects }: ShardTables, change: () => void): void {
  const before = access.listWithSecrets();
  const wasOpen = access.isOpen;
  change();
  if (wasOpen && !access.isOpen) effects.loginsEnded.push({});
  for (const user of before) {
    const after = access.find(user.name);
    if (after !== user && losesAccess(user, after)) effects.loginsEnded.push({ user: user.name });
  }
}

function userNotFound(name: string): Reply {
  return refused("userNotFound", `User ${JSON.stringify(name)} not found`);
}

function tokenNotFound(name: string, digits: string, count: number): Reply {
  const what = count === 0 ? "no token that starts" : `${count} tokens that start`;
  return refused("tokenNotFound", `User ${name} has ${what} with ${JSON.stringify(digits)}`);
}
