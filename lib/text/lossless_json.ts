/**
 * Parses JSON without rounding its numbers, at a cost that is known in advance.
 *
 * @module
 */

/** Matches every number but short integers. It can also match inside a string. */
const FRAGILE_NUMBER = /(?:^|[:,[])\s*(?:-0|-?\d+[.eE]|-?\d{16})/;

/** Whether `JSON.parse()` and `JSON.stringify()` may change a number of this JSON. */
export function mayRound(json: string): boolean {
  return FRAGILE_NUMBER.test(json);
}

/**
 * Parses JSON so that it serializes to the same numbers, even 64-bit ids. Older browsers round
 * them.
 */
export function parseLossless(json: string): unknown {
  const { rawJSON } = JSON as { rawJSON?(text: string): unknown };
  const root = [JSON.parse(json)];
  if (rawJSON === undefined || !mayRound(json)) return root[0];
  const quoted = quoteRoundedNumbers(json);
  if (quoted === undefined) return root[0];
  // A reviver would be simpler, but it is 50 times slower than parsing, and it recurses.
  type Container = Record<string, unknown>;
  const pending: [unknown, unknown][] = [[root, [JSON.parse(quoted)]]];
  const raw = new Map<string, unknown>();
  while (pending.length > 0) {
    const [values, sources] = pending.pop() as [Container, Container];
    for (const key of Array.isArray(values) ? values.keys() : Object.keys(values)) {
      const value = values[key];
      const source = sources[key];
      if (typeof value === "object" && value !== null) pending.push([value, source]);
      else if (typeof value === "number" && typeof source === "string") {
        if (!raw.has(source)) raw.set(source, rawJSON(source));
        values[key] = raw.get(source);
      }
    }
  }
  return root[0];
}

/** Counts the values of JSON without parsing it. An empty array or object counts twice. */
export function countValues(json: string): number {
  let count = 1;
  for (let at = 0; at < json.length; at++) {
    const character = json[at];
    if (character === '"') at = stringEnd(json, at);
    else if (character === "," || character === "[" || character === "{") count++;
  }
  return count;
}

/** Turns each number that would change into a string. Returns `undefined` if there is none. */
function quoteRoundedNumbers(json: string): string | undefined {
  const token = /"|-?\d[\d.eE+-]*/g;
  const parts: string[] = [];
  let copied = 0;
  for (let match; (match = token.exec(json)) !== null;) {
    const [source] = match;
    if (source === '"') token.lastIndex = stringEnd(json, match.index) + 1;
    else if (`${Number(source)}` !== source) {
      parts.push(json.slice(copied, match.index), source);
      copied = token.lastIndex;
    }
  }
  return parts.length === 0 ? undefined : [...parts, json.slice(copied)].join('"');
}

/** The position of the quote that ends a string. */
function stringEnd(json: string, start: number): number {
  let at = start + 1;
  while (at < json.length && json[at] !== '"') at += json[at] === "\\" ? 2 : 1;
  return at;
}
