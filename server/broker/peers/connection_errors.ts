/**
 * Tracks the connection errors between this node and its peers.
 *
 * A node that cannot connect to a peer, or rejects it, logs the reason and sends it to the peer
 * (`peer_listener.ts`), which logs it too. The messages therefore name both nodes, so that they
 * read correctly on either side. The cluster status also shows them.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import { formatAddress } from "../../../lib/runtime/address.ts";
import type { Address, Clock } from "../../../lib/runtime/runtime.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import { TlsError } from "../../../lib/runtime/tls_failure.ts";
import { LogThrottle } from "../common/log_throttle.ts";
import type { Logger } from "../common/logger.ts";

/** A peer that has been unreachable for less than this is probably just starting. */
const GRACE_MS = 2_000;

export class PeerConnectionErrors {
  readonly #self: NodeId;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #throttle: LogThrottle;
  readonly #reasons = new Map<NodeId, string>();
  /** By peer: why it is incompatible, whether or not it is reachable. */
  readonly #exclusions = new Map<NodeId, string>();
  readonly #unreachedSinceMs = new Map<NodeId, number>();

  constructor(self: NodeId, clock: Clock, log: Logger) {
    this.#self = self;
    this.#clock = clock;
    this.#log = log;
    this.#throttle = new LogThrottle(clock);
  }

  /** The last reason why a peer is not connected, if one is known. */
  of(peer: NodeId): string | undefined {
    return this.#exclusions.get(peer) ?? this.#reasons.get(peer);
  }

  /** Marks a peer as incompatible until it reconnects, possibly with another version. */
  exclude(peer: NodeId, reason: string): void {
    this.#exclusions.set(peer, reason);
    this.record(peer, reason);
  }

  /** Call when a peer's incoming connection is accepted. */
  clearExclusion(peer: NodeId): void {
    this.#exclusions.delete(peer);
  }

  /** Records a reason that this node found or received. */
  record(peer: NodeId, reason: string): void {
    this.#reasons.set(peer, reason);
    // Peers are redialed constantly, so throttle the log.
    if (!this.#throttle.allows(reason)) return;
    this.#log.warn("Peer connection failed", { peer, reason });
  }

  /**
   * Records a failed dial. Returns the reason to send to the peer, unless it may just be starting.
   */
  dialFailed(peer: NodeId, address: Address, error: unknown): string | undefined {
    const nowMs = this.#clock.monotonic();
    const sinceMs = this.#unreachedSinceMs.getOrInsert(peer, nowMs);
    // Replace "here" with this node's ID, because the peer logs the message too.
    const detail = messageOf(error).replace(/\bhere\b/, `at node ${this.#self}`);
    const reason = `Node ${this.#self} cannot connect to node ${peer} at ${
      formatAddress(address)
    }: ${detail}`;
    const mayPass = !(error instanceof TlsError) || error.isTransient;
    if (mayPass && nowMs - sinceMs < GRACE_MS) {
      this.#reasons.set(peer, reason);
      return undefined;
    }
    this.record(peer, reason);
    return reason;
  }

  /** Call when a peer accepts this node's connection. */
  reached(peer: NodeId): void {
    this.#reasons.delete(peer);
    this.#unreachedSinceMs.delete(peer);
  }
}
