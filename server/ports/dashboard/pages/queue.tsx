/**
 * The queue page: queue actions above a set of tabs.
 *
 * @module
 */

import type { ComponentType } from "preact";
import { sourceQueueOf } from "../../../../format/queue_name.ts";
import { ActionButton, ConfirmButton } from "../components/buttons.tsx";
import type { LiveQueueStats } from "../../http/common/shapes.ts";
import { ConditionBadge } from "../components/condition.tsx";
import { AwaitingQueues } from "../components/health.tsx";
import { live } from "../state/live.ts";
import { pause, purge, remove } from "../state/queue_actions.ts";
import { goTo, queueLink, route } from "../state/route.ts";
import { hasPermission } from "../state/session.ts";
import { deadLetterCountOf } from "../state/dead_letter_counts.ts";
import { compactCount, count, pluralize } from "../format/numbers.ts";
import { Batches, useHasBatches } from "./batches.tsx";
import { DeadLetters } from "./dead_letters.tsx";
import { Messages } from "./messages.tsx";
import { Publish } from "./publish.tsx";
import { QueueOverview } from "./queue_overview.tsx";
import { Schedules } from "./schedules.tsx";
import { Settings } from "./settings.tsx";

export interface QueueProps {
  readonly queue: LiveQueueStats;
}

interface Tab {
  readonly title: string;
  readonly page: ComponentType<QueueProps>;
  /** The count shown on the tab. */
  readonly count?: (queue: LiveQueueStats) => number;
}

const TABS: Readonly<Record<string, Tab>> = {
  now: { title: "Overview", page: QueueOverview },
  messages: {
    title: "Messages",
    page: Messages,
    count: ({ ready, leased, delayed }) => ready + leased + delayed,
  },
  "dead-letters": {
    title: "Dead letters",
    page: DeadLetters,
    count: (queue) => deadLetterCountOf(queue, live.value!.queues),
  },
  batches: { title: "Batches", page: Batches },
  schedules: { title: "Schedules", page: Schedules },
  settings: { title: "Settings", page: Settings },
};

export function QueuePage({ name, tab }: { name: string; tab: string }) {
  const queue = live.value?.queues.get(name);
  const hasBatches = useHasBatches(queue);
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
  // Other routes, such as `consumers`, open the overview tab, which lists the consumers.
  const current = Object.hasOwn(TABS, tab) ? tab : "now";
  // Hide the queue's Purge and Delete buttons where the page has buttons for messages, because they
  // would be easy to confuse.
  const hasOwnActions = current === "dead-letters" ||
    (current === "messages" || current === "batches") && route.value.length > 3;
  const Page = TABS[current]!.page;
  return (
    <>
      <header class="title">
        <h1>{name}</h1>
        <ConditionBadge queue={queue} />
        {!hasOwnActions && <QueueActions queue={queue} />}
      </header>
      <nav class="tabs" aria-label={`Sections of ${name}`}>
        {Object.entries(TABS).map(([part, { title, count: countOf }]) => {
          if (part === "batches" && !hasBatches && current !== part) return null;
          const number = countOf?.(queue) ?? 0;
          // Dead letters are retried from the page of their source queue.
          const place = part === "dead-letters" && queue.forDeadLetters !== true
            ? sourceQueueOf(name)
            : name;
          return (
            <a
              key={part}
              href={queueLink(place, part === "now" ? undefined : part)}
              aria-current={part === current ? "page" : undefined}
            >
              {place === name ? title : `${title} of ${place}`}{" "}
              {number > 0 && <small>{compactCount(number)}</small>}
            </a>
          );
        })}
      </nav>
      <Page queue={queue} key={name} />
    </>
  );
}

function QueueActions({ queue }: QueueProps) {
  const { name, paused, ready, leased, delayed } = queue;
  const waiting = ready + delayed;
  return (
    <div class="orders">
      {hasPermission("publish", name) && <Publish queue={name} kind="main" />}
      {hasPermission("manage", name) && (
        <>
          {!paused && <ActionButton run={() => pause(name)}>Pause</ActionButton>}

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
