/**
 * Interruption of the tools that start test processes.
 *
 * @module
 */

/**
 * Aborts when this process receives a signal to stop, so that it leaves no test process behind. The
 * reason is the signal's name.
 */
export function stopSignal(): AbortSignal {
  const controller = new AbortController();
  const names = Deno.build.os === "windows" ? ["SIGINT"] : ["SIGINT", "SIGTERM", "SIGHUP"];
  for (const name of names) {
    Deno.addSignalListener(name as Deno.Signal, () => controller.abort(name));
  }
  return controller.signal;
}
