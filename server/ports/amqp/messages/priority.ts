/**
 * Maps AMQP priorities, which range up to 255, to native ones.
 *
 * The mapping is the same for every queue, so it stays valid for a message's copies and dead
 * letters. Each queue applies its `x-max-priority` through the setting `maxPriority`.
 *
 * @module
 */

/** Most programs use no higher priority, whatever maximum they declare. */
const EXACT_MAX = 10;

/** The highest AMQP priority of each native priority from 11 to 15. */
const RANGE_ENDS = [15, 31, 63, 127, 255];

/** A higher priority never maps to a lower one. */
export function nativePriority(priority: number): number {
  if (priority <= EXACT_MAX) return priority;
  return EXACT_MAX + 1 + RANGE_ENDS.findIndex((end) => priority <= end);
}
