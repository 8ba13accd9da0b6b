/**
 * Explains a log entry before which an offline tool had to stop.
 *
 * @module
 */

import type { ApplyError } from "../../server/broker/snapshots/apply_failure.ts";
import { skipCommand } from "../../lib/health/halted_shards.ts";

export function replayFailureText({ message, shard, entry, level }: ApplyError): string {
  return `${message}. The replay stopped before that entry. Preview a repair with: ` +
    `${skipCommand(shard, entry, level)} --dry-run`;
}
