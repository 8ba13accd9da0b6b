/**
 * Requests that a user starts with a form or a button.
 *
 * @module
 */

import { useRef, useState } from "preact/hooks";
import { notify, notifyError } from "./notices.ts";

/**
 * Runs one request at a time, so that a double click does not send it twice, and reports the
 * outcome.
 */
export function useRequest<E extends Event>(
  run: (event: E) => Promise<string | void>,
): [start: (event: E) => Promise<void>, isBusy: boolean] {
  const [isBusy, setBusy] = useState(false);
  // `isBusy` changes only with the next render, too late to stop a double click.
  const isRunning = useRef(false);
  const start = async (event: E) => {
    event.preventDefault();
    if (isRunning.current) return;
    isRunning.current = true;
    setBusy(true);
    try {
      const done = await run(event);
      if (done !== undefined) notify(done);
    } catch (error) {
      notifyError(error);
    } finally {
      isRunning.current = false;
      setBusy(false);
    }
  };
  return [start, isBusy];
}
