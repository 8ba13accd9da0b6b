/**
 * The state that all parts of a client share: the cluster view, shards, sessions, the queue cache,
 * and the sweep.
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
} from "../../lib/wire/mod.ts";
import type { Address, ClientRuntime } from "../../lib/runtime/runtime.ts";
import { sleep } from "../../lib/runtime/waiting.ts";
import { Cluster } from "./cluster.ts";
import type { Connection } from "./connection.ts";
import { FlowMQError } from "../common/errors.ts";
import { EventLoop } from "./event_loop.ts";
import { KeepAlive } from "./keep_alive.ts";
import { Parts } from "./parts.ts";
import { QueueCache } from "./queue_cache.ts";
import { QueueTables } from "./queue_tables.ts";
import type { ClientSettings } from "../common/options.ts";
import { FailureLog } from "../common/warnings.ts";
import { Tracing } from "../tracing/tracing.ts";
import { SessionPool } from "./session_pool.ts";
import { Shards } from "./shards.ts";

/** Receives the pushes for one partition consumer. */
export interface PushTarget {
  /**
   * The consumer's partition. Pushes from any shard but its current one are stale, and are dropped.
   */
  readonly partition: { readonly shard: number };
  /** Called with delivered messages. The session may have moved to another connection by now. */
  delivered(connection: Connection, payload: Uint8Array): void;
  /** Called when the partition has no ready messages for this consumer. */
  drained(connection: Connection, drained: PushOf<"drained">): void;
  /** Called when the cluster ends the consumer, for example because its queue was deleted. */
  ended(ended: PushOf<"consumerEnded">): void;
  /** Called when partitions were added to the queue. */
  grown(grown: PushOf<"queueGrown">): void;
  /** Called with what the consumer needs to run jobs. */
  noticed(notice: PushOf<"jobNotice">): void;
  /** Called with the state of the leases that are delivered next. */
  leasesNoticed(notice: PushOf<"leaseNotice">): void;
  /** Called when a delivered message was canceled. */
  canceled(canceled: PushOf<"jobCanceled">): void;
  /** Called when deliveries wait for a message that no node can read. */
  corrupt(corrupt: PushOf<"deliveryCorrupt">): void;
}

export class ClientCore {
  readonly keepAlive: KeepAlive;
  readonly cluster: Cluster;
  readonly shards: Shards;
  readonly queues: QueueCache;
  readonly sessions: SessionPool;
  readonly parts: Parts = new Parts();
  readonly tables: QueueTables = new QueueTables();
  readonly failureLog: FailureLog = new FailureLog();
  /** Set only with the `telemetry` option. */
  readonly tracing: Tracing | undefined;
  /** Set only with the `onBlocked` option. */
  readonly blocked: BlockedPublishers | undefined;
  /**
   * Shortens the timeout of publishes that wait for disk space or memory, for a port that holds a
   * request meanwhile.
   */
  timeoutInShortage: ((timeoutMs: number) => number) | undefined;
  /** Set by the ports and the command line, which pass on bodies whose type they do not know. */
  isGateway = false;
  /** Set when `close()` is called: no worker starts after that. */
  isShuttingDown = false;
  /**
   * Set when `close()` has shut the workers down. New publishes then fail, so that `close()` only
   * has to wait for those already pending.
   */
  isClosing = false;
  /** The id of the last long poll; see `long_poll.ts`. */
  lastWaitId = 0;
  readonly #pushTargets = new Map<number, PushTarget>();
  #nextConsumerId = 1;

  /** Does not dial yet. */
  constructor(
    servers: readonly Address[],
    readonly settings: ClientSettings,
    readonly runtime: ClientRuntime,
  ) {
    this.tracing = settings.telemetry && new Tracing(settings.telemetry, settings.name, servers[0]);
    this.blocked = settings.onBlocked && new BlockedPublishers(settings.onBlocked);
    this.keepAlive = new KeepAlive(runtime);
    this.cluster = new Cluster(servers, settings, runtime, (connection, frame) => {
      this.#pushed(connection, frame);
    });
    this.shards = new Shards(this.cluster, this.keepAlive);
    this.queues = new QueueCache(this.shards, runtime.clock, this.tables);
    this.sessions = new SessionPool(this.cluster);
    this.cluster.whenReplaced((error) => {
      this.tables.clear();
      this.sessions.endForNewCluster(error);
    });
    EventLoop.of(runtime.clock).addSweep(this.#sweep);
  }

  /** The monotonic time. */
  get nowMs(): number {
    return this.runtime.clock.monotonic();
  }

  get isClosed(): boolean {
    return this.cluster.isClosed;
  }

  /**
   * Sleeps between two requests of a call, and keeps the process alive meanwhile, which the
   * client's timers do not.
   */
  pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
    return this.keepAlive.during(() => sleep(this.runtime.clock, ms, signal));
  }

  /**
   * Fetches the list, because shards may have been added since the client connected. It keeps the
   * process alive meanwhile, which the client's sockets do not.
   */
  async shardIds(): Promise<number[]> {
    const { shards } = await this.keepAlive.during(() => this.cluster.metadata());
    return shards.map(({ id }) => id);
  }

  /**
   * Routes pushes to a partition consumer, and returns its consumer id. A client never reuses an
   * id.
   */
  register(target: PushTarget): number {
    const consumerId = this.#nextConsumerId++;
    this.#pushTargets.set(consumerId, target);
    return consumerId;
  }

  /** Drops all later pushes for this consumer. */
  unregister(consumerId: number): void {
    this.#pushTargets.delete(consumerId);
  }

  /** Stops the sweep and closes all connections. */
  close(): void {
    EventLoop.of(this.runtime.clock).removeSweep(this.#sweep);
    this.failureLog.sweep(Infinity);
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
      case "deliveryCorrupt":
        return this.#target(frame, push.consumerId)?.corrupt(push);
      case "jobCanceled":
        return this.#target(frame, push.consumerId)?.canceled(push);
      case "jobNotice":
        return this.#target(frame, push.consumerId)?.noticed(push);
      case "leaseNotice":
        return this.#target(frame, push.consumerId)?.leasesNoticed(push);
      case "sessionEnded":
        return this.sessions.find(frame.shard, push.sessionId)?.detached(
          connection,
          new FlowMQError(`The session has ended: ${push.reason}`, { code: ErrorCode.noLeader }),
        );
      default:
        // Ignore unknown pushes, which a newer broker may send.
    }
  }

  #target({ shard }: Frame, consumerId: number): PushTarget | undefined {
    const target = this.#pushTargets.get(consumerId);
    return target?.partition.shard === shard ? target : undefined;
  }

  readonly #sweep = (nowMs: number): void => {
    this.cluster.sweep(nowMs);
    this.parts.sweep(nowMs);
    this.tables.sweep(nowMs);
    this.failureLog.sweep(nowMs);
    this.sessions.sweep(this.cluster.closed);
    if (this.keepAlive.isActive && !this.parts.isBusy()) this.keepAlive.releaseIfIdle();
  };
}

/**
 * Tracks whether any publisher of a client waits for disk space or memory, for the `onBlocked`
 * option.
 */
class BlockedPublishers {
  readonly #blocked = new Set<object>();
  readonly #listener: (reason: Error | undefined) => void;

  constructor(listener: (reason: Error | undefined) => void) {
    this.#listener = listener;
  }

  has(publisher: object): boolean {
    return this.#blocked.has(publisher);
  }

  /** Records why a publisher waits, or that it does not. */
  set(publisher: object, reason: Error | undefined): void {
    const wasBlocked = this.#blocked.size > 0;
    if (reason === undefined) this.#blocked.delete(publisher);
    else this.#blocked.add(publisher);
    // Deferred, so that a listener that throws cannot interrupt the client's sweep.
    if (wasBlocked !== this.#blocked.size > 0) queueMicrotask(() => this.#listener(reason));
  }
}
