/**
 * What the API can do is a table of operations. Each says where it is, what it takes, and what it answers: by that
 * requests are brought to it and checked, and `/openapi.json` is written.
 *
 * @module
 */

import { Compile, type Validator } from "npm:typebox@1.4.7/schema";
import { invalidateQueue } from "../../client/client.ts";
import type { Client, WaitOptions } from "../../client/mod.ts";
import type { HttpHost, HttpRequest } from "../common/host.ts";
import { httpLimits } from "../common/limits.ts";
import { RequestError } from "../common/problem.ts";
import { readBytes } from "../common/body.ts";
import { duration, type Parameters, readQuery, type Schema, type ValuesOf } from "./parameters.ts";
import { nameOfPathPart } from "../../text/path_part.ts";
import { decodeText } from "./text_decoding.ts";
import { type Warn, Warnings } from "./warnings.ts";

/** A request whose parts are read. */
export interface Call<Path extends string, Query, Body> {
  readonly request: HttpRequest;
  readonly host: HttpHost;
  /** The cluster, in the name of whoever has sent the request. */
  readonly client: Client;
  /** The parts of the path that stand in braces, as text. */
  readonly path: { readonly [Name in NamesIn<Path>]: string };
  readonly query: Query;
  readonly body: Body;
  /** How long the cluster may take for an answer; ends when whoever has asked goes away. */
  readonly wait: WaitOptions;
  readonly warn: Warn;
}

type NamesIn<Path extends string> = Path extends `${string}{${infer Name}}${infer Rest}`
  ? Name | NamesIn<Rest>
  : never;

/** What an answer holds. */
export interface Answer {
  readonly description: string;
  readonly headers?: { readonly [name: string]: { readonly schema: Schema } };
  /** By content type; nothing where it is left out. */
  readonly content?: { readonly [type: string]: { readonly schema: Schema } };
}

/** A row of the table. */
export interface Operation {
  /** Its name in programs that are made from `/openapi.json`. */
  readonly id: string;
  readonly method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
  /** With names in braces, as OpenAPI has it. */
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
  /** What the request holds, by content type. */
  readonly takes?: { readonly [type: string]: { readonly schema: Schema } };
  readonly answers: { readonly [status: number]: Answer };
  run(request: HttpRequest, host: HttpHost, path: readonly string[]): Promise<Response>;
}

/** How an operation is written down. `B` is what its JSON stands for. */
interface Written<Path extends string, Q extends Parameters, B>
  extends Omit<Operation, "path" | "query" | "run"> {
  readonly path: Path;
  readonly query?: Q;
  /** The JSON that it takes. It may be left out where no field has to be there. */
  readonly json?: JsonOf<B>;
  /** For operations that delete data: an ignored body may hold a filter, so it is an error and not a warning. */
  readonly rejectsBody?: boolean;
  answer(call: Call<Path, ValuesOf<Q>, B>): Promise<Response>;
}

/** A JSON Schema, and what it stands for. */
export interface JsonOf<T> {
  readonly schema: Schema;
  readonly type?: T;
}

const timeout = duration(
  `How long the cluster may take for an answer. Usual: ${httpLimits.timeoutMsDefault / 1_000}s.`,
  httpLimits.timeoutMsMax,
);

/** Makes a row of the table. */
export function operation<
  Path extends string,
  Q extends Parameters = Record<never, never>,
  B = undefined,
>(
  { query, json, answer, rejectsBody = false, ...told }: Written<Path, Q, B>,
): Operation {
  const parameters = { ...query, timeout } as Q & { timeout: typeof timeout };
  const names = [...told.path.matchAll(/\{(\w+)\}/g)].map(([, name]) => name!);
  const ignoresKey = told.method === "POST" && told.headers?.["Idempotency-Key"] === undefined;
  // Posting to "Messages" publishes or consumes. Every other write is audited, and gets a private client.
  const isAdministrative = told.method !== "GET" &&
    !(told.method === "POST" && told.tag === "Messages");
  return {
    ...told,
    query: parameters,
    ...(json === undefined ? {} : { takes: { "application/json": json } }),
    async run(request, host, values) {
      const warnings = new Warnings(request, host.log);
      const { warn } = warnings;
      const query = readQuery(request.url, parameters, warn);
      const shared = await host.clientFor(request);
      const body = json === undefined ? undefined : await readJson(request, json.schema, warn);
      if (json === undefined && told.takes === undefined && await hasContent(request)) {
        const detail = `${told.id} takes no request body. Its query parameters are ` +
          Object.keys(parameters).join(", ");
        if (rejectsBody) throw new RequestError(detail);
        warn("body-ignored", detail);
      }
      if (ignoresKey && request.headers.has("idempotency-key")) {
        warn("header-ignored", `Idempotency-Key has no effect on ${told.id}`);
      }
      const path: Record<string, string> = {};
      for (const [i, name] of names.entries()) path[name] = decoded(values[i]!);
      await using own = isAdministrative ? await host.ownClientFor(request) : undefined;
      const client = own ?? shared;
      const call: unknown = new ReadCall(request, host, client, path, query as Timed, body, warn);
      let response: Response;
      try {
        response = await answer(call as Call<Path, ValuesOf<Q>, B>);
      } finally {
        if (own !== undefined && "queue" in path) invalidateQueue(shared, path["queue"]!);
      }
      // Responses hold tokens, messages and live counts.
      response.headers.set("cache-control", "no-store");
      warnings.addTo(response);
      return response;
    },
  };
}

/** What every query may say. */
type Timed = { readonly timeout?: number };

class ReadCall implements Call<string, Timed, unknown> {
  constructor(
    readonly request: HttpRequest,
    readonly host: HttpHost,
    readonly client: Client,
    readonly path: Record<string, string>,
    readonly query: Timed,
    readonly body: unknown,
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
    return nameOfPathPart(part);
  } catch {
    throw new RequestError(`Cannot read ${part} in the path: names must be percent-encoded UTF-8`);
  }
}

/** By their schemas: those of requests that nobody sends are not made. */
const validators = new WeakMap<Schema, Validator>();

function validatorOf(schema: Schema): Validator {
  let validator = validators.get(schema);
  if (validator === undefined) validators.set(schema, validator = Compile(schema));
  return validator;
}

/** The longest body that is read to see whether it is empty JSON. */
const EMPTY_BYTES_MAX = 64;

/** Whether a request has a body, other than the empty JSON that some clients always send. */
async function hasContent(request: HttpRequest): Promise<boolean> {
  const length = Number(request.headers.get("content-length"));
  if (length === 0 && !request.headers.has("transfer-encoding")) return false;
  if (request.method === "GET" || request.method === "HEAD") return length > 0;
  if (length > EMPTY_BYTES_MAX) return true;
  const text = decodeText(await readBytes(request, httpLimits.jsonBytesMax));
  return !["", "{}", "[]", "null", '""'].includes(text.replace(/\s/g, ""));
}

async function readJson(request: HttpRequest, schema: Schema, warn: Warn): Promise<unknown> {
  const text = decodeText(
    await readBytes(request, httpLimits.jsonBytesMax),
    () => warn("invalid-utf8", "The JSON body is not UTF-8, and was read as Latin-1"),
  );
  let value: unknown = schema["type"] === "array" ? [] : {};
  try {
    if (text.trim() !== "") value = JSON.parse(text);
  } catch (error) {
    throw new RequestError(`Cannot read the request as JSON: ${(error as Error).message}`);
  }
  const validator = validatorOf(schema);
  if (validator.Check(value)) return value;
  const [, errors] = validator.Errors(value);
  const reasons = errors.filter(({ keyword }) => keyword !== "boolean").map((error) => {
    const { instancePath, message, params } = error;
    const place = instancePath === "" ? "it" : instancePath.slice(1).replaceAll("/", ".");
    const others = (params as { additionalProperties?: string[] }).additionalProperties;
    return others === undefined ? `${place} ${message}` : `there is no ${others.join(", ")}`;
  });
  throw new RequestError(`Cannot use the JSON of the request: ${reasons.slice(0, 3).join("; ")}`);
}

const JSON_TYPE = { "content-type": "application/json" };

/** Answers with JSON. */
export function json(value: unknown, status = 200): Response {
  return new Response(`${JSON.stringify(value)}\n`, { status, headers: JSON_TYPE });
}

/** Responds with a stream whose next chunk is produced only when the previous one has been taken. */
export function streamedResponse(
  type: string,
  source: UnderlyingDefaultSource<Uint8Array>,
): Response {
  return new Response(new ReadableStream(source, { highWaterMark: 0 }), {
    // The last header turns off response buffering in nginx.
    headers: { "content-type": type, "transfer-encoding": "chunked", "x-accel-buffering": "no" },
  });
}

/** Answers that it is done. */
export function done(): Response {
  return new Response(null, { status: 204 });
}

/** Describes an answer in JSON. */
export function jsonAnswer(description: string, schema: Schema): Answer {
  return { description, content: { "application/json": { schema } } };
}
