/**
 * Operations on messages that failed too often, expired or were rejected.
 *
 * @module
 */

import {
  type Client,
  type DeathReason,
  ErrorCode,
  type IncomingMessage,
  QueueNotFoundError,
  type WaitOptions,
} from "../../client/mod.ts";
import { coreOf } from "../../client/client.ts";
import { hasCode } from "../../client/common/errors.ts";
import { peekDeadLetters, placeOfDead } from "../../client/manage/dead_letters.ts";
import { DEATH_REASONS } from "../../wire/mod.ts";
import { deadLetterQueueOf } from "../../queue/format/queue_name.ts";
import { asPublished } from "../../client/manage/incoming.ts";
import { describeProblem } from "../common/problem.ts";
import { deadLetterJson, withMoments } from "../common/json_forms.ts";
import { jsonList } from "./json_list.ts";
import { max, preview } from "./messages.ts";
import { json, jsonAnswer, type JsonOf, operation } from "./operation.ts";
import { choice } from "./parameters.ts";
import { count, listOf, moment, named, object, text } from "./schemas.ts";

const tag = "Dead letters";

const deathReason = { type: "string", enum: [...DEATH_REASONS] } as const;

/** The body fields that select dead letters and their target. */
const selection = {
  limit: {
    type: "integer",
    minimum: 1,
    description: "The most to move: the highest priority first, then the oldest. Default: all.",
  },
  to: { type: "string", description: "Another queue to move them to." },
  ids: {
    type: "array",
    items: text,
    description: "Only these, by their ids in the original queue or in the dead-letter queue.",
  },
  reason: { ...deathReason, description: "Only those that were dead-lettered for this reason." },
} as const;

type Selection = { limit?: number; to?: string; ids?: string[]; reason?: DeathReason };

const redrive = object({
  queue: text,
  id: text,
  state: { type: "string", enum: ["running", "done", "cancelled", "failed"] },
  "to?": text,
  "diedIn?": { ...text, description: "Only those go back that died in this queue." },
  "ratePerSecond?": count,
  "deathReason?": deathReason,
  "limit?": count,
  total: { ...count, description: "How many dead letters waited when it began." },
  moved: count,
  left: { ...count, description: "How many stay: they cannot go back, or a consumer had them." },
  startedAt: moment,
  "endedAt?": moment,
  "reason?": text,
});

/**
 * Checks that at least one of the queues exists. A queue that the user cannot see may exist.
 *
 * @throws {QueueNotFoundError} For the first of them.
 */
export async function requireOneOf(
  client: Client,
  queues: readonly string[],
  wait: WaitOptions,
): Promise<void> {
  let missing: QueueNotFoundError | undefined;
  for (const queue of new Set(queues)) {
    try {
      await coreOf(client).queues.refresh(queue, wait);
      return;
    } catch (error) {
      if (hasCode(error, ErrorCode.permissionDenied)) return;
      if (error instanceof QueueNotFoundError) missing ??= error;
      else throw missing ?? error;
    }
  }
  throw missing;
}

/** Dead letters outlive their queue, so either one is enough. */
function requireQueue(client: Client, queue: string, wait: WaitOptions): Promise<void> {
  return requireOneOf(client, [queue, deadLetterQueueOf(queue)], wait);
}

/** The dead letters of a queue; none before the first message has died. */
async function* deadLettersOf(
  client: Client,
  queue: string,
  reason: DeathReason | undefined,
  pageSize: number,
  wait: WaitOptions,
  hold: (bytes: number) => void,
): AsyncGenerator<{ letter: IncomingMessage; place: object }, void> {
  const core = coreOf(client);
  const place = await placeOfDead(core, queue, wait);
  for await (const message of peekDeadLetters(core, place, { pageSize, ...wait }, hold)) {
    const letter = asPublished(message);
    const { id, offset } = message;
    if (reason === undefined || letter.death?.reason === reason) {
      yield { letter, place: { id, offset } };
    }
  }
}

export const deadLetterOperations = [
  operation({
    id: "listDeadLetters",
    method: "GET",
    path: "/v1/queues/{queue}/dead-letters",
    tag,
    summary: "The dead letters of a queue, the oldest first",
    query: {
      reason: choice("Only those that died for this reason.", DEATH_REASONS),
      max,
      preview,
    },
    answers: {
      200: jsonAnswer("Dead letters", object({ deadLetters: listOf(named("DeadLetter")) })),
    },
    async answer({ request, client, path, query: { reason, max = 100, preview }, wait }) {
      await requireQueue(client, path.queue, wait);
      const hold = (bytes: number) => request.hold?.(bytes);
      const letters = deadLettersOf(client, path.queue, reason, Math.min(max, 100), wait, hold);
      return await jsonList("deadLetters", letters, max, ({ letter, place }) => {
        return deadLetterJson(letter, place, preview);
      }, hold);
    },
  }),
  operation({
    id: "redriveDeadLetters",
    method: "POST",
    path: "/v1/queues/{queue}/dead-letters:redrive",
    tag,
    summary: "Bring dead letters back to the queue that each was in",
    description: "One that cannot go back stays, and holds up no other.",
    json: {
      schema: {
        type: "object",
        properties: selection,
        additionalProperties: false,
      },
    } as JsonOf<Selection>,
    isBodyOptional: true,
    answers: {
      200: jsonAnswer(
        "How many are on their way, and which stay",
        object({
          moved: count,
          left: listOf(object({ id: text, error: named("Problem") })),
          "unlisted?": { ...count, description: "How many more stay than are listed." },
        }),
      ),
    },
    async answer({ request, host, client, path, body, wait, warn }) {
      await requireQueue(client, path.queue, wait);
      // No signal: the redrive continues if a proxy closes the connection.
      const options = { ...body, timeoutMs: wait.timeoutMs };
      const { moved, left, unlisted } = await client.queue(path.queue).redriveDeadLetters(options);
      if (left.length > 0) {
        warn(
          "partial-failure",
          `${left.length + (unlisted ?? 0)} dead letters were not moved: see "left"`,
        );
      }
      const reasons = left.map(({ id, error }) => ({
        id,
        error: describeProblem(error, request, host.log),
      }));
      return json({ moved, left: reasons, unlisted });
    },
  }),
  operation({
    id: "startRedrive",
    method: "POST",
    path: "/v1/queues/{queue}/redrives",
    tag,
    summary: "Start a redrive in the background",
    description: "It goes on whatever becomes of a node. While a queue is full, it waits.",
    json: {
      schema: {
        type: "object",
        properties: {
          ...selection,
          ratePerSecond: {
            type: "integer",
            minimum: 1,
            description: "How many go back in a second at most. Usual: as many as can.",
          },
        },
        additionalProperties: false,
      },
    } as JsonOf<Selection & { ratePerSecond?: number }>,
    isBodyOptional: true,
    answers: { 201: jsonAnswer("It has begun", redrive) },
    async answer({ client, path, body, wait }) {
      const begun = await client.queue(path.queue).startRedrive({ ...body, ...wait });
      return json(withMoments({ queue: path.queue, ...begun }), 201);
    },
  }),
  operation({
    id: "listRedrives",
    method: "GET",
    path: "/v1/queues/{queue}/redrives",
    tag,
    summary: "The running redrives, and the last ten background redrives that have ended",
    answers: { 200: jsonAnswer("The oldest first", object({ redrives: listOf(redrive) })) },
    async answer({ client, path, wait }) {
      await requireQueue(client, path.queue, wait);
      const redrives = await client.queue(path.queue).redrives(wait);
      return json({ redrives: redrives.map((one) => withMoments({ queue: path.queue, ...one })) });
    },
  }),
  operation({
    id: "cancelRedrive",
    method: "POST",
    path: "/v1/queues/{queue}/redrives/{redrive}:cancel",
    tag,
    summary: "End a redrive; what has gone back stays there",
    answers: { 200: jsonAnswer("The redrive", redrive) },
    async answer({ client, path, wait }) {
      const cancelled = await client.queue(path.queue).cancelRedrive(path.redrive, wait);
      return json(withMoments({ queue: path.queue, ...cancelled }));
    },
  }),
  operation({
    id: "purgeDeadLetters",
    method: "POST",
    path: "/v1/queues/{queue}/dead-letters:purge",
    tag,
    summary: "Remove the dead letters of a queue",
    rejectsBody: true,
    answers: { 200: jsonAnswer("How many", object({ purged: count })) },
    async answer({ client, path, wait }) {
      await requireQueue(client, path.queue, wait);
      return json({ purged: await client.queue(path.queue).purgeDeadLetters(wait) });
    },
  }),
];
