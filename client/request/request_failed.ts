/**
 * The error of a request that no worker could carry out.
 *
 * @module
 */

import { type DeathNote, ErrorCode } from "../../wire/mod.ts";
import { FlowMQError } from "../common/errors.ts";

/** No worker could carry out a request. Its message is with the dead letters of the queue. */
export class RequestFailedError extends FlowMQError {
  /** The queue that was asked. */
  readonly queue: string;
  /** `rejected`: a worker has given it up. `maxDeliveries`: it has failed too often. */
  readonly reason: "rejected" | "maxDeliveries";
  /** What the worker said about it last, if anything: the message of its error. */
  readonly detail: string | undefined;
  /** How often workers have tried. */
  readonly deliveryCount: number;

  /**
   * Creates the error.
   *
   * @param death What the dead letter says.
   */
  constructor({ queue, reason, detail, deliveryCount }: DeathNote) {
    const how = reason === "rejected"
      ? "a worker has rejected the request"
      : `the request has failed ${deliveryCount} times`;
    super(
      `Cannot get an answer from queue ${JSON.stringify(queue)}, as ${how}` +
        (detail === undefined ? "" : `: ${detail}`),
      { code: ErrorCode.requestFailed, maybeApplied: true },
    );
    this.name = "RequestFailedError";
    this.queue = queue;
    this.reason = reason === "rejected" ? reason : "maxDeliveries";
    this.detail = detail;
    this.deliveryCount = deliveryCount;
  }
}
