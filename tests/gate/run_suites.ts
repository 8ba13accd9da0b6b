/**
 * Runs suites side by side, and stops all of their processes on an interruption.
 *
 * @module
 */

import { sleep } from "../../cli/terminal/waiting.ts";
import { runProgram } from "../../packaging/run_program.ts";
import { repositoryRoot } from "../paths.ts";
import { missing } from "./requirements.ts";
import { causesOf, countTests, type Result } from "./results.ts";
import type { Suite } from "./suites.ts";

/** The time that an interrupted suite has to unmount its disks and stop its nodes. */
const GRACE_MS = 10_000;

/** Linux divides the CPU among sessions first, so the session's priority must drop too. */
const LOWEST_PRIORITY = "{ renice -n 19 $$; echo 19 > /proc/self/autogroup; } > /dev/null 2>&1";

/** Terminates the process group when stdin closes, which happens even if the gate is killed. */
const END_WITH_STDIN = "( { read; kill 0; } <&0 & ); exec < /dev/null";

function canStart(suite: Suite, running: readonly Suite[], jobs: number): boolean {
  const foreground = running.filter(({ runs }) => runs !== "background");
  if (suite.runs === "background") return foreground.length === running.length;
  return foreground.length < jobs &&
    foreground.every(({ runs, mounts }) =>
      runs !== "alone" && suite.runs !== "alone" &&
      (mounts === undefined || suite.mounts === undefined || mounts === suite.mounts)
    );
}

/** Starts each suite as soon as it fits beside the running ones, preferring the given order. */
export async function schedule(
  suites: readonly Suite[],
  jobs: number,
  run: (suite: Suite) => Promise<void>,
): Promise<void> {
  const waiting = new Set(suites);
  const running = new Map<Suite, Promise<void>>();
  while (waiting.size + running.size > 0) {
    for (const suite of waiting) {
      if (!canStart(suite, [...running.keys()], jobs)) continue;
      waiting.delete(suite);
      running.set(suite, run(suite).finally(() => running.delete(suite)));
    }
    await Promise.race(running.values());
  }
}

/** Runs a suite with its output in `log`. @returns `undefined` if it was interrupted. */
export async function runSuite(
  suite: Suite,
  log: string,
  signal: AbortSignal,
): Promise<Result | undefined> {
  const absent = missing(suite.needs);
  if (absent.length > 0) {
    return { passed: 0, failed: 0, skipped: ["the whole suite"], seconds: 0, missing: absent };
  }
  const startMs = performance.now();
  const priority = suite.runs === "background" ? LOWEST_PRIORITY : "";
  const child = new Deno.Command("bash", {
    args: [
      "-c",
      `exec > "$1" 2>&1\n${END_WITH_STDIN}\n${priority}\n${suite.command}`,
      suite.name,
      log,
    ],
    cwd: repositoryRoot,
    env: { NO_COLOR: "1", ...suite.commitSeed && { FLOWMQ_TEST_SEED: String(suite.commitSeed) } },
    stdin: "piped",
    // Otherwise Ctrl-C would end the parents before `stopTree()` has found their children.
    detached: true,
  }).spawn();
  let stopped: Promise<void> | undefined;
  const stop = (): void => void (stopped = stopTree(child.pid));
  signal.addEventListener("abort", stop);
  const { success } = await child.status;
  signal.removeEventListener("abort", stop);
  await stopped;
  await child.stdin.close();
  if (signal.aborted) return undefined;
  const output = await Deno.readTextFile(log);
  const counts = countTests(output, success);
  const seconds = Math.round((performance.now() - startMs) / 1_000);
  return {
    ...counts,
    seconds,
    missing: counts.skipped.length > 0 ? missing(suite.uses) : [],
    causes: counts.failed > 0 ? causesOf(output) : [],
  };
}

/** Stops a process and its descendants. Tests start many of those in their own process groups. */
async function stopTree(root: number): Promise<void> {
  let tree = await withDescendants([root]);
  signalAll(tree, "SIGTERM");
  const endMs = performance.now() + GRACE_MS;
  while (tree.length > 0 && performance.now() < endMs) {
    await sleep(100);
    tree = await withDescendants(tree);
  }
  signalAll(tree, "SIGKILL");
}

/** The running processes among `roots`, their descendants, and the members of their groups. */
async function withDescendants(roots: readonly number[]): Promise<number[]> {
  const table = await runProgram("ps", ["-A", "-o", "pid=,ppid=,pgid=,state="]);
  const live = Array.from(
    table.matchAll(/(\d+) +(\d+) +(\d+) +[^Z\s]/g),
    (row) => row.slice(1).map(Number),
  );
  const found = new Set(roots);
  // A set also iterates over the members that the loop adds.
  for (const known of found) {
    for (const [pid, parent, group] of live) {
      if (parent === known || group === known) found.add(pid!);
    }
  }
  return live.map(([pid]) => pid!).filter((pid) => found.has(pid));
}

function signalAll(pids: readonly number[], signal: Deno.Signal): void {
  for (const pid of pids) {
    try {
      Deno.kill(pid, signal);
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
  }
}
