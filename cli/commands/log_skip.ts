/**
 * `flowmq log skip`.
 *
 * @module
 */

import { resolve } from "node:path";
import type { RemovedMessage, SkipResult } from "../../server/broker/recovery/skip_entry.ts";
import type { SkipRequest } from "../../server/broker/recovery/skip_plan.ts";
import { undoSkipAdvice } from "../../lib/health/halted_shards.ts";
import { shellWord } from "../../lib/text/shell.ts";
import { defineCommand } from "../flags/command.ts";
import { jsonFlag } from "../flags/common_arguments.ts";
import { integerFlag, switchFlag } from "../flags/flags.ts";
import { exportedLine } from "../messages/exported_message.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError, UsageError } from "../terminal/failures.ts";
import { formatCount, formatMany } from "../terminal/format.ts";
import { checkOwner, toCommandError } from "./cluster/cluster_recover.ts";
import { audited } from "./cluster/offline_audit.ts";

export const logSkip = defineCommand({
  name: "log skip",
  summary: "Repair a halted shard: skip a log entry, and quarantine its partition",
  synonyms: ["skip", "log repair", "shard repair"],
  description: [
    "Use this when a bug has halted a shard on a majority of the nodes, and no fixed version is " +
    "available. flowmq cluster status prints the command.",
    "On one node at a time: stop the node, run the same command, and start it. The shard " +
    "resumes once a majority is repaired. Later entries are kept. If the command is " +
    "interrupted, run it again.",
    "The removed messages are saved in DIR/skipped-SHARD-INDEX, in one file per queue. The " +
    "command prints how to import each.",
  ],
  positionals: [{ name: "DIR", help: "The data directory of a node." }],
  flags: {
    shard: integerFlag({ help: "The halted shard. Required.", minimum: 0 }),
    index: integerFlag({ help: "The index of the entry that failed. Required.", minimum: 1 }),
    term: integerFlag({ help: "The Raft term of that entry. Required.", minimum: 1 }),
    quarantine: integerFlag({
      valueName: "ID",
      help: "Freeze this partition with its data, and reject its commands. See flowmq quarantine.",
      minimum: 1,
    }),
    dropPartition: integerFlag({
      valueName: "ID",
      help: "Also drop the messages, job records and deduplication keys of this partition.",
      minimum: 1,
    }),
    force: switchFlag({
      help: "Skip the entry even if it does not fail on this node, or another node applied it. " +
        "The node is isolated until a majority has skipped it.",
    }),
    dryRun: switchFlag({
      help: "Show what would be lost, but change nothing. The node may be running.",
    }),
    json: jsonFlag,
  },
  examples: {
    "flowmq log skip /var/lib/flowmq --shard 1 --index 420 --term 3 --dry-run":
      "Show what skipping the entry would lose.",
    "flowmq log skip /var/lib/flowmq --shard 1 --index 420 --term 3 --quarantine 7":
      "Skip the entry, and freeze the partition with the ID 7.",
  },

  async run(
    { flags: { shard, index, term, quarantine, dropPartition, force, dryRun }, positionals },
    terminal,
  ) {
    if (shard === undefined || index === undefined || term === undefined) {
      throw new UsageError("--shard, --index and --term are required: see flowmq cluster status");
    }
    terminal.exitOnInterrupt();
    const request = { shard, index, term, quarantine, dropPartition, force };
    const result = await repair(resolve(positionals[0]!), request, dryRun).catch((error) => {
      throw toCommandError(error);
    });
    return {
      json: { shard, index, term, ...result, nextFailure: result.nextFailure ?? null, dryRun },
      text: describe(request, result, dryRun),
    };
  },
});

async function repair(path: string, request: SkipRequest, isDryRun: boolean): Promise<SkipResult> {
  const parts = await import("../node/lazy_imports.ts");
  let node: number | undefined;
  {
    using view = parts.openDataView(path);
    if (isDryRun) return parts.previewSkip(view.files, view.directory, request);
    node = view.meta?.nodeId;
  }
  if (node === undefined) {
    throw new CommandError(`${path} has no meta file`, ExitCode.dataDirectory);
  }
  checkOwner(path);
  const owner = { node, directory: path };
  let result!: SkipResult;
  await audited("logSkip", owner, { ...request }, async () => {
    result = await parts.skipEntry(parts.denoNodeRuntime(), owner, request, lineOf);
  });
  return result;
}

/** Exports a message as of its publish time, so that none is omitted as expired. */
function lineOf(message: RemovedMessage): string {
  const { publishedAtMs, options: { atMs, delayMs = 0 } } = message;
  const dueAtMs = message.dueAtMs ?? atMs ?? publishedAtMs + delayMs;
  return exportedLine({ ...message, dueAtMs, uniqueTime: undefined }, publishedAtMs)!;
}

function describe({ shard, index }: SkipRequest, result: SkipResult, isDryRun: boolean): string[] {
  const { skipped, dropped, laterEntries, nextFailure, repairId, copy, wasDone } = result;
  const isPreview = isDryRun && !wasDone;
  const [skip, skipDone] = result.isApplied ? ["keep", "Kept"] : ["skip", "Skipped"];
  const lines = [
    `${
      isPreview ? `Would ${skip}` : skipDone
    } entry ${index} of shard ${shard}: ${skipped.command}` +
    (skipped.queue === null ? "" : ` for queue "${skipped.queue}"`) +
    `, with ${
      skipped.messages === null
        ? "an unknown number of messages"
        : formatMany(skipped.messages, "message")
    }.`,
    ...(result.quarantined ?? []).map(({ partitionId, queue }) =>
      `${isPreview ? "Would quarantine" : "Quarantined"} partition ${partitionId} of queue ` +
      `"${queue}". It keeps its data, and rejects all changes.`
    ),
  ];
  const chosen = result.quarantined?.find(({ partitionId }) => partitionId === result.quarantine) ??
    dropped;
  if (chosen !== undefined && skipped.queue !== null && chosen.queue !== skipped.queue) {
    lines.push(
      `Warning: partition ${chosen.partitionId} is not of the entry's queue. Check that ` +
        "flowmq cluster status prints this ID.",
    );
  }
  if (result.isPaused) {
    lines.push(
      `${isPreview ? "Would pause" : "Paused"} the command ${skipped.command}, which its sender ` +
        `would repeat. Resume it under a fixed version with: flowmq quarantine lift --shard ${shard}`,
    );
  }
  if (dropped !== undefined) {
    const { queue, partition, ready, delayed, leased, copies = [] } = dropped;
    lines.push(
      `${isPreview ? "Would drop" : "Dropped"} the contents of partition ${partition} of queue ` +
        `"${queue}": ${formatCount(ready)} ready, ${formatCount(delayed)} delayed and ` +
        `${formatCount(leased)} leased messages, and its job records, deduplication keys, ` +
        "history, batches and pending copies.",
      ...copies.map(({ queue, count }) =>
        `Pending copies for queue "${queue}": ${formatCount(count)}. See copies.jsonl.`
      ),
    );
  }
  lines.push(`Later entries on this node, which are kept: ${formatCount(laterEntries)}.`);
  if (result.warning !== undefined) lines.push(`Warning: ${result.warning}`);
  const laterMessages = formatMany(result.laterMessages ?? 0, "message");
  if (result.wasApplied) {
    lines.push(
      "Warning: a replica has applied the entry, so it may have been confirmed to a client. Any " +
        `of the ${laterMessages} in later entries may be lost or get another id. They are saved` +
        ", including those that were processed: import the ones that are missing.",
    );
  } else if (result.laterMessages !== undefined) {
    lines.push(
      `Warning: later publishes with ${laterMessages} are rejected without the entry, and may ` +
        "have been confirmed. They are saved.",
    );
  }
  if (result.mayReuseIds) {
    lines.push(
      "Warning: the offsets that the entry may have used cannot be reserved. If a replica has " +
        "applied it, later messages can get other ids, and ids that clients hold can be reused.",
    );
  }
  if (result.wasApplied || result.isForced) {
    lines.push("Messages that were acked or transferred after the entry may be delivered again.");
  }
  if (nextFailure !== undefined) {
    const { partitionId } = nextFailure.entry;
    lines.push(
      `Warning: the shard ${isPreview ? "would" : "will"} halt again. ${nextFailure.message}`,
      ...isPreview && partitionId !== undefined && dropped === undefined
        ? [`Consider adding --quarantine ${partitionId}, or --drop-partition ${partitionId}.`]
        : [],
    );
  }
  if (result.isForced) {
    lines.push(
      "Warning: the entry does not fail on this node, so it may have been confirmed to a client. " +
        `This node ${isPreview ? "would be" : "is"} isolated in shard ${shard} until a majority ` +
        `has skipped it. If the other nodes still serve the shard, ${
          isPreview ? "do not skip it" : undoSkipAdvice(shard)
        }.`,
    );
  }
  if (isPreview) return [...lines, `Repair ${repairId}. Dry run: nothing was changed.`];
  return [
    ...lines,
    `A copy is in ${copy}.`,
    `Repair ${repairId}${
      wasDone ? " was already made on this node" : " is complete on this node"
    }.`,
    "Start it, and repeat on the next node, until flowmq cluster status reports no halted shard.",
    "All nodes must print the same repair ID.",
    ...importLines(result),
  ];
}

function importLines({ copy, files: all, skipped }: SkipResult): string[] {
  const isOfEntry = ({ name }: { name: string }): boolean => name.startsWith("entry");
  // The cluster keeps the messages of its own commands, and sends them again. Without its ack, a
  // job runs again and publishes again.
  const isResent = ["transfer", "fireSchedule", "settleAndPublish"].includes(skipped.command);
  return [
    ...importSection(
      "Then import the saved messages that are missing, from one node only:",
      copy,
      all.filter((file) => !isOfEntry(file)),
    ),
    ...importSection(
      "The messages of the skipped entry may halt the shard again. Import them only under a fixed " +
        "version, from one node only:",
      copy,
      isResent ? [] : all.filter(isOfEntry),
    ),
  ];
}

function importSection(heading: string, copy: string, files: SkipResult["files"]): string[] {
  if (files.length === 0) return [];
  return [
    heading,
    ...files.map(({ name, queue, messages }) => {
      const count = formatMany(messages, "message");
      const path = shellWord(`${copy}/${name}`);
      if (queue === null) return `  # ${path} has ${count} of an unknown queue`;
      const words = `${queue.startsWith("-") ? "-- " : ""}${shellWord(queue)} ${path}`;
      return `  flowmq import ${words}  # ${count}`;
    }),
  ];
}
