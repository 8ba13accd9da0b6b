/**
 * The schedules of a queue or topic, and when each is due next.
 *
 * @module
 */

import { parseDuration, writeDuration } from "../../../../lib/text/times.ts";
import { ApiError, type Endpoint, endpoint, fetchJson } from "../api/request.ts";
import type { Schedule } from "../../http/common/shapes.ts";
import { ActionButton, ConfirmButton, FormButton } from "../components/buttons.tsx";
import {
  actionsHeading,
  Badge,
  ErrorMessage,
  ListTable,
  RelativeTime,
} from "../components/common.tsx";
import { Field } from "../components/inputs.tsx";
import { useResource } from "../state/resource.ts";
import { hasPermission } from "../state/session.ts";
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
          <ListTable
            label="List of schedules"
            columns={[
              "Schedule",
              "When",
              "Next run",
              { title: "Last run", class: "wide" },
              { title: "Published", class: "number wide" },
              { title: "Body", class: "number wide" },
              actionsHeading(),
            ]}
          >
            {schedules.map((one) => (
              <Row key={one.id} queue={name} schedule={one} reload={reload} />
            ))}
          </ListTable>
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
  const path = "/v1/queues/{queue}/schedules/{schedule}";
  const place = { queue, schedule: id };
  const change = async (request: Endpoint<unknown>, done: string) => {
    await fetchJson(request);
    await reload();
    return `${done} schedule ${id}`;
  };
  const pause = () => change(endpoint(`POST ${path}:pause`, place), "Paused");
  const resume = () => change(endpoint(`POST ${path}:resume`, place), "Resumed");
  const remove = () => change(endpoint(`DELETE ${path}`, place), "Removed");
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
            <ActionButton kind="small" run={paused ? resume : pause}>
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
              run={remove}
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
  const add = async (field: (name: string) => string) => {
    const text = (name: string) => field(name).trim();
    const { id, nextAt } = await fetchJson(
      endpoint("POST /v1/queues/{queue}/schedules", { queue }),
      {
        json: {
          ...timingOf(text("when"), text("zone")),
          ...(text("id") === "" ? {} : { id: text("id") }),
          ...(text("routing-key") === "" ? {} : { routingKey: text("routing-key") }),
          body: field("body"),
        },
      },
    );
    void onAdded();
    return `Added schedule ${id}${nextAt === null ? "" : `. Next run: ${formatTime(nextAt)}`}`;
  };
  const zone = new Intl.DateTimeFormat().resolvedOptions().timeZone;
  const title = `New schedule for ${queue}`;
  return (
    <FormButton label="New schedule" title={title} submitLabel="Add schedule" run={add}>
      <div class="fields">
        <Field label="When" name="when" required>
          An interval (10m) or a cron expression (30 6 * * MON-FRI)
        </Field>
        <Field label="Cron time zone" name="zone" value={zone}>Such as Europe/Berlin</Field>
        {isTopic && <Field label="Routing key" name="routing-key" isFull />}
        <Field label="Name" name="id" isFull>
          Optional. Adding a schedule with the same name again creates no duplicate.
        </Field>
      </div>
      <Field label="Body" name="body" rows={4} />
    </FormButton>
  );
}
