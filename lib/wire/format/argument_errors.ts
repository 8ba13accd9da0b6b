/**
 * Errors for invalid arguments. Applications see a plain `TypeError` or `RangeError`. The HTTP API
 * and the command line use {@linkcode isArgumentError} to distinguish them from bugs, which throw
 * the same classes.
 *
 * @module
 */

/** A subclass or a marker property would change how applications print and compare the errors. */
const argumentErrors = new WeakSet<object>();

export function argumentTypeError(message: string, options?: ErrorOptions): TypeError {
  return register(new TypeError(message, options));
}

export function argumentRangeError(message: string): RangeError {
  return register(new RangeError(message));
}

/** Whether an error was caused by the caller's arguments. */
export function isArgumentError(error: unknown): error is TypeError | RangeError {
  return error instanceof Error && argumentErrors.has(error);
}

function register<E extends Error>(error: E): E {
  argumentErrors.add(error);
  return error;
}
