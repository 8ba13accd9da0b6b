/**
 * A client as the shards of a node see it. It is connected to this node, or to another node that relays its
 * frames.
 *
 * @module
 */

import type { Frame } from "../../wire/mod.ts";

/** Where replies and deliveries for one client go. */
export interface ClientLink {
  /** For the log: the client's address, or the node that relays its frames. */
  readonly name: string;
  /** Whether another node relays this client: its requests are never relayed again. */
  readonly relayed: boolean;
  readonly closed: boolean;
  /** The SHA-256 of the token that the client has given. It may be nobody's: `permits.ts` knows. */
  readonly tokenHash?: string | undefined;
  /** Whether the client is a node of the cluster, which may do everything. */
  readonly isNode?: boolean;
  /** The address by which the client came to this node, where that is known. */
  readonly localAddress?: string | undefined;
  /** Sends a complete frame, in one piece or two; drops it when the link is closed. */
  send(head: Uint8Array, body?: Uint8Array): void;
  /** Ends the link; the client finds another way. */
  close(): void;
  /** Bytes that wait to be sent. */
  readonly waitingBytes: number;
  /** Resolves when all frames so far were sent. */
  flushed(): Promise<void>;
  /** Whether nobody reads a frame any more once `flushed()` has resolved, so that its memory can be used again. */
  readonly keepsNoFrames?: boolean;
}

/** Brings the requests of clients to the shards that they are about, wherever these are led. */
export interface RequestRouter {
  /** Serves, relays or refuses a request. */
  request(link: ClientLink, frame: Frame): void;
  /** A client has left: no more requests come, and nothing more is sent. */
  closed(link: ClientLink): void;
}

/** A session, and the log index of the command that attached it. */
export interface Attachment {
  readonly sessionId: number;
  readonly attachIndex: number;
}

/** How a session is served. */
interface Binding {
  readonly link: ClientLink;
  /** The log index of the command that attached it over this link. */
  readonly attachIndex: number;
}

/**
 * Which link serves each session of one shard. Only the leader keeps one, and only in memory: after a
 * change of leader the clients attach anew.
 */
export class SessionBindings {
  readonly #bindings = new Map<number, Binding>();
  readonly #sessionsOf = new Map<ClientLink, Set<number>>();
  /** By session: the link over which it is being attached, by a command that is not applied yet. */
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

  /** A session is being attached over this link. */
  attaching(sessionId: number, link: ClientLink): void {
    this.#next.set(sessionId, link);
  }

  /** The attempt to attach a session over this link is over, whether it succeeded or not. */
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

  /** Serves a session over this link from now on. Returns the link that served it before, if another one did. */
  bind(sessionId: number, link: ClientLink, attachIndex: number): ClientLink | undefined {
    const previous = this.link(sessionId);
    this.release(sessionId);
    this.#bindings.set(sessionId, { link, attachIndex });
    let sessions = this.#sessionsOf.get(link);
    if (sessions === undefined) this.#sessionsOf.set(link, sessions = new Set());
    sessions.add(sessionId);
    return previous === link ? undefined : previous;
  }

  /** Forgets one session. */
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
