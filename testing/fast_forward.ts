/**
 * Moves a test broker's clock from one deadline to the next, and lets the work at each finish. See
 * `docs/internals/design/test-broker.md`.
 *
 * @module
 */

import type { RunningShard } from "../server/broker/common/running_shard.ts";
import { clientLimits } from "../client/common/options.ts";
import { deadLetterQueueOf } from "../format/queue_name.ts";
import { realMs, realSleep } from "./real_time.ts";
import type { ReceiveLoops } from "./receive_loops.ts";
import { LEASE_MS_MAX, lengthenLeases, type RunningJob, type RunningJobs } from "./running_jobs.ts";
import type { RunningRelays } from "./running_relays.ts";
import type { TestClock } from "./test_clock.ts";

const SWEEP_MS = clientLimits.sweepIntervalMs;

/** The longest jump that a lengthened lease survives, with a margin. */
const LEASED_JUMP_MS_MAX = LEASE_MS_MAX - 60_000;

/** How many sweeps a backlog gets to start moving. A worker's time slice takes five. */
const BACKLOG_SWEEPS_MAX = 10;

/** The same for transfers, which are retried at least every 2 seconds. */
const TRANSFER_SWEEPS_MAX = 21;

/** How long `advance()` waits for a relay's statement, however low `jobWaitMs` is. */
const STATEMENT_WAIT_MS_MIN = 2_000;

/** The default of `jobWaitMs`, and how long `idle()` waits for a job of a `receive()` loop. */
export const JOB_WAIT_MS = 2_000;

export class FastForward {
  readonly #clock: TestClock;
  readonly #shard: RunningShard;
  readonly #jobs: RunningJobs;
  readonly #relays: RunningRelays;
  readonly #loops: ReceiveLoops;
  readonly #stopped: AbortSignal;
  /** The last result of `#backlog()`, and for how many sweeps it has not changed. */
  #stalled = { backlog: "", sweeps: 0 };

  /** @param stopped Aborted when the broker closes or fails. */
  constructor(
    clock: TestClock,
    shard: RunningShard,
    jobs: RunningJobs,
    relays: RunningRelays,
    loops: ReceiveLoops,
    stopped: AbortSignal,
  ) {
    this.#clock = clock;
    this.#shard = shard;
    this.#jobs = jobs;
    this.#relays = relays;
    this.#loops = loops;
    this.#stopped = stopped;
  }

  /** See `TestBroker.advance()`. */
  async advance(ms: number, jobWaitMs: number): Promise<void> {
    const clock = this.#clock;
    const isBusy = () =>
      this.#relays.isQuerying(Math.max(jobWaitMs, STATEMENT_WAIT_MS_MIN)) ||
      this.#loops.isWorking(jobWaitMs);
    const settle = () =>
      this.#settle((jobs) =>
        isBusy() || jobs.some(({ sinceRealMs }) => realMs() < sinceRealMs + jobWaitMs)
      );
    let running = await settle();
    const startMs = clock.monotonic();
    // Log time is rounded, so a delay of exactly `ms` can end a millisecond later. Real time
    // usually covers that, but not under Bun's fake timers.
    const endMs = startMs + ms + Math.sign(ms);
    // Only the timeouts that are pending now are stops. Later ones include those of long polls,
    // which repeat forever.
    const timeouts = clock.clientTimeouts();
    let counts: string | undefined;
    let retryAtMs = Infinity;
    while (clock.monotonic() < endMs) {
      // A retry or poll can have a new outcome only after a change. Stopping for every one would
      // cost time proportional to the jump.
      const previousCounts = counts;
      counts = this.#messageCounts();
      if (counts !== previousCounts) retryAtMs = clock.lastRetryDueMs ?? Infinity;
      const restoreLeases = lengthenLeases(running);
      if (running.length > 0) await clock.whenQuiet();
      const nowMs = clock.monotonic();
      while (timeouts.at(-1)! <= nowMs) timeouts.pop();
      const stopMs = Math.min(endMs, timeouts.at(-1) ?? Infinity, pollAt(nowMs, startMs, running));
      // A job that has started in the meantime may have a lease of normal length.
      const known = new Set(running);
      if (this.#jobs.list().every((job) => known.has(job)) && !isBusy()) {
        clock.jump(this.#untilDeadlineMs(Math.max(0, Math.min(stopMs, retryAtMs) - nowMs)));
        if (clock.monotonic() >= retryAtMs) retryAtMs = Infinity;
      }
      if (running.length > 0) await clock.whenQuiet();
      restoreLeases();
      running = await settle();
    }
  }

  /** See `TestBroker.idle()`. */
  async idle(timeoutMs: number, skipCooldowns: boolean): Promise<void> {
    const endMs = realMs() + timeoutMs;
    const check = (jobs: readonly RunningJob[]) => {
      // A loop may leave a message to its lease on purpose, so the wait for it is not an error.
      if (realMs() < endMs && this.#loops.isWorking(JOB_WAIT_MS)) return true;
      const isBusy = this.#relays.isQuerying(Infinity) || jobs.length > 0;
      if (!isBusy || realMs() < endMs) return isBusy;
      if (jobs.length === 0) {
        throw new Error(
          `The test broker is not idle after ${timeoutMs} ms: an outbox relay is waiting for its ` +
            "database. End open transactions, stop the relay, or raise timeoutMs",
        );
      }
      const queues = new Set(jobs.map(({ holder }) => JSON.stringify(holder.queue)));
      throw new Error(
        `The test broker is not idle after ${timeoutMs} ms: queue ${[...queues].join(", ")} ` +
          `still has unsettled messages (${jobs.length}). Let the handlers finish, close the ` +
          "consumers, or raise timeoutMs",
      );
    };
    for (;;) {
      await this.#settle(check);
      const waitMs = this.#untilRateLimitMs(skipCooldowns);
      if (waitMs === Infinity) return;
      if (realMs() >= endMs) {
        throw new Error(
          `The test broker is not idle after ${timeoutMs} ms: a rate limit or a cooldown still ` +
            "holds back messages. Raise timeoutMs, or use advance()",
        );
      }
      this.#clock.jump(this.#untilDeadlineMs(waitMs));
    }
  }

  /**
   * The time until a rate limit lets a consumer or a redrive continue; `Infinity` if none waits.
   */
  #untilRateLimitMs(includesCooldowns: boolean): number {
    const { machine, nowMs } = this.#shard;
    let atMs = Infinity;
    for (const { restsUntilMs = 0 } of machine.redrives.running) {
      if (restsUntilMs > nowMs) atMs = Math.min(atMs, restsUntilMs + 1);
    }
    for (const { partitions } of machine.catalog!.list()) {
      if (!partitions.some(({ id }) => machine.stats(id)?.consumers)) continue;
      for (const { id } of partitions) {
        const partition = machine.partition(id);
        atMs = Math.min(atMs, partition?.throttledUntilMs ?? Infinity);
        if (!includesCooldowns || !machine.stats(id)?.ready) continue;
        atMs = Math.min(atMs, partition?.cooldowns?.firstDeadlineMs ?? Infinity);
      }
    }
    return atMs - nowMs;
  }

  /**
   * Waits until all work that is due has finished.
   *
   * @param waitsFor Whether to keep waiting for these running jobs, or for a relay.
   * @returns The jobs that are still running.
   */
  async #settle(waitsFor: (jobs: readonly RunningJob[]) => boolean): Promise<RunningJob[]> {
    const [clock, shard] = [this.#clock, this.#shard];
    /** The commit index when the relays were last woken. */
    let polledIndex: number | undefined;
    /** The result of `#occupancy()` when blocked senders were last retried. */
    let retriedAt: string | undefined;
    for (;;) {
      this.#loops.markPending();
      await clock.whenQuiet();
      this.#stopped.throwIfAborted();
      const running = this.#jobs.list();
      const shortMs = clock.nextShortMs;
      if (waitsFor(running)) await realSleep(1);
      else if (shard.machine.nextDeadlineMs(shard.nowMs) !== undefined) {
        // The node would propose this tick itself, but only in its next periodic round.
        shard.proposeOwn({ kind: "tick" });
      } else if (shortMs !== undefined) clock.jump(shortMs);
      else if (this.#needsSweep()) clock.jump(SWEEP_MS);
      else if (retriedAt !== this.#occupancy()) {
        // A sender that waits for a full queue may be anywhere in its backoff.
        retriedAt = this.#occupancy();
        clock.endRetryPauses();
        this.#relays.retryBlocked();
      } else if (!this.#relays.isEmpty && polledIndex !== shard.status().commitIndex) {
        // The test, or a job that has finished since the last poll, may have inserted rows.
        polledIndex = shard.status().commitIndex;
        this.#relays.wake();
      } else return running;
    }
  }

  /** The time until the next delay, lease, TTL, schedule or redrive step is due, up to `msMax`. */
  #untilDeadlineMs(msMax: number): number {
    const { machine, nowMs, calendarMs } = this.#shard;
    const deadlineMs = machine.nextDeadlineMs(nowMs + msMax) ?? Infinity;
    // A schedule that is overdue is blocked, for example by a full disk.
    const scheduleMs = (machine.schedules.firstDueMs ?? Infinity) - calendarMs;
    for (const { restsUntilMs = 0 } of machine.redrives.running) {
      // Log time is rounded, so the reconciler's timer can be up to a millisecond later.
      if (restsUntilMs > nowMs) msMax = Math.min(msMax, restsUntilMs - nowMs + 1);
    }
    return Math.min(msMax, deadlineMs - nowMs, scheduleMs > 0 ? scheduleMs : Infinity);
  }

  /**
   * Changes when messages are published, delivered or removed. The commit index would not do,
   * because rejected publishes and lease extensions also advance it.
   */
  #messageCounts(): string {
    const { machine } = this.#shard;
    let counts = "";
    for (const { partitions } of machine.catalog!.list()) {
      for (const { id } of partitions) {
        const stats = machine.stats(id);
        if (stats === undefined) continue;
        counts += `${stats.nextOffset} ${stats.ready} ${stats.delayed} ${stats.leased},`;
      }
    }
    return counts;
  }

  /**
   * Changes when one of these queues (by default, any queue) may accept a message that it has
   * rejected. A rejection does not change it, although it can advance the commit index.
   */
  #occupancy(queues?: ReadonlySet<string>): string {
    const { machine } = this.#shard;
    // A policy can block a topic, or the creation of a dead-letter queue.
    const { policies } = machine.catalog!;
    let occupancy = queues?.size === 0
      ? ""
      : policies.list().map(({ name }) => JSON.stringify(policies.info(name))).join();
    for (const { name, partitions, settings, topic } of machine.catalog!.list()) {
      if (queues?.has(name) === false) continue;
      occupancy += `;${settings.maxMessages} ${settings.maxBytes} ${topic?.maxPendingBytes}`;
      occupancy += ` ${settings.maxReady} ${settings.maxReadyBytes}`;
      for (const { id } of partitions) {
        const { nextOffset = 0, ready = 0, delayed = 0, leased = 0 } = machine.stats(id) ?? {};
        occupancy += `,${nextOffset} ${ready + delayed + leased}`;
        if (settings.maxReady >= 0 || settings.maxReadyBytes >= 0) occupancy += ` ${ready}`;
      }
    }
    return occupancy;
  }

  /** Whether a backlog may be waiting for a periodic check. */
  #needsSweep(): boolean {
    const backlog = this.#backlog();
    if (backlog !== this.#stalled.backlog) this.#stalled = { backlog, sweeps: 0 };
    const sweepsMax = this.#shard.machine.outbox.size > 0
      ? TRANSFER_SWEEPS_MAX
      : BACKLOG_SWEEPS_MAX;
    return backlog !== "" && this.#stalled.sweeps++ < sweepsMax;
  }

  /**
   * Describes the work that should be moving but is not: transfers between queues, unreported
   * counts of job batches, redrives, added partitions, and ready messages of a queue whose
   * consumers are all idle. A worker moves its capacity from one partition to another only in its
   * sweeps.
   */
  #backlog(): string {
    const { machine, nowMs } = this.#shard;
    let backlog = machine.outbox.size > 0 ? `outbox ${machine.outbox.size}` : "";
    for (const task of machine.jobBatches.tasks()) {
      if ("source" in task) backlog += `${task.source.ticket} ${task.source.counts.encode()}`;
    }
    const targets = new Set(machine.outbox.lanes.map(({ target }) => target.queue));
    for (const { id, partitionId, to, nextOffset, restsUntilMs = 0 } of machine.redrives.running) {
      if (restsUntilMs > nowMs) continue;
      backlog += `redrive ${id} ${nextOffset}`;
      const source = machine.identity(partitionId)?.queueName;
      for (const { name, settings } of machine.catalog!.list()) {
        if (to === undefined ? deadLetterQueueOf(name, settings) === source : name === to) {
          targets.add(name);
        }
      }
    }
    // A key is freed by a poll, after its dead letter has left the dead-letter queue.
    for (const id of machine.withBlockedKeys) {
      backlog += `blocked ${id}`;
      for (const one of machine.partition(id)!.keyBlockers()) targets.add(one.deadLetterQueue);
    }
    for (const [id, { from }] of machine.unindexed) backlog += `index ${id} ${from}`;
    if (machine.drainingCount > 0) {
      backlog += `growth ${machine.drainingCount} ${JSON.stringify(machine.drained())}`;
    }
    // A blocked transfer or redrive can continue when its target regains capacity.
    backlog += this.#occupancy(targets);
    for (const { partitions } of machine.catalog!.list()) {
      if (!partitions.some(({ id }) => machine.available(id) > 0)) continue;
      const stats = partitions.flatMap(({ id }) => machine.stats(id) ?? []);
      if (stats.some((one) => one.consumers > 0) && stats.every((one) => one.leased === 0)) {
        backlog += JSON.stringify(stats);
      }
    }
    return backlog;
  }
}

/**
 * When to stop next for the timeouts that are polled instead of scheduled, such as those of jobs
 * and of unused queues. Each jump is half of the time that has passed, so a timeout fires at most
 * 50% late, and the number of jumps is logarithmic.
 */
function pollAt(nowMs: number, startMs: number, running: readonly RunningJob[]): number {
  let sinceMs = startMs;
  let atMs = Infinity;
  for (const job of running) {
    sinceMs = Math.max(sinceMs, job.sinceMs);
    atMs = Math.min(atMs, nowMs + LEASED_JUMP_MS_MAX, job.sinceMs + job.holder.extendForMs);
  }
  return Math.min(atMs, nowMs + Math.max(SWEEP_MS, (nowMs - sinceMs) / 2));
}
