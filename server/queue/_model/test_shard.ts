/**
 * A shard's state machine with a simulated log, for tests.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import type { Command } from "../../../format/commands.ts";
import type { PartitionShard } from "../features/history.ts";
import { DEFAULT_LIMITS, type MachineLimits } from "../../../format/limits.ts";
import { ShardMachine } from "../machine/machine.ts";
import type { Reply } from "../../../format/replies.ts";
import { HistoryBudget } from "../features/history_budget.ts";
import { JobBudget } from "../features/job_budget.ts";
import { DedupBudget } from "../messages/dedup_windows.ts";
import { NULL_TALLY } from "../messages/tally.ts";
import { LargeMap } from "../structures/large_collections.ts";

/** Some estimates drift by a few bytes until the partition's next command. */
const UNCHARGED_BYTES_MAX = 256;

/** Fails if a partition was woken or has grown, and the memory ledger was not notified. */
export function checkCharges(machine: ShardMachine): void {
  const { bytes } = machine.memory;
  // This measures the partition again.
  for (const { identity } of machine.partitions()) machine.memory.bytesOf(identity.id);
  const uncharged = machine.memory.bytes - bytes;
  assert(uncharged <= UNCHARGED_BYTES_MAX, `${uncharged} bytes of partitions are not charged`);
}

/** A machine whose invariants are checked after every command. */
export class TestShard {
  machine: ShardMachine;
  /** The time of the next entry. */
  nowMs = 10_000;
  /** The index of the last entry. */
  index = 0;
  readonly #options: { readonly shard: number; readonly limits: Partial<MachineLimits> };

  constructor(limits: Partial<MachineLimits> = {}, shard = 0) {
    this.#options = { shard, limits };
    this.machine = new ShardMachine(this.#options);
  }

  apply(command: Command): Reply {
    const meta = { index: ++this.index, term: 1, timestampMs: this.nowMs };
    const reply = this.machine.apply(meta, command);
    this.machine.checkInvariants();
    checkCharges(this.machine);
    return reply;
  }

  /** The rejection reason, or the kind of the response. */
  outcome(command: Command): string {
    const reply = this.apply(command);
    return reply.kind === "refused" ? reply.reason : reply.kind;
  }

  /** The local partitions, in creation order. */
  get partitionIds(): number[] {
    return [...this.machine.partitions().map(({ identity }) => identity.id)];
  }

  pass(ms: number): void {
    this.nowMs += ms;
    this.apply({ kind: "tick" });
  }

  /** Restores the machine from a snapshot, as another node would. */
  restart(): void {
    const parts = structuredClone([...this.machine.capture().parts()]);
    const hash = this.machine.stateHash();
    this.machine = ShardMachine.restore(this.#options, parts);
    this.machine.checkInvariants();
    assertEquals(this.machine.stateHash(), hash);
  }
}

/** A stub shard, for tests of a single partition. */
export const NO_SHARD: PartitionShard = {
  limits: DEFAULT_LIMITS,
  appliedIndex: 0,
  nowMs: 0,
  level: 0,
  calendarAheadMs: 0,
  historyBudget: new HistoryBudget(0, { level: 0 }),
  dedupBudget: new DedupBudget(Infinity),
  jobBudget: new JobBudget(Infinity),
  throttles: new LargeMap(),
  outbox: {
    deadLetter: () => true,
    admitsDeadLetter: () => true,
    isSaturated: () => false,
    replay: () => false,
    copy: () => true,
    isFullAbove: () => false,
    isFullForCopies: false,
  },
  sessions: new LargeMap(),
  tally: NULL_TALLY,
  effects: {
    jobsEnded: { push: () => {} },
    canceled: { push: () => {} },
    unresponsive: { push: () => {} },
  },
};

/** A stub shard for a standalone partition, with a callback for dead letters. */
export function deadLetteringShard(
  bury: PartitionShard["outbox"]["deadLetter"],
  shard = NO_SHARD,
): PartitionShard {
  return { ...shard, outbox: { ...shard.outbox, deadLetter: bury } };
}
