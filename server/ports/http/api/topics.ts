/**
 * Operations on topics. `publishing.ts` publishes to them.
 *
 * @module
 */

import { routeJson } from "../common/json_forms.ts";
import { text as string } from "../common/json_schema.ts";
import { changeTags } from "../common/shapes.ts";
import * as shapes from "../common/topic_shapes.ts";
import { listing } from "./json_list.ts";
import { json, jsonBody, jsonResponseSpec, noContent, operation } from "./operation.ts";
import { booleanParameter, headers, tags, text } from "./parameters.ts";

const tag = "Topics";

const changes = jsonBody({ ...shapes.options, "changeTags?": changeTags });

const topicResponse = jsonResponseSpec("The topic", shapes.topic);

export const topicOperations = [
  operation({
    id: "listTopics",
    method: "GET",
    path: "/v1/topics",
    tag,
    summary: "List topics with their counts",
    query: { tag: tags("Only topics with this tag, such as team=mail.") },
    answers: { 200: jsonResponseSpec("The topics, sorted by name", { topics: [shapes.topic] }) },
    handle: ({ request, client, query: { tag }, wait: { timeoutMs } }) =>
      listing(
        request,
        client,
        async () => ({ topics: await client.topics.list({ tags: tag, timeoutMs }) }),
      ),
  }),
  operation({
    id: "createTopic",
    method: "POST",
    path: "/v1/topics",
    tag,
    summary: "Create a topic",
    description: "Idempotent: succeeds if the topic already exists with the same options.",
    json: jsonBody({ name: string, ...shapes.options }),
    answers: { 201: topicResponse },
    async handle({ client, body: { name, ...options }, wait }) {
      return json(await client.topics.create(name, { ...options, ...wait }), 201);
    },
  }),
  operation({
    id: "getTopic",
    method: "GET",
    path: "/v1/topics/{topic}",
    tag,
    summary: "Get a topic's options and counts",
    answers: { 200: topicResponse },
    async handle({ client, path, wait }) {
      return json(await client.topic(path.topic).info(wait));
    },
  }),
  operation({
    id: "ensureTopic",
    method: "PUT",
    path: "/v1/topics/{topic}",
    tag,
    summary: "Create a topic, or update its options if it exists",
    description: "Omitted options are unchanged.",
    json: changes,
    isBodyOptional: true,
    answers: { 200: topicResponse },
    async handle({ client, path, body, wait }) {
      return json(await client.topics.ensure(path.topic, { ...body, ...wait }));
    },
  }),
  operation({
    id: "editTopic",
    method: "PATCH",
    path: "/v1/topics/{topic}",
    tag,
    summary: "Update the options of an existing topic",
    json: changes,
    answers: { 200: topicResponse },
    async handle({ client, path, body, wait }) {
      return json(await client.topics.edit(path.topic, { ...body, ...wait }));
    },
  }),
  operation({
    id: "deleteTopic",
    method: "DELETE",
    path: "/v1/topics/{topic}",
    tag,
    summary: "Delete a topic and its subscriptions",
    query: {
      "if-unused": booleanParameter("Fail if the topic has subscriptions. Default: false."),
      force: booleanParameter(
        "Discard copies that wait in the topic, instead of failing. Default: false.",
      ),
    },
    answers: { 204: { description: "The topic was deleted" } },
    async handle({ client, path, query: { "if-unused": ifUnused, force }, wait }) {
      await client.topics.delete(path.topic, { ifUnused, force, ...wait });
      return noContent();
    },
  }),
  operation({
    id: "routeMessage",
    method: "GET",
    path: "/v1/topics/{topic}/route",
    tag,
    summary: "List the queues that would get a message, without publishing it",
    query: {
      "routing-key": text("The message's routing key."),
      header: headers("A message header, as NAME:VALUE. Repeatable."),
    },
    answers: { 200: jsonResponseSpec("The queues", shapes.route) },
    async handle({ client, path, query: { "routing-key": routingKey, header }, wait }) {
      const { routes } = await client.topic(path.topic).route(
        [{ routingKey, headers: header }],
        wait,
      );
      return json(routeJson(routes[0]!));
    },
  }),
];
