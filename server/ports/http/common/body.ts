/**
 * Reads request bodies, within the limits on size, time and memory, and limits the values that
 * the port parses from them.
 *
 * @module
 */

import { countValues } from "../../../../lib/text/lossless_json.ts";
import type { HttpHost, HttpRequest } from "./host.ts";
import { httpLimits } from "./limits.ts";
import { LimitError, RequestError } from "./problem.ts";

/** Once this much of a body has arrived, memory for its whole `Content-Length` is reserved. */
const LARGE_BYTES = 64 * 1024;

const NO_BYTES = new Uint8Array();

/**
 * Reads the whole body. Its memory counts against the port's limit until the response is sent.
 *
 * @throws {LimitError} If it is too long, too slow, or does not fit into the port's memory.
 */
export async function readBytes(request: HttpRequest, bytesMax: number): Promise<Uint8Array> {
  const announced = Number(request.headers.get("content-length") ?? Infinity);
  if (announced > bytesMax && announced !== Infinity) throw tooLarge(bytesMax);
  const whole = announced < LARGE_BYTES ? request.takeBody?.() : undefined;
  if (whole === undefined) return await readChunks(request, announced, bytesMax);
  request.hold?.(whole.length);
  return whole;
}

/**
 * Reads a body that becomes a message. Windows PowerShell saves files as UTF-16, which is not JSON
 * for any consumer. The bytes are not converted, because a body is stored unchanged.
 *
 * @throws {RequestError} If the body is labeled as JSON, but starts with the BOM of UTF-16.
 */
export async function readMessageBody(request: HttpRequest, bytesMax: number): Promise<Uint8Array> {
  const body = await readBytes(request, bytesMax);
  const isUtf16 = body[0] === 0xff && body[1] === 0xfe || body[0] === 0xfe && body[1] === 0xff;
  const type = isUtf16 ? request.headers.get("content-type") ?? "" : "";
  if (!/^application\/json\b(?!.*utf-16)/i.test(type)) return body;
  throw new RequestError("The request body is UTF-16, but JSON must be UTF-8: save it as UTF-8");
}

async function readChunks(
  request: HttpRequest,
  announced: number,
  bytesMax: number,
): Promise<Uint8Array> {
  request.limitRead?.("body");
  const body = new Collector(request, Math.min(announced, bytesMax));
  for await (const chunk of request.body ?? []) {
    // Reserving the full size lets large uploads finish and free their memory. If they all grew
    // gradually, they could exhaust the limit before any had finished.
    const isLarge = body.bytes.length + chunk.length >= LARGE_BYTES && announced !== Infinity;
    if (isLarge && body.capacity < announced) await body.reserve(announced);
    body.add(chunk);
  }
  return body.bytes;
}

/**
 * Splits the body into lines. The last one needs no line feed. The client may pause between lines
 * for any time.
 *
 * @throws {LimitError} If a line is too long, too slow, or does not fit into the port's memory.
 */
export async function* readLines(
  request: HttpRequest,
  bytesMax: number,
): AsyncGenerator<Uint8Array, void> {
  const partial = new Collector(request, bytesMax);
  for await (const chunk of request.body ?? []) {
    let start = 0;
    for (let end = lineEnd(chunk, 0); end !== -1; end = lineEnd(chunk, start)) {
      const part = chunk.subarray(start, end);
      start = end + 1;
      if (partial.bytes.length === 0) yield part;
      else {
        partial.add(part);
        request.limitRead?.("none");
        yield partial.take();
      }
    }
    if (start === chunk.length) continue;
    if (partial.bytes.length === 0) request.limitRead?.("line");
    partial.add(chunk.subarray(start));
  }
  if (partial.bytes.length > 0) yield partial.take();
}

/** A chunk may be a `Buffer`, whose own `indexOf()` is a slow loop in JavaScript. */
function lineEnd(chunk: Uint8Array, from: number): number {
  return Uint8Array.prototype.indexOf.call(chunk, 10, from);
}

/** The memory of a parsed value, with what a handler builds from it. */
const VALUE_BYTES = 192;

/** A few acks need no buffers, and a full batch of them does not wait behind large uploads. */
const FREE_VALUES = 256;
const UPLOAD_VALUES = 4 * httpLimits.messagesMax;

/**
 * Limits and charges the values of a body before it is parsed, because small values take many times
 * their length.
 *
 * @param count Counts the values in the format of the body.
 * @throws {RequestError} If they are too many, or do not fit into the port's memory.
 */
export async function admitValues(
  text: string,
  request: HttpRequest,
  host: HttpHost,
  valuesMax: number = httpLimits.jsonValuesMax,
  count: (text: string) => number = countValues,
): Promise<void> {
  if (text.length <= 2 * FREE_VALUES) return;
  const values = count(text);
  checkValueCount(values, "The request body", valuesMax);
  // Any valid body must fit into an idle port.
  const bytes = Math.min(
    (values - FREE_VALUES) * VALUE_BYTES,
    host.bufferBytes / 2 - 2 * text.length,
  );
  if (bytes <= 0) return;
  if (values > UPLOAD_VALUES) await request.reserve?.(bytes);
  else request.hold?.(bytes);
}

/**
 * Parses JSON that is a part of a request, such as a line or a cursor, within the same limit.
 *
 * @param source Names the text in the error.
 * @throws {RequestError | SyntaxError} If it has too many values, or is not JSON.
 */
export function parseJsonPart(
  text: string,
  source: string,
  valuesMax: number = httpLimits.jsonValuesMax,
): unknown {
  if (text.length >= valuesMax) checkValueCount(countValues(text), source, valuesMax);
  return JSON.parse(text);
}

function checkValueCount(count: number, source: string, max: number): void {
  if (count <= max) return;
  throw new RequestError(
    `${source} has ${count} values, and the limit is ${max}. Send fewer, or send data as a string`,
    "messageTooLarge",
    413,
  );
}

type Memory = Pick<HttpRequest, "hold" | "reserve">;

/** Joins chunks in linear time, and counts the memory that it allocates. */
export class Collector {
  bytes: Uint8Array = NO_BYTES;
  #buffer: Uint8Array = NO_BYTES;
  readonly #memory: Memory;
  readonly #bytesMax: number;

  constructor(memory: Memory, bytesMax: number) {
    this.#memory = memory;
    this.#bytesMax = bytesMax;
  }

  get capacity(): number {
    return this.#buffer.length;
  }

  async reserve(capacity: number): Promise<void> {
    await this.#memory.reserve?.(capacity - this.#buffer.length);
    this.#grow(capacity);
  }

  #grow(capacity: number): void {
    this.#buffer = new Uint8Array(capacity);
    this.#buffer.set(this.bytes);
    this.bytes = this.#buffer.subarray(0, this.bytes.length);
  }

  add(chunk: Uint8Array): void {
    const length = this.bytes.length + chunk.length;
    if (length > this.#bytesMax) throw tooLarge(this.#bytesMax);
    // Most bodies arrive in one chunk, and need no copy.
    if (this.#buffer.length === 0) {
      this.#memory.hold?.(length);
      this.bytes = this.#buffer = chunk;
      return;
    }
    if (length > this.#buffer.length) {
      const capacity = Math.min(this.#bytesMax, Math.max(length, 2 * this.#buffer.length));
      this.#memory.hold?.(capacity - this.#buffer.length);
      this.#grow(capacity);
    }
    this.#buffer.set(chunk, this.bytes.length);
    this.bytes = this.#buffer.subarray(0, length);
  }

  /**
   * Returns the bytes and releases their memory charge. The caller accounts for them from now on.
   */
  take(): Uint8Array {
    const { bytes } = this;
    this.#memory.hold?.(-this.#buffer.length);
    this.bytes = this.#buffer = NO_BYTES;
    return bytes;
  }
}

function tooLarge(bytesMax: number): LimitError {
  return new LimitError("body_size", `The request body exceeds the limit of ${bytesMax} bytes`);
}
