/**
 * A client as seen by a node's shards. It is connected either directly or through a node that
 * relays its frames.
 *
 * @module
 */

import type { Frame } from "../../../lib/wire/mod.ts";

/** Limits a client's deliveries to its share of the buffers of the node that it is connected to. */
export interface DeliveryCredit {
  /** How many bytes may be sent now; 0 if a message of this size must wait. */
  bytesFor(messageBytes: number): number;
  /** Resolves when such a message may be sent, or the link has closed. */
  whenAvailable(messageBytes: number): Promise<void>;
  /** Sets memory aside for deliveries that another node or thread is about to send. */
  reserve(bytes: number): void;
}

/** The destination of one client's responses and deliveries. */
export interface ClientLink {
  /** For the log: the client's address, or the node that relays its frames. */
  readonly name: string;
  /**
   * Whether another node relays this client. If so, its requests are not relayed to a third node.
   */
  readonly relayed: boolean;
  readonly closed: boolean;
  /** The SHA-256 of the client's token. The token may be invalid; `authorizer.ts` checks it. */
  readonly tokenHash?: string | undefined;
  /** Whether the client is a cluster node, which has all permissions. */
  readonly isNode?: boolean;
  /** The local address that the client connected to, if known. */
  readonly localAddress?: string | undefined;
  /** Sends a complete frame, in one piece or two; drops it when the link is closed. */
  send(head: Uint8Array, body?: Uint8Array): void;
  /** Closes the link. The client reconnects. */
  close(): void;
  /** Bytes queued for sending. */
  readonly waitingBytes: number;
  /** Absent if only `waitingBytes` limits deliveries. */
  readonly credit?: DeliveryCredit | undefined;
  /** Resolves when all frames so far were sent. */
  flushed(): Promise<void>;
  /** Whether a frame's buffer can be reused once `flushed()` has resolved. */
  readonly keepsNoFrames?: boolean;
}

/** Routes client requests to the leaders of their shards. */
export interface RequestRouter {
  /** Serves, relays or rejects a request. */
  request(link: ClientLink, frame: Frame): void;
  /** The client has disconnected. No more requests arrive, and nothing more is sent. */
  closed(link: ClientLink): void;
}

/** A session, and the log index of the command that attached it. */
export interface Attachment {
  readonly sessionId: number;
  readonly attachIndex: number;
}

interface Binding {
  readonly link: ClientLink;
  /** The log index of the command that attached it over this link. */
  readonly attachIndex: number;
}

/**
 * Maps a shard's sessions to their links. Kept only in the leader's memory: clients reattach after
 * a failover.
 */
export class SessionBindings {
  readonly #bindings = new Map<number, Binding>();
  readonly #sessionsOf = new Map<ClientLink, Set<number>>();
  /** By session: the link of an attach command that is not yet applied. */
  readonly #next = new Map<number, ClientLink>();

  link(sessionId: number): ClientLink | undefined {
    return this.#bindings.get(sessionId)?.link;
  }

  /** Whether a session is served over this link, and is not being attached over another one. */
  isServedBy(sessionId: number, link: ClientLink): boolean {
    return this.link(sessionId) === link && (this.#next.get(sessionId) ?? link) === link;
  }

  /** Whether a session is served over this link, or will be next. */
  belongsTo(sessionId: number, link: ClientLink): boolean {
    return (this.#next.get(sessionId) ?? this.link(sessionId)) === link;
  }

  /** Records that a session is being attached over this link. */
  attaching(sessionId: number, link: ClientLink): void {
    this.#next.set(sessionId, link);
  }

  /** Call when an attach over this link has succeeded or failed. */
  attachingEnded(sessionId: number, link: ClientLink): void {
    if (this.#next.get(sessionId) === link) this.#next.delete(sessionId);
  }

  /** The links that serve sessions. */
  links(): ClientLink[] {
    return [...this.#sessionsOf.keys()];
  }

  /** How many sessions are attached. */
  get size(): number {
    return this.#bindings.size;
  }

  /** Binds a session to a link. Returns the previous link, if it was a different one. */
  bind(sessionId: number, link: ClientLink, attachIndex: number): ClientLink | undefined {
    const previous = this.link(sessionId);
    this.release(sessionId);
    this.#bindings.set(sessionId, { link, attachIndex });
    this.#sessionsOf.getOrInsert(link, new Set()).add(sessionId);
    return previous === link ? undefined : previous;
  }

  release(sessionId: number): void {
    const link = this.link(sessionId);
    if (link === undefined) return;
    this.#bindings.delete(sessionId);
    const sessions = this.#sessionsOf.get(link)!;
    sessions.delete(sessionId);
    if (sessions.size === 0) this.#sessionsOf.delete(link);
  }

  /** Forgets a link that closed. Returns the sessions that it served. */
  releaseLink(link: ClientLink): Attachment[] {
    const sessions = [...this.#sessionsOf.get(link) ?? []].map((sessionId) => ({
      sessionId,
      attachIndex: this.#bindings.get(sessionId)!.attachIndex,
    }));
    for (const { sessionId } of sessions) this.#bindings.delete(sessionId);
    this.#sessionsOf.delete(link);
    return sessions;
  }

  /** Forgets everything. Returns the sessions and their links. */
  clear(): [sessionId: number, link: ClientLink][] {
    const all = [...this.#bindings].map(([id, { link }]): [number, ClientLink] => [id, link]);
    this.#bindings.clear();
    this.#sessionsOf.clear();
    return all;
  }
}
