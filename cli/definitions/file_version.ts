/**
 * The version of a definitions file, which decides what an omitted queue setting means.
 *
 * In version 1, it has the baseline value, and in version 2 the default of a new queue. A file
 * without a version may be older or newer than those defaults. Its new queues get them, and its
 * existing queues keep their baseline values, so that an upgrade changes no declared queue.
 *
 * @module
 */

import { writeText } from "./document.ts";
import { isMapping } from "./file_values.ts";

export const FILE_VERSION = 2;

/** The sections that every export has, even if they are empty. */
const EXPORTED_SECTIONS = ["queues", "topics", "subscriptions", "schedules"];

/** An export of version 1 does not state its version, so it is recognized by its exact layout. */
export function impliedVersion(text: string, value: unknown): number | undefined {
  if (!isMapping(value) || !EXPORTED_SECTIONS.every((one) => one in value)) return undefined;
  const layouts = [writeText(value, "yaml"), writeText(value, "json"), JSON.stringify(value)];
  // Git may have converted the line endings.
  const content = text.replaceAll("\r\n", "\n").trim();
  return layouts.some((layout) => layout.trim() === content) ? 1 : undefined;
}
