/**
 * The input of `flowmq pub`: an argument, or stdin read as lines, as one message, or as the JSON
 * that `flowmq sub --json` prints.
 *
 * @module
 */

import { messageOf } from "../../lib/runtime/thrown.ts";
import { InvalidTextError } from "../../lib/text/decode_text.ts";
import { countValues } from "../../lib/text/lossless_json.ts";
import { frameBytesMax } from "../../lib/wire/format/limits.ts";
import { type InputLimit, readStreamWithin } from "../terminal/bounded_input.ts";
import { CommandError, UsageError } from "../terminal/failures.ts";
import { formatCount } from "../terminal/format.ts";
import { readLines } from "../terminal/lines.ts";
import {
  publishedMessage,
  type SourceMessage,
} from "../../server/ports/http/common/published_message.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { checkMutuallyExclusive } from "../flags/common_arguments.ts";

/** A message, with its line number if that can differ from the message number. */
export interface ReadMessage extends SourceMessage {
  readonly line?: number;
}

export interface MessageSource {
  readonly messages: AsyncIterable<ReadMessage>;
  /** Names a message in errors. `number` starts at 1. */
  readonly name: (number: number, message: ReadMessage) => string;
  /** The input file, or `undefined` for stdin. */
  readonly path?: string | undefined;
}

/** The flags that select the format of stdin. */
export interface SourceSwitches {
  readonly lines: boolean;
  readonly whole: boolean;
  readonly fromJson: boolean;
}

const encoder = new TextEncoder();

const MESSAGE_LIMIT: InputLimit = {
  bytesMax: frameBytesMax,
  kind: "a message",
  fix: "store the data elsewhere, and publish a reference to it",
};

/** The most JSON values in a line. Only headers and a checkpoint can have many. */
export const LINE_VALUES_MAX = 131_072;

/** Counts an escape as one character, because JSON takes up to six for one byte of a body. */
function unescapedLength(json: string): number {
  return json.replaceAll(/\\(?:u....|.)/g, "_").length;
}

/** Selects the source without reading from it. `body` is the BODY argument, if given. */
export function messageSource(
  body: string | undefined,
  switches: SourceSwitches,
  terminal: Terminal,
): MessageSource {
  const { lines, whole, fromJson } = switches;
  const given = checkMutuallyExclusive({
    "--lines": lines,
    "--whole": whole,
    "--from-json": fromJson,
  });
  if (body !== undefined) {
    if (given !== undefined) {
      throw new UsageError(`${given} reads stdin: omit BODY ${JSON.stringify(body)}`);
    }
    return singleMessage(() => encoder.encode(body));
  }
  const { stdin } = terminal;
  if (whole) return singleMessage(() => readStreamWithin(stdin, "stdin", MESSAGE_LIMIT));
  if (terminal.stdinIsTerminal) {
    terminal.stderr.line(
      terminal.stderr.paint.dim("Enter one message per line. Press Ctrl-D to finish."),
    );
  }
  if (fromJson) return jsonSource(stdin);
  return { messages: linesOf(stdin), name: (number) => `line ${number}` };
}

async function* linesOf(stdin: ReadableStream<Uint8Array>): AsyncGenerator<ReadMessage> {
  try {
    for await (const line of readLines(stdin, "stdin", frameBytesMax)) {
      yield { body: encoder.encode(line) };
    }
  } catch (error) {
    if (error instanceof InvalidTextError) error.message += ", or send it unchanged with --whole";
    throw error;
  }
}

/** Reads messages from JSON lines. `path` names the file, if the stream is not stdin. */
export function jsonSource(stream: ReadableStream<Uint8Array>, path?: string): MessageSource {
  async function* messages(): AsyncGenerator<ReadMessage> {
    let line = 0;
    for await (const text of readLines(stream, path ?? "stdin", frameBytesMax, unescapedLength)) {
      const message = parsePublished(text.trim(), ++line);
      if (message !== undefined) yield { ...message, line };
    }
  }
  return { messages: messages(), name: (_, { line }) => `line ${line}`, path };
}

function singleMessage(readBody: () => Uint8Array | Promise<Uint8Array>): MessageSource {
  async function* messages(): AsyncGenerator<ReadMessage> {
    yield { body: await readBody() };
  }
  return { messages: messages(), name: () => "the message" };
}

/** Holds a source's message until the input ends, so that a second one fails before any is sent. */
export function atMostOne(source: MessageSource, problem: string): MessageSource {
  async function* messages(): AsyncGenerator<ReadMessage> {
    const held: ReadMessage[] = [];
    for await (const message of source.messages) {
      if (held.push(message) > 1) throw new UsageError(problem);
    }
    yield* held;
  }
  return { ...source, messages: messages() };
}

/** Parses a line of `flowmq sub --json` output. Skips empty lines, which editors tend to add. */
function parsePublished(text: string, number: number): SourceMessage | undefined {
  try {
    if (text.length > LINE_VALUES_MAX && countValues(text) > LINE_VALUES_MAX) {
      throw new SyntaxError(`it has more than ${formatCount(LINE_VALUES_MAX)} JSON values`);
    }
    return text === "" ? undefined : publishedMessage(JSON.parse(text));
  } catch (error) {
    throw new CommandError(
      `line ${number} is not a message in the format of flowmq sub --json: ${messageOf(error)}` +
        (text.startsWith("[") ? " (convert an array to lines with jq -c '.[]')" : "") +
        (text === "{" ? " (jq -c . puts each message on one line)" : ""),
      undefined,
      { cause: error },
    );
  }
}
