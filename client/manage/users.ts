/**
 * The users of the cluster, their permissions and their tokens.
 *
 * @module
 */

import {
  hasLimits,
  limitsOf,
  passwordHashProblem,
  USER_LIMITS,
  type UserLimits,
  type UserRecord,
} from "../../format/users.ts";
import type { ClientRuntime } from "../../lib/runtime/runtime.ts";
import {
  argumentRangeError,
  argumentTypeError,
  ErrorCode,
  hashToken,
  type RequestOf,
} from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { awaitRemoval, FlowMQError } from "../common/errors.ts";
import { checkOptionNames } from "../common/option_names.ts";
import { checkOptions, type WaitOptions } from "../common/options.ts";
import { processRandom, randomHex } from "../common/secure_random.ts";

/** Options for a new token. */
export interface TokenOptions extends WaitOptions {
  /** A human-readable label, such as where the token is used. */
  readonly label?: string | undefined;
  /** When the token expires. A number is milliseconds since the epoch. @default {never} */
  readonly endsAt?: Date | number | undefined;
  /**
   * Also makes the token a key for the SQS API. The cluster then stores the token itself, not only
   * its hash, because it needs it to verify signatures. @default {false}
   */
  readonly sqs?: boolean | undefined;
}

/** Options for {@linkcode Users.setPassword}. */
export interface PasswordOptions extends WaitOptions {
  /** Also replaces the user's permissions. */
  readonly allow?: readonly string[] | undefined;
  /** Creates the user, who then has no token. @default {false} */
  readonly create?: boolean | undefined;
}

/** A new user or token. */
export interface UserWithToken {
  /** The stored user. */
  readonly user: UserRecord;
  /** The new token. Store it now: it cannot be retrieved later. */
  readonly token: string;
  /**
   * With the `sqs` option: the access key id for SQS clients. The token is the secret access key.
   */
  readonly accessKeyId?: string;
}

/**
 * Manages the users of a cluster; see `Client.users`. Every method requires the `admin` permission.
 */
export class Users {
  readonly #core: ClientCore;

  /**
   * Use `Client.users` to get an instance.
   *
   * @ignore
   */
  constructor(core: ClientCore) {
    this.#core = core;
  }

  /**
   * Creates a user with a token. The first user must be an admin. Creating it enables
   * authentication for the cluster, and this client continues as that user.
   *
   * @param name 1 to 100 letters, digits, dots, dashes, underscores and @.
   * @param allow The permissions, such as `["publish=orders.*", "monitor"]`. The verbs are
   *   `publish`, `consume`, `cancel`, `manage`, `monitor`, `backup`, `login` and `admin`.
   * @param options The user's limits, the token's label and expiry, timeout and abort signal.
   * @returns The user and the token.
   * @throws {FlowMQError} with code `userExists` when the name is taken.
   *
   * @example Usage
   * ```ts ignore
   * const { token } = await client.users.add("shop", ["publish=orders.*"]);
   * ```
   */
  async add(
    name: string,
    allow: readonly string[],
    options: TokenOptions & UserLimits = {},
  ): Promise<UserWithToken> {
    const { maxConnections: _, maxChannels: __, maxConsumers: ___, ...token } = options;
    return await this.#withToken(name, { create: true, allow, ...checkedLimits(options) }, token);
  }

  /**
   * Changes a user's limits. Lowering one closes nothing.
   *
   * @param name The user.
   * @param limits The limits to change; 0 removes one.
   * @param options Timeout and abort signal.
   * @returns The user.
   * @throws {FlowMQError} with code `userNotFound` when the user does not exist.
   */
  async setLimits(
    name: string,
    limits: UserLimits,
    options: WaitOptions = {},
  ): Promise<UserRecord> {
    checkOptionNames("limit a user", limits, Object.values(USER_LIMITS));
    return await this.#set(name, checkedLimits(limits), options);
  }

  /**
   * Replaces a user's permissions. Takes effect immediately, including for connected clients.
   *
   * @param name The user.
   * @param allow The complete new list of permissions.
   * @param options Timeout and abort signal.
   * @returns The user.
   * @throws {FlowMQError} with code `userNotFound` when the user does not exist.
   * @throws {TypeError} when `allow` is missing.
   */
  async edit(
    name: string,
    allow: readonly string[],
    options: WaitOptions = {},
  ): Promise<UserRecord> {
    // Without `allow` the call would silently do nothing, because the cluster leaves omitted fields
    // unchanged.
    if (allow === undefined) {
      throw argumentTypeError(
        `Cannot change user ${name} without permissions: pass the complete new list`,
      );
    }
    return await this.#set(name, { allow }, options);
  }

  /**
   * Removes a user and its tokens. The cluster closes the user's connections.
   *
   * @param name The user.
   * @param options Timeout and abort signal.
   * @throws {FlowMQError} with code `userNotFound` when the user does not exist.
   * @throws {FlowMQError} with code `invalidArgument` when the user is the last admin.
   */
  async remove(name: string, options: WaitOptions = {}): Promise<void> {
    const request = { kind: "removeUser", name } as const;
    const removal = this.#core.shards.request(`remove user ${name}`, request, options);
    await awaitRemoval(removal, ErrorCode.userNotFound);
  }

  /**
   * Lists the users.
   *
   * @param options Timeout and abort signal.
   * @returns All users, sorted by name. Empty if the cluster has no authentication.
   */
  async list(options: WaitOptions = {}): Promise<readonly UserRecord[]> {
    return (await this.#core.shards.request("list users", { kind: "listUsers" }, options)).users;
  }

  /**
   * Adds a token to a user. To rotate a token, add the new one, deploy it, and remove the old one.
   *
   * @param name The user.
   * @param options The token's label and expiry, timeout and abort signal.
   * @returns The user and the token.
   * @throws {FlowMQError} with code `userNotFound` when the user does not exist.
   */
  async addToken(name: string, options: TokenOptions = {}): Promise<UserWithToken> {
    return await this.#withToken(name, {}, options);
  }

  /**
   * Sets or replaces a user's password, for AMQP logins and the RabbitMQ management routes, as far
   * as the user's `login` permissions allow. The cluster closes the connections that used another
   * one. The password is listed among the user's `tokens`, and {@linkcode removeToken} removes it.
   *
   * @param name The user.
   * @param passwordHash `sha256:`, `sha512:` or `md5:`, followed by a `password_hash` of RabbitMQ.
   * @param options The permissions, whether to create the user, timeout and abort signal.
   * @returns The user.
   * @throws {FlowMQError} with code `userNotFound`, or `userExists` with `create`.
   */
  async setPassword(
    name: string,
    passwordHash: string,
    options: PasswordOptions = {},
  ): Promise<UserRecord> {
    const { allow, create = false, ...wait } = options;
    checkOptions("set a password", options, ["allow", "create"]);
    // Checked here, because a plain password that is passed by mistake must not reach the log.
    const problem = passwordHashProblem(passwordHash);
    if (problem !== undefined) throw argumentRangeError(problem);
    const addToken = { hash: randomHex(this.#core.runtime, 32), createdAtMs: 0, passwordHash };
    const change = { name, create, addToken, ...(allow === undefined ? {} : { allow }) };
    return await this.#request({ kind: "setUserWithPassword", ...change }, wait);
  }

  /**
   * Revokes a token. The cluster closes the connections that authenticated with it.
   *
   * @param name The user.
   * @param id The token's `hash`, a prefix of it that is unique for this user, or the token itself.
   * @param options Timeout and abort signal.
   * @throws {FlowMQError} with code `tokenNotFound` when no token matches, or several do.
   * @throws {TypeError} when `id` is not a string.
   */
  async removeToken(name: string, id: string, options: WaitOptions = {}): Promise<void> {
    if (typeof id !== "string") {
      throw argumentTypeError(
        `Cannot revoke a token of user ${name}: its id must be a string, but is ${id}`,
      );
    }
    const hash = tokenHashOf(id);
    try {
      await awaitRemoval(this.#set(name, { removeToken: hash }, options), ErrorCode.tokenNotFound);
    } catch (error) {
      // The node quotes the hash, which the caller never passed. `id` may be a secret.
      if (hash !== id && error instanceof FlowMQError && error.code === ErrorCode.tokenNotFound) {
        error.message = `User ${name} has no such token: pass a whole token, ` +
          "or the first hexadecimal digits of its hash";
      }
      throw error;
    }
  }

  async #withToken(
    name: string,
    change: UserChange,
    options: TokenOptions,
  ): Promise<UserWithToken> {
    const { label, endsAt, sqs = false, ...wait } = options;
    checkOptions("create a token", options, ["label", "endsAt", "sqs"]);
    const token = makeToken(this.#core.runtime.secureRandom);
    const addToken = {
      hash: hashToken(token),
      createdAtMs: 0,
      ...(label === undefined ? {} : { label }),
      ...(endsAt === undefined ? {} : { endsAtMs: expiryMsOf(endsAt) }),
    };
    const { settings } = this.#core;
    const ownToken = settings.token;
    const isFirst = change.create === true && (await this.list(wait)).length === 0;
    // Switch to the new token before sending: authentication is required as soon as the first user
    // exists, which may be before this client gets the response.
    if (isFirst) settings.token = token;
    try {
      if (!sqs) return { user: await this.#set(name, { ...change, addToken }, wait), token };
      const key = { ...addToken, secret: token };
      const keyChange = { name, create: false, ...change, addToken: key };
      const user = await this.#request({ kind: "setUserWithKey", ...keyChange }, wait);
      const { accessKeyId } = user.tokens.find(({ hash }) => hash === key.hash)!;
      return { user, token, accessKeyId: accessKeyId! };
    } catch (error) {
      if (!isFirst || !(error instanceof FlowMQError)) throw error;
      const { message, code, maybeApplied } = error;
      if (maybeApplied) {
        const messageWithToken =
          `${message}. If user ${name} was created, only this token grants access: ${token}`;
        throw new FlowMQError(messageWithToken, { code, maybeApplied, cause: error });
      }
      settings.token = ownToken;
      throw error;
    }
  }

  #set(name: string, change: UserChange, options: WaitOptions): Promise<UserRecord> {
    return this.#request({ kind: "setUser", name, create: false, ...change }, options);
  }

  async #request(
    request: RequestOf<"setUser" | "setUserWithKey" | "setUserWithPassword"> & UserLimits,
    options: WaitOptions,
  ): Promise<UserRecord> {
    const what = `${request.create ? "add" : "change"} user ${request.name}`;
    const { shards } = this.#core;
    if (!hasLimits(request)) return (await shards.request(what, request, options)).user;
    return (await shards.request(what, { ...request, kind: "setUserWithLimits" }, options)).user;
  }
}

function checkedLimits(given: UserLimits): UserLimits {
  const limits = limitsOf(given, true);
  for (const [field, value] of Object.entries(limits)) {
    if (Number.isSafeInteger(value) && value >= 0) continue;
    throw argumentRangeError(`${field} must be a whole number, or 0 for no limit: got ${value}`);
  }
  return limits;
}

/**
 * Returns a token's hash or hash prefix. Anything but hex digits is the token itself, which must
 * never reach the cluster's log.
 */
export function tokenHashOf(id: string): string {
  return /^[0-9a-f]*$/.test(id) ? id : hashToken(id);
}

type UserChange = Partial<Omit<RequestOf<"setUser">, "kind" | "name">> & UserLimits;

/** Smaller numbers are probably seconds: as milliseconds, they are before 1974. */
const EXPIRY_MS_MIN = 100_000_000_000;

function expiryMsOf(endsAt: Date | number): number {
  const ms = Math.round(Number(endsAt));
  if (ms >= EXPIRY_MS_MIN) return ms;
  throw argumentRangeError(
    `Cannot create a token with endsAt ${endsAt}: ` +
      "it must be a Date or milliseconds since the epoch",
  );
}

/** Generates a random token. The prefix lets users and secret scanners recognize it. */
export function makeToken(secureRandom: ClientRuntime["secureRandom"] = processRandom): string {
  const bytes = secureRandom(32);
  const text = btoa(String.fromCharCode(...bytes));
  return `fmq_${text.replaceAll("+", "-").replaceAll("/", "_").replace("=", "")}`;
}
