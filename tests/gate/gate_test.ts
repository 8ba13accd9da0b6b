import { assert, assertEquals, assertMatch, assertNotEquals } from "@std/assert";
import { exists } from "../../cli/terminal/paths.ts";
import { succeeds } from "../process/client_programs.ts";
import { selectPart } from "../tool_flags.ts";
import { until } from "../waiting.ts";
import { countTests, Results } from "./results.ts";
import { runSuite, schedule } from "./run_suites.ts";
import { ciSuites, releaseSuites, type Suite } from "./suites.ts";

function temporaryDirectory() {
  const path = Deno.makeTempDirSync();
  return { path, [Symbol.dispose]: () => Deno.removeSync(path, { recursive: true }) };
}

for (const flag of ["", "--parallel"]) {
  Deno.test(`the gate counts skipped tests and steps of deno test ${flag}`, async () => {
    using directory = temporaryDirectory();
    Deno.writeTextFileSync(
      `${directory.path}/a_test.js`,
      `Deno.test("clients", (t) => t.step({ name: "Celery", ignore: true, fn() {} }));
       Deno.test.ignore("mounts", () => {});`,
    );
    const command = `cd ${directory.path} && '${Deno.execPath()}' test ${flag}`;
    const log = `${directory.path}/log`;
    const result = await runSuite({ name: "a", command }, log, new AbortController().signal);
    assertEquals([result!.passed, result!.failed], [1, 0]);
    assertMatch(result!.skipped.join(), /^(clients \.\.\. )?Celery,mounts$/);
  });
}

Deno.test("a suite fails if its exit code or its summary says so, or if no test ran", () => {
  assertEquals(countTests("clean", true), { passed: 1, failed: 0, skipped: [] });
  assertEquals(countTests("", false).failed, 1);
  assertEquals(countTests("ok | 7 passed | 0 failed (1s)", false).failed, 1);
  assertEquals(countTests("FAILED | 7 passed | 2 failed (1s)", true).failed, 2);
  assertEquals(countTests("ok | 0 passed | 0 failed (1s)", true).failed, 1);
  assertEquals(countTests("ok | 1 passed | 0 failed | 2 ignored (1s)", true).skipped.length, 2);
});

Deno.test("the report ends with the causes of failures, wherever they are in the log", async () => {
  using directory = temporaryDirectory();
  const results = new Results(directory.path, () => "");
  const suites = [
    { name: "tests", command: "printf 'a_test.ts:1: sums\\nerror: 1 is not 2\\n'; seq 99; false" },
    { name: "seeds", command: "printf 'seed 7 FAILED\\n  no leader\\n'; seq 99; false" },
    { name: "other", command: "seq 99; false" },
    { name: "passes", command: "printf 'a test\\nerror: expected\\n'" },
  ];
  for (const suite of suites) {
    const result = await runSuite(suite, results.nextLog(suite), new AbortController().signal);
    results.add(suite, result!);
  }
  assertEquals(results.report(suites).slice(-7), [
    ...["tests: a_test.ts:1: sums", "tests: error: 1 is not 2"],
    ...["seeds: seed 7 FAILED", "seeds: no leader"],
    ...["other: 97", "other: 98", "other: 99"],
  ]);
});

Deno.test("a resumed run keeps its seed and results, and shows earlier failures", () => {
  using directory = temporaryDirectory();
  const suite = { name: "search", command: "search 1" };
  const passed = { passed: 3, failed: 0, skipped: [], seconds: 1, missing: [] };
  const first = new Results(directory.path, () => "");
  first.add(suite, { ...passed, failed: 1 });
  const resumed = new Results(directory.path, () => "");
  assertEquals([resumed.seed, resumed.status(suite)], [first.seed, "FAILED"]);
  const reseeded = { ...suite, command: "search 3" };
  resumed.add(reseeded, passed);
  assertEquals([resumed.status(reseeded), resumed.next(reseeded).command], ["FAILED", "search 1"]);
  resumed.add(suite, passed);
  assertMatch(resumed.report([suite])[1]!, /passed \(failed 1 before\)/);
  assertEquals(resumed.totals([suite]), "3 passed, 0 failed");
  assertEquals(resumed.status({ ...suite, command: "search 2" }), "pending");
  resumed.add(suite, { ...passed, skipped: ["Celery"], missing: ["micromamba"] });
  assertEquals(resumed.status(suite), "skipped");
  assertMatch(resumed.report([suite]).join("\n"), /search: Celery\nMissing: micromamba/);
  assertNotEquals(new Results(`${directory.path}/another-clone`, () => "").seed, first.seed);
});

Deno.test("a result counts while the suite's inputs are unchanged, on any commit", () => {
  using directory = temporaryDirectory();
  const suite = { name: "search", command: "search", commitSeed: 1 };
  const later = { ...suite, commitSeed: 2 };
  const passed = { passed: 3, failed: 0, skipped: [], seconds: 1, missing: [] };
  const withInputs = (fingerprint: string) => new Results(directory.path, () => fingerprint);
  withInputs("a").add(suite, passed);
  assertEquals([withInputs("a").status(later), withInputs("a").next(later)], ["passed", later]);
  assertMatch(withInputs("b").report([later])[1]!, /pending \(inputs changed\)/);
  assertEquals(withInputs("b").totals([later]), "0 passed, 0 failed");
  // Another commit's seed does not hide a failure.
  const results = withInputs("b");
  results.add(suite, { ...passed, failed: 1 });
  results.add(later, passed);
  assertEquals([results.status(later), results.next(later).commitSeed], ["FAILED", 1]);
  assertEquals(withInputs("a").status(later), "passed");
  // A fix changes the inputs, and is tested on the seed that failed.
  const fixed = withInputs("c");
  assertEquals([fixed.status(later), fixed.next(later).commitSeed], ["pending", 1]);
  assertEquals(fixed.next({ ...later, command: "renamed" }).command, "renamed");
  fixed.add(fixed.next(later), passed);
  assertEquals([fixed.status(later), fixed.next(later)], ["passed", later]);
});

Deno.test("a suite in CI gets the seed of its commit", async () => {
  using directory = temporaryDirectory();
  const log = `${directory.path}/log`;
  const suite = { ...ciSuites("00000ff")[0]!, command: "echo $FLOWMQ_TEST_SEED" };
  await runSuite(suite, log, new AbortController().signal);
  assertEquals(Deno.readTextFileSync(log), "256\n");
});

Deno.test("an interrupted suite has no result, and leaves no process in another group", async () => {
  using directory = temporaryDirectory();
  const log = `${directory.path}/log`;
  const controller = new AbortController();
  const suite = { name: "a", command: "set -m; sleep 200 & echo $!; wait" };
  const result = runSuite(suite, log, controller.signal);
  await until("it has started", () => exists(log) && Deno.readTextFileSync(log) !== "");
  const isRunning = `ps -o state= -p ${Number(Deno.readTextFileSync(log))} | grep -v Z`;
  assert(succeeds(isRunning));
  controller.abort();
  assertEquals(await result, undefined);
  assert(!succeeds(isRunning));
});

Deno.test("a suite ends when the gate is killed", async () => {
  using directory = temporaryDirectory();
  const log = `${directory.path}/log`;
  const script = `const { runSuite } = await import("${import.meta.resolve("./run_suites.ts")}");
    await runSuite({ name: "a", command: "echo $$; sleep 200" }, "${log}", new AbortController().signal);`;
  await using gate = new Deno.Command(Deno.execPath(), { args: ["eval", script] }).spawn();
  await until("it has started", () => exists(log) && Deno.readTextFileSync(log) !== "");
  const isRunning = `ps -o state= -p ${Number(Deno.readTextFileSync(log))} | grep -v Z`;
  assert(succeeds(isRunning));
  gate.kill("SIGKILL");
  await until("it has ended", () => !succeeds(isRunning));
});

Deno.test("every suite runs once, and never beside one that it would disturb", async () => {
  const suites = [...ciSuites("abcdef0"), ...releaseSuites(1, 2)];
  const running = new Set<Suite>();
  const started: Suite[] = [];
  let most = 0;
  await schedule(suites, 3, async (suite) => {
    started.push(suite);
    const foreground = [...running.add(suite)].filter(({ runs }) => runs !== "background");
    most = Math.max(most, foreground.length);
    if (foreground.some(({ runs }) => runs === "alone")) assertEquals(foreground.length, 1);
    assert(new Set(foreground.flatMap(({ mounts }) => mounts ?? [])).size <= 1);
    await new Promise((resolve) => setTimeout(resolve, suite.command.length % 7));
    running.delete(suite);
  });
  assertEquals([started.length, new Set(started).size, most], [suites.length, suites.length, 3]);
});

Deno.test("the parts of a suite cover it exactly", () => {
  const items = [0, 1, 2, 3, 4, 5, 6];
  assertEquals(["1/3", "2/3", "3/3"].flatMap((part) => selectPart(items, part)).sort(), items);
});
