/**
 * Threads, implemented with Deno workers.
 *
 * @module
 */

import type { ThreadPort } from "../runtime.ts";
import { asError } from "../thrown.ts";

/** The interface common to both ends of a worker. */
interface MessageEnd {
  postMessage(message: unknown, transfer: ArrayBuffer[]): void;
  onmessage: ((event: MessageEvent) => void) | null;
}

/** Starts a thread that runs a module. */
export function startThread(module: string): ThreadPort {
  const worker = new Worker(module, { type: "module" });
  return {
    ...portOf(worker),
    listen(received, failed) {
      worker.onmessage = ({ data }) => data instanceof Error ? failed(data) : received(data);
      worker.onerror = (event) => {
        // Mark the error as handled, or Deno exits before `failed` can report it.
        event.preventDefault();
        failed(asError(event.error ?? event.message));
      };
      worker.onmessageerror = () => {
        worker.terminate();
        failed(new Error("Cannot deserialize a message from another thread"));
      };
    },
    close: () => worker.terminate(),
  };
}

/**
 * The port from a worker to its parent thread. An uncaught error ends the worker and is sent to the
 * parent.
 */
export function portToParent(): ThreadPort {
  const end = globalThis as unknown as MessageEnd;
  function fail(event: Event, thrown: unknown): void {
    // Keep Deno from printing the error unescaped, since it may contain user-supplied text.
    event.preventDefault();
    end.postMessage(asError(thrown), []);
    close();
  }
  addEventListener("error", (event) => fail(event, event.error));
  addEventListener("unhandledrejection", (event) => fail(event, event.reason));
  return portOf(end);
}

function portOf(end: MessageEnd): ThreadPort {
  return {
    post: (message, given = []) => end.postMessage(message, [...given]),
    listen(received) {
      end.onmessage = ({ data }) => received(data);
    },
    close() {},
  };
}
