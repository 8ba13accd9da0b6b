/**
 * Queue tags: name-value strings for users and tools. The cluster only stores them.
 *
 * @module
 */

/** The tags of a queue, by name. */
export type Tags = Readonly<Record<string, string>>;

/** Tags to set, or to remove with `null`. Other tags are unchanged. */
export type TagChanges = Readonly<Record<string, string | null>>;

/** The longest name, in characters. */
export const NAME_MAX = 256;

/** The maximum total length of a queue's tag names and values. */
export const CHARACTERS_MAX = 32_768;

/** Validates tags. Returns an error message, or `undefined` if they are valid. */
export function tagsProblem(value: unknown): string | undefined {
  if (!isPlainMap(value)) {
    return 'Tags must be an object with string values, such as {"team": "mail"}';
  }
  let characters = 0;
  for (const [name, text] of Object.entries(value)) {
    const problem = tagProblem(name, text);
    if (problem !== undefined) return problem;
    characters += name.length + (text as string).length;
  }
  if (characters <= CHARACTERS_MAX) return undefined;
  return `The tag names and values of a queue must total at most ${CHARACTERS_MAX} characters: ` +
    `current length is ${characters}`;
}

/** Validates tag changes. Returns an error message, or `undefined` if they are valid. */
export function tagChangesProblem(value: unknown): string | undefined {
  if (!isPlainMap(value)) return "Tag changes must be an object with string or null values";
  for (const [name, text] of Object.entries(value)) {
    const problem = tagProblem(name, text ?? "");
    if (problem !== undefined) return problem;
  }
  return undefined;
}

function isPlainMap(value: unknown): value is { readonly [name: string]: unknown } {
  return typeof value === "object" && value !== null && !Array.isArray(value) &&
    !(value instanceof Uint8Array);
}

function tagProblem(name: string, text: unknown): string | undefined {
  if (name === "" || name.length > NAME_MAX) {
    return `A tag name must be 1 to ${NAME_MAX} characters: current length is ${name.length}`;
  }
  return typeof text === "string"
    ? undefined
    : `The value of tag ${JSON.stringify(name)} must be a string`;
}

/** Sorts tags by name, so that replicas have identical state regardless of input order. */
export function sortedTags(tags: Tags): Tags {
  const names = Object.keys(tags);
  if (names.every((name, at) => at === 0 || names[at - 1]! < name)) return tags;
  return Object.fromEntries(names.sort().map((name) => [name, tags[name]!]));
}

export function changedTags(tags: Tags, changes: TagChanges): Tags {
  const changed = Object.entries({ ...tags, ...changes });
  return Object.fromEntries(
    changed.filter((entry): entry is [string, string] => entry[1] !== null),
  );
}
