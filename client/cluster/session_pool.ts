/**
 * A client's sessions: one for producers and one for consumers in each shard.
 *
 * @module
 */

import { translateId } from "../../lib/wire/mod.ts";
import type { Cluster } from "./cluster.ts";
import type { FlowMQError } from "../common/errors.ts";
import { Session, type SessionLostListener } from "./session.ts";

export type SessionPurpose = "producers" | "consumers";

/** Provides sessions, and closes unused ones. */
export class SessionPool {
  /** Watches the sessions of consumers and temporary queues. Set it before the first one opens. */
  onLost: SessionLostListener | undefined;
  readonly #cluster: Cluster;
  readonly #current = {
    producers: new Map<number, Session>(),
    consumers: new Map<number, Session>(),
  };
  /**
   * Sessions of named producers, replaced sessions whose members still await responses, and
   * sessions that followed a partition to another shard.
   */
  readonly #others = new Set<Session>();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    cluster.leaders.whenChanged((shard, leader) => {
      for (const session of this.#all()) if (session.shard === shard) session.leaderChanged(leader);
    });
  }

  /** The session that new members of a shard join. */
  get(shard: number, purpose: SessionPurpose): Session {
    const sessions = this.#current[purpose];
    let session = sessions.get(shard);
    if (session === undefined) {
      session = new Session(shard, this.#cluster);
      if (purpose === "consumers") session.onLost = this.onLost;
      sessions.set(shard, session);
    }
    return session;
  }

  /** The session for a new producer of a partition: one that knows its next sequence number. */
  forProducer(shard: number, partitionId: number): Session {
    const session = this.get(shard, "producers");
    if (session.knowsSequence(partitionId)) return session;
    this.replace(session);
    return this.get(shard, "producers");
  }

  /** Opens a session of its own, as for a named producer. It closes when its last member leaves. */
  open(shard: number, producer?: string): Session {
    const session = new Session(shard, this.#cluster, producer);
    this.#others.add(session);
    return session;
  }

  /**
   * Retires a producer session, so that new producers get a new one. Its members finish what they
   * have sent, and it then closes.
   */
  replace(session: Session): void {
    const sessions = this.#current.producers;
    if (sessions.get(session.shard) !== session) return;
    sessions.delete(session.shard);
    this.#others.add(session);
  }

  /** Returns a session's counterpart in the shard that one of its partitions has moved to. */
  follow(session: Session, shard: number): Session {
    const id = translateId(shard, session.id, session.shard);
    let adopted = this.find(shard, id);
    if (adopted === undefined) this.#others.add(adopted = session.inShard(shard, id));
    return adopted;
  }

  find(shard: number, id: number): Session | undefined {
    for (const session of this.#all()) {
      if (session.shard === shard && session.id === id) return session;
    }
    return undefined;
  }

  /** The open sessions that `onLost` watches. */
  watched(): Session[] {
    return [...this.#all()].filter(({ id, onLost }) => id !== 0 && onLost !== undefined);
  }

  /** Probes leaders, and closes sessions in `#others` that have no members. Runs on every sweep. */
  sweep(signal: AbortSignal): void {
    for (const session of this.#current.consumers.values()) session.probeIfDue();
    for (const session of this.#others) {
      session.probeIfDue();
      if (session.memberCount > 0 || session.isAdoptedElsewhere) continue;
      this.#others.delete(session);
      void session.close(signal);
    }
  }

  /** Ends all sessions after the cluster was replaced. */
  endForNewCluster(error: FlowMQError): void {
    const sessions = [...this.#all()];
    this.#current.producers.clear();
    this.#current.consumers.clear();
    this.#others.clear();
    for (const session of sessions) session.endForNewCluster(error);
  }

  async close(signal: AbortSignal): Promise<void> {
    await Promise.all([...this.#all()].map((session) => session.close(signal)));
  }

  *#all(): Generator<Session> {
    yield* this.#current.producers.values();
    yield* this.#current.consumers.values();
    yield* this.#others;
  }
}
