/**
 * Publishes a stream of messages, a line of JSON each, and answers each line once those before it are answered.
 *
 * It reads no further while too much waits to be confirmed. Many senders read the answers only when they have sent
 * everything: the answers wait for them, up to a limit.
 *
 * @module
 */

import type { PublishMessageOptions } from "../../client/mod.ts";
import type { HttpHost } from "../common/host.ts";
import { httpLimits } from "../common/limits.ts";
import { describeProblem, type Problem, RequestError } from "../common/problem.ts";
import { publishedMessage, withProperties } from "../common/published_message.ts";
import { receiptJson } from "../common/json_forms.ts";
import { readLines } from "../common/body.ts";

/** A line that was read, and its answer once there is one. */
interface Line {
  readonly bytes: number;
  answer?: string;
}

const utf8 = new TextDecoder("utf-8", { fatal: true });
const encoder = new TextEncoder();

/** Answers with a line for each line of a request. */
export function publishLines(
  request: Request,
  host: HttpHost,
  queue: string,
  options: PublishMessageOptions,
): Response {
  const { answers } = new MessageStream(request, host, queue, options);
  return new Response(answers, { headers: { "content-type": "application/jsonl" } });
}

class MessageStream {
  readonly answers: ReadableStream<Uint8Array>;
  readonly #request: Request;
  readonly #host: HttpHost;
  readonly #queue: string;
  readonly #options: PublishMessageOptions;
  #controller!: ReadableStreamDefaultController<Uint8Array>;
  /** Those whose answers are not on their way, in their order. */
  readonly #lines: Line[] = [];
  #bytes = 0;
  #isOver = false;
  /** Called when some lines have been answered. */
  #answered: (() => void) | undefined;

  constructor(request: Request, host: HttpHost, queue: string, options: PublishMessageOptions) {
    this.#request = request;
    this.#host = host;
    this.#queue = queue;
    this.#options = options;
    this.answers = new ReadableStream<Uint8Array>({
      start: (controller) => {
        this.#controller = controller;
        void this.#run();
      },
      cancel: () => this.#end(),
    }, new ByteLengthQueuingStrategy({ highWaterMark: httpLimits.unreadBytesMax }));
  }

  async #run(): Promise<void> {
    const { unconfirmedMax, unconfirmedBytesMax } = httpLimits;
    // Escapes and base 64 make a message longer than it is.
    const lineBytesMax = 2 * this.#host.messageBytesMax + httpLimits.jsonBytesMax;
    const { body } = this.#request;
    const { closed: signal } = this.#host;
    const messages = (body ?? new Blob().stream()).pipeThrough(new TransformStream(), { signal });
    try {
      for await (const line of readLines(messages, lineBytesMax)) {
        this.#publish(line);
        while (this.#lines.length >= unconfirmedMax || this.#bytes >= unconfirmedBytesMax) {
          await this.#someAnswered();
        }
        if (this.#isOver) return;
      }
    } catch (error) {
      // Anything else means that the sender has gone, or that the port closes.
      if (error instanceof RequestError) {
        this.#answer(this.#add(0), { error: this.#problem(error) });
      }
    }
    while (this.#lines.length > 0) await this.#someAnswered();
    if (!this.#isOver) this.#controller.close();
    this.#end();
  }

  #publish(bytes: Uint8Array): void {
    let line: Line | undefined;
    try {
      const text = utf8.decode(bytes);
      if (text.trim() === "") return;
      line = this.#add(bytes.length);
      const message = publishedMessage(JSON.parse(text));
      void this.#store(line, message.body, withProperties(message, this.#options));
    } catch (error) {
      const reason = `Cannot publish a line that is no message: ${(error as Error).message}`;
      const problem = this.#problem(new RequestError(reason));
      this.#answer(line ?? this.#add(bytes.length), { error: problem });
    }
  }

  async #store(line: Line, body: Uint8Array, options: PublishMessageOptions): Promise<void> {
    try {
      const client = await this.#host.clientFor(this.#request);
      const receipt = await client.queue(this.#queue).publish(body, options);
      this.#answer(line, receiptJson(this.#queue, receipt));
    } catch (error) {
      this.#answer(line, { error: this.#problem(error) });
    }
  }

  #add(bytes: number): Line {
    const line: Line = { bytes };
    this.#lines.push(line);
    this.#bytes += bytes;
    return line;
  }

  #problem(error: unknown): Problem {
    return describeProblem(error, this.#request, this.#host.log);
  }

  #answer(line: Line, object: object): void {
    line.answer = JSON.stringify(object);
    // Messages are confirmed together: so are their answers sent.
    if (line === this.#lines[0]) queueMicrotask(() => this.#send());
  }

  #send(): void {
    let count = 0;
    let text = "";
    for (const { answer, bytes } of this.#lines) {
      if (answer === undefined) break;
      text += `${answer}\n`;
      this.#bytes -= bytes;
      count++;
    }
    if (count === 0) return;
    this.#lines.splice(0, count);
    if (!this.#isOver) {
      this.#controller.enqueue(encoder.encode(text));
      if (this.#controller.desiredSize! <= 0) {
        this.#controller.error(new Error("Too many answers that nobody reads"));
        this.#end();
      }
    }
    this.#answered?.();
  }

  #someAnswered(): Promise<void> {
    return new Promise((resolve) => this.#answered = resolve);
  }

  #end(): void {
    this.#isOver = true;
  }
}
