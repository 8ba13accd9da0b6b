/**
 * The running cooldowns of a queue, and the buttons that lift them.
 *
 * @module
 */

import { endpoint, fetchJson } from "../api/request.ts";
import { ActionButton } from "../components/buttons.tsx";
import { Card, ListTable, RelativeTime } from "../components/common.tsx";
import { escapeControls } from "../format/bodies.ts";
import { pluralize } from "../format/numbers.ts";
import { notify } from "../state/notices.ts";
import { useResource } from "../state/resource.ts";
import { hasPermission } from "../state/session.ts";
import type { QueueProps } from "./queue.tsx";

export function Cooldowns({ queue: { name: queue } }: QueueProps) {
  const list = endpoint("GET /v1/queues/{queue}/cooldowns", { queue });
  const { value, reload } = useResource(list, {}, { everyMs: 5_000 });
  if (value === undefined || value.cooldowns.length + value.unlisted === 0) return null;
  const liftButton = (key: string | undefined, label: string) => {
    const lift = async (): Promise<void> => {
      const target = endpoint("DELETE /v1/queues/{queue}/cooldowns", { queue });
      const { lifted } = await fetchJson(target, { query: { key } });
      notify(lifted ? "Lifted" : "The cooldown had already ended");
      await reload();
    };
    return hasPermission("manage", queue) && <ActionButton run={lift}>{label}</ActionButton>;
  };
  return (
    <Card title="Cooldowns" side={liftButton(undefined, "Lift all")}>
      <ListTable label="Cooldowns" columns={["Paused", "Ends", "Action"]}>
        {value.cooldowns.map(({ key, until }) => (
          <tr key={JSON.stringify([key])}>
            <th scope="row">
              {key === undefined ? "The whole queue" : <code>{escapeControls(key)}</code>}
            </th>
            <td>{until && <RelativeTime at={until} isAhead />}</td>
            <td>{key && liftButton(key, "Lift")}</td>
          </tr>
        ))}
      </ListTable>
      {value.unlisted > 0 && <p class="hint">… and {pluralize(value.unlisted, "more key")}.</p>}
    </Card>
  );
}
