/**
 * One message: where it is, why it waits, what it says, and what has happened to it.
 *
 * @module
 */

import { isDeadLetterQueue, originOfDead } from "../../queue/format/queue_name.ts";
import { ask, path } from "../api/ask.ts";
import type {
  Explanation,
  FoundMessage,
  Happening,
  Message,
  MessageHistory,
} from "../api/json_forms.ts";
import { BodyView } from "../parts/body_view.tsx";
import { Action, Risk } from "../parts/buttons.tsx";
import { Card, type Mood, StateBadge, Trouble } from "../parts/marks.tsx";
import { Why } from "../parts/why.tsx";
import { type Answer, useAnswer } from "../state/answers.ts";
import { change } from "../state/orders.ts";
import { live } from "../state/live.ts";
import { redrive } from "../state/redrive.ts";
import { goTo, messageLink, queueLink } from "../state/route.ts";
import { may } from "../state/session.ts";
import { ago, moment, span } from "../words/numbers.ts";

/** What happened: a colour, the words before and after whoever did it, and what it means. */
const HAPPENINGS: {
  readonly [H in Happening["what"]]: readonly [mood: Mood, words: string, means?: string];
} = {
  published: ["calm", "Published by"],
  leased: ["busy", "Delivered to"],
  acked: ["good", "Acked by", "it is done"],
  nacked: ["warn", "Nacked by", "it comes again"],
  rejected: ["bad", "Rejected by", "it does not come again"],
  returned: ["calm", "Given back by", "it comes again"],
  leaseExpired: ["warn", "The lease was over of", "it comes again"],
  sessionTimedOut: ["warn", "Lost the connection to", "it comes again"],
  dead: ["bad", "Moved to the dead letters by"],
  expired: ["bad", "Expired by"],
  dropped: ["bad", "Dropped by", "the queue was full"],
  removed: ["bad", "Removed by"],
  purged: ["bad", "Purged by"],
  replayed: ["calm", "Replayed by", "a copy came back into the queue"],
};

interface MessageProps {
  readonly queue: string;
  readonly partition: string;
  readonly offset: string;
}

/** What one can see of a message changes without a number of its queue, in milliseconds. */
const OLD_MS = 5_000;

export function MessagePage({ queue, partition, offset }: MessageProps) {
  const place = path`/queues/${queue}/messages/${partition}/${offset}`;
  const id = `${queue}/${partition}/${offset}`;
  const found = useAnswer<FoundMessage>(`GET ${place}`, {}, { everyMs: OLD_MS });
  const why = useAnswer<{ explanations: readonly Explanation[] }>(
    `GET ${place}/explanation`,
    {},
    { stamp: found.value?.state, everyMs: OLD_MS },
  );
  const history = useAnswer<MessageHistory>(
    `GET ${place}/history`,
    {},
    { stamp: found.value?.state, everyMs: OLD_MS },
  );
  const { state, message } = found.value ?? {};
  const death = message && state !== "acked" ? deathOf(message) : undefined;
  if (message !== undefined && death !== undefined) {
    return <DeadLetterPage queue={queue} place={place} message={message} death={death} />;
  }
  return (
    <article>
      <header class="title">
        <h2>{id}</h2>
        {state !== undefined && <StateBadge state={state} />}
        {may("manage", queue) && (state === "ready" || state === "delayed") && (
          <Risk
            asks={`Remove ${id}?`}
            loses={<p>The message will be gone for good. It does not become a dead letter.</p>}
            yes="Remove the message"
            run={async () => {
              const { removal } = await ask<{ removal: string }>(`DELETE ${place}`);
              goTo(queueLink(queue, "messages"));
              return removal === "removed" ? `${id} is removed` : `${id} was gone before`;
            }}
          >
            Remove
          </Risk>
        )}
        <a href={queueLink(queue, "messages")}>All messages</a>
      </header>
      <Trouble error={found.error ?? why.error} />
      {why.value?.explanations.map((one) => (
        <Why
          key={one.reason}
          explanation={{ ...one, sentence: one.sentence.replace(`${id} `, "It ") }}
          queue={queue}
        />
      ))}
      <div class="columns">
        {message !== undefined && (
          <Card title="Body">
            <BodyView message={message} name={id.replaceAll(/[^\w.-]/g, "-")} />
          </Card>
        )}
        <div>
          {message !== undefined && <Details message={message} />}
          <History queue={queue} history={history} />
        </div>
      </div>
    </article>
  );
}

const DEAD_PREFIX = "flowmq-dead-";

/** The dead-letter headers of a message. Any publisher can set them, so each may be missing or malformed. */
interface Death {
  readonly queue: string;
  readonly reason: string;
  readonly partition?: string;
  readonly offset?: string;
  readonly deliveries?: string;
  readonly at?: string;
  readonly detail?: string;
}

const DEATH_TITLES: ReadonlyMap<string, string> = new Map([
  ["maxDeliveries", "Failed too often"],
  ["rejected", "Rejected"],
  ["expired", "Expired"],
]);

function deathOf({ headers }: Message): Death | undefined {
  const { queue, reason, ...others } = Object.fromEntries(
    Object.entries(headers).filter(([name]) => name.startsWith(DEAD_PREFIX))
      .map(([name, value]) => [name.slice(DEAD_PREFIX.length), value]),
  );
  return queue === undefined || reason === undefined ? undefined : { ...others, queue, reason };
}

interface DeadLetterProps {
  /** The dead-letter queue. */
  readonly queue: string;
  /** The path of the message in the API. */
  readonly place: string;
  readonly message: Message;
  readonly death: Death;
}

/** A dead letter: the error first, then the attempts and the payload. */
function DeadLetterPage({ queue, place, message, death }: DeadLetterProps) {
  const { id, state } = message;
  const { queue: origin, partition = "", offset = "", deliveries, at = "", detail } = death;
  const original = /^\d+\/\d+$/.test(`${partition}/${offset}`)
    ? `${origin}/${partition}/${offset}`
    : undefined;
  const mayReadHistory = original !== undefined && live.value?.queues.has(origin) === true &&
    may("consume", origin);
  const history = useAnswer<MessageHistory>(
    mayReadHistory
      ? `GET ${path`/queues/${origin}/messages/${partition}/${offset}/history`}`
      : undefined,
  );
  // The queue whose list of dead letters has this one.
  const owner = live.value?.queues.get(queue)?.forDeadLetters === true
    ? queue
    : isDeadLetterQueue(queue)
    ? originOfDead(queue)
    : origin;
  const list = queueLink(owner, "dead-letters");
  const retry = async (): Promise<string> => {
    const done = await redrive(owner, { ids: [id] }, 1);
    goTo(list);
    return done;
  };
  const remove = async (): Promise<string> => {
    const { removal } = await ask<{ removal: string }>(`DELETE ${place}`);
    goTo(list);
    return removal === "removed" ? `${id} is deleted` : `${id} was already gone`;
  };
  const headers = Object.fromEntries(
    Object.entries(message.headers).filter(([name]) => !name.startsWith(DEAD_PREFIX)),
  );
  return (
    <article>
      <header class="title">
        <h2>Dead letter {id}</h2>
        {state === "leased" && <StateBadge state={state} />}
        {state !== "leased" && may("publish", origin) && (
          <Action kind="main" run={retry}>Retry</Action>
        )}
        {state !== "leased" && may("manage", queue) && (
          <Risk
            asks={`Delete ${id}?`}
            loses={<p>The dead letter cannot be retried or restored afterwards.</p>}
            yes="Delete the dead letter"
            no="Cancel"
            run={remove}
          >
            Delete message
          </Risk>
        )}
        <a href={list}>All dead letters</a>
      </header>
      <Card title="Error">
        <p>
          <strong>{DEATH_TITLES.get(death.reason) ?? death.reason}</strong> in{" "}
          {original === undefined ? origin : <a href={messageLink(original)}>{original}</a>}
          {!Number.isNaN(Date.parse(at)) && <>, {moment(at)} ({ago(at)})</>}
        </p>
        {detail === undefined
          ? <p class="nothing">No consumer reported an error.</p>
          : <pre class="error-detail">{detail}</pre>}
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
  const facts: [string, string | null | undefined][] = [
    [isDead ? "Arrived" : "Published", `${moment(publishedAt)}, ${ago(publishedAt)}`],
    ["Deliveries", isDead ? undefined : String(deliveryCount)],
    ["Key", key],
    ["Due", dueAt && moment(dueAt)],
    ["Held by", lease && `${lease.client || "a client"} until ${moment(lease.endsAt)}`],
    ...Object.entries(options).map(([name, value]): [string, string] => [
      name.replace(/Ms$/, ""),
      name === "atMs"
        ? moment(new Date(Number(value)).toISOString())
        : name.endsWith("Ms")
        ? span(Number(value))
        : String(value),
    ]),
  ];
  return (
    <Card title="Details">
      <dl class="facts">
        {facts.map(([name, value]) =>
          value && (
            <div key={name}>
              <dt>{name}</dt>
              <dd>{value}</dd>
            </div>
          )
        )}
        {Object.entries(headers).map(([name, value]) => (
          <div key={`header ${name}`}>
            <dt>
              <code>{name}</code>
            </dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
    </Card>
  );
}

const DAY_MS = 86_400_000;

interface HistoryProps {
  readonly title?: string;
  readonly queue: string;
  readonly history: Answer<MessageHistory>;
}

function History({ title = "What happened", queue, history }: HistoryProps) {
  const { value, error, reload } = history;
  const keep = async () => {
    const done = await change(queue, { historyMs: DAY_MS });
    await reload();
    return done;
  };
  return (
    <Card title={title}>
      <Trouble error={error} />
      {value?.historyMs === 0 && (
        <p class="why">
          {queue} keeps no history.{" "}
          {may("manage", queue) && (
            <Action kind="small" run={keep}>Keep what happens from now on for a day</Action>
          )}
        </p>
      )}
      {value !== undefined && value.historyMs > 0 && value.happenings.length === 0 && (
        <p class="nothing">Nothing in the last {span(value.historyMs)}.</p>
      )}
      <ol class="timeline">
        {value?.happenings.map((happening, i) => <Step key={i} {...happening} />)}
      </ol>
    </Card>
  );
}

function Step({ what, at, client, deliveryCount, detail }: Happening) {
  // A later node may know of more that can happen.
  const [mood, words, means] = HAPPENINGS[what] ?? ["calm", what];
  const who = client === undefined ? "" : client || "a client without a name";
  return (
    <li class={mood}>
      <time dateTime={at} title={at}>{moment(at)}</time>
      <p>
        {who === "" ? words.replace(/ (by|to|of)$/, "") : `${words} ${who}`}
        {means !== undefined && `: ${means}`}
        {deliveryCount !== undefined && <small>delivery {deliveryCount}</small>}
      </p>
      {detail !== undefined && <blockquote>{detail}</blockquote>}
    </li>
  );
}
