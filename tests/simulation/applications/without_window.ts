/**
 * Publish options for the applications that cannot use a deduplication window.
 *
 * @module
 */

import type { MessageProperties } from "../../../mod.ts";
import { type Application, drawPublishOptions } from "./workload.ts";

/** The client refuses a deduplication key without a window for a queue that keeps no messages. */
export function drawOptionsWithoutWindow(
  application: Application,
  queue: string,
): MessageProperties {
  const drawn = drawPublishOptions(application);
  const { unique: _, ...others } = drawn;
  return isFeedsOnly(application, queue) ? others : drawn;
}

/** Whether the queue may keep no messages. It then accepts no batch members either. */
export function isFeedsOnly({ workload }: Application, queue: string): boolean {
  return workload.settings.queues.some(({ name, feedsOnly }) => name === queue && feedsOnly);
}
