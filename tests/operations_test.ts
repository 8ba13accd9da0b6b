/**
 * Checks the places that list each operation and that the compiler cannot keep in sync. See "Adding
 * an operation" in ARCHITECTURE.md.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { AUDITED_KINDS, REQUESTS } from "../server/broker/dispatch/request_table.ts";
import { commands } from "../cli/commands/mod.ts";
import { VERBS } from "../format/rules/permissions.ts";
import { repositoryRoot } from "./paths.ts";

/** The rows of the Markdown table whose first two columns have these headings. */
function table(page: string, first: string, second: string): string[][] {
  const rows = Deno.readTextFileSync(`${repositoryRoot}docs/${page}`).split("\n")
    .map((line) => line.split("|").slice(1, -1).map((cell) => cell.trim()));
  const head = rows.findIndex(([a, b]) => a === first && b === second);
  assert(head >= 0, `${page} has no table of ${first}`);
  return rows.slice(head + 2, rows.findIndex((row, i) => i > head && row.length === 0));
}

function sources(folder: string): string[] {
  return [...Deno.readDirSync(folder)].flatMap(({ name, isDirectory }) => {
    if (isDirectory) return sources(`${folder}/${name}`);
    return name.endsWith("_test.ts") ? [] : [Deno.readTextFileSync(`${folder}/${name}`)];
  });
}

Deno.test("every declared command is listed in cli/commands/mod.ts", () => {
  const declared = sources(`${repositoryRoot}cli/commands`).join("")
    .matchAll(/(?:cluster|define)Command\(\{\s+name: "([^"]+)"/g);
  assertEquals(
    new Set(commands.map(({ name }) => name)),
    new Set(declared.map(([, name]) => name)),
  );
});

Deno.test("docs/reference/protocol.md has the permission of every request", () => {
  const documented = new Map(
    table("reference/protocol.md", "request", "type").map(([kind, , takes]) => [kind, takes]),
  );
  for (const [kind, { permission: [, ...verbs] }] of Object.entries(REQUESTS)) {
    const expected = verbs.length === VERBS.length
      ? "any"
      : verbs.map((verb) => `\`${verb}\``).join(" or ") || "–";
    assertEquals(documented.get(kind), expected, kind);
  }
});

Deno.test("docs/reference/fields.md lists exactly the audited requests", () => {
  const page = Deno.readTextFileSync(`${repositoryRoot}docs/reference/fields.md`);
  const [, list] = page.match(/^The audited actions are:\n\n([^]*?)\n\n/m)!;
  const names = list!.match(/(?<=`)\w+(?=`)/g)!;
  assertEquals(new Set(names.filter((name) => name !== "secureAdmin")), new Set(AUDITED_KINDS));
});
