/**
 * Keeps a cluster from being without an admin, as tokens end and get lost.
 *
 * Each node warns before the last token ends that belongs to an admin. And it has a way back for those who own its
 * machine: they leave the hash of a new token there (`flowmq secure admin`), and the node gives that token to somebody
 * who is admin. It does so as an admin would, by a change of users in the log of shard 0.
 *
 * @module
 */

import { adminsEndAtMs, type ShardMachine, type UserRecord } from "../../queue/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { Clock } from "../../runtime/runtime.ts";
import { messageOf } from "../../runtime/thrown.ts";
import { COMMAND_BOUNDS } from "../../wire/mod.ts";
import type { Calendar } from "../cluster/calendar_clock.ts";
import type { NodeConfig } from "../common/config.ts";
import type { InternalClient } from "../cluster/internal_client.ts";
import { LogThrottle } from "../common/log_throttle.ts";
import { tokenId } from "../clients/audited_request.ts";
import { logAudit } from "../common/audit_entry.ts";
import type { Logger } from "../common/logger.ts";
import type { Logins } from "../connections/logins.ts";

/** What this takes of the node. */
export interface AdminsHost extends Pick<NodeConfig, "adminTokenHash" | "adminRequest"> {
  readonly nodeId: NodeId;
  /** The shard that has the users, once it is open. */
  userShard(): { readonly machine: Pick<ShardMachine, "access"> } | undefined;
  readonly logins: Pick<Logins, "isCurrent">;
  readonly client: Pick<InternalClient, "setUser">;
  readonly calendar: Calendar;
  readonly clock: Clock;
  readonly log: Logger;
}

type Users = ShardMachine["access"];

/** How often there may be something to do, in milliseconds. */
export const ADMIN_CHECK_MS = 2_000;

const DAY_MS = 24 * 60 * 60 * 1_000;

/** So long before the last token of an admin ends, there is a warning a day. */
const WARN_MS = 14 * DAY_MS;

const WAY_BACK = "flowmq secure admin makes a new token, on the machine of a node";

/** See the module comment. */
export class Admins {
  readonly #host: AdminsHost;
  readonly #throttle: LogThrottle;
  #hasToldOfOwnToken = false;
  #isServing = false;
  /** The revision of the users by which `#endMs` was found. */
  #revision = 0;
  /** When the last token of an admin ends. */
  #endMs = Infinity;
  #warnedAtMs = -Infinity;

  constructor(host: AdminsHost) {
    this.#host = host;
    this.#throttle = new LogThrottle(host.clock);
  }

  /** Called again and again. */
  check(): void {
    const { userShard, logins, log } = this.#host;
    const users = userShard()?.machine.access;
    if (users === undefined || !logins.isCurrent) return;
    if (!users.isOpen) this.#tellOfOwnToken(users);
    this.#warn(users);
    if (this.#isServing) return;
    this.#isServing = true;
    this.#serve(users).catch((error) => {
      const message = "Could not give an admin the new token yet";
      if (this.#throttle.allows(message)) log.warn(message, { error: messageOf(error) });
    }).finally(() => this.#isServing = false);
  }

  /** Says so once if the token of this node opens nothing: whoever has started it with a new one expects that it does. */
  #tellOfOwnToken(users: Users): void {
    const { adminTokenHash, calendar, log } = this.#host;
    if (this.#hasToldOfOwnToken || adminTokenHash === undefined) return;
    this.#hasToldOfOwnToken = true;
    if (users.login(adminTokenHash, calendar.now()) !== undefined) return;
    log.info(
      "The admin's token that this node was started with is only for a new cluster, and counts for nothing here. " +
        `Whoever has lost the present one: ${WAY_BACK}`,
    );
  }

  #warn(users: Users): void {
    const { calendar, clock, log } = this.#host;
    if (users.revision !== this.#revision) {
      this.#revision = users.revision;
      this.#endMs = users.isOpen ? Infinity : adminsEndAtMs(users.list());
    }
    const leftMs = this.#endMs - calendar.now();
    const nowMs = clock.monotonic();
    if (leftMs > WARN_MS || nowMs - this.#warnedAtMs < DAY_MS) return;
    this.#warnedAtMs = nowMs;
    const end = new Date(this.#endMs).toISOString();
    if (leftMs > 0) {
      log.warn(
        "Soon nobody can change users any more, as the last token of an admin ends: flowmq token add makes another one",
        { end },
      );
    } else {
      log.warn(`Nobody can change users any more, as no admin has a token: ${WAY_BACK}`, { end });
    }
  }

  async #serve(users: Users): Promise<void> {
    const { adminTokenHash, adminRequest, calendar, log } = this.#host;
    const request = adminRequest?.();
    if (request === undefined) return;
    const { tokenHash } = request;
    if (users.isOpen) {
      // The first admin is still to be made.
      if (adminTokenHash !== undefined) return;
      log.warn("There is no use for a new token of an admin: without users, everybody may do all");
    } else if (users.login(tokenHash, calendar.now()) === undefined) {
      await this.#giveToken(tokenHash, users.list());
    }
    await request.done();
  }

  async #giveToken(tokenHash: string, users: readonly UserRecord[]): Promise<void> {
    const { nodeId, client, log } = this.#host;
    const admins = users.filter(({ allow }) => allow.includes("admin"));
    const admin = admins.find(({ name }) => name === "admin") ?? admins[0]!;
    const room = this.#roomFor(admin);
    await client.setUser({
      kind: "setUser",
      name: admin.name,
      create: false,
      addToken: { hash: tokenHash, label: `secure admin on node ${nodeId}`, createdAtMs: 0 },
      ...room,
    });
    const fields = { user: admin.name, token: tokenId(tokenHash) };
    log.warn("An admin has a new token, which was made on this machine", fields);
    const target = `user:${admin.name}`;
    logAudit(
      log,
      { user: null, client: "local", action: "secureAdmin", target, outcome: "success" },
      { addToken: fields.token, removeToken: tokenId(room.removeToken) },
    );
  }

  /** A user has so many tokens at most. If there is no room, the one has to go that has ended, or is the oldest. */
  #roomFor({ tokens }: UserRecord): { readonly removeToken?: string } {
    if (tokens.length < COMMAND_BOUNDS.tokensMax) return {};
    const nowMs = this.#host.calendar.now();
    const ended = tokens.find(({ endsAtMs = Infinity }) => endsAtMs <= nowMs);
    return { removeToken: (ended ?? tokens[0]!).hash };
  }
}
