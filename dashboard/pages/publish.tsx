/**
 * The form that publishes a message.
 *
 * @module
 */

import { useState } from "preact/hooks";
import { endpoint, fetchJson } from "../api/request.ts";
import { Dialog } from "../components/dialog.tsx";
import { notify } from "../state/notices.ts";
import { goTo, queueLink } from "../state/route.ts";
import { useRequest } from "../state/use_request.ts";

interface PublishProps {
  /** The target queue. If omitted, the form has a field for it. */
  readonly queue?: string;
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

export function Publish({ queue, kind, onPublished }: PublishProps) {
  const [isOpen, setOpen] = useState(false);
  const [submit, isBusy] = useRequest(async (event: SubmitEvent) => {
    const formData = new FormData(event.currentTarget as HTMLFormElement);
    const text = (name: string) => String(formData.get(name) ?? "");
    const target = queue ?? text("queue").trim();
    const header = text("headers").split("\n").filter((line) => line.trim() !== "");
    const options = Object.fromEntries(OPTIONS.map(([name]) => [name, text(name).trim()]));
    const { id, duplicate } = await fetchJson(
      endpoint("POST /v1/queues/{queue}/messages", { queue: target }),
      {
        query: { ...options, header },
        // A Blob, because the browser would add `text/plain` to a string body, and that would
        // become a message header.
        body: new Blob([text("body")]),
        headers: isJson(text("body")) ? { "content-type": "application/json" } : {},
      },
    );
    notify(duplicate ? `Not stored: it is a duplicate of ${id}` : `Published ${id}`);
    setOpen(false);
    onPublished?.();
    if (queue === undefined) goTo(queueLink(target));
  });
  return (
    <>
      <button type="button" class={kind} onClick={() => setOpen(true)}>Publish a message</button>
      {isOpen && (
        <Dialog
          title={queue === undefined ? "Publish a message" : `Publish to ${queue}`}
          onClose={() => setOpen(false)}
        >
          <form onSubmit={submit}>
            {queue === undefined && (
              <label>
                Queue
                <input name="queue" required autocomplete="off" />
              </label>
            )}
            <label>
              Body
              <textarea name="body" rows={6} spellcheck={false} />
              <small>Stored as entered. For JSON, the content type is set automatically.</small>
            </label>
            <details>
              <summary>Key, delay, priority, debounce, headers</summary>
              <div class="fields">
                {OPTIONS.map(([name, label, help]) => (
                  <label key={name}>
                    {label}
                    <input name={name} autocomplete="off" />
                    <small>{help}</small>
                  </label>
                ))}
                <label class="full">
                  Headers
                  <textarea name="headers" rows={2} spellcheck={false} />
                  <small>NAME: VALUE, one per line</small>
                </label>
              </div>
            </details>
            <p class="choices">
              <button type="button" onClick={() => setOpen(false)}>Cancel</button>
              <button type="submit" class="main" disabled={isBusy}>Publish</button>
            </p>
          </form>
        </Dialog>
      )}
    </>
  );
}

function isJson(body: string): boolean {
  try {
    return typeof JSON.parse(body) === "object";
  } catch {
    return false;
  }
}
