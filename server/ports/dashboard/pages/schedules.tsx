/**
 * The schedules of a queue or topic, and when each is due next.
 *
 * @module
 */

import { useState } from "preact/hooks";
import { parseDuration, writeDuration } from "../../../../lib/text/times.ts";
import { ApiError, type Endpoint, endpoint, fetchJson } from "../api/request.ts";
import type { Schedule } from "../../http/common/shapes.ts";
import { ActionButton, ConfirmButton } from "../components/buttons.tsx";
import { Dialog } from "../components/dialog.tsx";
import { Badge, ErrorMessage, RelativeTime, WideTable } from "../components/common.tsx";
import { useResource } from "../state/resource.ts";
import { notify } from "../state/notices.ts";
import { hasPermission } from "../state/session.ts";
import { useRequest } from "../state/use_request.ts";
import { bytes, count, formatTime } from "../format/numbers.ts";
import type { QueueProps } from "./queue.tsx";

export function Schedules({ queue }: QueueProps) {
  return <ScheduleList name={queue.name} />;
}

/** @param name A queue name, or with `isTopic` the `topic:NAME` of a topic. */
export function ScheduleList({ name, isTopic = false }: { name: string; isTopic?: boolean }) {
  const { value, error, reload } = useResource(
    endpoint("GET /v1/queues/{queue}/schedules", { queue: name }),
    {},
    { everyMs: 10_000 },
  );
  const schedules = value?.schedules ?? [];
  return (
    <section aria-label="Schedules">
      {isTopic && <h2>Schedules</h2>}
      {hasPermission("publish", name) && (
        <div class="tools">
          <NewSchedule queue={name} isTopic={isTopic} onAdded={reload} />
        </div>
      )}
      <ErrorMessage error={error} />
      {value !== undefined && schedules.length === 0 && (
        <p class="nothing">
          No schedules. A schedule publishes a message at a fixed interval or on a cron expression.
        </p>
      )}
      {schedules.length > 0 && (
        <div class="card">
          <WideTable label="List of schedules">
            <thead>
              <tr>
                <th scope="col">Schedule</th>
                <th scope="col">When</th>
                <th scope="col">Next run</th>
                <th scope="col" class="wide">Last run</th>
                <th scope="col" class="number wide">Published</th>
                <th scope="col" class="number wide">Body</th>
                <th scope="col">
                  <span class="unseen">Actions</span>
                </th>
              </tr>
            </thead>
            <tbody>
              {schedules.map((one) => (
                <Row key={one.id} queue={name} schedule={one} reload={reload} />
              ))}
            </tbody>
          </WideTable>
        </div>
      )}
    </section>
  );
}

interface RowProps {
  readonly queue: string;
  readonly schedule: Schedule;
  readonly reload: () => Promise<void>;
}

function Row({ queue, schedule, reload }: RowProps) {
  const { id, cron, timeZone, everyMs, paused, nextAt, lastAt, fired, bodyBytes } = schedule;
  const change = async (request: Endpoint<unknown>, done: string) => {
    await fetchJson(request);
    await reload();
    return `${done} schedule ${id}`;
  };
  return (
    <tr>
      <th scope="row">{id}</th>
      <td>
        {cron === undefined ? `every ${writeDuration(everyMs ?? 0)}` : (
          <>
            <code>{cron}</code> {timeZone ?? "UTC"}
          </>
        )}
      </td>
      <td>
        {paused ? <Badge mood="warn">paused</Badge> : nextAt === null ? "–" : (
          <>
            <RelativeTime at={nextAt} isAhead /> <small class="wide">{formatTime(nextAt)}</small>
          </>
        )}
      </td>
      <td class="wide">{lastAt === null ? "–" : <RelativeTime at={lastAt} />}</td>
      <td class="number wide">{count(fired - (schedule.skipped ?? 0))}</td>
      <td class="number wide">{bytes(bodyBytes)}</td>
      <td class="choices">
        {(hasPermission("manage", queue) || hasPermission("publish", queue)) && (
          <>
            <ActionButton
              kind="small"
              run={() =>
                paused
                  ? change(
                    endpoint("POST /v1/queues/{queue}/schedules/{schedule}:resume", {
                      queue,
                      schedule: id,
                    }),
                    "Resumed",
                  )
                  : change(
                    endpoint("POST /v1/queues/{queue}/schedules/{schedule}:pause", {
                      queue,
                      schedule: id,
                    }),
                    "Paused",
                  )}
            >
              {paused ? "Resume" : "Pause"}
            </ActionButton>
            <ConfirmButton
              kind="small"
              question={`Remove the schedule ${id}?`}
              consequences={
                <p>
                  The schedule stops publishing. Messages that it has already published are kept.
                </p>
              }
              confirmLabel="Remove schedule"
              run={() =>
                change(
                  endpoint("DELETE /v1/queues/{queue}/schedules/{schedule}", {
                    queue,
                    schedule: id,
                  }),
                  "Removed",
                )}
            >
              Remove
            </ConfirmButton>
          </>
        )}
      </td>
    </tr>
  );
}

/** Five space-separated fields are a cron expression. Anything else is an interval. */
function timingOf(when: string, timeZone: string): object {
  if (when.trim().split(/\s+/).length >= 5) {
    return { cron: when.trim(), ...(timeZone === "" ? {} : { timeZone }) };
  }
  try {
    return { everyMs: parseDuration(when) };
  } catch (error) {
    throw new ApiError(`Invalid interval "${when}": ${(error as Error).message}`, 400, "", false);
  }
}

function NewSchedule(
  { queue, isTopic, onAdded }: { queue: string; isTopic: boolean; onAdded: () => Promise<void> },
) {
  const [isOpen, setOpen] = useState(false);
  const [submit, isBusy] = useRequest(async (event: SubmitEvent) => {
    const formData = new FormData(event.currentTarget as HTMLFormElement);
    const text = (name: string) => String(formData.get(name) ?? "").trim();
    const { id, nextAt } = await fetchJson(
      endpoint("POST /v1/queues/{queue}/schedules", { queue }),
      {
        json: {
          ...timingOf(text("when"), text("zone")),
          ...(text("id") === "" ? {} : { id: text("id") }),
          ...(text("routing-key") === "" ? {} : { routingKey: text("routing-key") }),
          body: String(formData.get("body") ?? ""),
        },
      },
    );
    notify(`Added schedule ${id}${nextAt === null ? "" : `. Next run: ${formatTime(nextAt)}`}`);
    setOpen(false);
    await onAdded();
  });
  const zone = new Intl.DateTimeFormat().resolvedOptions().timeZone;
  return (
    <>
      <button type="button" onClick={() => setOpen(true)}>New schedule</button>
      {isOpen && (
        <Dialog
          title={`New schedule for ${queue}`}
          onClose={() => setOpen(false)}
        >
          <form onSubmit={submit}>
            <div class="fields">
              <label>
                When
                <input name="when" required autocomplete="off" />
                <small>An interval (10m) or a cron expression (30 6 * * MON-FRI)</small>
              </label>
              <label>
                Cron time zone
                <input name="zone" value={zone} autocomplete="off" />
                <small>Such as Europe/Berlin</small>
              </label>
              {isTopic && (
                <label class="full">
                  Routing key
                  <input name="routing-key" autocomplete="off" />
                </label>
              )}
              <label class="full">
                Name
                <input name="id" autocomplete="off" />
                <small>
                  Optional. Adding a schedule with the same name again creates no duplicate.
                </small>
              </label>
            </div>
            <label>
              Body
              <textarea name="body" rows={4} spellcheck={false} />
            </label>
            <p class="choices">
              <button type="button" onClick={() => setOpen(false)}>Cancel</button>
              <button type="submit" class="main" disabled={isBusy}>Add schedule</button>
            </p>
          </form>
        </Dialog>
      )}
    </>
  );
}
