/**
 * The contract between the worker of `flowmq sub` and its handlers, `--exec` and `--post`.
 *
 * @module
 */

import type { Delivery } from "../../mod.ts";
import type { JobOutput } from "./job_output.ts";

/** One run of a handler. */
export interface JobRun {
  readonly job: Delivery;
  /** Aborted on cancellation or lease loss, and when the grace period ends. */
  readonly signal: AbortSignal;
  /** Aborted when a shutdown begins. */
  readonly stopping: AbortSignal;
  /** Collects the reply or result. Absent if the job needs neither. */
  readonly output: JobOutput | undefined;
  /** Writes to stdout. A failure stops the worker. */
  readonly print: (bytes: Uint8Array) => Promise<void>;
}

export interface JobHandler {
  /** The name of one run in messages, such as "command". */
  readonly unit: string;
  /** Resolves with the job's reply or result. */
  run(run: JobRun): Promise<unknown>;
}

/** The message is not at fault, so it is released without counting a failed attempt. */
export class ReleaseError extends Error {
  /** The delay before redelivery. */
  readonly delayMs: number;
  /** What else to pause for that time. */
  readonly cooldown: "key" | "queue" | undefined;

  constructor(
    message: string,
    { delayMs = 0, cooldown, ...options }:
      & ErrorOptions
      & Partial<Pick<ReleaseError, "delayMs" | "cooldown">>,
  ) {
    super(message, options);
    this.delayMs = delayMs;
    this.cooldown = cooldown;
  }
}
