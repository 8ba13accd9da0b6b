/**
 * Publishing: one message as the body of a request, or any number of them as lines of JSON.
 *
 * @module
 */

import type { PublishMessageOptions, Receipt } from "../../client/mod.ts";
import { messageTimeMsMax, priorityMax, uniqueForMsMax } from "../../wire/format/limits.ts";
import { httpLimits } from "../common/limits.ts";
import { RequestError } from "../common/problem.ts";
import { otherRequests } from "../common/other_requests.ts";
import { readBytes } from "../common/body.ts";
import { publishOnce } from "./idempotency.ts";
import { headersFrom } from "./message_headers.ts";
import { publishLines } from "./message_stream.ts";
import { anyContent, json, jsonAnswer, operation } from "./operation.ts";
import { choice, duration, headers, text, time, wholeNumber, yesOrNo } from "./parameters.ts";
import * as shapes from "../common/shapes.ts";

const LINES = /^application\/(jsonl|jsonlines|x-jsonlines|x-ndjson|ndjson|json-lines)\b/i;

/** Responses have headers like these, so callers try them in requests. */
const OPTION_HEADERS = [
  "flowmq-key",
  "flowmq-headers",
  "flowmq-delay",
  "flowmq-priority",
  "flowmq-ttl",
];

/** The publish options, which match the flags of `flowmq pub`. */
const query = {
  key: text("Messages with the same key go to the same partition, so they keep their order."),
  header: headers("A header of the message, as NAME:VALUE; may be repeated."),
  delay: duration("Nobody gets the message before so much time has passed.", messageTimeMsMax),
  at: time("Nobody gets the message before this time."),
  ttl: duration("The message expires after so much time.", messageTimeMsMax),
  priority: wholeNumber("Messages of a higher priority are delivered first.", {
    minimum: 0,
    maximum: priorityMax,
  }),
  unique: text("Store the message only if no message with this text is in the queue."),
  "unique-for": duration(
    "With unique, store the message only if none was published with this text within so much time.",
    uniqueForMsMax,
  ),
  "unique-until": choice(
    "With unique, the text is free again when the message is first delivered, and not when it is acked.",
    ["delivery"],
  ),
  create: yesOrNo("Whether the queue is made if it does not exist. Usual: true."),
  lines: yesOrNo(
    "Whether the body is JSON Lines, with one message per line. Default: decided by Content-Type.",
  ),
};

/** Client option names for the parameters that are named differently. */
const OPTIONS: Readonly<Record<string, string>> = {
  delay: "delayMs",
  ttl: "ttlMs",
  "unique-for": "uniqueForMs",
  "unique-until": "uniqueUntil",
  timeout: "timeoutMs",
  header: "headers",
};

function optionsOf(query: object): PublishMessageOptions {
  const options: Record<string, unknown> = { timeoutMs: httpLimits.timeoutMsDefault };
  for (const [name, value] of Object.entries(query)) options[OPTIONS[name] ?? name] = value;
  return options;
}

export const publishMessage = operation({
  id: "publishMessage",
  method: "POST",
  path: "/v1/queues/{queue}/messages",
  tag: "Messages",
  summary: "Publish a message, or a stream of them",
  description: "The body of the request is the body of the message, byte by byte. Content-Type, " +
    "Content-Encoding, traceparent, tracestate and ce-* become headers of the message. With the " +
    "content type application/jsonl each line is a message, as flowmq sub --json prints it, and the " +
    "answer has a line for each: a receipt, or an object with error. The query counts for all of them. " +
    "A request with the header Idempotency-Key can be repeated for five minutes, or as long as " +
    "unique-for says: the message is stored once, and each repeat gets the first answer.",
  query,
  headers: {
    "Idempotency-Key": "Stores the message once, however often the request is retried.",
  },
  takes: { ...anyContent, "application/jsonl": shapes.outgoing },
  answers: {
    200: {
      description: "A line for each line, in the same order",
      content: { "application/jsonl": shapes.lineResult },
    },
    201: jsonAnswer("The message is stored", shapes.receipt),
  },
  async answer({ request, host, client, path, query: { lines, ...query }, warn }) {
    const options = optionsOf(query);
    const key = request.headers.get("idempotency-key");
    const ignored = OPTION_HEADERS.find((name) => request.headers.has(name));
    if (ignored !== undefined) {
      warn("header-ignored", `${ignored} has no effect: options belong in the query`);
    }
    if (lines ?? LINES.test(request.headers.get("content-type") ?? "")) {
      if (request.headers.has("ce-id")) {
        warn("header-ignored", "ce-* headers do not apply to JSON Lines: put headers in each line");
      }
      if (options.unique !== undefined) {
        warn(
          "shared-deduplication-key",
          "unique in the query applies to every line, so only one is stored: use options.unique in each line",
        );
      }
      if (key === null) return await publishLines(request, host, path.queue, options, warn);
      throw new RequestError(
        "Cannot use one Idempotency-Key for many messages: each line has options.unique and " +
          "options.uniqueForMs",
      );
    }
    const body = await readBytes(request, host.messageBytesMax);
    const headers = headersFrom(request.headers, options.headers);
    await otherRequests();
    const publish = (all: PublishMessageOptions): Promise<Receipt> =>
      client.queue(path.queue).publish(body, { ...all, headers });
    const receipt = key === null
      ? await publish(options)
      : await publishOnce(host, key, body, options, publish);
    if (key === null || !receipt.duplicate) return json(receipt, 201);
    const first = json<Receipt>({ ...receipt, duplicate: false }, 201);
    first.headers.set("idempotent-replayed", "true");
    return first;
  },
});
