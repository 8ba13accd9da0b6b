/**
 * What a move needs from a broker beyond plain AMQP, which RabbitMQ and FlowMQ provide differently.
 *
 * @module
 */

import { EMPTY_TABLE, type MethodOf, ReplyCode } from "../../server/ports/amqp/codec/mod.ts";
import type { QueueStatus } from "../../server/ports/amqp/common/shovel.ts";
import { BrokerError, type Delivery, type Link } from "./link.ts";

/** A queue to move. It has the same name and virtual host in both brokers. */
export interface MovedQueue {
  readonly vhost: string;
  readonly name: string;
  /** Its FlowMQ name, which has the virtual host as a prefix. */
  readonly label: string;
  /** Its arguments in RabbitMQ, including those from policies, if they are known. */
  readonly arguments?: Readonly<Record<string, unknown>> | undefined;
  /** Set if it can have messages that AMQP does not count, such as undelivered dead letters. */
  readonly mayHoldBack?: boolean;
  /** Set if its messages stay until they expire into other queues. */
  readonly isDelayQueue?: boolean;
}

export interface QueueState extends Omit<QueueStatus, "denied"> {
  /**
   * Whether the limits, the TTL and the expiry are known. Otherwise they are reported as absent.
   */
  readonly isKnown: boolean;
  /** Whether it can drop messages without counting them in `dropped`. */
  readonly mayDrop: boolean;
}

export interface Dialect {
  readonly product: "RabbitMQ" | "FlowMQ";
  readonly versionMin: string;
  /** See `Intake`. */
  readonly cancelsCleanly: boolean;
  /** Returns `undefined` if the queue does not exist. */
  inspect(link: Link, queue: MovedQueue): Promise<QueueState | undefined>;
  /** Why the user cannot use an existing queue; `undefined` if it can. This changes nothing. */
  denial(link: Link, queue: MovedQueue, use: "publish" | "consume"): Promise<string | undefined>;
  /** Publishes to a queue alone, which must be the last that the link has inspected. */
  publish(link: Link, queue: MovedQueue, messages: readonly Delivery[]): Promise<void>;
  /** The fix for an error of a publish, if one is known. */
  adviceFor(error: BrokerError): string | undefined;
}

/** @throws {BrokerError} If the queue does not exist. */
export async function inspectExisting(
  dialect: Dialect,
  link: Link,
  queue: MovedQueue,
): Promise<QueueState> {
  const state = await dialect.inspect(link, queue);
  if (state !== undefined) return state;
  throw new BrokerError(`it does not exist in ${dialect.product}`, ReplyCode.NOT_FOUND);
}

/** Declares a queue that ends with the link's connection. */
export async function declareExclusive(link: Link, queue: string): Promise<void> {
  const flags = { passive: false, durable: false, exclusive: true, autoDelete: false };
  const method = { queue, ...flags, noWait: false, arguments: EMPTY_TABLE };
  await link.call({ kind: "queue.declare", ...method }, "queue.declare-ok");
}

/** A passive declaration. Returns `undefined` if the queue does not exist. */
export async function declare(
  link: Link,
  { name: queue }: MovedQueue,
): Promise<MethodOf<"queue.declare-ok"> | undefined> {
  const flags = { durable: false, exclusive: false, autoDelete: false, noWait: false };
  const method = { queue, passive: true, ...flags, arguments: EMPTY_TABLE };
  try {
    return await link.call({ kind: "queue.declare", ...method }, "queue.declare-ok");
  } catch (error) {
    if (!(error instanceof BrokerError) || error.code !== ReplyCode.NOT_FOUND) throw error;
    if (/ - no queue /.test(error.message)) return undefined;
    // RabbitMQ also responds with 404 while the node of a classic queue is down.
    throw new BrokerError(error.message);
  }
}
