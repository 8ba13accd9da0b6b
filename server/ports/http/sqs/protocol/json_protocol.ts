/**
 * The SQS API in JSON: `X-Amz-Target` names the action.
 *
 * @module
 */

import { isJsonObject } from "../../../../../lib/runtime/realms.ts";
import type { HttpRequest } from "../../common/host.ts";
import { badValue, SqsError } from "./errors.ts";
import { type ActionName, type Members, type Shape, shapeOf } from "./shapes.ts";
import { TextResponse } from "../../common/response.ts";

const TYPE = "application/x-amz-json-1.0";

const TARGET = "AmazonSQS.";

/** The requested action; `undefined` if the request does not use the JSON protocol. */
export function jsonActionOf({ headers }: HttpRequest): string | undefined {
  const target = headers.get("x-amz-target");
  return target?.startsWith(TARGET) ? target.slice(TARGET.length) : undefined;
}

/**
 * Parses the input of a request whose values were admitted.
 *
 * @throws {SqsError} If the input is malformed.
 */
export function readJsonInput(action: ActionName, body: string): Record<string, unknown> {
  let value: unknown = {};
  try {
    if (body.length > 0) value = JSON.parse(body);
  } catch {
    throw new SqsError("SerializationException", "The request body is not valid UTF-8 JSON.");
  }
  return readMembers(value, shapeOf(action).input, "");
}

/** Reads the known members of an object. Others are ignored, because newer SDKs may send more. */
function readMembers(value: unknown, members: Members, place: string): Record<string, unknown> {
  if (!isJsonObject(value)) throw wrongType(place, "an object");
  for (const [name, member] of Object.entries(value)) {
    if (!Object.hasOwn(members, name)) continue;
    if (member === null) delete value[name];
    else value[name] = readValue(member, members[name]!, place === "" ? name : `${place}.${name}`);
  }
  return value;
}

function readValue(value: unknown, shape: Shape, place: string): unknown {
  if (shape === "text") {
    if (typeof value === "string") return value;
    throw wrongType(place, "a string");
  }
  if (shape === "number") {
    // Some clients send numbers as strings.
    const number = typeof value === "string" && /^-?\d+$/.test(value) ? Number(value) : value;
    if (Number.isSafeInteger(number)) return number;
    throw wrongType(place, "an integer");
  }
  if (shape === "boolean") {
    if (typeof value === "boolean") return value;
    throw wrongType(place, "true or false");
  }
  if ("list" in shape) {
    if (!Array.isArray(value)) throw wrongType(place, "an array");
    return value.map((item, at) => readValue(item, shape.list, `${place}.${at + 1}`));
  }
  if ("members" in shape) return readMembers(value, shape.members, place);
  if (!isJsonObject(value)) throw wrongType(place, "a map");
  for (const [name, one] of Object.entries(value)) {
    value[name] = readValue(one, shape.map, `${place}.${name}`);
  }
  return value;
}

function wrongType(place: string, wanted: string): SqsError {
  return badValue(
    `Value for parameter ${place || "request"} is invalid. Reason: Must be ${wanted}.`,
  );
}

/** Builds a response. */
export function jsonResponse(output: object, requestId: string, status = 200): TextResponse {
  const response = new TextResponse(JSON.stringify(output), TYPE, status);
  response.headers.set("x-amzn-requestid", requestId);
  return response;
}

/** Builds an error response. */
export function jsonError(error: SqsError, requestId: string): TextResponse {
  const { code, message, status, jsonType, isSenderFault: isOfSender } = error;
  const body = { __type: `com.amazonaws.sqs#${jsonType}`, message };
  const response = jsonResponse(body, requestId, status);
  response.headers.set("x-amzn-query-error", `${code};${isOfSender ? "Sender" : "Receiver"}`);
  return response;
}
