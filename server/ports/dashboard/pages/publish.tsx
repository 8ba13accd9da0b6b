/**
 * The form that publishes a message.
 *
 * @module
 */

import { endpoint, fetchJson } from "../api/request.ts";
import { FormButton } from "../components/buttons.tsx";
import { Field } from "../components/inputs.tsx";
import { pluralize } from "../format/numbers.ts";
import { notify } from "../state/notices.ts";
import { goTo, queueLink } from "../state/route.ts";

interface PublishProps {
  /** The target queue. If it and `topic` are omitted, the form has a field for it. */
  readonly queue?: string;
  readonly topic?: string;
  readonly kind?: string;
  readonly onPublished?: () => void;
}

/** The publish options, by query parameter name. */
const OPTIONS = [
  ["key", "Key", "Messages with the same key are delivered in order"],
  ["delay", "Delay", "Time before delivery, such as 10s, 5m or 1h30m"],
  ["ttl", "TTL", "The message expires after this time"],
  ["priority", "Priority", "0 to 15: higher priorities are delivered first"],
  ["unique", "Deduplication key", "A duplicate of an unfinished message is not stored"],
  [
    "debounce",
    "Debounce",
    "Replaces the waiting message with this deduplication key, and waits this long",
  ],
  ["debounce-max", "Max debounce", "The longest wait, from the first message of a burst"],
] as const;

/** A topic keeps no messages, so it cannot compare a new one with those that wait. */
const TOPIC_OPTIONS = OPTIONS.slice(0, 4);

/** The lines of a text area with one header per line. */
export function headerLines(text: string): string[] {
  return text.split("\n").filter((line) => line.trim() !== "");
}

export function Publish({ queue, topic, kind, onPublished }: PublishProps) {
  const destination = queue ?? topic;
  const fields = topic === undefined ? OPTIONS : TOPIC_OPTIONS;
  const publish = async (text: (name: string) => string) => {
    const target = queue ?? text("queue").trim();
    const header = headerLines(text("headers"));
    const options = Object.fromEntries(fields.map(([name]) => [name, text(name).trim()]));
    const routing = { header, "routing-key": text("routing-key").trim() };
    const routed = topic === undefined
      ? undefined
      : await fetchJson(endpoint("GET /v1/topics/{topic}/route", { topic }), { query: routing });
    const { id, duplicate } = await fetchJson(
      topic === undefined
        ? endpoint("POST /v1/queues/{queue}/messages", { queue: target })
        : endpoint("POST /v1/topics/{topic}/messages", { topic }),
      {
        query: { ...options, ...routing },
        // A Blob, because the browser would add `text/plain` to a string body, and that would
        // become a message header.
        body: new Blob([text("body")]),
        headers: isJson(text("body")) ? { "content-type": "application/json" } : {},
      },
    );
    const queues = routed && routed.queues.length + routed.unlisted;
    if (queues === 0) notify("Published, but no subscription matches", true);
    else if (queues) notify(`Published to ${pluralize(queues, "queue")}`);
    else notify(duplicate ? `Not stored: it is a duplicate of ${id}` : `Published ${id}`);
    onPublished?.();
    if (destination === undefined) goTo(queueLink(target));
  };
  const title = destination === undefined ? "Publish a message" : `Publish to ${destination}`;
  return (
    <FormButton
      label="Publish a message"
      kind={kind}
      title={title}
      submitLabel="Publish"
      run={publish}
    >
      {topic !== undefined && <Field label="Routing key" name="routing-key" />}
      {destination === undefined && <Field label="Queue" name="queue" required />}
      <Field label="Body" name="body" rows={6}>
        Stored as entered. For JSON, the content type is set automatically.
      </Field>
      <details>
        <summary>Key, delay, priority, {topic === undefined && "debounce, "}headers</summary>
        <div class="fields">
          {fields.map(([name, label, help]) => (
            <Field key={name} label={label} name={name}>{help}</Field>
          ))}
          <Field label="Headers" name="headers" rows={2} isFull>NAME: VALUE, one per line</Field>
        </div>
      </details>
    </FormButton>
  );
}

function isJson(body: string): boolean {
  try {
    return typeof JSON.parse(body) === "object";
  } catch {
    return false;
  }
}
