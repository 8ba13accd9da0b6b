/**
 * Selects the subscriptions that a restore brings along: those from or to a restored queue or
 * topic. The commit drops the ones whose other end does not exist
 * (`server/queue/topics/topics.ts`).
 *
 * A renamed copy gets none. It is for inspection or reprocessing, so it must neither fill up with
 * new messages nor deliver to live queues.
 *
 * @module
 */

import { topicTarget } from "../../../format/topic.ts";
import { isReplyQueue, type QueueInfo, type Subscription } from "../../queue/mod.ts";
import { namesOf } from "./name_list.ts";

export interface RestoredSubscriptions {
  /** By the new name of the queue or topic that stages them. */
  readonly byEntry: ReadonlyMap<string, readonly Subscription[]>;
  readonly warnings: readonly string[];
}

/**
 * @param saved The catalog entries and subscriptions of the backup.
 * @param names The new name of each restored entry, by its name in the backup.
 * @param current The cluster's queues and topics, if they are known.
 */
export function restoredSubscriptions(
  saved: { readonly entries: readonly QueueInfo[]; readonly subscriptions: Iterable<Subscription> },
  names: ReadonlyMap<string, string>,
  current: readonly QueueInfo[] | undefined,
): RestoredSubscriptions {
  const temporary = new Set(
    saved.entries.filter(({ owner }) => owner !== undefined).map(({ name }) => name),
  );
  const existing = new Set(current?.map(({ name }) => name));
  const byEntry = new Map<string, Subscription[]>();
  const warnings = new Set<string>();
  /** The subscribers that each renamed topic loses, by its new name. */
  const skipped = new Map<string, Set<string>>();
  for (const subscription of saved.subscriptions) {
    const { target } = subscription;
    const source = topicTarget(subscription.topic);
    const [from, to] = [names.get(source), names.get(target)];
    const entry = from ?? to;
    if (entry === undefined || temporary.has(target) || isReplyQueue(target)) continue;
    if (from !== undefined && from !== source) {
      skipped.getOrInsertComputed(from, () => new Set()).add(target);
      continue;
    }
    if (to !== undefined && to !== target) {
      warnings.add(
        `${JSON.stringify(to)} gets no subscriptions, because it is renamed`,
      );
      continue;
    }
    const other = from === undefined ? source : to === undefined ? target : undefined;
    if (other !== undefined && current !== undefined && !existing.has(other)) {
      warnings.add(
        `skipped the subscriptions of ${
          JSON.stringify(other)
        }, which is neither restored nor in the cluster`,
      );
      continue;
    }
    byEntry.getOrInsertComputed(entry, () => []).push(subscription);
  }
  for (const [topic, targets] of skipped) {
    warnings.add(
      `skipped the saved subscribers of ${JSON.stringify(topic)}, because it is renamed: ` +
        namesOf(Array.from(targets, (name) => ({ name }))),
    );
  }
  return { byEntry, warnings: [...warnings] };
}
