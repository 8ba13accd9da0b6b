/**
 * Runs a restore against a cluster: fills staged queues that clients cannot use yet, commits them,
 * and verifies the outcome. Meanwhile it renews a lease, without which the cluster aborts the
 * restore.
 *
 * @module
 */

import type { Restorer } from "../../server/broker/restore/restoration.ts";
import { coreOf, hasCode, Restoration } from "../../client/internal.ts";
import type { Client, QueueInfo } from "../../mod.ts";
import { forEachConcurrently, sleep } from "../../lib/runtime/waiting.ts";
import { ErrorCode } from "../../lib/wire/mod.ts";
import { describeError, maybeAppliedNote } from "../terminal/describe_error.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError } from "../terminal/failures.ts";

const RENEW_MS = 1_000;
const POLL_MS = 100;

/** Queues are deleted this many at a time, so that the last request does not time out. */
const DELETE_CONCURRENCY = 256;

export interface RestoreOptions {
  readonly id: string;
  readonly replace: boolean;
  /** How long to wait for progress after the commit. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  /** Called before each request that carries messages or state. */
  onProgress(): void;
  /** The last check before the commit. If it throws, the restore is aborted. */
  beforeCommit?(): Promise<void>;
}

/**
 * Restores all planned queues or none. On failure, the {@linkcode CommandError} reports the state
 * in which the cluster was left.
 */
export async function runRestore(
  client: Client,
  restorer: Restorer,
  options: RestoreOptions,
): Promise<void> {
  const { id, replace, signal } = options;
  const { clock } = coreOf(client).runtime;
  const cluster = new Restoration(coreOf(client));
  const stagedIds = new Set<number>();
  const ended = new AbortController();
  const stopped = AbortSignal.any([signal, ended.signal]);
  const renew = async () => {
    while (true) {
      await sleep(clock, RENEW_MS, ended.signal);
      // A failed renewal can be ignored: if the lease expires, the next step of the restore fails.
      await cluster.renew(id).catch(() => {});
    }
  };
  renew().catch(() => {});
  let isCommitSent = false;
  try {
    await restorer.run({
      now: () => cluster.now(),
      async restoreQueue(queue) {
        stopped.throwIfAborted();
        const staged = await cluster.stageQueue({ ...queue, replace });
        stagedIds.add(staged.id);
        return staged;
      },
      restorePartition(shard, arrival) {
        stopped.throwIfAborted();
        options.onProgress();
        return cluster.restorePartition(shard, arrival);
      },
      async endRestoration() {
        await options.beforeCommit?.();
        stopped.throwIfAborted();
        isCommitSent = true;
        const lastQueueId = stagedIds.values().reduce((a, b) => Math.max(a, b), 0);
        return await cluster.commit(id, stagedIds.size, lastQueueId);
      },
    }, id);
  } catch (error) {
    ended.abort();
    const isSettled = await cluster.abort(id).then(() => true, () => false);
    if (!isCommitSent) throw failure(error, options);
    // The commit may have been applied although its reply was lost.
    const queues = isSettled ? await cluster.entries().catch(() => undefined) : undefined;
    if (queues === undefined) {
      throw new CommandError(
        `${
          describeError(error).line
        }. Either all queues were restored or none: check with flowmq queue ls`,
        ExitCode.unreachable,
        { cause: error },
      );
    }
    if (!queues.some((queue) => stagedIds.has(queue.id))) throw failure(error, options);
  } finally {
    ended.abort();
  }
  await awaitActivation(client, stagedIds, options);
}

/**
 * Waits until the committed queues are usable. The commit request reports success even if the
 * restore was already aborted, so this also checks that the staged queues still exist.
 */
async function awaitActivation(
  client: Client,
  stagedIds: ReadonlySet<number>,
  options: RestoreOptions,
): Promise<void> {
  const { clock } = coreOf(client).runtime;
  let fewest = Infinity;
  let progressAtMs = clock.monotonic();
  while (true) {
    const all = await new Restoration(coreOf(client)).entries().catch((cause) => {
      const { line, exitCode } = describeError(cause);
      const outcome = "The restore was committed before that: check with flowmq queue ls";
      throw new CommandError(`${line}. ${outcome}`, exitCode, { cause });
    });
    const queues = all.filter(({ id, state }) => stagedIds.has(id) && state !== "deleting");
    if (queues.length === 0 && stagedIds.size > 0) throw failure(abortedError(), options);
    if (queues.length < stagedIds.size) {
      throw new CommandError(
        `only ${queues.length} of ${stagedIds.size} restored queues exist: another client deleted the others`,
      );
    }
    const pending = queues.filter(({ state }) => state !== "ready").length;
    if (pending === 0) return;
    if (pending < fewest) [fewest, progressAtMs] = [pending, clock.monotonic()];
    if (clock.monotonic() - progressAtMs > options.timeoutMs) {
      throw new CommandError(
        "the restore is committed, but its queues are unusable until every shard has a leader: see flowmq cluster status",
        ExitCode.unreachable,
      );
    }
    await sleep(clock, POLL_MS);
  }
}

/** Deletes queues, a bounded number at a time. */
export async function deleteQueues(client: Client, queues: readonly QueueInfo[]): Promise<void> {
  await forEachConcurrently(DELETE_CONCURRENCY, queues, ({ name }) => client.deleteQueue(name));
}

function abortedError(): CommandError {
  return new CommandError(
    "the restore was aborted: one of its queues was deleted, or its lease expired while the cluster was unreachable",
  );
}

function failure(cause: unknown, { signal }: RestoreOptions): CommandError {
  const isAborted = hasCode(cause, ErrorCode.partitionNotFound) ||
    (cause instanceof Error && cause.name === "InterruptedError");

  const { line, exitCode } = signal.aborted
    ? { line: "interrupted", exitCode: ExitCode.interrupted }
    : describeError(isAborted ? abortedError() : cause);
  // Without a commit, it does not matter whether the failed request was applied.
  const problem = line.replace(maybeAppliedNote, "");
  return new CommandError(
    `${problem}. Nothing was restored, and existing queues are unchanged`,
    exitCode,
    { cause },
  );
}
