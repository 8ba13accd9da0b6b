/**
 * Repairs a replica that startup has set aside because its log is corrupt after the snapshot.
 *
 * Meanwhile an empty replica with a new id runs in its place, so the corrupt one neither votes nor
 * acknowledges. Its intact records are served to peers, and the others are fetched from them, which
 * needs no leader. The node then restarts with the repaired replica, as if it had been down.
 *
 * If that fails, the empty replica requests membership, and a leader rebuilds it. The request is
 * held back at first: once a leader has accepted it, the old replica cannot return.
 *
 * @module
 */

import { messageOf } from "../../../lib/runtime/thrown.ts";
import type { Clock, TimerId } from "../../../lib/runtime/runtime.ts";
import type {
  DamagedLog,
  RecordEntry,
  RepairState,
  SurveyedSegment,
} from "../../../storage/mod.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { Slices } from "../common/slices.ts";
import type { EntryExchange } from "./entry_exchange.ts";

/** How long a repair may make no progress before a leader may rebuild the replica instead. */
const STALL_MS = 5_000;

const RETRY_MS = 250;
const STALLED_RETRY_MS = 2_000;

/** The node must restart to use a replica that it has repaired. */
export class ReplicaRepairedError extends Error {
  static readonly NAME = "ReplicaRepairedError";
  override readonly name = ReplicaRepairedError.NAME;

  constructor(shard: number) {
    super(`The replica of shard ${shard} has been repaired`);
  }
}

/** The files of the replica that was set aside. */
export interface SetAsideReplica {
  readonly state: RepairState;
  setState(state: RepairState): Promise<void>;
  openLog(): DamagedLog;
}

export class ReplicaRepair {
  /** The empty replica. */
  readonly #shard: RunningShard;
  readonly #host: ShardHost;
  readonly #clock: Clock;
  readonly #exchange: EntryExchange;
  readonly #replica: SetAsideReplica;
  #log: DamagedLog | undefined;
  #segment: SurveyedSegment | undefined;
  #running: Promise<void> | undefined;
  #hasEnded = false;
  #progressMs = 0;
  #pause: { readonly timer: TimerId; readonly end: () => void } | undefined;

  constructor(
    shard: RunningShard,
    host: ShardHost,
    exchange: EntryExchange,
    replica: SetAsideReplica,
  ) {
    this.#shard = shard;
    this.#host = host;
    this.#clock = host.clock;
    this.#exchange = exchange;
    this.#replica = replica;
  }

  /** Whether the repair may still succeed soon, so that the empty replica must not join yet. */
  get isPromising(): boolean {
    return !this.#hasEnded && this.#clock.monotonic() - this.#progressMs < STALL_MS;
  }

  /** The name of the file that is being repaired, if any. */
  get damagedFile(): string | undefined {
    const path = this.#isOver ? undefined : this.#segment?.file.path;
    return path?.slice(path.lastIndexOf("/") + 1);
  }

  start(): void {
    this.#progressMs = this.#clock.monotonic();
    this.#running = this.#run().catch((error) => {
      this.#hasEnded = true;
      this.#host.log.error("Cannot repair a corrupt replica; a leader must rebuild it", {
        shard: this.#shard.id,
        reason: messageOf(error),
      });
    }).finally(() => this.#segment = undefined);
  }

  /** An intact entry of the corrupt replica, committed or not. */
  entry(index: number): RecordEntry | undefined {
    try {
      return (this.#log ??= this.#replica.openLog()).entry(index);
    } catch {
      // The files are known to be damaged, and the peer tries another node.
      return undefined;
    }
  }

  /** Waits for pending writes. Call after the shard and its exchange are closed. */
  async close(): Promise<void> {
    if (this.#pause !== undefined) this.#clock.clearTimeout(this.#pause.timer);
    this.#pause?.end();
    await this.#running;
  }

  /** A term shows that a leader has added the empty replica. */
  get #isOver(): boolean {
    return this.#shard.isClosed || this.#shard.term > 0;
  }

  async #run(): Promise<void> {
    const slices = new Slices(this.#clock);
    let { state } = this.#replica;
    if (this.#isOver) return void (this.#hasEnded = true);
    const log = this.#log ??= this.#replica.openLog();
    for (const file of log.uncovered) {
      await slices.step();
      if (this.#isOver) return;
      const segment = log.survey(file);
      this.#progressMs = this.#clock.monotonic();
      if (!segment.isRepairable) continue;
      this.#segment = segment;
      if (!await this.#fetch(segment)) return;
      if (state === "pending") await this.#replica.setState(state = "begun");
      await segment.rewrite(log.directory, async () => {
        this.#progressMs = this.#clock.monotonic();
        await slices.step();
      });
      this.#host.log.info("Repaired a corrupt segment", { shard: this.#shard.id, path: file.path });
    }
    if (state === "pending") throw new Error("The damage is not in the records of a segment");
    if (this.#isOver) return;
    await this.#replica.setState("done");
    this.#progressMs = Infinity;
    this.#host.fail(new ReplicaRepairedError(this.#shard.id), this.#shard);
  }

  /** Retries until peers have sent all missing entries. Returns `false` if the repair is over. */
  async #fetch(segment: SurveyedSegment): Promise<boolean> {
    let hasLogged = false;
    while (!this.#isOver) {
      const index = await segment.fetch(async (indexes, proven) => {
        const entries = await this.#exchange.fetchAny(indexes, proven);
        if (entries.length > 0) this.#progressMs = this.#clock.monotonic();
        return entries;
      });
      if (this.#isOver) break;
      if (index === undefined) return true;
      if (!this.isPromising && !hasLogged) {
        hasLogged = true;
        this.#host.log.error(
          "Cannot repair a corrupt replica yet: no other node sent the entry. It stays out of " +
            'the quorum until one does, or a leader rebuilds it. See "Corrupt log files" in ' +
            "docs/operations/recovery.md",
          { shard: this.#shard.id, path: segment.file.path, index },
        );
      }
      await new Promise<void>((end) => {
        const timer = this.#clock.setTimeout(end, this.isPromising ? RETRY_MS : STALLED_RETRY_MS);
        this.#pause = { timer, end };
      });
    }
    return false;
  }
}
