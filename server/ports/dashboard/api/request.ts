/**
 * Sends API requests to the node that served the dashboard, with the user's token. The token stays
 * in this tab: it is never put in a cookie or URL, and is discarded when the tab closes.
 *
 * @module
 */

import { signal } from "@preact/signals";
import type { Api } from "../../http/api/mod.ts";
import type { NamesIn } from "../../http/api/operation.ts";
import { encodePathSegment } from "../../../../lib/text/path_segment.ts";

const TOKEN_STORAGE_KEY = "flowmq-token";

const PROXY_LOGIN = "A proxy in front of the node requires a login. Reload the page to log in";

/** A failed API request. */
export class ApiError extends Error {
  override readonly name = "ApiError";

  constructor(
    message: string,
    /** 0 if the node did not respond. */
    readonly status: number,
    /** The name of the error in the protocol. */
    readonly code: string,
    /** Whether the request may have been applied despite the error. */
    readonly maybeApplied: boolean,
    /** The body of the response, which for some operations tells what was done. */
    readonly problem: object = {},
  ) {
    super(message);
  }
}

/** The node's reason for requiring a login; `undefined` while none is required. */
export const loginReason = signal<string | undefined>(undefined);

/** Stores a token for the lifetime of the tab. `undefined` clears it. */
export function storeToken(token: string | undefined): void {
  if (token === undefined) sessionStorage.removeItem(TOKEN_STORAGE_KEY);
  else sessionStorage.setItem(TOKEN_STORAGE_KEY, token);
}

export function storedToken(): string | null {
  return sessionStorage.getItem(TOKEN_STORAGE_KEY);
}

export function hasToken(): boolean {
  return storedToken() !== null;
}

/** Shows the login form, unless the user has logged in since `rejectedToken` was sent. */
export function requireLogin(reason: string, rejectedToken: string | null): void {
  if (rejectedToken === storedToken()) loginReason.value = reason;
}

/** A list becomes a repeated parameter. Empty values are omitted. */
export type Query = Readonly<Record<string, string | number | readonly string[] | undefined>>;

/** The options of a request. */
export interface RequestOptions {
  readonly query?: Query;
  /** Sent as JSON. */
  readonly json?: object;
  /** Sent unchanged. */
  readonly body?: BodyInit;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal;
  /** Parses the response in place of `JSON.parse()`. */
  readonly parse?: ((json: string) => unknown) | undefined;
}

/** A method and a path, as in `GET /v1/queues`, whose response is a `Result`. */
export type Endpoint<Result> = string & { readonly result: Result };

/** The parameters of a path, as arguments. */
type Arguments<Template extends string> = [NamesIn<Template>] extends [never] ? []
  : [parameters: { readonly [Name in NamesIn<Template>]: string | number }];

/**
 * Fills in the path of an operation. Each parameter becomes one segment, whatever characters it
 * has. The compiler checks the template against the table of operations, and takes the type of the
 * response from there.
 */
export function endpoint<Template extends Api["route"]>(
  template: Template,
  ...[parameters]: Arguments<Template>
): Endpoint<Extract<Api, { route: Template }>["result"]> {
  const values = parameters as Readonly<Record<string, string | number>>;
  return template.replaceAll(
    /\{(\w+)\}/g,
    (_, name) => encodePathSegment(`${values[name]}`),
  ) as Endpoint<
    never
  >;
}

/**
 * Sends a request.
 *
 * @throws {ApiError} If the request failed or its outcome is unknown.
 */
export async function send(
  target: Endpoint<unknown>,
  options: RequestOptions = {},
): Promise<Response> {
  const [method, path] = target.split(" ") as [string, string];
  const { query = {}, json, body, signal } = options;
  const pairs = Object.entries(query).flatMap(([name, value = []]) => {
    return [value].flat().filter((one) => one !== "").map((one) => [name, String(one)]);
  });
  const search = pairs.length === 0 ? "" : `?${new URLSearchParams(pairs)}`;
  const token = storedToken();
  let response: Response;
  try {
    // Relative, because a proxy may mount the port under another path.
    response = await fetch(`.${path}${search}`, {
      method,
      // Send credentials, because a proxy in front of the node may require a password or a cookie.
      // The node itself uses neither.
      credentials: "same-origin",
      cache: "no-store",
      // The API never redirects. Following a proxy to its login page would look like a success.
      redirect: "manual",
      headers: {
        ...options.headers,
        ...(json === undefined ? {} : { "content-type": "application/json" }),
        ...(token === null ? {} : { authorization: `Bearer ${token}` }),
      },
      ...(json === undefined ? body === undefined ? {} : { body } : { body: JSON.stringify(json) }),
      ...(signal === undefined ? {} : { signal }),
    });
  } catch (error) {
    if (signal?.aborted) throw error;
    throw new ApiError("The node is unreachable", 0, "connectionLost", method !== "GET");
  }
  const isPage = response.ok && response.headers.get("content-type")?.startsWith("text/html");
  if (isPage || response.type === "opaqueredirect") throw new ApiError(PROXY_LOGIN, 407, "", false);
  if (response.ok) return response;
  const problem = await response.json().catch(() => ({}));
  const { detail = `The request failed with status ${response.status}`, name = "" } = problem;
  // An error without a name comes from a proxy. After its 5xx, a write may or may not have been
  // applied.
  const { maybeApplied = name === "" && response.status >= 500 && method !== "GET" } = problem;
  if (response.status === 401) {
    // A 401 without an error name comes from a proxy. Report it as 407, because callers take 401 to
    // mean that a FlowMQ token is required.
    if (name === "") throw new ApiError(PROXY_LOGIN, 407, "", false);
    requireLogin(detail, token);
  }
  throw new ApiError(detail, response.status, name, maybeApplied, problem);
}

/** Sends a request whose response is JSON or empty. */
export async function fetchJson<T>(target: Endpoint<T>, options?: RequestOptions): Promise<T> {
  const response = await send(target, options);
  if (response.status === 204) return undefined as T;
  try {
    return (options?.parse ?? JSON.parse)(await response.text());
  } catch (error) {
    if (options?.signal?.aborted) throw error;
    throw new ApiError("The response was cut off", 0, "connectionLost", !target.startsWith("GET "));
  }
}

/** Parses a streamed response as one JSON value per line. */
export async function* readLines<T>(response: Response): AsyncGenerator<T, void> {
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let rest: string[] = [];
  for (;;) {
    const { value, done } = await reader.read();
    if (done) return;
    const lines = value.split("\n");
    if (lines.length > 1) {
      yield JSON.parse(rest.join("") + lines[0]);
      for (const line of lines.slice(1, -1)) yield JSON.parse(line);
      rest = [];
    }
    rest.push(lines.at(-1)!);
  }
}
