/**
 * Counts the unacked messages of RabbitMQ's classic queues. AMQP does not reveal a client that holds
 * messages after `basic.cancel` or `basic.get`. A quorum queue counts it as a consumer.
 *
 * @module
 */

import { isJsonObject } from "../../lib/runtime/realms.ts";
import type { Clock } from "../../lib/runtime/runtime.ts";
import type { ManagementApi } from "../definitions/rabbitmq/management_api.ts";
import { CommandError } from "../terminal/failures.ts";
import type { MovedQueue } from "./dialect.ts";
import { BrokerError } from "./link.ts";

/**
 * Without the statistics, which lag by seconds, RabbitMQ asks the queues themselves. Version 3.10
 * does that only for a listing.
 */
const LISTING =
  "queues?disable_stats=true&enable_queue_totals=true&columns=vhost,name,type,messages_unacknowledged";

export class UnackedCounts {
  readonly #api: Pick<ManagementApi, "get">;
  readonly #clock: Pick<Clock, "monotonic">;
  #latest: { readonly atMs: number; readonly counts: Promise<Map<string, number>> } | undefined;

  constructor(api: Pick<ManagementApi, "get">, clock: Pick<Clock, "monotonic">) {
    this.#api = api;
    this.#clock = clock;
  }

  /** @param afterMs The count is newer than this time. Queues share a listing that is new enough. */
  async of({ vhost, name }: MovedQueue, afterMs: number): Promise<number> {
    if (this.#latest === undefined || this.#latest.atMs <= afterMs) {
      this.#latest = { atMs: this.#clock.monotonic(), counts: this.#list() };
    }
    return (await this.#latest.counts).get(JSON.stringify([vhost, name])) ?? 0;
  }

  async #list(): Promise<Map<string, number>> {
    const queues = await this.#api.get(LISTING).catch((error) => {
      this.#latest = undefined;
      // As a transient error, it makes the queue wait.
      throw error instanceof CommandError ? new BrokerError(error.message) : error;
    });
    return new Map(
      (Array.isArray(queues) ? queues : []).filter(isJsonObject)
        .filter(({ type }) => type === "classic")
        .map((one) => [
          JSON.stringify([one.vhost, one.name]),
          Number(one.messages_unacknowledged ?? 0),
        ]),
    );
  }
}
