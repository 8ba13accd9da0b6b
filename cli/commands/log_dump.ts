/**
 * `flowmq log dump`.
 *
 * @module
 */

import { defineCommand } from "../flags/command.ts";
import { jsonFlag } from "../flags/common_arguments.ts";
import type { DataView } from "../node/data_view.ts";
import { bodyOf } from "../../server/ports/http/common/json_forms.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError } from "../terminal/failures.ts";
import { textFlag } from "../flags/flags.ts";
import { formatMany, oneLine, pad } from "../terminal/format.ts";
import type { LoggedMessage } from "../node/logged_messages.ts";
import { replayFailureText } from "../node/replay_failure.ts";
import { LineWriter } from "../terminal/line_writer.ts";
import type { Terminal } from "../terminal/terminal.ts";

function jsonLine(message: LoggedMessage, shard: number): string {
  const { queue, partition, offset, fate, key, headers, options, body, publishedAtMs } = message;
  const { partitionId, index, term, path, byte } = message;
  return JSON.stringify({
    queue,
    partition,
    offset,
    state: fate,
    key: key ?? null,
    headers,
    options,
    ...bodyOf(body),
    publishedAt: new Date(publishedAtMs).toISOString(),
    shard,
    partitionId,
    index,
    term,
    file: path,
    byte,
  });
}

const titles = "     offset  state         index  queue/partition   key       body";

function textLine(message: LoggedMessage, columns: number): string {
  const { queue, partition, offset, fate, key, body, index } = message;
  const name = queue === null ? "?" : `${oneLine(queue, 48)}/${partition}`;
  const shown = bodyOf(body).body ?? `(${body.length} bytes)`;
  const line = [
    String(offset ?? "-").padStart(11),
    fate.padEnd(9),
    String(index).padStart(8),
    pad(name, 16),
    pad(key === undefined ? "-" : oneLine(key, 48), 8),
    shown,
  ].join("  ");
  return oneLine(line, columns);
}

async function dump(
  { files, directory, shards }: DataView,
  queue: string | undefined,
  json: boolean,
  terminal: Terminal,
): Promise<void> {
  const { columns, isTerminal, paint } = terminal.stdout;
  const out = new LineWriter(terminal.stdout);
  const { LoggedMessages, missingShards, readMeta, replicaDirectory } = await import(
    "../node/lazy_imports.ts"
  );
  if (!json) await out.line(paint.dim(titles));
  let isKnown = queue === undefined;
  const damage: Error[] = files.journalDamage === undefined ? [] : [files.journalDamage];
  try {
    const meta = readMeta(files, directory);
    if (meta !== undefined) damage.push(...missingShards(files, directory, meta));
  } catch (error) {
    if ((error as Error).name !== "CorruptFileError") throw error;
    damage.unshift(error as Error);
  }
  let unnamed = 0;
  const readers: InstanceType<typeof LoggedMessages>[] = [];
  const print = (message: LoggedMessage, shard: number): Promise<void> => {
    if (message.queue === null && message.fate !== "gone") unnamed++;
    isKnown ||= message.queue === queue;
    const width = isTerminal ? columns : Infinity;
    return out.line(json ? jsonLine(message, shard) : textLine(message, width));
  };
  try {
    for (const shard of shards) {
      const path = replicaDirectory(files, directory, shard);
      const messages = new LoggedMessages(files, path, shard, readers.at(-1));
      for (const message of messages.read(queue)) await print(message, shard);
      if (messages.failure !== undefined) {
        terminal.stderr.line(`Warning: ${replayFailureText(messages.failure)}`);
      }
      if (messages.warning !== undefined) terminal.stderr.line(`Warning: ${messages.warning}`);
      damage.push(...messages.damage);
      readers.push(messages);
      isKnown ||= messages.queues.has(queue!);
    }
    for (const [at, reader] of readers.entries()) {
      for (const message of reader.readInTransit(queue)) await print(message, shards[at]!);
    }
    if (unnamed > 0 && damage.length > 0) {
      terminal.stderr.line(
        `Warning: the queue names of ${formatMany(unnamed, "message")} are lost. With --json, ` +
          "partitionId tells the queues apart",
      );
    }
    for (const { message } of damage.slice(1)) terminal.stderr.line(`Warning: ${message}`);
    if (damage.length > 0) throw damage[0];
  } catch (error) {
    await out.flush(); // print the readable messages
    throw error;
  }
  if (!isKnown) {
    throw new CommandError(
      `queue ${JSON.stringify(queue)} not found in ${directory}: ` +
        "omit --queue to show all queues",
      ExitCode.notFound,
    );
  }
  await out.flush();
}

export const logDump = defineCommand({
  name: "log dump",
  summary: "Print the messages in a node's log",
  synonyms: ["dump", "log cat", "log print", "log export", "export"],
  description: [
    "Reads the files without writing or locking, so the node may be running or stopped. " +
    "Messages are printed in log order, shard by shard, and then those in transit.",
    "The state of a message is ready, leased, delayed, inTransit (listed under its target queue), " +
    "acked, duplicate (a retried publish), " +
    "unapplied (in or after an entry that halted the shard, after a corrupt one, or in a " +
    "queue that was created after such an entry of shard 0), " +
    "refused (rejected by the queue) or gone (acked, or its queue deleted, so long ago that " +
    "no details remain). Messages that are no longer in the log are not shown. In a cluster, " +
    "the last entries may not be committed yet.",
    "With --json, each line is an object with queue, partition, offset, state, key, headers, " +
    "options, body, publishedAt, shard, partitionId, index, term, file and byte. The last two " +
    "locate the record. A body that is not UTF-8 is in bodyBase64 instead.",
  ],
  positionals: [{ name: "DIR", help: "The data directory of a node." }],
  flags: {
    queue: textFlag({ valueName: "QUEUE", help: "Show only the messages of this queue." }),
    json: jsonFlag,
  },
  examples: {
    "flowmq log dump ./flowmq-data": "Print all messages.",
    "flowmq log dump ./flowmq-data --queue mail --json | jq 'select(.state != \"acked\")'":
      "Print the messages of queue mail that are not acked.",
  },

  async run({ flags: values, positionals }, terminal): Promise<ExitCode> {
    terminal.exitOnInterrupt();
    const { openDataView } = await import("../node/lazy_imports.ts");
    using view = openDataView(positionals[0]!, { ignoreDamage: true });
    await dump(view, values.queue, values.json, terminal);
    return ExitCode.ok;
  },
});
