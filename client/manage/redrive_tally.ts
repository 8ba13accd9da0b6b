/**
 * The result of a redrive, summed over the partitions and dead-letter queues that it covers.
 *
 * @module
 */

import { COMMAND_BOUNDS } from "../../format/limits.ts";
import type { SkipCause } from "../../format/redrive.ts";
import { argumentTypeError, ErrorCode } from "../../lib/wire/mod.ts";
import {
  FlowMQError,
  hasCode,
  MessageTooLargeError,
  QueueNotFoundError,
} from "../common/errors.ts";

/** A dead letter that could not be moved. */
export interface LeftDeadLetter {
  /**
   * The id in the dead-letter queue, such as `mail.dead/0/17`. If it was not found, the id that you
   * passed.
   */
  readonly id: string;
  /** Why it was not moved. */
  readonly error: Error;
}

/** The result of `Queue.redriveDeadLetters()`. */
export interface RedriveReport {
  /** The number of messages moved. They may still be in transit. */
  readonly moved: number;
  /** The dead letters that were not moved: up to 10,000, with up to 256 distinct errors. */
  readonly left: readonly LeftDeadLetter[];
  /** The number of unmoved dead letters that `left` omits. Absent if the list is complete. */
  readonly unlisted?: number;
}

/** The `ids` of a redrive, after custom ids were resolved. */
export interface ResolvedIds {
  /** By the id to select: the id that the caller passed. */
  readonly ids: Map<string, string>;
  /** The dead letters that have a requested custom id, but are not the job that it names. */
  readonly left: LeftDeadLetter[];
  unlisted: number;
}

/** Reports a dead letter whose custom id names another job. */
export class SupersededError extends FlowMQError {
  readonly customId: string;

  constructor(id: string, customId: string) {
    super(
      `${id} was not redriven, because its custom id ${customId} names another job. ` +
        "To run it anyway, pass its own id",
      { code: ErrorCode.messageNotFound },
    );
    this.customId = customId;
  }
}

export class RedriveTally {
  moved = 0;
  unlisted = 0;
  readonly left: LeftDeadLetter[] = [];
  readonly #resolved: ResolvedIds | undefined;
  /** The requested ids that were not found yet; `undefined` if all dead letters are selected. */
  readonly #wanted: Set<string> | undefined;
  readonly #limit: number;

  constructor(resolved: ResolvedIds | undefined, limit: number = Infinity) {
    this.#resolved = resolved;
    this.#wanted = resolved && new Set(resolved.ids.keys());
    this.#limit = limit;
  }

  /** How many more dead letters the limit allows. */
  get remaining(): number {
    return this.#limit - this.moved;
  }

  get isDone(): boolean {
    return this.remaining === 0 || this.#wanted?.size === 0;
  }

  /**
   * Splits the ids that were not found yet into lists, one per request. Returns a single
   * `undefined` if all dead letters are selected.
   */
  idBatches(): (readonly string[] | undefined)[] {
    if (this.#wanted === undefined) return [undefined];
    const { redriveIdsMax: size, redriveIdLengthMax } = COMMAND_BOUNDS;
    // An id over the length limit cannot name a message, so it is not sent, and is reported as not
    // found.
    const ids = [...this.#wanted].filter((id) => id.length <= redriveIdLengthMax);
    const length = Math.ceil(ids.length / size);
    return Array.from({ length }, (_, i) => ids.slice(i * size, (i + 1) * size));
  }

  /** Marks an id as found. */
  find(id: string): void {
    this.#wanted?.delete(id);
  }

  skip(id: string, cause: SkipCause): void {
    this.left.push({ id, error: errorOf(id, cause) });
  }

  report(): RedriveReport {
    const { ids, left: superseded = [] } = this.#resolved ?? {};
    const unlisted = this.unlisted + (this.#resolved?.unlisted ?? 0);
    // If the limit was reached, the remaining ids were not searched for, so do not report them as
    // missing.
    const missing = Array.from(this.remaining === 0 ? [] : this.#wanted ?? [], (wanted) => {
      const id = ids!.get(wanted)!;
      const subject = id === wanted ? "the dead letter" : `it names ${wanted}, whose dead letter`;
      // A caller that gets only the first error needs the advice in it.
      const other = superseded.findLast(({ error }) => (error as SupersededError).customId === id);
      const advice = other ? `. To run another job with this id, redrive ${other.id}` : "";
      const problem = `${subject} does not exist, or is leased to a consumer${advice}`;
      return { id, error: redriveError(id, problem, ErrorCode.messageNotFound) };
    });
    const left = [...this.left, ...missing, ...superseded];
    return { moved: this.moved, left, ...(unlisted > 0 ? { unlisted } : {}) };
  }
}

/**
 * Returns the first error that makes a redrive count as failed. A leased dead letter does so only
 * if it was selected by id, because other consumers may legitimately read a dead-letter queue. A
 * superseded one was not selected.
 */
export function redriveFailure({ left }: RedriveReport, isById: boolean): Error | undefined {
  return left.find(({ error }) =>
    !(error instanceof SupersededError) && (isById || !hasCode(error, ErrorCode.messageLeased))
  )?.error;
}

function redriveError(id: string, problem: string, code: number): FlowMQError {
  return new FlowMQError(`Cannot redrive ${id}: ${problem}`, { code });
}

function errorOf(id: string, skip: SkipCause): Error {
  const { cause, queue = "", bytes = 0, maxMessages = 0, maxBytes = 0 } = skip;
  switch (cause) {
    case "noOrigin":
      return argumentTypeError(
        `Cannot redrive ${id}: its source queue is unknown. Specify a target queue`,
      );
    case "leased":
      return redriveError(
        id,
        "it is leased to a consumer. Try again later",
        ErrorCode.messageLeased,
      );
    case "denied":
      return redriveError(
        id,
        `the permission publish=${queue} is required`,
        ErrorCode.permissionDenied,
      );
    case "batch":
      return new FlowMQError(
        `${id} was not redriven, because it is the completion job of a batch that did not ` +
          "complete. To run it anyway, pass its id",
        { code: ErrorCode.batchFailed },
      );
    case "queueNotFound":
      return new QueueNotFoundError(queue);
    case "tooLarge":
      return new MessageTooLargeError(bytes, maxBytes, queue);
    case "queueFull": {
      const limits = [
        ...(maxMessages > 0 ? [`${maxMessages} message${maxMessages === 1 ? "" : "s"}`] : []),
        ...(maxBytes > 0 ? [`${maxBytes} byte${maxBytes === 1 ? "" : "s"}`] : []),
      ];
      return new FlowMQError(
        `Cannot redrive more messages to queue ${JSON.stringify(queue)}: it is full ` +
          `(its limit is ${limits.join(" and ")})`,
        { code: ErrorCode.queueFull },
      );
    }
  }
}
