/**
 * Drops `undefined` properties, which neither the wire protocol nor the client's options accept.
 *
 * @module
 */

export function omitUndefined<T extends object>(
  values: T,
): { [K in keyof T]?: Exclude<T[K], undefined> } {
  return Object.fromEntries(
    Object.entries(values).filter(([, value]) => value !== undefined),
  ) as { [K in keyof T]?: Exclude<T[K], undefined> };
}

/** Picks the named fields that have a value, in the order of `names`. */
export function pickDefined<T, Name extends keyof T>(
  all: T,
  names: readonly Name[],
): { [K in keyof Pick<T, Name>]: Exclude<T[K], undefined> } {
  const picked: Partial<T> = {};
  for (const name of names) if (all[name] !== undefined) picked[name] = all[name];
  return picked as never;
}
