/**
 * `flowmq bench`: measures a cluster's performance, and optionally verifies its guarantees.
 *
 * @module
 */

import { benchFlags, loadsOf } from "./bench_flags.ts";
import { type BenchLoad, describeLoad } from "../bench/load.ts";
import {
  benchJson,
  type BenchReport,
  benchTables,
  encryptedReport,
  reportOf,
} from "../bench/report.ts";
import { runOnce, type RunResult, type RunSettings } from "../bench/run.ts";
import { workloadNamed, workloads } from "../bench/workloads/mod.ts";
import { defineCommand } from "../flags/command.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import type { Output, Terminal } from "../terminal/terminal.ts";
import { denoClock } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { repeat } from "../../lib/runtime/waiting.ts";
import { formatCount } from "../terminal/format.ts";
import { ProgressLine } from "../terminal/progress.ts";

/** Measures one load `runs` times. With `secure`, each TLS run follows a plaintext run. */
async function measure(
  load: BenchLoad,
  settings: Omit<RunSettings, "onStage">,
  runs: number,
  terminal: Terminal,
): Promise<BenchReport[]> {
  using progress = new LiveProgress(terminal.stderr);
  const workload = workloadNamed(load.workload);
  const plain: RunResult[] = [];
  const encrypted: RunResult[] = [];
  for (let run = 1; run <= runs; run++) {
    const runLabel = runs === 1 ? "" : ` (run ${run} of ${runs})`;
    const onStage = (stage: string, done: () => number): void =>
      progress.stage(`${describeLoad(load)}${runLabel}, ${stage}`, done);
    plain.push(await runOnce(workload, load, { ...settings, secure: false, onStage }));
    if (settings.secure) encrypted.push(await runOnce(workload, load, { ...settings, onStage }));
  }
  const report = reportOf(load, plain);
  return settings.secure ? [report, encryptedReport(report, encrypted)] : [report];
}

export const bench = defineCommand({
  name: "bench",
  summary: "Benchmark throughput, latency and failover",
  synonyms: ["benchmark", "perf"],
  description: [
    "Without --server, each run starts a fresh temporary cluster on this machine. As in " +
    "production, every publish is confirmed only after a majority of the nodes has it on " +
    "disk.",
    "Workloads:\n" +
    workloads.map(({ name, summary }) => `${name}: ${summary}.`).join("\n"),
    "Results vary between runs, especially on a busy machine. Compare ratios within one run " +
    "(--limit), and take the median of several runs (--runs). docs/operations/performance.md explains " +
    "the results.",
  ],
  flags: benchFlags,
  examples: {
    "flowmq bench": "Run all workloads on three nodes.",
    "flowmq bench --workload publish --clients 4 --batch 32 --messages 300000 --limit":
      "Run one workload, and compare it with the bare pipeline.",
    "flowmq bench --workload publish-consume --check --chaos kill-leader --duration 30s":
      "Kill the leader repeatedly, and check that no message is lost.",
    "flowmq bench -s 10.0.0.1:7400 --json": "Benchmark an existing cluster, with JSON output.",
  },

  async run({ flags: values, given }, terminal): Promise<ExitCode> {
    const loads = loadsOf(values, given);
    const servers = given.has("server") ? values.server : undefined;
    const settings = {
      ...values,
      servers,
      access: values,
      secure: values.tls && servers === undefined,
      faultKinds: values.chaos,
      timeoutMs: values.timeout,
      signal: terminal.interrupted,
    };
    const reports: BenchReport[] = [];
    try {
      for (const load of loads) {
        for (const report of await measure(load, settings, values.runs, terminal)) {
          reports.push(report);
          // Stream each report, so that a script can read it immediately.
          if (values.json) terminal.stdout.line(JSON.stringify(benchJson(report)));
        }
      }
    } finally {
      // Print the results so far even after Ctrl-C or a failure.
      if (!values.json && reports.length > 0) {
        terminal.stdout.text(benchTables(reports, terminal.stdout.paint).join("\n") + "\n");
        const measured = servers === undefined ? "Nodes and clients" : "Clients";
        terminal.stdout.text(`\n${measured} ran on Deno ${Deno.version.deno}.\n`);
      }
    }
    const failed = reports.find(({ check }) => check?.ok === false);
    if (failed === undefined) return ExitCode.ok;
    terminal.stderr.line(`flowmq: the check of ${describeLoad(failed.load)} failed`);
    return ExitCode.failed;
  },
});

/** The refresh interval, which is also the window over which the rate is computed. */
const intervalMs = 500;

/** Shows the current stage and its progress. */
class LiveProgress implements Disposable {
  readonly #line: ProgressLine;
  readonly #stop: (() => void) | undefined;
  #what = "";
  #done: () => number = () => 0;
  #before = 0;

  constructor(output: Output) {
    this.#line = new ProgressLine(output);
    if (output.isTerminal) this.#stop = repeat(denoClock, intervalMs, () => this.#show());
  }

  /** Starts a new stage. */
  stage(what: string, done: () => number): void {
    this.#what = what;
    this.#done = done;
    this.#before = 0;
    this.#line.update(() => what);
  }

  [Symbol.dispose](): void {
    this.#stop?.();
    this.#line.clear();
  }

  #show(): void {
    const done = this.#done();
    const rate = Math.max(0, done - this.#before) / (intervalMs / 1_000);
    this.#before = done;
    this.#line.update(() =>
      done === 0
        ? this.#what
        : `${this.#what}: ${formatCount(done)} messages, ${formatCount(rate)} /s`
    );
  }
}
