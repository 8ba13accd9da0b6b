/**
 * Builds the npm package's entry point `./testing`. It imports the package's client instead of
 * bundling a copy, so that both have the same error classes.
 *
 * @module
 */

import { bundleTypes } from "../client_module.ts";
import { COMPACT, ESBUILD } from "../minify.ts";
import { runProgram } from "../run_program.ts";
import { CLIENT, linkClient, withoutUnusedImports } from "../testing_module.ts";

/** Writes the ES module. */
export async function bundleTesting(folder: string): Promise<void> {
  const esbuild = await import(ESBUILD);
  const args = ["--quiet", "--no-lock", "--platform=deno", `--external=${CLIENT}`];
  const source = await runProgram(Deno.execPath(), ["bundle", ...args, "testing/mod.ts"]);
  // Not every bundler and test runner can parse `using`, and `deno bundle` cannot rewrite it.
  const options = { supported: { using: false }, minifySyntax: true, minifyIdentifiers: true };
  const { code } = await esbuild.transform(source, { ...COMPACT, ...options });
  await Deno.writeTextFile(`${folder}/testing.js`, withoutUnusedImports(code));
  await esbuild.stop();
}

/** Links both module formats to their client, and writes their types. */
export async function linkTesting(folder: string): Promise<void> {
  const types = await bundleTypes("testing/mod.ts", [CLIENT]);
  const formats = [
    { code: "js", types: "d.ts", head: '// @ts-self-types="./testing.d.ts"' },
    { code: "cjs", types: "d.cts", head: '"use strict";' },
  ];
  for (const format of formats) {
    const link = (text: string) => linkClient(text, `./client.${format.code}`);
    const path = `${folder}/testing.${format.code}`;
    const code = link(await Deno.readTextFile(path));
    await Deno.writeTextFile(path, `${format.head}\n${code}`);
    await Deno.writeTextFile(`${folder}/testing.${format.types}`, link(types));
  }
}
