/**
 * The queue in which a client receives the replies to its requests.
 *
 * It is created on the first request and deleted when the client closes. If the client crashes, the
 * cluster deletes it after an idle timeout. If that happens while the client is only disconnected,
 * the client re-creates it under the same name, which pending requests refer to.
 *
 * @module
 */

import type { GivenSettings } from "../../format/settings.ts";
import { replyQueueOf } from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { partitionOf } from "../cluster/partitions.ts";
import { Deadline } from "../common/deadline.ts";
import { ClientClosedError, RequestTimeoutError } from "../common/errors.ts";
import { clientLimits } from "../common/options.ts";
import { randomHex } from "../common/secure_random.ts";
import type { Delivery } from "../consume/delivery.ts";
import { LeaseRenewer } from "../consume/lease_renewer.ts";
import { PartitionConsumer } from "../consume/partition_consumer.ts";

/** Replies are never dead-lettered, and the queue is deleted after five minutes without use. */
export const REPLY_QUEUE_SETTINGS: GivenSettings = { maxDeliveries: 0, removeUnusedMs: 300_000 };

/** The maximum number of replies in flight. */
const PREFETCH = 4_096;

/** Replies are acked on each sweep, or once there are this many. */
const ACK_BATCH_COUNT = 256;

export const SECRET_BYTES = 16;

export class ReplyQueue {
  readonly #core: ClientCore;
  readonly #received: (delivery: Delivery) => void;
  readonly #secret: string;
  #open: { readonly name: string; readonly consumer: PartitionConsumer } | undefined;
  #opening: Promise<string> | undefined;
  #attemptDeadlineMs = 0;
  #wasOpen = false;
  readonly #unacked: Delivery[] = [];

  /** @param received Called for each reply, and again if it is redelivered. */
  constructor(core: ClientCore, received: (delivery: Delivery) => void) {
    this.#core = core;
    this.#received = received;
    this.#secret = randomHex(core.runtime, SECRET_BYTES);
  }

  /** The queue name, while the queue is open. */
  get name(): string | undefined {
    return this.#open?.name;
  }

  /**
   * Whether the queue was open, has failed (for example because it was deleted), and is not being
   * re-created yet.
   */
  get isLost(): boolean {
    return this.#wasOpen && this.#open === undefined && this.#opening === undefined;
  }

  /** When the attempt to create the queue times out; `Infinity` if none is in progress. */
  get attemptDeadlineMs(): number {
    return this.#opening === undefined ? Infinity : this.#attemptDeadlineMs;
  }

  /** Whether acks await confirmation. */
  get isSettling(): boolean {
    return this.#open?.consumer.leases.isSettling ?? false;
  }

  /** Acks a reply later, in a batch. An immediate ack would delay the next request by a sync. */
  ack(delivery: Delivery): void {
    if (this.#unacked.push(delivery) >= ACK_BATCH_COUNT) this.#ackAll();
  }

  sweep(nowMs: number): void {
    this.#ackAll();
    this.#open?.consumer.sweep(nowMs);
  }

  /**
   * Creates the queue if necessary. Concurrent callers share one attempt.
   *
   * @returns The queue name.
   * @throws {RequestTimeoutError} after the first caller's timeout.
   * @throws {FlowMQError} when the cluster rejects the request.
   */
  open(timeoutMs: number): Promise<string> {
    if (this.#open !== undefined) return Promise.resolve(this.#open.name);
    return this.#opening ??= this.#make(timeoutMs).finally(() => this.#opening = undefined);
  }

  /** Releases unread replies, and deletes the queue. */
  async close(timeoutMs: number): Promise<void> {
    await this.#opening?.catch(() => {});
    if (this.#open === undefined) return;
    const { name, consumer } = this.#open;
    this.#ackAll();
    await consumer.close();
    this.#open = undefined;
    const request = { kind: "deleteQueue", name } as const;
    // If this fails, the idle timeout deletes the queue.
    await this.#core.shards.request("delete the reply queue", request, { timeoutMs }).catch(
      () => {},
    );
  }

  abandon(): void {
    this.#open?.consumer.abandon();
    this.#open = undefined;
  }

  #ackAll(): void {
    // If an ack fails, the reply is redelivered and then dropped.
    for (const delivery of this.#unacked.splice(0)) delivery.ack().catch(() => {});
  }

  async #make(timeoutMs: number): Promise<string> {
    const core = this.#core;
    this.#attemptDeadlineMs = core.nowMs + timeoutMs;
    const name = replyQueueOf(this.#secret, await this.#user(timeoutMs));
    const leftMs = Math.max(1, Math.ceil(this.#attemptDeadlineMs - core.nowMs));
    const info = await core.queues.create(name, REPLY_QUEUE_SETTINGS, false, { timeoutMs: leftMs });
    if (core.isClosed) throw new ClientClosedError();
    const { id: partitionId, number, shard } = partitionOf(info, 0);
    const { leaseMs } = info.settings;
    const options = {
      share: { prefetch: PREFETCH, partitionCount: 1 },
      drain: false,
      leaseMs: undefined,
      renewer: new LeaseRenewer(leaseMs, clientLimits.extendForMsDefault),
    };
    const consumer = new PartitionConsumer(
      core,
      { queue: name, partitionId, number, shard },
      options,
      {
        received: this.#received,
        drained: () => {},
        returned: () => {},
        grown: () => {},
        failed: () => {
          core.queues.evict(name);
          this.#open = undefined;
        },
      },
    );
    this.#open = { name, consumer };
    this.#wasOpen = true;
    return name;
  }

  /** Returns the user that this client is authenticated as. */
  async #user(timeoutMs: number): Promise<string | undefined> {
    const { cluster, runtime: { clock } } = this.#core;
    const late = new RequestTimeoutError("connect", timeoutMs, { maybeApplied: false });
    const attempt = new Deadline(clock, timeoutMs, late);
    const connection = await attempt.during((signal) => cluster.acquire(0, signal));
    return connection.welcome.user;
  }
}
