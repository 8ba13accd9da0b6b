/**
 * Captures a consistent state of all shards, which one node reads from its local replicas.
 *
 * `server/broker/backup/shard_backups.ts` explains how the states are kept consistent. The capture
 * restarts if a leader changes or a queue is switching to another shard.
 *
 * @module
 */

import { type ClientCore, type Connection, Deadline } from "../../client/internal.ts";
import { ConnectionLostError, FlowMQError } from "../../mod.ts";
import type { Clock } from "../../lib/runtime/runtime.ts";
import { sleep, untilAborted } from "../../lib/runtime/waiting.ts";
import { ErrorCode, type ReplyTo } from "../../lib/wire/mod.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError } from "../terminal/failures.ts";

/** A chunk of a shard's state or log. */
export type CapturedPiece = ReplyTo<"readCapture">;

/** A halted shard is left out. */
type Captured = Omit<ReplyTo<"captureState">, "kind"> & { readonly isHalted?: true };

/** What a backup contains. An optional count is absent if it is 0. */
export interface CapturedCounts {
  readonly queues: number;
  readonly topics?: number;
  /** Waiting and leased messages. */
  readonly messages: number;
  /** It may include a few messages that had just arrived. */
  readonly inTransit?: number;
  /** The SQS keys that the backup lacks, because only admins may read them. */
  readonly omittedKeys?: number;
}

export interface CaptureOptions {
  /** Queue names and patterns. Empty means all queues. */
  readonly queues: readonly string[];
  /** The shards with partitions of those queues. Any other is left out while it is halted. */
  readonly neededShards?: ReadonlySet<number> | undefined;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/**
 * Upper bound of a mark: the random number that identifies a backup in each shard's log. Large
 * enough that two backups do not collide.
 */
const markMax = 2 ** 52;

/**
 * Timeout of a `holdShard` request, which makes a leader defer requests between shards. Must stay
 * below two seconds, after which the leader ends the hold by itself.
 */
const holdMs = 1_500;

/** Timeout of an attempt. After about ten seconds, a node itself reports a missing mark. */
const attemptMs = 15_000;

/** The shortest timeout of a read. A piece has up to 4 MiB, and the link may be slow. */
const readMsMin = 60_000;

/** Delay between attempts. */
const retryDelayMs = 250;

/** Number of read requests kept in flight. */
const readsInFlight = 3;

/** Errors that are not worth retrying. */
const permanentErrors: ReadonlySet<number> = new Set([
  ErrorCode.permissionDenied,
  ErrorCode.loginFailed,
  ErrorCode.loginRequired,
  ErrorCode.shardHalted,
]);

/** Captured shard states. The node keeps them until they are read or the connection closes. */
export class ClusterCapture {
  readonly clusterId: string;
  readonly takenMs: number;
  /**
   * How long the shards deferred each other's commands, such as transfers, so that their captured
   * states are consistent.
   */
  readonly heldMs: number;
  readonly #connection: Connection;
  readonly #mark: number;
  readonly #states: readonly Captured[];
  readonly #clock: Clock;
  readonly #options: CaptureOptions;

  private constructor(
    connection: Connection,
    mark: number,
    states: readonly Captured[],
    { takenMs, heldMs }: Pick<ClusterCapture, "takenMs" | "heldMs">,
    clock: Clock,
    options: CaptureOptions,
  ) {
    this.#clock = clock;
    this.#options = options;
    this.#connection = connection;
    this.#mark = mark;
    this.#states = states;
    this.clusterId = connection.welcome.clusterId;
    this.takenMs = takenMs;
    this.heldMs = heldMs;
  }

  /**
   * Captures the states, retrying until the timeout.
   *
   * @throws {CommandError} If a queue move does not finish, or the cluster does not respond, in
   *   time.
   */
  static async take(core: ClientCore, options: CaptureOptions): Promise<ClusterCapture> {
    const { clock } = core.runtime;
    const endMs = clock.monotonic() + options.timeoutMs;
    for (;;) {
      let blocker: string;
      let isUnavailable = false;
      try {
        const connection = await within(
          clock,
          options.timeoutMs,
          options.signal,
          (signal) => core.cluster.acquireAny(signal),
        );
        const capture = await within(
          clock,
          attemptMs,
          options.signal,
          (signal) =>
            untilAborted(ClusterCapture.#attempt(core, connection, options, signal), signal),
        );
        if (typeof capture !== "string") return capture;
        blocker = capture;
      } catch (error) {
        options.signal.throwIfAborted();
        if (!(error instanceof FlowMQError) || permanentErrors.has(error.code)) throw error;
        isUnavailable = error.code !== ErrorCode.invalidArgument;
        blocker = describeBlocker(error);
      }
      if (clock.monotonic() > endMs) {
        throw new CommandError(
          `cannot start a backup: ${blocker}`,
          isUnavailable ? ExitCode.unreachable : ExitCode.refused,
        );
      }
      await sleep(clock, retryDelayMs, options.signal);
    }
  }

  /** Returns the capture, or the reason why this attempt failed. */
  static async #attempt(
    core: ClientCore,
    connection: Connection,
    options: CaptureOptions,
    signal: AbortSignal,
  ): Promise<ClusterCapture | string> {
    const { queues, neededShards } = options;
    const { shards } = await connection.request({ kind: "metadata" }, 0);
    const running = shards.filter(({ isHalted }) => !isHalted);
    for (const { id, isHalted } of shards) {
      if (!isHalted || id !== 0 && neededShards?.has(id) === false) continue;
      const fix = id === 0 ? "Repair it first" : "Select queues of other shards with --queue";
      throw new CommandError(
        `cannot start a backup: shard ${id} is halted. ${fix}; see flowmq cluster status`,
        ExitCode.unreachable,
      );
    }
    // A late request would make the node drop the capture of the next attempt.
    signal.throwIfAborted();
    const mark = Math.floor(core.runtime.random() * markMax);
    const wanted = { kind: "captureState", mark, ...(queues.length > 0 && { queues }) } as const;
    const states = Promise.all(
      shards.map(({ id, isHalted }): Captured | Promise<Captured> =>
        isHalted ? { level: 0, messages: 0, isHalted } : connection.request(wanted, id)
      ),
    );
    states.catch(() => {});
    // A node handles requests in order, so once it responds to the ping, every `captureState`
    // request is waiting for the mark to appear in its shard's log.
    await connection.request({ kind: "ping" }, 0);
    const { clock } = core.runtime;
    const startMs = clock.monotonic();
    for (const ends of [false, true]) {
      await Promise.all(running.map(({ id }) => {
        const request = { kind: "holdShard", mark, ...(ends && { ends }) } as const;
        return core.shards.request("back up", request, { timeoutMs: holdMs, signal }, id);
      }));
    }
    const times = { takenMs: clock.now(), heldMs: clock.monotonic() - startMs };
    const captured = await states;
    const { shards: shardCount = 0 } = captured[0]!;
    if (shardCount > 0 && shardCount !== shards.length) return "the cluster is adding shards";
    const moving = captured.find(({ unsettled }) => unsettled !== undefined)?.unsettled;
    if (moving !== undefined) {
      return `queue ${JSON.stringify(moving)} is moving to another shard: try again, or raise ` +
        "--timeout";
    }
    return new ClusterCapture(connection, mark, captured, times, clock, options);
  }

  get shardCount(): number {
    return this.#states.length;
  }

  /** The shards that were left out. They cannot be read. */
  get haltedShards(): number[] {
    return this.#states.flatMap(({ isHalted }, id) => isHalted ? id : []);
  }

  /** The highest feature level of any shard. */
  get level(): number {
    return Math.max(...this.#states.map(({ level }) => level));
  }

  get counts(): CapturedCounts {
    const { queues, topics = 0, omittedKeys = 0 } = this.#states[0]!;
    const inTransit = this.#states.reduce((sum, { inTransit = 0 }) => sum + inTransit, 0);
    return {
      queues: queues!,
      ...(topics > 0 && { topics }),
      messages: this.#states.reduce((sum, { messages }) => sum + messages, 0),
      ...(inTransit > 0 && { inTransit }),
      ...(omittedKeys > 0 && { omittedKeys }),
    };
  }

  /**
   * Reads a shard's state, or the log entries that the state references.
   *
   * @throws {FlowMQError} If the node aborts the backup, or does not respond in time.
   */
  async *read(shard: number, what: "state" | "entries"): AsyncGenerator<CapturedPiece, void> {
    const readNext = () => {
      const piece = this.#connection.request(
        { kind: "readCapture", mark: this.#mark, what },
        shard,
      );
      piece.catch(() => {});
      return piece;
    };
    const inFlight = Array.from({ length: readsInFlight }, readNext);
    const { timeoutMs, signal } = this.#options;
    const readMs = Math.max(timeoutMs, readMsMin);
    for (;;) {
      const next = inFlight.shift()!;
      const piece = await within(this.#clock, readMs, signal, (late) => untilAborted(next, late));
      yield piece;
      if (piece.isLast) return;
      inFlight.push(readNext());
    }
  }
}

/** Runs `work` with a signal that aborts after `ms`. Requests on a connection have no timeout. */
function within<T>(
  clock: Clock,
  ms: number,
  signal: AbortSignal,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const late = new ConnectionLostError(`The node to read from did not respond within ${ms} ms`);
  return new Deadline(clock, ms, late, signal).during(work);
}

/**
 * Describes why an attempt failed and what to check. The original errors name steps of the backup
 * protocol, which mean nothing to an operator.
 */
function describeBlocker({ code, message }: FlowMQError): string {
  const advice = "check the nodes with flowmq cluster status";
  if (code === ErrorCode.requestTimeout) {
    return `a shard has no leader, or no majority of nodes is reachable: ${advice}`;
  }
  if (code === ErrorCode.invalidArgument) {
    return `leaders keep changing, or another backup is starting: ${advice}`;
  }
  if (!message.includes("did not reach the backup mark")) {
    return `${message}: ${advice}`;
  }
  return "the node to read from is cut off from its leaders, far behind, or low on disk space: " +
    `choose another with --server; ${advice}`;
}
