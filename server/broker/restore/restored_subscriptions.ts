/**
 * Selects the subscriptions that a restore brings along: those of a restored topic. The commit
 * drops the ones whose target does not exist (`server/queue/topics/topics.ts`). Any other topic
 * stays as it is, because it may have lost a subscription in a revocation.
 *
 * A renamed copy gets none. It is for inspection or reprocessing, so it must neither fill up with
 * new messages nor deliver to live queues.
 *
 * @module
 */

import { subscriptionKey, topicTarget } from "../../../format/topic.ts";
import { subscribeCommand } from "../../../lib/text/subscriptions.ts";
import { isReplyQueue, type QueueInfo, type Subscription } from "../../queue/mod.ts";
import { namesOf } from "./name_list.ts";

export interface RestoredSubscriptions {
  /** By the new name of the topic that stages them. */
  readonly byEntry: ReadonlyMap<string, readonly Subscription[]>;
  readonly warnings: readonly string[];
}

/**
 * @param saved The catalog entries and subscriptions of the backup.
 * @param names The new name of each restored entry, by its name in the backup.
 * @param cluster The cluster's entries and the keys of its subscriptions, if they are known.
 */
export function restoredSubscriptions(
  saved: { readonly entries: readonly QueueInfo[]; readonly subscriptions: Iterable<Subscription> },
  names: ReadonlyMap<string, string>,
  cluster: { readonly current?: readonly QueueInfo[]; readonly subscribed?: ReadonlySet<string> },
): RestoredSubscriptions {
  const { current, subscribed } = cluster;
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
    if (from !== undefined) byEntry.getOrInsertComputed(from, () => []).push(subscription);
    else if (!subscribed?.has(subscriptionKey(subscription))) {
      warnings.add(
        `skipped a subscription of ${JSON.stringify(target)} to ${JSON.stringify(source)}, ` +
          "because that topic is not restored. If it is still wanted, run: " +
          subscribeCommand(subscription),
      );
    }
  }
  for (const [topic, targets] of skipped) {
    warnings.add(
      `skipped the saved subscribers of ${JSON.stringify(topic)}, because it is renamed: ` +
        namesOf(Array.from(targets, (name) => ({ name }))),
    );
  }
  return { byEntry, warnings: [...warnings] };
}
