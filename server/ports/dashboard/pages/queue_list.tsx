/**
 * The searchable, sortable list of all queues.
 *
 * @module
 */

import { signal } from "@preact/signals";
import { useEffect, useMemo, useRef } from "preact/hooks";
import { needsAttention } from "../../../../lib/health/queue_health.ts";
import type { LiveQueueStats } from "../../http/common/shapes.ts";
import { Switch } from "../components/inputs.tsx";
import { type Column, type Sorting, VirtualTable } from "../components/virtual_table.tsx";
import { Condition, ConditionBadge } from "../components/condition.tsx";
import { live } from "../state/live.ts";
import { goTo, isJobId, messageLink, queueLink } from "../state/route.ts";
import { hasPermission } from "../state/session.ts";
import { deadLetterCountOf, hasDeadLetters } from "../state/dead_letter_counts.ts";
import { age, compactCount, count, naturalKey, rate } from "../format/numbers.ts";
import { NewQueue } from "./new_queue.tsx";

interface QueueSnapshot {
  readonly queues: ReadonlyMap<string, LiveQueueStats>;
  readonly atMs: number;
}

/**
 * The sort key of each numeric column. The name column initially sorts ascending, and these
 * descending.
 */
const SORTS: Readonly<Record<string, (queue: LiveQueueStats, numbers: QueueSnapshot) => number>> = {
  Status: (queue) => needsAttention(queue) ? queue.ready : -1,
  In: ({ rates }) => rates.published,
  Out: ({ rates }) => rates.acked,
  Ready: ({ ready }) => ready,
  Leased: ({ leased }) => leased,
  Delayed: ({ delayed }) => delayed,
  Retrying: ({ retrying }) => retrying,
  "Dead letters": (queue, { queues }) => deadLetterCountOf(queue, queues),
  Oldest: ({ oldestAt }) => oldestAt === undefined ? -Infinity : -Date.parse(oldestAt),
  Consumers: ({ consumers }) => consumers,
};

const FILTERS: Readonly<
  Record<string, (queue: LiveQueueStats, numbers: QueueSnapshot) => boolean>
> = {
  All: () => true,
  "Need attention": needsAttention,
  "Dead letters": (queue, { queues }) => hasDeadLetters(queue, queues),
  Active: ({ rates }) => rates.published > 0 || rates.acked > 0,
};

/**
 * Kept outside the component, so that the search, filter and order are restored after the user
 * opens a queue and returns.
 */
const view = signal<{ search: string; filter: string; sorting: Sorting }>({
  search: "",
  filter: "All",
  sorting: { by: "Queue", isDescending: false },
});

export function Queues() {
  const { search, filter, sorting } = view.value;
  const change = (changes: Partial<typeof view.value>) =>
    view.value = { ...view.value, ...changes };
  const isHovered = useRef(false);
  const shown = useRef<readonly string[]>([]);
  const numbers = live.value!;

  // The unfiltered list by name changes only when a queue is created or deleted. Other views are
  // sorted again on each event, except while the pointer is over the table, so that rows do not
  // move under it.
  const isSteady = sorting.by === "Queue" && filter === "All";
  const stamp = isSteady ? numbers.edition : numbers.atMs;
  const viewKey = `${search}\n${filter}\n${sorting.by}\n${sorting.isDescending}`;
  const lastViewKey = useRef(viewKey);
  const names = useMemo(() => {
    const isFrozen = isHovered.current && lastViewKey.current === viewKey && !isSteady;
    lastViewKey.current = viewKey;
    return isFrozen
      ? shown.current.filter((name) => numbers.queues.has(name))
      : shown.current = sorted(numbers, search, filter, sorting);
  }, [stamp, viewKey]);

  const sortBy = (by: string) =>
    change({
      sorting: { by, isDescending: sorting.by === by ? !sorting.isDescending : by !== "Queue" },
    });
  const open = (event: KeyboardEvent) => {
    if (event.key !== "Enter") return;
    if (isJobId(search) && !numbers.queues.has(search)) goTo(messageLink(search));
    else if (names.length > 0) goTo(queueLink(names[0]!));
  };
  return (
    <section aria-label="Queues" class="queues">
      <div class="tools">
        <SearchBox value={search} onInput={(search) => change({ search })} onKeyDown={open} />
        <Switch
          label="Filter queues"
          choices={Object.keys(FILTERS)}
          value={filter}
          onChange={(filter) => change({ filter })}
          show={(name) => (
            <>
              {name} <small>{count(matching(numbers, name).length)}</small>
            </>
          )}
        />
        {hasPermission("manage") && <NewQueue />}
      </div>
      <VirtualTable
        label="Queues"
        items={names}
        keyOf={(name) => name}
        columns={columnsFor(numbers)}
        sorting={sorting}
        onSort={sortBy}
        onHover={(is) => isHovered.current = is}
      />
      {names.length === 0 && (
        <p class="nothing">
          {isJobId(search)
            ? <>Press Enter to open message {search}.</>
            : <>No matching queues. {search !== "" && "You can search for part of a name."}</>}
        </p>
      )}
    </section>
  );
}

function matching(numbers: QueueSnapshot, filter: string): LiveQueueStats[] {
  return [...numbers.queues.values()].filter((queue) => FILTERS[filter]!(queue, numbers));
}

function sorted(
  numbers: QueueSnapshot,
  search: string,
  filter: string,
  { by, isDescending }: Sorting,
) {
  const wanted = search.trim().toLowerCase();
  const found = matching(numbers, filter).filter(({ name }) => name.toLowerCase().includes(wanted));
  const rows = found.map((queue) => ({
    name: queue.name,
    rank: SORTS[by]?.(queue, numbers) ?? 0,
    key: naturalKey(queue.name),
  }));
  rows.sort((a, b) => a.rank - b.rank || (a.key < b.key ? -1 : 1));
  if (isDescending) rows.reverse();
  return rows.map(({ name }) => name);
}

function deadText(queue: LiveQueueStats, queues: QueueSnapshot["queues"]): string {
  const waiting = deadLetterCountOf(queue, queues);
  const isRouted = waiting === 0 && queue.dead > 0 && queue.deadLetterRoute !== undefined;
  return isRouted ? `(${compactCount(queue.dead)})` : compactCount(waiting);
}

function columnsFor(numbers: QueueSnapshot): Column<string>[] {
  const { queues, atMs } = numbers;
  const number = (
    name: string,
    show: (queue: LiveQueueStats) => string,
    more: Partial<Column<string>> = {},
  ): Column<string> => ({
    name,
    isNumber: true,
    width: 82,
    cell(queue) {
      const text = show(queues.get(queue)!);
      return text === "0" ? <span class="zero">0</span> : text;
    },
    ...more,
  });
  return [
    {
      name: "Queue",
      cell: (name) => (
        <>
          <a class="name" href={queueLink(name)} title={name}>{name}</a>
          <span class="below">
            <ConditionBadge queue={queues.get(name)!} />
          </span>
        </>
      ),
    },
    {
      name: "Status",
      isWide: true,
      cell: (name) => <Condition queue={queues.get(name)!} />,
    },
    number("In", ({ rates }) => rate(rates.published), {
      title: "Messages published per second",
      isWide: true,
    }),
    number("Out", ({ rates }) => rate(rates.acked), {
      title: "Messages acked per second",
      isWide: true,
    }),
    number("Ready", ({ ready }) => compactCount(ready), {
      title: "Messages waiting for a consumer",
    }),
    number("Leased", ({ leased }) => compactCount(leased), {
      title: "Messages leased by consumers",
      isWide: true,
    }),
    number("Delayed", ({ delayed }) => compactCount(delayed), {
      title: "Messages that are not due yet",
      isWide: true,
    }),
    number("Retrying", ({ retrying }) => compactCount(retrying), {
      title: "Delayed messages that wait for another attempt",
      isWide: true,
    }),
    number("Dead letters", (queue) => deadText(queue, queues), {
      head: "Dead",
      title: "Messages that ran out of attempts, expired or were rejected. In parentheses: " +
        "the total that was routed elsewhere or discarded",
    }),
    number("Oldest", ({ oldestAt }) => age(oldestAt, atMs), {
      title: "Age of the oldest message in the queue",
      isWide: true,
    }),
    number("Consumers", ({ consumers }) => compactCount(consumers), { isWide: true, width: 96 }),
  ];
}

interface SearchBoxProps {
  readonly value: string;
  readonly onInput: (value: string) => void;
  readonly onKeyDown: (event: KeyboardEvent) => void;
}

function SearchBox({ value, onInput, onKeyDown }: SearchBoxProps) {
  const box = useRef<HTMLInputElement>(null);
  useEffect(() => {
    const focus = (event: KeyboardEvent) => {
      const isTyping = (event.target as HTMLElement).closest?.("input, textarea, select, dialog");
      if (event.key !== "/" || isTyping) return;
      event.preventDefault();
      box.current!.focus();
    };
    addEventListener("keydown", focus);
    return () => removeEventListener("keydown", focus);
  }, []);
  return (
    <span class="find">
      <input
        type="search"
        ref={box}
        value={value}
        placeholder="Search by queue name, job or message id"
        aria-label="Search by queue name, job or message id"
        aria-keyshortcuts="/"
        onInput={(event) => onInput(event.currentTarget.value)}
        onKeyDown={onKeyDown}
      />
      <kbd aria-hidden="true" title="Press / to search">/</kbd>
    </span>
  );
}
