/** Checks that every mutant still applies, so that a code change cannot silently disable one. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { repositoryRoot } from "../paths.ts";
import { readKillingSeeds } from "./killing_seeds.ts";
import { type Edit, type Mutant, mutate, StaleMutantError } from "./mutant.ts";
import { MUTANTS } from "./mutants.ts";

function read(file: string): string {
  return Deno.readTextFileSync(repositoryRoot + file);
}

Deno.test("each mutant's text is in the sources exactly once", async (t) => {
  for (const mutant of MUTANTS) {
    await t.step(mutant.name, () => {
      const changed = mutate(mutant, read);
      assert(changed.size > 0);
      for (const [file, text] of changed) assert(text !== read(file), `${file} stays as it is`);
    });
  }
});

Deno.test("mutants have unique names, and modify shipped code", () => {
  assertEquals(new Set(MUTANTS.map(({ name }) => name)).size, MUTANTS.length);
  for (const { name, edits, foundBy, needs, why } of MUTANTS) {
    assert(/^[a-z]+(-[a-z]+)*$/.test(name), name);
    assertEquals(foundBy !== "cluster" && foundBy !== "amqp", why !== undefined, name);
    assert(needs === undefined || foundBy === "cluster", name);
    for (const { file } of edits) {
      assert(/^(raft|format|storage|server|lib|client|cli)\/[a-z_0-9/]+\.ts$/.test(file), file);
      assert(!/_test\.ts$|\/_/.test(file), file);
    }
  }
});

Deno.test("the test that must kill a mutant exists", () => {
  for (const { name, foundBy } of MUTANTS) {
    if (typeof foundBy === "string") continue;
    assert(
      read(foundBy.file).includes(foundBy.name ?? "Deno.test("),
      `${foundBy.file} has no test "${foundBy.name}". Update foundBy of the mutant ${name}`,
    );
  }
});

Deno.test("each recorded seed belongs to a mutant that a simulator must kill", () => {
  const simulated = MUTANTS.filter(({ foundBy }) => typeof foundBy === "string");
  const names = new Set(simulated.map(({ name }) => name));
  assertEquals(Object.keys(readKillingSeeds()).filter((name) => !names.has(name)), []);
});

Deno.test("mutate() applies edits in order", () => {
  const edits = [edit("a", "one", "two"), edit("a", "two;", "three;"), edit("b", "x", "y")];
  const files: Record<string, string> = { a: "let one;", b: "x" };
  assertEquals(
    mutate(mutantOf(edits), (file) => files[file]!),
    new Map([["a", "let three;"], ["b", "y"]]),
  );
});

Deno.test("mutate() inserts text literally, including dollar signs", () => {
  const changed = mutate(mutantOf([edit("a", "1", "$& $1 $$")]), () => "a1b");
  assertEquals(changed.get("a"), "a$& $1 $$b");
});

Deno.test("mutate() rejects text that is missing or occurs twice", () => {
  for (const [text, count] of [["", 0], ["x x", 2]] as const) {
    const error = assertThrows(
      () => mutate(mutantOf([edit("a", "x", "y")]), () => text),
      StaleMutantError,
      "Mutant sample is stale",
    );
    assertEquals([error.file, error.count], ["a", count]);
  }
});

function edit(file: string, find: string, replace: string): Edit {
  return { file, find, replace };
}

function mutantOf(edits: readonly Edit[]): Mutant {
  return { name: "sample", breaks: "nothing", edits, foundBy: "cluster" };
}
