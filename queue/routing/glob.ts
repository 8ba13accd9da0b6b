/**
 * The wildcards of permissions, queue selections and `feeds`.
 *
 * @module
 */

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
