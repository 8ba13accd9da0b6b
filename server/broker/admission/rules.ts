/**
 * The table of resources by sources. A missing cell does not compile.
 *
 * @module
 */

import type { ErrorName } from "../../../lib/wire/mod.ts";
import type { Source } from "../common/demand.ts";
import type { Check } from "./context.ts";
import { disk, lowDisk } from "./disk.ts";
import { lowMemory, memory } from "./memory.ts";
import { backlog, copies, queue, rows, transit } from "./tables.ts";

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
] as const satisfies readonly Check[];

/** The reasons for an exemption. */
const NONE = "It does not use the resource";
const DRAINS = "Consumers need it in order to free the resource";
const SMALL = "Its use is small, and bounded by its memory";
const LATER = "The state machine or its target decides";

/** How many shares the source may fill, or why it is exempt. A source with more waits later. */
type Cell = number | typeof NONE | typeof DRAINS | typeof SMALL | typeof LATER;

type CellsOf<Columns> = { readonly [Column in keyof Columns]: Cell };

/**
 * A source's error code, unless the resource has its own. Publishes get `diskFull` for memory too,
 * because released clients wait and retry after it.
 */
type Rule = readonly [code: ErrorName, cells: CellsOf<typeof CHECKS>];

// deno-fmt-ignore
export const RULES: { readonly [S in Source]: Rule } = {
  //                               backlog lowDisk queue  lowMem. memory  disk   transit copies rows
  publish:     ["diskFull",       [1,      1,      1,     1,      1,      1,     1,      1,     NONE]],
  // The message of a schedule.
  firing:      ["diskFull",       [1,      1,      LATER, 1,      1,      1,     1,      1,     NONE]],
  // An ack that publishes.
  forward:     ["diskFull",       [1,      1,      LATER, DRAINS, 1,      LATER, 1,      LATER, NONE]],
  // An ack whose results are larger than the messages that it frees.
  result:      ["jobRecordsFull", [DRAINS, 1,      NONE,  DRAINS, DRAINS, 2,     NONE,   NONE,  NONE]],
  // With one share, publishers would take all that consumers free, and stop a cycle of acks.
  transfer:    ["diskFull",       [DRAINS, DRAINS, LATER, 1,      2,      2,     2,      1,     NONE]],
  batch:       ["diskFull",       [1,      1,      LATER, 1,      1,      1,     NONE,   NONE,  1]],
  // Any command without a more specific source.
  command:     ["limitReached",   [SMALL,  SMALL,  NONE,  1,      1,      SMALL, NONE,   NONE,  1]],
  // A command that needs memory now, and frees more later.
  cleanup:     ["limitReached",   [SMALL,  DRAINS, NONE,  1,      2,      SMALL, NONE,   NONE,  1]],
  // Deduplication windows for a new partition.
  inheritance: ["limitReached",   [DRAINS, DRAINS, NONE,  1,      1,      SMALL, NONE,   NONE,  NONE]],
  // A move or a restore. A backup of a full cluster must fit into one of the same size.
  arrival:     ["limitReached",   [LATER,  LATER,  NONE,  LATER,  Infinity, LATER, NONE, NONE,  NONE]],
  // A session without a producer name, or a consumer.
  session:     ["limitReached",   [DRAINS, DRAINS, NONE,  DRAINS, 2,      SMALL, NONE,   NONE,  1]],
  producer:    ["limitReached",   [SMALL,  SMALL,  NONE,  1,      1,      SMALL, NONE,   NONE,  1]],
  // A long poll, or a wait for a job.
  wait:        ["overloaded",     [NONE,   NONE,   NONE,  DRAINS, 1,      NONE,  NONE,   NONE,  1]],
  // The leases of a partition beyond its first thousand.
  lease:       ["overloaded",     [DRAINS, DRAINS, NONE,  1,      1,      NONE,  NONE,   NONE,  NONE]],
  // Optional data, which is left out (errors) or refused (progress).
  record:      ["jobRecordsFull", [NONE,   NONE,   NONE,  1,      1,      1,     NONE,   NONE,  NONE]],
  // Deliveries that make their partition grow, for example by retries. They slow down.
  delivery:    ["overloaded",     [NONE,   NONE,   NONE,  1,      8,      DRAINS, NONE,   NONE,  NONE]],
};
