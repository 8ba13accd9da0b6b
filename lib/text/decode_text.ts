/**
 * Decodes the text that users supply in files, streams and requests: UTF-8, or UTF-16 with a byte
 * order mark (BOM). Anything else is an error, because a guess would change the content.
 *
 * @module
 */

/** The bytes are not text. The message names their source, the cause and the fix. */
export class InvalidTextError extends Error {
  override readonly name = "InvalidTextError";

  constructor(source: string, cause: string, fix = "save it as UTF-8") {
    super(`${source} ${cause}: ${fix}`);
  }
}

/**
 * Decodes a complete text, and removes its BOM.
 *
 * @param source Names the text in the error, such as a path or "the request body".
 * @throws {InvalidTextError} If the bytes are not text.
 */
export function decodeText(bytes: Uint8Array, source: string): string {
  return decoderFor(bytes, source)(bytes, false);
}

/** Decodes a stream as {@linkcode decodeText} does, and yields each chunk when it arrives. */
export async function* decodeTextStream(
  chunks: AsyncIterable<Uint8Array>,
  source: string,
): AsyncGenerator<string> {
  let decode: Decode | undefined;
  let head: Uint8Array = new Uint8Array();
  for await (let chunk of chunks) {
    if (decode === undefined) {
      chunk = head = head.length === 0 ? chunk : Uint8Array.from([...head, ...chunk]);
      // The first chunk can end inside a BOM of UTF-16, which starts with 0xfe or 0xff.
      if (head.length < 2 && (head[0] ?? 0xff) >= 0xfe) continue;
      decode = decoderFor(head, source);
    }
    yield decode(chunk, true);
  }
  yield decode === undefined ? decodeText(head, source) : decode(new Uint8Array(), false);
}

/** Whether the bytes start with a BOM, which declares them to be text. */
export function hasByteOrderMark(bytes: Uint8Array): boolean {
  return /^(efbbbf|fffe|feff)/.test(bytes.subarray(0, 3).toHex());
}

type Decode = (bytes: Uint8Array, hasMore: boolean) => string;

function decoderFor([first, second]: Uint8Array, source: string): Decode {
  let encoding = "UTF-8";
  if (first === 0xff && second === 0xfe) encoding = "UTF-16LE";
  if (first === 0xfe && second === 0xff) encoding = "UTF-16BE";
  const decoder = new TextDecoder(encoding, { fatal: true });
  return (bytes, hasMore) => {
    let text: string;
    try {
      text = decoder.decode(bytes, { stream: hasMore });
    } catch {
      throw new InvalidTextError(source, `is not valid ${encoding}`);
    }
    if (!text.includes("\0")) return text;
    throw new InvalidTextError(source, "has NUL bytes, as in UTF-16 without a byte order mark");
  };
}
