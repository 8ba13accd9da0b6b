/**
 * Every suite of the project. `.ci/run` and the workflows select from this table, and
 * `suites_test.ts` fails if a test program is missing from it.
 *
 * @module
 */

import { DENO_VERSION } from "../../lib/runtime/platforms/deno_version.ts";
import { commandOf, type ProgramName } from "./programs.ts";
import type { RequirementName } from "./requirements.ts";

export interface Suite {
  readonly name: string;
  /**
   * A Bash command line. A saved result counts only for the same line, and while its inputs are
   * unchanged (`inputs.ts`).
   */
  readonly command: string;
  readonly seeds?: string;
  /**
   * The command's `FLOWMQ_TEST_SEED` in CI. Every commit selects another one, so a saved pass
   * counts for all of them.
   */
  readonly commitSeed?: number;
  /**
   * Most suites wait for timers much of the time, so two run at once. One that measures latency or
   * memory runs `alone`. One without timeouts fills the gaps in the `background`, at the lowest
   * priority.
   */
  readonly runs?: "alone" | "background";
  /** A new mount namespace keeps another suite's disk in use, so only equal values overlap. */
  readonly mounts?: "disks" | "namespaces" | "under a lock";
  /** Without these, the suite is skipped. */
  readonly needs?: readonly RequirementName[];
  /** Without these, it skips some of its tests. */
  readonly uses?: readonly RequirementName[];
}

function seedRange(first: number, count: number): string {
  return `${first}-${first + count - 1}`;
}

function simulator(name: string, first: number, count: number): Suite {
  return {
    name,
    command: commandOf("simulator", `${first} ${count}`),
    seeds: seedRange(first, count),
    runs: "background",
  };
}

/** A workflow job has 240 minutes, and this many seeds take about 100 on a busy machine. */
const RANDOM_SEEDS_PER_SUITE = 2_500;

function randomTests(seed: number, total: number): Suite[] {
  return Array.from({ length: Math.ceil(total / RANDOM_SEEDS_PER_SUITE) }, (_, index) => {
    const first = seed + RANDOM_SEEDS_PER_SUITE * index;
    const count = Math.min(RANDOM_SEEDS_PER_SUITE, seed + total - first);
    return {
      name: `random:${index + 1}`,
      command: commandOf("random", `--seed ${first} --seeds ${count} --keep-going`),
      seeds: seedRange(first, count),
      runs: "background",
    };
  });
}

/** Divides a long suite, so that an interruption loses only a part. */
function inParts(count: number, suite: Suite): Suite[] {
  return Array.from({ length: count }, (_, index) => ({
    ...suite,
    name: `${suite.name}:${index + 1}`,
    command: `${suite.command} --part ${index + 1}/${count}`,
  }));
}

/** Makes a suite's nodes and commands run `dist/flowmq`: see `tests/process/program.ts`. */
function onExecutable(suite: Suite): Suite {
  const { command, needs = [] } = suite;
  return {
    ...suite,
    command: `FLOWMQ_PROGRAM=executable ${command}`,
    needs: [...needs, "a compile command"],
  };
}

function processSuite(suite: Omit<Suite, "command"> & { readonly name: ProgramName }): Suite {
  return onExecutable({ ...suite, command: `DENO_JOBS=3 ${commandOf(suite.name)}` });
}

/** CI runs only a part of these: see `tests/search_size.ts`. */
const SAMPLED_FILES = [
  "server/queue/machine/model_test.ts",
  "tests/cluster/file_damage_test.ts",
  "tests/simulation/simulation_test.ts",
];

const PROCESS_SUITES: readonly Suite[] = [
  processSuite({
    name: "process",
    mounts: "under a lock",
    uses: ["root", "gcc", "ip", "mkfs.ext4"],
  }),
  processSuite({ name: "browser", needs: ["chromium"] }),
  processSuite({ name: "sqs", uses: ["micromamba", "Debian's SQS clients"] }),
  processSuite({ name: "amqp", uses: ["micromamba", "Debian's AMQP clients"] }),
];

/** The suites that check every commit. The commit selects the seeds, so a failure is repeatable. */
export function ciSuites(commit: string): Suite[] {
  const commitSeed = 1 + Number.parseInt(commit.slice(0, 7), 16);
  const seeded = (suite: Suite): Suite => ({ ...suite, commitSeed, seeds: String(commitSeed) });
  return [
    seeded({
      name: "test",
      command: `tests/gate/beside_broker.sh npx -y deno@${DENO_VERSION} task test`,
      runs: "alone",
      uses: ["FLOWMQ_TEST_DATA", "fish", "zsh", "systemd-analyze"],
    }),
    { name: "format", command: "deno fmt --check", runs: "background" },
    { name: "lint", command: "deno lint", runs: "background" },
    { name: "types", command: "deno task check", runs: "background" },
    {
      name: "simulator:commit",
      command: commandOf("simulator", "$FLOWMQ_TEST_SEED 50"),
      commitSeed,
      seeds: seedRange(commitSeed, 50),
      runs: "background",
    },
    // The suites that run alone come first, while the background can still use their idle time.
    onExecutable({
      name: "tenants:short",
      command: commandOf("tenants", "--seconds 5 --allow-failovers"),
      runs: "alone",
    }),
    // A starved node postpones its collections, and then reaches this test's memory limit.
    { name: "steady:short", command: commandOf("steady"), runs: "alone" },
    // The two longest start next, so that the run does not end with one of them alone.
    seeded({ name: "slow", command: "deno task test:slow --sample", uses: ["prometheus"] }),
    ...PROCESS_SUITES.map(seeded),
    onExecutable({ name: "guide", command: `DENO_JOBS=3 ${commandOf("guide")}` }),
    { name: "standalone", command: commandOf("standalone"), needs: ["a runtime for deno compile"] },
    { name: "install", command: commandOf("install") },
    { name: "outbox", command: commandOf("outbox"), needs: ["postgresql"] },
  ];
}

/**
 * The suites that a release needs in addition.
 *
 * @param seed The first seed of every search.
 * @param scale Multiplies the length of every search.
 */
export function releaseSuites(seed: number, scale: number): Suite[] {
  const search = (name: string, count: number, line: (count: number) => string): Suite => ({
    name,
    command: line(count * scale),
    seeds: seedRange(seed, count * scale),
  });
  // From scale 10 on, every storage call gets every fault.
  const stride = Math.ceil(10 / scale);
  const firstCall = 1 + seed % stride;
  const properties = `FLOWMQ_TEST_SEED=${seed} FLOWMQ_MODEL_RUNS=${1_000 * scale}`;
  return [
    ...Array.from(
      { length: scale },
      (_, index) => simulator(`simulator:${index + 1}`, seed + 100 * index, 100),
    ),
    ...randomTests(seed, 500 * scale),
    {
      ...search("raft", 500, (n) => commandOf("raft", `--seed ${seed} --count ${n}`)),
      runs: "background",
    },
    processSuite({ name: "large" }),
    { name: "unsampled", command: `deno task test ${SAMPLED_FILES.join(" ")}` },
    {
      name: "properties",
      command: `${properties} DENO_JOBS=3 deno task test --properties`,
      seeds: String(seed),
      uses: ["FLOWMQ_TEST_DATA"],
    },
    search(
      "amqp-simulator",
      10,
      (n) => `FLOWMQ_TEST_SEED=${seed} FLOWMQ_AMQP_SEEDS=${n} ${commandOf("amqp-simulator")}`,
    ),
    {
      name: "runtimes",
      command: commandOf("runtimes"),
      uses: ["micromamba", "chromium", "nginx", "haproxy"],
    },
    onExecutable({
      name: "recipes",
      command: commandOf("recipes"),
      uses: ["micromamba", "prometheus", "FLOWMQ_FLOWER_SOURCE"],
    }),
    onExecutable({
      name: "migration",
      command: commandOf("migration"),
      needs: ["micromamba", "rabbitmq-server"],
    }),
    onExecutable({
      name: "kubernetes",
      command: commandOf("kubernetes"),
      mounts: "namespaces",
      needs: ["root", "cgroup v1", "ip", "containerd", "kubernetes"],
    }),
    ...inParts(4, { name: "mutants", command: commandOf("mutants") }),
    ...inParts(
      4,
      onExecutable({
        name: "faults",
        command: commandOf("faults", `--stride ${stride} --first ${firstCall}`),
        seeds: `calls ${firstCall}+${stride}n`,
        mounts: "disks",
        needs: ["root", "gcc", "strace", "mkfs.ext4"],
      }),
    ),
    onExecutable({
      name: "tenants:full",
      command: commandOf("tenants"),
      runs: "alone",
    }),
    ...Object.entries({ nodes: "--nodes 3", threads: "--nodes 1 --threads 2" }).flatMap((
      [kind, flags],
    ) =>
      inParts(
        3,
        {
          name: `repeat:${kind}`,
          command: commandOf("repeat", flags),
          runs: "alone",
        },
      )
    ),
    ...[1, 3].map((nodes): Suite => ({
      name: `steady:nodes-${nodes}`,
      command: commandOf("steady-long", `--nodes ${nodes}`),
      runs: "alone",
    })),
    onExecutable({
      name: "soak",
      command: commandOf("soak", `--minutes ${Math.min(12 * scale, 60)}`),
      runs: "alone",
    }),
  ];
}
