/**
 * Publishing: one message as the body of a request, or any number of them as lines of JSON.
 *
 * @module
 */

import type { PublishMessageOptions, Receipt } from "../../../../client/mod.ts";
import { routingKeyProblem, topicNameOf, topicTarget } from "../../../../format/topic.ts";
import {
  messageTimeMsMax,
  priorityMax,
  uniqueForMsMax,
} from "../../../../lib/wire/format/limits.ts";
import { checkJoinable } from "../common/publish_checks.ts";
import type { RequestHeaders } from "../common/host.ts";
import { httpLimits } from "../common/limits.ts";
import { lineOutcome, lineResult } from "../common/line_results.ts";
import { RequestError } from "../common/problem.ts";
import { withRoutingKey } from "../common/published_message.ts";
import { batchWithOtherRequests } from "../common/request_batching.ts";
import { readMessageBody } from "../common/body.ts";
import { publishOnce } from "./idempotency.ts";
import { headersFrom } from "./message_headers.ts";
import { type Destination, publishLines } from "./message_stream.ts";
import {
  anyContent,
  type Call,
  json,
  type JsonResponse,
  jsonResponseSpec,
  operation,
  problemResponseSpec,
} from "./operation.ts";
import {
  booleanParameter,
  choice,
  duration,
  headers,
  integerParameter,
  text,
  time,
} from "./parameters.ts";
import * as shapes from "../common/shapes.ts";
import { warnIfUnmatched } from "./warnings.ts";
import { customIdProblem } from "../../../../format/job_record.ts";

const LINES = /^application\/(jsonl|jsonlines|x-jsonlines|x-ndjson|ndjson|json-lines)\b/i;

/**
 * Headers that look like publish options but have no effect. Callers send them by mistake, because
 * receive responses have similar ones.
 */
const OPTION_HEADERS = [
  "flowmq-key",
  "flowmq-headers",
  "flowmq-delay",
  "flowmq-priority",
  "flowmq-ttl",
  "flowmq-routing-key",
];

/** The publish options, which match the flags of `flowmq pub`. */
const query = {
  key: text("Messages with the same key go to the same partition, which preserves their order."),
  header: headers("A message header, as NAME:VALUE. Repeatable."),
  delay: duration("Delays delivery by this duration.", messageTimeMsMax),
  at: time("Delays delivery until this time."),
  ttl: duration("The message expires after this duration (TTL).", messageTimeMsMax),
  priority: integerParameter("Messages with a higher priority are delivered first.", {
    minimum: 0,
    maximum: priorityMax,
  }),
  unique: text(
    "A deduplication key: the message is not stored if the queue has one with this key.",
  ),
  "unique-for": duration(
    "With unique: the deduplication window, measured from the first publish with that key.",
    uniqueForMsMax,
  ),
  "unique-until": choice(
    "With unique: releases the deduplication key on the first delivery instead of on the ack.",
    ["delivery"],
  ),
  debounce: duration(
    "With unique: replaces the waiting message with that key, and delays delivery by this duration.",
    messageTimeMsMax,
  ),
  "debounce-max": duration(
    "With debounce: the maximum wait, measured from the first message of a burst.",
    messageTimeMsMax,
  ),
  "job-id": text("An id of your choice, with which the job can be read, awaited and canceled."),
  join: text("The ticket of an unfinished job batch. The message becomes a member of it."),
  create: booleanParameter("Whether to create the queue if it does not exist. Default: true."),
  "routing-key": text("The routing key, which the subscriptions of a topic match."),
  "fail-when-full": booleanParameter(
    "Whether to return 429 at once if the queue is full, instead of waiting. Default: false.",
  ),
  lines: booleanParameter(
    "Whether the body is JSON Lines, with one message per line. Default: decided by Content-Type.",
  ),
};

/** Client option names for the parameters that are named differently. */
const OPTIONS: Readonly<Record<string, string>> = {
  delay: "delayMs",
  ttl: "ttlMs",
  "unique-for": "uniqueForMs",
  "unique-until": "uniqueUntil",
  debounce: "debounceMs",
  "debounce-max": "debounceMaxMs",
  "job-id": "jobId",
  join: "batchTicket",
  "fail-when-full": "failWhenFull",
  timeout: "timeoutMs",
  header: "headers",
};

function optionsOf(query: { readonly "routing-key"?: string }): PublishMessageOptions {
  const options: Record<string, unknown> = { timeoutMs: httpLimits.timeoutMsDefault };
  for (const [name, value] of Object.entries(query)) {
    if (name !== "lines" && name !== "routing-key") options[OPTIONS[name] ?? name] = value;
  }
  const idProblem = typeof options.jobId === "string" && customIdProblem(options.jobId);
  if (idProblem) throw new RequestError(`Cannot publish: ${idProblem}`);
  const routingKey = query["routing-key"];
  if (routingKey === undefined) return options;
  const problem = routingKeyProblem(routingKey);
  if (problem !== undefined) throw new RequestError(problem);
  const { headers = {} } = options as PublishMessageOptions;
  return { ...options, headers: withRoutingKey(headers, routingKey) };
}

/** The request and the responses of a publish. */
const exchange = {
  headers: {
    "Idempotency-Key": "Stores the message once, however often the request is retried.",
  },
  requestBody: { ...anyContent, "application/jsonl": shapes.outgoing },
  answers: {
    200: {
      description: "One receipt per line of the request, in the same order",
      content: { "application/jsonl": lineResult },
    },
    201: jsonResponseSpec("The message is stored", shapes.receipt),
    400: problemResponseSpec("The request, or one of its lines, is invalid", lineOutcome),
  },
} as const;

export const publishMessage = operation({
  id: "publishMessage",
  method: "POST",
  path: "/v1/queues/{queue}/messages",
  tag: "Messages",
  summary: "Publish a message, or a stream of messages",
  description: "The request body is stored unchanged as the message body. Content-Type, " +
    "Content-Encoding, traceparent, tracestate and ce-* become message headers. With the " +
    "content type application/jsonl, each line is a message in the format of flowmq sub --json, " +
    "and the response has one receipt for each. The first rejected line ends the " +
    "request with an error status, or with a last line that has the error and an aborted " +
    "response. Query parameters apply to every line. A request with an Idempotency-Key header " +
    "can be retried for five minutes, or for the duration of unique-for: the message is stored " +
    "once, and each retry gets the original response.",
  query,
  ...exchange,
  handle(call) {
    const { queue } = call.path;
    return publishBody(call, optionsOf(call.query), queue, (client) => client.queue(queue));
  },
});

/** A topic keeps no messages, so options that compare a message with waiting ones do not apply. */
const {
  create: _create,
  "unique-until": _until,
  debounce: _debounce,
  "debounce-max": _max,
  ...topicQuery
} = query;

export const publishToTopic = operation({
  id: "publishToTopic",
  method: "POST",
  path: "/v1/topics/{topic}/messages",
  tag: "Messages",
  summary: "Publish a message, or a stream of messages, to a topic",
  description:
    "Each queue with a matching subscription gets a copy. A message without a match is " +
    "confirmed and dropped, with the warning unmatched. The body, JSON Lines and Idempotency-Key work as for a queue, and a " +
    "line can have its own routingKey.",
  query: topicQuery,
  ...exchange,
  handle(call) {
    const { topic } = call.path;
    const options = optionsOf(call.query);
    return publishBody(call, options, topicTarget(topic), (client) => client.topic(topic));
  },
});

/** Rejects the headers and options that cannot apply to each line. */
function checkLinesRequest(headers: RequestHeaders, options: PublishMessageOptions): void {
  if (options.unique !== undefined || headers.has("idempotency-key")) {
    throw new RequestError(
      `${options.unique === undefined ? "Idempotency-Key" : "unique"} cannot be used with JSON ` +
        "Lines, because all lines would have one deduplication key. In each line, set " +
        "options.unique and options.uniqueForMs",
    );
  }
  const alternative = "or add lines=false to store the body as one message";
  if (headers.has("ce-id")) {
    throw new RequestError(
      `ce-* headers do not apply to JSON Lines. Put the headers into each line, ${alternative}`,
    );
  }
  const encoding = headers.get("content-encoding") ?? "";
  if (/gzip|deflate|br|zstd|compress/i.test(encoding)) {
    throw new RequestError(
      `Content-Encoding ${encoding} is not supported for JSON Lines. Send them uncompressed, ` +
        alternative,
      "invalidArgument",
      415,
    );
  }
}

async function publishBody(
  call: Call<"", { readonly lines?: boolean }, undefined>,
  options: PublishMessageOptions,
  target: string,
  destination: Destination,
): Promise<JsonResponse<Receipt>> {
  const { request, host, client, query: { lines }, warn } = call;
  const key = request.headers.get("idempotency-key");
  if (key !== null && options.batchTicket !== undefined) {
    // A retry would get the original response, and yet count as another member.
    throw new RequestError("Cannot use Idempotency-Key and join together: remove one of them");
  }
  if (options.batchTicket !== undefined) {
    await checkJoinable(client, options.batchTicket, call.wait);
  }
  const ignored = OPTION_HEADERS.find((name) => request.headers.has(name));
  if (ignored !== undefined) {
    const detail = `The header ${ignored} has no effect: pass publish options in the query`;
    // `flowmq sub --post` adds such headers by itself, together with the message id.
    if (request.headers.has("flowmq-id")) warn("header-ignored", detail);
    else throw new RequestError(detail);
  }
  if (lines ?? LINES.test(request.headers.get("content-type") ?? "")) {
    checkLinesRequest(request.headers, options);
    return await publishLines(request, host, destination, options);
  }
  const body = await readMessageBody(request, host.messageBytesMax);
  const headers = headersFrom(request.headers, options.headers);
  await batchWithOtherRequests();
  const publish = (all: PublishMessageOptions): Promise<Receipt> =>
    destination(client).publish(body, headers === all.headers ? all : { ...all, headers });
  const topic = topicNameOf(target);
  const routeCheck = topic === undefined ? undefined : warnIfUnmatched(call, topic, headers);
  const receipt = key === null
    ? await publish(options)
    : await publishOnce({ client, target, header: key, body, options, warn }, publish);
  if (routeCheck !== undefined) await routeCheck;
  if (key === null || !receipt.duplicate) return json(receipt, 201);
  const first = json<Receipt>({ ...receipt, duplicate: false }, 201);
  first.headers.set("idempotent-replayed", "true");
  return first;
}
