import { assert, assertEquals } from "@std/assert";
import { commands } from "../cli/commands/mod.ts";
import { repositoryRoot } from "./paths.ts";
import { listFiles } from "./runner/test_files.ts";

Deno.test("every command that a message advises exists", () => {
  const advised = listFiles().filter((path) => /^(?!tests\/).*(?<!_test)\.tsx?$/.test(path))
    .flatMap((path) => {
      const text = Deno.readTextFileSync(repositoryRoot + path);
      return Array.from(
        text.matchAll(/(?:: |\()flowmq (?!job then)([a-z][a-z -]*)/g),
        ([, words]) => words!,
      );
    });
  assert(advised.length > 50, `${advised.length}`);
  // The last words can be arguments, or be computed.
  const exists = (words: string) =>
    commands.some(({ name }) => `${words} `.startsWith(`${name} `) || name.startsWith(words));
  assertEquals(advised.filter((words) => !exists(words)), []);
});
