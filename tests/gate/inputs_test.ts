import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { runProgram } from "../../packaging/run_program.ts";
import { fromFileUrl, repositoryRoot } from "../paths.ts";
import { listFiles } from "../runner/test_files.ts";
import { Sources } from "./inputs.ts";
import { commandOf, type ProgramName } from "./programs.ts";

function sourcesOf(files: Record<string, string>): Sources {
  const encoder = new TextEncoder();
  return new Sources(
    new Map(Object.entries(files).map(([path, text]) => [path, encoder.encode(text)])),
  );
}

// Unlike `Sources.read()`, this also works in a copy without Git's history.
function checkout(): Sources {
  return new Sources(
    new Map(listFiles("", []).map((path) => [path, Deno.readFileSync(repositoryRoot + path)])),
  );
}

const FILES = {
  "deno.json": "{}",
  "tests/suite/a_test.ts": `
/** See "pages/comment.md". */
import { a } from "../../lib/a.ts";
const page = Deno.readTextFileSync(\`\${repositoryRoot}pages/read.md\`);
const run = (name) => spawn(\`\${repositoryRoot}examples/\${name}\`);`,
  "tests/suite/unused.ts": "",
  "lib/a.ts": `
import type { T } from "./types.ts";
export const a = () => [import("./lazy.ts"), new Worker(import.meta.resolve("./worker.ts"))];
throw new Error("pages/message.md");`,
  "lib/types.ts": "",
  "lib/lazy.ts": "",
  "lib/worker.ts": `import "../lib/a.ts";`,
  "lib/for_example.ts": "",
  "examples/one.ts": `import "../lib/for_example.ts";`,
  "examples/one_test.ts": "",
  "pages/comment.md": "",
  "pages/message.md": "",
  "pages/read.md": `"pages/comment.md"`,
};

Deno.test("inputs are the modules, workers, files and folders that a command reaches", () => {
  assertEquals(sourcesOf(FILES).inputsOf("A=1 deno test tests/suite"), [
    ...["deno.json", "examples/one.ts", "lib/a.ts", "lib/for_example.ts"],
    ...["lib/lazy.ts", "lib/worker.ts", "pages/read.md", "tests/suite/a_test.ts"],
  ]);
});

Deno.test("a task, and a command without a path, depend on every file", () => {
  for (const command of ["deno lint", "lib/lazy.ts deno task test"]) {
    assertEquals(sourcesOf(FILES).inputsOf(command), Object.keys(FILES).sort());
  }
});

Deno.test("the fingerprint changes with an input or a new test, and with nothing else", () => {
  const after = (change: object) =>
    sourcesOf({ ...FILES, ...change }).fingerprintOf("deno test tests/suite");
  assertEquals(after({ "pages/message.md": "edited", "lib/new.ts": "" }), after({}));
  for (const path of ["lib/worker.ts", "deno.json", "tests/suite/b_test.ts", "examples/two.ts"]) {
    assertNotEquals(after({ [path]: " " }), after({}), path);
  }
});

Deno.test("documents, the dashboard and commands do not invalidate the simulators' seeds", () => {
  const sources = checkout();
  for (const name of ["simulator", "amqp-simulator", "random"] as const) {
    const inputs = sources.inputsOf(commandOf(name));
    assert(inputs.includes("server/queue/machine/machine.ts"), name);
    // The simulated operator does run the code that writes and restores backups.
    const unrelated = /\.md$|^server\/ports\/dashboard\/|^cli\/(?!backup\/|terminal\/)/;
    assertEquals(inputs.filter((path) => unrelated.test(path)), [], name);
  }
});

Deno.test("a suite depends on the program that it builds, and on the files that it runs", () => {
  const sources = checkout();
  const expected: [ProgramName, string][] = [
    // The test that kills the mutants of stored data runs commands.
    ["mutants", "cli/run.ts"],
    ["browser", "server/ports/dashboard/main.css"],
    ["sqs", "tests/sqs/clients/tasks.py"],
    ["soak", "cli/commands/serve.ts"],
    ["faults", "tests/faults/shim.c"],
    ["migration", "docs/clients/migrating-from-rabbitmq.md"],
    ["kubernetes", "deploy/helm/flowmq/templates/statefulset.yaml"],
  ];
  assertEquals(
    expected.filter(([name, path]) => !sources.inputsOf(commandOf(name)).includes(path)),
    [],
  );
});

Deno.test("the simulator's inputs include every module that Deno loads for it", async () => {
  type Module = { specifier: string; dependencies?: { code?: { specifier: string } }[] };
  const info = await runProgram(Deno.execPath(), [
    "info",
    "--json",
    "tests/simulation/seed_worker.ts",
  ]);
  const { roots, modules }: { roots: string[]; modules: Module[] } = JSON.parse(info);
  const byUrl = new Map(modules.map((module) => [module.specifier, module]));
  const loaded = new Set(roots);
  for (const url of loaded) {
    for (const { code } of byUrl.get(url)?.dependencies ?? []) {
      if (code?.specifier.startsWith("file:")) loaded.add(code.specifier);
    }
  }
  assert(loaded.size > 500);
  const inputs = new Set(checkout().inputsOf(commandOf("simulator")));
  const paths = [...loaded].map((url) => fromFileUrl(new URL(url)).replace(repositoryRoot, ""));
  assertEquals(paths.filter((path) => !inputs.has(path)), []);
});
