/**
 * The log of a node: short messages with structured fields. The program that starts the node
 * decides how they are written, and where.
 *
 * @module
 */

/** The structured fields of a log message. */
export type LogFields = Record<string, unknown>;

/** Receives a node's log messages. */
export interface Logger {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
}

/** Discards all messages. */
export const silentLogger: Logger = {
  debug() {},
  info() {},
  warn() {},
  error() {},
};
