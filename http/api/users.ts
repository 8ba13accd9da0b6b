/**
 * Operations on users and their tokens.
 *
 * @module
 */

import type { UserWithToken } from "../../client/mod.ts";
import { RequestError } from "../common/problem.ts";
import { userJson } from "../common/json_forms.ts";
import { done, json, jsonAnswer, type JsonOf, operation } from "./operation.ts";
import { listOf, moment, named, object, orNull, text, yes } from "./schemas.ts";

const tag = "Users";

const allow = { type: "array", items: text, examples: [["publish=orders.*", "monitor"]] };
const tokenFields = {
  label: { ...text, description: "For people: where the token is used." },
  endsAt: { ...moment, description: "The token is refused from then on." },
  sqs: {
    ...yes,
    description: "Whether it is a key for the SQS API, too: the token is its secret access key.",
  },
};

interface TokenWanted {
  readonly label?: string;
  readonly endsAt?: string;
  readonly sqs?: boolean;
}

const withToken = {
  allOf: [
    named("User"),
    object({
      token: { ...text, description: "Keep it: nobody can show it again." },
      "accessKeyId?": { ...text, description: "Of a key for the SQS API." },
    }),
  ],
};

function tokenOptions({ label, endsAt, sqs }: TokenWanted) {
  if (endsAt === undefined) return { label, sqs };
  const ends = new Date(endsAt);
  if (!Number.isNaN(ends.getTime())) return { label, sqs, endsAt: ends };
  throw new RequestError(`Cannot read endsAt: ${endsAt} is no time such as 2027-01-31T18:00:00Z`);
}

function answerWithToken({ user, ...made }: UserWithToken): Response {
  return json({ ...userJson(user), ...made }, 201);
}

export const userOperations = [
  operation({
    id: "whoAmI",
    method: "GET",
    path: "/v1/whoami",
    tag,
    summary: "Who sends this request, and what they may do",
    answers: {
      200: jsonAnswer(
        "The user; null where nobody has logged in",
        object({
          user: orNull(text),
          allow: listOf(text),
          isOpen: { ...yes, description: "Everybody can do everything without a login." },
        }),
      ),
    },
    async answer({ client, wait }) {
      const { user = null, ...rest } = await client.whoAmI(wait);
      return json({ user, ...rest });
    },
  }),
  operation({
    id: "listUsers",
    method: "GET",
    path: "/v1/users",
    tag,
    summary: "All users, and what they may do",
    answers: {
      200: jsonAnswer(
        "Sorted by name; none if nobody needs a login",
        object({
          users: listOf(named("User")),
        }),
      ),
    },
    async answer({ client, wait }) {
      return json({ users: (await client.users.list(wait)).map(userJson) });
    },
  }),
  operation({
    id: "addUser",
    method: "POST",
    path: "/v1/users",
    tag,
    summary: "Make a user with a token",
    description: "From the first user on, everybody has to log in.",
    json: {
      schema: {
        type: "object",
        properties: { name: text, allow, ...tokenFields },
        required: ["name", "allow"],
        additionalProperties: false,
      },
    } as JsonOf<TokenWanted & { name: string; allow: string[] }>,
    answers: { 201: jsonAnswer("The user, and the token", withToken) },
    async answer({ client, body: { name, allow, ...token }, wait }) {
      // The client logs in as the first user that it adds, which is safe because it is private.
      return answerWithToken(
        await client.users.add(name, allow, { ...tokenOptions(token), ...wait }),
      );
    },
  }),
  operation({
    id: "editUser",
    method: "PATCH",
    path: "/v1/users/{user}",
    tag,
    summary: "Change what a user may do",
    json: {
      schema: {
        type: "object",
        properties: { allow },
        required: ["allow"],
        additionalProperties: false,
      },
    } as JsonOf<{ allow: string[] }>,
    answers: { 200: jsonAnswer("The user", named("User")) },
    async answer({ client, path, body: { allow }, wait }) {
      return json(userJson(await client.users.edit(path.user, allow, wait)));
    },
  }),
  operation({
    id: "removeUser",
    method: "DELETE",
    path: "/v1/users/{user}",
    tag,
    summary: "Remove a user and the tokens",
    answers: { 204: { description: "The user is gone" } },
    async answer({ client, path, wait }) {
      await client.users.remove(path.user, wait);
      return done();
    },
  }),
  operation({
    id: "addToken",
    method: "POST",
    path: "/v1/users/{user}/tokens",
    tag,
    summary: "Give a user one more token",
    json: {
      schema: { type: "object", properties: tokenFields, additionalProperties: false },
    } as JsonOf<TokenWanted>,
    isBodyOptional: true,
    answers: { 201: jsonAnswer("The user, and the token", withToken) },
    async answer({ client, path, body, wait }) {
      const options = { ...tokenOptions(body), ...wait };
      return answerWithToken(await client.users.addToken(path.user, options));
    },
  }),
  operation({
    id: "removeToken",
    method: "DELETE",
    path: "/v1/users/{user}/tokens/{token}",
    tag,
    summary: "Take a token away, by its id",
    answers: { 204: { description: "It is refused from now on" } },
    async answer({ client, path, wait }) {
      await client.users.removeToken(path.user, path.token, wait);
      return done();
    },
  }),
];
