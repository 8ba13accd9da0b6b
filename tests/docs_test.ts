/**
 * Checks that the generated reference is current, that the manual is indexed and within its budget,
 * and that links to its pages resolve.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { exists } from "../cli/terminal/paths.ts";
import { referencePages } from "./reference/main.ts";
import { fromFileUrl, repositoryRoot } from "./paths.ts";

const SKIPPED = [".git", "dist", "testdata", "node_modules", "flowmq-data", "flowmq-secure"];

const MANUAL_WORDS_MAX = 40_000;

function* filesIn(folder: string): Generator<string> {
  for (const { name, isDirectory } of Deno.readDirSync(repositoryRoot + folder)) {
    if (SKIPPED.includes(name)) continue;
    if (isDirectory) yield* filesIn(`${folder}${name}/`);
    else yield folder + name;
  }
}

function pagesIn(folder: string): string[] {
  return [...filesIn(folder)].filter((path) => path.endsWith(".md"));
}

function read(path: string): string {
  return Deno.readTextFileSync(repositoryRoot + path);
}

function withoutCodeBlocks(markdown: string): string {
  return markdown.replace(/^ *(`{3,})[^]*?^ *\1$/gm, "");
}

function slugOf(heading: string): string {
  return heading.replace(/\]\([^)]*\)/g, "").toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, "").replaceAll(" ", "-");
}

/** The anchors that GitHub generates for headings, and those written as HTML. */
function anchorsOf(markdown: string): Set<string> {
  const text = withoutCodeBlocks(markdown);
  const anchors = new Set<string>();
  for (const [, heading] of text.matchAll(/^#+ (.*)$/gm)) {
    const slug = slugOf(heading!);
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

/**
 * The paths below the docs folder that a source file names. A quoted heading before or after a
 * page becomes its anchor.
 */
function docsPathsOf(source: string): string[] {
  const text = source
    .replace(/\w+:\/\/[^\s$]+/g, "") // other sites
    .replace(/["'`]\s*\+\s*["'`]/g, "") // concatenated strings
    .replace(/\s*\n\s*(?:(?:\*|\/\/|#) +)?/g, " ") // wrapped comments
    .replaceAll('\\"', '"');
  const mentions = text.matchAll(
    /(?:"([^"]+)" (?:in|of) `?)?(?<![\w-])(docs\/[a-z][\w./-]*(?:#[\w-]+)?)(?:, "([^"]+)"\.)?/gi,
  );
  return [...mentions].flatMap(({ 1: before, 2: mention, 3: after, index }) => {
    const path = mention!.replace(/\.$/, "");
    // A URL path such as /v1/queues/docs/messages names a queue.
    if (!path.includes(".") && /\w\/$/.test(text.slice(index - 2, index))) return [];
    const heading = before ?? after;
    return heading === undefined ? [path] : [`${path}#${slugOf(heading)}`];
  });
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
  assertEquals(read("docs/reference/client-options.md").match(/.*@default.*/g), null);
});

Deno.test("every relative link and anchor in Markdown resolves", () => {
  const broken = pagesIn("").flatMap((page) =>
    linksOf(read(page))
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

Deno.test("the manual is within its word budget", () => {
  const words = pagesIn("docs/").filter((page) => !/^docs\/(reference|internals)\//.test(page))
    .flatMap((page) => read(page).replaceAll(/^ *```.*?^ *```/gms, "").match(/\S+/g) ?? []).length;
  assert(
    words <= MANUAL_WORDS_MAX,
    `The manual has ${words} words of prose, above its budget of ${MANUAL_WORDS_MAX}. See CONTRIBUTING.md.`,
  );
});

Deno.test("the indexes of the manual and of the internals list every page", () => {
  const listedIn = (folder: string) =>
    linksOf(read(`${folder}README.md`)).map((link) => folder + link.split("#")[0]);
  const listed = new Set(["docs/README.md", ...["docs/", "docs/internals/"].flatMap(listedIn)]);
  assertEquals(pagesIn("docs/").filter((page) => !listed.has(page)), []);
});

Deno.test("every docs path in messages, comments, scripts and deployment files resolves", () => {
  // Markdown has its own check.
  const broken = [...filesIn("")].filter((path) => !path.endsWith(".md"))
    .flatMap((file) =>
      docsPathsOf(read(file)).filter((path) => !resolves("README.md", path))
        .map((path) => `${file} names ${path}`)
    );
  assertEquals(broken, []);
});

Deno.test("the docs path check finds headings, also in split strings and comments", () => {
  // The placeholder hides these samples from the check itself.
  const pathsOf = (source: string) =>
    docsPathsOf(source.replaceAll("@", "docs")).map((path) => path.replace("docs", "@"));
  const samples = {
    "See @/a.md. Or `../@/b/c.md#d-e`, or $root/@/f.svg": ["@/a.md", "@/b/c.md#d-e", "@/f.svg"],
    "'See \"Quorum ' +\n  'loss\" in ' +\n  \"@/a/\" +\n  `b.md.`": ["@/a/b.md#quorum-loss"],
    '"See \\"Audit log\\" in @/a.md"': ["@/a.md#audit-log"],
    ' * See "A halted\n * shard" in\n * `@/a.md`.': ["@/a.md#a-halted-shard"],
    '# The image: @/a.md, "Docker".': ["@/a.md#docker"],
    "Generates @/reference": ["@/reference"],
    "https://example.com/@/a.md, POST /v1/queues/@/messages, job @/0/1": [],
  };
  for (const [source, paths] of Object.entries(samples)) {
    assertEquals(pathsOf(source), paths, source);
  }
});
