/**
 * The process spans of a worker. A span lasts from the call of the handler until the message is
 * settled, or is left to be redelivered.
 *
 * @module
 */

import type { GuardedSpan } from "../tracing/guarded_span.ts";
import type { Tracing } from "../tracing/tracing.ts";
import type { Job, JobResult } from "./job.ts";
import type { JobHandler } from "./work_options.ts";

export class JobSpans {
  readonly #tracing: Tracing;
  readonly #spans = new Map<Job, GuardedSpan>();

  constructor(tracing: Tracing) {
    this.#tracing = tracing;
  }

  /** Runs a job with its span as the active one. */
  run(job: Job, handler: JobHandler): void {
    const span = this.#tracing.startJob(job.delivery);
    this.#spans.set(job, span);
    this.#tracing.run(span, () => job.run(handler));
  }

  /** Returns a function that runs a task with the job's span as the active one. */
  end(job: Job, result: JobResult): (task: () => void) => void {
    const span = this.#spans.get(job)!;
    this.#spans.delete(job);
    span.set(() => ({ "messaging.flowmq.job.outcome": result.count }));
    // After an abort, the handler's own error is often just "The operation was aborted".
    if (job.isAborted && result.count !== "acked") span.fail(job.aborter.signal.reason);
    else if ("error" in result) span.failWithException(result.error);
    span.end();
    return (task) => this.#tracing.run(span, task);
  }
}
