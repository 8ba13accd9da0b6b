/**
 * The input of `flowmq pub`: an argument, or stdin read as lines, as one message, or as the JSON
 * that `flowmq sub --json` prints.
 *
 * @module
 */

import { messageOf } from "../../lib/runtime/thrown.ts";
import { concat } from "../terminal/std.ts";
import { frameBytesMax } from "../../lib/wire/format/limits.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../terminal/failures.ts";
import { formatCount } from "../terminal/format.ts";
import { readLines } from "../terminal/lines.ts";
import {
  ignoredFieldNote,
  publishedMessage,
  type SourceMessage,
} from "../../server/ports/http/common/published_message.ts";
import type { Terminal } from "../terminal/terminal.ts";
import { readText } from "../terminal/text_input.ts";
import { checkMutuallyExclusive } from "../flags/common_arguments.ts";

/** A message, with its line number if that can differ from the message number. */
export interface ReadMessage extends SourceMessage {
  readonly line?: number;
}

export interface MessageSource {
  /** The raw input, one part per message: a body or a JSON line. */
  readonly parts: AsyncIterable<Uint8Array>;
  /** Converts a part to a message. Returns `undefined` for an empty JSON line. */
  readonly read: (part: Uint8Array) => ReadMessage | undefined;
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

const carriageReturn = 13;

/**
 * The longest JSON line that is accepted. JSON escaping takes up to six characters per body byte.
 */
const recordBytesMax = 6 * frameBytesMax;

/** The maximum number of warnings about ignored fields. */
const ignoredFieldsMax = 10;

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
    return singleMessage(() => new TextEncoder().encode(body));
  }
  const { stdin } = terminal;
  if (whole) return singleMessage(() => readAll(stdin));
  if (terminal.stdinIsTerminal) {
    terminal.stderr.line(
      terminal.stderr.paint.dim("Enter one message per line. Press Ctrl-D to finish."),
    );
  }
  if (fromJson) return jsonSource(stdin, terminal);
  let isFirst = true;
  return {
    parts: readLines(ReadableStream.from(readText(stdin)), frameBytesMax),
    read(body) {
      if (isFirst && body.includes(carriageReturn)) {
        terminal.stderr.line(
          "line 1 contains carriage returns, but is published as one message: split it with tr " +
            "'\\r' '\\n'",
        );
      }
      isFirst = false;
      return { body };
    },
    name: (number) => `line ${number}`,
  };
}

/** Reads messages from JSON lines. `path` names the file, if the stream is not stdin. */
export function jsonSource(
  stream: ReadableStream<Uint8Array>,
  { stderr }: Terminal,
  path?: string,
): MessageSource {
  let line = 0;
  const reported = new Set<string>();
  const warn = (field: string): void => {
    if (reported.has(field) || reported.size >= ignoredFieldsMax) return;
    reported.add(field);
    stderr.line(`flowmq: line ${line}: ${ignoredFieldNote(field)}`);
  };
  return {
    parts: readLines(ReadableStream.from(readText(stream)), recordBytesMax),
    read(text) {
      const message = parsePublished(text, ++line, warn);
      return message && { ...message, line };
    },
    name: (_, { line }) => `line ${line}`,
    path,
  };
}

function singleMessage(readBody: () => Uint8Array | Promise<Uint8Array>): MessageSource {
  async function* parts(): AsyncGenerator<Uint8Array> {
    yield await readBody();
  }
  return { parts: parts(), read: (body) => ({ body }), name: () => "the message" };
}

/** Reads the whole stream. Throws if it exceeds the largest size that any server accepts. */
async function readAll(stream: ReadableStream<Uint8Array>): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of stream) {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes > frameBytesMax) {
      throw new CommandError(
        `the input is over ${formatCount(frameBytesMax)} bytes, the largest message that any ` +
          "server accepts",
        ExitCode.refused,
      );
    }
  }
  return concat(chunks);
}

const utf8 = new TextDecoder("utf-8", { fatal: true });

/**
 * Parses a line of `flowmq sub --json` output. Skips empty lines, which editors tend to add.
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
    throw new CommandError(
      `line ${number} is not a message in the format of flowmq sub --json: ${messageOf(error)}` +
        (text.startsWith("[") ? " (convert an array to lines with jq -c '.[]')" : "") +
        (text === "{" ? " (jq -c . puts each message on one line)" : ""),
      undefined,
      { cause: error },
    );
  }
}
