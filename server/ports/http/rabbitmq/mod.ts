/**
 * The read-only queue routes of RabbitMQ's management API, as KEDA and Flower call them.
 *
 * KEDA reads a missing count as zero and then stops its workers, so a request fails unless every
 * partition of its queues was counted.
 *
 * @module
 */

import { coreOf } from "../../../../client/internal.ts";
import { type Client, QueueNotFoundError } from "../../../../client/mod.ts";
import { type Handler, type HttpHost, type HttpRequest, pathOf } from "../common/host.ts";
import {
  describeProblem,
  problemResponse,
  rejectionResponse,
  RequestError,
} from "../common/problem.ts";
import { type HttpResponse, TextResponse } from "../common/response.ts";
import { MessageRates, type Rates } from "./message_rates.ts";
import { pageQueryOf } from "./page_query.ts";
import { type CountedQueue, QueueReader, type QueueRef } from "./queue_reader.ts";

/** The virtual host and the queue name are optional: Flower asks for `/api/queues/`. */
const ROUTE = /^\/api\/queues(?:\/([^/]*)(?:\/([^/]*))?)?\/?$/;

/** The memory charged for each queue of a list, besides its name. */
const LISTED_QUEUE_BYTES = 128;

interface Call {
  readonly request: HttpRequest;
  readonly reader: QueueReader;
  readonly rates: MessageRates;
  /** The name prefix of the virtual host, as on the AMQP port. */
  readonly prefix: string;
}

/** Creates the request handler. */
export function rabbitMqHandler(host: HttpHost): Handler<HttpResponse> {
  const rates = new MessageRates(host.clock, host.stats);
  return async (request) => {
    const path = pathOf(request);
    const route = ROUTE.exec(path);
    if (route === null) {
      const detail = `Path ${path} not found. Of RabbitMQ's management API, FlowMQ serves only ` +
        "GET /api/queues/VHOST and GET /api/queues/VHOST/NAME. /openapi.json lists its own API";
      return rejectionResponse(404, "unknownRequest", detail);
    }
    if (request.method !== "GET" && request.method !== "HEAD") {
      const detail = `${path} is read-only. Change queues with /v1/queues or flowmq queue`;
      return rejectionResponse(405, "unknownRequest", detail, { allow: "GET, HEAD" });
    }
    try {
      const core = coreOf(await authenticate(host, request));
      const [virtualHost, name] = [decodeSegment(route[1]), decodeSegment(route[2])];
      const prefix = virtualHost === "" || virtualHost === "/" ? "" : `${virtualHost}/`;
      const call = { request, reader: new QueueReader(core, request), rates, prefix };
      const query = new URL(request.url).searchParams;
      const result = name !== ""
        ? await getQueue(call, name)
        : query.has("page")
        ? await listPage(call, query)
        : await listAll(call);
      const response = new TextResponse(`${JSON.stringify(result)}\n`, "application/json");
      response.headers.set("cache-control", "no-store");
      return response;
    } catch (error) {
      const problem = describeProblem(error, request, host.log);
      if (problem.status !== 401) return problemResponse(problem);
      const detail = "Login failed. Use Basic authentication with a user's name and password, " +
        "or with a token as the password";
      return problemResponse(
        { ...problem, detail },
        { "www-authenticate": 'Basic realm="FlowMQ"' },
      );
    }
  };
}

async function authenticate(host: HttpHost, request: HttpRequest): Promise<Client> {
  const encoded = /^Basic +(\S+) *$/i.exec(request.headers.get("authorization") ?? "")?.[1];
  if (encoded === undefined) return await host.clientFor(request);
  const [, name, password] = /^([^:]*):(.*)$/s.exec(decodeBase64(encoded)) ?? [];
  if (name === undefined || password === undefined) {
    throw new RequestError("Invalid Authorization header: expected NAME:PASSWORD in Base64");
  }
  return await host.clientOf(await host.tokenOfLogin(name, password, request), request);
}

/** Returns an empty string for invalid Base64. */
function decodeBase64(encoded: string): string {
  try {
    return new TextDecoder().decode(Uint8Array.fromBase64(encoded));
  } catch {
    return "";
  }
}

function decodeSegment(segment = ""): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    throw new RequestError(`Invalid percent-encoding in ${segment}: write % as %25`);
  }
}

async function getQueue(call: Call, name: string): Promise<object> {
  const queue = await call.reader.find(call.prefix + name);
  const [result] = await withRates(call, queue === undefined ? [] : [queue]);
  if (result === undefined) throw new QueueNotFoundError(call.prefix + name);
  return result;
}

/** Flower's request. It reads no rates, which would cost a second count of every queue. */
async function listAll({ request, reader, prefix }: Call): Promise<object[]> {
  const items: object[] = [];
  for await (const queues of reader.list(prefix)) {
    request.hold?.(queues.reduce((sum, { name }) => sum + LISTED_QUEUE_BYTES + 2 * name.length, 0));
    for (const queue of await reader.count(queues)) items.push(queueJson(queue, prefix));
  }
  return items;
}

/** KEDA's request with `useRegex`. Only the queues on the page are counted. */
async function listPage(call: Call, query: URLSearchParams): Promise<object> {
  const { request, reader, prefix } = call;
  const { page, pageSize, matches } = await pageQueryOf(query, request);
  const selected: QueueRef[] = [];
  let total = 0;
  let filtered = 0;
  for await (const queues of reader.list(prefix)) {
    total += queues.length;
    for (const queue of queues) {
      const turn = request.step?.();
      if (turn !== undefined) await turn;
      if (!matches(queue.name.slice(prefix.length))) continue;
      if (Math.ceil(++filtered / pageSize) === page) selected.push(queue);
    }
  }
  const pageCount = Math.ceil(filtered / pageSize);
  if (page > Math.max(1, pageCount)) {
    throw new RequestError(`Page ${page} is out of range: the last page is ${pageCount || 1}`);
  }
  const items = await withRates(call, selected);
  return {
    filtered_count: filtered,
    item_count: items.length,
    items,
    page,
    page_count: pageCount,
    page_size: pageSize,
    total_count: total,
  };
}

async function withRates(call: Call, queues: readonly QueueRef[]): Promise<object[]> {
  const { request, reader, rates, prefix } = call;
  const measured = await rates.measure(() => reader.count(queues), request.signal);
  return measured.map(([queue, rates]) => ({
    ...queueJson(queue, prefix),
    message_stats: statsJson(rates),
  }));
}

/** Delayed messages are left out, because no worker could take them yet. */
function queueJson({ name, ready, leased, consumers }: CountedQueue, prefix: string): object {
  return {
    name: name.slice(prefix.length),
    messages: ready + leased,
    messages_ready: ready,
    messages_unacknowledged: leased,
    consumers,
  };
}

function statsJson({ published, delivered }: Rates): object {
  return {
    publish_details: { rate: published },
    deliver_get_details: { rate: delivered },
  };
}
