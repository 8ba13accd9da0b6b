/**
 * `flowmq demo`: a one-minute failover demonstration.
 *
 * @module
 */

import { defineCommand } from "../flags/command.ts";
import { jsonFlag } from "../flags/common_arguments.ts";
import { DemoNarrator } from "../demo/demo_narrator.ts";
import { runDemo } from "../demo/demo_run.ts";
import { type InputLimit, readFileWithin } from "../terminal/bounded_input.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError } from "../terminal/failures.ts";
import { integerFlag, textFlag } from "../flags/flags.ts";
import { readLines } from "../terminal/lines.ts";

const linesDefault = 20_000;
/** Without `--rate`, the rate is chosen so that publishing takes at most this long. */
const secondsDefault = 8;

/** The demo keeps every line in memory. */
const TEXT_LIMIT: InputLimit = {
  bytesMax: 64 * 1024 * 1024,
  kind: "the text of a demo",
  fix: "pass a part of it, and repeat that with --lines",
};

/** Reads a file as one message per line. */
async function readText(path: string): Promise<Uint8Array[]> {
  const stream = ReadableStream.from([readFileWithin(path, TEXT_LIMIT)]);
  const lines = await Array.fromAsync(readLines(stream, path, TEXT_LIMIT.bytesMax));
  if (lines.length === 0) throw new CommandError(`${path} is empty`);
  return lines.map((line) => new TextEncoder().encode(line));
}

/** Returns `count` bodies, cycling through `lines`. */
function repeated(lines: readonly Uint8Array[], count: number): Uint8Array[] {
  return Array.from({ length: count }, (_, i) => lines[i % lines.length]!);
}

export const demo = defineCommand({
  name: "demo",
  summary: "Watch a three-node cluster fail over without losing a message",
  synonyms: ["example", "try", "tour"],
  description: [
    "Starts a cluster on this machine and publishes a text, one message per line, to two " +
    "competing consumers. Halfway through, it kills the leader with SIGKILL and restarts it. " +
    "Then it checks every message. Nothing is simulated: the demo uses real processes, " +
    "sockets and synced files. Its temporary directory is removed at the end, unless " +
    "something failed.",
    "The exit code is 0 only if no confirmed message was lost, no acked message was " +
    "redelivered, and nothing failed or stalled.",
  ],
  flags: {
    file: textFlag({
      valueName: "FILE",
      help: "The text to publish. Defaults to FlowMQ's license.",
    }),
    lines: integerFlag({
      help: "Number of messages. The text is repeated or truncated to fit.",
      defaultText: `all lines of FILE, or ${linesDefault}`,
      minimum: 100,
      maximum: 50_000_000,
    }),
    nodes: integerFlag({ help: "Number of nodes.", minimum: 3, maximum: 9, default: 3 }),
    rate: integerFlag({
      help: "Messages published per second.",
      defaultText: `enough to finish in ${secondsDefault} seconds`,
      minimum: 100,
    }),
    json: jsonFlag,
  },
  examples: {
    "flowmq demo": "Publish 20,000 lines of the license text.",
    "flowmq demo --file access.log --rate 20000": "Publish your own file at a higher rate.",
    "flowmq demo --json": "Print only the result, as JSON.",
  },

  async run({ flags: values }, terminal): Promise<ExitCode> {
    const { file } = values;
    const text = file === undefined
      ? licenseLines.map((line) => new TextEncoder().encode(line))
      : await readText(file);
    const count = values.lines ?? (file === undefined ? linesDefault : Math.max(100, text.length));
    const narrator = new DemoNarrator(
      terminal.stdout,
      count,
      file === undefined ? "lines of the MIT license" : `lines of ${file}`,
    );
    if (!values.json) narrator.begin(values.nodes);
    const result = await runDemo(
      {
        bodies: repeated(text, count),
        nodes: values.nodes,
        ratePerSecond: values.rate ?? Math.max(2_000, Math.ceil(count / secondsDefault)),
        signal: terminal.interrupted,
      },
      values.json ? {} : narrator,
    );
    if (values.json) terminal.stdout.line(JSON.stringify(result));
    else narrator.end(result);
    const passed = result.verdict.ok && result.failure === undefined;
    return passed ? ExitCode.ok : ExitCode.failed;
  },
});

/** The default input of `flowmq demo`: FlowMQ's own license. */
const licenseLines: readonly string[] = `\
MIT License

Copyright (c) the FlowMQ authors

Permission is hereby granted, free of charge, to any person obtaining a copy
of this software and associated documentation files (the "Software"), to deal
in the Software without restriction, including without limitation the rights
to use, copy, modify, merge, publish, distribute, sublicense, and/or sell
copies of the Software, and to permit persons to whom the Software is
furnished to do so, subject to the following conditions:

The above copyright notice and this permission notice shall be included in all
copies or substantial portions of the Software.

THE SOFTWARE IS PROVIDED "AS IS", WITHOUT WARRANTY OF ANY KIND, EXPRESS OR
IMPLIED, INCLUDING BUT NOT LIMITED TO THE WARRANTIES OF MERCHANTABILITY,
FITNESS FOR A PARTICULAR PURPOSE AND NONINFRINGEMENT. IN NO EVENT SHALL THE
AUTHORS OR COPYRIGHT HOLDERS BE LIABLE FOR ANY CLAIM, DAMAGES OR OTHER
LIABILITY, WHETHER IN AN ACTION OF CONTRACT, TORT OR OTHERWISE, ARISING FROM,
OUT OF OR IN CONNECTION WITH THE SOFTWARE OR THE USE OR OTHER DEALINGS IN THE
SOFTWARE.`.split("\n");
