/**
 * Requests that exceed a resource limit of the port.
 *
 * @module
 */

import { RequestError } from "./problem.ts";

/**
 * The error name and status code for each limit. The keys are the values of the rejection metric's
 * `reason` label.
 */
export const REJECTIONS = {
  connections: ["overloaded", 503],
  memory: ["overloaded", 503],
  header_size: ["frameTooLarge", 431],
  body_size: ["messageTooLarge", 413],
  header_timeout: ["requestTimeout", 408],
  body_timeout: ["requestTimeout", 408],
  write_timeout: ["requestTimeout", 408],
  malformed: ["invalidArgument", 400],
} as const;

export type Rejection = keyof typeof REJECTIONS;

/** A request was rejected by the port itself, not by the cluster. */
export class LimitError extends RequestError {
  constructor(readonly reason: Rejection, message: string) {
    const resource = reason === "connections" || reason === "memory" ? reason : undefined;
    super(message, REJECTIONS[reason][0], REJECTIONS[reason][1], resource);
  }
}
