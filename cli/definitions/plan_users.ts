/**
 * Plans the changes of users and their tokens. Access is granted before any is revoked, and the
 * operator always keeps the user, the token and the admin permission that the command runs with.
 *
 * @module
 */

import { randomHex } from "../../client/internal.ts";
import {
  isPassword,
  limitsOf,
  PASSWORD_SALT_BYTES,
  passwordOf,
  type TokenRecord,
  type UserLimits,
} from "../../format/users.ts";
import { omitUndefined } from "../../lib/runtime/omit_undefined.ts";
import { hashPassword, matchesPassword } from "../../lib/wire/format/password_hash.ts";
import { revokedPasswordsOf } from "../../server/queue/tables/revocations.ts";
import { isJoinUser } from "./cluster_state.ts";
import type { Path, TokenDefinition, UserDefinition } from "./model.ts";
import type { Planner } from "./planner.ts";
import { type Change, fieldChanges, type Step } from "./step.ts";

export function planUsers(planner: Planner, prune: boolean): void {
  const { state, definitions: { users } } = planner;
  if (users === undefined || users.length === 0 && !prune) return;
  if (!state.isAdmin) {
    const fix = "run the command as an admin, or remove the section";
    return planner.reject(["users"], `Managing users requires the permission admin: ${fix}`);
  }
  const current = new Map(state.users.map((user) => [user.name, user]));
  const stored = new Map(
    state.users.flatMap(({ name, tokens }) => tokens.map((one) => [`${name} ${one.hash}`, one])),
  );
  const first = state.operator === undefined && users.length > 0
    ? planFirstUser(planner)
    : undefined;
  if (first === false) return;

  const problemCount = planner.problems.length;

  planner.phase(
    users.filter(({ name }) => name !== first?.user.name),
    (user) => userStep(planner, user, current.get(user.name)?.allow),
  );
  if (planner.problems.length > problemCount) return;
  const tokens = users.flatMap(({ name, tokens = [] }) => tokens.map((token) => ({ name, token })));
  // A backup by a user without admin restores an SQS key as an ordinary token.
  const lostKeys = tokens.filter(({ name, token: { hash, sqs, secret } }) =>
    sqs && secret !== undefined && state.revoked !== undefined &&
    stored.has(`${name} ${hash}`) && stored.get(`${name} ${hash}`)!.accessKeyId === undefined
  );
  for (const { name, token } of lostKeys) stored.delete(`${name} ${token.hash}`);
  planner.phase(tokens.filter(({ token }) => token !== first?.token), ({ name, token }) => {
    const existing = stored.get(`${name} ${token.hash}`);
    if (existing === undefined) return tokenStep(planner, name, token);
    checkUnchanged(planner, token, existing);
    return undefined;
  });
  planner.phase(
    users,
    (user) => passwordStep(planner, user, passwordOf(current.get(user.name))),
  );
  planner.phase(users, (user) => limitsStep(user, current.get(user.name) ?? {}));
  for (const user of users) warnOfUnusablePassword(planner, user);
  if (prune) pruneUsers(planner, users);
}

function warnOfUnusablePassword({ notes }: Planner, user: UserDefinition): void {
  const { name, allow, password, passwordHash = password, path = [] } = user;
  if (!passwordHash || allow.some((one) => /^(admin$|login\b)/.test(one))) return;
  const message = `The password of user ${name} works nowhere: add a permission such as ` +
    "login=amqp:/ or login=management";
  notes.push({ path: [...path, "allow"], message });
}

/**
 * The first user enables authentication, so it must be an admin whose token the operator has.
 * Returns `false` if there is none.
 */
function planFirstUser(planner: Planner): { user: UserDefinition; token: TokenDefinition } | false {
  const { state: { tokenHash, nowMs }, definitions: { users = [] } } = planner;
  const first = users.filter(({ allow }) => allow.includes("admin"))
    .flatMap((user) => (user.tokens ?? []).map((token) => ({ user, token })))
    .find(({ token: { hash, secret, endsAtMs = Infinity } }) =>
      endsAtMs > nowMs && (hash === tokenHash || secret !== undefined)
    );
  if (first === undefined) {
    planner.reject(
      ["users"],
      "The cluster has no users, and the first one would lock you out: pass the token of an admin " +
        "in this file with --token-file, or first run: flowmq user add NAME --allow admin",
    );
    return false;
  }
  const { user, token } = first;
  const problemCount = planner.problems.length;
  planner.phase([user], () => {
    const addition = tokenStep(planner, user.name, token)?.request;
    if (addition?.kind !== "setUser" && addition?.kind !== "setUserWithKey") return undefined;
    const { change, path } = userStep(planner, user, undefined)!;
    const fields = [...change.fields!, { field: "token", to: idOf(token) }];
    return {
      change: { ...change, fields, warnings: ["all clients need a token from now on"] },
      request: { ...addition, create: true, allow: user.allow },
      path,
      ...(token.secret !== undefined && { token: token.secret }),
    };
  });
  return planner.problems.length === problemCount && first;
}

function userStep(
  planner: Planner,
  { name, allow: given, path = [] }: UserDefinition,
  current: readonly string[] | undefined,
): Step | undefined {
  const allow = [...new Set(given)].sort();
  const fields = fieldChanges({ allow: current }, { allow });
  if (fields.length === 0) return undefined;
  if (name === planner.state.operator?.name && !allow.includes("admin")) {
    return planner.reject(
      [...path, "allow"],
      `You are user ${name}, and would lose the permission admin: add it, or run the command as ` +
        "another admin",
    );
  }
  return {
    change: { action: current ? "update" : "create", kind: "user", name, fields },
    request: { kind: "setUser", name, create: current === undefined, allow },
    path,
  };
}

/**
 * An absent limit stays unchanged, so that an older file or an import lifts none. 0 removes one.
 */
function limitsStep(user: UserDefinition, current: UserLimits): Step | undefined {
  const { name, path } = user;
  const limits = limitsOf(user, true);
  const fields = fieldChanges({ ...limitsOf(current) }, { ...limitsOf({ ...current, ...limits }) });
  if (fields.length === 0) return undefined;
  return {
    change: { action: "update", kind: "user", name, fields },
    request: { kind: "setUserWithLimits", name, create: false, ...limits },
    path,
  };
}

function tokenStep(planner: Planner, name: string, token: TokenDefinition): Step | undefined {
  const { hash, label, endsAtMs, sqs, secret, secretProblem, path = [] } = token;
  const addToken = { hash, createdAtMs: 0, ...omitUndefined({ label, endsAtMs }) };
  const fields = fieldChanges({}, { label, ...fixedFieldsOf(endsAtMs, sqs) });
  const change: Change = { action: "create", kind: "token", name: idOf(token), of: name, fields };
  const user = { name, create: false };
  if (!sqs) return { change, request: { kind: "setUser", ...user, addToken }, path };
  if (secret !== undefined) {
    const request = { kind: "setUserWithKey", ...user, addToken: { ...addToken, secret } } as const;
    return { change, request, path };
  }
  return planner.reject(
    [...path, "secret"],
    `Cannot create an SQS key from its hash alone: ${secretProblem ?? "add its secret"}`,
  );
}

function removal(name: string, token: TokenRecord, path: Path | undefined): Step {
  return {
    change: isPassword(token)
      ? { action: "delete", kind: "password", name }
      : { action: "delete", kind: "token", name: idOf(token), of: name },
    request: { kind: "setUser", name, create: false, removeToken: token.hash },
    path,
  };
}

function passwordStep(
  planner: Planner,
  user: UserDefinition,
  stored: TokenRecord | undefined,
): Step | undefined {
  const { name, password, path = [] } = user;
  if (user.passwordHash === "") return stored && removal(name, stored, path);
  const current = stored?.passwordHash;
  if (password !== undefined && matchesPassword(current ?? "", password)) return undefined;
  // The cluster cannot recognize a revoked password under a new salt.
  const revoked = revokedPasswordsOf(name, planner.state.revoked ?? []);
  if (password !== undefined && revoked.some((hash) => matchesPassword(hash, password))) {
    return planner.reject(
      [...path, "password"],
      "This password was revoked: remove it, or replace it with a new one",
    );
  }
  const passwordHash = password === undefined
    ? user.passwordHash
    : hashPassword(password, crypto.getRandomValues(new Uint8Array(PASSWORD_SALT_BYTES)));
  if (passwordHash === undefined || passwordHash === current) return undefined;
  const addToken = { hash: randomHex({}, 32), createdAtMs: 0, passwordHash };
  return {
    change: { action: current === undefined ? "create" : "update", kind: "password", name },
    request: { kind: "setUserWithPassword", name, create: false, addToken },
    path: [...path, "passwordHash"],
  };
}

/** Tokens are immutable, and replacing one would disconnect its clients. */
function checkUnchanged(planner: Planner, token: TokenDefinition, stored: TokenRecord): void {
  const { path = [] } = token;
  const before = fixedFieldsOf(stored.endsAtMs, stored.accessKeyId !== undefined);
  for (const { field } of fieldChanges(before, fixedFieldsOf(token.endsAtMs, token.sqs))) {
    planner.reject(
      [...path, field],
      `Cannot change ${field} of token ${idOf(token)} from ${before[field] ?? "none"}: ` +
        "declare a new token instead",
    );
  }
  if (token.label !== undefined && token.label !== stored.label) {
    planner.notes.push({ path, message: `Token ${idOf(token)} keeps its original label` });
  }
}

function fixedFieldsOf(endsAtMs: number | undefined, sqs = false): Record<string, unknown> {
  const expiresAt = endsAtMs === undefined ? undefined : new Date(endsAtMs).toISOString();
  return { expiresAt, sqs: sqs || undefined };
}

function pruneUsers(planner: Planner, users: readonly UserDefinition[]): void {
  const { state: { operator, tokenHash, users: current }, notes } = planner;
  const declared = new Map(users.map((user) => [user.name, user]));
  const revoked = current.flatMap(({ name, tokens }) => {
    const { tokens: wanted, password, passwordHash = password, path } = declared.get(name) ?? {};
    if (wanted === undefined) {
      if (declared.has(name) && passwordHash === undefined && tokens.some(isPassword)) {
        const message = `Keeping the password of user ${name}: to remove it, set passwordHash: ""`;
        notes.push({ message });
      }
      return [];
    }
    const isWanted = (token: TokenRecord): boolean =>
      isPassword(token)
        ? passwordHash !== undefined
        : wanted.some(({ hash }) => hash === token.hash);
    return tokens.filter((token) => !isWanted(token)).map((token) => ({ name, token, path }));
  });
  planner.phase(revoked, ({ name, token, path }) => {
    if (token.hash !== tokenHash) return removal(name, token, path);
    notes.push({ message: `Keeping token ${idOf(token)} of user ${name}: this command uses it` });
    return undefined;
  });
  planner.phase(
    current.filter((one) => !declared.has(one.name) && !isJoinUser(one)),
    ({ name }) => {
      if (name !== operator?.name) {
        const request = { kind: "removeUser", name } as const;
        return { change: { action: "delete", kind: "user", name }, request, path: ["users"] };
      }
      notes.push({ message: `Keeping user ${name}: this command runs as that user` });
      return undefined;
    },
  );
}

/** The id that `flowmq user ls` shows. */
function idOf({ hash }: { readonly hash: string }): string {
  return hash.slice(0, 12);
}
