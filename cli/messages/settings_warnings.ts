/**
 * The warnings of `queue add`, `queue edit` and `queue info` about settings that will not work as
 * expected.
 *
 * @module
 */

import { deduplicationWarning } from "../../server/ports/http/sqs/queues/fifo.ts";
import type { Client, QueueInfo, QueueSettings } from "../../mod.ts";
import { isMissing } from "./topic_lookup.ts";

/** Returns the warnings that apply to a queue's settings. */
export async function settingsWarnings(
  client: Client,
  queue: Pick<QueueInfo, "name" | "settings">,
): Promise<string[]> {
  const { settings } = queue;
  return [
    rateWarning(settings),
    deduplicationWarning(queue),
    await missingTargetsWarning(client, settings),
  ]
    .filter((note) => note !== undefined);
}

/**
 * Warns if there are more partitions than the rate limit allows messages per second. Each partition
 * enforces its share independently, so all of them may deliver in the same second.
 */
function rateWarning({ ratePerSecond, rateBurst, partitions }: QueueSettings): string | undefined {
  if (ratePerSecond === 0 || partitions <= Math.max(1, ratePerSecond + rateBurst)) return undefined;
  return `the rate limit holds only on average, because each of the ${partitions} partitions can ` +
    "deliver a message in the same second. For a strict limit, use no more partitions than the rate";
}

async function missingTargetsWarning(
  client: Client,
  { feeds }: QueueSettings,
): Promise<string | undefined> {
  const names = [...new Set(feeds.map(({ queue }) => queue))];
  const results = await Promise.all(names.map((name) => isMissing(client, name)));
  const missing = names.filter((_, at) => results[at]);
  if (missing.length === 0) return undefined;
  return `fan-out target not found: ${missing.map((name) => JSON.stringify(name)).join(", ")}. ` +
    "It gets no copies until you create it with: flowmq queue add NAME";
}
