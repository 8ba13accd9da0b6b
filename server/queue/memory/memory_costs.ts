/**
 * Estimates of the memory of rows and batches.
 *
 * @module
 */

import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import type { QueueSettings } from "../../../format/settings.ts";
import { keyLimits } from "../keys/key_limits.ts";

/** The memory of a row in the tables whose rows have about the same size. */
export const ROW_BYTES = {
  queue: 1_000,
  idlePartition: 300,
  subscription: 1_300,
  jobBatch: 1_500,
  lease: 80,
  /** Without its names, consumers and windows. */
  session: 500,
  transfer: 250,
  wait: 1_500,
} as const;

/** A batch of messages without options, and each message that has a key, options or a record. */
const BATCH_BYTES = 64;
const MESSAGE_BYTES = 300;

/** The most that a typical batch adds to a partition. */
export function batchBytes(
  settings: QueueSettings,
  count: number,
  hasOptions: boolean,
  hasKeys: boolean,
): number {
  // With `maxResults`, records give way to new work, so they must not make it wait.
  const keepsRecords = settings.resultTtlMs > 0 && settings.maxResults === 0;
  const hasRows = hasOptions || settings.delayMs > 0 || keepsRecords ||
    settings.historyMs > 0 || hasKeys && keyLimits(settings, FEATURE_LEVEL) !== undefined;
  return BATCH_BYTES + (hasRows ? count * MESSAGE_BYTES : 0);
}
