/**
 * Operations on users and their tokens.
 *
 * @module
 */

import type { UserWithToken } from "../../../../client/mod.ts";
import { hasLimits, limitsOf } from "../../../../format/users.ts";
import { userLimits } from "../../../../lib/wire/messages/access_messages.ts";
import { RequestError } from "../common/problem.ts";
import { userJson } from "../common/json_forms.ts";
import {
  json,
  jsonBody,
  type JsonResponse,
  jsonResponseSpec,
  noContent,
  operation,
} from "./operation.ts";
import { annotate, boolean, extend, text, timestamp, type TypeOf } from "../common/json_schema.ts";
import * as shapes from "../common/shapes.ts";

const tag = "Users";

const allow = annotate([text], { examples: [["publish=orders.*", "monitor"]] });

const tokenFields = {
  "label?": annotate(text, "A note on where the token is used."),
  "endsAt?": annotate(timestamp, "When the token expires."),
  "sqs?": annotate(
    boolean,
    "Also creates a key for the SQS API, whose secret access key is the token.",
  ),
};

const withToken = extend(shapes.user, {
  token: annotate(text, "The token. It cannot be retrieved again."),
  "accessKeyId?": shapes.accessKeyId,
});

function tokenOptions({ label, endsAt, sqs }: TypeOf<typeof tokenFields>) {
  if (endsAt === undefined) return { label, sqs };
  const ends = new Date(endsAt);
  if (!Number.isNaN(ends.getTime())) return { label, sqs, endsAt: ends };
  throw new RequestError(
    `Invalid endsAt "${endsAt}": expected a time such as 2027-01-31T18:00:00Z`,
  );
}

function tokenResponse(
  { user, ...created }: UserWithToken,
): JsonResponse<TypeOf<typeof withToken>> {
  return json({ ...userJson(user), ...created }, 201);
}

export const userOperations = [
  operation({
    id: "whoAmI",
    method: "GET",
    path: "/v1/whoami",
    tag,
    summary: "Get the current user and its permissions",
    answers: { 200: jsonResponseSpec("The user, or null without authentication", shapes.identity) },
    async handle({ client, wait }) {
      const { user = null, ...rest } = await client.whoAmI(wait);
      return json({ user, ...rest });
    },
  }),
  operation({
    id: "listUsers",
    method: "GET",
    path: "/v1/users",
    tag,
    summary: "List users and their permissions",
    answers: {
      200: jsonResponseSpec("The users, sorted by name; empty if authentication is disabled", {
        users: [shapes.user],
      }),
    },
    async handle({ client, wait }) {
      return json({ users: (await client.users.list(wait)).map(userJson) });
    },
  }),
  operation({
    id: "addUser",
    method: "POST",
    path: "/v1/users",
    tag,
    summary: "Create a user with a token",
    description: "Creating the first user enables authentication for all clients.",
    json: jsonBody({ name: text, allow, ...userLimits, ...tokenFields }),
    answers: { 201: jsonResponseSpec("The user, and the token", withToken) },
    async handle({ client, body: { name, allow, ...token }, wait }) {
      // A client that adds the first user also logs in as that user. This affects no other request,
      // because the client is private to this one.
      return tokenResponse(
        await client.users.add(name, allow, {
          ...tokenOptions(token),
          ...limitsOf(token),
          ...wait,
        }),
      );
    },
  }),
  operation({
    id: "editUser",
    method: "PATCH",
    path: "/v1/users/{user}",
    tag,
    summary: "Update the permissions or limits of a user",
    description: "Absent fields stay unchanged. A limit of 0 removes that limit.",
    json: jsonBody({ "allow?": allow, ...userLimits }),
    answers: { 200: jsonResponseSpec("The user", shapes.user) },
    async handle({ client, path, body: { allow, ...limits }, wait }) {
      let user = hasLimits(limits) &&
        await client.users.setLimits(path.user, limitsOf(limits, true), wait);
      if (allow !== undefined) user = await client.users.edit(path.user, allow, wait);
      if (user) return json(userJson(user));
      throw new RequestError('Missing field "allow": pass the permissions, or a limit');
    },
  }),
  operation({
    id: "removeUser",
    method: "DELETE",
    path: "/v1/users/{user}",
    tag,
    summary: "Remove a user and its tokens",
    answers: { 204: { description: "The user was removed" } },
    async handle({ client, path, wait }) {
      await client.users.remove(path.user, wait);
      return noContent();
    },
  }),
  operation({
    id: "addToken",
    method: "POST",
    path: "/v1/users/{user}/tokens",
    tag,
    summary: "Create another token for a user",
    json: jsonBody(tokenFields),
    isBodyOptional: true,
    answers: { 201: jsonResponseSpec("The user, and the token", withToken) },
    async handle({ client, path, body, wait }) {
      const options = { ...tokenOptions(body), ...wait };
      return tokenResponse(await client.users.addToken(path.user, options));
    },
  }),
  operation({
    id: "removeToken",
    method: "DELETE",
    path: "/v1/users/{user}/tokens/{token}",
    tag,
    summary: "Revoke a token by id",
    answers: { 204: { description: "The token was revoked" } },
    async handle({ client, path, wait }) {
      await client.users.removeToken(path.user, path.token, wait);
      return noContent();
    },
  }),
];
