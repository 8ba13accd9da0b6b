/**
 * Reports what a restore does to messages in transit: those in the cluster, and those in the
 * backup.
 *
 * @module
 */

import { coreOf, Restoration } from "../../client/internal.ts";
import type { Client } from "../../mod.ts";
import { describeName, topicNameOf } from "../../format/topic.ts";
import { replacedMembersWarnings } from "./batch_warnings.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError } from "../terminal/failures.ts";
import { formatCount, formatMany } from "../terminal/format.ts";

/** Message counts by target. */
type Counts = ReadonlyMap<string, number>;

/** The effect of `--replace` on the cluster's messages in transit. */
export interface ReplacementEffects {
  /** They arrive in a restored queue. */
  readonly arriving: Counts;
  /** They wait in a replaced source, for a queue that is not replaced. */
  readonly withoutSource: Counts;
  /** They are for a partition that the restored queue lacks. */
  readonly withoutPartition: Counts;
  /** About the job batches that lose members. */
  readonly batchWarnings: readonly string[];
}

const NAMES_MAX = 10;

/** @param replaced The partition count of each replacement, by name. */
export async function replacementEffects(
  client: Client,
  replaced: Counts,
): Promise<ReplacementEffects> {
  const counts = () => new Map<string, number>();
  const effects = {
    arriving: counts(),
    withoutSource: counts(),
    withoutPartition: counts(),
    batchWarnings: [],
  };
  const add = (effect: Map<string, number>, queue: string, count: number): void => {
    if (count > 0) effect.set(queue, (effect.get(queue) ?? 0) + count);
  };
  if (replaced.size === 0) return effects;
  const { lanes, batchLinks } = await new Restoration(coreOf(client)).inTransit();
  for (const { source, queue, partition, count } of lanes) {
    const partitions = replaced.get(queue);
    if (source !== undefined && replaced.has(source)) {
      // If both ends are replaced, the copies are among the previous messages of the target.
      if (partitions === undefined) add(effects.withoutSource, queue, count);
    } else if (partitions !== undefined) {
      add(partition < partitions ? effects.arriving : effects.withoutPartition, queue, count);
    }
  }
  return { ...effects, batchWarnings: replacedMembersWarnings(batchLinks, replaced) };
}

export function discardedCount({ withoutSource, withoutPartition }: ReplacementEffects): number {
  return total(withoutSource) + total(withoutPartition);
}

/** Throws if the replacement would discard confirmed messages. */
export function rejectDiscarding(effects: ReplacementEffects): void {
  if (discardedCount(effects) === 0) return;
  throw new CommandError(
    `--replace would discard ${describeDiscarded(effects)}. ` +
      "Free capacity in those queues so that the messages arrive, or discard them with --force",
    ExitCode.refused,
  );
}

export function replacementWarnings(effects: ReplacementEffects): string[] {
  return [
    ...Array.from(
      effects.arriving,
      ([name, count]) =>
        `warning: ${describeName(name)} also gets ${formatMany(count, "pending message")} from ` +
        "other queues or topics, which may duplicate restored ones",
    ),
    ...discardedCount(effects) === 0
      ? []
      : [`warning: --force discards ${describeDiscarded(effects)}`],
    ...effects.batchWarnings,
  ];
}

/** Warns of the backup's messages in transit to targets that are not restored. */
export function skippedWarning(skipped: Counts): string | undefined {
  if (skipped.size === 0) return undefined;
  const hasTopic = skipped.keys().some((name) => topicNameOf(name) !== undefined);
  return `warning: skipped ${formatMany(total(skipped), "message")} in transit at the backup, ` +
    `whose target is not part of this restore: ${list(skipped)}` +
    (hasTopic ? ". Of those for a topic, only its restored subscribers get copies" : "");
}

export function total(counts: Counts): number {
  return counts.values().reduce((sum, count) => sum + count, 0);
}

function describeDiscarded({ withoutSource, withoutPartition }: ReplacementEffects): string {
  const phrase = (counts: Counts, where: string) =>
    counts.size === 0
      ? []
      : [`${formatMany(total(counts), "confirmed message")} ${where} (${list(counts)})`];
  return [
    ...phrase(withoutSource, "waiting in a replaced topic or queue"),
    ...phrase(withoutPartition, "in transit to partitions that the backup lacks"),
  ].join(", and ");
}

function list(counts: Counts): string {
  const shown = [...counts].sort(([, a], [, b]) => b - a).slice(0, NAMES_MAX)
    .map(([name, count]) => `${formatCount(count)} for ${describeName(name)}`);
  const more = counts.size - shown.length;
  return shown.join(", ") + (more === 0 ? "" : `, and more for ${formatMany(more, "other")}`);
}
