/**
 * The table of resources by sources. A missing cell does not compile.
 *
 * @module
 */

import type { ErrorName } from "../../../lib/wire/mod.ts";
import type { Source } from "../common/demand.ts";
import { JOB_SHARES } from "../reconcilers/disk_share_reconciler.ts";
import type { Check } from "./context.ts";
import { disk, type DiskMode, lowDisk, type LowDiskMode } from "./disk.ts";
import { lowMemory, memory, type MemoryMode } from "./memory.ts";
import { backlog, copies, queue, rows, transit, type TransitMode } from "./tables.ts";

/** The columns, in the order in which they are checked. */
export const CHECKS = [
  backlog,
  lowDisk,
  queue,
  lowMemory,
  memory,
  disk,
  transit,
  copies,
  rows,
] as const satisfies readonly Check<never>[];

/** The reasons for an exemption. */
const NONE = "It does not use the resource";
const DRAINS = "Consumers need it in order to free the resource";
const SMALL = "Its use is small, and bounded by its memory";
const LATER = "The state machine or its target decides";
const PACED = "A running job needs it, so the source `delivery` slows down instead";

type Exemption = typeof NONE | typeof DRAINS | typeof SMALL | typeof LATER | typeof PACED;

/** The mode of a check that has only one. */
const YES = true;

// The modes of `lowDisk`.
const RESERVE: LowDiskMode = { leaves: "reserve" };
const FLOOR: LowDiskMode = { leaves: "floor" };

// The modes of `memory`. A source that may fill more shares is refused later.
const QUEUE: MemoryMode = { of: "queue", shares: 1 };
const QUEUE_X2: MemoryMode = { of: "queue", shares: 2 };
const QUEUE_X8: MemoryMode = { of: "queue", shares: 8 };
const WINDOWS: MemoryMode = { of: "windows", shares: 1 };
const TARGETS: MemoryMode = { of: "transit", shares: 1 };
const USER: MemoryMode = { of: "sessions", shares: 1 };
const USER_X2: MemoryMode = { of: "sessions", shares: 2 };
const PRODUCERS: MemoryMode = { of: "producers", shares: 1 };
const BUDGET: MemoryMode = { of: "budget", shares: 1 };

// The modes of `disk`.
const ENTRIES: DiskMode = { adds: "entries", shares: 1 };
const TRANSFER_X2: DiskMode = { adds: "transfer", shares: 2 };
const IN_TRANSIT: DiskMode = { adds: "transit", shares: 1 };
const ALLOWANCE: DiskMode = { adds: "checkpoints", shares: JOB_SHARES, allowances: 1 };
const ALLOWANCE_X2: DiskMode = { ...ALLOWANCE, allowances: 2 };
const RESULTS: DiskMode = { ...ALLOWANCE, adds: "results" };
const JOB_DATA: DiskMode = { adds: "deliveries", shares: JOB_SHARES };
const STATE: DiskMode = { adds: "state", shares: 1 };

// The modes of `transit`.
const EARLY: TransitMode = { leavesReserve: true };
const AT_LIMIT: TransitMode = { leavesReserve: false };

/** A cell has the mode in which its column checks the source, or the reason for an exemption. */
type CellsOf<Columns> = {
  readonly [Column in keyof Columns]: Columns[Column] extends Check<infer Mode> ? Mode | Exemption
    : never;
};

/**
 * A source's error code, unless the resource has its own. Publishes get `diskFull` for memory too,
 * because deployed clients wait and retry after it.
 */
type Rule = readonly [code: ErrorName, cells: CellsOf<typeof CHECKS>];

// deno-fmt-ignore
export const RULES: { readonly [S in Source]: Rule } = {
  //                                backlog lowDisk queue lowMem. memory disk transit copies rows
  publish:      ["diskFull",       [YES,    RESERVE, YES,   YES,    QUEUE,     ENTRIES,      EARLY,    YES,   NONE]],
  // The message of a schedule.
  firing:       ["diskFull",       [YES,    RESERVE, LATER, YES,    QUEUE,     ENTRIES,      EARLY,    YES,   NONE]],
  // An ack that publishes.
  forward:      ["diskFull",       [YES,    RESERVE, LATER, DRAINS, TARGETS,   IN_TRANSIT,   EARLY,    LATER, NONE]],
  // A step of a redrive, whose messages are charged to their target while they are in transit.
  redrive:      ["diskFull",       [DRAINS, LATER,   LATER, LATER,  LATER,     IN_TRANSIT,   LATER,    LATER, NONE]],
  // An ack whose results are larger than the messages and checkpoints that it frees.
  result:       ["jobRecordsFull", [DRAINS, RESERVE, NONE,  DRAINS, DRAINS,    RESULTS,      NONE,     NONE,  NONE]],
  // A job's first checkpoint. Deployed clients retry only this code and `overloaded`.
  checkpoint:   ["diskFull",       [DRAINS, FLOOR,   NONE,  PACED,  PACED,     ALLOWANCE,    NONE,     NONE,  NONE]],
  // A checkpoint that replaces a smaller one. It gets twice the allowance, because jobs that have
  // used up the first could otherwise not finish.
  recheckpoint: ["diskFull",       [DRAINS, FLOOR,   NONE,  PACED,  PACED,     ALLOWANCE_X2, NONE,     NONE,  NONE]],
  // With one share, publishers would take all that consumers free, and stop a cycle of acks.
  transfer:     ["diskFull",       [DRAINS, FLOOR,   LATER, YES,    QUEUE_X2,  TRANSFER_X2,  AT_LIMIT, YES,   NONE]],
  batch:        ["diskFull",       [YES,    RESERVE, LATER, YES,    QUEUE,     ENTRIES,      NONE,     NONE,  YES]],
  // Any command without a more specific source.
  command:      ["limitReached",   [SMALL,  FLOOR,   NONE,  YES,    QUEUE,     SMALL,        NONE,     NONE,  YES]],
  // A command that no share limits, but that is not needed to free space.
  write:        ["diskFull",       [SMALL,  FLOOR,   NONE,  NONE,   NONE,      SMALL,        NONE,     NONE,  NONE]],
  // A command that consumers need, such as a cooldown. It is still admitted when publishes wait.
  consumption:  ["limitReached",   [SMALL,  FLOOR,   NONE,  YES,    QUEUE_X2,  SMALL,        NONE,     NONE,  YES]],
  // Deduplication windows for a new partition.
  inheritance:  ["limitReached",   [DRAINS, FLOOR,   NONE,  YES,    WINDOWS,   SMALL,        NONE,     NONE,  NONE]],
  // A move or a restore. A backup of a full cluster must fit into one of the same size.
  arrival:      ["limitReached",   [LATER,  LATER,   NONE,  LATER,  BUDGET,    LATER,        NONE,     NONE,  NONE]],
  // A session without a producer name, or a consumer.
  session:      ["limitReached",   [DRAINS, DRAINS,  NONE,  DRAINS, USER_X2,   SMALL,        NONE,     NONE,  YES]],
  producer:     ["limitReached",   [SMALL,  FLOOR,   NONE,  YES,    PRODUCERS, SMALL,        NONE,     NONE,  YES]],
  // A long poll, or a wait for a job.
  wait:         ["overloaded",     [NONE,   NONE,    NONE,  DRAINS, USER,      NONE,         NONE,     NONE,  YES]],
  // Leases beyond a partition's minimum. With one share, a backlog could leave no memory for them.
  lease:        ["overloaded",     [DRAINS, DRAINS,  NONE,  YES,    QUEUE_X2,  NONE,         NONE,     NONE,  NONE]],
  // Optional data, such as the errors of jobs, which is left out.
  record:       ["jobRecordsFull", [NONE,   NONE,    NONE,  YES,    QUEUE,     STATE,        NONE,     NONE,  NONE]],
  // Deliveries that make their partition grow, by retries or checkpoints. They slow down.
  delivery:     ["overloaded",     [NONE,   NONE,    NONE,  YES,    QUEUE_X8,  JOB_DATA,     NONE,     NONE,  YES]],
};
