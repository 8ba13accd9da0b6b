/**
 * Repeats a trial with the fault at a later storage call each time, until the node no longer
 * reaches that call.
 *
 * @module
 */

import type { SelfCommand } from "../../cli/local_cluster/self_command.ts";
import { ballastName } from "../../storage/files/ballast.ts";
import { LoopDisk, PlainDisk, type TestDisk } from "./disks.ts";
import type { CountedCall, InjectedFault, InjectedFaultKind } from "./fault_injection.ts";
import { type ProcessExit, runTrial, type TrialReport } from "./trial.ts";

/** The definition of a sweep. */
export interface Sweep {
  /** A single word, for the command line. */
  readonly name: string;
  /** A human-readable description. */
  readonly title: string;
  readonly kind: InjectedFaultKind;
  /** @default {"all"} */
  readonly calls?: InjectedFault["calls"];
  /** Also injects a fault into the next run of the node, at another call. @default {false} */
  readonly again?: boolean;
  /** @default {false} */
  readonly shortWrites?: boolean;
  /** The errno of a failing call. @default {"EIO"} */
  readonly error?: InjectedFault["error"];
}

/** All sweeps. */
export const sweeps: readonly Sweep[] = [
  { name: "kill", title: "killed at a call, then killed again", kind: "kill", again: true },
  { name: "tear", title: "killed in the middle of a write", kind: "tear" },
  {
    name: "short",
    title: "killed at a call, with half of all writes short",
    kind: "kill",
    shortWrites: true,
  },
  { name: "error", title: "EIO at a call", kind: "error" },
  { name: "no-space", title: "ENOSPC at a call, once", kind: "error", error: "ENOSPC" },
  { name: "over-quota", title: "EDQUOT at a call, once", kind: "error", error: "EDQUOT" },
  {
    name: "sync-error",
    title: "EIO at a sync, with unsynced data lost",
    kind: "power-error",
    calls: "syncs",
  },
  { name: "power", title: "power cut at a call, then another", kind: "power", again: true },
];

export interface SweepOptions {
  readonly program: SelfCommand;
  /** Injects the fault at only every nth storage call. */
  readonly stride: number;
  /** The number of the first storage call to test. */
  readonly first: number;
  /** The node's number of shards. @default {1} */
  readonly shards?: number;
  /**
   * The sweep ends after this many trials that never reach their fault. With a small stride, one is
   * not enough, because the number of calls varies slightly between runs.
   *
   * @default {2}
   */
  readonly missesMax?: number;
  /** Called after each trial. */
  readonly onTrial: (at: number, report: TrialReport) => void;
}

export interface SweepResult {
  /** Trials that reached their fault, and all trials. */
  readonly hits: number;
  readonly trials: number;
  /** Faults injected into runs after the first. */
  readonly laterHits: number;
  /** Messages confirmed before the fault, summed over all trials. */
  readonly confirmedBefore: number;
  /** Each violation, with its call. */
  readonly violations: readonly string[];
}

/** How soon a process must exit after a disk failure. */
const endMsMax = 2_000;

/** The call for the second fault, spread over the node's startup and its first work. */
function againAt(at: number): number {
  return 1 + at * 7 % 45;
}

function needsPower({ kind }: Sweep): boolean {
  return kind === "power" || kind === "power-error";
}

/** Creates the disk that a sweep needs. @throws {Error} If this machine does not support it. */
export function diskFor(sweep: Sweep): Promise<TestDisk> {
  return needsPower(sweep) ? LoopDisk.make() : PlainDisk.make();
}

export async function runSweep(sweep: Sweep, options: SweepOptions): Promise<SweepResult> {
  const { kind, calls = "all", again = false, shortWrites = false, error = "EIO" } = sweep;
  const { program, stride, first, shards = 1, missesMax = 2, onTrial } = options;
  const violations: string[] = [];
  let [hits, trials, laterHits, confirmedBefore, misses] = [0, 0, 0, 0, 0];
  for (let at = first; misses < missesMax; at += stride) {
    const faults: InjectedFault[] = [{ kind, at, calls, error }];
    if (again) faults.push({ kind, at: againAt(at), calls, error });
    await using disk = await diskFor(sweep);
    const report = await runTrial({ program, disk, faults, shards, shortWrites });
    onTrial(at, report);
    trials++;
    const [hit, ...later] = report.hits;
    if (hit === undefined) misses++;
    else hits++;
    laterHits += later.filter((one) => one !== undefined).length;
    confirmedBefore += report.confirmedBefore;
    const ends = report.ends.flatMap((end) => wrongEnd(sweep, hit, end));
    const wrong = [...report.violations, ...ends];
    const place = hit === undefined ? "no fault" : `${hit.name} ${hit.path}`;
    violations.push(...wrong.map((text) => `${sweep.name} at ${at} (${place}): ${text}`));
  }
  return { hits, trials, laterHits, confirmedBefore, violations };
}

/** The output expected from a process whose disk failed. */
const words = {
  EIO: /^flowmq: .*cannot .*input\/output error/i,
  ENOSPC: /no space left/i,
  EDQUOT: /quota exceeded/i,
};

/** Checks how a process exited after a fault, and describes a wrong exit. */
function wrongEnd(
  { kind, error = "EIO" }: Sweep,
  hit: CountedCall | undefined,
  { how, lastWords, ms }: ProcessExit,
): string[] {
  if (kind !== "error" && kind !== "power-error") {
    // A thread with a call in progress may notice the power loss before it is killed.
    const hasNoticed = kind === "power" && words.EIO.test(lastWords);
    return how === "SIGKILL" || hasNoticed ? [] : [`the process ended with ${how}`];
  }
  // A process may survive a lack of space, and any error in its ballast, which holds no data. It
  // then stops gracefully at the end.
  const maySurvive = error !== "EIO" || hit?.path === `data/${ballastName}`;
  if (maySurvive && how === "exit code 0") return [];
  const wrong: string[] = [];
  if (!/^exit code [1-9]/.test(how)) wrong.push(`the process ended with ${how}`);
  if (!words[error].test(lastWords)) wrong.push(`its last output was ${JSON.stringify(lastWords)}`);
  if (ms > endMsMax) wrong.push(`it took ${ms} ms to exit`);
  return wrong;
}
