/**
 * Builds the npm package in `dist/npm/`: the client with its types, and the program, each as one
 * self-contained file, and the test broker. Deno can also load them by URL.
 *
 * `--if-stale` keeps a package that is newer than its sources. npm runs the `prepare` script twice
 * when it installs from git.
 *
 * @module
 */

import { repositoryRoot } from "../../tests/paths.ts";
import { bundleTypes } from "../client_module.ts";
import { finish, packParts, WORKERS } from "../compile.ts";
import { licenses } from "../licenses.ts";
import { minify } from "../minify.ts";
import { isUpToDate } from "../up_to_date.ts";
import { bundleTesting, linkTesting } from "./testing.ts";

/**
 * Imported through variables and without a lock file, so that users who only run the program do not
 * download them.
 */
const tools = { rollup: "npm:rollup@4.71.1" };

const folder = `${repositoryRoot}dist/npm`;

async function bundle(source: string, output: string): Promise<void> {
  const { success } = await new Deno.Command(Deno.execPath(), {
    args: ["bundle", "--quiet", "--platform=deno", `--output=${folder}/${output}`, source],
    cwd: repositoryRoot,
  }).spawn().status;
  if (!success) throw new Error(`deno bundle ${source} failed`);
}

/** Builds the CommonJS module for `require()` and Jest. */
async function bundleCommonJs(source: string, output: string): Promise<void> {
  const { rollup } = await import(tools.rollup);
  const modules = await rollup({
    input: `${folder}/${source}`,
    external: /^node:|\/mod\.ts$/,
    makeAbsoluteExternalsRelative: false,
    onwarn(warning: { code: string }, warn: (warning: object) => void): void {
      if (warning.code !== "UNUSED_EXTERNAL_IMPORT") warn(warning);
    },
  });
  await modules.write({
    file: `${folder}/${output}`,
    format: "cjs",
    // Jest does not support import() in CommonJS modules.
    dynamicImportInCjs: false,
    // Jest's jsdom environment lacks these globals.
    intro: 'const { TextDecoder, TextEncoder } = require("node:util");',
  });
}

/**
 * Bundles the program into one file. Worker threads run the same file, and the URL fragment selects
 * their role. The entry point reads the fragment from `location`, which only workers have, because
 * Deno strips it from `import.meta.url` in `node_modules`.
 */
async function bundleProgram(output: string): Promise<void> {
  const load = (path: string): string => `await import("../../${path}")`;
  const roles = Object.entries(WORKERS)
    .map(([name, path]) => `if (globalThis.location?.hash === "#${name}") ${load(path)};`);
  const entry = `${folder}/entry.js`;
  await Deno.writeTextFile(entry, [...roles, `await (${load("main.ts")}).main();`].join("\nelse "));
  await bundle(entry, output);
  await Deno.remove(entry);
  await rewriteUrls(output);
}

/**
 * Makes the program start its worker threads from its own file, and load from an HTTP URL, which
 * `createRequire()` rejects. The program requires only built-in modules, so any path will do.
 */
async function rewriteUrls(program: string): Promise<void> {
  const text = await Deno.readTextFile(`${folder}/${program}`);
  const named = text.replaceAll(
    /import\.meta\.resolve\("\.\/(\w+_worker\.ts)"\)/g,
    'new URL("#$1", import.meta.url).href',
  ).replace("createRequire(import.meta.url)", 'createRequire("/flowmq.js")');
  await Deno.writeTextFile(`${folder}/${program}`, named);
}

// The manifest is written last, so an interrupted build counts as stale.
const manifestPath = `${folder}/package.json`;
if (Deno.args.includes("--if-stale") && isUpToDate(manifestPath, "README.md")) Deno.exit();

await Deno.remove(folder, { recursive: true }).catch(() => {});
await Deno.mkdir(folder, { recursive: true });
await bundleProgram("flowmq.js");
await bundle("mod.ts", "client.js");
await bundleTesting(folder);
await finish(folder, await packParts());
await minify([`${folder}/flowmq.js`]);
await bundleCommonJs("client.js", "client.cjs");
await bundleCommonJs("testing.js", "testing.cjs");
await linkTesting(folder);
const types = await bundleTypes();
for (const name of ["client.d.ts", "client.d.cts"]) {
  await Deno.writeTextFile(`${folder}/${name}`, types);
}
// This directive lets Deno find the types of a module loaded by URL.
const client = await Deno.readTextFile(`${folder}/client.js`);
await Deno.writeTextFile(`${folder}/client.js`, `// @ts-self-types="./client.d.ts"\n${client}`);

await Deno.copyFile(`${repositoryRoot}packaging/npm/launcher.js`, `${folder}/launcher.js`);
await Deno.copyFile(`${repositoryRoot}README.md`, `${folder}/README.md`);
await Deno.writeTextFile(`${folder}/LICENSE`, await licenses());
// The checkout's package.json is for installs from git. Drop its script, which npm would warn
// about.
const text = await Deno.readTextFile(`${repositoryRoot}package.json`);
const { scripts: _scripts, files: _files, ...manifest } = JSON.parse(
  text.replaceAll("dist/npm/", ""),
);
await Deno.writeTextFile(manifestPath, JSON.stringify(manifest, null, 2) + "\n");
