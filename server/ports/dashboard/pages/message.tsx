/**
 * The message page: its state, why it is waiting, its job, its content and its history.
 *
 * @module
 */

import type { ComponentChildren } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { isFinished } from "../../../../format/job_batch.ts";
import { JOB_ID_HEADER } from "../../../../format/job_record.ts";
import { isPendingJob } from "../../../../format/job_status.ts";
import { isDeadLetterQueue, sourceQueueOf } from "../../../../format/queue_name.ts";
import { endpoint } from "../api/request.ts";
import type { HistoryEventJson, Message, MessageHistory } from "../../http/common/shapes.ts";
import { BodyView } from "../components/body_view.tsx";
import { ActionButton, ConfirmDelete } from "../components/buttons.tsx";
import { DropWarning } from "../components/drop_warning.tsx";
import {
  Card,
  ErrorMessage,
  type Fact,
  Facts,
  StateBadge,
  type Tone,
} from "../components/common.tsx";
import { ExplanationLine } from "../components/explanation.tsx";
import { type Resource, useResource } from "../state/resource.ts";
import { deadLetterCountOf, deadLetterQueueNameOf } from "../state/dead_letter_counts.ts";
import { useSearch } from "../state/dead_letter_search.ts";
import { applyToJob } from "../state/job_actions.ts";
import { change } from "../state/queue_actions.ts";
import { live } from "../state/live.ts";
import { applyToDeadLetters, type DeadLetterAction } from "../state/redrive.ts";
import { goTo, messageLink, type Place, placeOf, queueLink, route } from "../state/route.ts";
import { hasPermission, mayCancel } from "../state/session.ts";
import { escapeControls } from "../format/bodies.ts";
import { errorText, reasonTitle } from "../format/errors.ts";
import { type BatchRole, batchRoleOf, listStateOf, visibleHeaders } from "../format/jobs.ts";
import { ago, count, formatDuration, formatTime } from "../format/numbers.ts";
import { BatchLink, useBatch } from "./batches.tsx";
import { ConfirmCancel, JobCard, mayReadJobs, ResultCard, TextBlock, useJob } from "./job.tsx";

/**
 * For each history event: a color, the text before the client's name, and an optional explanation.
 */
const EVENT_LABELS: {
  readonly [H in HistoryEventJson["what"]]: readonly [mood: Tone, words: string, means?: string];
} = {
  published: ["calm", "Published by"],
  leased: ["busy", "Delivered to"],
  acked: ["good", "Acked by"],
  nacked: ["warn", "Nacked by"],
  rejected: ["bad", "Rejected by"],
  returned: ["calm", "Released by"],
  leaseExpired: ["warn", "Lease expired at"],
  sessionTimedOut: ["warn", "Lost the connection to"],
  dead: ["bad", "Dead-lettered by"],
  expired: ["bad", "Expired by"],
  dropped: ["bad", "Dropped by", "the queue was full"],
  removed: ["bad", "Deleted by"],
  canceled: ["bad", "Canceled by"],
  replaced: ["calm", "Replaced by"],
  purged: ["bad", "Purged by"],
  replayed: ["calm", "Replayed by", "a copy was added to the queue"],
};

/**
 * The refresh interval in milliseconds. A message can change without any change in its queue's
 * counts.
 */
const REFRESH_MS = 5_000;

/** The page of the message or custom job id in the route. */
export function RoutedMessage({ queue }: { queue: string }) {
  const [, , , partition = "", offset = ""] = route.value;
  if (!mayReadJobs(queue)) {
    return <p class="nothing">Viewing messages requires the permission consume={queue}.</p>;
  }
  return partition === "jobs"
    ? <CustomJob key={offset} queue={queue} jobId={offset} />
    : <MessagePage key={`${partition}/${offset}`} {...{ queue, partition, offset }} />;
}

/** The page of the message that a custom id names now. */
function CustomJob(path: { queue: string; jobId: string }) {
  const { value, error } = useResource(
    endpoint("GET /v1/queues/{queue}/jobs/{jobId}", path),
    {},
    { everyMs: 10_000 },
  );
  if (value === undefined) return <ErrorMessage error={error} />;
  return <MessagePage key={value.messageId} {...placeOf(value.messageId)!} />;
}

function MessagePage({ queue, partition, offset }: Place) {
  const id = `${queue}/${partition}/${offset}`;
  const place = { queue, partition, offset };
  // A publisher may read the job, but not the message.
  const mayRead = hasPermission("consume", queue);
  const job = useJob(place);
  const status = job.value;
  // A redriven job continues as a new message, which has its body and takes its actions.
  const newestId = status?.messageId ?? id;
  const newest = placeOf(newestId) ?? place;
  const found = useResource(
    mayRead ? endpoint("GET /v1/queues/{queue}/messages/{partition}/{offset}", newest) : undefined,
    {},
    { everyMs: REFRESH_MS },
  );
  const why = useResource(
    mayRead
      ? endpoint("GET /v1/queues/{queue}/messages/{partition}/{offset}/explanation", newest)
      : undefined,
    {},
    { stamp: found.value?.state, everyMs: REFRESH_MS },
  );
  const history = useResource(
    mayRead
      ? endpoint("GET /v1/queues/{queue}/messages/{partition}/{offset}/history", place)
      : undefined,
    {},
    { stamp: found.value?.state, everyMs: REFRESH_MS },
  );
  const { state, message } = found.value ?? {};
  const { value: info } = useResource(endpoint("GET /v1/queues/{queue}", { queue }));
  const reload = async (): Promise<void> => {
    await Promise.all([found.reload(), why.reload(), history.reload()]);
  };
  // The job is polled more often than the message. Keep the two from contradicting each other.
  useEffect(() => {
    if (state !== undefined) void reload();
  }, [status?.state]);
  const ownRole = message && batchRoleOf(message);
  // A batch has the id of its completion job, so it can be found without the message's headers.
  const mayBeCompletion = message === undefined
    ? !mayRead || state === "gone"
    : ownRole?.batchId === id;
  const { value: batch } = useBatch(mayBeCompletion ? place : undefined);
  const role: BatchRole | undefined = ownRole ?? (batch && { batchId: id, role: "completion" });
  const holdsBatch = batch !== undefined && !isFinished(batch.state);
  const death = message && state !== "acked" ? deadLetterHeadersOf(message) : undefined;
  // Used as a key, so that an open confirmation closes if the queue is recreated and the id is
  // reused.
  const queueId = message?.queueId ?? info?.id;
  if (message !== undefined && death !== undefined) {
    return <DeadLetterPage key={queueId} queue={queue} message={message} death={death} />;
  }
  const explanations = why.value?.explanations.map((one) => (
    <ExplanationLine
      key={one.reason}
      explanation={{ ...one, sentence: one.sentence.replace(`${newestId} `, "It ") }}
      queue={queue}
    />
  ));
  const listState = listStateOf(status);
  const headline = status?.state === "delayed" ? listState : status?.state ?? state;
  const list = queueLink(queue, listState);
  const target = { id: newestId, message: message?.headers[JOB_ID_HEADER] ?? id, queueId };
  const fileName = id.replaceAll(/[^\w.-]/g, "-");
  return (
    <article>
      <header class="title">
        <h2>{id}</h2>
        {headline !== undefined && <StateBadge state={headline} />}
        {hasPermission("manage", queue) && message?.state === "delayed" && !holdsBatch && (
          <ActionButton kind="main" run={() => applyToJob("promote", target).then(found.reload)}>
            Run now
          </ActionButton>
        )}
        {mayCancel(queue) && status !== undefined && isPendingJob(status.state) && (
          <ConfirmCancel
            key={`${queueId} ${newestId}`}
            what={`job ${newestId}`}
            holdsBatch={holdsBatch}
            run={() => applyToJob("cancel", target).then(job.reload)}
          >
            Cancel job
          </ConfirmCancel>
        )}
        {mayCancel(queue) && (state === "ready" || state === "delayed") && (
          <ConfirmDelete
            key={`delete ${queueId} ${newestId}`}
            what={newestId}
            run={() => applyToJob("delete", target).then(() => goTo(list))}
          >
            Delete message
          </ConfirmDelete>
        )}
        <a href={list}>All {listState} jobs</a>
      </header>
      <ErrorMessage error={found.error ?? why.error} />
      {role !== undefined && <BatchLink {...role} />}
      {state !== "gone" && !holdsBatch && explanations}
      <JobCard
        queue={queue}
        job={job}
        resultTtlMs={info?.settings.resultTtlMs}
        originalId={message?.headers[JOB_ID_HEADER]}
        holdsBatch={holdsBatch}
      />
      {state === "gone" &&
        (status === undefined ? job.error !== undefined : status.state === "failed") && (
        <DeadLetterLink queue={queue} id={newestId} shownError={status?.error}>
          {status === undefined && explanations}
        </DeadLetterLink>
      )}
      {status !== undefined && <ResultCard job={status} name={fileName} />}
      {mayRead
        ? (
          <div class="columns">
            {message !== undefined && (
              <Card title="Body">
                <BodyView message={message} name={fileName} />
              </Card>
            )}
            <div>
              {message !== undefined && <Details message={message} />}
              <History queue={queue} history={history} />
            </div>
          </div>
        )
        : <p class="hint">Viewing the message requires the permission consume={queue}.</p>}
    </article>
  );
}

interface DeadLetterLinkProps {
  readonly queue: string;
  readonly id: string;
  /** An error that the page already shows. */
  readonly shownError: string | undefined;
  readonly children: ComponentChildren;
}

/**
 * Links to the dead letter of a message that has left its queue. Without one, it shows its
 * children.
 */
function DeadLetterLink(
  { queue, id, shownError, children }: DeadLetterLinkProps,
) {
  const { queues } = live.value!;
  const numbers = queues.get(queue)!;
  const place = deadLetterQueueNameOf(numbers);
  const waiting = place !== queue && hasPermission("consume", place)
    ? deadLetterCountOf(numbers, queues)
    : 0;
  const search = useSearch(waiting > 0 ? queue : undefined, { message: id });
  const { letters: [letter], scanned, isComplete, isRunning, error } = search.state.value;
  // Search once more, because the dead letter arrives a moment after the message has left its
  // queue.
  const hasRetried = useRef(false);
  useEffect(() => {
    if (letter !== undefined || !isComplete || hasRetried.current) return;
    hasRetried.current = true;
    search.restartSoon();
  }, [waiting]);
  if (letter !== undefined) {
    return (
      <Card title="Dead-lettered">
        <p>
          <strong>{reasonTitle(letter.reason)}</strong>. It is now the dead letter{" "}
          <a href={messageLink(letter.id)}>{letter.id}</a>.
        </p>
        {letter.detail !== undefined && letter.detail !== shownError && (
          <pre class="error-detail">{escapeControls(letter.detail)}</pre>
        )}
      </Card>
    );
  }
  return (
    <>
      {children}
      <ErrorMessage error={error} />
      {waiting > 0 && !isComplete &&
        (isRunning ? <p class="hint">Searching the dead letters …</p> : (
          <p class="why">
            {scanned > 0 && `It is not among the newest ${count(scanned)} dead letters.`}
            <button type="button" class="small" onClick={() => search.finish()}>
              Search the rest
            </button>
          </p>
        ))}
    </>
  );
}

const DEAD_PREFIX = "flowmq-dead-";

/**
 * The dead-letter headers of a message. Any publisher can set them, so each may be missing or
 * malformed.
 */
interface DeadLetterHeaders {
  readonly queue: string;
  readonly reason: string;
  readonly partition?: string;
  readonly offset?: string;
  readonly deliveries?: string;
  readonly at?: string;
  readonly detail?: string;
  readonly stack?: string;
}

function deadLetterHeadersOf({ headers }: Message): DeadLetterHeaders | undefined {
  const { queue, reason, ...others } = Object.fromEntries(
    Object.entries(headers).filter(([name]) => name.startsWith(DEAD_PREFIX))
      .map(([name, value]) => [name.slice(DEAD_PREFIX.length), value]),
  );
  return queue === undefined || reason === undefined ? undefined : { ...others, queue, reason };
}

interface DeadLetterProps {
  /** The dead-letter queue. */
  readonly queue: string;
  readonly message: Message;
  readonly death: DeadLetterHeaders;
}

/** A dead letter: the error first, then the attempts and the payload. */
function DeadLetterPage({ queue, message, death }: DeadLetterProps) {
  const { id, state } = message;
  const { queue: origin, partition = "", offset = "", deliveries, at = "", detail, stack } = death;
  const original = /^\d+\/\d+$/.test(`${partition}/${offset}`)
    ? `${origin}/${partition}/${offset}`
    : undefined;
  const mayReadHistory = original !== undefined && live.value?.queues.has(origin) === true &&
    hasPermission("consume", origin);
  const history = useResource(
    mayReadHistory
      ? endpoint("GET /v1/queues/{queue}/messages/{partition}/{offset}/history", {
        queue: origin,
        partition,
        offset,
      })
      : undefined,
  );
  // The queue whose dead-letter tab lists this message.
  const owner = live.value?.queues.get(queue)?.forDeadLetters === true
    ? queue
    : isDeadLetterQueue(queue)
    ? sourceQueueOf(queue)
    : origin;
  const role = batchRoleOf(message);
  const list = queueLink(owner, "failed");
  const apply = async (action: DeadLetterAction): Promise<void> => {
    const target = { ...message, message: original };
    if ((await applyToDeadLetters(owner, action, [target])).length > 0) goTo(list);
  };
  const headers = Object.fromEntries(
    Object.entries(message.headers).filter(([name]) => !name.startsWith(DEAD_PREFIX)),
  );
  return (
    <article>
      <header class="title">
        <h2>Dead letter {id}</h2>
        {state === "leased" && <StateBadge state={state} />}
        {state !== "leased" && hasPermission("publish", origin) && (
          <ActionButton
            kind="main"
            run={() => apply("retry")}
          >
            Retry
          </ActionButton>
        )}
        {state !== "leased" && mayCancel(queue) && (
          <ConfirmDelete
            what={id}
            run={() => apply("delete")}
          >
            Delete message
          </ConfirmDelete>
        )}
        <a href={list}>All failed jobs</a>
      </header>
      {hasPermission("publish", origin) && <DropWarning queue={origin} />}
      {role !== undefined && <BatchLink {...role} />}
      <Card title="Error">
        <p>
          <strong>{reasonTitle(death.reason)}</strong> in{" "}
          {original === undefined ? origin : <a href={messageLink(original)}>{original}</a>}
          {!Number.isNaN(Date.parse(at)) && <>, {formatTime(at)} ({ago(at)})</>}
        </p>
        {detail === undefined
          ? <p class="nothing">No consumer reported an error.</p>
          : <pre class="error-detail">{escapeControls(detail)}</pre>}
        {stack !== undefined && <TextBlock kind="error-stack" label="Stack trace" text={stack} />}
      </Card>
      <History
        title={deliveries === undefined ? "Attempts" : `Attempts: ${deliveries}`}
        queue={origin}
        history={history}
      />
      <div class="columns">
        <Card title="Payload">
          <BodyView message={message} name={id.replaceAll(/[^\w.-]/g, "-")} />
        </Card>
        <Details message={{ ...message, headers }} isDead />
      </div>
    </article>
  );
}

function Details({ message, isDead }: { message: Message; isDead?: boolean }) {
  const { key, headers, options, deliveryCount, publishedAt, dueAt, lease } = message;
  const facts: Fact[] = [
    [isDead ? "Arrived" : "Published", `${formatTime(publishedAt)}, ${ago(publishedAt)}`],
    ["Deliveries", isDead ? undefined : String(deliveryCount)],
    ["Key", key],
    ["Due", dueAt && formatTime(dueAt)],
    ["Leased by", lease && `${lease.client || "a client"} until ${formatTime(lease.endsAt)}`],
    ...Object.entries(options).map(([name, value]): [string, string] => [
      name.replace(/Ms$/, ""),
      name === "atMs"
        ? formatTime(new Date(Number(value)).toISOString())
        : name.endsWith("Ms")
        ? formatDuration(Number(value))
        : String(value),
    ]),
    ...visibleHeaders(headers).map((
      [name, value],
    ): Fact => [<code key={name}>{escapeControls(name)}</code>, value || " "]),
  ];
  return (
    <Card title="Details">
      <Facts facts={facts} />
    </Card>
  );
}

const DAY_MS = 86_400_000;

interface HistoryProps {
  readonly title?: string;
  readonly queue: string;
  readonly history: Resource<MessageHistory>;
}

function History({ title = "History", queue, history }: HistoryProps) {
  const { value, error, reload } = history;
  const enableHistory = async () => {
    const done = await change(queue, { historyMs: DAY_MS });
    await reload();
    return done;
  };
  return (
    <Card title={title}>
      <ErrorMessage error={error} />
      {value?.historyMs === 0 && (
        <p class="why">
          {queue} keeps no history.{" "}
          {hasPermission("manage", queue) && (
            <ActionButton kind="small" run={enableHistory}>Keep history for one day</ActionButton>
          )}
        </p>
      )}
      {value !== undefined && value.historyMs > 0 && value.happenings.length === 0 && (
        <p class="nothing">No events in the last {formatDuration(value.historyMs)}.</p>
      )}
      <ol class="timeline">
        {value?.happenings.map((event, i) => <TimelineEvent key={i} {...event} />)}
      </ol>
    </Card>
  );
}

function TimelineEvent({ what, at, client, deliveryCount, detail }: HistoryEventJson) {
  // During a rolling upgrade, a newer node may send other event types.
  const [mood, words, means] = EVENT_LABELS[what] ?? ["calm", what];
  const actor = client === undefined ? "" : client || "an unnamed client";
  return (
    <li class={mood}>
      <time dateTime={at} title={at}>{formatTime(at)}</time>
      <p>
        {actor === "" ? words.replace(/ (by|to|at)$/, "") : `${words} ${actor}`}
        {means !== undefined && `: ${means}`}
        {deliveryCount !== undefined && <small>attempt {deliveryCount}</small>}
      </p>
      {detail !== undefined && (
        <blockquote>{what === "dead" ? reasonTitle(detail) : errorText(detail)}</blockquote>
      )}
    </li>
  );
}
