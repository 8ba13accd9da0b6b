/**
 * Assertions that stay on in production. A broken invariant is a bug: the process stops before it
 * writes corrupt data.
 *
 * @module
 */

/** Thrown when an invariant is violated. Not meant to be caught. */
export class InvariantError extends Error {
  override readonly name = "InvariantError";
}

/** Throws an `InvariantError` unless the condition holds. */
export function invariant(condition: unknown, message: string): asserts condition {
  if (!condition) throw new InvariantError(`Invariant violated: ${message}`);
}

/** The default case of an exhaustive `switch`: the compiler proves that no case is missing. */
export function unreachable(value: never): never {
  throw new InvariantError(`No case for ${JSON.stringify(value)}`);
}
