/**
 * The interfaces between the connection layer and the handlers of AMQP methods.
 *
 * A handler sends its own reply, unless the method has `noWait`. If it returns a promise, the
 * channel's later methods wait for it. An error that it throws closes the channel or the connection
 * (`amqpErrorOf()`).
 *
 * @module
 */

import type { Logger } from "../../../broker/mod.ts";
import type { ClientCore } from "../../../../client/internal.ts";
import type { Client } from "../../../../client/mod.ts";
import type { Clock } from "../../../../lib/runtime/runtime.ts";
import type { ClosingTurns } from "./closing_turns.ts";
import type { Method } from "../codec/method_codec.ts";
import type { MethodKind } from "../codec/methods.ts";
import type { AmqpCounters } from "./counters.ts";
import type { PartClass } from "./parts.ts";
import type { VirtualHost } from "./virtual_host.ts";

/** The AMQP port of a node. */
export interface PortContext {
  readonly closingTurns: ClosingTurns;
  readonly clock: Clock;
  readonly log: Logger;
  readonly counters: AmqpCounters;
  /** The maximum total size of a message's key, headers and body. */
  readonly messageBytesMax: number;
  /** Returns `prefix` plus 22 unguessable characters, as in `amq.gen-…` and `amq.ctag-…`. */
  uniqueName(prefix: string): string;
}

/**
 * The deliveries that a connection has received from the cluster, and not yet passed to its socket.
 */
export interface DeliveryMemory {
  /** How many bytes it may buffer now. */
  readonly shareBytes: number;
  /** Whether it holds so much that it must return the messages that it cannot send. */
  readonly isOverShare: boolean;
  /** Whether it may buffer another message. */
  admits(bytes: number): boolean;
  /** Resolves when memory is reserved for such a message, or the socket has closed. */
  whenAdmitted(bytes: number): Promise<void>;
  /** Accounts for buffered bytes. A negative number releases them. */
  add(bytes: number): void;
}

/** The unconfirmed copies that a connection's publishes have made for their queues. */
export interface CopyMemory {
  /** Whether further copies should wait. */
  readonly hasTooManyCopies: boolean;
  /** A negative number releases them. */
  addCopy(bytes: number): void;
}

/** The consumers of a connection, for which its user is charged. */
export interface ConsumerQuota {
  /** One for each partition that a consumer or `basic.get` reads. */
  consumers: number;
  unacked: number;
  channelParts: number;
  /** @throws {AmqpError} If the user may not have that many more. */
  admit(resource: "consumers", count: number): void;
  /** Whether the user has memory for more unacked messages. */
  admitsUnacked(): boolean;
  /** Whether the user has memory for a publisher to one more queue. */
  admitsPublisher(): boolean;
  /** Charges the current numbers at once, instead of at the next periodic check. */
  update(): void;
}

/** Checks that a connection makes in addition to the cluster's. Each throws an `AmqpError`. */
export interface AccessRules {
  /** Checks a routing key of the default exchange. */
  checkDefaultRoute(routingKey: string): void;
  /** Checks the removal of a binding, by FlowMQ names. */
  checkUnbind(topic: string, target: string): void;
}

/** An open connection. */
export interface ConnectionContext {
  readonly port: PortContext;
  /** Used by this connection alone, and authenticated as its user. Closed after the parts. */
  readonly client: Client;
  readonly core: ClientCore;
  readonly virtualHost: VirtualHost;
  /** The negotiated maximum size of a frame, including its overhead. */
  readonly frameMax: number;
  /** The token's user. With a password, or in an open cluster, the name that it logged in with. */
  readonly user: string;
  /** Set if it logged in with a password. */
  readonly rules: AccessRules | undefined;
  /** The queue that gets all of its publishes, if it is a shovel. See `shovelQueueOf()`. */
  readonly shovelQueue: string | undefined;
  readonly deliveryMemory: DeliveryMemory;
  readonly copyMemory: CopyMemory;
  readonly quota: ConsumerQuota;
  /** The peer, as `host:port`. */
  readonly remoteAddress: string;
  /** Whether the client announced a capability, such as `consumer_cancel_notify`. */
  hasCapability(name: string): boolean;
  /**
   * The connection's instance of a class, created on first use. Its `close()`, if any, is awaited
   * after the channels have closed and before `connection.close-ok`, also if the socket breaks.
   */
  part<T extends object>(type: PartClass<ConnectionContext, T>): T;
}

/** An open channel. */
export interface ChannelContext {
  readonly number: number;
  readonly connection: ConnectionContext;
  /** The same as in `connection`. */
  readonly port: PortContext;
  readonly client: Client;
  readonly virtualHost: VirtualHost;
  /** The AMQP name of the queue that was declared last, which an empty name refers to. */
  lastQueue: string | undefined;
  /** `false` once the channel has failed or begun to close: start no further deliveries. */
  readonly isOpen: boolean;
  /** Queues a method for this turn's write. Does nothing once the peer may not receive it. */
  send(method: Method): void;
  /**
   * Like `send()`, with content. The bytes are copied at once.
   *
   * @param properties The property flags and list, as in a content header.
   * @throws {AmqpError} If the properties exceed the connection's frame size. Nothing is sent then.
   */
  sendContent(method: Method, properties: Uint8Array, body: Uint8Array): void;
  /**
   * Closes the channel, or the connection, for an error outside a handler's call.
   *
   * @param cause The method to report as failed.
   */
  fail(error: unknown, cause?: MethodKind): void;
  /** Whether the socket has too many unsent bytes. Deliveries must wait for `whenWritable()`. */
  readonly isCongested: boolean;
  /** `false` once the socket has closed, which is a congestion that never ends. */
  readonly isConnected: boolean;
  /**
   * Calls back once, when the congestion ends or the socket closes. A callback that is already
   * waiting is not added again.
   */
  whenWritable(callback: () => void): void;
  /**
   * Accounts for received bytes that a handler keeps, such as unconfirmed publishes. A negative
   * number releases them, also after the channel has closed. Over the limit, the connection stops
   * reading.
   */
  hold(bytes: number): void;
  /**
   * The channel's instance of a class, created on first use. Its `close()`, if any, is awaited when
   * the channel closes for any reason.
   */
  part<T extends object>(type: PartClass<ChannelContext, T>): T;
}
