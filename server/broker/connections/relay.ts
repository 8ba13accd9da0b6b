/**
 * Lets any node serve any client. A request for a shard that another node leads is forwarded
 * unchanged over the peer stream, and responses return the same way.
 *
 * The client's node numbers its connections and wraps their frames. The leader treats a
 * {@linkcode RelayedLink} like any other client. The numbers start at a random value, so that a
 * restarted node does not accept a response meant for an old connection.
 *
 * A relay ends with the client's connection or with the peer stream. In the latter case frames may
 * have been lost, so the client's connection is closed, and the client reconnects and reattaches.
 *
 * Deliveries need credit from the client's node, which has to buffer them. The leader requests more
 * when it has used up a grant.
 *
 * Thread 0 and the other threads of a node relay to each other in the same way.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import {
  decodeRelayAddress,
  type Frame,
  PeerFrameType,
  relayedCredit,
  relayedFrame,
  relayedHasCapacity,
  relayedLogin,
} from "../../../lib/wire/mod.ts";
import type { RelayHost } from "./relay_host.ts";
import { IncomingRelay } from "./incoming_relay.ts";
import { OutgoingRelay } from "./outgoing_relay.ts";

/** The relays between this node and the others, or between this thread and the others. */
export class Relays {
  readonly outgoing: OutgoingRelay;
  readonly #incoming: IncomingRelay;

  constructor(host: RelayHost) {
    this.outgoing = new OutgoingRelay(host);
    this.#incoming = new IncomingRelay(host);
  }

  /** Handles a relay frame. Returns `false` for any other frame. */
  receive(from: NodeId, { type, payload }: Frame): boolean {
    switch (type) {
      case PeerFrameType.relayFrame: {
        const address = decodeRelayAddress(payload);
        const relayed = relayedFrame(payload);
        if (address.toLeader) this.#incoming.receive(from, address, relayed);
        else this.outgoing.respond(address.connectionId, relayed);
        return true;
      }
      case PeerFrameType.relayLogin:
        this.#incoming.login(from, decodeRelayAddress(payload), relayedLogin(payload));
        return true;
      case PeerFrameType.relayRoom: {
        const address = decodeRelayAddress(payload);
        const bytes = relayedCredit(payload);
        if (bytes === undefined) {
          this.#incoming.setFlowControl(from, address, relayedHasCapacity(payload));
        } else if (address.toLeader) this.#incoming.grant(from, address, bytes);
        else void this.outgoing.grant(from, address.connectionId, bytes);
        return true;
      }
      case PeerFrameType.relayClose: {
        const { connectionId, toLeader } = decodeRelayAddress(payload);
        if (toLeader) this.#incoming.end(from, connectionId);
        else this.outgoing.closeLink(connectionId);
        return true;
      }
      default:
        return false;
    }
  }

  /** Ends all relays with a node after a peer stream broke. The clients reconnect. */
  endAll(node: NodeId): void {
    this.#incoming.endAll(node);
    this.outgoing.closeAll(node);
  }
}
