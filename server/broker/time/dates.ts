/**
 * Converts log times to cluster clock dates (`server/queue/machine/cluster_clock.ts`). The two
 * differ only if clocks were set.
 *
 * @module
 */

/** The response fields that hold a log time. */
const TIMES = new Set([
  "atMs",
  "dueAtMs",
  "endsAtMs",
  "expiresAtMs",
  "heldSinceMs",
  "nowMs",
  "oldestAtMs",
  "publishedAtMs",
  "sessionEndsAtMs",
  "sinceMs",
  "startedAtMs",
  "untilMs",
]);

/** Copies a response, converting its log times to dates. */
export function withDates<T>(response: T, calendarAheadMs: number): T {
  if (calendarAheadMs === 0) return response;
  const convert = (value: unknown, name: string): unknown => {
    if (typeof value === "number") {
      return TIMES.has(name) ? Math.max(0, value + calendarAheadMs) : value;
    }
    if (Array.isArray(value)) return value.map((item) => convert(item, name));
    if (value === null || typeof value !== "object" || ArrayBuffer.isView(value)) return value;
    return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, convert(one, key)]));
  };
  return convert(response, "") as T;
}
