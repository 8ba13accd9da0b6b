import { assert, assertEquals } from "@std/assert";
import { DENO_VERSION } from "../../lib/runtime/platforms/deno_version.ts";
import { repositoryRoot } from "../paths.ts";

const read = (path: string): string => Deno.readTextFileSync(repositoryRoot + path);

Deno.test("every copy of Deno's version equals .dvmrc", () => {
  const pinned = read(".dvmrc").trim();
  assertEquals(DENO_VERSION, pinned, "lib/runtime/platforms/deno_version.ts");
  // Users copy these commands, and npm runs the others before any Deno is installed.
  const copies = [
    "README.md",
    "docs/guide/install.md",
    "package.json",
    "packaging/npm/launcher.js",
  ];
  for (const path of copies) {
    const versions = read(path).match(/(?<=\bdeno@)[\d.]*\d/g) ?? [];
    assert(versions.length > 0, `${path} names no Deno. Remove it from this test.`);
    assertEquals(new Set(versions), new Set([pinned]), path);
  }
});
