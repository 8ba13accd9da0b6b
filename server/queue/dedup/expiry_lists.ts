/**
 * Lists of deduplication windows that expire within the same ten seconds.
 *
 * ```text
 *   ends by …:10  …:20  …:30        …:10 of next week
 *          ┌────┐┌────┐┌────┐      ┌────┐
 *          │    ││    ││    │  …   │    │
 *          └────┘└────┘└────┘      └────┘
 * ```
 *
 * The order of the lists and their entries is determined by the log, and is part of the state.
 * Lookups check the expiry time, so a window ends at its exact millisecond; only its memory is
 * freed later.
 *
 * @module
 */

const STEP_MS = 10_000;

export interface ExpiryList<Item> {
  /** When the items can be dropped. */
  readonly dueMs: number;
  readonly items: Item[];
}

/** The index of the list for a window, or else the index at which that list belongs. */
export function listIndexOf(lists: readonly ExpiryList<unknown>[], endsMs: number): number {
  let low = 0;
  let high = lists.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (lists[middle]!.dueMs < endsMs) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Appends to the list for a window, which is created if needed. */
export function appendTo<Item>(lists: ExpiryList<Item>[], endsMs: number, item: Item): void {
  const list = listFor(lists, endsMs);
  if (list !== undefined) list.items.push(item);
  else lists.splice(listIndexOf(lists, endsMs), 0, { dueMs: dueMsOf(endsMs), items: [item] });
}

export function listFor<Item>(
  lists: readonly ExpiryList<Item>[],
  endsMs: number,
): ExpiryList<Item> | undefined {
  const list = lists[listIndexOf(lists, endsMs)];
  return list?.dueMs === dueMsOf(endsMs) ? list : undefined;
}

export function dueMsOf(endsMs: number): number {
  return Math.ceil(endsMs / STEP_MS) * STEP_MS;
}
