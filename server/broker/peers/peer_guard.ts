/**
 * Decides whether a node exchanges data with peers that lack the peer secret or TLS.
 *
 * Beyond loopback, that needs `--insecure`, and ends for good:
 *
 * - A node without a credential stops as soon as the cluster has users.
 * - A node with the secret stops once all members have proved it, or once a member that proves it
 *   reports that. Until then, the members can get the secret by a rolling restart.
 * - A node with a certificate requires TLS once all members have connected with it.
 *
 * The data directory records these, because a node that has just started knows neither its users
 * nor the credentials of the other members.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import { isLoopback } from "../../../lib/runtime/address.ts";
import type { PeerState } from "../../../lib/wire/mod.ts";
import type { DataDirectoryMeta } from "../../../storage/mod.ts";
import type { Members } from "../cluster/members.ts";
import type { NodeConfig } from "../common/config.ts";

type GuardState = Pick<DataDirectoryMeta, "peerPort" | "isPeerTlsRequired">;

export interface GuardHost {
  readonly members: Members;
  hasUsers(): boolean;
  /** Whether a peer has proved the secret on its current connection. */
  hasProvedSecret(peer: NodeId): boolean;
  /** Whether a peer's current connection uses TLS. */
  usesTls(peer: NodeId): boolean;
  /** Stores, enforces and announces a new state. */
  changed(state: GuardState): void;
}

export class PeerGuard {
  readonly #config: NodeConfig;
  readonly #host: GuardHost;
  /** The peers whose last announcement reported an open port. */
  readonly #openPeers = new Set<NodeId>();
  #peerPort: GuardState["peerPort"];
  #isTlsRequired: boolean;

  constructor(config: NodeConfig, stored: GuardState, host: GuardHost) {
    this.#config = config;
    this.#peerPort = stored.peerPort;
    this.#isTlsRequired = stored.isPeerTlsRequired ?? false;
    this.#host = host;
  }

  /** Whether a peer may connect, and be dialed, without the secret. */
  get admitsUnproved(): boolean {
    const { insecure = false, peerSecret, peerTls, adminTokenHash } = this.#config;
    if (peerSecret !== undefined) return insecure && this.#isExposed && !this.isClosed;
    if (peerTls !== undefined) return false;
    const needsSecret = this.#peerPort !== undefined || adminTokenHash !== undefined ||
      this.#host.hasUsers();
    return !needsSecret || !this.#isExposed;
  }

  /** Whether a peer must use TLS in both directions, even with `--insecure`. */
  get requiresTls(): boolean {
    return this.#isTlsRequired && this.#config.peerTls !== undefined;
  }

  /** Whether a process on another machine could take a member's place. */
  get isOpen(): boolean {
    return this.admitsUnproved && this.#isExposed;
  }

  /** Whether all members have proved the secret, to this node or to a member that reported it. */
  get isClosed(): boolean {
    return this.#peerPort === "closed";
  }

  /**
   * The members whose peer port is known to be open. A single node has no place to take, and the
   * peers of a closed node close before they get its data.
   */
  get openMembers(): NodeId[] {
    const { ids, others } = this.#host.members;
    if (others.length === 0 || this.isClosed) return [];
    return ids.filter((id) => id === this.#config.nodeId ? this.isOpen : this.#openPeers.has(id));
  }

  get #isExposed(): boolean {
    return !isLoopback(this.#config.peerListen) ||
      this.#host.members.nodes.some(({ peerAddress }) => !isLoopback(peerAddress));
  }

  /** Handles a peer's node state, which precedes all data on its connection. */
  onNodeState(from: NodeId, state: Pick<PeerState, "isPeerPortOpen" | "isPeerPortClosed">): void {
    if (state.isPeerPortOpen) this.#openPeers.add(from);
    else this.#openPeers.delete(from);
    if (state.isPeerPortClosed && this.#host.hasProvedSecret(from)) this.#change("closed");
    this.check();
  }

  /** Call periodically. */
  check(): void {
    const { members, hasUsers, hasProvedSecret, usesTls, changed } = this.#host;
    // A node without a certificate resets the record, so that TLS can be rolled out again.
    const isPeerTlsRequired = this.#config.peerTls !== undefined &&
      (this.#isTlsRequired || members.others.every(usesTls));
    if (isPeerTlsRequired !== this.#isTlsRequired) {
      this.#isTlsRequired = isPeerTlsRequired;
      changed({ isPeerTlsRequired });
    }
    if (this.isClosed) return;
    if (this.#config.peerSecret !== undefined) {
      if (members.others.every(hasProvedSecret)) this.#change("closed");
    } else if (hasUsers()) this.#change("needsSecret");
  }

  #change(peerPort: NonNullable<GuardState["peerPort"]>): void {
    if (peerPort === this.#peerPort || !this.#isExposed) return;
    this.#peerPort = peerPort;
    this.#host.changed({ peerPort });
  }
}
