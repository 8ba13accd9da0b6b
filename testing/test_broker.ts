/**
 * `startTestBroker()`, and the broker that it returns.
 *
 * @module
 */

import { EARLIEST_MS } from "../server/broker/cluster/cluster_clock.ts";
import { checkOptionNames } from "../client/common/option_names.ts";
import type { RetryWatchingRuntime } from "../client/common/retry_clock.ts";
import type { LeaseWatchingRuntime } from "../client/consume/lease_holder.ts";
import type { RelayWatchingRuntime } from "../client/outbox/watched_relay.ts";
// The npm package replaces this import with its client module, so that both share one copy.
import { type Client, connect, type ConnectOptions } from "../mod.ts";
import { formatAddress } from "../lib/runtime/address.ts";
import { isDate, showValue } from "../lib/runtime/realms.ts";
import { FastForward, JOB_WAIT_MS } from "./fast_forward.ts";
import { ADDRESS, type MemoryNode, startMemoryNode } from "./memory_node.ts";
import { checkRealTimers } from "./real_time.ts";
import { ReceiveLoops } from "./receive_loops.ts";
import { RunningJobs } from "./running_jobs.ts";
import { RunningRelays } from "./running_relays.ts";
import { TestClock } from "./test_clock.ts";

/** Options for {@linkcode startTestBroker}. */
export interface TestBrokerOptions {
  /**
   * The initial time, as a date or in milliseconds since the epoch. Must be in 2020 or later.
   * @default {Date.now()}
   */
  readonly now?: Date | number | undefined;
}

/** Options for {@linkcode TestBroker.advance}. */
export interface AdvanceOptions {
  /**
   * How long to wait for each running job, in real time, before the clock moves on while the job
   * keeps running, until its `timeoutMs` expires. Use 0 if the test blocks a handler on purpose.
   * @default {2_000}
   */
  readonly jobWaitMs?: number | undefined;
}

/** Options for {@linkcode TestBroker.idle}. */
export interface IdleOptions {
  /** How long to wait, in real time. @default {30_000} */
  readonly timeoutMs?: number | undefined;
  /**
   * Whether to move the clock past cooldowns. With `false`, the paused jobs wait for `advance()`,
   * like delayed ones. @default {true}
   */
  readonly skipCooldowns?: boolean | undefined;
}

/** A single-node broker that runs in this process and stores its data in memory. */
export interface TestBroker extends AsyncDisposable {
  /** Connects a client, which uses the broker's clock and is closed with the broker. */
  connect(options?: Omit<ConnectOptions, "runtime" | "tls">): Promise<Client>;
  /**
   * Moves the clock of the broker and its clients forward. Delays, retries, TTLs, schedules and
   * lease expiries happen in order, and handlers run in between. Resolves when the resulting jobs
   * have finished. Concurrent calls run one after another.
   *
   * @throws {RangeError} when `ms` is negative or more than 100 years.
   */
  advance(ms: number, options?: AdvanceOptions): Promise<void>;
  /**
   * Waits until no job is running and no consumer has a message left to receive. Moves the clock
   * past rate limits and cooldowns. Does not wait for delayed messages, such as retries, or for
   * queues without consumers.
   *
   * @throws {Error} when jobs are still running at the timeout.
   */
  idle(options?: IdleOptions): Promise<void>;
  /** The broker's time, in milliseconds since the epoch. */
  now(): number;
  /** Closes the clients, which aborts their running jobs, and discards all data. Idempotent. */
  close(): Promise<void>;
}

const ADVANCE_MS_MAX = 100 * 365.25 * 86_400_000;

/** How long `close()` waits for each client. It is short, so that a failed test ends promptly. */
const CLOSE_MS = 200;

/**
 * Starts a broker in this process. It is the production node with an in-memory disk and network,
 * and needs no port, file or permission.
 *
 * @throws {RangeError} when `now` is invalid or before 2020.
 * @throws {Error} when fake timers were installed before this module was imported.
 */
export async function startTestBroker(options: TestBrokerOptions = {}): Promise<TestBroker> {
  checkOptionNames<TestBrokerOptions>("start a test broker", options, ["now"]);
  checkRealTimers();
  const clock = new TestClock(startTimeOf(options));
  clock.keepAlive(clock, true);
  try {
    return new InProcessBroker(clock, await startMemoryNode(clock));
  } catch (error) {
    await clock.close();
    throw error;
  } finally {
    clock.keepAlive(clock, false);
  }
}

function startTimeOf({ now }: TestBrokerOptions): number {
  // Fake timers often start in 1970, and a node treats such a clock as not set.
  if (now === undefined) return Math.max(Date.now(), EARLIEST_MS);
  const ms = isDate(now) ? now.getTime() : now;
  if (typeof ms === "number" && ms >= EARLIEST_MS && !Number.isNaN(new Date(ms).getTime())) {
    return ms;
  }
  throw new RangeError(
    `Cannot start a test broker: now must be a time in 2020 or later, but is ${showValue(ms)}`,
  );
}

function checkMs(name: string, value: number, max = Infinity): void {
  if (typeof value === "number" && value >= 0 && value <= max) return;
  throw new RangeError(
    `Cannot use ${name}: it must be a number of milliseconds from 0 to ${max}, ` +
      `but is ${showValue(value)}`,
  );
}

class InProcessBroker implements TestBroker {
  readonly #clock: TestClock;
  readonly #memory: MemoryNode;
  readonly #jobs: RunningJobs;
  readonly #relays = new RunningRelays();
  readonly #loops: ReceiveLoops;
  readonly #fastForward: FastForward;
  readonly #clients = new Set<Client>();
  readonly #stopped = new AbortController();
  /** Resolves when the last `advance()` has ended. */
  #advanced: Promise<unknown> = Promise.resolve();
  /** The pending calls, which `close()` waits for. They never reject. */
  readonly #calls = new Set<Promise<unknown>>();
  #closed: Promise<void> | undefined;

  constructor(clock: TestClock, memory: MemoryNode) {
    this.#clock = clock;
    this.#memory = memory;
    this.#jobs = new RunningJobs(clock);
    this.#loops = new ReceiveLoops(memory.shard);
    this.#fastForward = new FastForward(
      clock,
      memory.shard,
      this.#jobs,
      this.#relays,
      this.#loops,
      this.#stopped.signal,
    );
    void memory.node.failed.then((cause) => {
      this.#stopped.abort(new Error(`The test broker has failed: ${cause.message}`, { cause }));
    });
  }

  connect(options: ConnectOptions = {}): Promise<Client> {
    return this.#call(async () => {
      const runtime: LeaseWatchingRuntime & RelayWatchingRuntime & RetryWatchingRuntime = {
        clock: this.#clock.forClients,
        retryClock: this.#clock.forRetries,
        dialer: this.#memory.dialer,
        random: Math.random,
        keepAlive: (isNeeded) => this.#clock.keepAlive(runtime, isNeeded),
        watchLeases: (holder) => this.#jobs.watch(holder),
        watchReceive: (queue, messages) => this.#loops.watch(queue, messages),
        watchRelay: (relay, stopped) => this.#relays.watch(relay, stopped),
      };
      // TLS is ignored, so that a test can pass the application's own options.
      const client = await connect(formatAddress(ADDRESS), { ...options, tls: false, runtime });
      this.#clients.add(client);
      // A long test must not retain the clients that it has closed.
      const close = client.close.bind(client);
      client.close = (options) => close(options).finally(() => this.#clients.delete(client));
      return client;
    });
  }

  advance(ms: number, options: AdvanceOptions = {}): Promise<void> {
    return this.#call(() => {
      checkOptionNames<AdvanceOptions>("advance the clock", options, ["jobWaitMs"]);
      const { jobWaitMs = JOB_WAIT_MS } = options;
      checkMs("the argument of advance()", ms, ADVANCE_MS_MAX);
      checkMs("jobWaitMs", jobWaitMs);
      const advanced = this.#advanced.then(() => this.#fastForward.advance(ms, jobWaitMs));
      this.#advanced = advanced.catch(() => {});
      return advanced;
    });
  }

  idle(options: IdleOptions = {}): Promise<void> {
    return this.#call(() => {
      const names = ["timeoutMs", "skipCooldowns"] as const;
      checkOptionNames<IdleOptions>("wait until idle", options, names);
      const { timeoutMs = 30_000, skipCooldowns = true } = options;
      checkMs("timeoutMs", timeoutMs);
      return this.#fastForward.idle(timeoutMs, skipCooldowns);
    });
  }

  now(): number {
    return this.#clock.now();
  }

  close(): Promise<void> {
    return this.#closed ??= this.#close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #call<T>(work: () => Promise<T>): Promise<T> {
    this.#stopped.signal.throwIfAborted();
    const result = work();
    const ended = result.catch(() => {});
    this.#calls.add(ended);
    try {
      return await result;
    } finally {
      this.#calls.delete(ended);
    }
  }

  async #close(): Promise<void> {
    this.#stopped.abort(new Error("The test broker is closed. Start one with startTestBroker()"));
    this.#clock.keepAlive(this, true);
    try {
      await Promise.all(this.#calls);
      await Promise.all([...this.#clients].map((client) => client.close({ timeoutMs: CLOSE_MS })));
      await this.#memory.node.stop();
    } finally {
      await this.#clock.close();
    }
  }
}
