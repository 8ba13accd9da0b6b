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
function tellFailure({ seed, hash, virtualMs, events, violation }: SeedReport, out: Output): void {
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
  summary: "Put simulated clusters of this program through faults, and check every promise",
  synonyms: ["simulation", "sim", "selftest", "fuzz"],
  description: [
    "Each seed is a cluster of one to five nodes with clients, all of it in this process and none of it " +
    "real but the code: time, network and disks are simulated, and so are partitions, crashes, power " +
    "cuts, slow, full and failing disks, and clocks that jump. Whatever happens is checked while it " +
    "happens: consensus, order, leases, that nothing confirmed is lost, and that all comes right once the " +
    "faults have ended.",
    "A seed and a version of the program always tell the same story, so that a failure can be looked at. " +
    "The counts at the end say how often each thing happened. docs/TESTING.md has the " +
    "rest.",
  ],
  positionals: [],
  flags: {
    seed: integerFlag({ help: "The first seed.", default: 1, minimum: 0 }),
    seeds: integerFlag({
      help: "How many seeds, from the first on.",
      defaultText: "1, or as many as --duration allows",
      minimum: 1,
    }),
    duration: durationFlag({ help: "Begin no seed after this time.", minimumMs: 1 }),
    threads: integerFlag({
      help: "How many seeds run at a time.",
      defaultText: "one for each processor",
      minimum: 1,
      maximum: 1_024,
    }),
    keepGoing: switchFlag({
      help: "Go on after a seed that failed, and name them all in the end.",
    }),
    trace: switchFlag({ help: "Print all that happens, line by line." }),
    raftTrace: textFlag({
      valueName: "FILE",
      help: "Append a line of JSON for each step of Raft to this file.",
    }),
  },
  examples: {
    "flowmq simulate --seeds 100": "A hundred clusters, in half a minute or so.",
    "flowmq simulate --duration 10m --keep-going": "As many as fit.",
    "flowmq simulate --seed 17 --trace | less": "One of them, in every detail.",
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
        terminal.stderr.line(`the trace of Raft ends here: ${describeError(error).line}`);
      });
    /** Runs the seeds sequentially in this thread, so that traces stay in order. */
    async function* runHere(): AsyncGenerator<SeedReport> {
      for (const seed of seeds()) {
        yield await reportSeed(seed, {
          ...(trace ? { trace: (line: string) => stdout.line(line) } : {}),
          ...(raftTrace ? { raftTrace: (line: string) => raftTrace.write(line) } : {}),
        });
      }
    }
    const isHere = trace || raftTrace !== undefined || count === 1 || threads === 1;
    const counters = new Counters();
    const totals = new SeedTotals();
    using progress = new ProgressLine(terminal.stderr);
    for await (const report of isHere ? runHere() : runSeeds(seeds(), threads)) {
      counters.addAll(report.counts);
      totals.add(report);
      if (report.violation !== undefined) {
        progress.clear();
        tellFailure(report, stdout);
        if (!values.keepGoing) break;
      } else if (count === 1) stdout.line(`seed ${first}: ok (${report.hash})`);
      progress.update(() => totals.progress());
      const news = totals.news();
      if (news !== undefined && !terminal.stderr.isTerminal) terminal.stderr.line(news);
    }
    progress.clear();
    stdout.text([counters.table(), ...totals.lines(), ""].join("\n"));
    if (totals.failed.length > 0) return ExitCode.failed;
    return interrupted.aborted ? ExitCode.interrupted : ExitCode.ok;
  },
});
