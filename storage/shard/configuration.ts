/**
 * Validates a Raft configuration read from a file.
 *
 * @module
 */

import type { Configuration } from "../../raft/state/types.ts";

export function isConfiguration(value: unknown): value is Configuration {
  if (typeof value !== "object" || value === null) return false;
  const { voters, votersOutgoing, learners, learnersNext, autoLeave } = value as Configuration;
  return typeof autoLeave === "boolean" &&
    [voters, votersOutgoing, learners, learnersNext].every(isNodeList);
}

function isNodeList(list: unknown): boolean {
  return Array.isArray(list) && list.every((id) => Number.isSafeInteger(id) && id > 0);
}
