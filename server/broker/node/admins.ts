/**
 * Prevents an admin lockout when tokens expire or are lost.
 *
 * Each node warns before the last admin token expires. For recovery, an operator with access to the
 * node's machine leaves the hash of a new token there (`flowmq secure admin`). The node adds that
 * token to an admin user, with an ordinary user change in the log of shard 0.
 *
 * @module
 */

import { lastAdminExpiryMs, type ShardMachine, type UserRecord } from "../../queue/mod.ts";
import type { NodeId } from "../../../raft/mod.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { expiredTokenToEvict } from "../../queue/tables/access.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import { COMMAND_BOUNDS } from "../../../lib/wire/mod.ts";
import type { WallClock } from "../cluster/cluster_clock.ts";
import type { NodeConfig } from "../common/config.ts";
import type { InternalClient } from "../cluster/internal_client.ts";
import { LogThrottle } from "../common/log_throttle.ts";
import { tokenId } from "../clients/audited_request.ts";
import { logAudit } from "../common/audit_entry.ts";
import type { Logger } from "../common/logger.ts";
import type { Logins } from "../connections/logins.ts";

export interface AdminsHost extends Pick<NodeConfig, "adminTokenHash" | "adminRequest"> {
  readonly nodeId: NodeId;
  /** The shard that stores the users, once it is open. */
  userShard(): { readonly machine: Pick<ShardMachine, "access"> } | undefined;
  readonly logins: Pick<Logins, "isCurrent" | "needsUsers">;
  readonly client: Pick<InternalClient, "setUser" | "hasNoUsers">;
  readonly clusterClock: WallClock;
  readonly clock: Clock;
  readonly log: Logger;
  /** Stops the node. */
  end(reason: Error): void;
}

type Users = ShardMachine["access"];

/** How often {@linkcode Admins.check} should run. */
export const ADMIN_CHECK_MS = 2_000;

const DAY_MS = 24 * 60 * 60 * 1_000;

/** A daily warning starts this long before the last admin token expires. */
const WARN_MS = 14 * DAY_MS;

const RECOVERY_HINT = "create a new token by running flowmq secure admin on a node's machine";

/** A port beyond loopback has no credential, because it relied on users that do not exist. */
export class NoUsersError extends Error {
  override name = "NoUsersError";

  constructor() {
    super(
      "a port is beyond loopback, but the cluster has no users. Create a token with flowmq secure " +
        "init, and pass flowmq-secure/admin.token with --admin-token-file. On a private network, " +
        "you can add --insecure instead",
    );
  }
}

export class Admins {
  readonly #host: AdminsHost;
  readonly #throttle: LogThrottle;
  #hasCheckedConfiguredToken = false;
  #isServing = false;
  /** The revision of the user list from which `#endMs` was computed. */
  #revision = 0;
  /** When the last admin token expires. */
  #endMs = Infinity;
  #warnedAtMs = -Infinity;

  constructor(host: AdminsHost) {
    this.#host = host;
    this.#throttle = new LogThrottle(host.clock);
  }

  /** Call periodically. */
  check(): void {
    const { userShard, logins, log } = this.#host;
    const users = userShard()?.machine.access;
    if (users === undefined || !logins.isCurrent) return;
    if (!users.isOpen) this.#checkConfiguredToken(users);
    this.#warn(users);
    if (this.#isServing) return;
    this.#isServing = true;
    this.#serve(users).catch((error) => {
      const message = "Failed to add the new admin token; retrying";
      if (this.#throttle.allows(message)) log.warn(message, { error: messageOf(error) });
    }).finally(() => this.#isServing = false);
  }

  /**
   * Logs once if the configured admin token is invalid, because an operator who passes a new one
   * expects it to work.
   */
  #checkConfiguredToken(users: Users): void {
    const { adminTokenHash, clusterClock, log } = this.#host;
    if (this.#hasCheckedConfiguredToken || adminTokenHash === undefined) return;
    this.#hasCheckedConfiguredToken = true;
    if (users.login(adminTokenHash, clusterClock.now()) !== undefined) return;
    log.info(
      "The configured admin token is ignored: it only applies to a new cluster. " +
        `If the current one is lost, ${RECOVERY_HINT}`,
    );
  }

  #warn(users: Users): void {
    const { clusterClock, clock, log } = this.#host;
    if (users.revision !== this.#revision) {
      this.#revision = users.revision;
      this.#endMs = users.isOpen ? Infinity : lastAdminExpiryMs(users.list());
    }
    const leftMs = this.#endMs - clusterClock.now();
    const nowMs = clock.monotonic();
    if (leftMs > WARN_MS || nowMs - this.#warnedAtMs < DAY_MS) return;
    this.#warnedAtMs = nowMs;
    const end = new Date(this.#endMs).toISOString();
    if (leftMs > 0) {
      log.warn(
        "The last admin token expires soon, after which users cannot be managed. " +
          "Create a new one with: flowmq token add",
        { end },
      );
    } else {
      log.warn(`No admin has a valid token, so users cannot be managed: ${RECOVERY_HINT}`, { end });
    }
  }

  /** Stops a node that would never accept a client. The leader decides, since a replica may lag. */
  async requireUsers(): Promise<void> {
    const { userShard, logins, client, end } = this.#host;
    if (!logins.needsUsers || !userShard()?.machine.access.isOpen) return;
    if (await client.hasNoUsers()) end(new NoUsersError());
  }

  async #serve(users: Users): Promise<void> {
    const { adminTokenHash, adminRequest, logins, clusterClock, log } = this.#host;
    await this.requireUsers();
    const request = adminRequest?.();
    if (request === undefined) return;
    const { tokenHash } = request;
    if (users.isOpen) {
      // Keep the request pending until the first admin has been created.
      if (adminTokenHash !== undefined || logins.needsUsers) return;
      log.warn("Ignoring the new admin token: the cluster has no users, so authentication is off");
    } else if (users.login(tokenHash, clusterClock.now()) === undefined) {
      await this.#addToken(tokenHash, users.list());
    }
    await request.done();
  }

  async #addToken(tokenHash: string, users: readonly UserRecord[]): Promise<void> {
    const { nodeId, client, log } = this.#host;
    const admins = users.filter(({ allow }) => allow.includes("admin"));
    const admin = admins.find(({ name }) => name === "admin") ?? admins[0]!;
    const eviction = this.#tokenToEvict(admin);
    await client.setUser({
      kind: "setUser",
      name: admin.name,
      create: false,
      addToken: { hash: tokenHash, label: `secure admin on node ${nodeId}`, createdAtMs: 0 },
      ...eviction,
    });
    const fields = { user: admin.name, token: tokenId(tokenHash) };
    log.warn("Added an admin token that was created on this machine", fields);
    const target = `user:${admin.name}`;
    logAudit(
      log,
      { user: null, client: "local", action: "secureAdmin", target, outcome: "success" },
      { addToken: fields.token, removeToken: tokenId(eviction.removeToken) },
    );
  }

  /**
   * If the user is at the token limit, picks a token to remove: an expired one, or else the oldest.
   */
  #tokenToEvict(user: UserRecord): { readonly removeToken?: string } {
    if (user.tokens.length < COMMAND_BOUNDS.tokensMax) return {};
    const expired = expiredTokenToEvict(user, this.#host.clusterClock.now());
    return { removeToken: expired ?? user.tokens[0]!.hash };
  }
}
