/**
 * Streams a JSON list. Items are fetched only when the caller has read the previous ones.
 *
 * @module
 */

import { type JsonResponse, streamedResponse } from "./operation.ts";

const encoder = new TextEncoder();

/** Small items are sent together, and large ones in pieces, of about this many characters. */
const CHUNK_LENGTH = 32 * 1024;

/**
 * Responds with `{"NAME":[…]}`. An error before the first item fails the request; a later one aborts the response.
 *
 * @param max The maximum number of items in the response.
 * @param hold Charges the unsent text to the port's memory limit, and throws if it does not fit.
 */
export async function jsonList<Name extends string, T, Json extends object>(
  name: Name,
  items: AsyncGenerator<T, void>,
  max: number,
  jsonOf: (item: T) => Json,
  hold?: (bytes: number) => void,
): Promise<Response & JsonResponse<Record<Name, readonly Json[]>>> {
  let unsent = `{${JSON.stringify(name)}:[`;
  let held = 0;
  let count = 0;
  let isComplete = false;
  async function fetchItem(): Promise<void> {
    const next = count < max ? await items.next() : await items.return();
    if (next.done) {
      unsent += "]}\n";
      isComplete = true;
    } else unsent += (count++ === 0 ? "" : ",") + JSON.stringify(jsonOf(next.value));
    // Count the whole string until the next item is appended, because the slices that `pull()`
    // takes keep it in memory.
    hold?.(unsent.length - held);
    held = unsent.length;
  }
  await fetchItem();
  return streamedResponse("application/json", {
    async pull(controller) {
      while (!isComplete && unsent.length < CHUNK_LENGTH) await fetchItem();
      // A surrogate pair must stay in one chunk.
      const end = CHUNK_LENGTH + ((unsent.codePointAt(CHUNK_LENGTH - 1) ?? 0) > 0xffff ? 1 : 0);
      controller.enqueue(encoder.encode(unsent.slice(0, end)));
      unsent = unsent.slice(end);
      if (isComplete && unsent === "") controller.close();
    },
    async cancel() {
      isComplete = true;
      await items.return();
    },
  });
}
