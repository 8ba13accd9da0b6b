/**
 * Builds the client module that nodes serve (`server/ports/http/module/mod.ts`). Prints it as JSON.
 *
 * Run it without a lock file. Its tools are imported through variables, so that users who only run
 * the program do not download them.
 *
 * @module
 */

import { version } from "../format/release/version.ts";
import type { ServedModule } from "../format/release/embedded_files.ts";
import { repositoryRoot } from "../tests/paths.ts";
import { withoutInternalMembers } from "./public_types.ts";
import { runProgram } from "./run_program.ts";

/** The plugin does not support Rollup 5, and needs the compiler API that TypeScript 7 lacks. */
const tools = {
  rollup: "npm:rollup@4.71.1",
  typescript: "npm:typescript@6.0.3",
  dts: "npm:rollup-plugin-dts@6.5.1",
};

/** Builds the module, whose types are expected beside it as `client.d.ts`. */
export async function makeClientModule(): Promise<ServedModule> {
  const entry = "server/ports/http/module/client.ts";
  const [bundle, types] = await Promise.all([bundleModule(entry), bundleTypes()]);
  const head = `// @ts-self-types="./client.d.ts"\n// The client of FlowMQ ${version}\n`;
  return { code: head + bundle, types };
}

/** Bundles a module that nodes serve. Minifying also removes package names and local paths. */
export function bundleModule(entry: string, ...flags: string[]): Promise<string> {
  const args = ["bundle", "--quiet", "--platform=deno", "--minify", ...flags, entry];
  return runProgram(Deno.execPath(), args);
}

/**
 * Bundles an entry point's public type declarations. `deno bundle --declaration` omits types that
 * modules import from each other.
 *
 * @param external The import specifiers to keep.
 */
export async function bundleTypes(entry = "mod.ts", external: string[] = []): Promise<string> {
  // The plugin uses the versions of its peer dependencies that are loaded already.
  const [{ rollup }] = await Promise.all([import(tools.rollup), import(tools.typescript)]);
  const { dts } = await import(tools.dts);
  const compilerOptions = { allowImportingTsExtensions: true, skipLibCheck: true, types: [] };
  const bundle = async (input: string, banner = ""): Promise<string> => {
    const plugins = [dts({ compilerOptions })];
    const types = await rollup({ input, external, makeAbsoluteExternalsRelative: false, plugins });
    return (await types.generate({ banner })).output[0].code;
  };
  const path = await Deno.makeTempFile({ prefix: "flowmq-types-", suffix: ".d.ts" });
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => Deno.remove(path));
  await Deno.writeTextFile(path, withoutInternalMembers(await bundle(repositoryRoot + entry)));
  // The second pass drops the types that only internal members used. `await using` needs the
  // banner, because TypeScript loads its types only on request.
  return await bundle(path, `${moduleComment(entry)}/// <reference lib="esnext.disposable" />`);
}

/** Without it, `deno doc` shows the comment of the first declaration as the module's. */
function moduleComment(entry: string): string {
  return /^\/\*\*.*?\*\/\n/s.exec(Deno.readTextFileSync(repositoryRoot + entry))![0];
}

if (import.meta.main) console.log(JSON.stringify(await makeClientModule()));
