/**
 * Records the time of each test file, and divides the files among processes by those times.
 *
 * @module
 */

import { formatTable, right } from "../../cli/terminal/format.ts";
import { exists } from "../../cli/terminal/paths.ts";
import { repositoryRoot } from "../paths.ts";
import type { RunSize } from "../search_size.ts";

export interface FileTime {
  /** Includes the waits for timers, and for a core. */
  readonly wallMs: number;
  /** The CPU time of the test process, without that of its child processes. */
  readonly cpuMs: number;
}

/** By the path in the checkout. */
export type FileTimes = Readonly<Record<string, FileTime>>;

/** The seconds of the longer files, for a checkout that has not recorded any times yet. */
const DEFAULTS_PATH = `${repositoryRoot}tests/runner/default_times.json`;

/** The estimate for a file without a recorded or default time. */
const TYPICAL_MS = 100;

/** A file that takes this part of a process's time is too long to stay with its neighbors. */
const LONG_FILE_SHARE = 0.1;

/** The size of a run changes its searches, so the times of each are kept apart. */
function recordPath(size: RunSize): string {
  return `${repositoryRoot}dist/test_times.${size}.json`;
}

/** Times only improve the balance, so a missing or damaged file counts as empty. */
export function readTimes<T>(path: string): Record<string, T> {
  try {
    return { ...JSON.parse(Deno.readTextFileSync(path)) };
  } catch {
    return {};
  }
}

/** Adds to the recorded times. The rename keeps concurrent runs from reading half a file. */
export function recordTimes(size: RunSize, times: FileTimes): void {
  const path = recordPath(size);
  Deno.mkdirSync(`${repositoryRoot}dist`, { recursive: true });
  Deno.writeTextFileSync(`${path}.${Deno.pid}`, JSON.stringify({ ...readTimes(path), ...times }));
  Deno.renameSync(`${path}.${Deno.pid}`, path);
}

/** Replaces the default times of the files that have just run. */
export function saveDefaultTimes(size: RunSize, times: FileTimes): void {
  const defaults = readTimes<Record<string, number>>(DEFAULTS_PATH);
  const seconds = { ...defaults[size] };
  for (const [file, { wallMs }] of Object.entries(times)) {
    seconds[file] = Math.round(wallMs / 1_000);
  }
  const kept = Object.entries(seconds)
    .filter(([file, seconds]) => seconds > 0 && exists(repositoryRoot + file)).sort();
  defaults[size] = Object.fromEntries(kept);
  Deno.writeTextFileSync(DEFAULTS_PATH, `${JSON.stringify(defaults, null, 2)}\n`);
}

/** Returns a function that estimates how many milliseconds a file takes. */
export function timeEstimator(size: RunSize): (file: string) => number {
  const recorded = readTimes<FileTime>(recordPath(size));
  const seconds = readTimes<Record<string, number>>(DEFAULTS_PATH)[size] ?? {};
  return (file) =>
    recorded[file]?.wallMs ?? (file in seconds ? seconds[file]! * 1_000 : TYPICAL_MS);
}

/**
 * Divides files into at most `count` groups that take equally long. Short files stay with their
 * neighbors, which need the same modules, so that each process loads and optimizes less code.
 */
export function balance(
  files: readonly string[],
  count: number,
  estimateMs: (file: string) => number,
): string[][] {
  const shareMs = files.reduce((sum, file) => sum + estimateMs(file), 0) / count;
  const groups = Array.from({ length: count }, () => ({ files: [] as string[], ms: 0 }));
  const add = (group: typeof groups[number], file: string): void => {
    group.files.push(file);
    group.ms += estimateMs(file);
  };
  const shortest = (): typeof groups[number] => groups.reduce((a, b) => b.ms < a.ms ? b : a);
  const isLong = (file: string): boolean => estimateMs(file) > shareMs * LONG_FILE_SHARE;
  for (const file of files.filter(isLong).sort((a, b) => estimateMs(b) - estimateMs(a))) {
    add(shortest(), file);
  }
  for (const file of files.filter((file) => !isLong(file)).sort()) {
    add(groups.find(({ ms }) => ms < shareMs) ?? shortest(), file);
  }
  return groups.map((group) => group.files).filter((group) => group.length > 0);
}

/** A table of the files that took the most CPU time. */
export function slowestFiles(times: FileTimes, count: number): string[] {
  const seconds = (ms: number): string => (ms / 1_000).toFixed(1);
  const rows = Object.entries(times).sort(([, a], [, b]) => b.cpuMs - a.cpuMs).slice(0, count)
    .map(([file, { cpuMs, wallMs }]) => [seconds(cpuMs), seconds(wallMs), file]);
  return formatTable([...right("CPU seconds", "wall seconds"), "file"], rows);
}
