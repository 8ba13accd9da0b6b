/**
 * A partition consumer's registration in the cluster: its session, its consumer id, and the
 * requests that attach, change and detach it.
 *
 * After a reconnect, the consumer reattaches with the list of its leases, and the cluster sends
 * only what is missing. When the partition moves to another shard, the next attach response reports
 * it. The consumer continues there and keeps its leases.
 *
 * @module
 */

import { ErrorCode, isRetryable, type ReplyTo, type RequestOf } from "../../lib/wire/mod.ts";
import type { Connection } from "../cluster/connection.ts";
import type { ClientCore, PushTarget } from "../cluster/core.ts";
import type { PartitionLocation } from "../cluster/partitions.ts";
import type { Session, SessionMember } from "../cluster/session.ts";
import {
  asFlowMQError,
  type FlowMQError,
  hasCode,
  needsAttach,
  QueueNotFoundError,
  RequestTimeoutError,
} from "../common/errors.ts";
import type { ConsumerJobs } from "./consumer_jobs.ts";
import type { LeaseRenewer } from "./lease_renewer.ts";
import type { LeasedOffsets } from "./leased_offsets.ts";
import type { Settler } from "./settler.ts";

/**
 * A `lingering` consumer takes no more messages, but still settles its leases. A `closing` one
 * waits for its pending settles and then detaches.
 */
export type ConsumerState = "open" | "lingering" | "closing" | "closed";

/** A one-time addition to a consumer's state; see the command `controlConsumer`. */
export interface ConsumerChange {
  /** Pairs of offset and delivery count. The consumer forgets them, even if the request fails. */
  readonly unseen?: readonly number[];
  readonly pull?: boolean;
}

/** The part of the queue consumer's prefetch that one partition gets. */
export interface ConsumerShare {
  /** 0 pauses the consumer. */
  readonly prefetch: number;
  /** The last known partition count of the queue. */
  readonly partitionCount: number;
  /**
   * The consumer keeps its leases, but no longer counts as a consumer. This is permanent. With
   * `false`, it is stopped later, so a cluster that cannot do that rejects its first attach.
   */
  readonly stopped?: boolean;
}

export interface AttachOptions {
  readonly share: ConsumerShare;
  /** Whether the cluster reports when no message is ready. */
  readonly drain: boolean;
  /** The lease duration, or `undefined` to follow the queue's setting. */
  readonly leaseMs: number | undefined;
  readonly renewer: LeaseRenewer;
  readonly exclusive?: boolean;
  /** Poison candidates arrive along with other messages. Needs a share that sets `stopped`. */
  readonly noIsolation?: boolean;
}

/** The consumer that is attached. */
export interface AttachmentOwner extends SessionMember, PushTarget {
  readonly state: ConsumerState;
  readonly leases: {
    readonly held: LeasedOffsets;
    readonly jobs: ConsumerJobs;
    readonly settler: Settler;
  };
  /** Called when the cluster has confirmed an attach. */
  attached(): void;
  /** Cleans up once the consumer is no longer attached. */
  finish(): void;
  /** Handles a permanent failure of the partition. */
  fail(error: FlowMQError): void;
}

export class Attachment {
  partition: PartitionLocation;
  session: Session;
  consumerId: number;
  /**
   * The limit that `CongestionWindow` puts on this partition's share of the prefetch. It takes
   * effect with the next attach or `control()`.
   */
  prefetchLimit = Infinity;
  readonly #core: ClientCore;
  readonly #owner: AttachmentOwner;
  #options: AttachOptions;
  #share: ConsumerShare;
  /** Set while checking whether the partition still exists. */
  #isVerifyingPartition = false;
  /**
   * While lingering: set to the connection once all deliveries that were sent on it under the
   * old, higher prefetch have arrived.
   */
  #flushedOn: Connection | undefined;
  /** The connection on which the detach request was sent. */
  #detachingOn: Connection | undefined;
  /**
   * The shard that the last attach response named. Differs from `partition.shard` until the
   * consumer has followed a move.
   */
  #latestShard: number;
  /** The number of times that the session became ready. */
  #readyCount = 0;

  constructor(
    core: ClientCore,
    partition: PartitionLocation,
    options: AttachOptions,
    owner: AttachmentOwner,
  ) {
    this.partition = partition;
    this.#latestShard = partition.shard;
    this.#core = core;
    this.#owner = owner;
    this.#options = options;
    this.#share = options.share;
    this.consumerId = core.register(owner);
    this.session = core.sessions.get(partition.shard, "consumers");
  }

  get prefetch(): number {
    return this.#share.prefetch;
  }

  /** Identifies the consumer in a request. */
  get ids(): { sessionId: number; consumerId: number; partitionId: number } {
    const { session, consumerId, partition: { partitionId } } = this;
    return { sessionId: session.id, consumerId, partitionId };
  }

  /** Whether all that still arrives on a connection was sent under the prefetch for lingering. */
  isFlushed(connection: Connection): boolean {
    return this.#flushedOn === connection;
  }

  /** Called when the session is ready on a connection. */
  ready(connection: Connection): void {
    this.#readyCount++;
    const { state } = this.#owner;
    if (state === "open" || state === "lingering") void this.#attach(connection);
  }

  /** Sends the current settings and leases. Without a connection, `ready()` does so later. */
  reattach(): void {
    const { connection } = this.session;
    if (connection !== undefined) void this.#attach(connection);
  }

  /** Takes effect with the next attach. */
  setLeaseMs(leaseMs: number | undefined): void {
    this.#options = { ...this.#options, leaseMs };
  }

  /** Adopts the queue's lease duration from a notice, unless the consumer has its own. */
  followLease(leaseMs: number): void {
    if (this.#options.leaseMs === undefined) this.#options.renewer.leaseMs = leaseMs;
  }

  /** Takes effect with the next attach or `control()`. */
  setShare(share: ConsumerShare): void {
    this.#share = share;
  }

  /**
   * Gives up the consumer id, so that late pushes for it are dropped. An open consumer gets a new
   * one.
   */
  retireId(): void {
    this.#core.unregister(this.consumerId);
    if (this.#owner.state === "open") this.consumerId = this.#core.register(this.#owner);
  }

  /** Removes the consumer from its session and from the client, without notifying the cluster. */
  dispose(): void {
    this.session.remove(this.#owner);
    this.#core.unregister(this.consumerId);
  }

  /** See `PartitionConsumer.control()`. */
  async control(
    change: ConsumerChange,
    flush: boolean,
  ): Promise<ReplyTo<"controlConsumer"> | undefined> {
    const { connection } = this.session;
    if (connection === undefined || this.#isVerifyingPartition || this.#owner.state !== "open") {
      return undefined;
    }
    const { shard } = this.partition;
    const readyCount = this.#readyCount;
    try {
      const request = { ...this.#controlRequest(), ...change };
      const reply = await connection.request(request, shard);
      if (flush || reply.pulled) await this.#flush(connection, shard);
      const isSame = readyCount === this.#readyCount && this.session.connection === connection;
      return isSame ? reply : undefined;
    } catch (thrown) {
      this.#attachFailed(connection, asFlowMQError(thrown));
      return undefined;
    }
  }

  /**
   * Reattaches after confirming that the partition exists. A cluster that does not know the session
   * may be a new cluster, where the same partition id belongs to another queue.
   */
  async verifyPartition(): Promise<void> {
    if (this.#isVerifyingPartition) return;
    const { queue, partitionId } = this.partition;
    this.#isVerifyingPartition = true;
    while (this.#owner.state === "open" && this.#isVerifyingPartition) {
      try {
        const { partitions } = await this.#core.queues.refresh(queue, {}, "consume");
        if (!partitions.some(({ id }) => id === partitionId)) throw new QueueNotFoundError(queue);
        this.#isVerifyingPartition = false;
      } catch (thrown) {
        const error = asFlowMQError(thrown);
        const isTransient = error instanceof RequestTimeoutError || isRetryable(error.code);
        if (!isTransient) return this.#owner.fail(error);
      }
    }
    if (this.#owner.state === "open" && this.session.connection !== undefined) this.#owner.ready();
  }

  async #attach(connection: Connection): Promise<void> {
    if (this.#isVerifyingPartition) return;
    const isLingering = this.#owner.state === "lingering";
    const { shard } = this.partition;
    this.#flushedOn = undefined;
    const { prefetch, stopped } = this.#share;
    const { held, jobs } = this.#owner.leases;
    // Only `controlConsumer` can pause or stop a consumer, or make it exclusive.
    const isPaused = prefetch === 0 || this.prefetchLimit === 0;
    const isPlain = !isPaused && stopped === undefined && this.#options.exclusive !== true;
    const { session } = this;
    const sentMs = session.elapsed.now();
    try {
      await connection.request(
        {
          ...(isPlain ? this.#attachRequest() : this.#controlRequest()),
          partitionCount: this.#share.partitionCount,
          jobSettings: jobs.settings,
          held: [...held],
        },
        shard,
        (_reply, home) => {
          session.noteContact(home, sentMs);
          if (this.partition.shard === shard) this.#latestShard = home;
        },
      );
      this.#owner.attached();
      this.followMove();
      if (!isLingering || this.partition.shard !== shard) return;
      await this.#flush(connection, shard);
      this.#flushedOn = connection;
    } catch (thrown) {
      this.#attachFailed(connection, asFlowMQError(thrown));
    }
  }

  #attachRequest(): Omit<RequestOf<"attachConsumer">, "held"> {
    const { leaseMs, renewer } = this.#options;
    return {
      kind: "attachConsumer",
      ...this.ids,
      prefetch: this.#owner.state === "lingering" ? 1 : Math.min(this.prefetch, this.prefetchLimit),
      drain: this.#owner.state === "open" && this.#options.drain,
      leaseNotices: true,
      // Send the lease duration even if it is the queue's. The leader sends a notice at once if the
      // setting differs from the duration for which the client times its extensions.
      ...(leaseMs === undefined
        ? renewer.extendForMs > 0 && { leaseMs: renewer.leaseMs, followsQueue: true }
        : { leaseMs }),
    };
  }

  #controlRequest(): RequestOf<"controlConsumer"> {
    const isStopped = this.#share.stopped === true || this.#owner.state === "lingering";
    return {
      ...this.#attachRequest(),
      kind: "controlConsumer",
      ...(this.#options.exclusive === true && { exclusive: true }),
      ...(this.#options.noIsolation === true && { noIsolation: true }),
      ...(isStopped && { stopped: true }),
    };
  }

  /** Resolves when the deliveries in transit have arrived. */
  async flush(): Promise<void> {
    const { connection } = this.session;
    if (connection !== undefined) await this.#flush(connection, this.partition.shard);
  }

  /** A barrier: the deliveries that were sent earlier arrive before its response. */
  #flush(connection: Connection, shard: number): Promise<unknown> {
    return connection.request({ kind: "queueStats", partitionIds: [] }, shard);
  }

  #attachFailed(connection: Connection, error: FlowMQError): void {
    if (needsAttach(error)) return this.session.reattach(connection, error);
    // The cluster still counts a consumer that has lost its permission, and keeps its leases. A
    // user with no permission left on the queue cannot see it, and gets `partitionNotFound`.
    const mayBeRevoked = hasCode(error, ErrorCode.permissionDenied, ErrorCode.partitionNotFound);
    if (mayBeRevoked && this.#owner.state !== "closed") {
      detachOrphan(this.session, this.consumerId, this.partition.partitionId);
    }
    this.#owner.fail(error);
  }

  /** Follows a moved partition to its new shard, keeping all leases. */
  followMove(): void {
    const { queue, shard } = this.partition;
    if (this.#latestShard === shard || this.#owner.state === "closed") return;
    const { settler } = this.#owner.leases;
    // Wait while disconnected, or while a settle is pending that is not safe to resend. The next
    // attach or settle response tries again.
    if (this.session.connection === undefined || !settler.isRepeatable) return;
    this.#core.queues.evict(queue);
    this.session.remove(this.#owner);
    this.session = this.#core.sessions.follow(this.session, this.#latestShard);
    this.partition = { ...this.partition, shard: this.#latestShard };
    settler.follow(this.session);
    this.session.add(this.#owner);
  }

  /** Sends the detach request, once per connection. */
  detach(): void {
    const { connection } = this.session;
    if (connection === undefined || this.#detachingOn === connection) return;
    this.#detachingOn = connection;
    void this.#detach(connection);
  }

  async #detach(connection: Connection): Promise<void> {
    try {
      await connection.request({ kind: "detachConsumer", ...this.ids }, this.partition.shard);
    } catch (thrown) {
      const error = asFlowMQError(thrown);
      if (needsAttach(error)) {
        // Retry when the session is ready. Otherwise the cluster would keep delivering here.
        this.#detachingOn = undefined;
        this.session.reattach(connection, error);
        return;
      }
    }
    this.#owner.finish();
  }
}

/**
 * Detaches a consumer that has failed in the client, but may still exist in the cluster. Retries in
 * the background, until the cluster responds or the session ends.
 */
function detachOrphan(session: Session, consumerId: number, partitionId: number): void {
  const remove = (): void => session.remove(member);
  const member: SessionMember = {
    attaching() {},
    down() {},
    ready() {
      const connection = session.connection!;
      const { id: sessionId, shard } = session;
      connection.request({ kind: "detachConsumer", sessionId, consumerId, partitionId }, shard)
        .then(remove, (thrown) => {
          const error = asFlowMQError(thrown);
          if (needsAttach(error)) session.reattach(connection, error);
          else remove();
        });
    },
    sessionExpired: remove,
    denied: remove,
    clusterReplaced: remove,
  };
  session.add(member);
}
