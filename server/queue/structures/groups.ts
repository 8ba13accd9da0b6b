/**
 * Splits a sequence into groups of limited size, such as the parts of a snapshot.
 *
 * @module
 */

/**
 * Yields consecutive groups, none of them empty. A group ends with the item that brings its weight
 * to `weightMax`. Replicas compare their snapshot parts, so this rule must never change.
 */
export function* groupsOf<T>(
  items: Iterable<T>,
  weightMax: number,
  weightOf?: (item: T) => number,
): Generator<T[], undefined> {
  let group: T[] = [];
  let weight = 0;
  for (const item of items) {
    group.push(item);
    weight += weightOf?.(item) ?? 1;
    if (weight < weightMax) continue;
    yield group;
    group = [];
    weight = 0;
  }
  if (group.length > 0) yield group;
}
