/**
 * The job batches whose completion jobs are in a queue, and the page of one batch.
 *
 * @module
 */

import { useMemo, useState } from "preact/hooks";
import { isFinished } from "../../../../format/job_batch.ts";
import type { Batch } from "../../http/api/batches.ts";
import type { Job } from "../../http/common/job_json.ts";
import type { LiveQueueStats } from "../../http/common/shapes.ts";
import { endpoint, fetchJson } from "../api/request.ts";
import { ConfirmButton } from "../components/buttons.tsx";
import {
  Card,
  ErrorMessage,
  Facts,
  Figure,
  RelativeTime,
  StateBadge,
} from "../components/common.tsx";
import { Switch } from "../components/inputs.tsx";
import { type Column, VirtualTable } from "../components/virtual_table.tsx";
import { notify } from "../state/notices.ts";
import { type Resource, useResource } from "../state/resource.ts";
import { batchLink, messageLink, type Place, queueLink, route } from "../state/route.ts";
import { hasPermission, mayCancel } from "../state/session.ts";
import { escapeControls } from "../format/bodies.ts";
import type { BatchRole } from "../format/jobs.ts";
import { ago, count, formatTime, pluralize, until } from "../format/numbers.ts";
import type { QueueProps } from "./queue.tsx";

/** Whether a queue has batches. A new batch counts as a delayed message, which triggers a check. */
export function useHasBatches(queue: LiveQueueStats | undefined): boolean {
  const { value } = useResource(
    queue && endpoint("GET /v1/queues/{queue}/batches", { queue: queue.name }),
    { limit: 1 },
    { stamp: queue?.delayed === 0, everyMs: 30_000 },
  );
  return value !== undefined && value.batches.length > 0;
}

function batchRefreshMs({ value, error }: Resource<Batch>): number {
  return error?.code === "batchNotFound" || value && isFinished(value.state) ? 30_000 : 1_000;
}

/** Polls a batch. Without a place, nothing is fetched. */
export function useBatch(place: Place | undefined): Resource<Batch> {
  const batch = useResource(
    place && endpoint("GET /v1/queues/{queue}/batches/{partition}/{offset}", place),
    {},
    { everyMs: batchRefreshMs },
  );
  const { value: _, ...withoutStatus } = batch;
  return batch.error?.code === "batchNotFound" ? withoutStatus : batch;
}

/** Links a member or a completion job to its batch. */
export function BatchLink({ batchId, role }: BatchRole) {
  return (
    <p class="sentence">
      {role === "member" ? "Member of" : "Completion job of"}{" "}
      <a href={batchLink(batchId)}>batch {batchId}</a>.
    </p>
  );
}

export function Batches({ queue: { name } }: QueueProps) {
  const [, , , partition, offset] = route.value;
  if (partition === undefined || offset === undefined) return <BatchList queue={name} />;
  return (
    <BatchPage key={`${partition}/${offset}`} queue={name} partition={partition} offset={offset} />
  );
}

/** A queue can have tens of thousands of batches, so a long list is refreshed less often. */
function listRefreshMs({ value }: Resource<{ readonly batches: readonly Batch[] }>): number {
  return Math.max(3_000, 3 * (value?.batches.length ?? 0));
}

function BatchList({ queue }: { queue: string }) {
  const [filter, setFilter] = useState("All");
  const onlyUnfinished = filter === "Unfinished";
  const { value, error } = useResource(
    endpoint("GET /v1/queues/{queue}/batches", { queue }),
    { unfinished: onlyUnfinished ? "true" : undefined },
    { everyMs: listRefreshMs },
  );
  const [typed, setTyped] = useState("");
  const search = typed.trim();
  const batches = useMemo(
    () => value?.batches.filter(({ id }) => `/${id}`.endsWith(`/${search}`) || !search).reverse(),
    [value, search],
  );
  return (
    <section aria-label="Batches" class="batches">
      <div class="tools">
        <Switch
          label="Filter by state"
          choices={["All", "Unfinished"]}
          value={filter}
          onChange={setFilter}
        />
        <input
          type="search"
          value={typed}
          placeholder="Find by id, such as 0/17"
          aria-label="Find a batch by id"
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
        {value !== undefined && (
          <span class="hint">{pluralize(value.batches.length, "batch", "batches")}</span>
        )}
      </div>
      <ErrorMessage error={error} />
      {batches?.length === 0 && (
        <p class="nothing">
          No {onlyUnfinished && "unfinished "}batches{" "}
          {search ? `have the id ${search}` : "complete"} in {queue}.
        </p>
      )}
      {batches !== undefined && batches.length > 0 && (
        <VirtualTable
          label="Batches"
          items={batches}
          keyOf={({ id }) => id}
          columns={COLUMNS}
        />
      )}
    </section>
  );
}

const COLUMNS: Column<Batch>[] = [
  {
    name: "Batch",
    cell: ({ id, state }) => (
      <span class="condition">
        <a href={batchLink(id)}>{id.split("/").slice(-2).join("/")}</a>
        <StateBadge state={state} />
      </span>
    ),
  },
  { name: "Progress", isWide: true, cell: (batch) => <BatchProgress batch={batch} /> },
  {
    name: "Finished",
    width: 130,
    isNumber: true,
    cell: ({ total, pending }) => `${count(total - pending)} of ${count(total)}`,
  },
  { name: "Failed", width: 70, isNumber: true, cell: ({ failed }) => count(failed) },
  {
    name: "Created",
    isWide: true,
    width: 110,
    cell: ({ createdAt }) => <RelativeTime at={createdAt} />,
  },
  {
    name: "Expires",
    isWide: true,
    width: 110,
    cell: ({ state, expiresAt }) =>
      isFinished(state) ? "–" : <RelativeTime at={expiresAt} isAhead />,
  },
];

function BatchProgress({ batch: { state, total, pending } }: { batch: Batch }) {
  // A maximum of 0 is invalid, and a batch can complete without members.
  const max = Math.max(total, 1);
  const value = state === "completed" ? max : total - pending;
  return <progress max={max} value={value} aria-label="Finished members" />;
}

const STATE_DESCRIPTIONS: { readonly [State in Batch["state"]]: string } = {
  open: "The batch is not sealed yet, so its total can still grow.",
  sealed: "The batch ends when all members have finished.",
  completed: "All members have finished.",
  failed: "A member failed, so the completion job is dead-lettered.",
  canceled: "The batch was canceled, and so are its unfinished members.",
  expired: "The batch did not finish in time. Its unfinished members keep running.",
  removed: "The completion job was removed, and never runs. Unfinished members keep running.",
  replaced:
    "A newer batch with the same key replaced it before it was sealed. Its members are canceled, and its completion job never runs.",
};

const FAILURE_RULES: { readonly [Rule in Batch["onFailure"]]: string } = {
  fail: "Fail the batch",
  cancel: "Cancel the other members",
  continue: "Continue",
};

function BatchPage(place: Place) {
  const { queue, partition, offset } = place;
  const id = `${queue}/${partition}/${offset}`;
  const { value: batch, error, reload } = useBatch(place);
  const isCancelable = hasPermission("publish", queue) || mayCancel(queue);
  return (
    <article>
      <header class="title">
        <h2>Batch {id}</h2>
        {batch !== undefined && <StateBadge state={batch.state} />}
        {batch !== undefined && !isFinished(batch.state) && isCancelable && (
          // The key closes an open confirmation if the queue is recreated and the id is reused.
          <CancelBatch key={batch.createdAt} place={place} batch={batch} reload={reload} />
        )}
        <a href={queueLink(queue, "batches")}>All batches</a>
      </header>
      {error?.code === "batchNotFound"
        ? <p class="nothing">Batch {id} not found. It never existed, or its record has expired.</p>
        : <ErrorMessage error={error} />}
      {batch !== undefined && (
        <div class="columns">
          <Members batch={batch} />
          <BatchDetails batch={batch} />
        </div>
      )}
      {batch !== undefined && <MemberList place={place} batch={batch} />}
    </article>
  );
}

function Members({ batch }: { batch: Batch }) {
  const { state, reason, total, pending, succeeded, failed, canceled, skipped } = batch;
  return (
    <Card title="Members">
      <dl class="figures">
        <Figure name="Succeeded" kind="out">{count(succeeded)}</Figure>
        <Figure name="Failed" kind={failed > 0 ? "dead" : ""}>{count(failed)}</Figure>
        <Figure name="Canceled">{count(canceled)}</Figure>
        <Figure name="Skipped">{count(skipped)}</Figure>
        <Figure name="Pending" kind="ready">{count(pending)}</Figure>
      </dl>
      <p class="meter">
        <BatchProgress batch={batch} />
        {count(total - pending)} of {count(total)} finished
      </p>
      <p class="hint">
        {reason === undefined ? STATE_DESCRIPTIONS[state] : `The batch failed: ${reason}.`}
        {isFinished(state) && pending > 0 && " The counts are from the moment the batch ended."}
      </p>
    </Card>
  );
}

/** The most failed members, and the most others, that are listed. */
const MEMBERS_MAX = 200;

/** The first members of a batch, the failed ones first. */
function MemberList({ place, batch: { total, pending, failed } }: { place: Place; batch: Batch }) {
  const list = endpoint("GET /v1/queues/{queue}/batches/{partition}/{offset}/members", place);
  const first = useResource(list, { limit: MEMBERS_MAX }, { stamp: `${total} ${pending}` });
  const failures = useResource(
    failed > 0 && total > MEMBERS_MAX ? list : undefined,
    { state: "failed", limit: Math.min(failed, MEMBERS_MAX) },
    { stamp: failed },
  );
  const all = [...failures.value?.members ?? [], ...first.value?.members ?? []];
  const members = [...new Map(all.map((one) => [one.id, one])).values()]
    .sort((a, b) => Number(b.state === "failed") - Number(a.state === "failed"));
  if (members.length === 0) return <ErrorMessage error={first.error} />;
  return (
    <>
      <VirtualTable
        label="Members"
        items={members}
        keyOf={({ id }) => id}
        columns={MEMBER_COLUMNS}
      />
      {first.value?.next !== undefined && (
        <p class="hint">To list all members, run: flowmq batch members</p>
      )}
    </>
  );
}

const MEMBER_COLUMNS: Column<Pick<Job, "id" | "jobId" | "error"> & { readonly state: string }>[] = [
  {
    name: "Member",
    cell: ({ id, jobId = id, state }) => (
      <span class="condition">
        <a href={messageLink(id)}>{escapeControls(jobId)}</a>
        <StateBadge state={state} />
      </span>
    ),
  },
  {
    name: "Last error",
    cell: ({ error = "" }) => <span class="preview">{escapeControls(error)}</span>,
  },
];

function BatchDetails({ batch }: { batch: Batch }) {
  const { id, state, onFailure, createdAt, expiresAt, finishedAt } = batch;
  return (
    <Card title="Details">
      <Facts
        facts={[
          ["Completion job", <a key="job" href={messageLink(id)}>{id}</a>],
          ["On failure", FAILURE_RULES[onFailure]],
          ["Created", `${formatTime(createdAt)}, ${ago(createdAt)}`],
          ["Expires", !isFinished(state) && `${formatTime(expiresAt)}, ${until(expiresAt)}`],
          ["Finished", finishedAt && `${formatTime(finishedAt)}, ${ago(finishedAt)}`],
        ]}
      />
    </Card>
  );
}

interface CancelBatchProps {
  readonly place: Place;
  readonly batch: Batch;
  readonly reload: () => Promise<void>;
}

function CancelBatch({ place, batch: { id, pending }, reload }: CancelBatchProps) {
  const cancel = async (): Promise<void> => {
    const { state } = await fetchJson(
      endpoint("POST /v1/queues/{queue}/batches/{partition}/{offset}:cancel", place),
    );
    if (state === "canceled") notify(`Canceled batch ${id}`);
    else notify(`Batch ${id} was not canceled: it had already ended as ${state}`, true);
    await reload();
  };
  return (
    <ConfirmButton
      kind="danger"
      question={`Cancel batch ${id}?`}
      consequences={
        <>
          <p>
            <strong>{pluralize(pending, "pending member")}</strong>{" "}
            will be canceled in all queues, including running members and any that are added later.
          </p>
          <p>The completion job is dead-lettered.</p>
        </>
      }
      confirmLabel="Cancel the batch"
      no="Keep the batch"
      run={cancel}
    >
      Cancel batch
    </ConfirmButton>
  );
}
