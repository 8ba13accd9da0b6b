/**
 * The versions of Deno that FlowMQ requires.
 *
 * @module
 */

/**
 * The Deno that is tested and shipped, and the oldest that runs the program. Schedules depend on
 * its time zone rules. A test keeps it equal to `.dvmrc`.
 */
export const DENO_VERSION = "2.9.11";

/**
 * The oldest Deno that runs the client. It is lower, because the application selects its runtime,
 * and the client only needs reliable timers and dials.
 */
export const CLIENT_DENO_MIN = "2.9.0";

/**
 * Returns the error message for a Deno that is older than `required`, and otherwise `undefined`.
 * Hosts that embed Deno may report a version in another format, which is accepted.
 */
export function outdatedDenoMessage(
  required: string,
  running: string = Deno.version.deno,
): string | undefined {
  const actual = /^(\d+)\.(\d+)\.(\d+)/.exec(running)?.slice(1);
  const difference = actual?.map((part, at) => Number(part) - Number(required.split(".")[at]))
    .find((part) => part !== 0) ?? 0;
  if (difference >= 0) return undefined;
  return `Deno ${running} is too old: FlowMQ requires Deno ${required} or later. ` +
    `Run "deno upgrade", or replace "deno" with "npx -y deno@${DENO_VERSION}"`;
}
