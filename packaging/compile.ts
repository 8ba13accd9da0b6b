/**
 * `deno task compile`: makes the stand-alone executable `dist/flowmq`.
 *
 * The modules are bundled first. Packages that the program takes one function of would be in the executable as a
 * whole otherwise, and each module would be found and read at every start.
 *
 * `deno compile` downloads a runtime base from Deno's release server. Where that is out of reach, a
 * script beside the checkout that brings its own base takes the same arguments.
 *
 * @module
 */

import { brotliCompressSync, constants } from "node:zlib";
import { findCommit } from "../cli/terminal/commit.ts";
import { v8Flags } from "../cli/node/memory.ts";
import { exists } from "../cli/terminal/paths.ts";
import { repositoryRoot } from "../tests/paths.ts";
import { runProgram } from "./run_program.ts";

const substitute = `${repositoryRoot}../shared/deno-compile/deno-compile`;

/** Modules that threads are started with, by their names beside the program: no import leads there. */
const workers: Readonly<Record<string, string>> = {
  "shard_worker.ts": "broker/threads/shard_worker.ts",
  "seed_worker.ts": "tests/simulation/seed_worker.ts",
};

/** Makes one file of each part that is loaded by itself, in a new directory. */
export async function bundle(): Promise<string> {
  const folder = await Deno.makeTempDir({ prefix: "flowmq-bundle-" });
  const entries = ["main.ts", ...Object.values(workers)];
  const split = ["--code-splitting", `--outdir=${folder}`];
  const [parts] = await Promise.all([
    packParts(),
    runProgram(Deno.execPath(), ["bundle", "--quiet", "--platform=deno", ...split, ...entries]),
  ]);
  for (const [name, path] of Object.entries(workers)) {
    await Deno.writeTextFile(`${folder}/${name}`, `import "./${path.replace(/ts$/, "js")}";\n`);
  }
  await finish(folder, parts);
  return folder;
}

/** Parts of the program that are made from other sources, by the texts that they replace: `http/common/packed.ts`. */
const PARTS: Readonly<Record<string, string>> = {
  $ClientModules$: "packaging/client_module.ts",
  $Dashboard$: "packaging/dashboard.ts",
};

/** Makes these parts. */
export async function packParts(): Promise<Readonly<Record<string, string>>> {
  const parts: Record<string, string> = {};
  for (const [name, script] of Object.entries(PARTS)) {
    const args = ["run", "--quiet", "--allow-all", "--no-lock", script];
    const part = await runProgram(Deno.execPath(), args);
    // The versions of the client have most in common, and all of them fit into the window.
    const params = { [constants.BROTLI_PARAM_LGWIN]: constants.BROTLI_MAX_WINDOW_BITS };
    parts[name] = brotliCompressSync(part, { params }).toString("base64");
  }
  return parts;
}

/**
 * Writes the parts into the program, the commit where `git archive` would (`cli/terminal/commit.ts`), packages
 * without their place on this machine, and letters outside ASCII as escapes: with a single one in a file, V8 keeps a
 * copy of the whole source, and perhaps two bytes a letter.
 *
 * @param parts As `packParts()` makes them.
 */
export async function finish(
  folder: string,
  parts: Readonly<Record<string, string>>,
): Promise<void> {
  const commit = findCommit();
  for await (const { name, isFile } of Deno.readDir(folder)) {
    if (!isFile) continue;
    const text = await Deno.readTextFile(`${folder}/${name}`);
    const named = (commit === undefined ? text : text.replace("$Format:%h$", commit))
      .replaceAll(/\$(?:ClientModules|Dashboard)\$/g, (name) => parts[name]!)
      .replaceAll(/(?:\.\.\/)+[^\s"]*\/npm\/[^\/\s"]+\//g, "npm:");
    await Deno.writeTextFile(`${folder}/${name}`, named.replaceAll(/[^\0-\x7f]/g, escapeOf));
  }
}

function escapeOf(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
}

/**
 * Makes an executable of a bundle.
 *
 * @param target What Deno calls the platform, such as `aarch64-apple-darwin`: this machine's where there is none.
 */
export async function compile(folder: string, output: string, target?: string): Promise<void> {
  const hasSubstitute = exists(substitute);
  await runProgram(hasSubstitute ? substitute : Deno.execPath(), [
    ...(hasSubstitute ? [] : ["compile"]),
    "--quiet",
    "--no-config",
    "--no-check",
    "--allow-all",
    v8Flags,
    // It would lie among temporary files, where others can write: `docs/design/process.md`.
    "--no-code-cache",
    ...(target === undefined ? [] : [`--target=${target}`]),
    ...Object.keys(workers).map((name) => `--include=${folder}/${name}`),
    `--output=${output}`,
    `${folder}/main.js`,
  ]);
}

if (import.meta.main) {
  const folder = await bundle();
  await compile(folder, `${repositoryRoot}dist/flowmq`);
  await Deno.remove(folder, { recursive: true });
  const { size } = await Deno.stat(`${repositoryRoot}dist/flowmq`);
  console.log(`dist/flowmq is ready: ${(size / 2 ** 20).toFixed(0)} MiB`);
}
