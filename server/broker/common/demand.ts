/**
 * The question that admission answers, and its answer (`server/broker/admission/`).
 *
 * @module
 */

import type { Verdict } from "../../../format/resources.ts";
import type { TableUse, TransferTarget } from "../../queue/mod.ts";
import type { ErrorName } from "../../../lib/wire/mod.ts";

/** The kinds of work that use resources. `server/broker/admission/rules.ts` describes each. */
export type Source =
  | "publish"
  | "firing"
  | "forward"
  | "redrive"
  | "result"
  | "checkpoint"
  | "recheckpoint"
  | "transfer"
  | "batch"
  | "command"
  | "write"
  | "consumption"
  | "inheritance"
  | "arrival"
  | "session"
  | "producer"
  | "wait"
  | "lease"
  | "record"
  | "delivery";

/** Work that does not free resources. */
export interface Demand {
  readonly source: Source;
  readonly partitionId?: number;
  /** Without a partition: the queue or topic whose definition grows. */
  readonly queue?: string;
  /** Charges the memory to this user instead; empty without authentication. */
  readonly user?: string;
  /** The number of messages, and their size. */
  readonly count?: number;
  readonly bytes?: number;
  /** Whether they have options. */
  readonly hasOptions?: boolean;
  /** Whether they may have keys. @default {true} */
  readonly hasKeys?: boolean;
  /** The memory of anything but messages. It counts only until the real size is charged. */
  readonly memoryBytes?: number;
  /** Reads the use of the table of fixed size that gets a row. */
  readonly table?: (() => TableUse) | undefined;
  /** Set for an ack in a partition with checkpoints, which may have taken the disk reserve. */
  readonly hasCheckpoints?: boolean;
  /** The command of a client's `publish` or `forward`. */
  readonly command?: Uint8Array | undefined;
  /** Reads the targets of a `forward` or a `redrive`. */
  readonly targets?: (() => readonly TransferTarget[]) | undefined;
}

export interface Refusal extends Verdict {
  /** The released error code. */
  readonly code: ErrorName;
}

export function refusalMessage({ problem, fix }: Pick<Verdict, "problem" | "fix">): string {
  return `${problem}. ${fix}`;
}
