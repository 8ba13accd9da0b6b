/**
 * Lists the messages of a queue by state, oldest first, without leasing them.
 *
 * @module
 */

import { useState } from "preact/hooks";
import { endpoint } from "../api/request.ts";
import type { Message } from "../../http/common/shapes.ts";
import { ErrorMessage, StateBadge } from "../components/common.tsx";
import { type Column, VirtualTable } from "../components/virtual_table.tsx";
import { useResource } from "../state/resource.ts";
import { goTo, isJobId, messageLink, placeOf, route, withoutQueue } from "../state/route.ts";
import { hasPermission } from "../state/session.ts";
import { escapeControls } from "../format/bodies.ts";
import { age, ago, count, until } from "../format/numbers.ts";
import { mayReadJobs, Progress } from "./job.tsx";
import { MessagePage, RunNow } from "./message.tsx";
import type { QueueProps } from "./queue.tsx";

const STATES = ["ready", "leased", "delayed"] as const;

/** The initial list size, and the larger size that the user can request. */
const PAGE_SIZES = [100, 1_000];

/** The length of a body preview, in bytes. */
const PREVIEW_BYTES = 200;

export function Messages({ queue }: QueueProps) {
  const [, , , partition, offset] = route.value;
  const { name } = queue;
  const denied = <p class="nothing">Viewing messages requires the permission consume={name}.</p>;
  if (!mayReadJobs(name)) return denied;
  if (partition === "jobs" && offset !== undefined) {
    return <CustomJob key={offset} queue={name} jobId={offset} />;
  }
  if (partition !== undefined && offset !== undefined) {
    return (
      <MessagePage
        key={`${partition}/${offset}`}
        queue={name}
        partition={partition}
        offset={offset}
      />
    );
  }
  if (hasPermission("consume", name)) return <MessageList queue={queue} />;
  return (
    <section aria-label="Messages">
      <div class="tools">
        <FindJob queue={name} />
      </div>
      {denied}
    </section>
  );
}

/** The page of the message that a custom id names now. */
function CustomJob(path: { queue: string; jobId: string }) {
  const { value, error } = useResource(endpoint("GET /v1/queues/{queue}/jobs/{jobId}", path), {}, {
    everyMs: 10_000,
  });
  if (value === undefined) return <ErrorMessage error={error} />;
  return <MessagePage key={value.messageId} {...placeOf(value.messageId)!} />;
}

/** Opens a job by its id, also one that has finished and is no longer listed. */
function FindJob({ queue }: { queue: string }) {
  const open = (event: SubmitEvent): void => {
    event.preventDefault();
    const id = String(new FormData(event.currentTarget as HTMLFormElement).get("job")).trim();
    goTo(messageLink(isJobId(id) ? id : `${queue}/${id.includes("/") ? id : `jobs/${id}`}`));
  };
  return (
    <form class="tools find-job" onSubmit={open}>
      <input
        name="job"
        required
        pattern="\s*((.+/)?\d{1,15}/\d{1,15}|(.+/jobs/)?[^\/]+)\s*"
        title={`A job id, such as ${queue}/0/17 or 0/17, or a custom id`}
        placeholder="Job id"
        aria-label="Job id"
        autocomplete="off"
        autocapitalize="off"
      />
      <button type="submit">Find job</button>
    </form>
  );
}

function MessageList({ queue }: QueueProps) {
  const { name } = queue;
  const [state, setState] = useState<string>("");
  const [key, setKey] = useState("");
  const [offset, setOffset] = useState("");
  const [max, setMax] = useState(PAGE_SIZES[0]!);
  const all = queue.ready + queue.leased + queue.delayed;
  const { value, error, reload } = useResource(
    endpoint("GET /v1/queues/{queue}/messages", { queue: name }),
    { state, key, offset, max, preview: PREVIEW_BYTES },
    {
      stamp: [queue.published, queue.acked, queue.ready, queue.leased, queue.delayed].join(),
      // Progress changes no count.
      ...queue.leased > 0 && { everyMs: 5_000 },
    },
  );
  const messages = value?.messages;
  return (
    <section aria-label="Messages" class="messages">
      <div class="tools">
        <span class="switch" role="group" aria-label="Filter by state">
          <button type="button" aria-pressed={state === ""} onClick={() => setState("")}>
            All <small>{count(all)}</small>
          </button>
          {STATES.map((one) => (
            <button
              type="button"
              key={one}
              aria-pressed={state === one}
              onClick={() => setState(one)}
            >
              {one} <small>{count(queue[one])}</small>
            </button>
          ))}
        </span>
        <input
          type="search"
          placeholder="Filter by key"
          aria-label="Filter by key"
          onChange={(event) => setKey(event.currentTarget.value)}
        />
        <input
          type="number"
          min="0"
          placeholder="From offset"
          aria-label="From offset"
          onChange={(event) => setOffset(event.currentTarget.value)}
        />
        <FindJob queue={name} />
      </div>
      <ErrorMessage error={error} />
      {messages !== undefined && (
        <VirtualTable
          label="Messages"
          items={messages}
          keyOf={({ id }) => id}
          columns={columnsFor(name, reload, messages.some(({ state }) => state === "delayed"))}
        />
      )}
      {messages?.length === 0 && <p class="nothing">No matching messages.</p>}
      {messages?.length === max && max < PAGE_SIZES.at(-1)! && (
        <p class="nothing">
          <button type="button" onClick={() => setMax(PAGE_SIZES.at(-1)!)}>Show more</button>
        </p>
      )}
      {messages?.length === PAGE_SIZES.at(-1) && (
        <p class="hint">
          Showing the oldest{" "}
          {count(PAGE_SIZES.at(-1)!)}. Enter an offset above to see later messages.
        </p>
      )}
    </section>
  );
}

/** A one-line preview of a body. */
export function previewOf({ body, bodyBase64 }: Pick<Message, "body" | "bodyBase64">) {
  if (body === undefined) return <em>bytes {bodyBase64}</em>;
  return body === "" ? <em>empty</em> : escapeControls(body).replaceAll(/\s+/g, " ");
}

function columnsFor(
  queue: string,
  reload: () => Promise<void>,
  hasDelayed: boolean,
): Column<Message>[] {
  const runNow: Column<Message> = {
    name: "Action",
    width: 92,
    cell: (message) =>
      message.state === "delayed" && (
        <RunNow queue={queue} message={message} reload={reload} isSmall />
      ),
  };
  return hasDelayed && hasPermission("manage", queue) ? [...COLUMNS, runNow] : COLUMNS;
}

function State({ message }: { message: Message }) {
  const { jobId, state, dueAt, lease, startedAt, progress } = message;
  return (
    <>
      {jobId !== undefined && <code>{escapeControls(withoutQueue(jobId))}</code>}
      <StateBadge state={state} />
      {dueAt !== undefined && <small>{until(dueAt)}</small>}
      {lease !== undefined && <small>{lease.client || "a client"}</small>}
      {startedAt !== undefined && <small>running for {age(startedAt, Date.now())}</small>}
      {lease !== undefined && progress !== undefined && <Progress value={progress} />}
    </>
  );
}

const COLUMNS: Column<Message>[] = [
  {
    name: "Message",
    cell: (message) => (
      <>
        <span class="condition">
          <a href={messageLink(message.id)}>{message.partition}/{message.offset}</a>
          <State message={message} />
        </span>
        <span class="below preview">{previewOf(message)}</span>
      </>
    ),
  },
  { name: "Published", isWide: true, width: 110, cell: ({ publishedAt }) => ago(publishedAt) },
  { name: "Key", isWide: true, width: 120, cell: ({ key }) => key ?? "–" },
  {
    name: "Deliveries",
    width: 90,
    isNumber: true,
    isWide: true,
    cell: ({ deliveryCount }) => count(deliveryCount),
  },
  {
    name: "Body",
    isWide: true,
    cell: (message) => <span class="preview">{previewOf(message)}</span>,
  },
];
