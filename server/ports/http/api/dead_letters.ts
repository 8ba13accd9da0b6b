/**
 * Operations on dead letters: messages that ran out of attempts, expired or were rejected.
 *
 * @module
 */

import {
  type Client,
  type DeathReason,
  ErrorCode,
  type IncomingMessage,
  type LeftDeadLetter,
  QueueNotFoundError,
  type WaitOptions,
} from "../../../../client/mod.ts";
import {
  asPublished,
  coreOf,
  deleteDeadLetters,
  hasCode,
  locateDeadLetters,
  peekDeadLetters,
  purgeDeadLetters,
  redriveDeadLetters,
  type ScanCursor,
  scanDeadLetters,
} from "../../../../client/internal.ts";
import { DEATH_REASONS, deathReason } from "../../../../lib/wire/messages/redrive_messages.ts";
import type { ErrorName } from "../../../../lib/wire/format/error_codes.ts";
import { deadLetterQueueOf } from "../../../../format/queue_name.ts";
import type { HttpHost, HttpRequest } from "../common/host.ts";
import { httpLimits } from "../common/limits.ts";
import { describeProblem, incompleteResponse, RequestError } from "../common/problem.ts";
import { bodyOf, deadLetterInfoJson, deadLetterJson } from "../common/json_forms.ts";
import { jsonList } from "./json_list.ts";
import { max, preview } from "./messages.ts";
import {
  json,
  jsonBody,
  type JsonResponse,
  jsonResponseSpec,
  operation,
  problemResponseSpec,
} from "./operation.ts";
import { choice, text as textParameter, time } from "./parameters.ts";
import {
  annotate,
  partial,
  positive,
  type Serializable,
  text,
  type TypeOf,
  uint,
  withTimestamps,
} from "../common/json_schema.ts";
import * as shapes from "../common/shapes.ts";

const tag = "Dead letters";

/** The body fields that select dead letters and their target. */
const selection = {
  "limit?": annotate(
    positive,
    "The maximum number to move, by highest priority, then oldest first. Default: all.",
  ),
  "to?": annotate(text, "The destination queue, instead of each message's original queue."),
  "ids?": annotate(
    [text],
    "Only these messages, by their ids in the original queue or in the dead-letter queue, or QUEUE/jobs/ID.",
  ),
  "reason?": annotate(deathReason, "Only messages that were dead-lettered for this reason."),
};

const precondition = {
  "queueId?": annotate(
    uint,
    "The queueId from a search. If the dead-letter queue has been recreated since, " +
      "its messages are not affected.",
  ),
};

/**
 * Checks that at least one of the queues exists. A queue that the user has no permission to see
 * counts as existing.
 *
 * @throws {QueueNotFoundError} For the first queue, if none exists.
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

/**
 * Checks that the queue or its default dead-letter queue exists. Either is enough, because dead
 * letters outlive their queue.
 */
function requireQueue(client: Client, queue: string, wait: WaitOptions): Promise<void> {
  return requireOneOf(client, [queue, deadLetterQueueOf(queue)], wait);
}

/** The dead letters of a queue; empty until the first message is dead-lettered. */
async function* deadLettersOf(
  client: Client,
  queue: string,
  reason: DeathReason | undefined,
  pageSize: number,
  wait: WaitOptions,
  hold: (bytes: number) => void,
): AsyncGenerator<{ letter: IncomingMessage; place: { id: string; offset: number } }, void> {
  const core = coreOf(client);
  const place = await locateDeadLetters(core, queue, wait);
  for await (const message of peekDeadLetters(core, place, { pageSize, ...wait }, hold)) {
    const letter = asPublished(message);
    const { id, offset } = message;
    if (reason === undefined || letter.death?.reason === reason) {
      yield { letter, place: { id, offset } };
    }
  }
}

/** One search request ends after scanning this many messages or bytes. */
const SEARCH_MESSAGES_MAX = 5_000;
const SEARCH_BYTES_MAX = 16 * 1024 * 1024;

/** The bytes of each body that a search returns. */
const SEARCH_PREVIEW_BYTES = 200;

const decoder = new TextDecoder();

/** Whether a dead letter contains a lowercase string in its error, ids, key or body. */
function contains(letter: IncomingMessage, wanted: string): boolean {
  const { detail, stack, reason, message, jobId } = deadLetterInfoJson(letter);
  const has = (part: string | undefined) => part?.toLowerCase().includes(wanted) === true;
  if ([detail, stack, reason, message, jobId, letter.key].some(has)) return true;
  const body = decoder.decode(letter.body);
  return has(body) || body.includes("\\u") && has(unescapeUnicode(body));
}

/**
 * Decodes `\uXXXX` escapes so that a search can match them. Python's `json.dumps()` and PHP's
 * `json_encode()` escape all non-ASCII characters by default.
 */
function unescapeUnicode(json: string): string {
  return json.replaceAll(/\\u([\da-fA-F]{4})/g, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
}

function formatCursor(cursor: ScanCursor): string | undefined {
  return cursor.size === 0 ? undefined : [...cursor].map((pair) => pair.join("-")).join(".");
}

function parseCursor(cursor: string): ScanCursor {
  return new Map(
    cursor.split(".").map((pair) => {
      const [, id, end] = /^(\d{1,10})-(\d{1,15})$/.exec(pair) ?? [];
      if (id !== undefined) return [Number(id), Number(end)];
      throw new RequestError(
        `Invalid cursor ${JSON.stringify(cursor)}. Pass the "cursor" of the previous response`,
      );
    }),
  );
}

const skippedDeadLetters = [{ id: text, error: shapes.problem }];

function skippedJson(
  left: readonly LeftDeadLetter[],
  request: HttpRequest,
  host: HttpHost,
): TypeOf<typeof skippedDeadLetters> {
  return left.map(({ id, error }) => ({ id, error: describeProblem(error, request, host.log) }));
}

const redriveOutcome = {
  moved: uint,
  left: skippedDeadLetters,
  "unlisted?": annotate(uint, "The number of skipped dead letters beyond those in left."),
};

const deletionOutcome = { deleted: uint, left: skippedDeadLetters };

/** Responds with the outcome of an operation, as an error if it has skipped a dead letter. */
function outcomeResponse<T extends { readonly left: TypeOf<typeof skippedDeadLetters> }>(
  verb: string,
  outcome: T,
): JsonResponse<T> {
  const { error } = outcome.left[0] ?? {};
  if (error === undefined) return json(outcome);
  const detail = `Not all dead letters were ${verb}: see "left". The first error: ${error.detail}`;
  return incompleteResponse(error.name as ErrorName, detail, outcome);
}

export const deadLetterOperations = [
  operation({
    id: "listDeadLetters",
    method: "GET",
    path: "/v1/queues/{queue}/dead-letters",
    tag,
    summary: "List the dead letters of a queue, oldest first",
    query: {
      reason: choice("Only messages that were dead-lettered for this reason.", DEATH_REASONS),
      max,
      preview,
    },
    answers: {
      200: jsonResponseSpec("Dead letters", { deadLetters: [shapes.deadLetter] }),
    },
    async handle({ request, client, path, query: { reason, max = Infinity, preview }, wait }) {
      await requireQueue(client, path.queue, wait);
      const hold = (bytes: number) => request.hold?.(bytes);
      const letters = deadLettersOf(client, path.queue, reason, Math.min(max, 100), wait, hold);
      return await jsonList("deadLetters", letters, max, ({ letter, place }) => {
        return deadLetterJson(letter, place, preview);
      }, hold);
    },
  }),
  operation({
    id: "searchDeadLetters",
    method: "GET",
    path: "/v1/queues/{queue}/dead-letters:search",
    tag,
    summary: "Search the dead letters of a queue, newest first",
    description: `One request scans up to ${SEARCH_MESSAGES_MAX} messages or ` +
      `${SEARCH_BYTES_MAX >> 20} MiB. The search is complete when the response has no cursor.`,
    query: {
      text: textParameter(
        "A case-insensitive string to find in the error, stack, original id, job id, key or body.",
      ),
      message: textParameter("Only the dead letter with this original message id."),
      cursor: textParameter("The cursor of the previous response, to continue the search."),
      max: { ...max, description: "The maximum number of matches. Default: 100." },
    },
    answers: {
      200: jsonResponseSpec(
        "The matches, without headers and with the start of each body",
        {
          deadLetters: [shapes.deadLetterMatch],
          scanned: annotate(uint, "How many messages this request examined."),
          "cursor?": annotate(text, "Present if older messages remain to be searched."),
        },
      ),
    },
    async handle({ request, client, path, query, wait }) {
      const { message: original, max = 100 } = query;
      const wanted = query.text?.toLowerCase() ?? "";
      const start = query.cursor === undefined ? undefined : parseCursor(query.cursor);
      await requireQueue(client, path.queue, wait);
      const hold = (bytes: number) => request.hold?.(bytes);
      const deadLetters: Serializable<shapes.DeadLetterMatch>[] = [];
      let scanned = 0;
      let bytes = 0;
      const end = await scanDeadLetters(
        coreOf(client),
        path.queue,
        start,
        (peeked, isOwn, queueId) => {
          const letter = asPublished(peeked);
          const { message, jobId, reason, deliveries, died, detail } = deadLetterInfoJson(letter);
          const isMatch = isOwn && (original === undefined || original === message) &&
            (wanted === "" || contains(letter, wanted));
          // A publisher to the dead-letter queue can put text of any length into the headers.
          const textBytes = (detail?.length ?? 0) + (message?.length ?? 0);
          if (isMatch) {
            hold(textBytes + SEARCH_PREVIEW_BYTES);
            const preview = bodyOf(letter.body, SEARCH_PREVIEW_BYTES);
            deadLetters.push({
              id: peeked.id,
              queueId,
              message,
              jobId,
              reason,
              deliveries,
              died,
              detail,
              ...preview,
            });
          }
          bytes += letter.body.length + textBytes;
          return ++scanned < SEARCH_MESSAGES_MAX && bytes < SEARCH_BYTES_MAX &&
            deadLetters.length < max;
        },
        wait,
        hold,
      );
      return json({ deadLetters, scanned, cursor: formatCursor(end) });
    },
  }),
  operation({
    id: "redriveDeadLetters",
    method: "POST",
    path: "/v1/queues/{queue}/dead-letters:redrive",
    tag,
    summary: "Redrive dead letters to their original queues",
    description: "A dead letter that cannot be moved is skipped, and does not block the others.",
    json: jsonBody({ ...selection, ...precondition }),
    isBodyOptional: true,
    answers: {
      200: jsonResponseSpec("All selected dead letters were moved", redriveOutcome),
      409: problemResponseSpec("Dead letters were skipped", partial(redriveOutcome)),
    },
    async handle({ request, host, client, path, body, wait }) {
      await requireQueue(client, path.queue, wait);
      // No signal: the redrive continues if a proxy closes the connection.
      const { queueId, ...options } = { ...body, timeoutMs: wait.timeoutMs };
      const { moved, left, unlisted } = await redriveDeadLetters(
        coreOf(client),
        path.queue,
        options,
        { queueId },
      );
      return outcomeResponse("moved", { moved, left: skippedJson(left, request, host), unlisted });
    },
  }),
  operation({
    id: "startRedrive",
    method: "POST",
    path: "/v1/queues/{queue}/redrives",
    tag,
    summary: "Start a redrive in the background",
    description:
      "The redrive survives node failures. It waits while the destination queue is full.",
    json: jsonBody({
      ...selection,
      "ratePerSecond?": annotate(
        positive,
        "The maximum number to move per second. Default: no limit.",
      ),
      "redriveId?": annotate(
        text,
        "Makes the request idempotent: an existing redrive with this id is returned.",
      ),
    }),
    isBodyOptional: true,
    answers: { 201: jsonResponseSpec("The started redrive", shapes.redrive) },
    async handle({ client, path, body, wait }) {
      const started = await client.queue(path.queue).startRedrive({ ...body, ...wait });
      return json(withTimestamps({ queue: path.queue, ...started }), 201);
    },
  }),
  operation({
    id: "listRedrives",
    method: "GET",
    path: "/v1/queues/{queue}/redrives",
    tag,
    summary: "List running redrives, and the last ten finished background redrives",
    answers: {
      200: jsonResponseSpec("The redrives, oldest first", { redrives: [shapes.redrive] }),
    },
    async handle({ client, path, wait }) {
      await requireQueue(client, path.queue, wait);
      const redrives = await client.queue(path.queue).redrives(wait);
      return json({
        redrives: redrives.map((one) => withTimestamps({ queue: path.queue, ...one })),
      });
    },
  }),
  operation({
    id: "cancelRedrive",
    method: "POST",
    path: "/v1/queues/{queue}/redrives/{redrive}:cancel",
    tag,
    summary: "Cancel a redrive; messages that were already moved stay moved",
    answers: { 200: jsonResponseSpec("The redrive", shapes.redrive) },
    async handle({ client, path, wait }) {
      const cancelled = await client.queue(path.queue).cancelRedrive(path.redrive, wait);
      return json(withTimestamps({ queue: path.queue, ...cancelled }));
    },
  }),
  operation({
    id: "deleteDeadLetters",
    method: "POST",
    path: "/v1/queues/{queue}/dead-letters:delete",
    tag,
    summary: "Delete selected dead letters of a queue",
    json: jsonBody({
      ids: annotate([text], {
        maxItems: httpLimits.messagesMax,
        description: "Their ids in the dead-letter queue.",
      }),
      ...precondition,
    }),
    answers: {
      200: jsonResponseSpec("All of them were deleted", deletionOutcome),
      409: problemResponseSpec("Dead letters were skipped", partial(deletionOutcome)),
    },
    async handle({ request, host, client, path, body, wait }) {
      await requireQueue(client, path.queue, wait);
      const { ids, queueId } = body;
      const { deleted, left } = await deleteDeadLetters(coreOf(client), path.queue, ids, wait, {
        queueId,
      });
      return outcomeResponse("deleted", { deleted, left: skippedJson(left, request, host) });
    },
  }),
  operation({
    id: "purgeDeadLetters",
    method: "POST",
    path: "/v1/queues/{queue}/dead-letters:purge",
    tag,
    summary: "Purge the dead letters of a queue",
    query: {
      until: time(
        "Only messages dead-lettered at or before this time. They are deleted one by one.",
      ),
    },
    answers: { 200: jsonResponseSpec("The number of purged messages", { purged: uint }) },
    async handle({ client, path, query, wait }) {
      await requireQueue(client, path.queue, wait);
      return json({
        purged: await purgeDeadLetters(coreOf(client), path.queue, wait, query.until),
      });
    },
  }),
];
