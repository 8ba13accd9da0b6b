/**
 * Maps AMQP priorities, which range up to 255, to native ones.
 *
 * @module
 */

import { priorityMax } from "../../wire/mod.ts";

/** Most programs use no higher priority, whatever maximum they declare. */
const EXACT_MAX = 10;

/**
 * A higher priority never maps to a lower one.
 *
 * @param declaredMax The queue's `x-max-priority`: 0 without one, `undefined` for a native queue.
 */
export function nativePriority(priority: number, declaredMax: number = priorityMax): number {
  const capped = Math.min(priority, declaredMax);
  if (declaredMax <= priorityMax || capped <= EXACT_MAX) return capped;
  const step = (declaredMax - EXACT_MAX) / (priorityMax - EXACT_MAX);
  return Math.min(priorityMax, EXACT_MAX + Math.ceil((capped - EXACT_MAX) / step));
}
