/**
 * The error for a missing topic.
 *
 * @module
 */

import { topicNotFoundMessage } from "../../format/topic.ts";
import { ErrorCode } from "../../lib/wire/mod.ts";
import { FlowMQError, type FlowMQErrorOptions } from "./errors.ts";

/** The topic does not exist. */
export class TopicNotFoundError extends FlowMQError {
  /** The topic name. */
  readonly topic: string;

  /**
   * Creates the error.
   *
   * @param topic The topic name.
   * @param options Whether the request may have taken effect before the topic was deleted, and the
   *   cause.
   */
  constructor(topic: string, options: Omit<FlowMQErrorOptions, "code"> = {}) {
    super(topicNotFoundMessage(topic), { ...options, code: ErrorCode.topicNotFound });
    this.name = "TopicNotFoundError";
    this.topic = topic;
  }
}
