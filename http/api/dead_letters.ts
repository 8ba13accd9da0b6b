/**
 * Operations on messages that failed too often, expired or were rejected.
 *
 * @module
 */

import { peekQueue } from "../../client/manage/peek.ts";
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
import { placeOfDead } from "../../client/manage/dead_letters.ts";
import { redriveDeadLetters } from "../../client/manage/redrive.ts";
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

const redrive = object({
  queue: text,
  id: text,
  state: { type: "string", enum: ["running", "done", "cancelled", "failed"] },
  "to?": text,
  "diedIn?": { ...text, description: "Only those go back that died in this queue." },
  "ratePerSecond?": count,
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
  const place = await placeOfDead(coreOf(client), queue, wait);
  try {
    for await (
      const message of peekQueue(coreOf(client), place.queue, { pageSize, ...wait }, hold)
    ) {
      if (!place.has(message)) continue;
      const letter = asPublished(message);
      const { id, offset } = message;
      if (reason === undefined || letter.death?.reason === reason) {
        yield { letter, place: { id, offset } };
      }
    }
  } catch (error) {
    if (!(error instanceof QueueNotFoundError)) throw error;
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
      reason: choice("Only those that died for this reason.", [
        "maxDeliveries",
        "rejected",
        "expired",
      ]),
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
        properties: {
          limit: { type: "integer", minimum: 1, description: "Usual: as many as there are." },
          to: { type: "string", description: "Another queue to bring them to." },
          ids: {
            type: "array",
            items: text,
            description: "Only these, by the ids that they had, or have among the dead letters.",
          },
        },
        additionalProperties: false,
      },
    } as JsonOf<{ limit?: number; to?: string; ids?: string[] }>,
    isBodyOptional: true,
    answers: {
      200: jsonAnswer(
        "How many are on their way, and which stay",
        object({ moved: count, left: listOf(object({ id: text, error: named("Problem") })) }),
      ),
    },
    async answer({ request, host, client, path, body, wait, warn }) {
      await requireQueue(client, path.queue, wait);
      const core = coreOf(client);
      const { moved, left } = await redriveDeadLetters(core, path.queue, body, wait.timeoutMs);
      if (left.length > 0) {
        warn("partial-failure", `${left.length} dead letters were not moved: see "left"`);
      }
      const reasons = left.map(({ id, error }) => ({
        id,
        error: describeProblem(error, request, host.log),
      }));
      return json({ moved, left: reasons });
    },
  }),
  operation({
    id: "startRedrive",
    method: "POST",
    path: "/v1/queues/{queue}/redrives",
    tag,
    summary: "Have the cluster bring all dead letters back, while nobody waits",
    description: "It goes on whatever becomes of a node. While a queue is full, it waits.",
    json: {
      schema: {
        type: "object",
        properties: {
          to: { type: "string", description: "Another queue to bring them to." },
          ratePerSecond: {
            type: "integer",
            minimum: 1,
            description: "How many go back in a second at most. Usual: as many as can.",
          },
        },
        additionalProperties: false,
      },
    } as JsonOf<{ to?: string; ratePerSecond?: number }>,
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
    summary: "The redrive that goes on, and the last ten that have ended",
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
