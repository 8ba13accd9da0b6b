/**
 * The error for a request that failed in the workers.
 *
 * @module
 */

import { type DeathNote, ErrorCode } from "../../lib/wire/mod.ts";
import { FlowMQError } from "../common/errors.ts";

/** A request was rejected by a worker or exhausted its retries. Its message was dead-lettered. */
export class RequestFailedError extends FlowMQError {
  /** The queue that the request was sent to. */
  readonly queue: string;
  /**
   * `rejected`: a worker rejected the request. `maxDeliveries`: its retries are exhausted.
   * `overflow`: a full queue removed it.
   */
  readonly reason: "rejected" | "maxDeliveries" | "overflow";
  /** The worker's last error message, if any. */
  readonly detail: string | undefined;
  /** The number of deliveries, including those that were released. */
  readonly deliveryCount: number;

  /**
   * Creates the error.
   *
   * @param death The dead letter's metadata.
   */
  constructor({ queue, reason, detail, deliveryCount }: DeathNote) {
    const how = reason === "rejected"
      ? "was rejected by a worker"
      : reason === "overflow"
      ? "was removed because the queue was full"
      : `failed after ${deliveryCount} ${deliveryCount === 1 ? "delivery" : "deliveries"}`;
    super(
      `The request to queue ${JSON.stringify(queue)} ${how}` +
        (detail === undefined ? "" : `: ${detail}`),
      { code: ErrorCode.requestFailed, maybeApplied: true },
    );
    this.name = "RequestFailedError";
    this.queue = queue;
    this.reason = reason === "expired" ? "maxDeliveries" : reason;
    this.detail = detail;
    this.deliveryCount = deliveryCount;
  }
}
