/**
 * The warning for tags that the cluster does not store, because their names are reserved.
 *
 * @module
 */

import { type EntryKind, reservedNamesIn } from "../../queue/ports/reserved_tags.ts";
import type { GivenSettings } from "../../queue/format/settings.ts";
import type { Tags } from "../../queue/format/tags.ts";
import { warnOnce } from "./warnings.ts";

type Tagging = Pick<GivenSettings, "tags" | "changeTags">;

/** @param stored The tags after the request. Below feature level 4, they include reserved ones. */
export function ignoredTags(kind: EntryKind, given: Tagging, stored: Tags): string[] {
  return reservedNamesIn(kind, given)
    .filter((name) => !Object.hasOwn(stored, name) && given.changeTags?.[name] !== null);
}

export function warnOfReservedTags(kind: EntryKind, given: Tagging, stored: Tags): void {
  for (const name of ignoredTags(kind, given, stored)) {
    warnOnce(
      `reserved tag ${name}`,
      `ignores the tag ${name}, because tags do not change the behavior of a ${kind}. ` +
        "Set the value through the SQS or AMQP port",
    );
  }
}
