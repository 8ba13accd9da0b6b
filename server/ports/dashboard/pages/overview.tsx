/**
 * The home page: cluster health, throughput and the queue list.
 *
 * @module
 */

import { type ComponentChildren, Fragment } from "preact";
import { useState } from "preact/hooks";
import { needsAttention } from "../../../../lib/health/queue_health.ts";
import { endpoint } from "../api/request.ts";
import type { LiveNodeStats } from "../../http/common/shapes.ts";
import { Chart } from "../components/chart.tsx";
import { AwaitingQueues, Health } from "../components/health.tsx";
import { Card, Figure } from "../components/common.tsx";
import { failingStateOf, FrequentError } from "../components/frequent_error.tsx";
import { Switch } from "../components/inputs.tsx";
import { Tenants } from "../components/tenants.tsx";
import { useResource } from "../state/resource.ts";
import { clusterStats, live, rateSamples } from "../state/live.ts";
import { cluster, serverFlag } from "../state/nodes.ts";
import { link, queueLink, topicLink } from "../state/route.ts";
import { hasDeadLetters, isCollector, totalDeadLetters } from "../state/dead_letter_counts.ts";
import { compactCount, count, rate, size } from "../format/numbers.ts";
import { ratesOf, series } from "../format/series.ts";
import { Queues } from "./queue_list.tsx";
import { hasPermission } from "../state/session.ts";
import { NewQueue } from "./new_queue.tsx";
import { Publish } from "./publish.tsx";

export function Overview() {
  if (live.value === undefined) return <AwaitingQueues />;
  return (
    <>
      <h1 class="unseen">Queues</h1>
      <div>
        <Health />
        <QueueAlerts />
      </div>
      <div class="columns">
        <Throughput />
        <Nodes />
      </div>
      <Tenants />
      {live.value.queues.size === 0 ? <Welcome /> : <Queues />}
    </>
  );
}

/** The maximum number of queues or topics to list by name. */
const NAMES_MAX = 4;

function QueueAlerts() {
  const { queues } = live.value!;
  const all = [...queues.values()];
  return (
    <>
      <Alert
        items={all.filter(needsAttention).toSorted((a, b) =>
          Number(!a.isFailing) - Number(!b.isFailing) || b.ready - a.ready
        )}
        one="queue needs attention"
        several="queues need attention"
        linkOf={(queue) =>
          queueLink(queue.name, queue.isFailing ? failingStateOf(queue) : undefined)}
        detailOf={(queue) =>
          queue.isFailing && (
            <>
              {" "}(jobs keep failing<FrequentError queue={queue} />)
            </>
          )}
      />
      <Alert
        items={all.filter(({ isFull }) => isFull)}
        one="queue is full"
        several="queues are full"
        linkOf={({ name }) => queueLink(name)}
      />
      <TopicAlert />
      <Alert
        items={all.filter((queue) => hasDeadLetters(queue, queues))}
        one="queue has dead letters"
        several="queues have dead letters"
        linkOf={(queue) => queueLink(queue.name, isCollector(queue) ? "waiting" : "failed")}
      />
    </>
  );
}

function TopicAlert() {
  const { value } = useResource(endpoint("GET /v1/topics"), {}, { everyMs: 15_000 });
  const waiting = value?.topics.filter(({ pendingCopies }) => pendingCopies > 0) ?? [];
  return (
    <Alert
      items={waiting.toSorted((a, b) => b.pendingCopies - a.pendingCopies)}
      one="topic has pending copies"
      several="topics have pending copies"
      linkOf={({ name }) => topicLink(name)}
      detailOf={({ pendingCopies }) => ` (${count(pendingCopies)})`}
    />
  );
}

interface AlertProps<Item> {
  readonly items: readonly Item[];
  /** The sentence after the number, in the singular and the plural. */
  readonly one: string;
  readonly several: string;
  readonly linkOf: (item: Item) => string;
  readonly detailOf?: (item: Item) => ComponentChildren;
}

function Alert<Item extends { readonly name: string }>(
  { items, one, several, linkOf, detailOf }: AlertProps<Item>,
) {
  if (items.length === 0) return null;
  return (
    <p class="state warn">
      <span class="sentence">
        {items.length === 1 ? `One ${one}: ` : `${count(items.length)} ${several}: `}
        {items.slice(0, NAMES_MAX).map((item, i) => (
          <Fragment key={item.name}>
            {i > 0 && ", "}
            <a href={linkOf(item)}>{item.name}</a>
            {detailOf?.(item)}
          </Fragment>
        ))}
        {items.length > NAMES_MAX && ` and ${count(items.length - NAMES_MAX)} more`}.
      </span>
    </p>
  );
}

const SPANS = { "10 minutes": 600_000, "1 hour": 3_600_000 } as const;

function Throughput() {
  const [span, setSpan] = useState<keyof typeof SPANS>("10 minutes");
  const trend = useResource(endpoint("GET /v1/trend"), {}, { everyMs: 60_000 }).value;
  const { totals, queues } = live.value!;
  // Until this page has received two events, use the last minute's rates.
  const lastMinute = trend?.minutes.at(-1);
  const before = lastMinute && ratesOf(lastMinute);
  const { published, acked } = rateSamples.at(-1)!;
  const inText = formatKnownRate(published ?? before?.published);
  const outText = formatKnownRate(acked ?? before?.acked);
  const { times, values } = series(
    ["published", "acked"],
    trend?.minutes ?? [],
    ratesOf,
    rateSamples,
  );
  const spans = Object.keys(SPANS) as (keyof typeof SPANS)[];
  const side = <Switch label="Time range" choices={spans} value={span} onChange={setSpan} />;
  return (
    <Card title="Messages per second" side={side}>
      <dl class="figures">
        <Figure name="Published" kind="in">{inText}</Figure>
        <Figure name="Acked" kind="out">{outText}</Figure>
        <Figure name="Failed attempts">{rate(totals.failed)}</Figure>
        <Figure name="Ready">
          {compactCount(Math.max(0, totals.ready - totalDeadLetters(queues, ["ready"])))}
        </Figure>
        <Figure name="Leased">{compactCount(totals.leased)}</Figure>
        <Figure name="Delayed">{compactCount(totals.delayed)}</Figure>
        <Figure name="Retrying">{compactCount(totals.retrying)}</Figure>
        <Figure name="Dead letters">{compactCount(totalDeadLetters(queues))}</Figure>
      </dl>
      <Chart
        label={`Messages per second over ${span}: ${inText} published and ${outText} acked now`}
        times={times}
        spanMs={SPANS[span]}
        format={rate}
        lines={[
          { name: "published", color: "--in", values: values.published, isFilled: true },
          { name: "acked", color: "--out", values: values.acked },
        ]}
      />
    </Card>
  );
}

function formatKnownRate(perSecond: number | null | undefined): string {
  return typeof perSecond !== "number" ? "–" : rate(perSecond);
}

function Nodes() {
  const { nodes, shards } = clusterStats.value!;
  const own = cluster.value?.nodeId;
  return (
    <Card title="Nodes" side={<a href={link("cluster")}>Shards and replicas</a>}>
      <table class="nodes">
        <thead>
          <tr>
            <th scope="col">Node</th>
            <th scope="col" class="number">Shards led</th>
            <th scope="col" class="number">Disk free</th>
            <th scope="col">Version</th>
          </tr>
        </thead>
        <tbody>
          {nodes.map((node) => (
            <tr key={node.id}>
              <th scope="row">
                <span class={`dot ${isUnreachable(node) ? "bad" : "good"}`} aria-hidden="true" />
                {`Node ${node.id} `}
                <small>{nodeCaptionOf(node, own)}</small>
              </th>
              <td class="number">{node.leads} of {shards.count}</td>
              <td class="number">{size(node.diskFreeBytes)}</td>
              <td>{node.version ?? "–"}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </Card>
  );
}

/**
 * Whether a node is unreachable. Without the `monitor` permission its state is unknown, so this
 * uses its connection to the node that serves the page.
 */
function isUnreachable({ state, connected }: LiveNodeStats): boolean {
  return state === undefined ? !connected : ["down", "no answer", "cut off"].includes(state);
}

function nodeCaptionOf(node: LiveNodeStats, own: number | undefined): string | null {
  if (isUnreachable(node)) return "unreachable";
  if (node.membership !== undefined && node.membership !== "member") return node.membership;
  if (node.isDrained === true) return "drained";
  return node.id === own ? "this node" : node.address;
}

/** The empty state, shown while there are no queues. */
function Welcome() {
  const here = location.href.replace(/#.*/, "");
  return (
    <Card title="No queues yet">
      <p>
        A queue is created when you first publish to it. Publish a message here, or from a terminal:
      </p>
      <pre>{`flowmq pub greetings hello${serverFlag()}
curl ${here}v1/queues/greetings/messages -d hello`}</pre>
      <p class="choices">
        {hasPermission("manage") && <NewQueue />}
        {hasPermission("publish") && <Publish kind="main" />}
      </p>
    </Card>
  );
}
