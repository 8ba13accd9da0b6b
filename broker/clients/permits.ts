/**
 * Authorizes a shard's clients against the users in its log.
 *
 * The leader checks before it proposes a command for a client, and again before it serves a read.
 * `access_gate.ts` holds requests back during user changes, so each is checked against everything
 * that precedes it in the log.
 *
 * @module
 */

import type { ShardMachine, Verb } from "../../queue/mod.ts";
import { type ClientRequest, commandPartitionId, publishSessionId } from "../../wire/mod.ts";
import type { Calendar } from "../cluster/calendar_clock.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { PeerLogin } from "../common/peer_login.ts";
import { type Denial, denialOf, loginDenial } from "./permissions.ts";

export class Permits {
  readonly #shard: { readonly machine: ShardMachine };
  readonly #calendar: Calendar;
  readonly #peerLogin: PeerLogin | undefined;
  /**
   * Caches the allowed session by client and partition, so that a publish or settle costs two
   * lookups.
   */
  #known = new WeakMap<ClientLink, Map<number, number>>();

  constructor(
    shard: { readonly machine: ShardMachine },
    calendar: Calendar,
    peerLogin?: PeerLogin,
  ) {
    this.#shard = shard;
    this.#calendar = calendar;
    this.#peerLogin = peerLogin;
  }

  /** Clears the cache, because users may have changed or a token may have expired. */
  forget(): void {
    this.#known = new WeakMap();
  }

  /** A client's user; `undefined` if it has no valid token. */
  userOf({ tokenHash }: ClientLink): string | undefined {
    if (tokenHash === undefined) return undefined;
    return this.#shard.machine.access.login(tokenHash, this.#calendar.now());
  }

  /** Whether a client has all permissions: the cluster has no users, or the client is a node. */
  isFree(link: ClientLink): boolean {
    return this.#shard.machine.access.isOpen || link.isNode === true;
  }

  /** The peer login, if a client is restricted to it. */
  peerLoginOf(link: ClientLink): PeerLogin | undefined {
    const isPeer = link.tokenHash === this.#peerLogin?.tokenHash && !this.isFree(link);
    return isPeer ? this.#peerLogin : undefined;
  }

  /** Whether a queue is visible to a client. */
  sees(link: ClientLink, queue: string): boolean {
    if (this.isFree(link)) return true;
    const user = this.userOf(link);
    return user !== undefined && this.#shard.machine.access.sees(user, queue);
  }

  allows(link: ClientLink, verb: Verb, queue: string): boolean {
    if (this.isFree(link)) return true;
    const user = this.userOf(link);
    return user !== undefined && this.#shard.machine.access.allows(user, verb, queue);
  }

  /** Returns why a request is denied; `undefined` if it is allowed. */
  denial(link: ClientLink, request: ClientRequest): Denial | undefined {
    if (this.isFree(link)) return undefined;
    if (request.kind !== "publish" && request.kind !== "settle") return this.#judge(link, request);
    const { command } = request;
    const sessionId = publishSessionId(command);
    const what = 2 * commandPartitionId(command) + (request.kind === "publish" ? 1 : 0);
    let known = this.#known.get(link);
    if (known?.get(what) === sessionId) return undefined;
    const denial = this.#judge(link, request);
    if (denial !== undefined) return denial;
    if (known === undefined) this.#known.set(link, known = new Map());
    known.set(what, sessionId);
    return undefined;
  }

  #judge(link: ClientLink, request: ClientRequest): Denial | undefined {
    const peerLogin = this.peerLoginOf(link);
    if (peerLogin !== undefined) return peerDenial(peerLogin, request);
    const user = this.userOf(link);
    if (user === undefined) return loginDenial(link.tokenHash);
    return denialOf(user, request, this.#shard.machine);
  }
}

/** The peer login is limited to membership. `joinCluster` itself checks whether the node is new. */
function peerDenial({ isTrusted }: PeerLogin, { kind }: ClientRequest): Denial | undefined {
  if (["ping", "metadata", "listMembers", "joinCluster"].includes(kind)) return undefined;
  const needsTrust = kind === "removeNode" || kind === "nodeStatus";
  if (needsTrust && isTrusted) return undefined;
  return {
    name: "permissionDenied",
    message: needsTrust
      ? `The peer secret allows ${kind} only on nodes started with --trust-peers`
      : `The peer secret does not allow ${kind}. Log in with the token of a user`,
  };
}
