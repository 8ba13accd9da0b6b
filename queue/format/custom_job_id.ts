/**
 * A job id that the publisher has chosen. It is a header, so it stays with the message through
 * outboxes, topics, dead-letter queues and backups.
 *
 * @module
 */

export const CUSTOM_ID_HEADER = "flowmq-custom-id";

const LENGTH_MAX = 128;

/** Why a string is not a custom id; `undefined` if it is one. Without `/`, a full id has one reading. */
export function customIdProblem(id: string): string | undefined {
  const isValid = id.length > 0 && id.length <= LENGTH_MAX && !/[/\p{Cc}\p{Cs}]/u.test(id) &&
    id !== "." && id !== "..";
  if (isValid) return undefined;
  return `invalid job id ${JSON.stringify(id.slice(0, 2 * LENGTH_MAX))}: use 1 to ${LENGTH_MAX} ` +
    'characters without "/" or control characters, other than "." and ".."';
}

/** The custom id in a message's headers, if it has a valid one. */
export function customIdOf(headers: { readonly [name: string]: string }): string | undefined {
  const id = headers[CUSTOM_ID_HEADER];
  return id === undefined || customIdProblem(id) !== undefined ? undefined : id;
}
