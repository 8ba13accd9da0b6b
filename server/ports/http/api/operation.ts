/**
 * The API is a table of operations. Each declares its route, its input and its responses. Routing,
 * validation, `/openapi.json`, the types of its handler and the types of the dashboard's requests
 * are derived from that.
 *
 * @module
 */

import { Compile, type Validator } from "npm:typebox@1.4.13/schema";
import { invalidateQueue } from "../../../../client/internal.ts";
import type { Client, WaitOptions } from "../../../../client/mod.ts";
import { topicTarget } from "../../../../format/topic.ts";
import { isArgumentError } from "../../../../lib/wire/format/argument_errors.ts";
import type { HttpHost, HttpRequest } from "../common/host.ts";
import { anyJson } from "../common/job_json.ts";
import {
  annotate,
  type Fields,
  fieldsOf,
  isList,
  type JsonSchema,
  jsonSchemaOf,
  type Reader,
  type Serializable,
  type Shape,
  text as string,
  type TypeOf,
} from "../common/json_schema.ts";
import { httpLimits } from "../common/limits.ts";
import { RequestError } from "../common/problem.ts";
import { problem } from "../common/shapes.ts";
import { admitValues, readBytes } from "../common/body.ts";
import { duration, type Parameters, readQuery, type ValuesOf } from "./parameters.ts";
import { decodePathSegment } from "../../../../lib/text/path_segment.ts";
import { decodeText } from "../../../../lib/text/decode_text.ts";
import { describeBodyErrors, useQueryNames } from "../common/validation_messages.ts";
import { type Warn, Warnings } from "./warnings.ts";
import { type HttpResponse, TextResponse } from "../common/response.ts";

/** A parsed request. */
export interface Call<Path extends string, Query, Body> {
  readonly request: HttpRequest;
  readonly host: HttpHost;
  /** A client authenticated as the caller. */
  readonly client: Client;
  /** The path parameters. */
  readonly path: { readonly [Name in NamesIn<Path>]: string };
  readonly query: Query;
  readonly body: Body;
  /** The source of `body`, whose numbers are not rounded. Empty without a JSON body. */
  readonly bodyText: string;
  /** The timeout for cluster requests, and a signal that aborts when the caller disconnects. */
  readonly wait: WaitOptions;
  readonly warn: Warn;
}

export type NamesIn<Path extends string> = Path extends `${string}{${infer Name}}${infer Rest}`
  ? Name | NamesIn<Rest>
  : never;

/** The shapes of a body, by media type. */
export type Content = { readonly [type: string]: Shape };

/** A response. Without `content`, it has no body. */
export interface ResponseSpec {
  readonly description: string;
  /** Descriptions of its headers, by name. */
  readonly headers?: { readonly [name: string]: string };
  readonly content?: Content;
}

type ResponseSpecs = { readonly [status: number]: ResponseSpec };

/** The JSON of an operation's responses; `never` if it has none. */
type ResultOf<A> = {
  [Status in keyof A]: A[Status] extends { content: { "application/json": infer S } } ? TypeOf<S>
    : never;
}[keyof A];

/** A response whose body is a `T` in JSON. */
export type JsonResponse<T> = HttpResponse & { readonly result?: T };

/** An entry in the table of operations. */
export interface Operation {
  /** The `operationId`, which names the operation in generated clients. */
  readonly id: string;
  readonly method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
  /** An OpenAPI path template, with parameters in braces. */
  readonly path: string;
  readonly tag: string;
  readonly summary: string;
  readonly description?: string;
  readonly query: Parameters;
  /** Query parameters that generated clients must send. */
  readonly required?: readonly string[];
  /** Descriptions of the request headers that it reads, by name. */
  readonly headers?: { readonly [name: string]: string };
  readonly isBodyOptional?: boolean;
  /** The request body, by content type. */
  readonly requestBody?: Content;
  readonly answers: ResponseSpecs;
  run(request: HttpRequest, host: HttpHost, path: readonly string[]): Promise<HttpResponse>;
}

/** An operation with its route and result types, which the dashboard's requests use. */
interface TypedOperation<Route, Result> extends Operation {
  readonly types?: { readonly route: Route; readonly result: Result };
}

/** The declaration of an operation. */
interface OperationSpec<Method, Path extends string, Q extends Parameters, B, A>
  extends Omit<Operation, "method" | "path" | "query" | "answers" | "run"> {
  readonly method: Method;
  readonly path: Path;
  readonly query?: Q;
  /** Its JSON body. A request may omit the body if no field is required. */
  readonly json?: JsonBody<B>;
  /** The size limit of that body. @default {httpLimits.jsonBytesMax} */
  readonly jsonBytesMax?: number;
  /** Set for a stream that lasts until its caller leaves, and so takes no `timeout`. */
  readonly isEndless?: boolean;
  readonly answers: A;
  handle(
    call: Call<Path, ValuesOf<Q>, B>,
  ): Promise<JsonResponse<NoInfer<Serializable<ResultOf<A>>>>>;
}

interface JsonBody<T> {
  readonly shape: Reader<T>;
}

/** Declares a request body: an object without unknown fields, or an array. */
export function jsonBody<const S extends Shape>(
  shape: S,
  keywords: JsonSchema = {},
): JsonBody<TypeOf<S>> {
  return {
    shape: annotate(shape, isList(shape) ? keywords : { additionalProperties: false, ...keywords }),
  };
}

const timeout = duration(
  `The timeout for the cluster's response. Default: ${httpLimits.timeoutMsDefault / 1_000}s.`,
  httpLimits.timeoutMsMax,
);

/** Declares an operation. */
export function operation<
  Method extends Operation["method"],
  Path extends string,
  A extends ResponseSpecs,
  Q extends Parameters = Record<never, never>,
  B = undefined,
>(
  { query, json, jsonBytesMax, handle: answer, isEndless, ...spec }: OperationSpec<
    Method,
    Path,
    Q,
    B,
    A
  >,
): TypedOperation<`${Method} ${Path}`, ResultOf<A>> {
  const parameters: Parameters = { ...query, ...!isEndless && { timeout } };
  const names = [...spec.path.matchAll(/\{(\w+)\}/g)].map(([, name]) => name!);
  const route = `${spec.method} ${spec.path}`;
  const rejectsKey = spec.method === "POST" && spec.headers?.["Idempotency-Key"] === undefined;
  // A POST with the tag "Messages" is ordinary message traffic. Every other write is audited, so it
  // gets a private client that carries the caller's address.
  const isAdministrative = spec.method !== "GET" &&
    !(spec.method === "POST" && spec.tag === "Messages");
  return {
    ...spec,
    query: parameters,
    ...(json === undefined ? {} : { requestBody: { "application/json": json.shape } }),
    async run(request, host, values) {
      const warnings = new Warnings(request, host.log);
      const query = readQuery(request.url, parameters);
      const shared = await host.clientFor(request);
      const text = json === undefined ? "" : decodeText(
        await readBytes(request, jsonBytesMax ?? httpLimits.jsonBytesMax),
        "The request body",
      );
      if (text !== "") await admitValues(text, request, host);
      const body = json === undefined ? undefined : parseBody(text, json.shape);
      const path: Record<string, string> = {};
      for (const [i, name] of names.entries()) path[name] = decoded(values[i]!);
      const takesBody = json !== undefined || spec.requestBody !== undefined;
      if (!takesBody && await hasBody(request)) {
        throw new RequestError(
          `${route} takes no request body. Its query parameters are ` +
            Object.keys(parameters).join(", "),
        );
      }
      if (rejectsKey && request.headers.has("idempotency-key")) {
        throw new RequestError(
          `${route} does not support Idempotency-Key, so a retry would run again: remove the header`,
        );
      }
      await using own = isAdministrative ? await host.ownClientFor(request) : undefined;
      const client = own ?? shared;
      const call: unknown = new ParsedCall(
        request,
        host,
        client,
        path,
        query as Timed,
        body,
        text,
        warnings.warn,
      );
      let response: HttpResponse;
      try {
        response = await answer(call as Call<Path, ValuesOf<Q>, B>);
      } catch (error) {
        if (isArgumentError(error)) error.message = useQueryNames(error.message, query);
        throw error;
      } finally {
        if (own !== undefined && "queue" in path) invalidateQueue(shared, path["queue"]!);
        if (own !== undefined && "topic" in path) {
          invalidateQueue(shared, topicTarget(path["topic"]!));
        }
      }
      // Responses contain tokens, messages and live counts, none of which may be cached.
      response.headers.set("cache-control", "no-store");
      warnings.addTo(response);
      return response;
    },
  };
}

/** The query parameter that every operation accepts. */
type Timed = { readonly timeout?: number };

class ParsedCall implements Call<string, Timed, unknown> {
  constructor(
    readonly request: HttpRequest,
    readonly host: HttpHost,
    readonly client: Client,
    readonly path: Record<string, string>,
    readonly query: Timed,
    readonly body: unknown,
    readonly bodyText: string,
    readonly warn: Warn,
  ) {}

  get wait(): WaitOptions {
    const { timeout: timeoutMs = httpLimits.timeoutMsDefault } = this.query;
    return { timeoutMs, signal: this.request.signal };
  }
}

function decoded(part: string): string {
  if (!part.includes("%")) return part;
  try {
    return decodePathSegment(part);
  } catch {
    throw new RequestError(`Invalid path segment ${part}: names must be percent-encoded UTF-8`);
  }
}

/** The validator of each shape, compiled on first use. */
const validators = new WeakMap<Shape, Validator<JsonSchema>>();

function validatorOf(shape: Shape): Validator<JsonSchema> {
  return validators.getOrInsertComputed(shape, () => Compile(jsonSchemaOf(shape)));
}

/** An unexpected body above this size is not read. */
const EMPTY_JSON_BYTES_MAX = 4_096;

/** Whether a request has a body, other than the empty JSON that some clients always send. */
async function hasBody(request: HttpRequest): Promise<boolean> {
  const length = Number(request.headers.get("content-length"));
  if (length === 0 && !request.headers.has("transfer-encoding")) return false;
  if (request.method === "GET" || request.method === "HEAD") return length > 0;
  if (length > EMPTY_JSON_BYTES_MAX) return true;
  const text = decodeText(await readBytes(request, httpLimits.jsonBytesMax), "The request body");
  return !["", "{}", "[]", "null", '""'].includes(text.replace(/\s/g, ""));
}

function parseBody(text: string, shape: Shape): unknown {
  const validator = validatorOf(shape);
  let value: unknown = validator.Schema()["type"] === "array" ? [] : {};
  try {
    if (text.trim() !== "") value = JSON.parse(text);
  } catch (error) {
    throw new RequestError(`The request body is not valid JSON: ${(error as Error).message}`);
  }
  if (validator.Check(value)) return value;
  const [, errors] = validator.Errors(value);
  const reasons = describeBodyErrors(errors);
  throw new RequestError(`Invalid request body: ${reasons.slice(0, 3).join("; ")}`);
}

/**
 * Responds with JSON. The compiler checks the value against the response that the operation
 * declares.
 */
export function json<T>(value: NoInfer<T>, status = 200): JsonResponse<T> {
  return new TextResponse(`${JSON.stringify(value)}\n`, "application/json", status);
}

/**
 * Responds with a stream whose next chunk is produced only when the previous one has been taken.
 */
export function streamedResponse(
  type: string,
  source: UnderlyingDefaultSource<Uint8Array>,
): Response {
  return new Response(new ReadableStream(source, { highWaterMark: 0 }), {
    // The last header turns off response buffering in nginx.
    headers: { "content-type": type, "transfer-encoding": "chunked", "x-accel-buffering": "no" },
  });
}

/** An empty success response. */
export function noContent(): Response {
  return new Response(null, { status: 204 });
}

/** Declares a JSON response. */
export function jsonResponseSpec<const S extends Shape>(
  description: string,
  shape: S,
): ResponseSpec & { readonly content: { readonly "application/json": S } } {
  return { description, content: { "application/json": shape } };
}

/** Declares an error response, whose problem can have further `members`. */
export function problemResponseSpec(description: string, members?: Fields): ResponseSpec {
  const shape = members === undefined ? problem : { ...fieldsOf(problem), ...members };
  return { description, content: { "application/problem+json": shape } };
}

/**
 * The media types of a message body. OpenAPI code generators need concrete types besides the
 * wildcard.
 */
export const anyContent: Content = {
  "application/octet-stream": annotate(string, { format: "binary" }),
  "application/json": anyJson,
  "*/*": anyJson,
};
