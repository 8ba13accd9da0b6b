/**
 * States what `flowmq cluster recover` would lose, or has lost.
 *
 * @module
 */

import type { RecoveryPlan } from "../../../server/broker/recovery/recovery_plan.ts";
import type { Corruption, LostMessages } from "../../../server/broker/recovery/surviving_shard.ts";
import type { Survivor } from "../../../server/broker/recovery/survivor.ts";
import { skipCommand } from "../../../lib/health/halted_shards.ts";
import { shellWord } from "../../../lib/text/shell.ts";
import { formatTimestamp } from "../../messages/schedule_text.ts";
import { makeSecretFolder, readFile, writeSecret } from "../../node/secret_file.ts";
import { dirname, exists } from "../../terminal/paths.ts";
import { formatCount, formatMany } from "../../terminal/format.ts";

const NO_USERS = " No user remains: if the node had any, start it with --admin-token-file, " +
  "which creates an admin.";

/** A corrupt log from which a shard resumes. */
interface CorruptSource extends Corruption, Pick<Survivor, "node" | "directory"> {
  readonly shard: number;
  /** The last usable entry, and its date. */
  readonly index: number;
  readonly atMs: number;
  readonly unapplied: readonly LostMessages[];
  /** `undefined` if the node is on another machine. */
  readonly unreadable: readonly LostMessages[] | undefined;
}

export function lossLines(
  survivors: readonly Survivor[],
  plan: RecoveryPlan,
  isDone: boolean,
): string[] {
  const isSingle = survivors.length + plan.leftOut.length === 1;
  return [
    ...failedEntryLines(survivors, plan, isDone),
    ...corruptSources(survivors, plan).flatMap((one) => corruptionLines(one, isSingle, isDone)),
    ...rollbackLines(survivors, plan, isDone),
    ...brokenQueueLines(survivors, plan, isDone),
    ...isDone ? [] : longerLogLines(survivors, plan),
  ];
}

/** The record of a directory's recoveries. A repeated run can no longer compute what they lost. */
function lossRecordOf(directory: string): string {
  return `${directory}/damaged/losses.txt`;
}

/** Durably records the losses. Call it before the recovery changes anything. */
export function recordLosses(directory: string, lines: readonly string[]): void {
  if (lines.length === 0) return;
  const path = lossRecordOf(directory);
  const record = [`Recovery of ${formatTimestamp(Date.now())}:`, ...lines, ""].join("\n");
  makeSecretFolder(dirname(path));
  writeSecret(path, (exists(path) ? readFile(path) : "") + record);
}

/** The recorded losses of earlier recoveries, including interrupted ones. */
export function earlierLosses(survivors: readonly Survivor[]): string[] {
  return survivors.map(({ directory }) => lossRecordOf(directory)).filter(exists).flatMap((
    path,
  ) => [
    `This directory was recovered before. ${path} has the losses:`,
    ...readFile(path).trimEnd().split("\n").map((line) => `  ${line}`),
  ]);
}

export function corruptSources(
  survivors: readonly Survivor[],
  { sources }: RecoveryPlan,
): CorruptSource[] {
  return survivors.flatMap(({ node, directory, shards, losses }) =>
    shards.flatMap(({ shard, index, atMs, corruption }) => {
      if (corruption === undefined || sources[shard] !== node) return [];
      const isOwn = (one: LostMessages): boolean => one.shard === shard;
      const unapplied = losses?.unapplied.filter(isOwn) ?? [];
      const unreadable = losses?.unreadable.filter(isOwn);
      return [{ node, directory, shard, index, atMs, unapplied, unreadable, ...corruption }];
    })
  );
}

/** States what corruption in a chosen log costs. */
function corruptionLines(source: CorruptSource, isSingle: boolean, isDone: boolean): string[] {
  const { node, directory, shard, file, discarded, unapplied, unreadable = [] } = source;
  const lines = [
    `Warning: shard ${shard} is corrupt on node ${node}, in ${file}. ${costOf(source, isDone)}`,
    ...unapplied.length > 0 ? ["The readable ones among them published:"] : [],
    ...unapplied.map(countLine),
    ...unreadable.length > 0
      ? [
        "These messages are in corrupt records. After the start, flowmq cluster status prints " +
        "the command that removes them:",
      ]
      : [],
    ...unreadable.map(countLine),
  ];
  if (isDone || discarded === undefined) return lines;
  return [
    ...lines,
    ...isSingle
      ? []
      : ["If another node has an intact copy, start all nodes instead: they repair each other."],
    "First save the readable messages of those entries, whose state is unapplied:",
    `     flowmq log dump ${shellWord(directory)} --json > dump.jsonl`,
  ];
}

function costOf(source: CorruptSource, isDone: boolean): string {
  const { file, index, atMs, discarded, unreadableEntries = 0, unreadable } = source;
  const discards = isDone ? "The recovery discarded" : "A recovery discards";
  const unknown = unreadableEntries === 0
    ? ""
    : ` The messages of ${
      formatCount(unreadableEntries)
    } of these entries cannot be read or counted.`;
  if (index === 0) {
    const advice = isDone
      ? `Any files that it had are in damaged-shard-${source.shard}.`
      : "If you moved its files, move them back instead.";
    return `${discards} all data of this shard.${unknown} ${advice}`;
  }
  const date = formatTimestamp(atMs);
  if (discarded !== undefined) {
    return `${discards} entries ${discarded.first} to ${discarded.last}: every publish, ack and ` +
      `other change in this shard after ${date}.${unknown} If the end of the log is missing ` +
      "after a power cut, there may have been more.";
  }
  if (/journal-\d+$/.test(file)) {
    return "After a crash of the process, nothing is lost. After a power cut, changes after " +
      `${date} may be.`;
  }
  if (unreadable === undefined) {
    return "Only messages in corrupt records are lost: flowmq cluster status lists them after the start.";
  }
  return unreadable.length === 0
    ? "This damage affects no waiting message."
    : "No entry is discarded.";
}

function countLine({ queue, messages }: Omit<LostMessages, "shard">): string {
  return `     ${JSON.stringify(queue)}: ${formatMany(messages, "message")}`;
}

/** The queues that have lost a whole partition. */
export function brokenQueuesOf(survivor: Survivor | undefined): string[] {
  return [...new Set(survivor?.losses?.misplaced.flatMap((one) => one.isMissing ? one.name : []))];
}

function brokenQueueLines(
  survivors: readonly Survivor[],
  plan: RecoveryPlan,
  isDone: boolean,
): string[] {
  const source = survivors.find(({ node }) => node === plan.sources[0])!;
  const missing = source.losses?.misplaced.filter(({ isMissing }) => isMissing) ?? [];
  return brokenQueuesOf(source).map((queue) => {
    const name = JSON.stringify(queue);
    // Only a node that is the source of the catalog and of the partition knows that it is lost.
    const isCertain = missing.filter((one) => one.name === queue)
      .every(({ shards }) => shards.every((shard) => plan.sources[shard] === source.node));
    return isCertain
      ? `Warning: queue ${name} has lost a partition with all its messages and schedules. ${
        isDone ? "The recovery created" : "A recovery creates"
      } it again, empty.`
      : `Warning: queue ${name} lacks a partition on node ${source.node}. If its publishes time ` +
        "out after the start, no survivor had it: export the queue, delete it, and create it again.";
  });
}

/** States what the other shards lose when the end of shard 0 is discarded or missing. */
function rollbackLines(
  survivors: readonly Survivor[],
  plan: RecoveryPlan,
  isDone: boolean,
): string[] {
  const { node, directory, shards, losses } = survivors
    .find(({ node }) => node === plan.sources[0])!;
  const { corruption, failedEntry } = shards[0]!;
  const { orphans = [], hasNoUsers = false } = losses ?? {};
  if (corruption?.discarded === undefined && failedEntry === undefined) {
    const stranded = orphans.filter(({ messages }) => messages > 0);
    return stranded.length === 0 || plan.leftOut.length === 0 ? [] : [
      `Warning: node ${node} has messages of queues or partitions that its shard 0 does not ` +
      `list. They ${isDone ? "are now" : "would be"} undeliverable:`,
      ...stranded.map(countLine),
      'Unless you deleted those queues, import them after the start: see "Quorum loss" in docs/operations/recovery.md.',
    ];
  }
  const rollback =
    `Warning: later changes to users, tokens, policies, subscriptions and queue settings ${
      isDone ? "were" : "would be"
    } rolled back, so a revoked token becomes valid again. Repeat them after the start.` +
    (hasNoUsers ? NO_USERS : "");
  if (orphans.length === 0) return [rollback];
  return [
    rollback,
    `Warning: these queues, or some of their partitions, were later created in other shards, or moved there. Up to these messages ${
      isDone ? "are now" : "would be"
    } undeliverable:`,
    ...orphans.map(countLine),
    isDone
      ? "A dump from before the recovery lists them as unapplied, and a new one as ready, delayed or leased."
      : `Before the recovery, flowmq log dump ${
        shellWord(directory)
      } --json on node ${node} lists them as unapplied.`,
    'After the start, create those that are missing, and import the messages: see "Corrupt log files" in docs/operations/recovery.md.',
  ];
}

/** Points out readable entries, after a corrupt one, that the chosen log does not reach. */
function longerLogLines(survivors: readonly Survivor[], plan: RecoveryPlan): string[] {
  return plan.sources.flatMap((source, shard) => {
    const logs = survivors.flatMap(({ node, directory, shards }) =>
      shards.filter((one) => one.shard === shard).map(({ index, corruption }) => {
        const last = corruption?.discarded?.last;
        return { node, directory, end: last ?? index, isCorrupt: last !== undefined };
      })
    );
    const chosen = logs.find(({ node }) => node === source)!;
    const [longest] = logs.filter(({ isCorrupt }) => isCorrupt).sort((a, b) => b.end - a.end);
    if (longest === undefined || longest.end <= chosen.end) return [];
    return [
      `Warning: node ${longest.node} has the longest log of shard ${shard}, up to entry ` +
      `${longest.end}, but it is corrupt. First save its unapplied messages there:`,
      `     flowmq log dump ${shellWord(longest.directory)} --json > dump.jsonl`,
    ];
  });
}

/** Warns of the entries that a recovery discards, because one of them makes the replay fail. */
function failedEntryLines(
  survivors: readonly Survivor[],
  plan: RecoveryPlan,
  isDone: boolean,
): string[] {
  return survivors.flatMap(({ node, shards }) =>
    shards.flatMap(({ shard, index, failedEntry: entry }) => {
      if (entry === undefined || plan.sources[shard] !== node) return [];
      const problem = `Warning: entry ${entry.index} of shard ${shard} (${entry.command}) hits a ` +
        `bug on node ${node}, so the replay stopped before it.`;
      const range = `entries ${entry.index} to ${index}`;
      return isDone
        ? `${problem} The recovery discarded ${range}.`
        : `${problem} A recovery discards ${range}. ` +
          `To keep the later ones, first run there: ${skipCommand(shard, entry)}`;
    })
  );
}
