/**
 * Disk fault injection on real processes.
 *
 * ```sh
 * deno task gate run faults                        # everything: 30 to 60 minutes
 * deno task gate run faults --stride 20            # every 20th call only
 * deno task gate run faults --part 2/4             # every fourth study, from the second on
 * deno task gate run faults kill power --first 100 # two of the studies, from the 100th call on
 * deno task gate run faults power --shards 4       # shards of a node share syncs
 * ```
 *
 * Needs Linux and gcc, and root for the studies that mount a file system.
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { loseUnsyncedMessage } from "./control.ts";
import { fillDisks } from "./full_disk.ts";
import { cutPower, type PowerCutOptions } from "./power_cuts.ts";
import { program } from "../process/program.ts";
import { selectPart } from "../tool_flags.ts";
import { runSweep, sweeps } from "./sweep.ts";
import { compareWithStrace } from "./traced.ts";

interface Settings {
  readonly stride: number;
  readonly first: number;
  readonly cuts: number;
  /** The number of shards per node. */
  readonly shards: number;
  /** The directory for the disk images of the random power cuts. */
  readonly root: string;
}

/** The result of an experiment. */
interface Outcome {
  readonly summary: string;
  readonly violations: readonly string[];
}

/** One fault injection experiment. */
interface Study {
  readonly name: string;
  readonly title: string;
  run(settings: Settings): Promise<Outcome>;
}

const count = (number: number): string => number.toLocaleString("en");

const sweepStudies: Study[] = sweeps.map((sweep) => ({
  name: sweep.name,
  title: sweep.title,
  async run({ stride, first, shards }) {
    const { hits, laterHits, trials, confirmedBefore, violations } = await runSweep(sweep, {
      program,
      stride,
      first,
      shards,
      onTrial: (at, report) => {
        for (const violation of report.violations) console.log(`  at ${at}: ${violation}`);
      },
    });
    return {
      summary: `${count(trials)} trials, ${count(hits)} with a fault` +
        (laterHits > 0 ? ` and ${count(laterHits)} with a second fault` : "") +
        `; ${count(confirmedBefore)} messages were confirmed before the faults`,
      violations,
    };
  },
}));

function cutStudy(
  name: string,
  title: string,
  options: Pick<PowerCutOptions, "nodes" | "all">,
): Study {
  return {
    name,
    title,
    async run({ cuts, root, shards }) {
      const report = await cutPower({ program, cuts, root, shards, ...options });
      const missing = cuts - report.cuts;
      return {
        summary: `${report.cuts} cuts; ${count(report.confirmed)} messages were confirmed`,
        violations: [
          ...report.violations,
          ...(missing > 0 ? [`${missing} power cuts did not happen`] : []),
        ],
      };
    },
  };
}

/**
 * Judges a control run, which has syncs disabled. It must lose data, or the other experiments prove
 * nothing.
 */
function controlOutcome(what: string, violations: readonly string[]): Outcome {
  return {
    summary: violations.length === 0
      ? "nothing was lost"
      : `data was lost, as expected: ${violations[0]}`,
    violations: violations.length > 0 ? [] : [`${what} lost nothing with syncs disabled`],
  };
}

const fullStudies: Study[] = ([
  { name: "full-1", title: "a temporarily full disk", nodes: 1, all: true },
  { name: "full-one", title: "a full disk on the leader of three nodes", nodes: 3, all: false },
  { name: "full-all", title: "full disks on all three nodes", nodes: 3, all: true },
  {
    name: "no-files",
    title: "a disk that is out of inodes",
    nodes: 1,
    all: true,
    shortOf: "files",
  },
] as const).map(({ name, title, ...options }) => ({
  name,
  title,
  async run({ shards }) {
    const { confirmedBefore, confirmed, ackedMeanwhile, violations } = await fillDisks({
      program,
      shards,
      ...options,
    });
    return {
      summary: `${count(confirmedBefore)} messages were confirmed before publishing stalled, ` +
        `${count(ackedMeanwhile)} acked during the stall, ${count(confirmed)} ` +
        "confirmed in total",
      violations,
    };
  },
}));

const studies: readonly Study[] = [
  {
    name: "calls",
    title: "the shim intercepts every storage call that strace sees",
    async run() {
      const { calls, differences } = await compareWithStrace(program);
      return { summary: `${calls} calls`, violations: differences };
    },
  },
  ...sweepStudies,
  ...fullStudies,
  cutStudy("cut-1", "power cuts of one node at random moments", { nodes: 1, all: true }),
  cutStudy("cut-one", "power cuts of one node of three", { nodes: 3, all: false }),
  cutStudy("cut-all", "power cuts of all three nodes at once", { nodes: 3, all: true }),
  {
    name: "control-1",
    title: "control: a power cut of one node, syncs disabled",
    async run() {
      return controlOutcome("a node", [await loseUnsyncedMessage(program)]);
    },
  },
  {
    name: "control-all",
    title: "control: power cuts of three nodes, syncs disabled",
    async run({ root }) {
      const options = { program, cuts: 1, root, nodes: 3, all: true, noSyncs: true };
      return controlOutcome("three nodes", (await cutPower(options)).violations);
    },
  },
];

if (import.meta.main) {
  const given = parseArgs(Deno.args, {
    string: ["stride", "first", "cuts", "shards", "root", "part", "_"],
  }) as unknown as Record<string, string | undefined> & { _: string[] };
  const settings: Settings = {
    stride: Number(given.stride ?? 1),
    first: Number(given.first ?? 1),
    cuts: Number(given.cuts ?? 30),
    shards: Number(given.shards ?? 1),
    root: given.root ?? "/tmp",
  };
  const unknown = given._.filter((name) => !studies.some((study) => study.name === name));
  if (unknown.length > 0) {
    console.error(
      `Unknown study ${unknown[0]}. Available: ${studies.map(({ name }) => name).join(", ")}`,
    );
    Deno.exit(2);
  }
  let violationCount = 0;
  for (const { name, title, run } of selectPart(studies, given.part)) {
    if (given._.length > 0 && !given._.includes(name)) continue;
    const startedAt = performance.now();
    const { summary, violations } = await run(settings).catch((error): Outcome => {
      return { summary: "it did not finish", violations: [Deno.inspect(error)] };
    });
    const seconds = Math.round((performance.now() - startedAt) / 1_000);
    const verdict = violations.length === 0 ? "ok" : `${violations.length} VIOLATIONS`;
    console.log(`${name} (${title}): ${summary}; ${verdict} (${seconds} s)`);
    for (const violation of violations) console.log(`  ${violation}`);
    violationCount += violations.length;
  }
  Deno.exit(violationCount === 0 ? 0 : 1);
}
