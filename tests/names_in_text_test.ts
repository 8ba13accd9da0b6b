/**
 * Checks the text of documents and comments: its width, and that its names survive a rename.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { exists } from "../cli/terminal/paths.ts";
import { repositoryRoot } from "./paths.ts";

const SKIPPED = ["dist", "testdata", "node_modules", "flowmq-data", "flowmq-secure"];

function* filesIn(folder: string): Generator<string> {
  for (const { name, isDirectory } of Deno.readDirSync(repositoryRoot + folder)) {
    if (name.startsWith(".") || SKIPPED.includes(name)) continue;
    if (isDirectory) yield* filesIn(`${folder}${name}/`);
    else yield folder + name;
  }
}

/** The text of a document, or the comments of a source file. */
function proseOf(path: string): string {
  const text = Deno.readTextFileSync(repositoryRoot + path);
  return path.endsWith(".md") ? text : (text.match(/^\s*(?:\/\*|\*|\/\/).*$/gm) ?? []).join("\n");
}

Deno.test("documents and comments name only files that exist", () => {
  const paths = [...filesIn("")].filter((path) => /\.(md|ts)$/.test(path));
  const names = new Set(paths.map((path) => path.split("/").at(-1)));
  // The changelog also names files that no longer exist.
  const missing = paths.filter((path) => path !== "CHANGELOG.md").flatMap((path) => {
    const folder = path.slice(0, path.lastIndexOf("/") + 1);
    return [...proseOf(path).matchAll(/`([\w./-]+\.(?:ts|md))`/g)].map(([, name]) => name!)
      // The build generates the type declarations.
      .filter((name) => !name.endsWith(".d.ts"))
      .filter((name) =>
        name.includes("/")
          ? !exists(repositoryRoot + name) && !exists(repositoryRoot + folder + name)
          : !names.has(name)
      )
      .map((name) => `${path} names ${name}`);
  });
  assertEquals(missing, []);
});

Deno.test("the table of shared resources names only metrics that exist", () => {
  const sources = [...filesIn("server/ports/http/health/")].filter((path) =>
    !path.endsWith("_test.ts")
  )
    .map((path) => Deno.readTextFileSync(repositoryRoot + path)).join("");
  const metrics = proseOf("docs/internals/design/shared-resources.md").split("\n")
    .flatMap((row) => row.split("|")[4]?.match(/(?<=`)\w+(?=`)/g) ?? []);
  assert(metrics.length > 0);
  // Topic metrics get their prefix at run time.
  const isDeclared = (name: string): boolean =>
    sources.includes(`"${name.replace(/^topic_/, "")}"`);
  assertEquals(metrics.filter((name) => !isDeclared(name)), []);
});

// `deno fmt` wraps code and Markdown, but not comments.
Deno.test("the text of comments is wrapped at 100 columns", () => {
  const sources = [...filesIn("")].filter((path) =>
    /^(?!packaging\/released\/).*\.tsx?$/.test(path)
  );
  const tooLong = sources.flatMap((path) =>
    proseOf(path).replaceAll(/^ *\* ```[^]*?^ *\* ```/gm, "").split("\n")
      // A table row cannot be wrapped, and neither can a line of code.
      .filter((line) => line.length > 100 && !/^ *\* (\||`[^`]*`$)/.test(line))
      .map((line) => `${path}: ${line.trim()}`)
  );
  assertEquals(tooLong, []);
});
