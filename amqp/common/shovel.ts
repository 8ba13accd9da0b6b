/**
 * The login of a shovel that moves a queue from another broker (`docs/MIGRATING.md`).
 *
 * Its messages are already routed, so they all go to one queue, and keep their exchange, routing key
 * and `user-id`. RabbitMQ's shovel can send the original exchange only as the exchange, so the
 * login names the queue.
 *
 * No user name contains a slash, so this login needs a token. With a token, the native protocol
 * can publish the same messages.
 *
 * @module
 */

const PREFIX = "flowmq-shovel/";

/** The AMQP name of the queue that a login name targets; `undefined` for an ordinary login. */
export function shovelQueueOf(loginName: string): string | undefined {
  return loginName.startsWith(PREFIX) ? loginName.slice(PREFIX.length) : undefined;
}
