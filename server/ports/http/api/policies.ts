/**
 * Operations on policies.
 *
 * @module
 */

import * as shapes from "../common/policy_shapes.ts";
import { json, jsonBody, jsonResponseSpec, noContent, operation } from "./operation.ts";
import { text } from "./parameters.ts";

const tag = "Policies";

const policyResponse = jsonResponseSpec("The policy", shapes.policy);

export const policyOperations = [
  operation({
    id: "listPolicies",
    method: "GET",
    path: "/v1/policies",
    tag,
    summary: "List policies with their queue counts",
    query: { queue: text("Only the policies that cover this queue, the most specific first.") },
    answers: {
      200: jsonResponseSpec("The policies, sorted by name", { policies: [shapes.policy] }),
    },
    async handle({ client, query: { queue }, wait }) {
      return json({ policies: await client.policies.list({ queue, ...wait }) });
    },
  }),
  operation({
    id: "getPolicy",
    method: "GET",
    path: "/v1/policies/{policy}",
    tag,
    summary: "Get a policy and the queues that exceed it",
    answers: { 200: policyResponse },
    async handle({ client, path, wait }) {
      return json(await client.policies.info(path.policy, wait));
    },
  }),
  operation({
    id: "setPolicy",
    method: "PUT",
    path: "/v1/policies/{policy}",
    tag,
    summary: "Create or replace a policy",
    description: "Idempotent. Omitted fields are removed. Existing queues keep their settings.",
    json: jsonBody(shapes.definition),
    answers: { 200: jsonResponseSpec("The policy, and whether it changed", shapes.setResult) },
    async handle({ client, path, body, wait }) {
      return json(await client.policies.set(path.policy, body, wait));
    },
  }),
  operation({
    id: "deletePolicy",
    method: "DELETE",
    path: "/v1/policies/{policy}",
    tag,
    summary: "Delete a policy",
    description: "Idempotent. Queues keep the settings that it gave them.",
    answers: { 204: { description: "The policy no longer exists" } },
    async handle({ client, path, wait }) {
      await client.policies.delete(path.policy, wait);
      return noContent();
    },
  }),
];
