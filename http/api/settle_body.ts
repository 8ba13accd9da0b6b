/**
 * The JSON body of a settle request.
 *
 * @module
 */

import type { LeaseSettle } from "../../client/mod.ts";
import { mayRound, parseLossless } from "../../text/lossless_json.ts";
import { COMMAND_BOUNDS, messageTimeMsMax } from "../../wire/format/limits.ts";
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
import { publishedMessage } from "../common/published_message.ts";
import { outgoing } from "../common/shapes.ts";

const messageToQueue = annotate({
  queue: text,
  ...fieldsOf(outgoing),
  "create?": annotate(boolean, "Whether to create the queue if it does not exist. Default: true."),
  "joinBatch?": annotate(boolean, "Adds the message to the job batch of the acked message."),
}, { additionalProperties: false });

export const settleJson = annotate({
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
}, { additionalProperties: false });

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
    ...(answerBase64 === undefined ? {} : { answer: decodeAnswer(leaseId, answerBase64) }),
    publish: publish?.map(({ queue, create, joinBatch, ...message }, at) => {
      try {
        const { body, properties } = publishedMessage(message, () => {});
        return { queue, create, joinBatch, body, ...properties };
      } catch (error) {
        const problem = (error as Error).message;
        throw new RequestError(`Invalid message publish[${at}] of lease ${leaseId}: ${problem}`);
      }
    }),
  };
}

function decodeAnswer(leaseId: string, base64: string): Uint8Array {
  try {
    return Uint8Array.fromBase64(base64);
  } catch {
    throw new RequestError(`The answerBase64 of lease ${leaseId} is not valid Base64`);
  }
}
