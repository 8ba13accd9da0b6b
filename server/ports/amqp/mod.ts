/**
 * The AMQP 0-9-1 port of a node, for programs written for RabbitMQ. It is a client of its own node.
 *
 * @module
 */

export { type AmqpMeasures, type AmqpOptions, type AmqpServer, serveAmqp } from "./server.ts";
