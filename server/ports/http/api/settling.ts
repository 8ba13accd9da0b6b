/**
 * Turns the JSON body of a settle request into a bounded number of commands.
 *
 * @module
 */

import type { LeaseSettle } from "../../../../client/mod.ts";
import type { Clock } from "../../../../lib/runtime/runtime.ts";
import { withTimeout } from "../../../../lib/runtime/waiting.ts";
import { mayRound, parseLossless } from "../../../../lib/text/lossless_json.ts";
import { COMMAND_BOUNDS, messageTimeMsMax } from "../../../../lib/wire/format/limits.ts";
import { anyJson } from "../common/job_json.ts";
import {
  annotate,
  boolean,
  fieldsOf,
  positive,
  text,
  type TypeOf,
  uint,
  word,
} from "../common/json_schema.ts";
import { RequestError } from "../common/problem.ts";
import { decodeBase64 } from "../common/text_decoding.ts";
import { publishedMessage } from "../common/published_message.ts";
import { outgoing } from "../common/shapes.ts";

const messageToQueue = annotate(
  {
    queue: text,
    ...fieldsOf(outgoing),
    "create?": annotate(
      boolean,
      "Whether to create the queue if it does not exist. Default: true.",
    ),
    "joinBatch?": annotate(boolean, "Adds the message to the job batch of the acked message."),
  },
  { additionalProperties: false },
);

export const settleJson = annotate(
  {
    leaseId: text,
    operation: word("ack", "nack", "reject", "extend", "release"),
    "delayMs?": annotate(uint, { maximum: messageTimeMsMax }),
    "reason?": text,
    "leaseMs?": annotate(positive, { maximum: COMMAND_BOUNDS.looseLeaseMsMax }),
    "answer?": annotate(anyJson, "For an ack: the job's result, if the queue has a resultTtlMs."),
    "answerBase64?": annotate(text, "Instead of answer: a binary result."),
    "publish?": annotate([messageToQueue], {
      description: "For an ack: messages to publish atomically with it.",
      maxItems: COMMAND_BOUNDS.settlePublishCountMax,
    }),
  },
  { additionalProperties: false },
);

type SettleJson = TypeOf<typeof settleJson>;

/** Decodes the settles of a body. Results keep their numbers exactly as they are in `bodyText`. */
export function readSettles(body: readonly SettleJson[], bodyText: string): LeaseSettle[] {
  const hasJson = body.some(({ answer }) => answer !== undefined && typeof answer !== "string");
  if (!hasJson || !mayRound(bodyText)) return body.map(readSettle);
  const exact = parseLossless(bodyText) as readonly { answer?: unknown }[];
  return body.map((settle, at) => readSettle({ ...settle, answer: exact[at]!.answer }));
}

/** Decodes the result and the messages of a settle. */
function readSettle(
  { answerBase64, publish, ...settle }: SettleJson,
): LeaseSettle {
  const { leaseId } = settle;
  if (answerBase64 !== undefined && settle.answer !== undefined) {
    throw new RequestError("Pass either answer or answerBase64, not both");
  }
  return {
    ...settle,
    ...(answerBase64 === undefined
      ? {}
      : { answer: decodeBase64(answerBase64, `answerBase64 of lease ${leaseId}`) }),
    publish: publish?.map(({ queue, create, joinBatch, ...message }, at) => {
      try {
        const { body, properties } = publishedMessage(message);
        return { queue, create, joinBatch, body, ...properties };
      } catch (error) {
        const problem = (error as Error).message;
        throw new RequestError(`Invalid message publish[${at}] of lease ${leaseId}: ${problem}`);
      }
    }),
  };
}

/** A queue whose acks wait for a full target leaves most commands to the token's other queues. */
const QUEUE_COMMANDS_MAX = 512;
const TOKEN_COMMANDS_MAX = 4_096;

/**
 * Limits the commands that a token's settle requests have in flight. A settle with its own reason,
 * delay or messages is a command of its own, which takes kilobytes until it is applied.
 */
export class SettleTurns {
  readonly #clock: Clock;
  readonly #byQueue = new Map<string, number>();
  #total = 0;
  /** Each starts its request if that fits. */
  readonly #waiting = new Set<() => void>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Calls `send` with the remaining time. A request that times out before has changed nothing. */
  async run<T>(
    queue: string,
    commands: number,
    timeoutMs: number,
    send: (timeoutMs: number) => Promise<T>,
  ): Promise<T> {
    const endMs = this.#clock.monotonic() + timeoutMs;
    const started = Promise.withResolvers<void>();
    const tryStart = (): void => {
      const isFull = (this.#byQueue.get(queue) ?? 0) >= QUEUE_COMMANDS_MAX;
      if (isFull || this.#total >= TOKEN_COMMANDS_MAX) return;
      this.#waiting.delete(tryStart);
      this.#add(queue, commands);
      started.resolve();
    };
    this.#waiting.add(tryStart);
    tryStart();
    if (this.#waiting.has(tryStart)) {
      // Starting just before the timeout would leave its outcome unknown.
      await withTimeout(started.promise, this.#clock, 0.75 * timeoutMs, undefined);
      timeoutMs = Math.max(1, Math.ceil(endMs - this.#clock.monotonic()));
    }
    if (this.#waiting.delete(tryStart)) {
      const message = `This token has ${this.#total} settles in flight. Retry with fewer ` +
        "concurrent requests, and check that the queues that they publish to are not full";
      throw new RequestError(message, "overloaded", 503);
    }
    try {
      return await send(timeoutMs);
    } finally {
      this.#add(queue, -commands);
      for (const next of this.#waiting) next();
    }
  }

  #add(queue: string, commands: number): void {
    const sum = (this.#byQueue.get(queue) ?? 0) + commands;
    if (sum === 0) this.#byQueue.delete(queue);
    else this.#byQueue.set(queue, sum);
    this.#total += commands;
  }
}

/** The commands that a request cannot share with others, at most. */
export function countOwnCommands(settles: readonly LeaseSettle[]): number {
  const options = settles.map(({ publish, delayMs, leaseMs, reason }, at) =>
    publish?.length ? at : `${delayMs} ${leaseMs} ${reason}`
  );
  return new Set(options).size;
}
