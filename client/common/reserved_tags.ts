/**
 * The warning for tags that the cluster does not store, because their names are reserved.
 *
 * @module
 */

import { type EntryKind, reservedNamesIn } from "../../queue/ports/reserved_tags.ts";
import type { GivenSettings } from "../../queue/format/settings.ts";
import type { Tags } from "../../queue/format/tags.ts";
import { warnOnce } from "./warnings.ts";

/** @param stored The tags after the request. Below feature level 4, they include reserved ones. */
export function warnOfReservedTags(
  kind: EntryKind,
  given: Pick<GivenSettings, "tags" | "changeTags">,
  stored: Tags,
): void {
  for (const name of reservedNamesIn(kind, given)) {
    if (Object.hasOwn(stored, name) || given.changeTags?.[name] === null) continue;
    warnOnce(
      `reserved tag ${name}`,
      `ignores the tag ${name}, because tags do not change the behavior of a ${kind}. ` +
        "Set the value through the SQS or AMQP port",
    );
  }
}
