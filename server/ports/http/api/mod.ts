/**
 * The HTTP API, which covers all client operations.
 *
 * @module
 */

import { type Handler, type HttpHost, pathOf } from "../common/host.ts";
import { notFound, rejectionResponse } from "../common/problem.ts";
import { publicUrlOf } from "../common/public_url.ts";
import { batchOperations } from "./batches.ts";
import { clusterOperations } from "./cluster.ts";
import { deadLetterOperations } from "./dead_letters.ts";
import { messageOperations } from "./messages.ts";
import { describeApi } from "./openapi.ts";
import { json } from "./operation.ts";
import { policyOperations } from "./policies.ts";
import { publishMessage, publishToTopic } from "./publishing.ts";
import { queueOperations } from "./queues.ts";
import { receivingOperations } from "./receiving.ts";
import { makeRequest } from "./requests.ts";
import { scheduleOperations } from "./schedules.ts";
import { subscriptionOperations } from "./subscriptions.ts";
import { topicOperations } from "./topics.ts";
import { userOperations } from "./users.ts";
import { watch } from "./watch.ts";
import { jobOperations } from "./jobs.ts";
import type { HttpResponse } from "../common/response.ts";

/** The first matching operation handles a request, so the most frequent ones come first. */
const OPERATIONS = [
  publishMessage,
  ...receivingOperations,
  publishToTopic,
  makeRequest,
  ...queueOperations,
  ...messageOperations,
  ...topicOperations,
  ...subscriptionOperations,
  ...jobOperations,
  ...deadLetterOperations,
  ...batchOperations,
  ...scheduleOperations,
  ...clusterOperations,
  watch,
  ...userOperations,
  ...policyOperations,
] as const;

/** The route and the result type of each operation. */
export type Api = NonNullable<(typeof OPERATIONS)[number]["types"]>;

/**
 * A regular expression for each path, with a group per parameter. Some clients encode a colon as
 * `%3A`.
 */
const ROUTES = OPERATIONS.map((operation) => {
  const pattern = operation.path.replaceAll(":", "(?::|%3[Aa])").replaceAll(/\{\w+\}/g, "([^/]+)");
  return { operation, pattern: new RegExp(`^${pattern}$`) };
});

/** Creates the request handler. */
export function apiHandler(host: HttpHost): Handler<HttpResponse> {
  return (request) => {
    const path = pathOf(request);
    const method = request.method === "HEAD" ? "GET" : request.method;
    for (const { operation, pattern } of ROUTES) {
      const match = operation.method === method ? pattern.exec(path) : null;
      if (match === null) continue;
      return operation.run(request, host, match.slice(1));
    }
    if (path === "/openapi.json" && method === "GET") {
      return json(describeApi(OPERATIONS, host.node.version, publicUrlOf(request)));
    }
    const allowed = path === "/openapi.json"
      ? ["GET"]
      : ROUTES.filter(({ pattern }) => pattern.test(path)).map(({ operation }) => operation.method);
    if (allowed.length === 0) return notFound(path);
    const methods = [...new Set(allowed)].join(", ").replace("GET", "GET, HEAD");
    const detail =
      `Method ${request.method} is not allowed for ${path}. Allowed methods: ${methods}`;
    return rejectionResponse(405, "unknownRequest", detail, { allow: methods });
  };
}
