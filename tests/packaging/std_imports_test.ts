/** The import map in `deno.json` alone selects the source of Deno's standard library. */

import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { generateStdImports, STD_IMPORTS_PATH, switchToJsr } from "../../packaging/std_imports.ts";
import { repositoryRoot } from "../paths.ts";

const read = (path: string): string => Deno.readTextFileSync(repositoryRoot + path);
const config = read("deno.json");

/** The entries of the standard library in an import map. */
function stdEntries(config: string): [key: string, target: string][] {
  return Object.entries<string>(JSON.parse(config).imports).filter(([key]) =>
    key.includes("@std/")
  );
}

/** The code and configuration files of a folder, without build output and installed packages. */
function codeFiles(folder: string): string[] {
  return [...Deno.readDirSync(repositoryRoot + folder)].flatMap(({ name, isDirectory }) => {
    if (!isDirectory) return /\.([cm]?[jt]sx?|json)$/.test(name) ? [folder + name] : [];
    return /^(\..*|dist|node_modules|flowmq-data)$/.test(name)
      ? []
      : codeFiles(`${folder}${name}/`);
  });
}

Deno.test("the program's imports of the standard library match deno.json", () => {
  assertEquals(
    read(STD_IMPORTS_PATH),
    generateStdImports(config),
    "Regenerate the file with: deno run -A packaging/std_imports.ts",
  );
});

Deno.test("only deno.json and the file generated from it name a source of the standard library", () => {
  const keys = new Set(stdEntries(config).map(([key]) => key));
  const paths = codeFiles("").filter((path) => {
    if (import.meta.url.endsWith(path)) return false;
    // Examples import from JSR, as users do. The import map redirects those specifiers.
    return read(path).matchAll(/["'`]((?:npm:deno-std|jsr:@std\/)[^"'`]*)/g)
      .some(([, specifier]) => !keys.has(specifier!) || path === "deno.json");
  });
  assertEquals(paths.sort(), [STD_IMPORTS_PATH, "deno.json"]);
});

Deno.test("the standard library comes from one source, which the lock file pins", () => {
  const packages = new Set(stdEntries(config).map(([, target]) => /^.+?@[\d.]+/.exec(target)![0]));
  const lock = JSON.parse(read("deno.lock"));
  assertEquals(new Set([...packages].map((name) => name.split(":")[0])).size, 1);
  for (const specifier of packages) {
    const [, registry, name] = /^(\w+):(.+)@/.exec(specifier)!;
    const pinned = lock[registry!]?.[`${name}@${lock.specifiers[specifier]}`];
    assert(pinned?.integrity, `deno.lock has no checksum of ${specifier}. Run: deno install`);
  }
});

Deno.test("the switch to JSR changes every entry of the standard library, and nothing else", () => {
  const switched = switchToJsr(config);
  for (const [, target] of stdEntries(switched)) assertMatch(target, /^jsr:@std\/\w+@1(\/|$)/);
  const { imports } = JSON.parse(switched);
  assertEquals(imports["@std/assert"], "jsr:@std/assert@1");
  assertEquals(imports["@std/path/posix/dirname"], "jsr:@std/path@1/posix/dirname");
  assertEquals(imports["jsr:@std/streams@1"], "jsr:@std/streams@1");
  assertEquals((switched + generateStdImports(switched)).includes("deno-std"), false);

  const otherLines = (text: string): string[] =>
    text.split("\n").filter((line) => !line.includes("@std/"));
  assertEquals(otherLines(switched), otherLines(config));
  assertEquals(switchToJsr(switched), switched);
});

Deno.test("the generator names an entry that the import map lacks", () => {
  assertThrows(() => generateStdImports('{ "imports": {} }'), Error, '"@std/bytes/concat". Add it');
});
