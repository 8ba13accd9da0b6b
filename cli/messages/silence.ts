/**
 * Prints why a queue with waiting messages delivers nothing to `flowmq sub`. Otherwise a paused or
 * blocked queue looks empty.
 *
 * @module
 */

import type { Client, ExplanationReason } from "../../mod.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { sleep } from "../terminal/waiting.ts";

/** If the first message has not arrived after this long, the command explains why. */
const SILENCE_MS = 2_000;

/** These messages are not ready, or are available to the next consumer. */
const EXPECTED_AFTER_DRAIN: readonly ExplanationReason[] = [
  "underWay",
  "delayed",
  "leased",
  "noConsumer",
  "noCredit",
];

/** Explains the wait for the first message, unless `signal` is aborted before. */
export async function explainSilence(
  client: Client,
  queue: string,
  { stderr, clock }: Terminal,
  signal: AbortSignal,
): Promise<void> {
  await sleep(SILENCE_MS, signal, clock);
  const cause = await causeOf(client, queue, ["underWay"], signal);
  if (cause !== undefined) stderr.line(`flowmq: no message received yet: ${cause}`);
}

/** Explains the blocked messages that `--no-wait` has left in the queue. */
export async function explainLeftovers(
  client: Client,
  queue: string,
  { stderr, interrupted }: Terminal,
): Promise<void> {
  const cause = await causeOf(client, queue, EXPECTED_AFTER_DRAIN, interrupted);
  if (cause !== undefined) stderr.line(`flowmq: messages remain: ${cause}`);
}

async function causeOf(
  client: Client,
  queue: string,
  ignored: readonly ExplanationReason[],
  signal: AbortSignal,
): Promise<string | undefined> {
  // Ignore errors, because `OutageMonitor` already reports an unresponsive cluster.
  const all = signal.aborted ? [] : await client.explain(queue, { signal }).catch(() => []);
  if (signal.aborted) return undefined;
  return all.find(({ id, reason }) => id !== undefined && !ignored.includes(reason))?.sentence;
}
