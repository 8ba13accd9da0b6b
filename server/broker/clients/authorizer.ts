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
import { type ClientRequest, commandPartitionId, publishSessionId } from "../../../lib/wire/mod.ts";
import type { WallClock } from "../cluster/cluster_clock.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { PeerLogin } from "../common/peer_login.ts";
import { type Denial, denialOf, loginDenial, type Permission } from "./permissions.ts";
import { publisherIdOf, recordsPublishers } from "../../queue/partition/job_publishers.ts";

export class Authorizer {
  readonly #shard: { readonly machine: ShardMachine };
  readonly #clusterClock: WallClock;
  readonly #peerLogin: PeerLogin | undefined;
  /**
   * By client, then by partition and request kind: the session that was last authorized. A repeated
   * publish or settle then costs only two lookups.
   */
  #cache = new WeakMap<ClientLink, Map<number, number>>();

  constructor(
    shard: { readonly machine: ShardMachine },
    clusterClock: WallClock,
    peerLogin?: PeerLogin,
  ) {
    this.#shard = shard;
    this.#clusterClock = clusterClock;
    this.#peerLogin = peerLogin;
  }

  /** Clears the cache, because users may have changed or a token may have expired. */
  clearCache(): void {
    this.#cache = new WeakMap();
  }

  /** A client's user; `undefined` if it has no valid token. */
  userOf({ tokenHash }: ClientLink): string | undefined {
    if (tokenHash === undefined) return undefined;
    return this.#shard.machine.access.login(tokenHash, this.#clusterClock.now());
  }

  /** Whether a client has all permissions: the cluster has no users, or the client is a node. */
  isUnrestricted(link: ClientLink): boolean {
    return this.#shard.machine.access.isOpen || link.isNode === true;
  }

  /**
   * If the client authenticated with the peer secret instead of a user's token, returns that login,
   * which allows little more than joining the cluster.
   */
  peerLoginOf(link: ClientLink): PeerLogin | undefined {
    const isPeer = link.tokenHash === this.#peerLogin?.tokenHash && !this.isUnrestricted(link);
    return isPeer ? this.#peerLogin : undefined;
  }

  /** Whether a queue is visible to a client. */
  canSee(link: ClientLink, queue: string): boolean {
    if (this.isUnrestricted(link)) return true;
    const user = this.userOf(link);
    return user !== undefined && this.#shard.machine.access.sees(user, queue);
  }

  allows(link: ClientLink, verb: Verb, queue: string): boolean {
    if (this.isUnrestricted(link)) return true;
    const user = this.userOf(link);
    return user !== undefined && this.#shard.machine.access.allows(user, verb, queue);
  }

  /** The publisher to name in a client's command; `undefined` if the shard records none. */
  publisherOf(link: ClientLink): number | undefined {
    return recordsPublishers(this.#shard.machine) ? publisherIdOf(this.userOf(link)) : undefined;
  }

  /** The only publisher whose jobs a client may read in a queue; `undefined` if it may read all. */
  jobReaderOf(link: ClientLink, queue: string): number | undefined {
    return this.allows(link, "consume", queue) ? undefined : publisherIdOf(this.userOf(link));
  }

  /** Returns why a request is denied; `undefined` if it is allowed. */
  denial(link: ClientLink, request: ClientRequest, permission: Permission): Denial | undefined {
    if (this.isUnrestricted(link)) return undefined;
    if (request.kind !== "publish" && request.kind !== "settle") {
      return this.#authorize(link, request, permission);
    }
    const { command } = request;
    const sessionId = publishSessionId(command);
    const cacheKey = 2 * commandPartitionId(command) + (request.kind === "publish" ? 1 : 0);
    let known = this.#cache.get(link);
    if (known?.get(cacheKey) === sessionId) return undefined;
    const denial = this.#authorize(link, request, permission);
    if (denial !== undefined) return denial;
    if (known === undefined) this.#cache.set(link, known = new Map());
    known.set(cacheKey, sessionId);
    return undefined;
  }

  #authorize(link: ClientLink, request: ClientRequest, permission: Permission): Denial | undefined {
    const peerLogin = this.peerLoginOf(link);
    if (peerLogin !== undefined) return peerDenial(peerLogin, request);
    const user = this.userOf(link);
    if (user === undefined) return loginDenial(link.tokenHash);
    return denialOf(user, request, permission, this.#shard.machine);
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
