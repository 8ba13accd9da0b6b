/**
 * The parts that all of a client shares: the cluster, its shards and sessions, the known queues, and one
 * timer.
 *
 * @module
 */

import {
  decodePush,
  deliverConsumerId,
  ErrorCode,
  type Frame,
  type PushOf,
  PushType,
} from "../../wire/mod.ts";
import type { Address, ClientRuntime, TimerId } from "../../runtime/runtime.ts";
import { sleep } from "../../runtime/waiting.ts";
import { Cluster } from "./cluster.ts";
import type { Connection } from "./connection.ts";
import { FlowMQError } from "../common/errors.ts";
import { KeepAlive } from "./keep_alive.ts";
import { KnownQueues } from "./known_queues.ts";
import { clientLimits, type ClientSettings } from "../common/options.ts";
import { resumeInspection } from "../common/warnings.ts";
import { SessionPool } from "./session_pool.ts";
import { Shards } from "./shards.ts";

/** Gets what the cluster sends to one consumer of a partition. */
export interface PushTarget {
  /** What comes from a shard that it has left is late, and dropped. */
  readonly partition: { readonly shard: number };
  /** Messages have come. The session may have moved to another connection by now. */
  delivered(connection: Connection, payload: Uint8Array): void;
  /** The partition has nothing ready for this consumer. */
  drained(connection: Connection, drained: PushOf<"drained">): void;
  /** The cluster has ended the consumer. */
  ended(ended: PushOf<"consumerEnded">): void;
  /** The queue has more partitions. */
  grown(grown: PushOf<"queueGrown">): void;
}

/** A part of the client that waits for answers: a publisher, a consumer or a named producer. */
export interface ClientPart {
  /** Whether somebody waits for it: then the process has to stay alive. */
  isBusy(): boolean;
  /** Fails what is late; runs ten times a second. */
  sweep(nowMs: number): void;
  /**
   * Workers only: shuts down gracefully. This is the first step of closing the client, which still serves their jobs.
   *
   * @param timeoutMs When the client abandons the worker; may be `Infinity`.
   */
  shutDown?(timeoutMs: number): Promise<void>;
  /** The client is being closed: waits for the answers that are still to come. */
  finish(): Promise<void>;
  /** Fails what is not answered by now. */
  abandon(): void;
}

/** See the module comment. */
export class ClientCore {
  readonly keepAlive: KeepAlive;
  readonly cluster: Cluster;
  readonly shards: Shards;
  readonly queues: KnownQueues;
  readonly sessions: SessionPool;
  readonly parts: Set<ClientPart> = new Set();
  /** Set when `close()` is called: no worker starts after that. */
  isShuttingDown = false;
  /** Set when `close()` has shut the workers down. New publishes then fail, so that the wait for the others ends. */
  isClosing = false;
  /** The number of the last wait for messages: see `receiver.ts`. */
  lastWaitId = 0;
  readonly #pushTargets = new Map<number, PushTarget>();
  #nextConsumerId = 1;
  #sweepTimer: TimerId | undefined;

  /** Makes the core of a client; it dials nothing yet. */
  constructor(
    servers: readonly Address[],
    readonly settings: ClientSettings,
    readonly runtime: ClientRuntime,
  ) {
    this.keepAlive = new KeepAlive(runtime);
    this.cluster = new Cluster(servers, settings, runtime, (connection, frame) => {
      this.#pushed(connection, frame);
    });
    this.shards = new Shards(this.cluster, this.keepAlive);
    this.queues = new KnownQueues(this.shards, runtime.clock);
    this.sessions = new SessionPool(this.cluster);
    this.cluster.whenNew((error) => {
      this.queues.clear();
      this.sessions.outlive(error);
    });
    this.#scheduleSweep();
  }

  /** The monotonic time. */
  get nowMs(): number {
    return this.runtime.clock.monotonic();
  }

  /** Whether the client has been closed. */
  get isClosed(): boolean {
    return this.cluster.closed.aborted;
  }

  /** Waits between two requests of a call. The clock's timers alone would let Node.js exit. */
  pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
    return this.keepAlive.during(() => sleep(this.runtime.clock, ms, signal));
  }

  /** Gives a consumer of a partition its number. A client uses no number twice. */
  register(target: PushTarget): number {
    const consumerId = this.#nextConsumerId++;
    this.#pushTargets.set(consumerId, target);
    return consumerId;
  }

  /** Drops from now on what comes for this consumer. */
  unregister(consumerId: number): void {
    this.#pushTargets.delete(consumerId);
  }

  /** Stops the timer and closes all connections. */
  close(): void {
    if (this.#sweepTimer !== undefined) this.runtime.clock.clearTimeout(this.#sweepTimer);
    this.#sweepTimer = undefined;
    this.cluster.close();
    this.keepAlive.close();
  }

  #pushed(connection: Connection, frame: Frame): void {
    if (frame.type === PushType.deliver) {
      this.#target(frame, deliverConsumerId(frame.payload))?.delivered(connection, frame.payload);
      return;
    }
    const push = decodePush(frame.type, frame.payload);
    switch (push?.kind) {
      case "drained":
        return this.#target(frame, push.consumerId)?.drained(connection, push);
      case "consumerEnded":
        return this.#target(frame, push.consumerId)?.ended(push);
      case "queueGrown":
        return this.#target(frame, push.consumerId)?.grown(push);
      case "sessionEnded":
        return this.sessions.find(frame.shard, push.sessionId)?.detached(
          connection,
          new FlowMQError(`The session has ended: ${push.reason}`, { code: ErrorCode.noLeader }),
        );
      default:
        // A later broker may send pushes that this client does not know. It can ignore them.
    }
  }

  #target({ shard }: Frame, consumerId: number): PushTarget | undefined {
    const target = this.#pushTargets.get(consumerId);
    return target?.partition.shard === shard ? target : undefined;
  }

  #scheduleSweep(): void {
    this.#sweepTimer = this.runtime.clock.setTimeout(() => {
      // First, as the sweep may end the last wait of a client that is being closed, which clears the timer.
      this.#scheduleSweep();
      const nowMs = this.nowMs;
      resumeInspection();
      this.cluster.sweep(nowMs);
      for (const part of [...this.parts]) part.sweep(nowMs);
      this.sessions.sweep(this.cluster.closed);
      if (![...this.parts].some((part) => part.isBusy())) this.keepAlive.rest();
    }, clientLimits.sweepIntervalMs);
  }
}
