/**
 * The topic page: counts, rates, subscriptions, a routing test and schedules.
 *
 * @module
 */

import { formatBytes } from "../../../../lib/text/sizes.ts";
import { useRef, useState } from "preact/hooks";
import type { Route, Topic } from "../../http/common/topic_shapes.ts";
import { topicTarget } from "../../../../format/topic.ts";
import { endpoint, fetchJson } from "../api/request.ts";
import { ConfirmButton } from "../components/buttons.tsx";
import { Chart } from "../components/chart.tsx";
import { Card, ErrorMessage, Facts, Figure } from "../components/common.tsx";
import { Field } from "../components/inputs.tsx";
import { compactCount, count, pluralize, rate } from "../format/numbers.ts";
import { ratesOf, series } from "../format/series.ts";
import { useResource } from "../state/resource.ts";
import { goTo, link } from "../state/route.ts";
import { hasTopicPermission } from "../state/session.ts";
import { useRequest } from "../state/use_request.ts";
import { headerLines, Publish } from "./publish.tsx";
import { ScheduleList } from "./schedules.tsx";
import { TargetLink, TopicSubscriptions } from "./subscriptions.tsx";
import { AMQP_NOTE } from "./topic_list.tsx";

/** The maximum number of queues that the routing test names. */
const QUEUES_SHOWN_MAX = 100;

export function TopicPage({ name }: { name: string }) {
  const { value: topic, error, reload } = useResource(
    endpoint("GET /v1/topics/{topic}", { topic: name }),
    {},
    { everyMs: 3_000 },
  );
  if (error?.status === 404 || error?.status === 403) {
    return (
      <div class="nothing">
        <h1>Topic {name} not found</h1>
        <p>
          If it exists, you lack the permission to view it. <a href={link("topics")}>All topics</a>
        </p>
      </div>
    );
  }
  const mayPublish = hasTopicPermission("publish", name);
  return (
    <>
      <header class="title">
        <h1>{name}</h1>
        <div class="orders">
          {topic && mayPublish && <Publish topic={name} kind="main" onPublished={reload} />}
          {topic && hasTopicPermission("manage", name) && <DeleteTopic topic={topic} />}
        </div>
      </header>
      <ErrorMessage error={error} />
      {topic && (
        <>
          <div class="columns even">
            <Counts topic={topic} />
            <Rates topic={topic} key={name} />
          </div>
          <TopicSubscriptions topic={topic} onChanged={reload} />
          {mayPublish && <RoutingTest topic={name} />}
          <ScheduleList name={topicTarget(name)} isTopic />
        </>
      )}
    </>
  );
}

function Counts({ topic }: { topic: Topic }) {
  const { subscriptions, published, unmatched, pendingCopies, fallback, autoDelete, tags } = topic;
  return (
    <Card title="Topic">
      <dl class="figures">
        <Figure name="Subscriptions">{count(subscriptions)}</Figure>
        <Figure name="Published" kind="in">{compactCount(published)}</Figure>
        <Figure name="Unmatched">{compactCount(unmatched)}</Figure>
        <Figure name="Pending copies">{compactCount(pendingCopies)}</Figure>
      </dl>
      <Facts
        facts={[
          [
            "Without a match",
            fallback ? <TargetLink key="fallback" target={fallback} /> : "Dropped",
          ],
          ["Auto-delete", autoDelete && "With its last subscription"],
          [
            "Limit on pending copies",
            topic.maxPendingBytes !== undefined && formatBytes(topic.maxPendingBytes),
          ],
          ["Evicts stalled queues", !!topic.evictStalled && `${topic.evictions ?? 0} so far`],
          ...Object.entries(tags).map(([name, value]) => [`Tag ${name}`, value || " "] as const),
        ]}
      />
      <p class="hint">{AMQP_NOTE}</p>
      {topic.backpressure && <p class="error-text">{topic.backpressure}</p>}
      {topic.blocked?.map(({ queue, obstacle }) => (
        <p key={queue} class="error-text">
          Copies for <TargetLink target={queue} /> are blocked: {obstacle}
        </p>
      ))}
    </Card>
  );
}

const HOUR_MS = 3_600_000;
const SAMPLES_MAX = 1_200;

/** A response about the topic, and the publish rate since the one before. */
interface RateSample {
  readonly topic: Topic;
  readonly atMs: number;
  readonly published: number | null;
}

/** The nodes keep no history of a topic, so the chart starts when the page is opened. */
function Rates({ topic }: { topic: Topic }) {
  const samples = useRef<RateSample[]>([]).current;
  const last = samples.at(-1);
  if (last?.topic !== topic) {
    const atMs = Date.now();
    // The counter of a recreated topic restarts at 0.
    const published = last === undefined
      ? null
      : Math.max(0, topic.published - last.topic.published) /
        Math.max(1, (atMs - last.atMs) / 1_000);
    if (samples.push({ topic, atMs, published }) > SAMPLES_MAX) samples.shift();
  }
  const { times, values } = series(["published"], [], ratesOf, samples);
  const current = values.published.at(-1) ?? null;
  const text = current === null ? "–" : rate(current);
  return (
    <Card title="Messages per second">
      <dl class="figures">
        <Figure name="Published" kind="in">{text}</Figure>
      </dl>
      <Chart
        label={`Messages per second in ${topic.name} since this page was opened: ${text} published now`}
        times={times}
        spanMs={HOUR_MS}
        format={rate}
        lines={[{ name: "published", color: "--in", values: values.published, isFilled: true }]}
      />
    </Card>
  );
}

function RoutingTest({ topic }: { topic: string }) {
  const [route, setRoute] = useState<Route>();
  const { queues = [], unlisted = 0 } = route ?? {};
  const shown = queues.slice(0, QUEUES_SHOWN_MAX);
  const total = queues.length + unlisted;
  const [submit, isBusy] = useRequest(async (event: SubmitEvent) => {
    const form = new FormData(event.currentTarget as HTMLFormElement);
    const route = await fetchJson(endpoint("GET /v1/topics/{topic}/route", { topic }), {
      query: {
        "routing-key": String(form.get("routing-key")).trim(),
        header: headerLines(String(form.get("headers"))),
      },
    });
    setRoute(route);
  });
  return (
    <Card title="Test a routing key">
      <form onSubmit={submit} onInput={() => setRoute(undefined)}>
        <div class="fields">
          <Field label="Routing key" name="routing-key">The test publishes nothing.</Field>
          <Field label="Headers" name="headers" rows={1}>NAME: VALUE, one per line</Field>
        </div>
        <p class="choices">
          <button type="submit" disabled={isBusy}>Test</button>
        </p>
      </form>
      <p role="status">
        {route && total === 0 && "No queue would get this message."}
        {total > 0 && (
          <>
            Routed to {pluralize(total, "queue")}
            {shown.length > 0 && ": "}
            {shown.map((queue, i) => (
              <span key={queue}>
                {i > 0 && ", "}
                <TargetLink target={queue} />
              </span>
            ))}
            {shown.length > 0 && total > shown.length && ", …"}
          </>
        )}
      </p>
    </Card>
  );
}

function DeleteTopic({ topic: { name, subscriptions, pendingCopies } }: { topic: Topic }) {
  return (
    <ConfirmButton
      kind="danger"
      question={`Delete topic ${name}?`}
      consequences={
        <>
          <p>
            The topic and <strong>{pluralize(subscriptions, "subscription")}</strong>{" "}
            will be permanently deleted. Its queues and their messages are kept.
          </p>
          {pendingCopies > 0 && <p>Pending copies ({count(pendingCopies)}) may be discarded.</p>}
        </>
      }
      confirmLabel={`Delete ${name}`}
      run={async () => {
        // Force only a loss that the dialog has announced.
        await fetchJson(endpoint("DELETE /v1/topics/{topic}", { topic: name }), {
          query: { force: `${pendingCopies > 0}` },
        });
        goTo(link("topics"));
        return `Deleted topic ${name}`;
      }}
    >
      Delete
    </ConfirmButton>
  );
}
