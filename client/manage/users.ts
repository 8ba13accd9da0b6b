/**
 * The users of the cluster, their permissions and their tokens.
 *
 * @module
 */

import type { UserRecord } from "../../queue/format/users.ts";
import type { ClientRuntime } from "../../runtime/runtime.ts";
import { ErrorCode, hashToken, type RequestOf } from "../../wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { FlowMQError, hasCode, removed } from "../common/errors.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import { waitOptionNames, type WaitOptions } from "../common/options.ts";
import { warnOnce } from "../common/warnings.ts";
import { processRandom } from "../common/secure_random.ts";

/** What a new token is for, and how long it counts. */
export interface TokenOptions extends WaitOptions {
  /** For people: where the token is used. */
  readonly label?: string | undefined;
  /** From this date on the token is refused; a number is in milliseconds since 1970. @default {never} */
  readonly endsAt?: Date | number | undefined;
  /**
   * Whether it is a key for the SQS API as well. Then the cluster keeps the token itself and not only its hash, as
   * signatures are checked by it. All nodes need FlowMQ 0.3.0 or later. @default {false}
   */
  readonly sqs?: boolean | undefined;
}

/** A new user or token. */
export interface UserWithToken {
  /** The user as the cluster has it. */
  readonly user: UserRecord;
  /** The new token. Keep it: nobody can show it again. */
  readonly token: string;
  /** With the option `sqs`: the access key id of programs that use the SQS API. The token is its secret access key. */
  readonly accessKeyId?: string;
}

const tokenOptionNames: OptionNames<TokenOptions> = [
  "label",
  "endsAt",
  "sqs",
  ...waitOptionNames,
];

/** The users of a cluster; see `Client.users`. All of this takes the permission `admin`. */
export class Users {
  readonly #core: ClientCore;

  /**
   * Made by `Client.users`.
   *
   * @ignore
   */
  constructor(core: ClientCore) {
    this.#core = core;
  }

  /**
   * Makes a user with a token. With the first user of a cluster, everybody has to log in: this client goes on as
   * that user, who has to be an admin.
   *
   * @param name 1 to 100 letters, digits, dots, dashes, underscores and @.
   * @param allow What the user may do, such as `["publish=orders.*", "monitor"]`. The verbs are `publish`,
   *   `consume`, `manage`, `monitor` and `admin`.
   * @param options What the token is for, how long it counts, timeout and abort signal.
   * @returns The user and the token.
   * @throws {FlowMQError} with code `userExists` when there is a user of this name.
   *
   * @example Usage
   * ```ts ignore
   * const { token } = await client.users.add("shop", ["publish=orders.*"]);
   * ```
   */
  async add(
    name: string,
    allow: readonly string[],
    options: TokenOptions = {},
  ): Promise<UserWithToken> {
    return await this.#withToken(name, { create: true, allow }, options);
  }

  /**
   * Changes what a user may do. This counts at once, also for clients that are connected.
   *
   * @param name The user.
   * @param allow All that the user may do from now on.
   * @param options Timeout and abort signal.
   * @returns The user.
   * @throws {FlowMQError} with code `userNotFound` when there is none.
   */
  async edit(
    name: string,
    allow: readonly string[],
    options: WaitOptions = {},
  ): Promise<UserRecord> {
    // The cluster takes what is missing for what is to stay.
    if (allow === undefined) {
      warnOnce(
        "edit without permissions",
        `leaves user ${name} unchanged: pass the permissions to users.edit()`,
      );
    }
    return await this.#set(name, { allow }, options);
  }

  /**
   * Removes a user and its tokens. The cluster closes the user's connections.
   *
   * @param name The user.
   * @param options Timeout and abort signal.
   * @throws {FlowMQError} with code `userNotFound` when there was none.
   */
  async remove(name: string, options: WaitOptions = {}): Promise<void> {
    const request = { kind: "removeUser", name } as const;
    const removal = this.#core.shards.ask(`remove user ${name}`, request, options);
    await removed(removal, ErrorCode.userNotFound);
  }

  /**
   * Lists the users.
   *
   * @param options Timeout and abort signal.
   * @returns All users, sorted by name; none in an open cluster.
   */
  async list(options: WaitOptions = {}): Promise<readonly UserRecord[]> {
    return (await this.#core.shards.ask("list users", { kind: "listUsers" }, options)).users;
  }

  /**
   * Gives a user one more token. To replace a token, add the new one, use it, and remove the old one.
   *
   * @param name The user.
   * @param options What the token is for, how long it counts, timeout and abort signal.
   * @returns The user and the token.
   * @throws {FlowMQError} with code `userNotFound` when there is no such user.
   */
  async addToken(name: string, options: TokenOptions = {}): Promise<UserWithToken> {
    return await this.#withToken(name, {}, options);
  }

  /**
   * Takes a token away. The cluster closes the connections that have logged in with it.
   *
   * @param name The user.
   * @param id The `hash` of the token, or as many of its first digits as tell it from the user's others. The token
   *   itself will do, too.
   * @param options Timeout and abort signal.
   * @throws {FlowMQError} with code `tokenNotFound` when the user has no such token, or several.
   * @throws {TypeError} when `id` is given and is not a string.
   */
  async removeToken(name: string, id: string, options: WaitOptions = {}): Promise<void> {
    if (id === undefined) {
      warnOnce(
        "removeToken without id",
        `revokes NO token of user ${name}: pass the token's hash to users.removeToken()`,
      );
      await this.#set(name, {}, options);
      return;
    }
    if (typeof id !== "string") {
      throw new TypeError(
        `Cannot take a token away from ${name} as its hash is not text: current value is ${id}`,
      );
    }
    const removal = this.#set(name, { removeToken: hashOrDigits(id) }, options);
    await removed(removal, ErrorCode.tokenNotFound);
  }

  async #withToken(
    name: string,
    change: UserChange,
    options: TokenOptions,
  ): Promise<UserWithToken> {
    const { label, endsAt, sqs = false, ...wait } = options;
    checkOptionNames("make a token", options, tokenOptionNames);
    const token = makeToken(this.#core.runtime.secureRandom);
    const addToken = {
      hash: hashToken(token),
      createdAtMs: 0,
      ...(label === undefined ? {} : { label }),
      ...(endsAt === undefined ? {} : { endsAtMs: endOf(endsAt) }),
    };
    const { settings } = this.#core;
    const ownToken = settings.token;
    const isFirst = change.create === true && (await this.list(wait)).length === 0;
    // As soon as the user is there everybody has to log in, this client too, which may not have the answer yet.
    if (isFirst) settings.token = token;
    try {
      if (!sqs) return { user: await this.#set(name, { ...change, addToken }, wait), token };
      const key = { ...addToken, secret: token };
      return {
        token,
        ...await this.#addKey({ name, create: false, ...change, addToken: key }, wait),
      };
    } catch (error) {
      if (!isFirst || !(error instanceof FlowMQError)) throw error;
      const { message, code, maybeApplied } = error;
      if (maybeApplied) {
        const doubt =
          `${message}. If user ${name} is there now, only this token lets you in: ${token}`;
        throw new FlowMQError(doubt, { code, maybeApplied, cause: error });
      }
      settings.token = ownToken;
      throw error;
    }
  }

  async #addKey(
    change: Omit<RequestOf<"setUserWithKey">, "kind">,
    options: WaitOptions,
  ): Promise<Omit<UserWithToken, "token">> {
    try {
      const user = await this.#ask({ kind: "setUserWithKey", ...change }, options);
      const { accessKeyId } = user.tokens.find(({ hash }) => hash === change.addToken.hash)!;
      return { user, accessKeyId: accessKeyId! };
    } catch (error) {
      if (!hasCode(error, ErrorCode.unknownRequest)) throw error;
      const message = "Cannot make a key for SQS before all nodes have FlowMQ 0.3.0 or later";
      throw new FlowMQError(message, { code: error.code, cause: error });
    }
  }

  #set(name: string, change: UserChange, options: WaitOptions): Promise<UserRecord> {
    return this.#ask({ kind: "setUser", name, create: false, ...change }, options);
  }

  async #ask(
    request: RequestOf<"setUser" | "setUserWithKey">,
    options: WaitOptions,
  ): Promise<UserRecord> {
    const what = `${request.create ? "add" : "change"} user ${request.name}`;
    return (await this.#core.shards.ask(what, request, options)).user;
  }
}

/** What a token is known by. Anything but digits is the token itself, which must not get into the log of the cluster. */
export function hashOrDigits(id: string): string {
  return /^[0-9a-f]*$/.test(id) ? id : hashToken(id);
}

type UserChange = Partial<Omit<RequestOf<"setUser">, "kind" | "name">>;

/** Numbers below are times in seconds, or none at all: as milliseconds they are before 1974. */
const END_MS_MIN = 100_000_000_000;

function endOf(endsAt: Date | number): number {
  const ms = Math.round(Number(endsAt));
  if (ms >= END_MS_MIN) return ms;
  throw new RangeError(
    "Cannot make a token whose end is neither a Date nor in milliseconds since 1970: " +
      `current value is ${endsAt}`,
  );
}

/** Makes a token that nobody can guess. The beginning tells people, and tools that look for secrets, what it is. */
export function makeToken(secureRandom: ClientRuntime["secureRandom"] = processRandom): string {
  const bytes = secureRandom(32);
  const text = btoa(String.fromCharCode(...bytes));
  return `fmq_${text.replaceAll("+", "-").replaceAll("/", "_").replace("=", "")}`;
}
