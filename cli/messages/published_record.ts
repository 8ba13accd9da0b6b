/**
 * Reads messages from lines of JSON, as `flowmq sub --json` prints them.
 *
 * @module
 */

import { publishedMessage, type SourceMessage } from "../../http/common/published_message.ts";
import { CommandError } from "../terminal/failures.ts";

const utf8 = new TextDecoder("utf-8", { fatal: true });

/**
 * Reads a message. An empty line is none: people leave them when they edit a file.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const line = new TextEncoder().encode('{"bodyBase64":"//4=","key":"a"}');
 * assertEquals(parsePublished(line, 1, () => {}), {
 *   body: Uint8Array.of(255, 254),
 *   properties: { key: "a", headers: {} },
 * });
 * ```
 */
export function parsePublished(
  line: Uint8Array,
  number: number,
  onIgnored: (field: string) => void,
): SourceMessage | undefined {
  let text = "";
  try {
    text = utf8.decode(line).trim();
    return text === "" ? undefined : publishedMessage(JSON.parse(text), onIgnored);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new CommandError(
      `line ${number} is no message as flowmq sub --json prints it: ${reason}` +
        (text.startsWith("[") ? " (jq -c '.[]' makes lines of an array)" : "") +
        (text === "{" ? " (jq -c . puts each message on one line)" : ""),
      undefined,
      { cause: error },
    );
  }
}
