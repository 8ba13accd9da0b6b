/**
 * The warning beside Retry for a queue that drops messages when it is full.
 *
 * @module
 */

import type { JSX } from "preact";
import { hasSizeLimit } from "../../../../format/settings.ts";
import { endpoint } from "../api/request.ts";
import { useResource } from "../state/resource.ts";
import { live } from "../state/live.ts";

export function DropWarning({ queue }: { readonly queue: string }): JSX.Element | null {
  const exists = live.value?.queues.has(queue) === true;
  const { value } = useResource(exists ? endpoint("GET /v1/queues/{queue}", { queue }) : undefined);
  const settings = value?.settings;
  if (settings?.overflow !== "dropOldest" || !hasSizeLimit(settings)) return null;
  return (
    <p class="error-text">
      Queue {queue}{" "}
      drops its oldest messages when it is full, so a retry can lose messages. To prevent that,
      raise its limits until the retried messages are consumed.
    </p>
  );
}
