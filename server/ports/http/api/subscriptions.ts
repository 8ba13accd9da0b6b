/**
 * Operations on subscriptions.
 *
 * @module
 */

import type { Subscription, Topic, WaitOptions } from "../../../../client/mod.ts";
import { describeFilter } from "../../../../lib/text/subscriptions.ts";
import { boolean, omit } from "../common/json_schema.ts";
import { parseJsonPart } from "../common/body.ts";
import { RequestError } from "../common/problem.ts";
import * as shapes from "../common/topic_shapes.ts";
import { json, jsonBody, jsonResponseSpec, operation } from "./operation.ts";
import { integerParameter, text, type ValuesOf } from "./parameters.ts";

const tag = "Topics";

const PAGE_SIZE_DEFAULT = 100;
const PAGE_SIZE_MAX = 1_000;

const BASE64_URL = { alphabet: "base64url" } as const;

const pageQuery = {
  text: text(
    "Only subscriptions whose filter, name, or other end (target or topic) contains this, ignoring case.",
  ),
  max: integerParameter(`The page size. Default: ${PAGE_SIZE_DEFAULT}.`, {
    minimum: 1,
    maximum: PAGE_SIZE_MAX,
  }),
  cursor: text("The cursor of the previous page."),
};

const pageResponse = jsonResponseSpec(
  "A page, sorted by topic and target",
  shapes.subscriptionPage,
);

const subscriptionBody = jsonBody(omit(shapes.subscription, "topic"));

/**
 * Collects one page. The cursor encodes the page's last subscription, so concurrent changes do not
 * shift later pages.
 *
 * @param end The end of a subscription that varies in the list, and is searched.
 */
async function pageOf(
  source: Pick<Topic, "subscriptions">,
  end: "topic" | "target",
  { text = "", max = PAGE_SIZE_DEFAULT, cursor }: ValuesOf<typeof pageQuery>,
  wait: WaitOptions,
): Promise<shapes.SubscriptionPage> {
  const wanted = text.toLowerCase();
  const matches = (one: Subscription): boolean =>
    [one[end], describeFilter(one), one.name ?? ""].some((part) =>
      part.toLowerCase().includes(wanted)
    );
  // One more than a page shows whether there is a next one.
  const limit = wanted === "" ? max + 1 : PAGE_SIZE_MAX;
  const found: Subscription[] = [];
  let after = cursor === undefined ? undefined : readCursor(cursor);
  do {
    const read = await source.subscriptions({ after, limit, ...wait });
    found.push(...read.filter(matches));
    after = read[limit - 1];
  } while (after !== undefined && found.length <= max);
  if (found.length <= max) return { subscriptions: found };
  const last = new TextEncoder().encode(JSON.stringify(found[max - 1]));
  return {
    subscriptions: found.slice(0, max),
    cursor: last.toBase64({ ...BASE64_URL, omitPadding: true }),
  };
}

function readCursor(cursor: string): Subscription {
  try {
    const json = new TextDecoder().decode(Uint8Array.fromBase64(cursor, BASE64_URL));
    return shapes.subscription(parseJsonPart(json, "The cursor"), "cursor");
  } catch {
    throw new RequestError(`Invalid cursor ${cursor}: pass the cursor of the previous page`);
  }
}

export const subscriptionOperations = [
  operation({
    id: "listTopicSubscriptions",
    method: "GET",
    path: "/v1/topics/{topic}/subscriptions",
    tag,
    summary: "List the subscriptions of a topic",
    query: pageQuery,
    answers: { 200: pageResponse },
    async handle({ client, path, query, wait }) {
      return json(await pageOf(client.topic(path.topic), "target", query, wait));
    },
  }),
  operation({
    id: "listQueueSubscriptions",
    method: "GET",
    path: "/v1/queues/{queue}/subscriptions",
    tag,
    summary: "List the subscriptions whose target is a queue",
    query: pageQuery,
    answers: { 200: pageResponse },
    async handle({ client, path, query, wait }) {
      return json(await pageOf(client.queue(path.queue), "topic", query, wait));
    },
  }),
  operation({
    id: "subscribe",
    method: "POST",
    path: "/v1/topics/{topic}/subscriptions",
    tag,
    summary: "Subscribe a queue or another topic",
    description: "Idempotent. A message must pass every filter that is set.",
    json: subscriptionBody,
    answers: {
      200: jsonResponseSpec("The subscription already existed", { created: boolean }),
      201: jsonResponseSpec("The subscription was created", { created: boolean }),
    },
    async handle({ client, path, body: { target, ...filter }, wait }) {
      const created = await client.topic(path.topic).subscribe(target, { ...filter, ...wait });
      return json({ created }, created ? 201 : 200);
    },
  }),
  operation({
    id: "unsubscribe",
    method: "POST",
    path: "/v1/topics/{topic}/subscriptions:remove",
    tag,
    summary: "Remove one subscription",
    description: "Idempotent. The body must have the same fields as when it was created.",
    json: subscriptionBody,
    answers: { 200: jsonResponseSpec("Whether the subscription existed", { removed: boolean }) },
    async handle({ client, path, body: { target, ...filter }, wait }) {
      const removed = await client.topic(path.topic).unsubscribe(target, { ...filter, ...wait });
      return json({ removed });
    },
  }),
];
