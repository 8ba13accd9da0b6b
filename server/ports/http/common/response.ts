/**
 * The responses of handlers.
 *
 * @module
 */

/** A standard `Response` is needed for a stream or for bytes. */
export type HttpResponse = Response | TextResponse;

/**
 * A response whose body is a string. Frequent responses use it, because creating and reading a
 * standard `Response` takes a fifth of the CPU time of a small request.
 */
export class TextResponse {
  readonly headers: ResponseHeaders = new ResponseHeaders();

  constructor(readonly text: string, type: string, readonly status = 200) {
    this.headers.set("content-type", type);
  }
}

/** Anything else could end the header, or cannot be sent as one byte. */
const INVALID_VALUE = /[^\t -~\x80-\xff]/;

/** The part of `Headers` that responses need. Names must be in lower case. */
class ResponseHeaders implements Iterable<[string, string]> {
  readonly #entries: [name: string, value: string][] = [];

  /** @throws {TypeError} If the value is invalid. */
  set(name: string, value: string): void {
    if (INVALID_VALUE.test(value)) {
      throw new TypeError(`Invalid value of header ${name}: ${JSON.stringify(value)}`);
    }
    const entry = this.#find(name);
    if (entry === undefined) this.#entries.push([name, value]);
    else entry[1] = value;
  }

  append(name: string, value: string): void {
    const entry = this.#find(name);
    this.set(name, entry === undefined ? value : `${entry[1]}, ${value}`);
  }

  [Symbol.iterator](): Iterator<[string, string]> {
    return this.#entries.values();
  }

  #find(name: string): [string, string] | undefined {
    return this.#entries.find((entry) => entry[0] === name);
  }
}
