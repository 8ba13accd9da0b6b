/**
 * Receives and settles messages. A lease id can be settled on any node.
 *
 * @module
 */

import type { LeasedMessage, LeaseSettle, SettleResult } from "../../client/mod.ts";
import { COMMAND_BOUNDS, messageTimeMsMax } from "../../wire/format/limits.ts";
import { httpLimits } from "../common/limits.ts";
import { refusal, RequestError } from "../common/problem.ts";
import { deliveryJson } from "../common/json_forms.ts";
import { headersTo } from "./message_headers.ts";
import { done, json, jsonAnswer, jsonBody, operation, problemAnswer } from "./operation.ts";
import { otherRequests } from "../common/other_requests.ts";
import { releaseIfUnsent } from "../common/unsent_messages.ts";
import { duration, text, texts, wholeNumber, yesOrNo } from "./parameters.ts";
import {
  annotate,
  positive,
  record,
  type Serializable,
  text as string,
  uint,
  word,
} from "../common/json_schema.ts";
import * as shapes from "../common/shapes.ts";
import type { Warn } from "./warnings.ts";

const tag = "Messages";

const leaseMax = COMMAND_BOUNDS.looseLeaseMsMax;

/** Responds with the message body, and puts the metadata in headers. */
function messageResponse(message: LeasedMessage, warn: Warn): Response {
  const { id, leaseId, leaseEndsAtMs, deliveryCount, publishedAt, key } = message;
  const headers = {
    ...headersTo(message.headers, warn),
    "flowmq-lease": leaseId,
    "flowmq-lease-ends-at": new Date(leaseEndsAtMs).toISOString(),
    // Names and keys can contain non-ASCII characters.
    "flowmq-id": encodeURI(id),
    ...(key === undefined ? {} : { "flowmq-key": encodeURIComponent(key) }),
    "flowmq-delivery-count": String(deliveryCount),
    "flowmq-published-at": publishedAt.toISOString(),
  };
  return new Response(message.body as Uint8Array<ArrayBuffer>, { headers });
}

function leasedJson(message: LeasedMessage): Serializable<shapes.Leased> {
  const { id, leaseId, leaseEndsAtMs } = message;
  const leaseEndsAt = new Date(leaseEndsAtMs).toISOString();
  return { id, leaseId, leaseEndsAt, ...deliveryJson(message) };
}

/** The operations that each option of a settle applies to. */
const SETTLE_OPTIONS = [
  ["delay", ["nack", "release"]],
  ["reason", ["nack", "reject", "release"]],
  ["lease", ["extend"]],
] as const;

const settleResult = record<SettleResult>({
  leaseId: string,
  status: annotate(
    word("ok", "leaseLost"),
    "leaseLost: the message will be redelivered or is leased to another receiver, or it no longer exists " +
      "and the operation needs it.",
  ),
  partition: uint,
  offset: uint,
  term: uint,
  index: uint,
});

export const receivingOperations = [
  operation({
    id: "receiveMessages",
    method: "POST",
    path: "/v1/queues/{queue}/messages:receive",
    tag,
    summary: "Receive messages, which nobody else gets until their leases end",
    description:
      "With max, the response is a JSON list. Callers such as curl can omit max to get " +
      "the raw body of one message, with its metadata in the FlowMQ-* headers, or status 204.",
    // OpenAPI cannot make a response type depend on a parameter, so generated clients use the list.
    required: ["max"],
    query: {
      max: wholeNumber("The most to receive.", { minimum: 1, maximum: httpLimits.messagesMax }),
      wait: duration(
        "How long to wait when there is no message. Usual: the queue's receiveWaitMs.",
        httpLimits.waitMsMax,
      ),
      lease: duration("How long nobody else gets them. Usual: the queue's leaseMs.", leaseMax),
      shared: yesOrNo(
        "Whether the leases belong to everybody who receives the messages in this way: older ones work as well as " +
          "the newest, also when they are over and nobody has the message. Usual: false.",
      ),
      "key-runs": yesOrNo(
        "Of a queue in order by key: whether several messages of a key may come together, in their order. " +
          "Usual: false.",
      ),
    },
    answers: {
      200: {
        description: "One message, or with max a list",
        headers: {
          "FlowMQ-Lease": "By this the message is settled.",
          "FlowMQ-Lease-Ends-At": "When others can get it, if it is not settled by then.",
          "FlowMQ-Id": "Its id, as in orders/0/17, written as in an address.",
          "FlowMQ-Key": "Its key, written as in an address.",
          "FlowMQ-Delivery-Count": "Which delivery of the message this is.",
          "FlowMQ-Published-At": "When it was published.",
          "FlowMQ-Headers": "Headers of the message that HTTP does not know, as JSON.",
        },
        content: { "application/json": { messages: [shapes.leased] } },
      },
      204: { description: "There is no message, and max was not given" },
    },
    async answer({ request, client, path, query, wait, warn }) {
      const { max, wait: waitMs, lease: leaseMs, shared, "key-runs": keyRuns } = query;
      const options = { max, waitMs, leaseMs, shared, keyRuns, ...wait };
      await otherRequests();
      const queue = client.queue(path.queue);
      const messages = await queue.receive(options);
      releaseIfUnsent(request, queue, messages);
      if (max !== undefined) return json({ messages: messages.map(leasedJson) });
      const [message] = messages;
      return message === undefined ? done() : messageResponse(message, warn);
    },
  }),
  operation({
    id: "settleMessages",
    method: "POST",
    path: "/v1/queues/{queue}/messages:settle",
    tag,
    summary: "Say what became of messages: ack, nack, reject or release; or extend their leases",
    description:
      "Leases stand in the query, where each can be repeated, or in JSON. An ack is for " +
      "good. After a nack the message comes again; a rejected one is a dead letter at once. A released one " +
      "comes again, too, and has not failed: say so where a service has had too many requests.",
    query: {
      ack: texts("The lease of a message that is done."),
      nack: texts("The lease of a message that has failed."),
      reject: texts("The lease of a message that nobody can handle."),
      extend: texts("A lease that is to begin anew."),
      release: texts("The lease of a message that has not failed, and is to come again."),
      delay: duration(
        "Of a nack or a release: when the message comes again. Usual: after the queue's back-off, and at once " +
          "after a release.",
      ),
      reason: text("Of a nack, a reject or a release: why, for people."),
      lease: duration("Of an extension: how long the lease lasts from now on.", leaseMax),
    },
    json: jsonBody([annotate({
      leaseId: string,
      operation: word("ack", "nack", "reject", "extend", "release"),
      "delayMs?": annotate(uint, { maximum: messageTimeMsMax }),
      "reason?": string,
      "leaseMs?": annotate(positive, { maximum: leaseMax }),
    }, { additionalProperties: false })], { maxItems: httpLimits.messagesMax }),
    isBodyOptional: true,
    answers: {
      200: jsonAnswer(
        "What has become of them, in the order of the query, then of the JSON",
        { results: [settleResult] },
      ),
      409: problemAnswer("All of the leases were lost"),
    },
    async answer({ client, path, query, body, wait, warn }) {
      const { delay: delayMs, reason, lease: leaseMs } = query;
      for (const [name, operations] of SETTLE_OPTIONS) {
        if (query[name] === undefined || operations.some((one) => one in query)) continue;
        warn("parameter-ignored", `${name} applies only to ${operations.join(", ")} in the query`);
      }
      const settles: LeaseSettle[] = [
        ...(query.ack ?? []).map((leaseId) => ({ leaseId, operation: "ack" as const })),
        ...(query.nack ?? []).map((leaseId) => {
          return { leaseId, operation: "nack" as const, delayMs, reason };
        }),
        ...(query.reject ?? []).map((leaseId) => {
          return { leaseId, operation: "reject" as const, reason };
        }),
        ...(query.extend ?? []).map((leaseId) => {
          return { leaseId, operation: "extend" as const, leaseMs };
        }),
        ...(query.release ?? []).map((leaseId) => {
          return { leaseId, operation: "release" as const, delayMs, reason };
        }),
        ...body,
      ];
      if (settles.length === 0) {
        throw new RequestError("Cannot settle nothing: name a lease, as in ?ack=12.4051.1");
      }
      await otherRequests();
      const results = await client.queue(path.queue).settle(settles, wait);
      const lost = results.filter(({ status }) => status !== "ok").length;
      if (lost < results.length) {
        if (lost > 0) warn("partial-failure", `${lost} of ${results.length} leases were lost`);
        return json({ results });
      }
      return refusal(
        409,
        "leaseLost",
        "The lease is over: the message comes again, or somebody else has it",
      );
    },
  }),
];
