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
import { lastAdminExpiryMs, losesAccess, userProblem } from "../tables/access.ts";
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
  if (addToken !== undefined && access.hasToken(addToken.hash)) {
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
  const replaced = addToken && isPassword(addToken) ? tokens.find(isPassword) : undefined;
  const isSamePassword = replaced !== undefined && replaced.passwordHash === addToken?.passwordHash;
  if (addToken !== undefined && !isSamePassword) {
    tokens = [...tokens.filter((token) => token !== replaced), {
      ...addToken,
      createdAtMs: Math.max(0, tables.calendarMs),
      ...(addToken.secret === undefined ? {} : { accessKeyId: accessKeyIdOf(addToken.hash) }),
    }];
  }
  const user = { name, allow, tokens, ...limitsOf({ ...before, ...limitsOf(command, true) }) };
  const problem = userProblem(user, tables.level);
  if (problem !== undefined) return refused("invalidArgument", problem);
  return applyUserChange(tables, name, user) ?? { kind: "user", user: withoutSecrets(user) };
}

export function removeUser(tables: ShardTables, name: string): Reply {
  const rejection = checkShard(tables, true);
  if (rejection !== undefined) return rejection;
  if (tables.access.find(name) === undefined) return userNotFound(name);
  return applyUserChange(tables, name, undefined) ?? OK;
}

/** Adds the users of a backup. Existing users and tokens are unchanged. */
export function restoreUsers(tables: ShardTables, command: CommandOf<"restoreUsers">): Reply {
  const rejection = checkShard(tables, true);
  if (rejection !== undefined) return rejection;
  const { access, calendarMs, level, limits: { users: usersMax } } = tables;
  const missing = command.users.filter(({ name }) => access.find(name) === undefined)
    .map((user) => ({ ...user, tokens: user.tokens.filter(({ hash }) => !access.hasToken(hash)) }));
  const problem = missing.map((user) => userProblem(user, level))
    .find((problem) => problem !== undefined);
  if (problem !== undefined) return refused("invalidArgument", problem);
  if (access.size + missing.length > usersMax) return limitReached("users", usersMax);
  if (missing.length === 0) return OK;
  if (lastAdminExpiryMs([...access.list(), ...missing]) <= calendarMs) {
    return refused(
      "invalidArgument",
      "No admin would have a valid token after restoring these users",
    );
  }
  changeAndRevoke(tables, () => {
    for (const user of missing) access.put(user);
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
