import { assert, assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { stripVTControlCharacters } from "node:util";
import * as fc from "fast-check";
import { withDirectory } from "../../cli/_testing.ts";
import { balance, readTimes, slowestFiles } from "./file_times.ts";
import { type GroupResult, runFiles, summarize } from "./group.ts";
import { QuietOutput } from "./quiet_output.ts";
import {
  isInQuickRun,
  isInSlowRun,
  isTestFile,
  isWithin,
  listFiles,
  SLOW_TESTS,
} from "./test_files.ts";

/** Runs a test file as the runner does. */
async function run(source: string, print = (_line: string) => {}): Promise<GroupResult> {
  let result!: GroupResult;
  await withDirectory(async (directory) => {
    await Deno.writeTextFile(`${directory}/sample_test.js`, source);
    result = await runFiles([`${directory}/sample_test.js`], { flags: [], print });
  });
  return result;
}

Deno.test("a test that leaks a file or a timer fails, and the report names its line", async () => {
  const result = await run(`
    Deno.test("closes", () => Deno.openSync("deno.json").close());
    Deno.test("file", () => void (globalThis.kept = Deno.openSync("deno.json")));
    Deno.test("timer", () => Deno.unrefTimer(setTimeout(() => {}, 3_600_000)));`);
  const { text, isOk } = summarize([result], 1);
  assertMatch(text, /sample_test\.js:3: file .*\n.*Leaks detected:\n.*A file was opened/);
  assertMatch(text, /sample_test\.js:4: timer .*\n.*Leaks detected:\n.*A timer was started/);
  assertMatch(text, /^FAILED \| 1 passed \| 2 failed \| 0 ignored \(1s\)$/m);
  assertEquals(isOk, false);
});

Deno.test("a group that crashes, exits or does not load counts as a failure", async () => {
  const results = await Promise.all([
    run(`Deno.test("killed", () => Deno.kill(Deno.pid, "SIGKILL"));`),
    run(`import "./missing.js";`),
    run(`Deno.exit(0);`),
    run(
      `Deno.test("closes", () => close()); Deno.test("never ends", () => new Promise(() => {}));`,
    ),
  ]);
  assertEquals(results.map(({ failed }) => failed > 0), [true, true, true, true]);
  assertMatch(results[0].errors, /ended with SIGKILL/);
  assertMatch(results[1].errors, /missing\.js/);
});

Deno.test("the quiet output has failures with their output, and skipped tests", async () => {
  const lines: string[] = [];
  const source = `
    Deno.test("passes", () => console.log("noise"));
    Deno.test("fails", () => { console.log("a clue"); throw new Error("broken"); });
    Deno.test("clients", (t) => t.step({ name: "Celery", ignore: true, fn() {} }));`;
  const result = await run(source, new QuietOutput(["a"], (line) => lines.push(line)).forProcess());
  const text = stripVTControlCharacters(lines.join("\n"));
  assertMatch(text, /a clue\n.*\n.*: fails \.\.\. FAILED.*\n +Celery \.\.\. ignored .*$/);
  assertNotMatch(text, /passes|noise/);
  assertMatch(result.errors, /broken/);
});

Deno.test("the quiet output of a passing run has 20 lines of progress", () => {
  const files = Array.from({ length: 700 }, (_, index) => `${index}_test.ts`);
  const lines: string[] = [];
  const receive = new QuietOutput(files, (line) => lines.push(line)).forProcess();
  for (const file of files) for (const line of [1, 2]) receive(`${file}:${line}: a ... ok (1ms)`);
  assertEquals(lines.length, 20);
  assertMatch(lines.at(-1)!, /^file 700 of 700, 1399 tests/);
});

Deno.test("a group reports the time of each file", async () => {
  const { times = {} } = await run(`
    Deno.test("waits", () => new Promise((resolve) => setTimeout(resolve, 30)));
    Deno.test("waits again", () => new Promise((resolve) => setTimeout(resolve, 30)));`);
  const [file, { wallMs }] = Object.entries(times)[0]!;
  assert(file.endsWith("/sample_test.js") && wallMs >= 55, `${file}: ${wallMs}`);
  const table = slowestFiles({ a: { cpuMs: 100, wallMs: 900 }, b: { cpuMs: 200, wallMs: 300 } }, 1);
  assertEquals(table.slice(1).map((row) => row.trim().split(/ +/)), [["0.2", "0.3", "b"]]);
});

Deno.test("a missing or damaged file of times counts as empty", () =>
  withDirectory(async (directory) => {
    assertEquals(readTimes(`${directory}/times.json`), {});
    for (const text of ["", "{bad", "null"]) {
      await Deno.writeTextFile(`${directory}/times.json`, text);
      assertEquals(readTimes(`${directory}/times.json`), {});
    }
  }));

Deno.test("the output of a test that has not ended is printed on request", () => {
  const lines: string[] = [];
  const output = new QuietOutput(["a", "b"], (line) => lines.push(line));
  ["ended ... ok (1ms)", "hangs ...", "a clue"].forEach(output.forProcess());
  output.printUnfinished();
  assertEquals(lines, ["hangs ...\na clue"]);
});

Deno.test("each file is in one group, and no group exceeds its share by more than a file", async () => {
  const times = fc.array(fc.oneof(fc.nat(300), fc.nat(30_000)), { minLength: 1, maxLength: 200 });
  await fc.assert(fc.property(times, fc.integer({ min: 1, max: 12 }), (times, count) => {
    const files = times.map((_, index) => String(index));
    const sum = (files: string[]) => files.reduce((ms, file) => ms + times[Number(file)]!, 0);
    const groups = balance(files, count, (file) => times[Number(file)]!);
    assertEquals(groups.flat().sort(), files.toSorted());
    assert(groups.length <= count);
    assert(groups.every((group) => sum(group) <= sum(files) / count + Math.max(...times)));
  }));
  const files = ["a", "b"].flatMap((folder) => Array.from({ length: 20 }, (_, i) => folder + i));
  const folders = balance(files, 2, () => 1).map((group) => new Set(group.map((file) => file[0])));
  assertEquals(folders, [new Set("a"), new Set("b")]);
});

Deno.test("a run without tests fails", () => {
  assertEquals(summarize([{ passed: 0, failed: 0, ignored: 0, errors: "" }], 0).isOk, false);
});

Deno.test("every test file is in a run, and the quick run covers every folder", () => {
  const tests = listFiles().filter(isTestFile);
  assertEquals(tests.filter((file) => !isInQuickRun(file) && !isInSlowRun(file)), []);
  assertEquals(SLOW_TESTS.filter((path) => !tests.some((file) => isWithin(file, [path]))), []);
  const folders = (files: string[]) => new Set(files.map((file) => file.split("/")[0]));
  assertEquals(folders(tests.filter(isInQuickRun)), folders(tests));
  assert(
    isInQuickRun("server/queue/machine/model_test.ts") &&
      isInSlowRun("server/queue/machine/model_test.ts"),
  );
});
