/**
 * `flowmq export`: writes the messages of a queue as JSON lines.
 *
 * @module
 */

import { clusterCommand } from "../../messages/cluster_command.ts";
import { queueArgument } from "../../flags/common_arguments.ts";
import { exportedLine } from "../../messages/exported_message.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { formatBytes, formatMany } from "../../terminal/format.ts";
import { writeNewFile } from "../../terminal/new_file.ts";
import { ProgressLine } from "../../terminal/progress.ts";
import type { Queue } from "../../../mod.ts";
import { safeLine } from "../../terminal/safe_text.ts";
import type { Output, Terminal } from "../../terminal/terminal.ts";

const pageSize = 1_000;
/** Size of the output buffer. */
const chunkLength = 65_536;

const encoder = new TextEncoder();

export const exportQueue = clusterCommand({
  name: "export",
  summary: "Write the messages of a queue as lines of JSON",
  synonyms: ["queue export", "queue dump", "dump", "save", "download"],
  description: [
    "Each line is a message with all that it can be published with: body, key, headers and options. A " +
    "body that is no text is in bodyBase64. Delay and time to live are what is left of them. flowmq " +
    "import reads the lines, and so does flowmq pub --from-json.",
    "The queue stays as it is, and messages that consumers hold are written, too. What comes and goes " +
    "meanwhile may be missing: pause the queue, or use flowmq backup, for one moment of everything.",
  ],
  positionals: [
    queueArgument,
    {
      name: "FILE",
      help: "A new file, which only you can read. Without it, the lines go to stdout.",
      optional: true,
    },
  ],
  examples: {
    "flowmq export orders orders.jsonl": "A queue as a file.",
    "flowmq export orders | flowmq import orders -s new.example.com":
      "From one cluster to another.",
    "flowmq export orders | jq -r .key | sort | uniq -c": "How many there are of each key.",
  },

  async answer({ positionals: [name, path] }, ask, terminal) {
    const written = await ask(async (client) => {
      const queue = client.queue(name!);
      // Query the queue first, so that a missing queue leaves no file behind.
      const [partition] = await queue.activity({ signal: terminal.interrupted });
      const aheadMs = partition!.nowMs - Date.now();
      if (path === undefined) {
        return await write(queue, aheadMs, terminal, terminal.stdout).catch((error) => {
          // `flowmq export orders | head` still exits with 0.
          if (error instanceof Deno.errors.BrokenPipe) {
            terminal.stderr.line("warning: the export is incomplete: the reader closed the pipe");
          }
          throw error;
        });
      }
      return await writeNewFile(path, terminal, (file) => write(queue, aheadMs, terminal, file));
    });
    if (path === undefined) return ExitCode.ok;
    const { messages, bytes } = written;
    return {
      json: { queue: name, file: path, messages, bytes },
      text: `${formatMany(messages, "message")} of queue ${name} in ${path}, ${formatBytes(bytes)}`,
    };
  },
});

async function write(
  queue: Queue,
  aheadMs: number,
  { interrupted, stderr }: Terminal,
  output: Output,
): Promise<{ readonly messages: number; readonly bytes: number }> {
  using progress = new ProgressLine(stderr);
  let messages = 0;
  let bytes = 0;
  let expired = 0;
  let lines = "";
  const flush = async () => {
    const chunk = encoder.encode(lines);
    lines = "";
    await output.write(chunk);
    bytes += chunk.length;
  };
  for await (const message of queue.peek({ pageSize, signal: interrupted })) {
    const line = exportedLine(message, Date.now() + aheadMs);
    if (line === undefined) {
      expired++;
      continue;
    }
    messages++;
    lines += safeLine(line) + "\n";
    if (lines.length < chunkLength) continue;
    await flush();
    progress.update(() => `${formatMany(messages, "message")}, ${formatBytes(bytes)}`);
  }
  await flush();
  if (expired > 0) stderr.line(`skipped ${formatMany(expired, "message")} whose TTL has expired`);
  return { messages, bytes };
}
