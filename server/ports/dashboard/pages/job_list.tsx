/**
 * Lists the jobs of a queue in one state, in pages, with the actions that apply to that state.
 *
 * @module
 */

import { useLayoutEffect, useState } from "preact/hooks";
import { isRecordedState } from "../../../../format/job_status.ts";
import { deadLetterQueueOf } from "../../../../format/queue_name.ts";
import { parseLossless } from "../../../../lib/text/lossless_json.ts";
import { endpoint } from "../api/request.ts";
import type { ListedJobJson as ListedJob } from "../../http/common/job_json.ts";
import { ActionButton, ConfirmDelete } from "../components/buttons.tsx";
import { ErrorMessage, RelativeTime } from "../components/common.tsx";
import { Outcomes, type Selection, SelectionBar, useSelection } from "../components/selection.tsx";
import { type Column, VirtualTable } from "../components/virtual_table.tsx";
import { deadLetterQueueNameOf } from "../state/dead_letter_counts.ts";
import { applyToJobs, type JobAction } from "../state/job_actions.ts";
import { live } from "../state/live.ts";
import { applyToDeadLetters } from "../state/redrive.ts";
import { useResource } from "../state/resource.ts";
import { linkWith, messageLink, parameters, placeOf, withoutQueue } from "../state/route.ts";
import { hasPermission, mayCancel, mayRedrive } from "../state/session.ts";
import { oneLine } from "../format/bodies.ts";
import { errorTitle } from "../format/errors.ts";
import { count, formatDuration, pluralize } from "../format/numbers.ts";
import { DeadLetterActions, DeadLetters } from "./dead_letters.tsx";
import { ConfirmCancel, Progress } from "./job.tsx";
import { activeFilters, FindJob, JobFilters } from "./job_filters.tsx";
import type { QueueProps } from "./queue.tsx";

export type State = ListedJob["state"];

/** The time that the list shows for each state, and the column after it. */
const VIEWS = {
  waiting: { time: "Published", field: "publishedAt", detail: undefined },
  scheduled: { time: "Due", field: "dueAt", detail: undefined },
  retrying: { time: "Next attempt", field: "dueAt", detail: "Last error" },
  running: { time: "Started", field: "startedAt", detail: "Progress" },
  completed: { time: "Finished", field: "finishedAt", detail: "Result" },
  failed: { time: "Failed", field: "finishedAt", detail: "Error" },
  canceled: { time: "Canceled", field: "finishedAt", detail: "Last error" },
} as const satisfies Record<State, object>;

/** The refresh interval in milliseconds. Progress and a further failed attempt change no count. */
const REFRESH_MS = 5_000;

interface JobsProps extends QueueProps {
  readonly state: State;
}

function useQueueInfo(queue: string, isNeeded: boolean) {
  const what = isNeeded ? endpoint("GET /v1/queues/{queue}", { queue }) : undefined;
  return useResource(what, {}, { everyMs: REFRESH_MS });
}

export function Jobs({ queue, state }: JobsProps) {
  const source = state === "failed" ? deadLetterQueueNameOf(queue) : queue.name;
  const mayList = hasPermission("consume", source);
  // The search of dead letters groups them by error, but has neither filters nor an order.
  const isSearch = state === "failed" && activeFilters().length === 0 && !parameters.value.order;
  // A recreated queue reuses message ids. The id of the queue is loaded before the rows, so an
  // action on rows of an earlier queue is rejected.
  const { value: info, error } = useQueueInfo(source, mayList && !isSearch);
  // Dead letters stay in the default dead-letter queue after the queue is given another one.
  const former = deadLetterQueueOf(queue.name);
  const hasFormer = state === "failed" && former !== source && live.value!.queues.has(former);
  const { value: formerInfo } = useQueueInfo(former, hasFormer && mayList && !isSearch);
  const queueIds = { [former]: formerInfo?.id, [source]: info?.id };
  const listKey = JSON.stringify([queueIds, parameters.value]);
  return (
    <section aria-label={`Jobs: ${state}`} class="jobs" tabIndex={-1}>
      <div class="tools">
        {mayList && <JobFilters />}
        <FindJob queue={queue.name} />
      </div>
      <Outcomes queue={queue.name} />
      {state === "retrying" && info?.settings.resultTtlMs === 0 && (
        <p class="hint">To see the errors of these jobs, turn on the setting "Keep job results".</p>
      )}
      {!mayList
        ? <p class="nothing">Viewing {state} jobs requires the permission consume={source}.</p>
        : isSearch
        ? <DeadLetters queue={queue} />
        : (info ?? error) && <JobList {...{ queue, state, queueIds }} key={listKey} />}
    </section>
  );
}

function keyOf({ messageId }: ListedJob): string {
  return messageId;
}

/** A link to the page of a cursor. The list is replaced, so the focus moves to its section. */
function PageLink({ cursor, children }: { cursor: string; children: string }) {
  const focusList = ({ currentTarget }: { currentTarget: HTMLElement }): void => {
    currentTarget.closest("section")!.focus({ preventScroll: true });
    scrollTo(0, 0);
  };
  const href = linkWith({ ...parameters.value, cursor });
  return <a class="button" href={href} onClick={focusList}>{children}</a>;
}

/** The ids of the queues that hold the listed messages, by name. */
type QueueIds = Readonly<Record<string, number | undefined>>;

function JobList({ queue, state, queueIds }: JobsProps & { queueIds: QueueIds }) {
  const { name, published, acked, ready, leased, delayed, dead } = queue;
  const { value, error, reload } = useResource(
    endpoint("GET /v1/queues/{queue}/jobs", { queue: name }),
    { ...parameters.value, state },
    {
      stamp: [published, acked, ready, leased, delayed, dead].join(),
      everyMs: REFRESH_MS,
      parse: parseLossless,
    },
  );
  const [page, setPage] = useState(value);
  const selection = useSelection(page?.jobs ?? [], keyOf);
  // The rows are frozen while any is selected, so that a refresh cannot change the selection.
  const isFrozen = selection.chosen.length > 0;
  useLayoutEffect(() => {
    if (!isFrozen) setPage(value);
  }, [value, isFrozen]);
  const { jobs = [], cursor, isPartial, notice } = page ?? {};

  const queueIdOf = ({ messageId }: ListedJob) => queueIds[placeOf(messageId)!.queue];
  const targets = selection.chosen
    .map((job) => ({ id: job.messageId, message: job.id, queueId: queueIdOf(job) }));
  const finish = async (action: Promise<unknown>): Promise<void> => {
    await action;
    selection.clear();
    await reload();
  };
  const apply = (action: JobAction) => finish(applyToJobs(name, action, targets));
  const number = count(targets.length);
  const what = pluralize(targets.length, "job");
  const isDelayed = state === "scheduled" || state === "retrying";
  const mayPromote = isDelayed && hasPermission("manage", name);
  const maySelect = jobs.every((job) => queueIdOf(job) !== undefined) &&
    (state === "failed"
      ? mayRedrive(queue) || mayCancel(deadLetterQueueNameOf(queue))
      : !isRecordedState(state) && mayCancel(name));
  const actions = state === "failed"
    ? (
      <DeadLetterActions
        queue={queue}
        selected={targets.length}
        apply={(action) => finish(applyToDeadLetters(name, action, targets))}
      />
    )
    : (
      <>
        {mayPromote && (
          <ActionButton kind="main" run={() => apply("promote")}>Run {number} now</ActionButton>
        )}
        <ConfirmCancel what={what} run={() => apply("cancel")}>Cancel {number}</ConfirmCancel>
        {state !== "running" && (
          <ConfirmDelete what={what} run={() => apply("delete")}>Delete {number}</ConfirmDelete>
        )}
      </>
    );
  const columns = columnsFor(state, maySelect ? selection : undefined);
  return (
    <>
      <ErrorMessage error={error} />
      {notice !== undefined && <p class="nothing sentence">{notice}</p>}
      {maySelect && (
        <SelectionBar queue={name} selection={selection}>
          {isFrozen && actions}
        </SelectionBar>
      )}
      {jobs.length > 0
        ? (
          <VirtualTable
            label="Jobs"
            items={jobs}
            keyOf={keyOf}
            columns={columns}
          />
        )
        : page !== undefined && !isPartial && notice === undefined && (
          <p class="nothing">
            No {parameters.value.cursor && "more "}
            {state} jobs{activeFilters().length > 0 && " match the filters"}.
          </p>
        )}
      <p class="why hint">
        {isPartial && "The search stopped at its limit. More jobs may match."}
        {parameters.value.cursor && <PageLink cursor="">First page</PageLink>}
        {cursor !== undefined && (
          <PageLink cursor={cursor}>{isPartial ? "Continue the search" : "Next page"}</PageLink>
        )}
      </p>
    </>
  );
}

function detailOf({ state, progress, resultPreview, error, reason }: ListedJob) {
  if (state === "running") return progress !== undefined && <Progress value={progress} />;
  if (state === "completed") return <span class="preview">{oneLine(resultPreview ?? "")}</span>;
  return (error ?? reason) && <span title={error}>{errorTitle({ reason, detail: error })}</span>;
}

function durationOf({ durationMs: ms }: ListedJob): string {
  return ms === undefined ? "–" : ms < 1_000 ? `${ms} ms` : formatDuration(ms);
}

function columnsFor(state: State, selection: Selection<ListedJob> | undefined) {
  const { time, field, detail } = VIEWS[state];
  const timeOf = ({ [field]: at }: ListedJob) =>
    at && <RelativeTime at={at} isAhead={field === "dueAt"} />;
  const bodyOf = (job: ListedJob) => <span class="preview">{oneLine(job.bodyPreview ?? "")}</span>;
  // The name of the queue is omitted, because a long one would hide the rest.
  const idOf = ({ id }: ListedJob) => id.split("/").slice(-2).join("/");
  const nameOf = (job: ListedJob) => (
    <span class="pick">
      {selection?.checkbox(job, job.id)}
      <span>
        <a href={messageLink(state === "failed" ? job.messageId : job.id)}>
          {idOf(job)} {job.jobId !== undefined && <code>{oneLine(withoutQueue(job.jobId))}</code>}
        </a>
        <small class="below">
          {time} {timeOf(job)}, {pluralize(job.attempts, "attempt")}
          {job.key !== undefined && `, key ${oneLine(job.key)}`}
        </small>
        <span class="below">{detail && detailOf(job) || bodyOf(job)}</span>
      </span>
    </span>
  );
  const others: (Column<ListedJob> | false)[] = [
    { name: "Key", width: 120, cell: ({ key }) => oneLine(key ?? "–") },
    { name: "Attempts", width: 80, isNumber: true, cell: ({ attempts }) => count(attempts) },
    { name: time, width: 110, cell: timeOf },
    isRecordedState(state) && { name: "Duration", width: 90, cell: durationOf },
    detail !== undefined && { name: detail, cell: detailOf },
    !isRecordedState(state) && { name: "Body", cell: bodyOf },
  ];
  const wide = others.filter((one) => one !== false).map((one) => ({ ...one, isWide: true }));
  return [{ name: "Job", width: 200, cell: nameOf }, ...wide];
}
