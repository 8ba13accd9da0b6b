/**
 * The receiving end of a relay. The leader treats each relayed client like a direct one. See
 * `relay.ts`.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import {
  decodeFrame,
  encodeRelayClose,
  encodeRelayCredit,
  encodeRelayHead,
  type RelayAddress,
} from "../../../lib/wire/mod.ts";
import { closeOnError } from "../clients/responses.ts";
import type { ClientLink, DeliveryCredit } from "../cluster/client_link.ts";
import type { RelayConnections, RelayHost } from "./relay_host.ts";
import { usesCredit } from "./send_buffer.ts";

/** The credit that a client's node has granted. */
class GrantedCredit implements DeliveryCredit {
  bytes = 0;
  readonly #request: (messageBytes: number) => void;
  #nextGrant: PromiseWithResolvers<void> | undefined;

  constructor(request: (messageBytes: number) => void) {
    this.#request = request;
  }

  bytesFor(messageBytes: number): number {
    return messageBytes <= this.bytes ? this.bytes : 0;
  }

  /** A grant for another shard's request also ends the wait, so the caller must check again. */
  whenAvailable(messageBytes: number): Promise<void> {
    if (messageBytes <= this.bytes) return Promise.resolve();
    if (this.#nextGrant !== undefined) return this.#nextGrant.promise;
    const { promise } = this.#nextGrant = Promise.withResolvers();
    this.#request(messageBytes);
    return promise;
  }

  /** The client's node has reserved the memory. */
  reserve(): void {}

  /** Replaces the remaining credit. */
  grant(bytes: number): void {
    this.bytes = bytes;
    this.#nextGrant?.resolve();
    this.#nextGrant = undefined;
  }
}

/** A client connected to another node, which relays its frames. */
class RelayedLink implements ClientLink {
  readonly name: string;
  readonly relayed: boolean;
  readonly isNode: boolean;
  tokenHash: string | undefined;
  closed = false;
  /** Set by the first grant. */
  credit: GrantedCredit | undefined;
  readonly #connections: RelayConnections;
  readonly #node: NodeId;
  readonly #connectionId: number;
  readonly #ended: () => void;
  /** Set while deliveries to the client are paused; resolves when they resume. */
  #pause: PromiseWithResolvers<void> | undefined;

  /** @param ended Called when a response could not be sent. */
  constructor(
    { connections, isLastHop }: RelayHost,
    node: NodeId,
    { connectionId, isNode = false }: RelayAddress,
    ended: () => void,
  ) {
    this.name = `node ${node} #${connectionId}`;
    this.relayed = isLastHop;
    this.isNode = isNode;
    this.#connections = connections;
    this.#node = node;
    this.#connectionId = connectionId;
    this.#ended = ended;
  }

  get waitingBytes(): number {
    return this.#pause === undefined ? this.#connections.waitingBytes(this.#node) : Infinity;
  }

  flushed(): Promise<void> {
    return this.#pause?.promise ?? this.#connections.flushed(this.#node);
  }

  /** Applies the relaying node's flow control signal. */
  setFlowControl(canSend: boolean): void {
    if (!canSend) this.#pause ??= Promise.withResolvers();
    else {
      this.#pause?.resolve();
      this.#pause = undefined;
    }
  }

  grant(bytes: number): void {
    if (this.closed) return;
    this.credit ??= new GrantedCredit((messageBytes) => {
      const address = { connectionId: this.#connectionId, toLeader: false };
      const request = encodeRelayCredit(address, messageBytes);
      if (!this.#connections.send(this.#node, [request])) this.#ended();
    });
    this.credit.grant(bytes);
  }

  end(): void {
    this.closed = true;
    this.credit?.grant(Infinity);
    this.setFlowControl(true);
  }

  send(head: Uint8Array, body?: Uint8Array): void {
    if (this.closed) return;
    const length = head.length + (body?.length ?? 0);
    if (this.credit !== undefined && usesCredit(head)) this.credit.bytes -= length;
    const address = { connectionId: this.#connectionId, toLeader: false };
    const parts = [encodeRelayHead(address, length), head];
    if (body !== undefined) parts.push(body);
    if (this.#connections.send(this.#node, parts)) return;
    // There is no return connection, so end the relay rather than leave the client waiting.
    this.#ended();
  }

  close(): void {
    if (this.closed) return;
    this.closed = true;
    this.credit?.grant(Infinity);
    const address = { connectionId: this.#connectionId, toLeader: false };
    this.#connections.send(this.#node, [encodeRelayClose(address)]);
  }
}

/** The clients that other nodes relay to this one. */
export class IncomingRelay {
  readonly #host: RelayHost;
  readonly #links = new Map<NodeId, Map<number, RelayedLink>>();

  constructor(host: RelayHost) {
    this.#host = host;
  }

  /** Records a relayed client's token. */
  login(node: NodeId, address: RelayAddress, tokenHash: string): void {
    this.#link(node, address).tokenHash = tokenHash;
  }

  /** Pauses or resumes deliveries to a relayed client. */
  setFlowControl(node: NodeId, { connectionId }: RelayAddress, canSend: boolean): void {
    this.#links.get(node)?.get(connectionId)?.setFlowControl(canSend);
  }

  /** Records the credit for a relayed client's deliveries. */
  grant(node: NodeId, address: RelayAddress, bytes: number): void {
    this.#link(node, address).grant(bytes);
  }

  /** Handles a relayed client's frame. A malformed one ends only that client's relay. */
  receive(node: NodeId, address: RelayAddress, bytes: Uint8Array): void {
    const link = this.#link(node, address);
    // This node has ended the relay, and the frame was sent before the other node learned of that.
    if (link.closed) return;
    const frame = decodeFrame(bytes);
    try {
      this.#host.request(link, frame);
    } catch (error) {
      closeOnError(link, error, this.#host.log);
    }
  }

  /** Returns a client's link, creating it on first use. */
  #link(node: NodeId, address: RelayAddress): RelayedLink {
    const { connectionId } = address;
    let links = this.#links.get(node);
    if (links === undefined) this.#links.set(node, links = new Map());
    let link = links.get(connectionId);
    if (link === undefined) {
      const ended = () => this.end(node, connectionId);
      links.set(connectionId, link = new RelayedLink(this.#host, node, address, ended));
    }
    return link;
  }

  /** Ends a relay, because the client has disconnected from `node` or responses cannot reach it. */
  end(node: NodeId, connectionId: number): void {
    const link = this.#links.get(node)?.get(connectionId);
    if (link === undefined) return;
    this.#links.get(node)!.delete(connectionId);
    link.end();
    this.#host.closed(link);
  }

  /** Ends all relays from `node` after a peer stream broke. Its clients reconnect. */
  endAll(node: NodeId): void {
    const links = this.#links.get(node);
    if (links === undefined) return;
    this.#links.delete(node);
    for (const link of links.values()) {
      link.end();
      this.#host.closed(link);
    }
  }
}
