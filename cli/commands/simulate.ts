/**
 * `flowmq simulate`: runs the simulator described in `tests/simulation/mod.ts`.
 *
 * @module
 */

import type { SeedReport } from "../../tests/simulation/mod.ts";
import { defineCommand } from "../flags/command.ts";
import { describeError } from "../terminal/describe_error.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { durationFlag, integerFlag, switchFlag, textFlag } from "../flags/flags.ts";
import { ProgressLine } from "../terminal/progress.ts";
import { SeedTotals } from "../terminal/seed_totals.ts";
import type { Output } from "../terminal/terminal.ts";
import { TraceFile } from "../node/trace_file.ts";

/** The command that replays a seed, from the executable or from source. */
const replayCommand = Deno.build.standalone ? "flowmq simulate" : "deno task test:sim";

/** Prints a violation and the command that reproduces it. */
function printFailure({ seed, hash, virtualMs, events, violation }: SeedReport, out: Output): void {
  const { name, message, stack } = violation!;
  const { bold, red } = out.paint;
  out.line(
    `${red(`seed ${seed} FAILED`)} at ${virtualMs.toFixed(3)} ms, after ${events} events (${hash})`,
  );
  out.line(`  ${message}`);
  if (name !== "Violation") out.text(`${stack}\n`);
  out.line(`  ${bold(`${replayCommand} --seed ${seed} --trace`)}`);
}

export const simulate = defineCommand({
  name: "simulate",
  summary: "Run deterministic fault-injection simulations",
  synonyms: ["simulation", "sim", "selftest", "fuzz"],
  description: [
    "Each seed runs a cluster of one to five nodes and its clients inside this process. The " +
    "code is real, but time, network and disks are simulated, with network partitions, " +
    "crashes, power failures, clock jumps, and slow, full or failing disks. The simulator " +
    "continuously checks consensus, ordering, leases and durability, and checks that the " +
    "cluster recovers once the faults end.",
    "The same seed and version always produce the same run, so a failure can be reproduced. " +
    "The counts at the end show how often each event occurred. See docs/internals/testing.md for " +
    "details.",
  ],
  flags: {
    seed: integerFlag({ help: "The first seed.", default: 1, minimum: 0 }),
    seeds: integerFlag({
      help: "Number of consecutive seeds to run.",
      defaultText: "1, or as many as --duration allows",
      minimum: 1,
    }),
    duration: durationFlag({ help: "Start no new seed after this long.", minimumMs: 1 }),
    threads: integerFlag({
      help: "Number of seeds to run in parallel.",
      defaultText: "one per CPU",
      minimum: 1,
      maximum: 1_024,
    }),
    keepGoing: switchFlag({
      help: "Continue after a failed seed, and list all failures at the end.",
    }),
    trace: switchFlag({ help: "Print every event." }),
    raftTrace: textFlag({
      valueName: "FILE",
      help: "Append a JSON line for every Raft step to this file.",
    }),
  },
  examples: {
    "flowmq simulate --seeds 100": "Run 100 seeds, in about ten minutes of CPU time.",
    "flowmq simulate --duration 10m --keep-going": "Run as many seeds as fit in ten minutes.",
    "flowmq simulate --seed 17 --trace | less": "Trace one seed.",
  },

  async run({ flags: values }, terminal): Promise<ExitCode> {
    const { Counters, reportSeed, runSeeds } = await import("../../tests/simulation/mod.ts");
    const { stdout, interrupted } = terminal;
    const { seed: first, trace, raftTrace: raftTracePath } = values;
    const count = values.seeds ?? (values.duration === undefined ? 1 : Infinity);
    const threads = values.threads ?? navigator.hardwareConcurrency;
    const endMs = performance.now() + (values.duration ?? Infinity);
    function* seeds(): Generator<number> {
      for (let seed = first; seed < first + count; seed++) {
        if (interrupted.aborted || performance.now() >= endMs) return;
        yield seed;
      }
    }
    using raftTrace = raftTracePath === undefined
      ? undefined
      : new TraceFile(raftTracePath, (error) => {
        terminal.stderr.line(`Raft tracing stopped: ${describeError(error).line}`);
      });
    /** Runs the seeds sequentially in this thread, so that traces stay in order. */
    async function* runSequentially(): AsyncGenerator<SeedReport> {
      for (const seed of seeds()) {
        yield await reportSeed(seed, {
          ...(trace ? { trace: (line: string) => stdout.line(line) } : {}),
          ...(raftTrace ? { raftTrace: (line: string) => raftTrace.write(line) } : {}),
        });
      }
    }
    // Even a single seed gets a worker, because only another thread can report one that spins.
    const isSequential = trace || raftTrace !== undefined;
    const counters = new Counters();
    const totals = new SeedTotals();
    using progress = new ProgressLine(terminal.stderr);
    for await (const report of isSequential ? runSequentially() : runSeeds(seeds(), threads)) {
      counters.addAll(report.counts);
      totals.add(report);
      if (report.violation !== undefined) {
        progress.clear();
        printFailure(report, stdout);
        if (!values.keepGoing) break;
      } else if (count === 1) stdout.line(`seed ${first}: ok (${report.hash})`);
      progress.update(() => totals.progress());
      const update = totals.periodicReport();
      if (update !== undefined && !terminal.stderr.isTerminal) terminal.stderr.line(update);
    }
    progress.clear();
    stdout.text([counters.table(), ...totals.lines(), ""].join("\n"));
    if (totals.failed.length > 0) return ExitCode.failed;
    return interrupted.aborted ? ExitCode.interrupted : ExitCode.ok;
  },
});
