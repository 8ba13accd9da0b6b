/**
 * The warning of `queue add`, `queue edit` and `queue info` about fan-out targets that do not exist.
 *
 * @module
 */

import { type Client, QueueNotFoundError, type QueueSettings } from "../../mod.ts";

/** Warns of feeds to queues that do not exist, as these get no copies. */
export async function missingFeedsNote(
  client: Client,
  { feeds }: QueueSettings,
): Promise<string | undefined> {
  if (feeds.length === 0) return undefined;
  // The note is advice: a lookup that fails for another reason must not fail the command.
  const isMissing = (queue: string) =>
    client.queue(queue).info().then(() => false, (error) => error instanceof QueueNotFoundError);
  const names = [...new Set(feeds.map(({ queue }) => queue))];
  const answers = await Promise.all(names.map(isMissing));
  const missing = names.filter((_, at) => answers[at]);
  if (missing.length === 0) return undefined;
  return `fan-out target not found: ${missing.map((name) => JSON.stringify(name)).join(", ")}. ` +
    "It gets no copies until you create it with: flowmq queue add NAME";
}
