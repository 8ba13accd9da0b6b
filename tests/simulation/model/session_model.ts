/**
 * Models a shard's sessions. A detached session ends after its timeout and not before. Its
 * consumers' messages are then requeued.
 *
 * @module
 */

import type { CommandOf } from "../../../format/commands.ts";
import type { Reply } from "../../../format/replies.ts";
import type { Entry } from "../../../raft/mod.ts";
import type { ModelConsumer } from "./message_model.ts";
import type { ProducerModel } from "./producer_model.ts";
import type { ShardHost } from "./shard_host.ts";

export interface ModelSession {
  readonly timeoutMs: number;
  attached: boolean;
  /** The entry that opened or attached it last. */
  attachIndex: number;
  /** When it expires, while it is detached. */
  deadlineMs: number;
  ended: boolean;
}

export class SessionModel {
  readonly #host: ShardHost;
  readonly #producers: ProducerModel;
  readonly #sessions = new Map<number, ModelSession>();

  constructor(host: ShardHost, producers: ProducerModel) {
    this.#host = host;
    this.#producers = producers;
  }

  isAttached(id: number): boolean {
    return this.#sessions.get(id)?.attached === true;
  }

  /** Whether a session has neither closed nor timed out. */
  isOpen(id: number): boolean {
    return this.#sessions.get(id)?.ended === false;
  }

  opened(entry: Entry, command: CommandOf<"openSession">, reply: Reply): void {
    const { sessionId: foreignId, timeoutMs, producer } = command;
    const id = foreignId ?? entry.index;
    if (foreignId !== undefined && command.isNew !== true && reply.kind === "ok") {
      if (this.#producers.holder(producer) !== undefined) return;
    }
    if (reply.kind !== "sessionOpened" || reply.sessionId !== id) {
      this.#host.violated("sessions are named after their entry", entry, JSON.stringify(reply));
    }
    if (this.#sessions.has(id)) return;
    const before = this.#producers.opened(entry, command, reply);
    if (before !== undefined) {
      this.#forget(before);
      this.#host.count("queue: producers resumed");
    }
    // A session that originated in another shard starts detached. Its client attaches it next.
    const attached = foreignId === undefined;
    const deadlineMs = attached ? 0 : this.#host.nowMs + timeoutMs;
    const attachIndex = entry.index;
    this.#sessions.set(id, { timeoutMs, attached, attachIndex, deadlineMs, ended: false });
  }

  /** Returns a copy of all sessions. */
  copy(): ReadonlyMap<number, ModelSession> {
    return new Map(this.#sessions.entries().map(([id, session]) => [id, { ...session }]));
  }

  /**
   * Imports a session of a partition that is moving to this shard. `before` is the session here
   * that owned the same producer name.
   */
  follow(
    id: number,
    { timeoutMs, ended }: Pick<ModelSession, "timeoutMs" | "ended">,
    before: number | undefined,
  ): void {
    if (before !== undefined && before !== id) this.#forget(before);
    const known = this.#sessions.get(id);
    if (known !== undefined && (ended || !known.ended)) return;
    const deadlineMs = this.#host.nowMs + timeoutMs;
    this.#sessions.set(id, { timeoutMs, attached: false, attachIndex: 0, deadlineMs, ended });
  }

  attached(entry: Entry, { sessionId }: CommandOf<"attachSession">): void {
    const session = this.#sessions.get(sessionId);
    if (session === undefined) {
      this.#host.violated("only known sessions are attached", entry, `${sessionId}`);
    }
    session.attached = true;
    session.attachIndex = entry.index;
    session.ended = false;
    this.#detachConsumers(sessionId);
  }

  detached({ sessionId, attachIndex }: CommandOf<"detachSession">): void {
    const session = this.#sessions.get(sessionId);
    if (session === undefined || session.ended || session.attachIndex !== attachIndex) return;
    this.#detach(sessionId, session);
  }

  closed(id: number): void {
    const session = this.#sessions.get(id);
    if (session === undefined || !this.#producers.isNamed(id)) return this.#forget(id);
    // Keep a named producer's session, marked as ended, so that its sequence numbers survive.
    session.ended = true;
    this.#endConsumers(id, "closed");
  }

  /** A new leader does not know which clients are still connected, so all sessions are detached. */
  beginTerm(): void {
    for (const [id, session] of this.#sessions) if (!session.ended) this.#detach(id, session);
  }

  /** Checks a session timeout that the machine reported. */
  timedOut(entry: Entry, id: number): void {
    const session = this.#sessions.get(id);
    if (session === undefined || session.ended || session.attached) {
      this.#host.violated("only detached sessions end", entry, `session ${id}`);
    }
    if (session.deadlineMs > this.#host.nowMs) {
      const early = session.deadlineMs - this.#host.nowMs;
      this.#host.violated("sessions do not expire early", entry, `${id} is ${early} ms early`);
    }
    this.#host.count("queue: sessions timed out");
    session.ended = true;
    this.#endConsumers(id, "timedOut");
  }

  #forget(id: number): void {
    this.#sessions.delete(id);
    this.#endConsumers(id, "closed");
  }

  #detach(id: number, session: ModelSession): void {
    session.attached = false;
    session.deadlineMs = this.#host.nowMs + session.timeoutMs;
    this.#detachConsumers(id);
  }

  /** Consumers get no deliveries until their client reattaches and reports its leases. */
  #detachConsumers(id: number): void {
    for (const { consumers } of this.#host.partitions.values()) {
      for (const consumer of consumers.values()) {
        if (consumer.sessionId === id) consumer.attached = false;
      }
    }
  }

  #endConsumers(id: number, how: "closed" | "timedOut"): void {
    const isOurs = ({ sessionId }: ModelConsumer) => sessionId === id;
    for (const partition of this.#host.partitions.values()) {
      for (const consumer of [...partition.consumers.values().filter(isOurs)]) {
        partition.endConsumer(consumer, how);
      }
    }
  }
}
