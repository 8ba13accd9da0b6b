/**
 * Sends requests to the node that the pages are from, with the token of whoever has logged in. The token stays in this
 * tab: it is in no cookie and in no address, and is gone when the tab is closed.
 *
 * @module
 */

import { signal } from "@preact/signals";
import type { Api } from "../../http/api/mod.ts";
import type { NamesIn } from "../../http/api/operation.ts";
import { pathPartOf } from "../../text/path_part.ts";

const KEY = "flowmq-token";

const PROXY_LOGIN = "A proxy in front of the node requires a login. Reload the page to log in";

/** What the node has answered instead of doing what it was asked. */
export class Refusal extends Error {
  override readonly name = "Refusal";

  constructor(
    message: string,
    /** 0 if the node did not answer at all. */
    readonly status: number,
    /** The name of the error in the protocol. */
    readonly code: string,
    /** The cluster may have done it all the same. */
    readonly maybeDone: boolean,
  ) {
    super(message);
  }
}

/** Why somebody has to log in, as the node says it; `undefined` while nobody has to. */
export const loginWanted = signal<string | undefined>(undefined);

/** Keeps a token for as long as the tab is there; none forgets the last one. */
export function keepToken(token: string | undefined): void {
  if (token === undefined) sessionStorage.removeItem(KEY);
  else sessionStorage.setItem(KEY, token);
}

export function hasToken(): boolean {
  return sessionStorage.getItem(KEY) !== null;
}

/** A list stands there again and again. What is empty is left out. */
export type Query = Readonly<Record<string, string | number | readonly string[] | undefined>>;

/** What a request says besides its path. */
export interface Asked {
  readonly query?: Query;
  /** Sent as JSON. */
  readonly json?: object;
  /** Sent as it is. */
  readonly body?: BodyInit;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal;
}

/** A method and a path, as in `GET /v1/queues`, whose response is a `Result`. */
export type Endpoint<Result> = string & { readonly result: Result };

/** The parameters of a path, as arguments. */
type Arguments<Template extends string> = [NamesIn<Template>] extends [never] ? []
  : [parameters: { readonly [Name in NamesIn<Template>]: string | number }];

/**
 * Fills in the path of an operation. Each parameter becomes one segment, whatever characters it has. The compiler checks
 * the template against the table of operations, and takes the type of the response from there.
 */
export function endpoint<Template extends Api["route"]>(
  template: Template,
  ...[parameters]: Arguments<Template>
): Endpoint<Extract<Api, { route: Template }>["result"]> {
  const values = parameters as Readonly<Record<string, string | number>>;
  return template.replaceAll(/\{(\w+)\}/g, (_, name) => pathPartOf(`${values[name]}`)) as Endpoint<
    never
  >;
}

/**
 * Sends a request.
 *
 * @throws {Refusal} If it was not done, or nobody knows.
 */
export async function send(what: Endpoint<unknown>, asked: Asked = {}): Promise<Response> {
  const [method, path] = what.split(" ") as [string, string];
  const { query = {}, json, body, signal } = asked;
  const given = Object.entries(query).flatMap(([name, value = []]) => {
    return [value].flat().filter((one) => one !== "").map((one) => [name, String(one)]);
  });
  const search = given.length === 0 ? "" : `?${new URLSearchParams(given)}`;
  const token = sessionStorage.getItem(KEY);
  let response: Response;
  try {
    // Relative, for proxies that have the port at another path.
    response = await fetch(`.${path}${search}`, {
      method,
      // A proxy in front of the node may require a password or a cookie. The node itself uses neither.
      credentials: "same-origin",
      cache: "no-store",
      // The API never redirects. Following a proxy to its login page would look like a success.
      redirect: "manual",
      headers: {
        ...asked.headers,
        ...(json === undefined ? {} : { "content-type": "application/json" }),
        ...(token === null ? {} : { authorization: `Bearer ${token}` }),
      },
      ...(json === undefined ? body === undefined ? {} : { body } : { body: JSON.stringify(json) }),
      ...(signal === undefined ? {} : { signal }),
    });
  } catch (error) {
    if (signal?.aborted) throw error;
    throw new Refusal("The node does not answer", 0, "connectionLost", method !== "GET");
  }
  const isPage = response.ok && response.headers.get("content-type")?.startsWith("text/html");
  if (isPage || response.type === "opaqueredirect") throw new Refusal(PROXY_LOGIN, 407, "", false);
  if (response.ok) return response;
  const problem = await response.json().catch(() => ({}));
  const { detail = `The request failed with status ${response.status}`, name = "" } = problem;
  // A proxy that has given up on the node cannot tell what became of the request.
  const { maybeApplied = name === "" && response.status >= 500 && method !== "GET" } = problem;
  if (response.status === 401) {
    // Errors of the node have a name. Callers take 401 to mean that a FlowMQ token is required.
    if (name === "") throw new Refusal(PROXY_LOGIN, 407, "", false);
    loginWanted.value = detail;
  }
  throw new Refusal(detail, response.status, name, maybeApplied);
}

/** Sends a request whose answer is JSON, or nothing. */
export async function ask<T>(what: Endpoint<T>, asked?: Asked): Promise<T> {
  const response = await send(what, asked);
  if (response.status === 204) return undefined as T;
  try {
    return await response.json();
  } catch (error) {
    if (asked?.signal?.aborted) throw error;
    throw new Refusal("The response was cut off", 0, "connectionLost", !what.startsWith("GET "));
  }
}

/** Reads an answer line by line, each as JSON, for as long as it goes on. */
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
