/**
 * Handles uncaught errors: logs one line and exits. Deno would print them unescaped, including any
 * user data that they quote.
 *
 * @module
 */

import type { Logger } from "../../server/broker/common/logger.ts";
import { ExitCode } from "../terminal/exit_codes.ts";

/** Installs the handlers until the result is disposed. */
export function logCrashes(log: Logger): Disposable {
  const watching = new AbortController();
  function crash(event: Event, error: unknown): void {
    event.preventDefault();
    const stack = error instanceof Error ? error.stack : String(error);
    log.error("Exiting after an unexpected error (this is a bug)", { stack });
    Deno.exit(ExitCode.failed);
  }
  const { signal } = watching;
  addEventListener("error", (event) => crash(event, event.error), { signal });
  addEventListener("unhandledrejection", (event) => crash(event, event.reason), { signal });
  return { [Symbol.dispose]: () => watching.abort() };
}
