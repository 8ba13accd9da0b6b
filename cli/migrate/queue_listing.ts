/**
 * RabbitMQ's queues, as its management API lists them. AMQP reveals neither the messages that a
 * client holds after `basic.cancel` or `basic.get`, nor those that a quorum queue holds back.
 *
 * @module
 */

import { isJsonObject } from "../../lib/runtime/realms.ts";
import type { Clock } from "../../lib/runtime/runtime.ts";
import type { JsonObject } from "../definitions/rabbitmq/fields.ts";
import type { ManagementApi } from "../definitions/rabbitmq/management_api.ts";
import { CommandError } from "../terminal/failures.ts";
import type { MovedQueue } from "./dialect.ts";
import { BrokerError } from "./link.ts";

/**
 * Without the statistics, which lag by seconds, RabbitMQ asks the classic queues themselves.
 * Version 3.10 does that only for a listing.
 */
const LISTING = "queues?disable_stats=true&enable_queue_totals=true" +
  "&columns=vhost,name,type,messages,messages_unacknowledged";

export class QueueListing {
  readonly #api: Pick<ManagementApi, "get">;
  readonly #clock: Pick<Clock, "monotonic">;
  #latest: { readonly atMs: number; readonly all: Promise<Map<string, JsonObject>> } | undefined;

  constructor(api: Pick<ManagementApi, "get">, clock: Pick<Clock, "monotonic">) {
    this.#api = api;
    this.#clock = clock;
  }

  /**
   * @param afterMs The entry is newer than this time. Queues share a listing that is new enough.
   */
  async of(
    { vhost, name }: Omit<MovedQueue, "label">,
    afterMs: number,
  ): Promise<JsonObject | undefined> {
    if (this.#latest === undefined || this.#latest.atMs <= afterMs) {
      this.#latest = { atMs: this.#clock.monotonic(), all: this.#list() };
    }
    return (await this.#latest.all).get(JSON.stringify([vhost, name]));
  }

  async #list(): Promise<Map<string, JsonObject>> {
    const queues = await this.#api.get(LISTING).catch((error) => {
      this.#latest = undefined;
      // As a transient error, it makes the queue wait.
      throw error instanceof CommandError ? new BrokerError(error.message) : error;
    });
    const entries = Array.isArray(queues) ? queues.filter(isJsonObject) : [];
    return new Map(entries.map((one) => [JSON.stringify([one.vhost, one.name]), one]));
  }
}
