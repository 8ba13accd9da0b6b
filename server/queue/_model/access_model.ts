/**
 * The users of the reference model.
 *
 * @module
 */

import type { TokenRecord, UserRecord } from "../../../format/users.ts";
import type { CommandOf } from "../../../format/commands.ts";
import type { RevokedLogins } from "../messages/effects.ts";
import { type ModelReply, refused } from "./model_reply.ts";

export class AccessModel {
  /** Sorted by name. */
  users: readonly UserRecord[] = [];
  /** The hashes of the valid tokens that were removed at feature level 7. */
  readonly #revoked: string[] = [];
  readonly #level: () => number;

  constructor(level: () => number) {
    this.#level = level;
  }

  /** Whether a user exists and is an admin. */
  isAdmin(name: string | undefined): boolean {
    return this.#find(name)?.allow.includes("admin") ?? false;
  }

  has(name: string): boolean {
    return this.#find(name) !== undefined;
  }

  set(command: CommandOf<"setUser">, dateMs: number, ended: RevokedLogins[]): ModelReply {
    const { name, create, addToken: added, removeToken: removed } = command;
    const before = this.#find(name);
    if (!create && before === undefined) return refused("userNotFound");
    if (added !== undefined && this.#revoked.includes(added.hash)) {
      return refused("invalidArgument");
    }
    const owner = this.users.find(({ tokens }) => tokens.some(({ hash }) => hash === added?.hash));
    if (owner !== undefined) {
      return owner === before ? { kind: "user", user: before } : refused("invalidArgument");
    }
    if (create && before !== undefined) return refused("userExists");
    const allow = command.allow === undefined ? before?.allow ?? [] : sorted(command.allow);
    const tokens: TokenRecord[] = [...before?.tokens ?? []];
    if (removed !== undefined) {
      const places = tokens.flatMap(({ hash }, at) => hash.startsWith(removed) ? [at] : []);
      if (places.length !== 1) return refused("tokenNotFound");
      tokens.splice(places[0]!, 1);
    }
    if (added !== undefined) tokens.push({ ...added, createdAtMs: dateMs });
    const user = { name, allow, tokens };
    const others = this.users.filter((user) => user !== before);
    if (!this.#replace([...others, user], dateMs, ended)) return refused("invalidArgument");
    return { kind: "user", user };
  }

  remove(name: string, dateMs: number, ended: RevokedLogins[]): ModelReply {
    const user = this.#find(name);
    if (user === undefined) return refused("userNotFound");
    const isDone = this.#replace(this.users.filter((one) => one !== user), dateMs, ended);
    return isDone ? { kind: "ok" } : refused("invalidArgument");
  }

  /**
   * Replaces the users. Returns `false` instead if users would remain, but no admin among them has
   * a valid token.
   */
  #replace(users: readonly UserRecord[], dateMs: number, ended: RevokedLogins[]): boolean {
    const managers = users.filter(({ allow, tokens }) =>
      allow.includes("admin") && tokens.some(({ endsAtMs }) => !endsAtMs || endsAtMs > dateMs)
    );
    if (users.length > 0 && managers.length === 0) return false;
    const before = this.users;
    this.users = users.toSorted((a, b) => a.name < b.name ? -1 : 1);
    if (before.length === 0) ended.push({});
    for (const { name, allow, tokens } of before) {
      const now = this.#find(name);
      const hashes = now?.tokens.map(({ hash }) => hash) ?? [];
      for (const { hash, endsAtMs = Infinity } of this.#level() >= 7 ? tokens : []) {
        if (endsAtMs > dateMs && !hashes.includes(hash)) this.#revoked.push(hash);
      }
      const isLess = now === undefined ||
        allow.some((permission) => !now.allow.includes(permission)) ||
        tokens.some(({ hash }) => !hashes.includes(hash));
      if (isLess) ended.push({ user: name });
    }
    return true;
  }

  #find(name: string | undefined): UserRecord | undefined {
    return this.users.find((user) => user.name === name);
  }
}

function sorted(allow: readonly string[]): string[] {
  return allow.filter((permission, at) => allow.indexOf(permission) === at).toSorted();
}
