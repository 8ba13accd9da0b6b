/**
 * The encoding of AMQP 0-9-1 with RabbitMQ's extensions. It has no I/O.
 *
 * @module
 */

export * from "./amqp_error.ts";
export * from "./bytes.ts";
export * from "./field_table.ts";
export * from "./frames.ts";
export * from "./method_codec.ts";
export * from "./methods.ts";
export * from "./properties.ts";
