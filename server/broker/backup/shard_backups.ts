/**
 * The shard's side of taking a backup.
 *
 * The shards must be captured as a consistent cut: a message in transit between two of them must be
 * neither lost nor duplicated. For a few milliseconds, the leaders therefore **defer** commands
 * from other shards (a hold). Once all of them do, each writes a mark (a tick command with the
 * backup's ID) into its log and resumes. Everything before a mark then depends only on entries
 * before the other marks. Publishers and consumers are not delayed.
 *
 * On request, a replica **captures** its state when it applies the mark. It keeps the capture, and
 * the log that it references, until the backup has been read or its client disconnects.
 *
 * @module
 */

import type { TimerId } from "../../../lib/runtime/runtime.ts";
import { asError } from "../../../lib/runtime/thrown.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { NO_COPY } from "../../../lib/text/corruption_advice.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { ForeignDeadLetterError } from "./dead_letter_check.ts";
import {
  type CapturedKind,
  type CapturePiece,
  type CaptureScope,
  StateCapture,
} from "./state_capture.ts";

interface ReadFailure {
  readonly code: "overloaded" | "messageCorrupt" | "invalidArgument";
  readonly message: string;
}

/** A leader ends its hold after this time, even if the backup client has not released it. */
const HOLD_MS_MAX = 2_000;

/** How long a replica waits for a mark. */
const MARK_MS_MAX = 10_000;

/** How often abandoned captures are checked for. */
const CHECK_MS = 1_000;

/** The maximum number of pending or open captures per shard. Each one pins the log. */
const CAPTURES_MAX = 4;

/** The state of a leader that is deferring commands from other shards. */
interface Hold {
  readonly mark: number;
  readonly term: number;
  readonly timer: TimerId;
}

/** Called with the capture, or the reason for the failure. */
export type CaptureCallback = (captured: StateCapture | string) => void;

/** A pending or open capture. */
interface CaptureRequest {
  readonly link: ClientLink;
  readonly scope: CaptureScope;
  readonly done: CaptureCallback;
  readonly deadlineMs: number;
  capture?: StateCapture;
}

export class ShardBackups {
  readonly #shard: RunningShard;
  readonly #host: ShardHost;
  readonly #onLogReleased: () => void;
  #hold: Hold | undefined;
  readonly #deferred: (() => void)[] = [];
  /** By mark. */
  readonly #captures = new Map<number, CaptureRequest>();
  #timer: TimerId | undefined;

  /** @param logIsFree Called when a backup no longer pins the log. */
  constructor(shard: RunningShard, host: ShardHost, logIsFree: () => void) {
    this.#shard = shard;
    this.#host = host;
    this.#onLogReleased = logIsFree;
  }

  // On the leader.

  /**
   * Defers commands from other shards, for at most two seconds. Returns `false` if another backup
   * is starting.
   */
  hold(mark: number): boolean {
    const { term } = this.#shard;
    if (this.#hold !== undefined && this.#hold.term === term) return this.#hold.mark === mark;
    this.#resume();
    const timer = this.#host.clock.setTimeout(() => this.#resume(), HOLD_MS_MAX);
    this.#hold = { mark, term, timer };
    return true;
  }

  /** Queues another shard's command during a hold. Returns `false` if it can run now. */
  defer(work: () => void): boolean {
    if (this.#hold === undefined) return false;
    this.#deferred.push(work);
    return true;
  }

  /**
   * Proposes the mark, and resumes. Returns `false` if the hold was broken by a timeout or a
   * failover.
   */
  release(mark: number, propose: () => void): boolean {
    if (this.#hold?.mark !== mark || this.#hold.term !== this.#shard.term) return false;
    propose();
    this.#resume();
    return true;
  }

  #resume(): void {
    if (this.#hold !== undefined) this.#host.clock.clearTimeout(this.#hold.timer);
    this.#hold = undefined;
    for (const work of this.#deferred.splice(0)) work();
  }

  // On any replica.

  /**
   * Requests a capture of the state right after a mark that is not in the log yet. Drops the
   * client's previous capture, because a client reads only one at a time.
   */
  requestCapture(
    mark: number,
    link: ClientLink,
    scope: CaptureScope,
    done: CaptureCallback,
  ): void {
    for (const [other, reading] of this.#captures) {
      // The audit log gives each request its own link, and closes that of the previous capture.
      if (reading.link === link || reading.link.closed) this.#forget(other);
    }
    if (this.#captures.has(mark) || this.#captures.size >= CAPTURES_MAX) {
      return done(`Too many concurrent backups of shard ${this.#shard.id}`);
    }
    const giveUpAtMs = this.#host.clock.monotonic() + MARK_MS_MAX;
    this.#captures.set(mark, { link, scope, done, deadlineMs: giveUpAtMs });
    this.#timer ??= this.#host.clock.setTimeout(() => this.#check(), CHECK_MS);
  }

  /** Call right after a mark is applied. */
  applied(mark: number): void {
    const reading = this.#captures.get(mark);
    if (reading === undefined) return;
    const { clock, log } = this.#host;
    reading.capture = new StateCapture(this.#shard, clock, reading.scope);
    // Logged because a backup exposes every message.
    log.info("Backup started", { shard: this.#shard.id, client: reading.link.name });
    reading.done(reading.capture);
  }

  /** Reads the next piece of a capture. Returns a failure if the capture is gone. */
  async read(
    mark: number,
    kind: CapturedKind,
    mayReadKeys: boolean,
  ): Promise<CapturePiece | ReadFailure> {
    const { capture, scope } = this.#captures.get(mark) ?? {};
    const aborted = `Node ${this.#host.nodeId} aborted the backup`;
    const lost = { code: "overloaded", message: aborted } as const;
    if (capture === undefined || scope?.withKeys && !mayReadKeys) return lost;
    try {
      const piece = await capture.read(kind);
      if (!capture.isInvalid) {
        if (piece.isLast && kind === "entries") this.#forget(mark);
        return piece;
      }
    } catch (error) {
      if (capture.isInvalid) return lost;
      if (error instanceof ForeignDeadLetterError) {
        this.#forget(mark);
        return { code: "invalidArgument", message: error.message };
      }
      if (this.#shard.reportDamage(error)) {
        // The capture pins the log, which would block the repair.
        this.#forget(mark);
        const problem = `${aborted}: its log has a corrupt segment`;
        return this.#shard.repair.isBeyondRepair(error)
          ? {
            code: "messageCorrupt",
            message: `${problem}, and ${NO_COPY}: see flowmq cluster status`,
          }
          : { code: "overloaded", message: `${problem}. Retry once it is repaired` };
      }
      this.#host.fail(asError(error), this.#shard);
    }
    return lost;
  }

  close(): void {
    this.#resume();
    for (const mark of [...this.#captures.keys()]) this.#forget(mark);
  }

  /**
   * Drops abandoned captures. A low disk drops all of them, because publishing takes priority over
   * a backup.
   */
  #check(): void {
    const { clock, disk, log } = this.#host;
    this.#timer = undefined;
    for (const [mark, { link, capture, deadlineMs: giveUpAtMs }] of this.#captures) {
      const isLate = capture === undefined && clock.monotonic() > giveUpAtMs;
      if (!link.closed && !isLate && !disk.isLow) continue;
      if (disk.isLow) log.warn("Backup aborted: the disk is nearly full");
      this.#forget(mark);
    }
    if (this.#captures.size > 0) this.#timer = clock.setTimeout(() => this.#check(), CHECK_MS);
  }

  #forget(mark: number): void {
    const { capture, done } = this.#captures.get(mark)!;
    this.#captures.delete(mark);
    if (this.#captures.size === 0 && this.#timer !== undefined) {
      this.#host.clock.clearTimeout(this.#timer);
      this.#timer = undefined;
    }
    if (capture === undefined) return done(`Shard ${this.#shard.id} did not reach the backup mark`);
    capture.release();
    this.#onLogReleased();
  }
}
