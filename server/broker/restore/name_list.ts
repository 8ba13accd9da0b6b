/**
 * Lists of names in the warnings and errors of a restore.
 *
 * @module
 */

/** Lists the first names, for a message. */
export function namesOf(queues: readonly { readonly name: string }[]): string {
  const names = queues.slice(0, 10).map(({ name }) => JSON.stringify(name)).join(", ");
  return (names || "none") + (queues.length > 10 ? ` and ${queues.length - 10} more` : "");
}
