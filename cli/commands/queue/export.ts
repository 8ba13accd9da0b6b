/**
 * `flowmq export`: writes the messages of a queue as JSON lines.
 *
 * @module
 */

import { coreOf, peekQueue, withPermission } from "../../../client/internal.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { queueArgument } from "../../flags/common_arguments.ts";
import { exportedLine } from "../../messages/exported_message.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { CommandError } from "../../terminal/failures.ts";
import { formatBytes, formatMany } from "../../terminal/format.ts";
import { LineWriter } from "../../terminal/line_writer.ts";
import { writeNewFile } from "../../terminal/new_file.ts";
import { ProgressLine } from "../../terminal/progress.ts";
import type { Client, Queue } from "../../../mod.ts";
import { JobBatchHeader } from "../../../format/job_batch.ts";
import type { Output, Terminal } from "../../terminal/terminal.ts";

const pageSize = 1_000;

export const exportQueue = clusterCommand({
  name: "export",
  summary: "Export a queue's messages as JSON lines",
  synonyms: ["queue export", "queue dump", "dump", "save", "download"],
  description: [
    "Each line is a message with everything needed to republish it: body, key, headers and " +
    "options. A binary body is in bodyBase64. Delay and TTL are the remaining times. flowmq " +
    "import and flowmq pub --from-json read this format.",
    "The queue is not changed. Leased messages are included, and those in transit to the queue " +
    "are not. Messages that are published or acked during the export may be missing. For a consistent snapshot, pause the queue " +
    "or use flowmq backup. The exit code is 1 if the export lacks messages that are in transit or corrupt.",
  ],
  positionals: [
    queueArgument,
    {
      name: "FILE",
      help: "The file to create, readable only by you. If omitted or -, stdout.",
      optional: true,
      dashIsStream: true,
    },
  ],
  examples: {
    "flowmq export orders orders.jsonl": "Export a queue to a file.",
    "flowmq export orders | flowmq import orders -s new.example.com":
      "Copy the messages to another cluster.",
    "flowmq export orders | jq -r .key | sort | uniq -c": "Count the messages per key.",
  },

  async answer({ positionals: [name, path] }, withCluster, terminal) {
    let lacksTransit = false;
    const written = await withCluster(async (client) => {
      const queue = client.queue(name!);
      // Query the queue first, so that a missing queue leaves no file behind.
      const [partition] = await queue.activity({ signal: terminal.interrupted }).catch((error) =>
        Promise.reject(withPermission(error, "export", "consume", name!))
      );
      if (partition === undefined) {
        throw new CommandError(
          `queue "${name}" has lost its partitions in a recovery: delete it, and create it again`,
          ExitCode.notFound,
        );
      }
      lacksTransit = await reportTransit(queue, terminal);
      const clockOffsetMs = partition.nowMs - Date.now();
      const writeTo = (output: Output) => write(client, name!, clockOffsetMs, terminal, output);
      if (path !== undefined) return await writeNewFile(path, terminal, writeTo);
      return await writeTo(terminal.stdout).catch((error) => {
        if (!(error instanceof Deno.errors.BrokenPipe)) throw error;
        throw new CommandError("the export is incomplete: the reader closed the pipe");
      });
    });
    const { messages, bytes, corrupt } = written;
    const exitCode = corrupt > 0 || lacksTransit ? ExitCode.failed : ExitCode.ok;
    if (path === undefined) return exitCode;
    return {
      exitCode,
      json: { queue: name, file: path, messages, bytes, ...(corrupt > 0 && { corrupt }) },
      text: `${formatMany(messages, "message")} of queue ${name} in ${path}, ${formatBytes(bytes)}`,
    };
  },
});

/** Returns whether messages may be in transit to the queue, which an export cannot read. */
async function reportTransit(queue: Queue, { interrupted, stderr }: Terminal): Promise<boolean> {
  // A halted shard must not prevent the export of a queue in another one.
  const { count, isIncomplete } = await queue.incoming({ limit: 0, signal: interrupted })
    .catch(() => ({ count: 0, isIncomplete: true }));
  if (count === 0 && !isIncomplete) return false;
  const more = isIncomplete ? ", and any in shards that do not respond" : "";
  stderr.line(
    `the export lacks ${formatMany(count, "message")} in transit to the queue${more}. ` +
      "Save them with flowmq backup, or on a node with flowmq log dump DIR --json (state inTransit)",
  );
  return true;
}

async function write(
  client: Client,
  queue: string,
  clockOffsetMs: number,
  { interrupted, stderr }: Terminal,
  output: Output,
): Promise<{ readonly messages: number; readonly bytes: number; readonly corrupt: number }> {
  using progress = new ProgressLine(stderr);
  let messages = 0;
  let expired = 0;
  let inBatches = 0;
  const out = new LineWriter(output);
  let corrupt = 0;
  const onCorrupt = (partition: number, offset: number): void => {
    corrupt++;
    stderr.line(`corrupt: ${queue}/${partition}/${offset}`);
  };
  const options = { pageSize, signal: interrupted, onCorrupt };
  for await (const message of peekQueue(coreOf(client), queue, options)) {
    const line = exportedLine(message, Date.now() + clockOffsetMs);
    if (line === undefined) {
      expired++;
      continue;
    }
    messages++;
    if (Object.values(JobBatchHeader).some((name) => name in message.headers)) inBatches++;
    const { bytes } = out;
    await out.line(line);
    if (out.bytes === bytes) continue;
    progress.update(() => `${formatMany(messages, "message")}, ${formatBytes(out.bytes)}`);
  }
  await out.flush();
  if (expired > 0) stderr.line(`skipped ${formatMany(expired, "message")} whose TTL has expired`);
  if (inBatches > 0) {
    stderr.line(
      `warning: the export has ${formatMany(inBatches, "job")} of batches. An import creates ` +
        "ordinary jobs, and delays the completion job of a running batch until its expiry date. " +
        "To keep batches, use flowmq backup",
    );
  }
  if (corrupt > 0) {
    stderr.line(
      `the export lacks ${formatMany(corrupt, "message")} that no reachable node can read: see ` +
        "flowmq cluster status",
    );
  }
  return { messages, bytes: out.bytes, corrupt };
}
