/**
 * The queue page: queue actions above a set of tabs.
 *
 * @module
 */

import type { ComponentType } from "preact";
import { sourceQueueOf } from "../../../../format/queue_name.ts";
import { endpoint } from "../api/request.ts";
import { ActionButton, ConfirmButton } from "../components/buttons.tsx";
import type { LiveQueueStats } from "../../http/common/shapes.ts";
import { ConditionBadge } from "../components/condition.tsx";
import { AwaitingQueues } from "../components/health.tsx";
import { live } from "../state/live.ts";
import { pause, purge, remove } from "../state/queue_actions.ts";
import { useResource } from "../state/resource.ts";
import { goTo, queueLink, route } from "../state/route.ts";
import { hasPermission } from "../state/session.ts";
import { deadLetterCountOf } from "../state/dead_letter_counts.ts";
import { compactCount, count, pluralize } from "../format/numbers.ts";
import { Batches, useHasBatches } from "./batches.tsx";
import { Jobs, type State } from "./job_list.tsx";
import { RoutedMessage } from "./message.tsx";
import { Publish } from "./publish.tsx";
import { QueueOverview } from "./queue_overview.tsx";
import { Schedules } from "./schedules.tsx";
import { Settings } from "./settings.tsx";

export interface QueueProps {
  readonly queue: LiveQueueStats;
}

interface Tab {
  readonly title: string;
  /** Absent for the tab of a job state. */
  readonly page?: ComponentType<QueueProps>;
}

const TABS: Readonly<Record<string, Tab>> = {
  now: { title: "Overview", page: QueueOverview },
  waiting: { title: "Waiting" },
  scheduled: { title: "Scheduled" },
  retrying: { title: "Retrying" },
  running: { title: "Running" },
  completed: { title: "Completed" },
  failed: { title: "Failed" },
  canceled: { title: "Canceled" },
  batches: { title: "Batches", page: Batches },
  schedules: { title: "Schedules", page: Schedules },
  settings: { title: "Settings", page: Settings },
};

/** The number of jobs in each state. Finished jobs have no count if the queue keeps no records. */
function useCounts(queue: LiveQueueStats | undefined): Record<string, number | undefined> {
  const { name = "", ready, leased, delayed = 0, retrying = 0, acked } = queue ?? {};
  // Records expire without a change in the live counts.
  const freshness = { stamp: [ready, leased, delayed, acked].join(), everyMs: 30_000 };
  const path = { queue: name };
  const info = useResource(queue && endpoint("GET /v1/queues/{queue}", path), {}, freshness).value;
  // Dead letters that wait for outbox capacity count as delayed, but are not scheduled jobs.
  const activity = delayed > retrying
    ? endpoint("GET /v1/queues/{queue}/activity", path)
    : undefined;
  const partitions = useResource(activity, {}, freshness).value?.partitions ?? [];
  const parked = partitions.reduce((sum, { parked }) => sum + (parked?.count ?? 0), 0);
  return {
    waiting: ready,
    scheduled: Math.max(0, delayed - retrying - parked),
    retrying: queue?.retrying,
    running: leased,
    completed: info?.completedRecords,
    failed: queue && deadLetterCountOf(queue, live.value!.queues),
    canceled: info?.canceledRecords,
  };
}

export function QueuePage({ name, tab }: { name: string; tab: string }) {
  const queue = live.value?.queues.get(name);
  const hasBatches = useHasBatches(queue);
  const counts = useCounts(queue);
  if (live.value === undefined) return <AwaitingQueues />;
  if (queue === undefined) {
    return (
      <div class="nothing">
        <h1>Queue {name} not found</h1>
        <p>
          If it exists, you lack the permission to view it. <a href="#/">All queues</a>
        </p>
      </div>
    );
  }
  const isMessage = tab === "messages" && route.value.length > 4;
  // Other routes, such as `consumers`, open the overview tab, which lists the consumers.
  const current = Object.hasOwn(TABS, tab) ? tab : "now";
  const Page = TABS[current]!.page;
  // Hide the queue's buttons on the page of a message or a batch, and its Purge and Delete above a
  // list of jobs, because they would be easy to confuse with the buttons there.
  const hasOwnActions = isMessage || current === "batches" && route.value.length > 3;
  return (
    <>
      <header class="title">
        <h1>{name}</h1>
        <ConditionBadge queue={queue} />
        {!hasOwnActions && <QueueActions queue={queue} isList={Page === undefined} />}
      </header>
      <nav class="tabs" aria-label={`Sections of ${name}`}>
        {Object.entries(TABS).map(([part, { title }]) => {
          if (part === "batches" && !hasBatches && current !== part) return null;
          const number = counts[part];
          // Dead letters are retried from the page of their source queue.
          const place = part === "failed" && queue.forDeadLetters !== true
            ? sourceQueueOf(name)
            : name;
          return (
            <a
              key={part}
              href={queueLink(place, part === "now" ? undefined : part)}
              aria-current={part === current && !isMessage ? "page" : undefined}
            >
              {place === name ? title : `${title} in ${place}`}{" "}
              {number !== undefined && <small>{compactCount(number)}</small>}
            </a>
          );
        })}
      </nav>
      {isMessage
        ? <RoutedMessage queue={name} key={name} />
        : Page !== undefined
        ? <Page queue={queue} key={name} />
        : <Jobs queue={queue} state={current as State} key={`${current} ${name}`} />}
    </>
  );
}

function QueueActions({ queue, isList }: QueueProps & { isList: boolean }) {
  const { name, paused, ready, leased, delayed } = queue;
  const waiting = ready + delayed;
  const mayManage = hasPermission("manage", name);
  return (
    <div class="orders">
      {hasPermission("publish", name) && <Publish queue={name} kind="main" />}
      {mayManage && !paused && <ActionButton run={() => pause(name)}>Pause</ActionButton>}
      {mayManage && !isList && (
        <>
          <ConfirmButton
            kind="danger"
            question={`Purge ${name}?`}
            consequences={
              <>
                <p>
                  <strong>{pluralize(waiting, "message")}</strong> will be permanently deleted:{" "}
                  {count(ready)} ready, {count(delayed)} delayed.
                </p>
                <p>
                  Leased messages ({count(leased)}) and dead letters are kept.
                </p>
              </>
            }
            confirmLabel={`Purge ${pluralize(waiting, "message")}`}
            run={() => purge(name)}
          >
            Purge
          </ConfirmButton>
          <ConfirmButton
            kind="danger"
            question={`Delete ${name}?`}
            consequences={
              <>
                <p>
                  The queue, its settings, its schedules and{" "}
                  <strong>{pluralize(waiting + leased, "message")}</strong>{" "}
                  will be permanently deleted.
                </p>
                <p>Its dead letters are kept in their dead-letter queue.</p>
              </>
            }
            confirmLabel={`Delete ${name}`}
            run={async () => {
              const done = await remove(name);
              goTo("#/");
              return done;
            }}
          >
            Delete
          </ConfirmButton>
        </>
      )}
    </div>
  );
}
