/** No suite is listed twice or nowhere. */

import { assert, assertEquals, assertNotMatch } from "@std/assert";
import { exists } from "../../cli/terminal/paths.ts";
import { BENCHMARKS } from "../benchmarks.ts";
import { repositoryRoot } from "../paths.ts";
import { listFiles, SEPARATE_SUITES } from "../runner/test_files.ts";
import type { Tool } from "../tools.ts";
import { commandOf, type ProgramName, PROGRAMS } from "./programs.ts";
import { ciSuites, releaseSuites } from "./suites.ts";

const read = (path: string) => Deno.readTextFileSync(repositoryRoot + path);
const list = (folder: string) =>
  Array.from(Deno.readDirSync(repositoryRoot + folder), ({ name }) => `${folder}/${name}`);

const suites = [...ciSuites("abcdef0"), ...releaseSuites(1, 2)];
const tasks: Record<string, { command: string }> = JSON.parse(read("deno.json")).tasks;
const isInGate = (line: string) => suites.some(({ command }) => `${command} `.includes(`${line} `));
const argumentsOf = (tools: Record<string, Tool>) =>
  Object.values(tools).flatMap(({ args }) => args);

Deno.test("the gate runs every test program, and every step of the task ok", () => {
  const programs = (Object.keys(PROGRAMS) as ProgramName[]).map((name) => commandOf(name));
  const steps = tasks.ok!.command.split(" && ").map((step) => step.replace(/^deno (?=task)/, ""));
  assertEquals([...programs, ...steps, "task test:slow"].filter((line) => !isInGate(line)), []);
});

Deno.test("the other test tasks repeat a part of the gate", () => {
  const isRepeat = (name: string) =>
    /^deno task test | main\.ts simulate$/.test(tasks[name]!.command);
  assertEquals(
    Object.keys(tasks).filter((name) => name.startsWith("test:") && !isRepeat(name)),
    [],
  );
});

Deno.test("the gate runs every folder that the test runner omits", () => {
  assertEquals(SEPARATE_SUITES.filter((folder) => !argumentsOf(PROGRAMS).includes(folder)), []);
});

Deno.test("every suite of Deno tests preloads the guards", () => {
  const tests = Object.values(PROGRAMS).filter(({ args }) => args[0] === "test");
  assert(tests.length > 0);
  assertEquals(tests.filter(({ args }) => !args.includes("--preload=tests/guards.ts")), []);
});

Deno.test("every main.ts in tests/ has a name, or the testing guide shows its command", () => {
  const programs = list("tests").filter((path) => !path.includes("."))
    .map((folder) => `${folder}/main.ts`).filter((path) => exists(repositoryRoot + path));
  assert(programs.includes("tests/tenants/main.ts"));
  const named = [...argumentsOf(PROGRAMS), ...argumentsOf(BENCHMARKS)];
  assertEquals(
    named.filter((word) => word.startsWith("tests/") && !exists(repositoryRoot + word)),
    [],
  );
  const text = [...named, read("deno.json"), read("docs/internals/testing.md")].join(" ");
  assertEquals(programs.filter((path) => !text.includes(path)), []);
});

Deno.test("documents, messages and comments name only tasks and programs that exist", () => {
  const names: Record<string, object> = { "gate run": PROGRAMS, "bench": BENCHMARKS };
  const unknown = listFiles("", []).filter((path) =>
    /\.(md|tsx?|yaml)$/.test(path) && path !== "CHANGELOG.md"
  )
    .flatMap((path) =>
      read(path).matchAll(/deno(?:@[\d.]+)? task (gate run|[a-z:]+)(?: ([a-z][a-z-]*))?/g)
        .filter(([, task, name]) =>
          !(task!.split(" ")[0]! in tasks) || task! in names && name && !(name in names[task!]!)
        ).map(([text]) => `${path}: ${text}`).toArray()
    );
  assertEquals(unknown, []);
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

Deno.test("CI runs the README's first two commands", () => {
  const commands = read("README.md").match(/^npx .* task \w+/gm)!.slice(0, 2);
  const script = (ciSuites("abcdef0")[0]!.command + read("tests/gate/beside_broker.sh"))
    .replace(`"deno@$(cat .dvmrc)"`, `deno@${read(".dvmrc").trim()}`);
  assertEquals(commands.map((command) => script.includes(command)), [true, true]);
});

Deno.test("the nightly random test runs each seed once, in suites that fit a workflow job", () => {
  const seedsAt = (scale: number) =>
    releaseSuites(1, scale).filter(({ name }) => name.startsWith("random:"))
      .map(({ command }) => /--seed (\d+) --seeds (\d+)/.exec(command)!.slice(1).join("+"));
  assertEquals(seedsAt(20), ["1+2500", "2501+2500", "5001+2500", "7501+2500"]);
  assertEquals(seedsAt(6), ["1+2500", "2501+500"]);
});
