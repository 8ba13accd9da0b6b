/**
 * The version of a definitions file, which decides what an omitted queue setting means, and whether
 * a schedule may be ambiguous.
 *
 * In version 1, an omitted setting has the baseline value, and in version 2 the default of a new
 * queue. A file without a version may be older or newer than those defaults. Its new queues get
 * them, and its existing queues keep their baseline values, so that an upgrade changes no declared
 * queue.
 *
 * @module
 */

import { isMapping } from "./file_values.ts";

export const FILE_VERSION = 2;

/** The sections of an export without a version, by an admin and by another user. */
const EXPORTED_SECTIONS = [
  "policies,queues,topics,subscriptions,schedules,users",
  "queues,topics,subscriptions,schedules",
];

/** Whether a file has all sections of an export of version 1, in order, and with sorted names. */
export function hasExportedSections(value: unknown): boolean {
  if (!isMapping(value) || !EXPORTED_SECTIONS.includes(Object.keys(value).join())) return false;
  return [value["queues"], value["topics"]].every((items) =>
    Array.isArray(items) && items.every((one, at) => at === 0 || items[at - 1]?.name < one?.name)
  );
}
