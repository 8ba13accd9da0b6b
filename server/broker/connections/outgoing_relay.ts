/**
 * The sending end of a relay: forwards this node's client requests to other nodes. See `relay.ts`.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import {
  encodeRelayCapacity,
  encodeRelayClose,
  encodeRelayCredit,
  encodeRelayHead,
  encodeRelayLogin,
  type Frame,
} from "../../../lib/wire/mod.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { WAITING_BYTES_MAX } from "../common/config.ts";
import { EXEMPT_BYTES } from "../listeners/buffer_pool.ts";
import type { RelayConnections, RelayHost } from "./relay_host.ts";

/**
 * Above this backlog of relayed requests, the node stops reading from the clients that sent them.
 */
const REQUEST_BYTES_MAX = 4 << 20;

export class OutgoingRelay {
  readonly #connections: RelayConnections;
  #nextId: number;
  readonly #idOf = new Map<ClientLink, number>();
  readonly #linkOf = new Map<number, ClientLink>();
  /** By client and shard: the node that serves it. A request about a node uses the key `-node`. */
  readonly #nodesOf = new Map<ClientLink, Map<number, NodeId>>();
  /** The bytes of all unsent requests. */
  #requestBytes = 0;
  /**
   * The size of the largest request so far. One such frame must not stop the relaying of others.
   */
  #largestBytes = 0;
  readonly #backpressureWaiters: (() => void)[] = [];
  /** Clients whose deliveries are paused because of their backlog. */
  readonly #slow = new Set<ClientLink>();

  constructor({ connections, random }: RelayHost) {
    this.#connections = connections;
    this.#nextId = 1 + Math.floor(random() * 2 ** 48);
  }

  /** Sends a client's frame to the node that leads its shard. */
  forward(link: ClientLink, to: NodeId, frame: Frame): boolean {
    return this.#forward(link, to, frame, frame.shard);
  }

  /** Sends a client's request about a node to that node, regardless of leadership. */
  forwardToNode(link: ClientLink, to: NodeId, frame: Frame): boolean {
    // A negative route key matches no shard, so `leaderMoved()` never ends this relay.
    return this.#forward(link, to, frame, -to);
  }

  #forward(link: ClientLink, to: NodeId, frame: Frame, routeKey: number): boolean {
    if (
      !this.#connections.connected(to) ||
      this.#connections.waitingBytes(to) >
        Math.max(WAITING_BYTES_MAX.relayed, 2 * this.#largestBytes)
    ) {
      return false;
    }
    // Responses use the stream that the other node dials. Without it they would be lost, and with
    // no stream to break, the client would wait forever.
    if (!this.#connections.hasIncoming(to)) return false;
    let id = this.#idOf.get(link);
    if (id === undefined) {
      id = this.#nextId++;
      this.#idOf.set(link, id);
      this.#linkOf.set(id, link);
      this.#nodesOf.set(link, new Map());
    }
    const nodes = this.#nodesOf.get(link)!;
    const isNewRoute = nodes.get(routeKey) !== to;
    // A starting node drops all frames, so resend the client's login with each request about a
    // node.
    if (isNewRoute || routeKey < 0) {
      if (!this.#sendLogin(link, id, to)) return false;
      nodes.set(routeKey, to);
    }
    if (isNewRoute && routeKey >= 0 && link.credit !== undefined) {
      this.#sendCredit(id, to, EXEMPT_BYTES);
    }
    const { bytes } = frame;
    const { isNode = false } = link;
    const address = { connectionId: id, toLeader: true, isNode };
    this.#largestBytes = Math.max(this.#largestBytes, bytes.length);
    const head = encodeRelayHead(address, bytes.length);
    if (!this.#connections.send(to, [head, bytes])) return false;
    void this.#count(to, bytes.length);
    return true;
  }

  /** Grants a leader credit, as soon as the client may buffer a message of this size. */
  async grant(to: NodeId, connectionId: number, messageBytes: number): Promise<void> {
    const link = this.#linkOf.get(connectionId);
    const credit = link?.credit;
    if (link === undefined || credit === undefined) return;
    while (!link.closed && this.#linkOf.has(connectionId)) {
      const bytes = credit.bytesFor(messageBytes);
      if (bytes > 0) {
        credit.reserve(bytes);
        return this.#sendCredit(connectionId, to, bytes);
      }
      await credit.whenAvailable(messageBytes);
    }
  }

  #sendCredit(connectionId: number, to: NodeId, bytes: number): void {
    this.#connections.send(to, [encodeRelayCredit({ connectionId, toLeader: true }, bytes)]);
  }

  /** Sends the client's token hash to a node. Returns `false` if the send fails. */
  #sendLogin({ tokenHash }: ClientLink, id: number, to: NodeId): boolean {
    return tokenHash === undefined || this.#connections.send(to, [encodeRelayLogin(id, tokenHash)]);
  }

  /** Backpressure for a client whose requests are relayed; `undefined` if it can continue. */
  backpressure(link: ClientLink): Promise<void> | undefined {
    if (this.#requestBytes <= REQUEST_BYTES_MAX || !this.#idOf.has(link)) return undefined;
    return new Promise((resolve) => this.#backpressureWaiters.push(resolve));
  }

  /** Passes a response or deliveries to a client of this node. */
  respond(connectionId: number, frame: Uint8Array): void {
    const link = this.#linkOf.get(connectionId);
    link?.send(frame);
    if (link !== undefined && link.waitingBytes > WAITING_BYTES_MAX.deliveries) this.#pause(link);
  }

  /**
   * Pauses a client's deliveries at the nodes that serve it, until its backlog here has drained.
   */
  #pause(link: ClientLink): void {
    if (this.#slow.has(link)) return;
    this.#slow.add(link);
    this.#sendFlowControl(link, false);
    void link.flushed().then(() => {
      this.#slow.delete(link);
      this.#sendFlowControl(link, true);
    });
  }

  #sendFlowControl(link: ClientLink, canSend: boolean): void {
    const id = this.#idOf.get(link);
    if (id === undefined) return;
    for (const node of new Set(this.#nodesOf.get(link)!.values())) {
      this.#connections.send(node, [encodeRelayCapacity(id, canSend)]);
    }
  }

  /** Closes a client's connection because the leader ended its relay. */
  closeLink(connectionId: number): void {
    const link = this.#linkOf.get(connectionId);
    if (link === undefined) return;
    link.close();
    // The node's internal client keeps its link after a close, so remove the relay explicitly to
    // prevent its reuse.
    this.linkClosed(link);
  }

  /** Notifies the nodes that serve a client that it has disconnected. */
  linkClosed(link: ClientLink): void {
    const id = this.#idOf.get(link);
    if (id === undefined) return;
    const end = encodeRelayClose({ connectionId: id, toLeader: true });
    for (const node of new Set(this.#nodesOf.get(link)!.values())) {
      this.#connections.send(node, [end]);
    }
    this.#idOf.delete(link);
    this.#linkOf.delete(id);
    this.#nodesOf.delete(link);
  }

  /**
   * Disconnects the clients relayed to `node` after a peer stream broke, so that they reconnect.
   */
  closeAll(node: NodeId): void {
    this.#closeWhere((nodes) => [...nodes.values()].includes(node));
  }

  /**
   * Disconnects the clients relayed to a shard's previous leader, which may be unresponsive and
   * leave them waiting forever.
   */
  leaderMoved(shard: number, leader: NodeId): void {
    this.#closeWhere((nodes) => (nodes.get(shard) ?? leader) !== leader);
  }

  /**
   * Counts a request toward the backpressure limit until it has been sent. Raft messages on the
   * same stream are not counted, because some are always queued while a follower catches up.
   */
  async #count(to: NodeId, bytes: number): Promise<void> {
    this.#requestBytes += bytes;
    await this.#connections.flushed(to);
    this.#requestBytes -= bytes;
    if (this.#requestBytes > REQUEST_BYTES_MAX) return;
    for (const resolve of this.#backpressureWaiters.splice(0)) resolve();
  }

  #closeWhere(test: (nodes: ReadonlyMap<number, NodeId>) => boolean): void {
    for (const [link, nodes] of [...this.#nodesOf]) {
      if (!test(nodes)) continue;
      link.close();
      this.linkClosed(link);
    }
  }
}
