/**
 * Writes `/openapi.json`: the table of operations as OpenAPI 3.1 describes it.
 *
 * @module
 */

import type { Operation } from "./operation.ts";
import type { Schema } from "./parameters.ts";
import { named, SCHEMAS } from "./schemas.ts";

const DESCRIPTION =
  "The API of a FlowMQ node: any node takes any request. A time span is written as 500ms, 10s or " +
  "1h30m in the address, and in milliseconds in JSON. In a cluster with users, a token of theirs is sent as " +
  "Authorization: Bearer.";

const problem = {
  description: "It was not done: the problem says why",
  content: { "application/problem+json": { schema: named("Problem") } },
};

/** Describes operations. */
export function describeApi(
  operations: readonly Operation[],
  version: string,
  url: string,
): Schema {
  const paths: Record<string, Record<string, Schema>> = {};
  for (const one of operations) (paths[one.path] ??= {})[one.method.toLowerCase()] = describe(one);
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
    paths,
    components: {
      schemas: SCHEMAS,
      securitySchemes: { token: { type: "http", scheme: "bearer" } },
    },
  };
}

function describe(operation: Operation): Schema {
  const { id, path, tag, summary, description, query, takes, answers } = operation;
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
    ...(takes === undefined ? {} : { requestBody: { required: !isBodyOptional, content: takes } }),
    responses: { ...answers, default: problem },
  };
}
