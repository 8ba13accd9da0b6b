/**
 * What relays need of the node, or of the thread, that they are in.
 *
 * @module
 */

import type { NodeId } from "../../raft/mod.ts";
import type { RequestRouter } from "../cluster/client_link.ts";
import type { Logger } from "../common/logger.ts";
import type { PeerSender } from "../peers/peer_network.ts";

/** The connections to the other nodes, or to the other threads of this one. */
export interface RelayConnections extends PeerSender {
  /** Whether the other end can send to this one. */
  hears(from: NodeId): boolean;
  /** Resolves when all frames for the other end have gone out, or are lost. */
  flushed(to: NodeId): Promise<void>;
  waitingBytes(to: NodeId): number;
}

/** The other ends of a relay. */
export interface RelayEnds {
  readonly connections: RelayConnections;
  /** The highest feature level that an end understands; `undefined` where it has not said so yet. */
  readonly levels: { of(end: NodeId): number | undefined };
  /** Whether requests that have come over this relay may be relayed no further. */
  readonly isLastHop: boolean;
}

/** What is done with the clients that come over a relay, and what is known of the other ends. */
export interface RelayHost extends RequestRouter, RelayEnds {
  readonly random: () => number;
  readonly log: Logger;
}
