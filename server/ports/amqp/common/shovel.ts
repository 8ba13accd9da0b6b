/**
 * The logins that move queues from another broker (`docs/reference/rabbitmq.md`).
 *
 * Their messages are already routed, so they all go to one queue, and keep their exchange, routing
 * key and `user-id`. RabbitMQ's shovel can send the original exchange only as the exchange, so its
 * login names the queue. The login of `flowmq migrate` names none: its messages go to the queue
 * that the channel declared last.
 *
 * No user name contains a slash, so these logins need a token. With a token, the native protocol
 * can publish the same messages, and read the same status.
 *
 * @module
 */

export const MIGRATION_LOGIN = "flowmq-shovel/";

/**
 * For `flowmq migrate`, a `basic.get` on this returns the last queue's {@linkcode QueueStatus} as
 * JSON.
 */
export const STATUS_QUEUE = "amq.flowmq.status";

/** Like `STATUS_QUEUE`, but returns the full names of all queues that outlast their consumers. */
export const LIST_QUEUE = "amq.flowmq.queues";

/**
 * Like `STATUS_QUEUE`, but returns the user's permissions, which show whether the result of
 * `LIST_QUEUE` is complete.
 */
export const PERMISSIONS_QUEUE = "amq.flowmq.permissions";

/** A size limit, for the partition that is closest to it. */
export interface QueueLimit {
  /** `bytes` includes the headers that FlowMQ stores. */
  readonly unit: "messages" | "bodyBytes" | "bytes";
  readonly max: number;
  readonly used: number;
}

/** What AMQP cannot report of a queue, but a move without loss depends on. */
export interface QueueStatus {
  readonly ready: number;
  /** The messages that are unacked, delayed or in transit. */
  readonly pending: number;
  readonly consumers: number;
  readonly partitions: number;
  /** The total number of dropped messages. Only present if a limit drops messages. */
  readonly dropped?: number;
  readonly limits: readonly QueueLimit[];
  /** 0 means none, here and in the next three fields. */
  readonly deliveriesMax: number;
  readonly messageBytesMax: number;
  readonly ttlMs: number;
  readonly expiresMs: number;
  /** Whether expired messages are dead-lettered. */
  readonly keepsExpired: boolean;
  /** The permissions that the user lacks. */
  readonly denied: readonly ("publish" | "consume")[];
}

/**
 * The AMQP name of the queue that a login name targets. It is empty for `flowmq migrate`, and
 * `undefined` for an ordinary login.
 */
export function shovelQueueOf(loginName: string): string | undefined {
  return loginName.startsWith(MIGRATION_LOGIN)
    ? loginName.slice(MIGRATION_LOGIN.length)
    : undefined;
}
