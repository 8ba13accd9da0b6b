/**
 * Finds a link that would defeat a change of permissions: a subscription, fallback, fan-out or
 * dead-letter setting that brings the messages which a user loses to a queue that the user keeps.
 *
 * The rule does not depend on who created a link, so it also covers restored and imported links.
 *
 * @module
 */

import type { QueueInfo } from "../../../format/queue_info.ts";
import {
  forwardPrefixOf,
  isLocalForward,
  routeTargetOf,
} from "../../../format/rules/dead_letter_route.ts";
import { topicNameOf } from "../../../format/topic.ts";
import type { UserRecord } from "../../../format/users.ts";
import type { Catalog } from "../catalog/catalog.ts";
import { AccessTable } from "./access.ts";

/** A user with `manage` can route the messages to another queue, and so read them too. */
const READING_VERBS = ["consume", "manage"] as const;

/** Describes such a link and its fix; `undefined` if there is none. */
export function leakingLinkProblem(
  catalog: Catalog,
  before: UserRecord,
  after: UserRecord,
): string | undefined {
  if (before.allow.every((one) => after.allow.includes(one))) return undefined;
  const [could, can] = [readerOf(before), readerOf(after)];
  const added = after.allow.filter((one) => !before.allow.includes(one));
  /** By queue or topic: the source whose messages reach it. */
  const sources = new Map<string, string>();
  for (const { name, topic } of catalog.list()) {
    const verbs = topic === undefined ? READING_VERBS : ["consume"] as const;
    if (could(name, verbs) && !can(name, verbs)) sources.set(name, name);
  }
  const forwards = new Set<string>();
  // The iterator also yields the targets that are added meanwhile.
  for (const [name, source] of sources) {
    for (const target of targetsOf(catalog, catalog.find(name), forwards)) {
      // An edit that grants the target by its name allows whatever arrives there.
      if (READING_VERBS.some((verb) => added.includes(`${verb}=${target}`))) continue;
      if (!can(target, READING_VERBS)) {
        sources.getOrInsert(target, source);
        continue;
      }
      const keep = before.allow.includes(`consume=${target}`)
        ? "grant that permission again in a second edit"
        : `add consume=${target} to this edit`;
      return `User ${after.name} would still get the messages of "${source}", because "${name}" ` +
        `delivers to "${target}". Remove that subscription or setting first, or also take away ` +
        `the user's access to "${target}". To keep the delivery, ${keep}`;
    }
  }
  return undefined;
}

function readerOf(
  user: UserRecord,
): (name: string, verbs: readonly ("consume" | "manage")[]) => boolean {
  const access = new AccessTable();
  access.put(user);
  return (name, verbs) => verbs.some((verb) => access.allows(user.name, verb, name));
}

/**
 * The queues and topics that an entry is configured to deliver to.
 *
 * @param forwards The forwards whose targets were yielded already. Each needs a search of the
 * catalog, and a policy can give the same one to every queue.
 */
function* targetsOf(
  catalog: Catalog,
  info: QueueInfo | undefined,
  forwards: Set<string>,
): Generator<string> {
  if (info === undefined) return;
  const { name, topic, settings } = info;
  if (topic !== undefined) {
    for (const { target } of catalog.topics.subscriptions.ofTopic(topicNameOf(name)!).values()) {
      yield target;
    }
    if (topic.fallback !== undefined) yield topic.fallback;
  }
  for (const { queue } of settings.feeds) yield queue;
  if (settings.deadLetterQueue !== "") yield settings.deadLetterQueue;
  const route = routeTargetOf(settings);
  const prefix = forwardPrefixOf(settings.deadLetterForward);
  if (prefix !== undefined) {
    if (forwards.has(settings.deadLetterForward)) return;
    forwards.add(settings.deadLetterForward);
    const isLocal = isLocalForward(settings.deadLetterForward);
    for (const { name } of catalog.list()) {
      if (name.startsWith(prefix) && !(isLocal && name.includes("/", prefix.length))) yield name;
    }
  } else if (route !== undefined) yield route;
}
