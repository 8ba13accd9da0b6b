/**
 * Request/reply: publishes a request and responds with the worker's reply.
 *
 * @module
 */

import { RequestTimeoutError } from "../../../../client/mod.ts";
import { ReplyHeader, RequestHeader } from "../../../../lib/wire/commands/request_headers.ts";
import { priorityMax } from "../../../../lib/wire/format/limits.ts";
import { rejectionResponse } from "../common/problem.ts";
import { readMessageBody } from "../common/body.ts";
import { anyJson } from "../common/job_json.ts";
import { headersFrom, headersTo } from "./message_headers.ts";
import { anyContent, operation, problemResponseSpec } from "./operation.ts";
import { batchWithOtherRequests } from "../common/request_batching.ts";
import { booleanParameter, headers, integerParameter, text } from "./parameters.ts";

export const makeRequest = operation({
  id: "makeRequest",
  method: "POST",
  path: "/v1/queues/{queue}/requests",
  tag: "Messages",
  summary: "Send a request, and wait for a worker's reply",
  description:
    "The request body and headers become a message, as in a publish. The response is the " +
    "worker's reply. timeout limits the wait: after it, the request is no longer delivered.",
  query: {
    key: text("Requests with the same key go to the same partition."),
    header: headers("A message header, as NAME:VALUE. Repeatable."),
    priority: integerParameter("Messages with a higher priority are delivered first.", {
      minimum: 0,
      maximum: priorityMax,
    }),
    create: booleanParameter("Whether to create the queue if it does not exist. Default: true."),
  },
  requestBody: anyContent,
  answers: {
    200: { description: "The worker's reply, unchanged", content: { "*/*": anyJson } },
    502: problemResponseSpec("No worker could process the request"),
    504: problemResponseSpec("No reply arrived before the timeout"),
  },
  async handle({ request, host, client, path, query, wait, warn }) {
    const body = await readMessageBody(request, host.messageBytesMax);
    const { header, key, priority, create } = query;
    const headers = headersFrom(request.headers, header);
    const options = { key, priority, create, headers, ...wait };
    await batchWithOtherRequests();
    try {
      const reply = await client.queue(path.queue).request(body, options);
      const {
        [RequestHeader.id]: _id,
        [ReplyHeader.messageId]: _messageId,
        [ReplyHeader.noValue]: _noValue,
        ...rest
      } = reply.headers;
      return new Response(reply.body as Uint8Array<ArrayBuffer>, {
        headers: headersTo(rest, warn),
      });
    } catch (error) {
      if (!(error instanceof RequestTimeoutError)) throw error;
      return rejectionResponse(504, "requestTimeout", error.message);
    }
  },
});
