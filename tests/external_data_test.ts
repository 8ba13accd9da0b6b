import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { dataTestDefinition } from "./external_data.ts";
import { repositoryRoot } from "./paths.ts";

Deno.test("without FLOWMQ_TEST_DATA, a test is skipped and its name has the reason", () => {
  for (const folder of [undefined, ""]) {
    const { name, ignore } = dataTestDefinition(folder, "agrees", "vectors", () => {});
    assertEquals(ignore, true);
    assertEquals(name, "agrees (skipped: set FLOWMQ_TEST_DATA to a folder that contains vectors)");
  }
});

Deno.test("a test fails if the folder in FLOWMQ_TEST_DATA lacks its data", async (context) => {
  const { ignore, fn } = dataTestDefinition(repositoryRoot, "agrees", "vectors", () => {});
  assertEquals(ignore, undefined);
  const error = await assertRejects(async () => await fn(context), Error);
  assertStringIncludes(error.message, `vectors not found in FLOWMQ_TEST_DATA=${repositoryRoot}`);
});

Deno.test("a test receives the path of its data", async (context) => {
  const paths: string[] = [];
  const folder = `${repositoryRoot}tests`;
  await dataTestDefinition(folder, "agrees", "paths.ts", (path) => void paths.push(path)).fn(
    context,
  );
  assertEquals(paths, [`${folder}/paths.ts`]);
});
