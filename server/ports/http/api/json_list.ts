/**
 * Responds with JSON lists that can be long, within the port's memory.
 *
 * @module
 */

import type { Client } from "../../../../client/mod.ts";
import type { HttpRequest } from "../common/host.ts";
import { collectInTurn } from "../common/list_turns.ts";
import { TextResponse } from "../common/response.ts";
import { type JsonResponse, streamedResponse } from "./operation.ts";

const encoder = new TextEncoder();

/** Small items are sent together, and large ones in pieces, of about this many characters. */
const CHUNK_LENGTH = 32 * 1024;

/**
 * Streams `{"NAME":[…]}`. Items are fetched only when the caller has read the previous ones.
 * An error before the first item fails the request; a later one aborts the response.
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
  let reserved = 0;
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
    hold?.(unsent.length - reserved);
    reserved = unsent.length;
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

/** Responds with a list that is collected as a whole. See {@linkcode collectInTurn}. */
export async function listing<T>(
  request: HttpRequest,
  client: Client,
  collect: () => Promise<NoInfer<T>>,
): Promise<JsonResponse<T>> {
  const collectText = async () => `${JSON.stringify(await collect())}\n`;
  const text = await collectInTurn(request, client, collectText);
  // Before it is encoded, or every rejected response would leave a copy as garbage.
  request.hold?.(text.length);
  return new TextResponse(text, "application/json");
}
