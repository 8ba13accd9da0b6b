/**
 * Asks unresponsive consumers (`Consumer.isUnresponsive`) for a sign of life, so that a live one
 * that has nothing to settle is not starved.
 *
 * The probe is the notice `sessionEnded`, because clients of every version respond to it by
 * reattaching their consumers, also through relays and after a move. A frozen client reads it when
 * it resumes. One notice is enough: if it is lost, so is the connection or the leader, and the
 * client reattaches anyway.
 *
 * @module
 */

import type { Effects } from "../../queue/mod.ts";
import type { Clock, TimerId } from "../../../lib/runtime/runtime.ts";
import { encodePush } from "../../../lib/wire/mod.ts";
import type { SessionBindings } from "../cluster/client_link.ts";

type ProbedConsumer = Effects["unresponsive"][number];

/** A busy consumer settles a message within this time, which spares its session the reattach. */
const PROBE_DELAY_MS = 50;

/** A client backs off if its session is interrupted twice within half a second. */
const PROBE_INTERVAL_MS = 750;

export class LivenessProbes {
  readonly #shardId: number;
  readonly #bindings: SessionBindings;
  readonly #clock: Clock;
  /** By session with a running timer: the consumers that became unresponsive since it started. */
  readonly #pending = new Map<number, { consumers: Set<ProbedConsumer>; timer: TimerId }>();

  constructor(shardId: number, bindings: SessionBindings, clock: Clock) {
    this.#shardId = shardId;
    this.#bindings = bindings;
    this.#clock = clock;
  }

  add(consumer: ProbedConsumer): void {
    const { sessionId } = consumer;
    if (!this.#pending.has(sessionId)) this.#schedule(sessionId, PROBE_DELAY_MS);
    this.#pending.get(sessionId)!.consumers.add(consumer);
  }

  /** Cancels all probes, after a loss of leadership. */
  clear(): void {
    for (const { timer } of this.#pending.values()) this.#clock.clearTimeout(timer);
    this.#pending.clear();
  }

  #schedule(sessionId: number, delayMs: number): void {
    const timer = this.#clock.setTimeout(() => this.#probe(sessionId), delayMs);
    this.#pending.set(sessionId, { consumers: new Set(), timer });
  }

  #probe(sessionId: number): void {
    const { consumers } = this.#pending.get(sessionId)!;
    this.#pending.delete(sessionId);
    if (!consumers.values().some(({ isUnresponsive }) => isUnresponsive)) return;
    const notice = { kind: "sessionEnded", sessionId, reason: "leaseExpired" } as const;
    this.#bindings.link(sessionId)?.send(encodePush(notice, this.#shardId));
    this.#schedule(sessionId, PROBE_INTERVAL_MS);
  }
}
