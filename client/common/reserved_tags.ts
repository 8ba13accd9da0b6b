/**
 * The warning for reserved tags that a request did not change.
 *
 * @module
 */

import { type EntryKind, reservedNamesIn } from "../../format/rules/reserved_tags.ts";
import type { GivenSettings } from "../../format/settings.ts";
import type { Tags } from "../../format/tags.ts";
import { warnOnce } from "./warnings.ts";

type Tagging = Pick<GivenSettings, "tags" | "changeTags">;

/** @param stored The tags after the request. */
export function ignoredTags(kind: EntryKind, given: Tagging, stored: Tags): string[] {
  const wanted = { ...given.tags, ...given.changeTags };
  return reservedNamesIn(kind, given).filter((name) => wanted[name] !== (stored[name] ?? null));
}

export function warnOfReservedTags(kind: EntryKind, given: Tagging, stored: Tags): void {
  for (const name of ignoredTags(kind, given, stored)) {
    warnOnce(
      `reserved tag ${name}`,
      `ignores the tag ${name}, because it mirrors sqsAttributes or amqpDeclaration. ` +
        "Change or remove the value in that setting, or through the SQS or AMQP port",
    );
  }
}
