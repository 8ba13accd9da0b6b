/**
 * The declaration of one parser in `deno task bench parsers`.
 *
 * @module
 */

import type { SelfCommand } from "../../../cli/local_cluster/self_command.ts";

/** No process may take more memory than this for any input. */
export const MEMORY_CAP_MIB = 256;

export interface Measurement {
  /** The CPU time that the process spent on the input. */
  readonly cpuMs: number;
  /** The peak resident memory of the whole process. */
  readonly peakBytes: number;
  /** A status, an error name or an exit code. */
  readonly outcome: string;
}

export interface ParserRow {
  readonly name: string;
  /** The limit with its unit, as in "256 KiB". */
  readonly limit: string;
  /** Gives a fresh process an input of `scale` times the limit. */
  measure(program: SelfCommand, scale: number): Promise<Measurement>;
}
