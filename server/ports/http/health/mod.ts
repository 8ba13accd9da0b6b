/**
 * Health and metrics of a node.
 *
 * The result of a health check is public. Details and metrics require the `monitor` permission,
 * unless the cluster has no users.
 *
 * @module
 */

import { ifQueueExists } from "../../../../client/internal.ts";
import {
  type Client,
  FlowMQError,
  type NodeStatus,
  type TopicInfo,
} from "../../../../client/mod.ts";
import { formatAddress, parseAddress } from "../../../../lib/runtime/address.ts";
import { matches } from "../../../../format/rules/glob.ts";
import { type Handler, type HttpHost, type HttpRequest, pathOf } from "../common/host.ts";
import { collectInTurn } from "../common/list_turns.ts";
import { onlyGetAllowed, rejectionResponse, RequestError } from "../common/problem.ts";
import { metricsResponse } from "./exposition.ts";
import { nodeMetrics, partitionMetrics } from "./metrics.ts";
import { portMetrics } from "./port_metrics.ts";
import { allChecksPass, type Check, liveness, readiness } from "./readiness.ts";
import { topicMetrics } from "./topic_metrics.ts";

/** The maximum number of partitions with individual metrics in one request. */
const PARTITIONS_MAX = 1_000;

/** The maximum number of topics with individual metrics in one request. */
const TOPICS_MAX = 1_000;

/** With more names than this, it is quicker to list all queues. */
const NAMES_MAX = 20;

/** The timeout for authentication and queue lookups, in milliseconds. */
const TIMEOUT_MS = 5_000;

type Endpoint = (host: HttpHost, request: HttpRequest, query: URLSearchParams) => Promise<Response>;

export const ENDPOINTS: { readonly [path: string]: Endpoint } = {
  async "/livez"(host, request, query) {
    return await healthResponse(host, request, query, "live", await liveness(host.node));
  },

  async "/readyz"(host, request, query) {
    return await healthResponse(host, request, query, "ready", readiness(host.node.status()));
  },

  async "/metrics"(host, request) {
    const status = await checkMayMonitor(host, request);
    const { node } = host;
    const isRestricted = !await seesAllQueues(await host.clientFor(request));
    const threads = await node.measure({ alive: true });
    const facts = { status, clusterId: node.clusterId, threads };
    return metricsResponse(request, [
      ...nodeMetrics({ ...facts, isRestricted }),
      ...portMetrics(node.measurePorts(), threads, host.stats),
    ]);
  },

  /** The HTTP ports of all nodes, in the format of Prometheus's HTTP service discovery. */
  async "/metrics/targets"(host, request) {
    await checkMayMonitor(host, request);
    const { nodes } = await (await host.clientFor(request)).cluster.metadata({
      timeoutMs: TIMEOUT_MS,
    });
    return Response.json(nodes.flatMap(({ id, httpPort }) => {
      // Use the advertised address, so that every node returns the same target and Prometheus
      // merges the duplicates.
      const address = host.node.clientAddressOf(id);
      if (address === undefined || httpPort === undefined) return [];
      const target = formatAddress({ hostname: parseAddress(address).hostname, port: httpPort });
      return [{ targets: [target], labels: { __meta_flowmq_node: `${id}` } }];
    }));
  },

  async "/metrics/detailed"(host, request, query) {
    await checkMayMonitor(host, request);
    const patterns = query.getAll("queue");
    const topicPatterns = query.getAll("topic");
    if (patterns.length + topicPatterns.length === 0) {
      throw new RequestError(
        "Missing query parameter queue or topic, as in /metrics/detailed?queue=orders&queue=mail.*",
      );
    }
    const client = await host.clientFor(request);
    const metrics = await collectInTurn(request, client, async () => {
      // A pattern that matches no queue is not an error: the queue may not exist yet, and a failed
      // scrape makes Prometheus report the node as down.
      const partitionIds = await partitionsOf(client, patterns);
      if (partitionIds.length > PARTITIONS_MAX) {
        const count = partitionIds.length;
        throw new RequestError(
          `These queues have ${count} partitions, and the limit is ${PARTITIONS_MAX}. Select fewer queues`,
        );
      }
      return [
        ...partitionMetrics(await host.node.measure({ partitionIds })),
        ...topicMetrics(await topicsOf(client, topicPatterns)),
      ];
    });
    return metricsResponse(request, metrics);
  },
};

async function seesAllQueues(client: Client): Promise<boolean> {
  const { allow } = await client.whoAmI({ timeoutMs: TIMEOUT_MS });
  // Any permission on a queue allows reading its counts, so one permission that covers all queues
  // is enough.
  return allow.some((permission) => /^\w+(=\*)?$/.test(permission));
}

/** Finds the partitions of the matching queues that the client's user may see. */
async function partitionsOf(client: Client, patterns: readonly string[]): Promise<number[]> {
  const options = { timeoutMs: TIMEOUT_MS };
  if (patterns.length > NAMES_MAX || patterns.some((pattern) => pattern.includes("*"))) {
    return (await client.queues(options))
      .filter(({ name }) => patterns.some((pattern) => matches(pattern, name)))
      .flatMap(({ partitions }) => partitions.map(({ id }) => id));
  }
  const found = await Promise.all(patterns.map(async (name) => {
    const report = await ifQueueExists(client.queue(name).info(options), undefined);
    return report?.partitions ?? [];
  }));
  return [...new Set(found.flat().map(({ partitionId }) => partitionId))];
}

/** Finds the matching topics that the client's user may see. */
async function topicsOf(
  client: Client,
  patterns: readonly string[],
): Promise<TopicInfo[]> {
  if (patterns.length === 0) return [];
  const topics = (await client.topics.list({ timeoutMs: TIMEOUT_MS }))
    .filter(({ name }) => patterns.some((pattern) => matches(pattern, name)));
  if (topics.length <= TOPICS_MAX) return topics;
  throw new RequestError(
    `${topics.length} topics match, and the limit is ${TOPICS_MAX}. Select fewer topics`,
  );
}

/** Creates the request handler. */
export function healthHandler(host: HttpHost): Handler {
  return async (request) => {
    const path = pathOf(request);
    const serve = ENDPOINTS[path];
    if (serve === undefined) {
      return rejectionResponse(404, "unknownRequest", `Path ${path} not found`);
    }
    if (request.method !== "GET" && request.method !== "HEAD") return onlyGetAllowed(path);
    return await serve(host, request, new URL(request.url).searchParams);
  };
}

async function healthResponse(
  host: HttpHost,
  request: HttpRequest,
  query: URLSearchParams,
  word: string,
  checks: readonly Check[],
): Promise<Response> {
  const isHealthy = allChecksPass(checks);
  const lines = [isHealthy ? word : `not ${word}`];
  if (query.has("verbose") && await mayMonitor(host, request)) {
    for (const { isWell: isHealthy, text } of checks) {
      lines.push(`[${isHealthy === undefined ? " " : isHealthy ? "+" : "-"}] ${text}`);
    }
  }
  return new Response(`${lines.join("\n")}\n`, { status: isHealthy ? 200 : 503 });
}

async function mayMonitor(host: HttpHost, request: HttpRequest): Promise<boolean> {
  try {
    await checkMayMonitor(host, request);
    return true;
  } catch (error) {
    if (error instanceof FlowMQError) return false;
    throw error;
  }
}

/**
 * Authorizes the caller by requesting the node status on its behalf.
 *
 * @throws {FlowMQError} If the caller lacks permission.
 */
async function checkMayMonitor(host: HttpHost, request: HttpRequest): Promise<NodeStatus> {
  return await (await host.clientFor(request)).cluster.nodeStatus(undefined, {
    timeoutMs: TIMEOUT_MS,
  });
}
