/**
 * The subscriptions of a topic or a queue, with search and paging, and the forms that change them.
 *
 * @module
 */

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Subscription, SubscriptionPage, Topic } from "../../http/common/topic_shapes.ts";
import { topicNameOf } from "../../../../format/topic.ts";
import {
  describeFilter,
  looksLikePattern,
  parseHeaderFilter,
} from "../../../../lib/text/subscriptions.ts";
import { ApiError, type Endpoint, endpoint, fetchJson } from "../api/request.ts";
import { ConfirmButton, FormButton } from "../components/buttons.tsx";
import { actionsHeading, Card, ErrorMessage, ListTable } from "../components/common.tsx";
import { Field } from "../components/inputs.tsx";
import { count, pluralize } from "../format/numbers.ts";
import { live } from "../state/live.ts";
import { useResource } from "../state/resource.ts";
import { queueLink, topicLink } from "../state/route.ts";
import { hasPermission, hasTopicPermission } from "../state/session.ts";
import { headerLines } from "./publish.tsx";

const PAGE_SIZE = 50;

/** A link to a queue, or to a topic for `topic:NAME`. A plain queue can have such a name too. */
export function TargetLink({ target }: { target: string }) {
  const topic = live.value?.queues.has(target) ? undefined : topicNameOf(target);
  return <a href={topic === undefined ? queueLink(target) : topicLink(topic)}>{target}</a>;
}

export function TopicSubscriptions(
  { topic, onChanged }: { topic: Topic; onChanged: () => Promise<void> },
) {
  const { name, subscriptions } = topic;
  const maySubscribe = hasTopicPermission("consume", name) &&
    (hasPermission("publish") || hasPermission("manage"));
  const list = useSubscriptions(
    endpoint("GET /v1/topics/{topic}/subscriptions", { topic: name }),
    subscriptions,
  );
  const reload = async () => void await Promise.all([list.reload(), onChanged()]);
  return (
    <Card title="Subscriptions" side={maySubscribe && <Subscribe topic={name} onAdded={reload} />}>
      <SubscriptionTable
        list={{ ...list, reload }}
        title="Target"
        cell={({ target }) => <TargetLink target={target} />}
      />
    </Card>
  );
}

/** Renders nothing for a queue without subscriptions. */
export function QueueSubscriptions({ queue }: { queue: string }) {
  const list = useSubscriptions(endpoint("GET /v1/queues/{queue}/subscriptions", { queue }));
  const isShown = list.search !== "" || list.cursors.length > 0 ||
    (list.value?.subscriptions.length ?? 0) > 0;
  const { value: incoming } = useResource(
    isShown ? endpoint("GET /v1/queues/{queue}/incoming", { queue }) : undefined,
    {},
    { everyMs: 10_000 },
  );
  if (!isShown) return null;
  return (
    <Card title="Subscriptions">
      {incoming?.obstacle !== undefined && (
        <p class="error-text">
          {pluralize(incoming.count, "message")} in transit, blocked: {incoming.obstacle}
        </p>
      )}
      <SubscriptionTable
        list={list}
        title="Topic"
        cell={({ topic }) => <a href={topicLink(topic)}>{topic}</a>}
      />
    </Card>
  );
}

type SubscriptionList = ReturnType<typeof useSubscriptions>;

function useSubscriptions(source: Endpoint<SubscriptionPage>, stamp?: unknown) {
  // `cursors` leads from the first page to the current one.
  const [view, setView] = useState({ search: "", cursors: [] as readonly string[] });
  const query = { text: view.search, cursor: view.cursors.at(-1), max: PAGE_SIZE };
  const resource = useResource(source, query, {
    stamp,
    everyMs: 30_000,
  });
  // Keep the previous page while the next one loads, so that the search box and the focus stay.
  const [last] = useState<{ value?: SubscriptionPage }>({});
  if (resource.value !== undefined) last.value = resource.value;
  return { ...resource, ...last, ...view, setView, next: resource.value?.cursor };
}

interface TableProps {
  readonly list: SubscriptionList;
  /** The first column. */
  readonly title: string;
  readonly cell: (subscription: Subscription) => ComponentChildren;
}

function SubscriptionTable({ list, title, cell }: TableProps) {
  const { value, error, reload, search, cursors, next, setView } = list;
  const { subscriptions = [] } = value ?? {};
  return (
    <>
      <div class="tools">
        <input
          type="search"
          placeholder="Search subscriptions"
          aria-label="Search subscriptions"
          onChange={(event) => setView({ search: event.currentTarget.value.trim(), cursors: [] })}
        />
        {(value?.cursor !== undefined || cursors.length > 0) && (
          <>
            <button
              type="button"
              disabled={cursors.length === 0}
              onClick={() => setView({ search, cursors: cursors.slice(0, -1) })}
            >
              Previous
            </button>
            <button
              type="button"
              disabled={next === undefined}
              onClick={() => setView({ search, cursors: [...cursors, next!] })}
            >
              Next
            </button>
            <small>Page {count(cursors.length + 1)}</small>
          </>
        )}
      </div>
      <ErrorMessage error={error} />
      {value !== undefined && subscriptions.length === 0 && (
        <p class="nothing">{search === "" ? "No subscriptions." : "No matching subscriptions."}</p>
      )}
      {subscriptions.length > 0 && (
        <ListTable
          label="List of subscriptions"
          columns={[title, "Filter", { title: "Name", class: "wide" }, actionsHeading()]}
        >
          {subscriptions.map((one) => (
            <tr key={JSON.stringify(one)}>
              <th scope="row">{cell(one)}</th>
              <td>{describeFilter(one)}</td>
              <td class="wide">{one.name || "–"}</td>
              <td class="choices">
                {mayChange(one) && <Unsubscribe subscription={one} onRemoved={reload} />}
              </td>
            </tr>
          ))}
        </ListTable>
      )}
    </>
  );
}

function mayChange({ topic, target }: Subscription): boolean {
  return hasTopicPermission("consume", topic) &&
    (hasPermission("publish", target) || hasPermission("manage", target));
}

function Unsubscribe(
  { subscription, onRemoved }: { subscription: Subscription; onRemoved: () => Promise<void> },
) {
  const { topic, ...json } = subscription;
  return (
    <ConfirmButton
      kind="small"
      question={`Unsubscribe ${json.target} from ${topic}?`}
      consequences={
        <p>
          The subscription to {describeFilter(json)}{" "}
          is removed. Messages that were already routed are kept.
        </p>
      }
      confirmLabel="Remove subscription"
      run={async () => {
        await fetchJson(endpoint("POST /v1/topics/{topic}/subscriptions:remove", { topic }), {
          json,
        });
        await onRemoved();
        return `Unsubscribed ${json.target} from ${topic}`;
      }}
    >
      Unsubscribe
    </ConfirmButton>
  );
}

function Subscribe({ topic, onAdded }: { topic: string; onAdded: () => Promise<void> }) {
  const subscribe = async (field: (name: string) => string) => {
    const target = field("target").trim();
    const filled = ["routingKey", "pattern", "name"].map((name) => [name, field(name).trim()])
      .filter(([, value]) => value !== "");
    await fetchJson(endpoint("POST /v1/topics/{topic}/subscriptions", { topic }), {
      json: { target, ...Object.fromEntries(filled), ...headerFilter(field) },
    });
    await onAdded();
    const hint = looksLikePattern(field("routingKey").trim())
      ? ". An exact routing key matches * and # literally: for wildcards, use a pattern"
      : "";
    return `Subscribed ${target} to ${topic}${hint}`;
  };
  return (
    <FormButton label="New subscription" submitLabel="Subscribe" run={subscribe}>
      <Field label="Target" name="target" required>
        An existing queue, or topic:NAME. Without a filter, it gets all messages.
      </Field>
      <div class="fields">
        <Field label="Exact routing key" name="routingKey">Such as order.paid</Field>
        <Field label="Or a pattern" name="pattern">* matches one word, and # zero or more</Field>
        <Field label="Headers" name="headers" rows={2} isFull>
          NAME: VALUE, or NAME for any value, one per line
        </Field>
        <label>
          Match
          <select name="match">
            <option value="all">All headers</option>
            <option value="any">Any header</option>
          </select>
        </label>
        <Field label="Name" name="name">Optional. Distinguishes equal filters.</Field>
      </div>
    </FormButton>
  );
}

function headerFilter(field: (name: string) => string): object {
  try {
    const headers = headerLines(field("headers")).map(parseHeaderFilter);
    if (headers.length === 0) return {};
    return { headers: Object.fromEntries(headers), match: field("match") };
  } catch (error) {
    throw new ApiError(`Invalid header: ${(error as Error).message}`, 400, "", false);
  }
}
