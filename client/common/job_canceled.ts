/**
 * The error that reports a canceled job to its handler and to its waiters.
 *
 * @module
 */

import { ErrorCode } from "../../lib/wire/mod.ts";
import { FlowMQError, type FlowMQErrorOptions } from "./errors.ts";

/** The job was canceled. It is not retried or dead-lettered, and it has no result. */
export class JobCanceledError extends FlowMQError {
  /** The job's id, such as `thumbnails/0/17`. */
  readonly jobId: string;

  /**
   * Creates the error.
   *
   * @param jobId The job's id.
   * @param options The cause.
   */
  constructor(jobId: string, options: Pick<FlowMQErrorOptions, "cause"> = {}) {
    super(`Job ${jobId} was canceled`, { code: ErrorCode.jobCanceled, ...options });
    this.name = "JobCanceledError";
    this.jobId = jobId;
  }
}
