/**
 * What the queues of a client share. `client.queue("orders")` makes another object each time, and all of them publish
 * through one publisher: so their messages travel together, and stay in order.
 *
 * @module
 */

import type { ClientCore } from "./cluster/core.ts";
import { removeMessage } from "./manage/message_by_id.ts";
import { Publisher } from "./publish/publisher.ts";
import type { QueueLeases } from "./receive/fitting_messages.ts";
import { LeaseSettler } from "./receive/lease_settler.ts";
import { Receiver } from "./receive/receiver.ts";
import { Requester } from "./request/requester.ts";

/** What a queue needs of its client; each part is made when it is first needed. */
export class QueueHost {
  /** The shared parts of the client. */
  readonly core: ClientCore;
  readonly #publishers = new Map<string, Publisher>();
  readonly #leases = new Map<string, QueueLeases>();
  #requester: Requester | undefined;

  constructor(core: ClientCore) {
    this.core = core;
  }

  /** The publisher of a queue. */
  publisher(queue: string): Publisher {
    let publisher = this.#publishers.get(queue);
    if (publisher === undefined) {
      publisher = new Publisher(this.core, queue, () => this.#publishers.delete(queue));
      this.#publishers.set(queue, publisher);
    }
    return publisher;
  }

  /** Receives and settles messages of a queue without a consumer. */
  leases(queue: string): QueueLeases {
    let leases = this.#leases.get(queue);
    if (leases === undefined) {
      const { core } = this;
      leases = { receiver: new Receiver(core, queue), settler: new LeaseSettler(core, queue) };
      this.#leases.set(queue, leases);
    }
    return leases;
  }

  /** Makes requests, and gets the answers. */
  requester(): Requester {
    return this.#requester ??= new Requester(
      this.core,
      (queue) => this.publisher(queue),
      (message) => removeMessage(this.core, message, {}),
    );
  }

  /** The queue was deleted: from now on messages go to the next one of this name. */
  deleted(queue: string): void {
    this.#publishers.get(queue)?.leave();
  }
}
