/**
 * Request/reply: publishes a request and responds with the worker's reply.
 *
 * @module
 */

import { RequestTimeoutError } from "../../client/common/errors.ts";
import { ReplyHeader, RequestHeader } from "../../wire/commands/request_note.ts";
import { priorityMax } from "../../wire/format/limits.ts";
import { refusal } from "../common/problem.ts";
import { readBytes } from "../common/body.ts";
import { headersFrom, headersTo } from "./message_headers.ts";
import { anyContent, anyValue, operation, problemAnswer } from "./operation.ts";
import { otherRequests } from "../common/other_requests.ts";
import { headers, text, wholeNumber, yesOrNo } from "./parameters.ts";

export const makeRequest = operation({
  id: "makeRequest",
  method: "POST",
  path: "/v1/queues/{queue}/requests",
  tag: "Messages",
  summary: "Have a worker answer a request",
  description:
    "The body of the request is that of a message, byte by byte, with the same headers as when one " +
    "is published. The answer is what the worker answers. timeout is how long that may take: after it, no worker " +
    "gets the request any more.",
  query: {
    key: text("Requests with the same key go to the same partition."),
    header: headers("A header of the message, as NAME:VALUE; may be repeated."),
    priority: wholeNumber("Messages of a higher priority are delivered first.", {
      minimum: 0,
      maximum: priorityMax,
    }),
    create: yesOrNo("Whether the queue is made if it does not exist. Usual: true."),
  },
  takes: anyContent,
  answers: {
    200: { description: "The answer, byte by byte", content: { "*/*": anyValue } },
    502: problemAnswer("No worker could carry it out"),
    504: problemAnswer("There was no answer in time"),
  },
  async answer({ request, host, client, path, query, wait, warn }) {
    const body = await readBytes(request, host.messageBytesMax);
    const { header, key, priority, create } = query;
    const headers = headersFrom(request.headers, header);
    const options = { key, priority, create, headers, ...wait };
    await otherRequests();
    try {
      const answer = await client.queue(path.queue).request(body, options);
      const {
        [RequestHeader.id]: _id,
        [ReplyHeader.messageId]: _messageId,
        [ReplyHeader.noValue]: _noValue,
        ...rest
      } = answer.headers;
      return new Response(answer.body as Uint8Array<ArrayBuffer>, {
        headers: headersTo(rest, warn),
      });
    } catch (error) {
      if (!(error instanceof RequestTimeoutError)) throw error;
      return refusal(504, "requestTimeout", error.message);
    }
  },
});
