/** No suite is listed twice or nowhere. */

import { assert, assertEquals, assertNotMatch } from "@std/assert";
import { exists } from "../../cli/terminal/paths.ts";
import { repositoryRoot } from "../paths.ts";
import { SEPARATE_SUITES } from "../runner/test_files.ts";
import { ciSuites, releaseSuites } from "./suites.ts";

const read = (path: string) => Deno.readTextFileSync(repositoryRoot + path);
const list = (folder: string) =>
  Array.from(Deno.readDirSync(repositoryRoot + folder), ({ name }) => `${folder}/${name}`);

const suites = [...ciSuites("abcdef0"), ...releaseSuites(1, 2)];
const tasks: Record<string, { command?: string; dependencies?: string[] }> =
  JSON.parse(read("deno.json")).tasks;
const gateTasks = suites.map(({ command }) => / task (\S+)/.exec(command)![1]!);
const wordsOf = (names: string[]) => names.flatMap((name) => tasks[name]!.command?.split(" "));

Deno.test("the gate runs every test task", () => {
  // A task that passes paths to the runner repeats a part of `test` or `test:slow`.
  const isSubset = (name: string) => /^deno task test \w/.test(tasks[name]!.command!);
  const tests = Object.keys(tasks).filter((name) => name.startsWith("test") && !isSubset(name));
  assertEquals(new Set(gateTasks), new Set([...tests, ...tasks.ok!.dependencies!]));
});

Deno.test("the gate runs every folder that the test runner omits", () => {
  assertEquals(SEPARATE_SUITES.filter((folder) => !wordsOf(gateTasks).includes(folder)), []);
});

Deno.test("every main.ts in tests/ has a task", () => {
  const programs = list("tests").filter((path) => !path.includes("."))
    .map((folder) => `${folder}/main.ts`).filter((path) => exists(repositoryRoot + path));
  assert(programs.includes("tests/tenants/main.ts"));
  assertEquals(programs.filter((path) => !wordsOf(Object.keys(tasks)).includes(path)), []);
});

Deno.test("suites have distinct names and commands", () => {
  assertEquals(new Set(suites.map(({ name }) => name)).size, suites.length);
  assertEquals(new Set(suites.map(({ command }) => command)).size, suites.length);
});

Deno.test("CI and the workflows run tests only through the gate", () => {
  for (const path of [".ci/run", ...list(".github/workflows")]) {
    const text = read(path).replaceAll(/^ *#.*/gm, "");
    assert(/task gate|workflows\/gate\.yml/.test(text), path);
    assertNotMatch(text, /deno test|task (test|ok)/, path);
  }
});

Deno.test("CI runs the README's two commands", () => {
  const commands = read("README.md").match(/^npx .* task (start|test)\b/gm)!;
  const script = ciSuites("abcdef0")[0]!.command + read("tests/gate/beside_broker.sh");
  assertEquals(commands.map((command) => script.includes(command)), [true, true]);
});
