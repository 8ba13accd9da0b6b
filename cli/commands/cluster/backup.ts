/**
 * `flowmq backup`.
 *
 * @module
 */

import { type Client, FlowMQError } from "../../../mod.ts";
import { coreOf } from "../../../client/internal.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import { isRetryable } from "../../../lib/wire/mod.ts";
import {
  type CapturedCounts,
  type CaptureOptions,
  ClusterCapture,
} from "../../backup/cluster_capture.ts";
import { switchFlag, textsFlag } from "../../flags/flags.ts";
import { clusterCommand } from "../../messages/cluster_command.ts";
import { printOutput } from "../../terminal/command_output.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../../terminal/failures.ts";
import { formatBytes, formatCount, formatMany, formatMs } from "../../terminal/format.ts";
import { writeNewFile } from "../../terminal/new_file.ts";
import { ProgressLine } from "../../terminal/progress.ts";
import type { Output, Terminal } from "../../terminal/terminal.ts";

/** How often a backup to a file is attempted if the node that it reads from fails. */
const attemptsMax = 3;

type BackupJob = Omit<CaptureOptions, "signal">;

interface BackupSummary extends CapturedCounts {
  readonly bytes: number;
  readonly takenAt: string;
  readonly shards: number;
  readonly heldMs: number;
}

export const backup = clusterCommand({
  name: "backup",
  summary: "Back up the cluster, or selected queues, to a file",
  synonyms: ["backup create", "cluster backup", "snapshot", "dump"],
  description: [
    "The cluster stays online. The file contains everything confirmed before the backup " +
    "began: queues with their settings and messages, schedules, and the publishers' " +
    "deduplication state. A message in transit between queues is included exactly once. With " +
    "--queue, the file contains only those queues, their QUEUE.dead queues and their policies. " +
    "Otherwise it also " +
    "contains the users and their token and password hashes. It is compressed, and readable only by you.",
    "The node given by --server reads all data from its own disk. Inspect the file with " +
    "flowmq backup check, and restore it with flowmq restore. Requires the backup permission. " +
    "Only the backups of an admin contain SQS keys.",
  ],
  positionals: [{ name: "FILE", help: "The file to create, or - for stdout." }],
  flags: {
    queue: textsFlag({
      valueName: "QUEUE",
      help: "Back up only this queue and QUEUE.dead, or topic:NAME. * matches any characters.",
    }),
    noRecord: switchFlag({
      help: "Do not update the last backup time. Run flowmq backup record-success after an upload.",
    }),
  },
  examples: {
    "flowmq backup monday.backup": "Back up the whole cluster.",
    "flowmq backup orders.backup --queue 'orders*'":
      "Back up matching queues and their dead letters.",
    "flowmq backup - | ssh safe.example.com 'cat > monday.backup'":
      "Stream the backup to another machine.",
  },

  async answer(
    { positionals: [path], flags: { queue: queues, noRecord, timeout, json } },
    withCluster,
    terminal,
  ) {
    const { stdout, stderr } = terminal;
    const isPiped = path === "-";
    if (isPiped && stdout.isTerminal) {
      throw new UsageError("cannot write a backup to a terminal: name a file, or redirect stdout");
    }
    const startMs = performance.now();
    const notes: string[] = [];
    const written = await withCluster(async (client) => {
      const job = { ...await selectQueues(client, queues, notes), timeoutMs: timeout };
      const written = isPiped
        ? await write(client, job, terminal, stdout).catch(failOnClosedPipe)
        : await writeFile(client, job, terminal, path!);
      if (!noRecord) {
        const request = { kind: "recordBackup", isPartial: queues.length > 0 } as const;
        await coreOf(client).shards.request("record the backup", request).catch((error) => {
          notes.push(
            `the backup is complete, but the cluster did not record its time: ${messageOf(error)}`,
          );
        });
      }
      return written;
    });
    const ms = Math.round(performance.now() - startMs);
    const { messages, topics, inTransit, omittedKeys, bytes } = written;
    if (omittedKeys !== undefined) {
      notes.push(
        `the backup lacks ${
          formatMany(omittedKeys, "SQS key")
        }, which only an admin can back up: ` +
          "after a restore, create new ones with flowmq token add USER --sqs",
      );
    }
    // "flowmq backup restore" would otherwise look like a restore.
    if (/^[a-z]+$/.test(path!)) {
      notes.push(
        `this wrote a backup to the file ./${path}: for other actions, see flowmq help recovery`,
      );
    }
    const place = isPiped ? "stdout" : path;
    const answer = {
      json: { file: isPiped ? null : path, ...written, ms },
      text: `${formatMany(messages, "message")} of ${formatMany(written.queues, "queue")}` +
        (topics === undefined ? "" : ` and ${formatMany(topics, "topic")}`) +
        (inTransit === undefined ? "" : `, and up to ${formatCount(inTransit)} in transit,`) +
        ` in ${place}: ` +
        `${formatBytes(bytes)}, ${formatMs(ms)}`,
      notes,
    };
    return isPiped ? printOutput(answer, json, { ...terminal, stdout: stderr }) : answer;
  },
});

/**
 * Turns a closed stdout into an error. Other commands exit with 0 in that case, but a truncated
 * backup cannot be restored.
 */
function failOnClosedPipe(cause: unknown): never {
  if (!(cause instanceof Deno.errors.BrokenPipe)) throw cause;
  throw new CommandError(
    "the backup is incomplete: the program that reads stdout closed the pipe. Fix it, and run the backup again",
    ExitCode.failed,
    { cause },
  );
}

/**
 * Throws if a pattern matches no queue, or if the patterns miss a dead-letter queue. Such a queue
 * may hold the dead letters of any queue that ever used it, so it is never added implicitly.
 */
async function selectQueues(
  client: Client,
  patterns: readonly string[],
  notes: string[],
): Promise<Omit<BackupJob, "timeoutMs">> {
  if (patterns.length === 0) return { queues: patterns };
  const { queueSelector, unmatchedPatterns, unnamedSharedQueue } = await import(
    "../../../server/broker/backup/queue_selection.ts"
  );
  const entries = await coreOf(client).queues.list({}, { withTopics: true });
  const all = entries.filter(({ state }) => state !== "deleting");
  const [unmatched] = unmatchedPatterns(patterns, all);
  if (unmatched !== undefined) {
    throw new CommandError(
      `no queue matches ${
        JSON.stringify(unmatched)
      }, and no backup was written: flowmq queue ls lists the queues that you can see`,
      ExitCode.notFound,
    );
  }
  const isChosen = queueSelector(patterns, all);
  const chosen = all.filter(({ name }) => isChosen(name));
  const missed = unnamedSharedQueue(patterns, all);
  if (missed !== undefined) {
    throw new UsageError(
      `the selected queues send dead letters to queue ${JSON.stringify(missed)}, which may ` +
        "also hold those of other queues. Add it with --queue, or give them a dead-letter queue " +
        "of their own with flowmq queue edit",
    );
  }
  for (const { name, restoration } of chosen) {
    if (restoration === undefined) continue;
    notes.push(`queue ${JSON.stringify(name)} is being restored, so the backup may not include it`);
  }
  const places = chosen.flatMap(({ partitions }) => partitions);
  return {
    queues: patterns,
    neededShards: new Set(places.flatMap(({ shard, movingTo = shard }) => [shard, movingTo])),
  };
}

/** Writes the backup to a file. If the source node fails, starts over with another node. */
async function writeFile(
  client: Client,
  job: BackupJob,
  terminal: Terminal,
  path: string,
): Promise<BackupSummary> {
  for (let attempt = 1;; attempt++) {
    try {
      return await writeNewFile(path, terminal, (file) => write(client, job, terminal, file));
    } catch (error) {
      const isTransient = error instanceof FlowMQError && isRetryable(error.code);
      if (!isTransient || attempt === attemptsMax || terminal.interrupted.aborted) throw error;
      terminal.stderr.line(`restarting the backup: ${error.message}`);
    }
  }
}

async function write(
  client: Client,
  job: BackupJob,
  { stderr, interrupted: signal }: Terminal,
  output: Output,
): Promise<BackupSummary> {
  // Imported lazily: it pulls in much of the broker, which other commands do not need.
  const { writeBackup } = await import("../../backup/write_backup.ts");
  using progress = new ProgressLine(stderr);
  const capture = await ClusterCapture.take(coreOf(client), { ...job, signal });
  for (const id of capture.haltedShards) {
    stderr.line(
      `warning: shard ${id} is halted, so the backup lacks any messages in transit from it`,
    );
  }
  const { takenMs, heldMs, shardCount: shards } = capture;
  let bytes = 0;
  const sink = async (piece: Uint8Array) => {
    signal.throwIfAborted();
    await output.write(piece);
    bytes += piece.length;
  };
  await writeBackup(capture, job.queues, sink, (shard, { entriesLeft }) => {
    progress.update(() => `${progressOf(shard, shards, entriesLeft)}, ${formatBytes(bytes)}`);
  });
  return {
    bytes,
    takenAt: new Date(takenMs).toISOString(),
    shards,
    ...capture.counts,
    heldMs: Math.round(heldMs),
  };
}

function progressOf(shard: number, shards: number, entriesLeft: number | undefined): string {
  const place = `shard ${shard + 1} of ${shards}`;
  if (entriesLeft === undefined) return `${place}: queue state`;
  return `${place}: ${formatMany(entriesLeft, "batch", "batches")} of messages left`;
}
