/**
 * Protects messages from the source's delivery limit. The broker counts every unacked message of a
 * closed connection as a failed delivery, and drops it after its last one.
 *
 * So messages on their last delivery are taken one at a time, and a move that stops publishes them
 * to the source again instead of returning them. If a connection breaks meanwhile, the move stops,
 * and reports the possible loss.
 *
 * @module
 */

import { propertyOf } from "../../server/ports/amqp/codec/mod.ts";
import type { Broker } from "./broker.ts";
import type { MovedQueue, QueueState } from "./dialect.ts";
import { BrokerError, type Delivery } from "./link.ts";

/** The number of a message's delivery, from 1. `Infinity` if the broker does not report it. */
export function attemptOf({ method, properties }: Delivery): number {
  if (!method.redelivered) return 1;
  const earlier = propertyOf(properties, "headers")?.get("x-delivery-count");
  return typeof earlier === "number" ? earlier + 1 : Infinity;
}

export function isLastDelivery(attempt: number, source: QueueState | undefined): boolean {
  return source !== undefined && source.deliveriesMax > 0 && attempt >= source.deliveriesMax;
}

/** Adds messages to the end of their own queue, and returns whether it has confirmed them. */
export async function republish(
  source: Broker,
  queue: MovedQueue,
  messages: readonly Delivery[],
): Promise<boolean> {
  try {
    await source.withLink(queue.vhost, async (link) => {
      await source.dialect.inspect(link, queue);
      await link.enableConfirms();
      await source.dialect.publish(link, queue, messages);
      await link.require(() => link.confirmed === link.published && link.failure === undefined);
    });
    return true;
  } catch (error) {
    if (error instanceof BrokerError) return false;
    throw error;
  }
}
