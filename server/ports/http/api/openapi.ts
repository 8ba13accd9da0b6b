/**
 * Generates `/openapi.json` (OpenAPI 3.1) from the table of operations.
 *
 * @module
 */

import { type JsonSchema, jsonSchemaOf } from "../common/json_schema.ts";
import {
  type Content,
  type Operation,
  problemResponseSpec,
  type ResponseSpec,
} from "./operation.ts";

const DESCRIPTION =
  "The HTTP API of FlowMQ. Any node accepts any request. Durations are written as 500ms, 10s or " +
  "1h30m in query parameters, and as milliseconds in JSON. If the cluster has users, send a " +
  "token in the header Authorization: Bearer TOKEN.";

type Components = Record<string, JsonSchema>;

export function describeApi(
  operations: readonly Operation[],
  version: string,
  url: string,
): JsonSchema {
  const paths: Record<string, Record<string, JsonSchema>> = {};
  const schemas: Components = {};
  for (const one of operations) {
    (paths[one.path] ??= {})[one.method.toLowerCase()] = describe(one, schemas);
  }
  return {
    openapi: "3.1.0",
    info: {
      title: "FlowMQ",
      version,
      description: DESCRIPTION,
      license: { name: "MIT", identifier: "MIT" },
    },
    servers: [{ url }],
    security: [{}, { token: [] }],
    paths: withNumberFormats(paths),
    components: {
      schemas: withNumberFormats(schemas),
      securitySchemes: { token: { type: "http", scheme: "bearer" } },
    },
  };
}

/** Code generators map a number without a format to 32 bits, which offsets and sizes exceed. */
function withNumberFormats(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withNumberFormats);
  if (typeof value !== "object" || value === null) return value;
  const schema = mapValues(value as JsonSchema, withNumberFormats);
  const types = [schema["type"]].flat();
  if (types.includes("number")) return { ...schema, format: "double" };
  const isWide = types.includes("integer") &&
    Number(schema["maximum"] ?? Infinity) >= 2 ** 31;
  return isWide ? { ...schema, format: "int64" } : schema;
}

function describe(operation: Operation, components: Components): JsonSchema {
  const { id, path, tag, summary, description, query, requestBody: takes, answers } = operation;
  const { required = [], headers = {}, isBodyOptional = false } = operation;
  const inPath = [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => ({
    name,
    in: "path",
    required: true,
    schema: { type: "string" },
  }));
  const inQuery = Object.entries(query).map(([name, { description, schema }]) => ({
    name,
    in: "query",
    required: required.includes(name),
    description,
    schema,
  }));
  const inHeaders = Object.entries(headers).map(([name, description]) => ({
    name,
    in: "header",
    description,
    schema: { type: "string" },
  }));
  return {
    operationId: id,
    tags: [tag],
    summary,
    ...(description === undefined ? {} : { description }),
    parameters: [...inPath, ...inQuery, ...inHeaders],
    ...(takes === undefined ? {} : {
      requestBody: { required: !isBodyOptional, content: describeContent(takes, components) },
    }),
    responses: mapValues(
      { ...answers, default: problemResponseSpec("The request failed") },
      (response: ResponseSpec) => describeResponse(response, components),
    ),
  };
}

function describeResponse(
  { description, headers, content }: ResponseSpec,
  components: Components,
): JsonSchema {
  return {
    description,
    headers: headers &&
      mapValues(headers, (description) => ({ description, schema: { type: "string" } })),
    content: content && describeContent(content, components),
  };
}

function describeContent(content: Content, components: Components): JsonSchema {
  return mapValues(content, (shape) => ({ schema: jsonSchemaOf(shape, components) }));
}

function mapValues<T>(values: Readonly<Record<string, T>>, map: (value: T) => unknown): JsonSchema {
  return Object.fromEntries(Object.entries(values).map(([name, value]) => [name, map(value)]));
}
