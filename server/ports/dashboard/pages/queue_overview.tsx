/**
 * The current activity of a queue: why messages are waiting, the last hour, consumers and
 * partitions.
 *
 * @module
 */

import { useEffect, useRef } from "preact/hooks";
import { endpoint } from "../api/request.ts";
import type { Activity, LiveQueueStats } from "../../http/common/shapes.ts";
import { Chart } from "../components/chart.tsx";
import {
  Badge,
  Card,
  ErrorMessage,
  Figure,
  ListTable,
  numeric,
  RelativeTime,
} from "../components/common.tsx";
import { DeadLetterRoute } from "../components/dead_letter_route.tsx";
import { ExplanationLine, HowToConsume } from "../components/explanation.tsx";
import { failingStateOf, FrequentError } from "../components/frequent_error.tsx";
import { useResource } from "../state/resource.ts";
import { live, rateSamples } from "../state/live.ts";
import { queueLink, route } from "../state/route.ts";
import { deadLetterCountOf } from "../state/dead_letter_counts.ts";
import { type WorkerGroup, workerGroupsOf } from "../format/consumers.ts";
import { age, compactCount, count, pluralize, rate } from "../format/numbers.ts";
import { ratesOf, series, type Values } from "../format/series.ts";
import { Cooldowns } from "./cooldowns.tsx";
import type { QueueProps } from "./queue.tsx";
import { QueueSubscriptions } from "./subscriptions.tsx";

const HOUR_MS = 3_600_000;
const SAMPLES_MAX = 3_600;

/** A value that changes when the data needs to be refetched. */
function stampOf({ published, acked, ready, leased, delayed, consumers, paused }: LiveQueueStats) {
  return [published, acked, ready, leased, delayed, consumers, paused].join();
}

export function QueueOverview({ queue }: QueueProps) {
  const stamp = stampOf(queue);
  const activity = useResource(
    endpoint("GET /v1/queues/{queue}/activity", { queue: queue.name }),
    {},
    { stamp, everyMs: 30_000 },
  );
  const partitions = activity.value?.partitions;
  return (
    <>
      {queue.isFailing && (
        <p class="state bad">
          <span class="sentence">
            <a href={queueLink(queue.name, failingStateOf(queue))}>Jobs keep failing</a>
            <FrequentError queue={queue} />.
          </span>
        </p>
      )}
      <WaitReasons queue={queue} />
      <Cooldowns queue={queue} />
      <LastHour queue={queue} />
      <ErrorMessage error={activity.error} />
      {partitions && <Consumers queue={queue} partitions={partitions} />}
      <QueueSubscriptions queue={queue.name} />
      {partitions && partitions.length > 1 && <Partitions queue={queue} partitions={partitions} />}
    </>
  );
}

/** The maximum number of explanations shown. Partitions usually wait for the same reason. */
const REASONS_MAX = 3;

function WaitReasons({ queue }: QueueProps) {
  const { name, ready, leased, delayed, condition } = queue;
  const isWaiting = ready + leased + delayed > 0 && condition !== "active" &&
    condition !== "deadLetters";
  const { value, error } = useResource(
    isWaiting ? endpoint("GET /v1/queues/{queue}/explanation", { queue: name }) : undefined,
    {},
    { stamp: stampOf(queue), everyMs: 15_000 },
  );
  if (!isWaiting) return null;
  const explanations =
    value?.explanations.toSorted((a, b) => Number(!a.verdict) - Number(!b.verdict)) ?? [];
  return (
    <Card title="Why messages are waiting">
      <ErrorMessage error={error} />
      {explanations.slice(0, REASONS_MAX).map((one) => (
        <ExplanationLine key={one.id ?? one.sentence} explanation={one} queue={name} />
      ))}
      {explanations.length > REASONS_MAX && (
        <p class="hint">… and {pluralize(explanations.length - REASONS_MAX, "more partition")}.</p>
      )}
    </Card>
  );
}

const DEPTHS = ["ready", "leased", "delayed"] as const;

/** A sample of the queue's counts that this page has recorded. */
type CountSample = Values<"ready" | "leased" | "delayed" | "published" | "acked"> & {
  readonly atMs: number;
};

function LastHour({ queue }: QueueProps) {
  const { name, ready, leased, delayed, retrying, oldestAt, rates } = queue;
  const { atMs, queues } = live.value!;
  const samples = useRef<CountSample[]>([]);
  if (samples.current.at(-1)?.atMs !== atMs) {
    // The first event has no rates yet.
    const hasRates = rateSamples.at(-1)!.published !== null;
    const known = hasRates ? rates : { published: null, acked: null };
    samples.current.push({ atMs, ready, leased, delayed, ...known });
    if (samples.current.length > SAMPLES_MAX) samples.current.shift();
  }
  const trend = useResource(
    endpoint("GET /v1/queues/{queue}/trend", { queue: name }),
    {},
    { everyMs: 60_000 },
  );
  const minutes = trend.value?.minutes ?? [];
  const depth = series(DEPTHS, minutes, (minute) => minute, samples.current);
  const flow = series(["published", "acked"], minutes, ratesOf, samples.current);
  // Routed dead letters are not kept here, so only their total is known.
  const isRouted = queue.deadLetterRoute !== undefined;
  const dead = isRouted ? queue.dead : deadLetterCountOf(queue, queues);
  return (
    <div class="columns even">
      <Card title="Messages in the queue">
        <dl class="figures">
          <Figure name="Ready" kind="ready">{compactCount(ready)}</Figure>
          <Figure name="Leased" kind="leased">{compactCount(leased)}</Figure>
          <Figure name="Delayed" kind="delayed">{compactCount(delayed)}</Figure>
          <Figure name="Retrying">{compactCount(retrying)}</Figure>
          <Figure name="Oldest">{age(oldestAt, atMs)}</Figure>
          <Figure
            name={isRouted ? "Total dead-lettered" : "Dead letters"}
            kind={dead > 0 ? "dead" : ""}
          >
            {compactCount(dead)}
          </Figure>
        </dl>
        {isRouted && (
          <p class="hint">
            Dead letters are <DeadLetterRoute queue={queue} />.
          </p>
        )}
        <Chart
          label={`Messages in ${name} over the last hour: ${ready} ready, ${leased} leased and ${delayed} delayed now`}
          times={depth.times}
          spanMs={HOUR_MS}
          lines={DEPTHS.map((one) => ({
            name: one,
            color: `--${one}`,
            values: depth.values[one],
            isFilled: one === "ready",
          }))}
        />
      </Card>
      <Card title="Messages per second">
        <dl class="figures">
          <Figure name="Published" kind="in">{rate(rates.published)}</Figure>
          <Figure name="Acked" kind="out">{rate(rates.acked)}</Figure>
          <Figure name="Failed attempts">{rate(rates.failed)}</Figure>
          <Figure name="Total acked">{compactCount(queue.acked)}</Figure>
        </dl>
        <Chart
          label={`Messages per second in ${name} over the last hour: ${
            rate(rates.published)
          } published and ${rate(rates.acked)} acked now`}
          times={flow.times}
          spanMs={HOUR_MS}
          format={rate}
          lines={[
            { name: "published", color: "--in", values: flow.values.published, isFilled: true },
            { name: "acked", color: "--out", values: flow.values.acked },
          ]}
        />
      </Card>
    </div>
  );
}

interface PartitionsProps extends QueueProps {
  readonly partitions: readonly Activity[];
}

function Consumers({ queue, partitions }: PartitionsProps) {
  const card = useRef<HTMLDivElement>(null);
  const isWanted = route.value[2] === "consumers";
  useEffect(() => {
    if (isWanted) card.current!.scrollIntoView({ block: "start" });
  }, [isWanted]);
  const groups = workerGroupsOf(partitions);
  const receivers = Math.max(
    0,
    ...partitions.map(({ receivers = 0, pollingWorkers = 0 }) => receivers - pollingWorkers),
  );
  return (
    <div ref={card}>
      <Card title="Consumers">
        {receivers > 0 && (
          <p>
            About {pluralize(receivers, "receiver")} without a session (HTTP, SQS or{" "}
            <code>receive()</code>).
          </p>
        )}
        {groups.length === 0
          ? receivers === 0 && (
            <p class="nothing">
              {queue.name} has no consumers. <HowToConsume queue={queue.name} />
            </p>
          )
          : (
            <ListTable
              label="Consumers"
              columns={[
                "Client",
                "Host",
                ...numeric("Instances", "Leased"),
                "Oldest lease renewal",
                "Connection",
              ]}
            >
              {groups.map((group) => (
                <ConsumerRow key={`${group.clientName} ${group.hosts}`} {...group} />
              ))}
            </ListTable>
          )}
      </Card>
    </div>
  );
}

function ConsumerRow(group: WorkerGroup) {
  const { clientName, hosts, instances, held, prefetch, heldSince, receiving, sessionEndsAt } =
    group;
  return (
    <tr>
      <th scope="row">{clientName === "" ? "unnamed" : clientName}</th>
      <td>{hosts.join(", ") || "–"}</td>
      <td class="number">{count(instances)}</td>
      <td class="number">{count(held)} of {count(prefetch)}</td>
      <td>{heldSince === undefined ? "–" : <RelativeTime at={heldSince} />}</td>
      <td>
        {receiving ? <Badge mood="good">connected</Badge> : (
          <Badge mood="warn">
            {sessionEndsAt ? "disconnected" : "unresponsive"}
            {sessionEndsAt && (
              <>
                , session expires <RelativeTime at={sessionEndsAt} isAhead />
              </>
            )}
          </Badge>
        )}
      </td>
    </tr>
  );
}

function Partitions({ queue, partitions }: PartitionsProps) {
  const { value: info } = useResource(
    endpoint("GET /v1/queues/{queue}", { queue: queue.name }),
    {},
    { stamp: stampOf(queue) },
  );
  const { value: cluster } = useResource(endpoint("GET /v1/cluster"), {}, { stamp: partitions });
  const leaders = new Map(cluster?.shards.map(({ id, leader }) => [id, leader]));
  return (
    <Card title="Partitions">
      <ListTable
        label="Partitions"
        columns={[
          "Partition",
          "Shard",
          "Leader",
          ...numeric("Ready", "Leased", "Delayed", "In", "Out", "Oldest"),
        ]}
      >
        {partitions.map(({ partition, shard, rates, oldestAt, now }) => {
          const counts = info?.partitions.find((one) => one.partition === partition);
          const leader = leaders.get(shard);
          return (
            <tr key={partition}>
              <th scope="row">{partition}</th>
              <td>
                {shard}
                {counts?.moving && <>{" "}→ {counts.moving.shard} ({counts.moving.percent} %)</>}
              </td>
              <td>{leader ? `node ${leader}` : leader === 0 ? "none" : "–"}</td>
              <td class="number">{compactCount(counts?.ready ?? 0)}</td>
              <td class="number">{compactCount(counts?.leased ?? 0)}</td>
              <td class="number">{compactCount(counts?.delayed ?? 0)}</td>
              <td class="number">{rate(rates.published)}</td>
              <td class="number">{rate(rates.acked)}</td>
              <td class="number">
                {age(oldestAt, Date.parse(now))}
              </td>
            </tr>
          );
        })}
      </ListTable>
    </Card>
  );
}
