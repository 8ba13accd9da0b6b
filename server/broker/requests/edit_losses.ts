/**
 * Counts the messages and results that a change of settings can delete. Every interface relies on
 * this check: an edit is refused for a loss unless it has `acceptLoss`.
 *
 * @module
 */

import { describeLoss, type Loss } from "../../../format/rules/edit_effects.ts";
import { settingsDifferences } from "../../../format/settings.ts";
import { forEachConcurrently } from "../../../lib/runtime/waiting.ts";
import { ResultType } from "../../../lib/wire/mod.ts";
import {
  type ChangedSettings,
  keptRecords,
  lossCounters,
  type RecordLimits,
  relatedQueues,
} from "../../queue/catalog/edit_risks.ts";
import type { Shard } from "../shard/shard.ts";
import type { ShardCall } from "./shard_call.ts";

const CONCURRENT_QUEUES_MAX = 16;

/** The most records that one count reads. Any further record counts as having a result. */
const RECORDS_READ_MAX = 100_000;

/**
 * Calls `next` with the losses in the queues that the client may see. It rejects the request if a
 * count cannot be read, because that is no evidence of an empty queue.
 */
export function withLosses(
  call: ShardCall,
  changes: ChangedSettings,
  next: (losses: readonly Loss[]) => void,
): void {
  const catalog = call.shard.machine.catalog!;
  const counters = lossCounters(catalog, changes);
  const risks = [...new Set([...changes.keys(), ...counters.keys()])].flatMap((name) => {
    const queue = catalog.find(name);
    if (queue?.state !== "ready" || !call.canSee(name)) return [];
    const { resultTtlMs, maxResults } = changes.get(name) ?? queue.settings;
    const limits = { resultTtlMs, maxResults };
    const dropsRecords = keptRecords(queue.settings, limits) < Infinity;
    return dropsRecords || counters.has(name) ? { queue, limits: dropsRecords && limits } : [];
  });
  if (risks.length === 0) return next([]);
  const { client } = call.host;
  const losses: Loss[] = [];
  forEachConcurrently(CONCURRENT_QUEUES_MAX, risks, async ({ queue, limits }) => {
    const messages = counters.get(queue.name)?.({
      // In this order, because a message in transit may arrive meanwhile.
      inTransit: await client.countIncoming(queue.name, call.host.shardCount()),
      partitions: await client.queueStats(queue),
      growingFrom: queue.growingFrom,
    }) ?? 0;
    const results = limits ? await client.countResultsBeyond(queue, limits) : 0;
    if (messages + results > 0) losses.push({ queue: queue.name, messages, results });
  }).then(
    () => call.read(() => next(losses.sort((a, b) => a.queue < b.queue ? -1 : 1))),
    ({ message }: Error) =>
      call.reject(
        "overloaded",
        `Cannot count what the new settings would delete: ${message}. Retry, or pass acceptLoss ` +
          "(--accept-loss)",
      ),
  );
}

/** The stored results of a partition that these limits would delete earlier than promised. */
export function resultsBeyond(shard: Shard, partitionId: number, limits: RecordLimits): number {
  const partition = shard.machine.partition(partitionId);
  const jobs = partition?.results;
  const end = jobs?.records.range?.copiedTo;
  if (jobs === undefined || !end) return 0;
  const all = { last: end - 1, after: undefined, fromMs: 0, toMs: Infinity };
  const kept = keptRecords(partition!.identity.settings, limits);
  const count = Math.max(0, Math.min(jobs.recordCount - kept, jobs.records.countOf("completed")));
  const offsets = jobs.records.select({ ...all, state: "completed", isNewestFirst: false });
  const empty = offsets.take(Math.min(count, RECORDS_READ_MAX)).filter((offset) => {
    const { result } = jobs.recordOf(offset)!;
    return result instanceof Uint8Array && (result.length === 0 || result[0] === ResultType.none);
  });
  return count - empty.toArray().length;
}

interface GuardedChange {
  readonly changes: ChangedSettings;
  readonly acceptLoss: boolean | undefined;
  /** How to apply the change anyway, for the error message. */
  readonly remedy: string;
  /** Must call `ended` whatever the outcome. */
  propose(ended: () => void): void;
  /** Serves the request again, because the settings that it has read are outdated. */
  restart(): void;
}

/** A change that is proposed, but not applied yet. */
interface Proposal {
  readonly changed: ReadonlySet<string>;
  readonly related: ReadonlySet<string>;
  readonly ended: Promise<void>;
}

const proposals = new WeakMap<Shard, Set<Proposal>>();

/**
 * Proposes a change of settings unless it would delete data unasked. Two changes that are each
 * harmless can delete data together, so a change is checked against the settings that it will meet.
 */
export function proposeUnlessLoss(call: ShardCall, change: GuardedChange): void {
  const { changes } = change;
  const catalog = call.shard.machine.catalog!;
  const pending = proposals.getOrInsert(call.shard, new Set());
  const changed = new Set(
    changes.keys().filter((name) => {
      const before = catalog.find(name)?.settings;
      return before === undefined || settingsDifferences(before, changes.get(name)!).length > 0;
    }),
  );
  const related = relatedQueues(catalog, changes);
  const checked = new Map(related.values().map((name) => [name, catalog.find(name)?.settings]));
  const decide = (losses: readonly Loss[]): void => {
    const earlier = pending.values().find((other) =>
      !other.changed.isDisjointFrom(related) || !other.related.isDisjointFrom(changed)
    );
    if (earlier !== undefined) return void earlier.ended.then(() => call.read(change.restart));
    const isOutdated = relatedQueues(catalog, changes).values()
      .some((name) => catalog.find(name)?.settings !== checked.get(name));
    if (isOutdated) return change.restart();
    if (losses.length > 0) return call.reject("dataLoss", lossMessage(losses, change.remedy));
    const { promise: ended, resolve } = Promise.withResolvers<void>();
    const proposal = { changed, related, ended };
    pending.add(proposal);
    change.propose(() => {
      pending.delete(proposal);
      resolve();
    });
  };
  // With `acceptLoss` a declaration still waits for an earlier edit, which it must not undo.
  if (change.acceptLoss) decide([]);
  else withLosses(call, changes, decide);
}

function lossMessage(losses: readonly Loss[], remedy: string): string {
  const lost = losses.map((one) => `${describeLoss(one)} of queue ${JSON.stringify(one.queue)}`);
  return `The new settings can delete ${lost.join(", ")}. Keep the current settings until that ` +
    `data is no longer needed, or ${remedy}`;
}
