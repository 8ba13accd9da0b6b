/**
 * Operations that inspect messages, and remove, cancel or promote single ones.
 *
 * @module
 */

import {
  cancelJob,
  coreOf,
  messagePlace,
  peekQueue,
  promoteMessage,
  removeMessage,
} from "../../../../client/internal.ts";
import { type Client, formatMessageId, type WaitOptions } from "../../../../client/mod.ts";
import { httpLimits } from "../common/limits.ts";
import { RequestError } from "../common/problem.ts";
import { historyEventJson, messageJson } from "../common/json_forms.ts";
import { jsonList } from "./json_list.ts";
import { json, jsonResponseSpec, operation } from "./operation.ts";
import { choice, integerParameter, pastTime, text } from "./parameters.ts";
import { withTimestamps, word } from "../common/json_schema.ts";
import * as shapes from "../common/shapes.ts";

const tag = "Messages";

/** The maximum length of a list. */
export const max = integerParameter("The maximum number of results. Default: all.", {
  minimum: 1,
  maximum: httpLimits.messagesMax,
});

/** How much of each body a list includes. */
export const preview = integerParameter(
  "Truncates each body to this many bytes. A truncated body has its full length in bodyBytes.",
  { minimum: 0 },
);

export const cancellationResponse = jsonResponseSpec(
  "Whether this request canceled the job, and in which state; unknown if a response was lost",
  {
    cancellation: word(
      "canceledWaiting",
      "canceledRunning",
      "alreadyCanceled",
      "finished",
      "unknown",
    ),
  },
);

/** Builds a message id from the path parameters. */
export function idOf(
  { queue, partition, offset }: { queue: string; partition: string; offset: string },
): string {
  if (/^\d{1,15}$/.test(partition) && /^\d{1,15}$/.test(offset)) {
    return formatMessageId({ queue, partition: Number(partition), offset: Number(offset) });
  }
  throw new RequestError(
    `Invalid message id ${partition}/${offset}: partition and offset must be integers`,
  );
}

const precondition = {
  queueId: integerParameter(
    "The queueId of the message. If the queue was deleted and recreated since, the request fails with 404.",
    { minimum: 0 },
  ),
};

/**
 * Fetches the queue's current id. Call it before reading messages: if the queue is recreated in
 * between, the id is stale, so later actions fail instead of affecting the wrong message.
 */
async function queueIdOf(client: Client, queue: string, wait: WaitOptions): Promise<number> {
  return (await coreOf(client).queues.refresh(queue, wait, "consume")).id;
}

const path = "/v1/queues/{queue}/messages/{partition}/{offset}";

export const promotionResponse = jsonResponseSpec(
  "promoted, or the state of a message that was not delayed; unknown if a response was lost",
  { promotion: word("promoted", "ready", "leased", "gone", "unknown") },
);

export const messageOperations = [
  operation({
    id: "peekMessages",
    method: "GET",
    path: "/v1/queues/{queue}/messages",
    tag,
    summary: "Peek at messages without leasing them, oldest first",
    query: {
      state: choice("Only messages in this state.", ["ready", "leased", "delayed"]),
      key: text("Only messages with this key."),
      partition: integerParameter("Only messages in this partition.", { minimum: 0 }),
      offset: integerParameter("Start at this offset in each partition.", { minimum: 0 }),
      from: pastTime("Only messages published at or after this time."),
      to: pastTime("Only messages published before this time."),
      max,
      preview,
    },
    answers: { 200: jsonResponseSpec("Messages", { messages: [shapes.message] }) },
    async handle({ request, client, path, query, wait }) {
      const { state, key, partition, offset, from, to, max = Infinity, preview } = query;
      const pageSize = Math.min(max, 100);
      const which = { state, key, partition, offset, from, to, pageSize };
      const hold = (bytes: number) => request.hold?.(bytes);
      const { name } = client.queue(path.queue);
      const queueId = await queueIdOf(client, name, wait);
      const messages = peekQueue(coreOf(client), name, { ...which, ...wait }, hold);
      return await jsonList(
        "messages",
        messages,
        max,
        (one) => ({ ...messageJson(one, preview), queueId }),
        hold,
      );
    },
  }),
  operation({
    id: "getMessage",
    method: "GET",
    path,
    tag,
    summary: "Get a message by id",
    answers: {
      200: jsonResponseSpec(
        "The state, and the message unless it has been removed or is not published yet",
        shapes.foundMessage,
      ),
    },
    async handle({ client, path, wait }) {
      const id = idOf(path);
      const queueId = await queueIdOf(client, messagePlace(id).queue, wait);
      const { state, nowMs, nextOffset, message, departure } = await client.message(id, wait);
      const shown = message && { ...messageJson(message), queueId };
      return json({
        id,
        state,
        now: new Date(nowMs).toISOString(),
        nextOffset,
        message: shown,
        departure,
      });
    },
  }),
  operation({
    id: "removeMessage",
    method: "DELETE",
    path,
    tag,
    summary: "Delete a ready or delayed message",
    query: precondition,
    answers: {
      200: jsonResponseSpec(
        "removed, or gone if it no longer existed; unknown if a response was lost",
        { removal: word("removed", "gone", "unknown") },
      ),
    },
    async handle({ client, path, query: { queueId }, wait }) {
      const place = messagePlace(idOf(path));
      return json({ removal: await removeMessage(coreOf(client), place, wait, { queueId }) });
    },
  }),
  operation({
    id: "cancelJob",
    method: "POST",
    path: `${path}:cancel`,
    tag,
    summary: "Cancel a waiting or running job",
    query: precondition,
    answers: { 200: cancellationResponse },
    async handle({ client, path, query: { queueId }, wait }) {
      const place = messagePlace(idOf(path));
      return json({ cancellation: await cancelJob(coreOf(client), place, wait, { queueId }) });
    },
  }),
  operation({
    id: "promoteMessage",
    method: "POST",
    path: `${path}:promote`,
    tag,
    summary: "Run a delayed message now, or skip its retry backoff",
    query: precondition,
    answers: { 200: promotionResponse },
    async handle({ client, path, query: { queueId }, wait }) {
      const place = messagePlace(idOf(path));
      return json({ promotion: await promoteMessage(coreOf(client), place, wait, { queueId }) });
    },
  }),
  operation({
    id: "getMessageHistory",
    method: "GET",
    path: `${path}/history`,
    tag,
    summary: "Get the history of a message, if its queue keeps one",
    answers: { 200: jsonResponseSpec("Its events, oldest first", shapes.messageHistory) },
    async handle({ client, path, wait }) {
      const { id, state, historyMs, sinceMs, happenings } = await client.messageHistory(
        idOf(path),
        wait,
      );
      const shown = happenings.map((one) => historyEventJson(id, one));
      return json({ ...withTimestamps({ id, state, historyMs, sinceMs }), happenings: shown });
    },
  }),
  operation({
    id: "explainMessage",
    method: "GET",
    path: `${path}/explanation`,
    tag,
    summary: "Explain why a message is not being delivered",
    answers: {
      200: jsonResponseSpec("The reasons", shapes.explanations),
    },
    async handle({ client, path, wait }) {
      return json({ explanations: await client.explain(idOf(path), wait) });
    },
  }),
];
