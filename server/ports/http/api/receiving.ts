/**
 * Receives and settles messages. A lease id can be settled on any node.
 *
 * @module
 */

import type { LeasedMessage, LeaseSettle, SettleResult } from "../../../../client/mod.ts";
import { COMMAND_BOUNDS } from "../../../../lib/wire/format/limits.ts";
import { httpLimits } from "../common/limits.ts";
import { incompleteResponse, RequestError } from "../common/problem.ts";
import { deliveryJson } from "../common/json_forms.ts";
import { deliveryHeaders, jobHeaders } from "./message_headers.ts";
import {
  json,
  jsonBody,
  jsonResponseSpec,
  noContent,
  operation,
  problemResponseSpec,
} from "./operation.ts";
import { batchWithOtherRequests } from "../common/request_batching.ts";
import { releaseIfUnsent } from "../common/unsent_messages.ts";
import { booleanParameter, duration, integerParameter, text, texts } from "./parameters.ts";
import {
  annotate,
  record,
  type Serializable,
  text as string,
  uint,
  word,
} from "../common/json_schema.ts";
import { parseLossless } from "../../../../lib/text/lossless_json.ts";
import * as shapes from "../common/shapes.ts";
import type { Warn } from "./warnings.ts";
import { countOwnCommands, readSettles, settleJson, SettleTurns } from "./settling.ts";

/** By the client of a token. */
const settleTurns = new WeakMap<object, SettleTurns>();

const tag = "Messages";

const leaseMax = COMMAND_BOUNDS.looseLeaseMsMax;

/** Responds with the message body, and puts the metadata in headers. */
function messageResponse(message: LeasedMessage, warn: Warn): Response {
  const headers = {
    ...deliveryHeaders(message, warn),
    ...jobHeaders(message),
    "flowmq-lease": message.leaseId,
    "flowmq-lease-ends-at": new Date(message.leaseEndsAtMs).toISOString(),
  };
  return new Response(message.body as Uint8Array<ArrayBuffer>, { headers });
}

function leasedJson(message: LeasedMessage): Serializable<shapes.Leased> {
  const { id, jobId, batchId, isLastAttempt, failures, leaseId, leaseEndsAtMs } = message;
  const leaseEndsAt = new Date(leaseEndsAtMs).toISOString();
  const checkpoint = message.parseCheckpoint(parseLossless);
  const job = { jobId, batchId, isLastAttempt, failures, checkpoint };
  return { id, leaseId, leaseEndsAt, ...job, ...deliveryJson(message) };
}

/** The response to a receiver that no longer has its lease. */
export function lostLeaseResponse(isCanceled: boolean, outcome: object = {}): Response {
  if (isCanceled) {
    return incompleteResponse("jobCanceled", "The job was canceled: stop working on it", outcome);
  }
  return incompleteResponse(
    "leaseLost",
    "The lease is no longer valid: stop working on the job. It has already ended, is waiting " +
      "for redelivery, or is leased to another consumer",
    outcome,
  );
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
    word("ok", "leaseLost", "canceled", "gone"),
    "leaseLost: the message will be redelivered or is leased to another receiver, or it no longer exists " +
      "and the operation needs it. canceled: the job was canceled. gone: an ack with publish " +
      "found its message already settled, possibly by an earlier try of the same ack.",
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
    summary: "Receive messages, which are hidden from other consumers until their leases expire",
    description:
      "With max, the response is a JSON list. Callers such as curl can omit max to get " +
      "the raw body of one message, with its metadata in the FlowMQ-* headers, or status 204.",
    // OpenAPI cannot make a response type depend on a parameter, so generated clients use the list.
    required: ["max"],
    query: {
      max: integerParameter("The maximum number of messages.", {
        minimum: 1,
        maximum: httpLimits.messagesMax,
      }),
      wait: duration(
        "The long-poll time if no message is ready. Default: the queue's receiveWaitMs.",
        httpLimits.waitMsMax,
      ),
      lease: duration(
        "The lease duration (visibility timeout). Default: the queue's leaseMs.",
        leaseMax,
      ),
      shared: booleanParameter(
        "Shares each lease among all receivers that set this option: an older lease id can settle " +
          "the message like the newest, even after it has expired and the message is no longer " +
          "leased. Default: false.",
      ),
      "key-runs": booleanParameter(
        "For a queue ordered by key: whether a response may contain several messages with the " +
          "same key, in order. Default: false.",
      ),
    },
    answers: {
      200: {
        description: "One message, or a list if max is set",
        headers: {
          "FlowMQ-Lease": "The lease id, for settling the message.",
          "FlowMQ-Lease-Ends-At": "When the lease expires, and the message can be redelivered.",
          "FlowMQ-Id": "The message id, such as orders/0/17, percent-encoded.",
          "FlowMQ-Key": "The message key, percent-encoded.",
          "FlowMQ-Topic": "The topic that the message was published to, percent-encoded.",
          "FlowMQ-Routing-Key": "The routing key, percent-encoded.",
          "FlowMQ-Delivery-Count": "The number of deliveries, including this one.",
          "FlowMQ-Last-Attempt": "true if a failure dead-letters the message, otherwise false.",
          "FlowMQ-Job-Id":
            "The job id, percent-encoded. It differs from the message id after a redrive.",
          "FlowMQ-Batch-Id": "The id of the message's job batch, if any, percent-encoded.",
          "FlowMQ-Published-At": "When the message was published.",
          "FlowMQ-Headers": "Message headers that are not sent as HTTP headers, as JSON.",
        },
        content: { "application/json": { messages: [shapes.leased] } },
      },
      204: { description: "No message is available, and max is not set" },
    },
    async handle({ request, client, path, query, wait, warn }) {
      const { max, wait: waitMs, lease: leaseMs, shared, "key-runs": keyRuns } = query;
      const options = { max, waitMs, leaseMs, shared, keyRuns, ...wait };
      await batchWithOtherRequests();
      const queue = client.queue(path.queue);
      const messages = await queue.receive(options);
      releaseIfUnsent(request, queue, messages);
      if (max !== undefined) return json({ messages: messages.map(leasedJson) });
      const [message] = messages;
      return message === undefined ? noContent() : messageResponse(message, warn);
    },
  }),
  operation({
    id: "settleMessages",
    method: "POST",
    path: "/v1/queues/{queue}/messages:settle",
    tag,
    summary: "Ack, nack, reject or release messages, or extend their leases",
    description:
      "Pass lease ids in repeatable query parameters, or in the JSON body. An ack removes the " +
      "message. A nack counts as a failed attempt, and the message is retried. A reject " +
      "dead-letters it immediately. A release requeues it without counting a failure, for " +
      "example when a downstream service is rate limiting.",
    query: {
      ack: texts("The lease id of a message that was processed."),
      nack: texts("The lease id of a message that failed, and should be retried."),
      reject: texts("The lease id of a message to dead-letter without a retry."),
      extend: texts("The id of a lease to extend."),
      release: texts("The lease id of a message to requeue without counting a failure."),
      delay: duration(
        "For nack and release: the delay before redelivery. Default: the queue's backoff " +
          "after a nack, and none after a release.",
      ),
      reason: text("For nack, reject and release: a human-readable reason."),
      lease: duration("For extend: the new lease duration, measured from now.", leaseMax),
    },
    json: jsonBody([settleJson], { maxItems: httpLimits.messagesMax }),
    jsonBytesMax: httpLimits.settleBytesMax,
    isBodyOptional: true,
    answers: {
      200: jsonResponseSpec(
        "One result per lease: those in the query first, then those in the body",
        { results: [settleResult] },
      ),
      409: problemResponseSpec("A lease was lost, or its message is gone. The others are settled", {
        "results?": [settleResult],
      }),
    },
    async handle({ client, path, query, body, host, bodyText, wait }) {
      const { delay: delayMs, reason, lease: leaseMs } = query;
      for (const [name, operations] of SETTLE_OPTIONS) {
        if (query[name] === undefined || operations.some((one) => one in query)) continue;
        throw new RequestError(
          `${name} applies only to ${operations.join(", ")} in the query: ` +
            "remove it, or set it in the JSON body",
        );
      }
      const each = (settle: Omit<LeaseSettle, "leaseId">): LeaseSettle[] =>
        query[settle.operation]?.map((leaseId) => ({ leaseId, ...settle })) ?? [];
      const settles = [
        ...each({ operation: "ack" }),
        ...each({ operation: "nack", delayMs, reason }),
        ...each({ operation: "reject", reason }),
        ...each({ operation: "extend", leaseMs }),
        ...each({ operation: "release", delayMs, reason }),
        ...readSettles(body, bodyText),
      ];
      if (settles.length === 0) {
        throw new RequestError("No leases to settle. Pass a lease id, as in ?ack=12.4051.1");
      }
      await batchWithOtherRequests();
      const queue = client.queue(path.queue);
      const commands = countOwnCommands(settles);
      if (!settleTurns.has(client)) settleTurns.set(client, new SettleTurns(host.clock));
      // Without the signal, because commands stay in flight after their caller has left.
      const send = (timeoutMs: number) => queue.settle(settles, { timeoutMs });
      const results = commands === 1
        ? await queue.settle(settles, wait)
        : await settleTurns.get(client)!.run(path.queue, commands, wait.timeoutMs!, send);
      const lost = results.filter(({ status }) => status !== "ok").length;
      if (lost === 0) return json({ results });
      if (lost < results.length) {
        const detail = `${lost} of ${results.length} leases were lost: see "results"`;
        return incompleteResponse("leaseLost", detail, { results });
      }
      if (results.every(({ status }) => status === "gone")) {
        return incompleteResponse(
          "messageGone",
          "The message was already acked, dead-lettered or removed. If an earlier try of this " +
            "request acked it, its messages were published then",
          { results },
        );
      }
      return lostLeaseResponse(results.every(({ status }) => status === "canceled"), { results });
    },
  }),
];
