/**
 * The Amazon SQS API. SQS clients use FlowMQ by changing their endpoint.
 *
 * One port serves both the JSON and the query protocol. `protocol/shapes.ts` declares the input and
 * output of each action, and `OPERATIONS` implements it.
 *
 * @module
 */

import type { Handler, HttpHost, HttpRequest, Sender } from "../common/host.ts";
import { RETRY_AFTER_S } from "../common/problem.ts";
import { pathOf } from "../common/host.ts";
import { admitValues, readBytes } from "../common/body.ts";
import { httpLimits } from "../common/limits.ts";
import { callerOf, signerOf } from "./protocol/caller.ts";
import { Call, type Operations } from "./protocol/call.ts";
import { missing, SqsError, sqsErrorOf } from "./protocol/errors.ts";
import { jsonActionOf, jsonError, jsonResponse, readJsonInput } from "./protocol/json_protocol.ts";
import {
  countFields,
  readForm,
  readQueryInput,
  xmlError,
  xmlResponse,
} from "./protocol/query_protocol.ts";
import { type ActionName, ACTIONS, shapeOf } from "./protocol/shapes.ts";
import type { TextResponse } from "../common/response.ts";
import { messageActions } from "./messages/mod.ts";
import { moveTaskActions } from "./move_tasks.ts";
import { ACCOUNT } from "./protocol/queue_url.ts";
import { queueActions } from "./queues/mod.ts";

/** Escaping can expand a character sixfold in JSON and ninefold in a form. */
const ESCAPED_MAX = 9;

const decoder = new TextDecoder("utf-8", { fatal: true });

/** Creates the request handler. */
export function sqsHandler(host: HttpHost): Handler<TextResponse> {
  return (request, from) => handleRequest(request, host, from);
}

async function handleRequest(
  request: HttpRequest,
  host: HttpHost,
  from: Sender,
): Promise<TextResponse> {
  request.protocol = "sqs";
  const errorResponse = request.errorResponse = (error: unknown): TextResponse =>
    sqsErrorResponse(sqsErrorOf(error, request, host.log), request);
  try {
    const jsonAction = jsonActionOf(request);
    const isJson = jsonAction !== undefined;
    const signer = await signerOf(request, host, from);
    // With no signature to verify, authenticate before reading the body, so that the upload counts
    // against its own user's share of memory.
    if (signer.key === undefined) await host.clientFor(request);
    else request.claimUser?.(signer.key.user);
    const body = await readBytes(request, host.messageBytesMax * ESCAPED_MAX);
    const text = decodeBody(body, isJson);
    const query = isJson ? "" : new URL(request.url).search.slice(1);
    const { sqsValuesMax } = httpLimits;
    if (isJson) await admitValues(text, request, host, sqsValuesMax);
    else await admitValues(`${text}&${query}`, request, host, sqsValuesMax, countFields);
    const form = isJson ? undefined : readForm(query, text);
    const action = knownAction(jsonAction ?? form!.get("Action"), signer.signature?.service);
    const caller = await callerOf(signer, action, request, body, host, from);
    const input = isJson ? readJsonInput(action, text) : readQueryInput(action, form!);
    checkRequiredParameters(action, input, pathOf(request));
    await using own = isAdministrative(action)
      ? await host.ownClientFor(request, caller.token)
      : undefined;
    const call = new Call(host, request, caller, input, isJson, own);
    const run = OPERATIONS[action] as (call: Call) => Promise<object | void>;
    const output = await run(call) ?? {};
    const requestId = crypto.randomUUID();
    return isJson ? jsonResponse(output, requestId) : xmlResponse(action, output, requestId);
  } catch (error) {
    return errorResponse(error);
  }
}

function decodeBody(body: Uint8Array, isJson: boolean): string {
  try {
    return decoder.decode(body);
  } catch {
    const code = isJson ? "SerializationException" : "MalformedQueryString";
    throw new SqsError(code, "The request body is not valid UTF-8.");
  }
}

function sqsErrorResponse(error: SqsError, request: HttpRequest): TextResponse {
  const write = jsonActionOf(request) === undefined ? xmlError : jsonError;
  const response = write(error, crypto.randomUUID());
  if (error.status === 503) response.headers.set("retry-after", `${RETRY_AFTER_S}`);
  return response;
}

function knownAction(name: string | null, service: string = "sqs"): ActionName {
  if (name !== null && Object.hasOwn(ACTIONS, name)) return name as ActionName;
  if (service !== "sqs") {
    throw new SqsError(
      "InvalidAction",
      `This request is for the AWS service "${service}". FlowMQ supports only SQS, and GetCallerIdentity of STS.`,
    );
  }
  if (name === null) {
    throw new SqsError("MissingAction", "The request must contain the parameter Action.");
  }
  throw new SqsError("InvalidAction", `The action ${name} is not valid for this endpoint.`);
}

/** Checks the required parameters. The request path can supply the queue URL. */
function checkRequiredParameters(
  action: ActionName,
  input: Record<string, unknown>,
  path: string,
): void {
  const { needs = [] } = shapeOf(action);
  for (const name of needs) {
    if (name === "QueueUrl" && path !== "/") input[name] ??= path;
    if (input[name] !== undefined) continue;
    throw missing(name);
  }
}

/** The implementations of the SQS actions. */
const OPERATIONS: Operations = {
  ...queueActions,
  ...messageActions,
  ...moveTaskActions,

  // Terraform and other tools call this action of STS to validate their credentials.
  async GetCallerIdentity(call) {
    const { user } = await call.client.whoAmI(call.wait);
    const resource = user === undefined ? "root" : `user/${user}`;
    return {
      Arn: `arn:aws:iam::${ACCOUNT}:${resource}`,
      UserId: user ?? ACCOUNT,
      Account: ACCOUNT,
    };
  },
};

/**
 * Whether an action can change the cluster in ways that are audited, and so needs a private client.
 */
function isAdministrative(action: string): boolean {
  return !Object.hasOwn(messageActions, action) && !/^(Get|List)/.test(action);
}
