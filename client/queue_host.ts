/**
 * State shared by a client's queue handles. `client.queue("orders")` returns a new object each
 * time, but all of them use one publisher, so their messages are batched together and stay in
 * order.
 *
 * @module
 */

import type { ClientCore } from "./cluster/core.ts";
import type { QueueTable } from "./cluster/queue_tables.ts";
import { QueueNotFoundError } from "./common/errors.ts";
import { removeMessage } from "./manage/message_by_id.ts";
import { Publisher } from "./publish/publisher.ts";
import type { QueueLeases } from "./receive/validated_receive.ts";
import { LeaseSettler } from "./receive/lease_settler.ts";
import { Receiver } from "./receive/receiver.ts";
import { Requester } from "./request/requester.ts";

/**
 * A publisher with its cached queue, or the consumer of one partition, which grows as it closes.
 */
export const PART_BYTES: number = 10 * 1024;
const CACHED_QUEUE_BYTES = 2_000;
/** Each further partition of a cached queue, with its producer. */
const PARTITION_BYTES = 800;
/** The approximate memory of a row in any `QueueTable` other than the queue cache. */
const ROW_BYTES = 1_024;

/**
 * Holds the publishers, sessionless receivers and the requester of a client, and creates each on
 * first use.
 */
export class QueueHost {
  readonly core: ClientCore;
  readonly #publishers = new Map<string, Publisher>();
  readonly #leases: QueueTable<QueueLeases>;
  #hasDroppedLeases = false;
  #requester: Requester | undefined;

  constructor(core: ClientCore) {
    this.core = core;
    this.#leases = core.tables.create(() => this.#hasDroppedLeases = true);
  }

  publisher(queue: string): Publisher {
    let publisher = this.#publishers.get(queue);
    if (publisher === undefined) {
      publisher = new Publisher(this.core, queue, () => this.#publishers.delete(queue));
      this.#publishers.set(queue, publisher);
    }
    return publisher;
  }

  hasPublisher(queue: string): boolean {
    return this.#publishers.has(queue);
  }

  /** The memory that the client has accumulated. A port charges or limits it. */
  get bytes(): number {
    const { size: parts } = this.core.parts;
    const [queues, partitions] = this.core.queues.sizes;
    return parts * PART_BYTES + Math.max(0, queues - parts) * CACHED_QUEUE_BYTES +
      (partitions - queues) * PARTITION_BYTES + (this.core.tables.rowCount - queues) * ROW_BYTES;
  }

  /** Drops the idle publishers, and all that is cached about queues. */
  trim(): void {
    for (const publisher of this.#publishers.values()) publisher.closeIfUnused();
    this.core.tables.clear();
  }

  /**
   * The publisher for `topic:NAME`. Throws a `QueueNotFoundError` if a plain queue has that name.
   */
  topicPublisher(name: string): Publisher {
    // The queue may have been deleted since, so an idle publisher looks it up again.
    if (this.#publishers.get(name)?.isTopic === false) this.deleted(name);
    const publisher = this.publisher(name);
    if (publisher.isTopic === false) throw new QueueNotFoundError(name);
    publisher.expectsTopic = true;
    return publisher;
  }

  leases(queue: string): QueueLeases {
    let leases = this.#leases.get(queue);
    if (leases === undefined) {
      const { core } = this;
      // A client that rarely receives would otherwise always start at the first partition.
      const turn = this.#hasDroppedLeases ? Math.floor(core.runtime.random() * 2 ** 20) : 0;
      leases = {
        receiver: new Receiver(core, queue, turn),
        settler: new LeaseSettler(core, queue),
      };
      this.#leases.set(queue, leases);
    }
    return leases;
  }

  requester(): Requester {
    return this.#requester ??= new Requester(
      this.core,
      (queue) => this.publisher(queue),
      (message) => removeMessage(this.core, message, {}),
    );
  }

  /**
   * Drops the cached location of a queue that was changed or deleted, and ends its idle publisher.
   */
  invalidate(queue: string): void {
    this.core.queues.evict(queue);
    this.deleted(queue);
  }

  /**
   * Ends the queue's publisher, if it is idle, after the queue was deleted. Later messages then go
   * to the next queue with this name.
   */
  deleted(queue: string): void {
    this.#publishers.get(queue)?.closeIfUnused();
  }
}
