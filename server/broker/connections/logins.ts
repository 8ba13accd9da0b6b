/**
 * Authenticates clients against this node's copy of the users. Each shard's leader handles
 * authorization (`authorizer.ts`).
 *
 * @module
 */

import { hostOf } from "../listeners/port.ts";
import { IMPORTED_ADMIN, passwordOf } from "../../../format/users.ts";
import type { AccessKey } from "../../queue/mod.ts";
import { type ParsedPermission, parsePermission } from "../../../format/rules/permissions.ts";
import { isLoopback } from "../../../lib/runtime/address.ts";
import type { Address, Clock } from "../../../lib/runtime/runtime.ts";
import { sleep } from "../../../lib/runtime/waiting.ts";
import type { ReplyOf } from "../../../lib/wire/mod.ts";
import type { WallClock } from "../cluster/cluster_clock.ts";
import { ANONYMOUS_LIMITS } from "../common/config.ts";
import { LogThrottle } from "../common/log_throttle.ts";
import type { Logger } from "../common/logger.ts";
import type { PeerLogin } from "../common/peer_login.ts";
import { type Denial, loginDenial } from "../clients/permissions.ts";
import { isServed } from "../shard/readiness.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { PasswordLogins } from "./password_logins.ts";

export interface LoginsHost {
  /** A local shard from which to read the users; `undefined` until one is open. */
  userShard():
    | RunningShard
    | undefined;
  readonly clusterClock: WallClock;
  readonly clock: Clock;
  readonly log: Logger;
  secureRandom(length: number): Uint8Array;
  /** See `NodeConfig`. */
  readonly adminTokenHash: string | undefined;
  readonly peerLogin?: PeerLogin | undefined;
  /** The client listen address. */
  readonly address: Address;
}

/** How often an unknown token is looked up again. */
const RETRY_MS = 50;

/** Retryable, because the token may be valid but not yet replicated to this node. */
const USERS_NOT_LOADED: Denial = {
  name: "noLeader",
  message: "This node has not loaded all users yet. Retry, or use another node",
};

export const NO_KEY: Denial = {
  name: "loginRequired",
  message: "This cluster requires authentication: sign requests with Signature Version 4 for " +
    "the service sqs. Create an access key with: flowmq token add USER --sqs",
};

/** The message omits the key ID, because users sometimes pass the secret in its place. */
export const WRONG_KEY: Denial = {
  name: "loginFailed",
  message: "The access key is invalid, expired or revoked. " +
    "Create a new one with: flowmq token add USER --sqs",
};

const WRONG_SIGNATURE: Denial = {
  name: "loginFailed",
  message: "The request signature does not match the access key",
};

/** One message for every cause, so that it reveals neither user names nor a correct guess. */
const WRONG_PASSWORD: Denial = {
  name: "loginFailed",
  message: "The user name or password is wrong, or there were too many failed attempts. " +
    "Use the user's password, or a token as the password (flowmq token add USER)",
};

/** A longer password cannot be a token, and would not fit into the client's hello. */
const TOKEN_LENGTH_MAX = 512;

/** The token with which a port connects for its client. Never send it to that client. */
export interface PortLogin {
  readonly token: string | undefined;
}

/** The cause of a failed login with a password. Only the log gets it. */
interface LoginDetails {
  readonly user?: string;
  readonly reason: string;
}

export type ClientLogins = Pick<Logins, "hashOf" | "accepts" | "userOf" | "denial">;

export class Logins {
  /** Failed logins since the node started. */
  failed = 0;
  /**
   * Set if a port beyond loopback has no other credential than those of the users. The node then
   * accepts no client while it has no users, whether they are not loaded yet or do not exist.
   */
  needsUsers = false;
  readonly #host: LoginsHost;
  readonly #throttle: LogThrottle;
  readonly #passwords: PasswordLogins;

  constructor(host: LoginsHost) {
    this.#host = host;
    this.#throttle = new LogThrottle(host.clock);
    this.#passwords = new PasswordLogins(host.clock, (length) => host.secureRandom(length));
  }

  /** The failed logins that the rate limit on passwords rejected. */
  get limited(): number {
    return this.#passwords.limited;
  }

  /** The hash that identifies a token, including one that `authenticate` returned. */
  hashOf(token: string): string {
    return this.#passwords.hashOf(token);
  }

  /** Whether remote clients have full access without authentication. */
  get isExposed(): boolean {
    return !isLoopback(this.#host.address) && this.accepts(undefined);
  }

  /** Whether a client with this token is currently accepted. */
  accepts(tokenHash: string | undefined): boolean {
    const { adminTokenHash } = this.#host;
    const first = this.#host.userShard();
    if (first === undefined || first.machine.access.isOpen) {
      return adminTokenHash === undefined ? !this.needsUsers : tokenHash === adminTokenHash;
    }
    const isPeer = tokenHash !== undefined && tokenHash === this.#host.peerLogin?.tokenHash;
    return isPeer || this.userOf(tokenHash) !== undefined;
  }

  /** Whether this node's copy of the users is up to date, or nearly so. */
  get isCurrent(): boolean {
    const first = this.#host.userShard();
    return first !== undefined && first.machine.appliedIndex > 0 && isServed(first);
  }

  /** The token's user; `undefined` if there is none, as in an open cluster. */
  userOf(tokenHash: string | undefined): string | undefined {
    if (tokenHash === undefined) return undefined;
    const { clusterClock } = this.#host;
    return this.#host.userShard()?.machine.access.login(tokenHash, clusterClock.now());
  }

  /** The permissions of the user whose password has this hash; `undefined` for a token. */
  passwordPermissions(tokenHash: string | undefined): ParsedPermission[] | undefined {
    const user = this.#host.userShard()?.machine.access.find(this.userOf(tokenHash) ?? "");
    const isPassword = user !== undefined && passwordOf(user)?.hash === tokenHash;
    return isPassword ? user.allow.map(parsePermission) : undefined;
  }

  /** Returns an authenticated client's user and permissions. */
  whoAmI(tokenHash: string | undefined): ReplyOf<"whoAmIReply"> {
    const user = this.userOf(tokenHash);
    const access = this.#host.userShard()?.machine.access;
    const allow = access?.isOpen === false ? access.find(user ?? "")?.allow ?? [] : ["admin"];
    const isOpen = this.accepts(undefined);
    return { kind: "whoAmIReply", ...(user === undefined ? {} : { user }), allow, isOpen };
  }

  /**
   * Returns why a client is rejected; `undefined` if it is accepted. An unknown token is retried
   * for a while, because it may not have replicated here yet. The delay also slows down guessing.
   *
   * @param address The client's address, as `host:port`.
   */
  async denial(tokenHash: string | undefined, address: string): Promise<Denial | undefined> {
    if (tokenHash !== undefined) {
      if (await this.#awaitReplication(() => this.accepts(tokenHash))) return undefined;
      if (!this.isCurrent) return USERS_NOT_LOADED;
    }
    return this.#reject(loginDenial(tokenHash), address);
  }

  /**
   * Authenticates a user name with its password, or a token as the password with any name. Both
   * have the grace period of {@linkcode denial}, so every rejection takes the same time.
   */
  async authenticate(name: string, password: string, address: string): Promise<PortLogin | Denial> {
    const isBlank = password.trim() === "";
    const token = isBlank || password.length > TOKEN_LENGTH_MAX ? undefined : password;
    const tokenHash = token === undefined ? undefined : this.hashOf(token);
    let login: PortLogin | undefined;
    /** The record that the password was last compared with; `null` before the first time. */
    let compared: string | undefined | null = null;
    let details: LoginDetails = { reason: "unknown user or token" };
    const tryLogin = (): boolean => {
      const users = this.#host.userShard()?.machine.access;
      const isAlias = name === IMPORTED_ADMIN.loginName && !passwordOf(users?.find(name)) &&
        users?.find(IMPORTED_ADMIN.name) !== undefined;
      const user = isAlias ? IMPORTED_ADMIN.name : name;
      const current = passwordOf(users?.find(user))?.hash;
      if (this.accepts(tokenHash)) login = { token };
      else if (users !== undefined && password !== "" && current !== compared) {
        compared = current;
        const { limited } = this;
        const ticket = this.#passwords.verify(users, user, password, hostOf(address));
        // An unknown name may be a password in the wrong field, so it is not logged.
        if (users.find(user) !== undefined) {
          const failure = this.limited > limited ? "too many failed attempts" : "wrong password";
          details = { user, reason: current === undefined ? "the user has no password" : failure };
        }
        if (ticket !== undefined && this.accepts(current)) login = { token: ticket };
      }
      return login !== undefined;
    };
    if (tryLogin() || await this.#awaitReplication(tryLogin)) return login!;
    return this.isCurrent ? this.#reject(WRONG_PASSWORD, address, details) : USERS_NOT_LOADED;
  }

  /**
   * Looks up an access key, with the same grace period as a token.
   *
   * @returns The key; `undefined` if none is required.
   */
  async findKey(
    accessKeyId: string | undefined,
    address: string,
  ): Promise<AccessKey | Denial | undefined> {
    const { clusterClock, userShard } = this.#host;
    const find = (): AccessKey | "open" | undefined => {
      const machine = userShard()?.machine;
      // A node that has just started does not know yet whether there are users.
      if (machine === undefined || machine.appliedIndex === 0) return undefined;
      if (this.accepts(undefined)) return "open";
      return machine.access.findKey(accessKeyId ?? "", clusterClock.now());
    };
    let found = find();
    if (found === undefined && (accessKeyId !== undefined || !this.isCurrent)) {
      await this.#awaitReplication(() => (found = find()) !== undefined);
    }
    if (found !== undefined) return found === "open" ? undefined : found;
    if (!this.isCurrent) return USERS_NOT_LOADED;
    return this.#reject(accessKeyId === undefined ? NO_KEY : WRONG_KEY, address);
  }

  /** Records an invalid signature, after a delay that slows down guessing. */
  async rejectSignature(address: string): Promise<void> {
    await sleep(this.#host.clock, ANONYMOUS_LIMITS.loginMsMax);
    this.#reject(WRONG_SIGNATURE, address);
  }

  /** Polls briefly for state that may be about to replicate here. Returns whether it arrived. */
  async #awaitReplication(isKnown: () => boolean): Promise<boolean> {
    const { clock } = this.#host;
    const endMs = clock.monotonic() + ANONYMOUS_LIMITS.loginMsMax;
    while (clock.monotonic() < endMs) {
      await sleep(clock, RETRY_MS);
      if (isKnown()) return true;
    }
    return false;
  }

  #reject(denial: Denial, address: string, details?: LoginDetails): Denial {
    this.failed++;
    const host = hostOf(address);
    if (this.#throttle.allows(details?.user === undefined ? host : `${host} ${details.user}`)) {
      const fields = { client: host, ...details, error: denial.message };
      this.#host.log.warn("Client authentication failed", fields);
    }
    return denial;
  }
}
