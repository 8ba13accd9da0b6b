import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { program } from "../process/program.ts";
import { followPage } from "./reader.ts";
import { matchOutput, stepsOf } from "./steps.ts";

const block = (info: string, ...lines: string[]) => ["```" + info, ...lines, "```\n"].join("\n");
const follow = (...blocks: string[]) =>
  followPage("page.md", stepsOf("page.md", blocks.join("")), program);

const CONNECT = [
  'import { connect } from "http://127.0.0.1:7401/client.js";',
  "await using client = await connect();",
];

Deno.test("a page can run a program, and a worker beside commands", () =>
  follow(
    block("ts ignore", ...CONNECT, 'console.log((await client.queue("a").publish("one")).id);'),
    block("text", "a/0/…"),
    block(
      "ts ignore",
      "// worker.ts",
      ...CONNECT,
      'Deno.addSignalListener("SIGINT", () => client.close());',
      'await client.queue("a").work((job) => console.log(job.value));',
      'console.log("stopped");',
    ),
    block("console terminal=worker", "$ deno run -A worker.ts", "one"),
    block("console", "$ flowmq pub a two", "…"),
    block("console terminal=worker", "two", "^C", "stopped"),
  ));

Deno.test("wrong output, an exit code or a type error fails a page", async () => {
  await assertRejects(() => follow(block("console", "$ echo a; echo b", "a")), Error, "differs");
  await assertRejects(() => follow(block("console", "$ exit 3")), Error, "exit code is 3");
  const mistyped = block("ts ignore", 'const count: number = "a";', "console.log(count);");
  await assertRejects(() => follow(mistyped, block("text", "a")), Error, "type errors");
});

Deno.test("an example that nothing runs is an error", () => {
  assertThrows(() => stepsOf("page.md", block("ts ignore", "run();")), Error, "no test runs");
  assertThrows(() => stepsOf("page.md", block("sh", "flowmq ping")), Error, "no test runs");
  assertThrows(() => stepsOf("page.md", block("ts ignore", "// a.ts")), Error, "names a.ts");
});

Deno.test("output is matched with wildcards, in order or in any order", () => {
  const match = (output: string[], isUnordered: boolean, isComplete: boolean) =>
    matchOutput({ output, isUnordered }, ["a  1", "b", "c"], isComplete);
  assertEquals(match(["a …", "…", "c"], false, true), 3);
  assertEquals(match(["a 1", "b"], false, false), 2);
  assertEquals(match(["a 1", "b"], false, true), undefined);
  assertEquals(match(["c", "a 1", "b"], false, true), undefined);
  assertEquals(match(["c", "a 1", "b"], true, true), 3);
  assertEquals(match(["c", "c", "b"], true, true), undefined);
});
