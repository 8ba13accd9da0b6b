/**
 * The clients of this node whose requests go to others. See `relay.ts`.
 *
 * @module
 */

import type { NodeId } from "../../raft/mod.ts";
import {
  encodeRelayClose,
  encodeRelayHead,
  encodeRelayLogin,
  encodeRelayRoom,
  type Frame,
} from "../../wire/mod.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { WAITING_BYTES_MAX } from "../common/config.ts";
import type { RelayConnections, RelayHost } from "./relay_host.ts";
import { hasFeature } from "../../queue/mod.ts";

/** With more than this of requests waiting to be relayed, this node stops reading the clients that sent them. */
const REQUEST_BYTES_MAX = 4 << 20;

/** The clients of this node whose requests go to others. */
export class OutgoingRelay {
  readonly #connections: RelayConnections;
  readonly #levels: RelayHost["levels"];
  #nextId: number;
  readonly #idOf = new Map<ClientLink, number>();
  readonly #linkOf = new Map<number, ClientLink>();
  /** By client: which node serves it for each shard; a question about a node counts as shard `-node`. */
  readonly #nodesOf = new Map<ClientLink, Map<number, NodeId>>();
  /** The bytes of all requests that wait to be sent. */
  #requestBytes = 0;
  readonly #roomWaiters: (() => void)[] = [];
  /** Clients that have too much waiting for them to get more deliveries. */
  readonly #slow = new Set<ClientLink>();

  constructor({ connections, levels, random }: RelayHost) {
    this.#connections = connections;
    this.#levels = levels;
    this.#nextId = 1 + Math.floor(random() * 2 ** 48);
  }

  /** Sends a client's frame to the node that leads its shard. */
  forward(link: ClientLink, to: NodeId, frame: Frame): boolean {
    return this.#forward(link, to, frame, frame.shard);
  }

  /** Sends a client's question about a node to that node, whatever it leads. */
  ask(link: ClientLink, to: NodeId, frame: Frame): boolean {
    // Not a shard: no change of leader ends the relay.
    return this.#forward(link, to, frame, -to);
  }

  #forward(link: ClientLink, to: NodeId, frame: Frame, about: number): boolean {
    if (
      !this.#connections.connected(to) ||
      this.#connections.waitingBytes(to) > WAITING_BYTES_MAX.relayed
    ) {
      return false;
    }
    // Answers come on the stream that the other node dials. Without one they would be lost, and the client would
    // wait for ever: no stream can break that would end the relay.
    if (!this.#connections.hears(to)) return false;
    let id = this.#idOf.get(link);
    if (id === undefined) {
      id = this.#nextId++;
      this.#idOf.set(link, id);
      this.#linkOf.set(id, link);
      this.#nodesOf.set(link, new Map());
    }
    const nodes = this.#nodesOf.get(link)!;
    // A node that is starting drops everything: who asks it again is introduced again.
    if (nodes.get(about) !== to || about < 0) {
      if (!this.#introduce(link, id, to)) return false;
      nodes.set(about, to);
    }
    const { bytes } = frame;
    const address = { connectionId: id, toLeader: true, isNode: link.isNode === true };
    const head = encodeRelayHead(address, bytes.length);
    if (!this.#connections.send(to, [head, bytes])) return false;
    void this.#count(to, bytes.length);
    return true;
  }

  /** Tells a node who the client is, if it understands that; `false` if it has not said so yet. */
  #introduce({ tokenHash }: ClientLink, id: number, to: NodeId): boolean {
    if (tokenHash === undefined) return true;
    const level = this.#levels.of(to);
    if (level === undefined) return false;
    // With a node of level 0 in it, the cluster has no users.
    return !hasFeature(level, "users") ||
      this.#connections.send(to, [encodeRelayLogin(id, tokenHash)]);
  }

  /** Back-pressure for a client whose requests are relayed; `undefined` if there is room for more. */
  room(link: ClientLink): Promise<void> | undefined {
    if (this.#requestBytes <= REQUEST_BYTES_MAX || !this.#idOf.has(link)) return undefined;
    return new Promise((resolve) => this.#roomWaiters.push(resolve));
  }

  /** An answer or deliveries for a client of this node. */
  answer(connectionId: number, frame: Uint8Array): void {
    const link = this.#linkOf.get(connectionId);
    link?.send(frame);
    if (link !== undefined && link.waitingBytes > WAITING_BYTES_MAX.deliveries) this.#pause(link);
  }

  /** Has the nodes that serve a client hold their deliveries back until it has taken those that wait here. */
  #pause(link: ClientLink): void {
    if (this.#slow.has(link)) return;
    this.#slow.add(link);
    this.#tellRoom(link, false);
    void link.flushed().then(() => {
      this.#slow.delete(link);
      this.#tellRoom(link, true);
    });
  }

  #tellRoom(link: ClientLink, hasRoom: boolean): void {
    const id = this.#idOf.get(link);
    if (id === undefined) return;
    for (const node of new Set(this.#nodesOf.get(link)!.values())) {
      if ((this.#levels.of(node) ?? 0) > 0) {
        this.#connections.send(node, [encodeRelayRoom(id, hasRoom)]);
      }
    }
  }

  /** The leader ended a relay: so does the client's connection. */
  closeLink(connectionId: number): void {
    const link = this.#linkOf.get(connectionId);
    if (link === undefined) return;
    link.close();
    // The node's own internal client goes on after a close, and must not count on this relay any more.
    this.linkClosed(link);
  }

  /** A client of this node has left: tells the nodes that serve it. */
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

  /** The stream to or from `node` broke: its clients start over. */
  closeAll(node: NodeId): void {
    this.#closeWhere((nodes) => [...nodes.values()].includes(node));
  }

  /**
   * Another node leads the shard now. The one before may have fallen silent, and would leave its clients waiting
   * for ever: they start over.
   */
  leaderMoved(shard: number, leader: NodeId): void {
    this.#closeWhere((nodes) => (nodes.get(shard) ?? leader) !== leader);
  }

  /**
   * Counts a request until it has been sent. Raft's messages on the same stream do not count: while a follower
   * catches up, some always wait.
   */
  async #count(to: NodeId, bytes: number): Promise<void> {
    this.#requestBytes += bytes;
    await this.#connections.flushed(to);
    this.#requestBytes -= bytes;
    if (this.#requestBytes > REQUEST_BYTES_MAX) return;
    for (const resolve of this.#roomWaiters.splice(0)) resolve();
  }

  #closeWhere(test: (nodes: ReadonlyMap<number, NodeId>) => boolean): void {
    for (const [link, nodes] of [...this.#nodesOf]) {
      if (!test(nodes)) continue;
      link.close();
      this.linkClosed(link);
    }
  }
}
