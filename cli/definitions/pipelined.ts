/**
 * Keeps many requests in flight, so that the cluster commits them in batches.
 *
 * @module
 */

/** As many as the catalog's reconciler works on at once. */
const IN_FLIGHT_MAX = 256;

/** Starts `work` for the items in order. After an error it starts no more, waits, and throws it. */
export async function pipelined<T>(
  items: readonly T[],
  work: (item: T) => Promise<void>,
): Promise<void> {
  const errors: unknown[] = [];
  let next = 0;
  await Promise.all(Array.from({ length: Math.min(IN_FLIGHT_MAX, items.length) }, async () => {
    while (next < items.length && errors.length === 0) {
      await work(items[next++]!).catch((error) => errors.push(error));
    }
  }));
  if (errors.length > 0) throw errors[0];
}
