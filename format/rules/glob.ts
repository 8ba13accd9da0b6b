/**
 * The wildcards of permissions, queue selections and `feeds`.
 *
 * @module
 */

import { topicNameOf } from "../topic.ts";

/**
 * Whether a name matches a pattern in which `*` matches any characters. Takes at most linear time
 * per `*`.
 */
export function matches(pattern: string, name: string): boolean {
  const [first, ...rest] = pattern.split("*") as [string, ...string[]];
  const last = rest.pop();
  if (last === undefined) return name === first;
  if (!name.startsWith(first) || name.length < first.length + last.length) return false;
  let at = first.length;
  const end = name.length - last.length;
  for (const part of rest) {
    const found = name.indexOf(part, at);
    if (found < 0 || found + part.length > end) return false;
    at = found + part.length;
  }
  return name.endsWith(last);
}

/**
 * Like {@linkcode matches}, within one virtual host: `*` matches neither `/` nor the `topic:` at
 * the start of a topic's name.
 */
export function matchesLocally(pattern: string, name: string): boolean {
  const isTopic = (text: string): boolean => topicNameOf(text) !== undefined;
  // The pattern's own slashes each match one, so a `*` can match only those beyond their number.
  return matches(pattern, name) && pattern.split("/").length === name.split("/").length &&
    isTopic(pattern) === isTopic(name);
}

/** Whether any name matches both patterns. */
export function overlaps(a: string, b: string): boolean {
  if (!a.includes("*")) return matches(b, a);
  if (!b.includes("*")) return matches(a, b);
  const [partsA, partsB] = [a.split("*"), b.split("*")];
  const [firstA, firstB, lastA, lastB] = [partsA[0]!, partsB[0]!, partsA.at(-1)!, partsB.at(-1)!];
  return (firstA.startsWith(firstB) || firstB.startsWith(firstA)) &&
    (lastA.endsWith(lastB) || lastB.endsWith(lastA));
}
