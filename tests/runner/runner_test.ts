import { assert, assertEquals, assertMatch } from "@std/assert";
import { withDirectory } from "../../cli/_testing.ts";
import { type GroupResult, runFiles, summarize } from "./group.ts";
import { isInQuickRun, isInSlowRun, isTestFile, listFiles, SLOW_TESTS } from "./test_files.ts";

/** Runs a test file as the runner does. */
async function run(source: string): Promise<GroupResult> {
  let result!: GroupResult;
  await withDirectory(async (directory) => {
    await Deno.writeTextFile(`${directory}/sample_test.js`, source);
    result = await runFiles([`${directory}/sample_test.js`], { flags: [], print() {} });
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

Deno.test("a run without tests fails", () => {
  assertEquals(summarize([{ passed: 0, failed: 0, ignored: 0, errors: "" }], 0).isOk, false);
});

Deno.test("every test file is in a run, and the quick run covers every folder", () => {
  const tests = listFiles().filter(isTestFile);
  assertEquals(tests.filter((file) => !isInQuickRun(file) && !isInSlowRun(file)), []);
  assertEquals(SLOW_TESTS.filter((file) => !tests.includes(file)), []);
  const folders = (files: string[]) => new Set(files.map((file) => file.split("/")[0]));
  assertEquals(folders(tests.filter(isInQuickRun)), folders(tests));
  assert(
    isInQuickRun("server/queue/machine/model_test.ts") &&
      isInSlowRun("server/queue/machine/model_test.ts"),
  );
});
