/**
 * The dead letters of a queue, the newest first: search, groups by error, and Retry or Delete for a
 * selection.
 *
 * @module
 */

import { signal } from "@preact/signals";
import { useEffect, useMemo, useState } from "preact/hooks";
import { endpoint, fetchJson } from "../api/request.ts";
import type { DeadLetterMatch, Message } from "../../http/common/shapes.ts";
import { ActionButton, ConfirmButton, ConfirmDelete } from "../components/buttons.tsx";
import { DropWarning } from "../components/drop_warning.tsx";
import { ErrorMessage, RelativeTime } from "../components/common.tsx";
import { SearchBox } from "../components/inputs.tsx";
import { type Selection, SelectionBar, useSelection } from "../components/selection.tsx";
import { type Column, VirtualTable } from "../components/virtual_table.tsx";
import { deadLetterQueueNameOf, messagesToSearch } from "../state/dead_letter_counts.ts";
import { DEAD_LETTERS_MAX, type Search, useSearch } from "../state/dead_letter_search.ts";
import { live } from "../state/live.ts";
import { notify } from "../state/notices.ts";
import { applyToDeadLetters, type DeadLetterAction, retryAll } from "../state/redrive.ts";
import { link, messageLink, queueLink, replaceRoute, route } from "../state/route.ts";
import { DeadLetterRoute } from "../components/dead_letter_route.tsx";
import { hasPermission, mayCancel, mayRedrive } from "../state/session.ts";
import { oneLine } from "../format/bodies.ts";
import { type ErrorGroup, errorTitle, groupByError, reasonTitle } from "../format/errors.ts";
import { count, pluralize } from "../format/numbers.ts";
import type { QueueProps } from "./queue.tsx";

/** How many groups are shown at first, and at most. */
const GROUPS_INITIAL = 5;
const GROUPS_MAX = 100;

/**
 * A shared dead-letter queue can have many source queues. At most this many are checked for a
 * `dropOldest` warning, because each takes a request.
 */
const ORIGINS_MAX = 20;

/** How long the live counts may lag behind a change, in milliseconds. */
const COUNT_LAG_MS = 3_000;

interface View {
  readonly queue: string;
  readonly text: string;
  /** The key of the group that is shown. */
  readonly group?: string | undefined;
}

/**
 * The last search and group. Kept outside the component, so that they are restored after the user
 * opens a dead letter and returns.
 */
const lastView = signal<View | undefined>(undefined);

/**
 * The selection key of a dead letter. It includes the queue's id, so that a selection does not
 * carry over to a recreated queue.
 */
function keyOf({ queueId, id }: DeadLetterMatch): string {
  return `${queueId}/${id}`;
}

export function DeadLetters({ queue }: QueueProps) {
  if (queue.deadLetterRoute !== undefined && messagesToSearch(queue, live.value!.queues) === 0) {
    return (
      <p class="nothing">
        This queue keeps no dead letters. They are <DeadLetterRoute queue={queue} />.
      </p>
    );
  }
  return <DeadLetterList queue={queue} />;
}

function DeadLetterList({ queue }: QueueProps) {
  const { name } = queue;
  const deadLetterQueue = deadLetterQueueNameOf(queue);
  const last = lastView.value?.queue === name ? lastView.value : { queue: name, text: "" };
  // The search text is part of the URL, so that a search can be shared as a link.
  const [, , , linked = last.text] = route.value;
  const view: View = linked === last.text ? last : { queue: name, text: linked };
  const remember = (next: View) => {
    lastView.value = next;
    replaceRoute(
      next.text === "" ? queueLink(name, "failed") : link("queues", name, "failed", next.text),
    );
  };
  useEffect(() => remember(view), [view.text]);
  const search = useSearch(name, { text: view.text });
  const { letters, scanned, isComplete, isRunning, error } = search.state.value;
  const groups = useMemo(() => groupByError(letters), [letters]);
  const origins = useMemo(() => {
    const names = letters.flatMap(({ message }) => message?.replace(/\/\d+\/\d+$/, "") ?? []);
    return [...new Set(names)].slice(0, ORIGINS_MAX);
  }, [letters]);
  const group = groups.find(({ key }) => key === view.group);
  const shown = group?.letters ?? letters;
  const selection = useSelection(shown, keyOf);
  const { chosen } = selection;
  const show = (change: Partial<View>) => {
    remember({ ...view, ...change });
    selection.clear();
  };

  // The list does not refresh while the user works with it, unless it is empty.
  const waiting = messagesToSearch(queue, live.value!.queues);
  const isEmpty = letters.length === 0 && view.text === "";
  const hasMore = isComplete ? waiting > scanned : scanned === 0;
  const isOutdated = isEmpty && !isRunning && (error !== undefined || hasMore);
  useEffect(() => {
    if (isOutdated) search.restartSoon();
  }, [isOutdated]);

  if (isEmpty && isComplete) {
    return (
      <p class="nothing">
        No failed jobs. Jobs that run out of attempts, are rejected or expire are kept as dead
        letters in {deadLetterQueue}, and can be retried from here.
      </p>
    );
  }
  const mayRetry = mayRedrive(queue);
  const maySelect = mayRetry || mayCancel(deadLetterQueue);
  const apply = async (action: DeadLetterAction) => {
    search.forget(await applyToDeadLetters(name, action, chosen));
  };
  // The count of a shared dead-letter queue includes messages from other queues.
  const isShared = queue.deadLetterQueue !== undefined ||
    deadLetterQueue !== name && live.value!.queues.get(deadLetterQueue)?.forDeadLetters === true;
  const total = Math.max(waiting, letters.length);
  const all = `${isShared ? "up to " : ""}${pluralize(total, "dead letter")}`;
  const allCount = isShared ? "" : ` ${count(total)}`;
  const isWholeQueue = chosen.length === 0 && group === undefined && view.text === "";
  const deleteAll = async () => {
    // Delete by id where possible, which spares dead letters that have arrived since.
    if (isComplete) return search.forget(await applyToDeadLetters(name, "delete", letters));
    const request = endpoint("POST /v1/queues/{queue}/dead-letters:purge", { queue: name });
    // Purge only up to the newest dead letter loaded. A browser resends the request if the
    // connection breaks, which would otherwise delete later arrivals too.
    const until = letters.reduce((latest, { died = "" }) => died > latest ? died : latest, "");
    const { purged } = await fetchJson(request, until === "" ? {} : { query: { until } });
    search.restart();
    notify(
      purged === 0 ? "No dead letters were deleted" : `Deleted ${pluralize(purged, "dead letter")}`,
    );
  };
  return (
    <section aria-label="Dead letters">
      <div class="tools">
        <SearchBox
          label="Search errors and bodies"
          value={view.text}
          onSearch={(text) => show({ text, group: undefined })}
        />
        <button type="button" onClick={() => search.restart()}>Refresh</button>
      </div>
      <Coverage search={search} waiting={waiting} isFiltered={view.text !== ""} />
      <ErrorMessage error={error} />
      {mayRetry && origins.map((origin) => <DropWarning key={origin} queue={origin} />)}
      {groups.length > 0 && (
        <Groups
          groups={groups}
          current={group}
          onShow={(key) => show({ group: key })}
        />
      )}
      {maySelect && (
        <SelectionBar queue={name} selection={selection}>
          {chosen.length > 0 && (
            <DeadLetterActions {...{ queue, apply }} selected={chosen.length} />
          )}
          {isWholeQueue && (
            <>
              {mayRetry && (
                <ConfirmButton
                  kind="main"
                  question={`Retry all dead letters of ${name}?`}
                  consequences={
                    <p>
                      This redelivers{" "}
                      <strong>{all}</strong>. Jobs that fail again return here, and are not retried
                      a second time. The redrive continues if you close this page.
                    </p>
                  }
                  confirmLabel={`Retry ${all}`}
                  no="Cancel"
                  isLong
                  run={() => retryAll(name, total).finally(() => search.restart())}
                >
                  Retry all{allCount}
                </ConfirmButton>
              )}
              {hasPermission("manage", deadLetterQueue) && (
                <ConfirmDelete
                  what={`${isComplete ? pluralize(letters.length, "dead letter") : all} of ${name}`}
                  run={deleteAll}
                >
                  Delete all{isComplete ? ` ${count(letters.length)}` : allCount}
                </ConfirmDelete>
              )}
            </>
          )}
        </SelectionBar>
      )}
      {shown.length > 0 && (
        <VirtualTable
          label="Dead letters"
          items={shown}
          keyOf={keyOf}
          columns={columnsFor(maySelect ? selection : undefined)}
        />
      )}
    </section>
  );
}

interface DeadLetterActionsProps extends QueueProps {
  readonly selected: number;
  readonly apply: (action: DeadLetterAction) => Promise<void>;
}

/** The permitted actions for selected dead letters. */
export function DeadLetterActions({ queue, selected, apply }: DeadLetterActionsProps) {
  return (
    <>
      {mayRedrive(queue) && (
        <ActionButton kind="main" run={() => apply("retry")}>Retry {count(selected)}</ActionButton>
      )}
      {mayCancel(deadLetterQueueNameOf(queue)) && (
        <ConfirmDelete
          what={pluralize(selected, "dead letter")}
          run={() => apply("delete")}
        >
          Delete {count(selected)}
        </ConfirmDelete>
      )}
    </>
  );
}

interface CoverageProps {
  readonly search: Search;
  /** The messages in the dead-letter queue now. */
  readonly waiting: number;
  readonly isFiltered: boolean;
}

/** States which part of the dead-letter queue the list and its groups cover. */
function Coverage({ search, waiting, isFiltered }: CoverageProps) {
  const { letters, scanned, isComplete, isRunning, error } = search.state.value;
  // The live count lags behind a retry or deletion, so wait before reporting the difference as new
  // arrivals.
  const [isBehind, setBehind] = useState(false);
  useEffect(() => {
    setBehind(false);
    const timer = setTimeout(() => setBehind(true), COUNT_LAG_MS);
    return () => clearTimeout(timer);
  }, [scanned]);
  if (scanned === 0 && error !== undefined) return null;
  const part = isComplete
    ? (scanned === 1 ? "the only dead letter" : `all ${pluralize(scanned, "dead letter")}`)
    : `the newest ${count(scanned)}${
      waiting > scanned ? ` of ${count(waiting)}` : ""
    } dead letters`;
  const isFull = letters.length >= DEAD_LETTERS_MAX;
  return (
    <p class="why hint">
      <span role="status">
        {scanned === 0 && isRunning
          ? "Searching …"
          : isFiltered
          ? `${pluralize(letters.length, "match", "matches")} in ${part}.`
          : letters.length < scanned
          ? `Showing this queue's ${count(letters.length)} among ${part} in a shared queue.`
          : `Showing ${part}.`}
        {isComplete && waiting > scanned && isBehind &&
          ` ${count(waiting - scanned)} more have arrived.`}
        {!isComplete && isFull && " The list is full: narrow the search to reach older ones."}
      </span>
      {isRunning && scanned > 0 && (
        <button
          type="button"
          class="small"
          onClick={() => search.stop()}
        >
          Stop
        </button>
      )}
      {!isRunning && !isComplete && !isFull && (
        <button
          type="button"
          class="small"
          onClick={() => search.finish()}
        >
          {isFiltered ? "Search the rest" : "Load the rest"}
        </button>
      )}
    </p>
  );
}

interface GroupsProps {
  readonly groups: readonly ErrorGroup<DeadLetterMatch>[];
  readonly current: ErrorGroup<DeadLetterMatch> | undefined;
  readonly onShow: (key: string | undefined) => void;
}

/** A click on a group shows only its dead letters, and another click shows all again. */
function Groups({ groups, current, onShow }: GroupsProps) {
  const [max, setMax] = useState(GROUPS_INITIAL);
  const shown = groups.filter((group, i) => i < max || group === current);
  const more = pluralize(groups.length - shown.length, "more error");
  return (
    <div class="card groups" role="group" aria-label="Errors">
      {shown.map(({ key, title, reason, letters }) => (
        <button
          type="button"
          class="group"
          key={key}
          title={title}
          aria-pressed={key === current?.key}
          onClick={() => onShow(key === current?.key ? undefined : key)}
        >
          <strong>{count(letters.length)}</strong> <span>{title}</span>{" "}
          <small>{title !== reasonTitle(reason) && reasonTitle(reason)}</small>
        </button>
      ))}
      {shown.length < groups.length &&
        (max < GROUPS_MAX
          ? <button type="button" class="small" onClick={() => setMax(GROUPS_MAX)}>{more}</button>
          : <small class="small">{more}. Search to find them.</small>)}
    </div>
  );
}

/** A one-line preview of a body. */
function previewOf({ body, bodyBase64 }: Pick<Message, "body" | "bodyBase64">) {
  if (body === undefined) return <em>bytes {bodyBase64}</em>;
  return body === "" ? <em>empty</em> : oneLine(body);
}

function columnsFor(selection: Selection<DeadLetterMatch> | undefined): Column<DeadLetterMatch>[] {
  return [
    {
      name: "Job",
      width: 260,
      cell: (letter) => {
        const { id, message = id, died } = letter;
        return (
          <span class="pick">
            {selection?.checkbox(letter, message)}
            <span>
              <a href={messageLink(id)} title={message}>{letter.jobId ?? message}</a>
              {died !== undefined && (
                <small class="narrow">
                  <RelativeTime at={died} />
                </small>
              )}
              <span class="below">{errorTitle(letter)}</span>
              <span class="below preview">{previewOf(letter)}</span>
            </span>
          </span>
        );
      },
    },
    {
      name: "Error",
      isWide: true,
      cell: (letter) => <span title={letter.detail}>{errorTitle(letter)}</span>,
    },
    {
      name: "Body",
      isWide: true,
      cell: (letter) => <span class="preview">{previewOf(letter)}</span>,
    },
    {
      name: "Attempts",
      width: 80,
      isNumber: true,
      isWide: true,
      cell: ({ deliveries }) => typeof deliveries === "number" ? count(deliveries) : "–",
    },
    {
      name: "Failed",
      width: 110,
      isWide: true,
      cell: ({ died }) => died === undefined ? "–" : <RelativeTime at={died} />,
    },
  ];
}
