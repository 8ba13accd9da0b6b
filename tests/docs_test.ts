/**
 * Checks that the generated reference is current, and that links between Markdown pages resolve.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { exists } from "../cli/terminal/paths.ts";
import { referencePages } from "../packaging/reference.ts";
import { fromFileUrl, repositoryRoot } from "./paths.ts";

const SKIPPED = [".git", "dist", "testdata", "node_modules", "flowmq-data", "flowmq-secure"];

function* pagesIn(folder: string): Generator<string> {
  for (const { name, isDirectory } of Deno.readDirSync(repositoryRoot + folder)) {
    if (SKIPPED.includes(name)) continue;
    if (isDirectory) yield* pagesIn(`${folder}${name}/`);
    else if (name.endsWith(".md")) yield folder + name;
  }
}

function withoutCodeBlocks(markdown: string): string {
  return markdown.replace(/^ *(`{3,})[^]*?^ *\1$/gm, "");
}

/** The anchors that GitHub generates for headings, and those written as HTML. */
function anchorsOf(markdown: string): Set<string> {
  const text = withoutCodeBlocks(markdown);
  const anchors = new Set<string>();
  for (const [, heading] of text.matchAll(/^#+ (.*)$/gm)) {
    const slug = heading!.replace(/\]\([^)]*\)/g, "").toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, "").replaceAll(" ", "-");
    let anchor = slug;
    for (let repeat = 1; anchors.has(anchor); repeat++) anchor = `${slug}-${repeat}`;
    anchors.add(anchor);
  }
  for (const [, id] of text.matchAll(/<a (?:id|name)="([^"]+)"/g)) anchors.add(id!);
  return anchors;
}

/** The relative targets of inline links, images, link definitions and HTML attributes. */
function linksOf(markdown: string): string[] {
  const text = withoutCodeBlocks(markdown).replace(/`[^`\n]*`/g, "");
  return [...text.matchAll(/(?:\]\(|^\[[^\]]+\]: +|\b(?:href|src)=")([^\s)"]+)/gm)]
    .map(([, target]) => target!).filter((target) => !/^[a-z]+:/.test(target));
}

function resolves(page: string, link: string): boolean {
  const url = new URL(link, `file://${repositoryRoot}${page}`);
  const path = fromFileUrl(url);
  if (!path.startsWith(repositoryRoot) || !exists(path)) return false;
  if (url.hash === "" || !path.endsWith(".md")) return true;
  return anchorsOf(Deno.readTextFileSync(path)).has(decodeURIComponent(url.hash.slice(1)));
}

Deno.test("the generated reference is current", async () => {
  for (const [path, text] of Object.entries(await referencePages())) {
    const committed = await Deno.readTextFile(repositoryRoot + path);
    assertEquals(committed, text, `${path} is out of date. Run: deno task docs`);
  }
});

Deno.test("the client options show no raw @default tag", () => {
  const page = Deno.readTextFileSync(`${repositoryRoot}docs/reference/client-options.md`);
  assertEquals(page.match(/.*@default.*/g), null);
});

Deno.test("every relative link and anchor in Markdown resolves", () => {
  const broken = [...pagesIn("")].flatMap((page) =>
    linksOf(Deno.readTextFileSync(repositoryRoot + page))
      .filter((link) => !resolves(page, link)).map((link) => `${page} links to ${link}`)
  );
  assertEquals(broken, []);
});

Deno.test("the link check finds links and anchors as GitHub renders them", () => {
  const markdown = [
    "# Request/reply, `flowmq request`",
    "## Limits",
    "## Limits",
    '<a id="old"></a>[a](a.md#b) ![c](c.png) [d](https://example.com) `[e](e.md)`',
    "```sh\n# A comment\n[f](f.md)\n```",
    "[g]: g.md",
  ].join("\n");
  assertEquals(linksOf(markdown), ["a.md#b", "c.png", "g.md"]);
  assertEquals(
    [...anchorsOf(markdown)],
    ["requestreply-flowmq-request", "limits", "limits-1", "old"],
  );
  const links = ["reference/limits.md#cluster", "reference/limits.md#none", "none.md", "#none"];
  assertEquals(links.map((link) => resolves("docs/README.md", link)), [
    true,
    false,
    false,
    false,
  ]);
});
