/**
 * Warnings about user changes that succeed but may be unintended.
 *
 * @module
 */

import type { UserRecord } from "../../format/users.ts";
import { lastAdminExpiryMs } from "../../server/queue/tables/access.ts";
import { formatTimestamp } from "./schedule_text.ts";

/** Warns if every admin token expires. */
export function adminLockoutWarning(users: readonly UserRecord[]): string | undefined {
  const endMs = lastAdminExpiryMs(users);
  if (endMs === Infinity) return undefined;
  return `Every admin token expires: after ${formatTimestamp(endMs)}, users can no longer be ` +
    "managed. Create a permanent token for an admin with flowmq token add, without --ends";
}

/** Warns about permissions with an unsupported pattern syntax, and suggests the likely intent. */
export function patternWarnings(allow: readonly string[]): string[] {
  return allow.flatMap((permission) => {
    const suggestion = permission.split(PERMISSION_SEPARATOR).map(suggestPermission).join(",");
    if (suggestion === permission) return [];
    return `${permission} matches only a queue with exactly this name, because * is the only ` +
      `wildcard: did you mean ${suggestion}?`;
  });
}

/** Matches separators that users write between permissions instead of commas. */
const PERMISSION_SEPARATOR =
  /[\s;|]+(?=(?:publish|consume|cancel|manage|monitor)(?::local)?(?:=|$))/;

function suggestPermission(permission: string): string {
  const at = permission.indexOf("=") + 1;
  return permission.slice(0, at) +
    suggestPattern(permission.slice(at).replace(/^[\s"']+|[\s"']+$/g, ""));
}

/** Translates a regular expression, or a NATS, AMQP or MQTT wildcard, into a FlowMQ pattern. */
function suggestPattern(queues: string): string {
  const begins = queues.startsWith("^");
  const ends = queues.endsWith("$");
  if (!begins && !ends) return queues.replace(/(^|[./])[>#+](?=$|[./])/g, "$1*");
  const name = queues.slice(begins ? 1 : 0, ends ? -1 : undefined)
    .replace(/\.[*+]/g, "*").replace(/\\(.)/g, "$1");
  return `${begins ? "" : "*"}${name}${ends ? "" : "*"}`.replace("**", "*");
}
