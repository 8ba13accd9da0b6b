/**
 * A shard loaded from a backup: its state machine, and the log entries currently in memory.
 *
 * Further commands can be applied to it, to quiesce the state before it is restored.
 *
 * @module
 */

import {
  type Command,
  type PartitionIdentity,
  type Reply,
  SettleOperation,
  type ShardMachine,
} from "../../queue/mod.ts";
import { hasByteLimit, hasSizeLimit, QUEUE_SETTINGS } from "../../../format/settings.ts";
import type { Entry } from "../../../raft/mod.ts";
import { decodeCommand, stampCommand } from "../../../lib/wire/mod.ts";
import type { MessageSource } from "../replication/packed_partition.ts";

export type SavedEntry = Pick<Entry, "index" | "term" | "data">;

const TICKS_MAX = 10_000;

export class SavedShard implements MessageSource {
  readonly machine: ShardMachine;
  /** The entries of the backup block that is being read. */
  #read = new Map<number, SavedEntry>();
  /** Entries that are needed later, and newly proposed ones. */
  readonly #kept = new Map<number, SavedEntry>();
  #lastIndex: number;

  constructor(machine: ShardMachine) {
    this.machine = machine;
    this.#lastIndex = machine.appliedIndex;
    // A restore needs the commands that were paused.
    if (!machine.quarantine.isEmpty) this.apply({ kind: "liftQuarantine" });
  }

  /** Replaces the current block's entries. */
  read(entries: readonly SavedEntry[]): void {
    this.#read = new Map(entries.map((entry) => [entry.index, entry]));
  }

  /** Retains an entry until the restore ends. */
  keep({ index, term, data }: SavedEntry): void {
    // Copy the data, or the whole block would stay in memory.
    this.#kept.set(index, { index, term, data: data.slice() });
  }

  entry(index: number): Entry {
    const entry = this.#read.get(index) ?? this.#kept.get(index);
    if (entry === undefined) throw new Error(`Entry ${index} is not loaded`);
    return { kind: 0, ...entry };
  }

  dateOf(logMs: number): number {
    return logMs + this.machine.calendarAheadMs;
  }

  /** Applies a command without advancing time. */
  apply(command: Command): Reply {
    const meta = { index: ++this.#lastIndex, term: 0, timestampMs: this.machine.timestampMs };
    return this.machine.apply(meta, command, false);
  }

  /** Applies an encoded command with messages. */
  propose(data: Uint8Array): Reply {
    stampCommand(data, this.machine.timestampMs);
    const reply = this.apply(decodeCommand(data));
    this.#kept.set(this.#lastIndex, { index: this.#lastIndex, term: 0, data });
    return reply;
  }

  /**
   * Stops all deliveries, so that a message which one consumer releases is not counted as delivered
   * to another.
   */
  detachSessions(): void {
    this.apply({ kind: "beginTerm" });
  }

  /** Releases all leases without counting a failed attempt, and processes all due deadlines. */
  quiesce(): void {
    this.#relaxSettings();
    for (const { sessionId } of this.machine.sessions()) {
      this.apply({ kind: "closeSession", sessionId });
    }
    const leased = this.machine.partitions().filter((partition) => partition.stats().leased > 0)
      .map(({ identity }) => identity.id).toArray();
    for (const id of leased) this.#releaseSessionlessLeases(id);
    // A tick does a bounded amount of work, so several may be needed.
    for (let left = TICKS_MAX; left > 0 && this.#isDue; left--) this.apply({ kind: "tick" });
  }

  get #isDue(): boolean {
    return (this.machine.nextDeadlineMs() ?? Infinity) <= this.machine.timestampMs;
  }

  #releaseSessionlessLeases(partitionId: number): void {
    for (let from: number | undefined = 0; from !== undefined;) {
      const limits = { messagesMax: 1_000, offsetsMax: Infinity } as const;
      const seen = this.machine.partition(partitionId)!
        .scan({ fromOffset: from, state: "leased", ...limits });
      from = seen.nextOffset;
      if (seen.messages.length === 0) continue;
      this.apply({
        kind: "settle",
        sessionId: 0,
        consumerId: 0,
        partitionId,
        operation: SettleOperation.return,
        offsets: seen.messages.map(({ offset }) => offset),
        deliveryCounts: seen.messages.map(({ deliveryCount }) => deliveryCount),
      });
    }
  }

  /**
   * Keeps partitions from rejecting or dropping messages, and from being deleted with their last
   * consumer. The restore takes the real settings from the catalog.
   */
  #relaxSettings(): void {
    const strict = this.machine.partitions().map(({ identity }) => identity)
      .filter(({ settings }) => settings.autoDelete || hasSizeLimit(settings)).toArray();
    for (const { id, settings } of strict) {
      // A byte limit stays, because a partition tracks the sizes of messages only while it has one.
      const maxBytes = hasByteLimit(settings) ? QUEUE_SETTINGS.maxBytes.max : 0;
      const noLimits = { maxMessages: 0, maxBytes, maxReady: -1, maxReadyBytes: -1 };
      this.#update(id, { settings: { ...settings, ...noLimits, autoDelete: false } });
    }
  }

  /** Closes a partition, and returns its state without the messages. */
  close(partitionId: number): NonNullable<ReturnType<ShardMachine["departure"]>> {
    // Only a moving partition can be closed.
    this.#update(partitionId, { movingTo: 0 });
    this.apply({ kind: "closePartition", partitionId });
    return this.machine.departure(partitionId)!;
  }

  #update(partitionId: number, change: Partial<PartitionIdentity>): void {
    const identity = this.machine.identity(partitionId)!;
    const { settings, paused, revision, growingFrom, feedPartitions } = identity;
    this.apply({
      kind: "updatePartition",
      partitionId,
      revision: revision + 1,
      settings,
      paused,
      ...(growingFrom === undefined ? {} : { growingFrom }),
      ...(feedPartitions === undefined ? {} : { feedPartitions }),
      ...change,
    });
  }
}
