/**
 * Actions on queue tags.
 *
 * @module
 */

import { isHiddenFromSqs } from "../../../../../format/rules/reserved_tags.ts";
import type { Operations } from "../protocol/call.ts";
import { badValue, missing } from "../protocol/errors.ts";
import { changeQueue, queueOf } from "./change_queue.ts";

const TAGS_MAX = 50;
const KEY_MAX = 128;
const VALUE_MAX = 256;

type Tags = Readonly<Record<string, string>>;

export const tagActions = {
  async TagQueue(call) {
    const { Tags: tags } = call.input;
    if (Object.keys(tags).length === 0) throw missing("Tags");
    checkTags(tags, userTags((await queueOf(call, "manage")).settings.tags));
    await changeQueue(call, { tags });
  },

  async UntagQueue(call) {
    const { TagKeys: keys } = call.input;
    if (keys.length === 0) throw missing("TagKeys");
    const own = keys.filter((key) => !isHiddenFromSqs(key));
    const tags = Object.fromEntries(own.map((key) => [key, null]));
    await changeQueue(call, { tags });
  },

  async ListQueueTags(call) {
    const tags = userTags((await queueOf(call)).settings.tags);
    return Object.keys(tags).length === 0 ? {} : { Tags: tags };
  },
} satisfies Partial<Operations>;

function userTags(tags: Tags): Tags {
  return Object.fromEntries(Object.entries(tags).filter(([key]) => !isHiddenFromSqs(key)));
}

/**
 * Validates new tags.
 *
 * @param present The existing tags. Some may have been set outside the SQS API and break its rules.
 * @throws {SqsError} If SQS would reject the tags.
 */
export function checkTags(tags: Tags, present: Tags = {}): void {
  const keys = Object.keys(tags);
  if (Object.keys({ ...present, ...tags }).length > TAGS_MAX) {
    throw badValue(`A queue can have at most ${TAGS_MAX} tags.`);
  }
  if (keys.some((key) => key === "" || key.length > KEY_MAX)) {
    throw badValue(`Tag keys must be between 1 and ${KEY_MAX} characters in length.`);
  }
  if (Object.values(tags).some(({ length }) => length > VALUE_MAX)) {
    throw badValue(`Tag values must be between 0 and ${VALUE_MAX} characters in length.`);
  }
  const reserved = keys.find((key) => /^aws:/i.test(key) || isHiddenFromSqs(key));
  if (reserved === undefined) return;
  throw badValue(
    `Tag key ${reserved} is reserved: keys must not begin with aws: or sqs:, or name an AMQP argument.`,
  );
}
