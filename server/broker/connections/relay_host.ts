/**
 * The interfaces that relays need from their node or thread.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import type { RequestRouter } from "../cluster/client_link.ts";
import type { Logger } from "../common/logger.ts";
import type { PeerSender } from "../peers/peer_network.ts";

/** The connections to the other nodes, or to the other threads of this one. */
export interface RelayConnections extends PeerSender {
  /** Whether the other end can send to this one. */
  hasIncoming(from: NodeId): boolean;
  /** Resolves when all frames for the other end have been sent or lost. */
  flushed(to: NodeId): Promise<void>;
  waitingBytes(to: NodeId): number;
}

/** The nodes or threads at the other end of the relays. */
export interface RelayEnds {
  readonly connections: RelayConnections;
  /** Whether requests that arrive over this relay must not be relayed again. */
  readonly isLastHop: boolean;
}

/** The router for relayed clients, and the state of the other ends. */
export interface RelayHost extends RequestRouter, RelayEnds {
  readonly random: () => number;
  readonly log: Logger;
}
