/**
 * Builds the client module that nodes serve (`server/ports/http/module/mod.ts`). Prints it as JSON,
 * or saves it as released with `--keep`. `--keep --check` only compares it with the saved module.
 *
 * Run it without a lock file. Its tools are imported through variables, so that users who only run
 * the program do not download them.
 *
 * @module
 */

import { version } from "../format/release/version.ts";
import { exists } from "../cli/terminal/paths.ts";
import type { ClientModule, ClientModules } from "../format/release/embedded_files.ts";
import { repositoryRoot } from "../tests/paths.ts";
import { withoutInternalMembers } from "./public_types.ts";
import { runProgram } from "./run_program.ts";

/** The plugin does not support Rollup 5, and needs the compiler API that TypeScript 7 lacks. */
const tools = {
  rollup: "npm:rollup@4.71.1",
  typescript: "npm:typescript@6.0.3",
  dts: "npm:rollup-plugin-dts@6.5.1",
};

/** The immutable modules of released versions, with their checksums in `SHA256SUMS`. */
export const releasedFolder: string = `${repositoryRoot}packaging/released`;

/**
 * Collects the modules of all released versions, and builds the current one if it is unreleased.
 */
export async function clientModules(): Promise<ClientModules> {
  const versions: Record<string, ClientModule> = {};
  for (const { name } of exists(releasedFolder) ? Deno.readDirSync(releasedFolder) : []) {
    const released = /^(.*)\.js$/.exec(name)?.[1];
    if (released === undefined) continue;
    const [code, types] = await Promise.all(
      ["js", "d.ts"].map((kind) => Deno.readTextFile(`${releasedFolder}/${released}.${kind}`)),
    ) as [string, string];
    versions[released] = { code, types, isReleased: true };
  }
  versions[version] ??= await makeClientModule();
  return { newest: version, versions };
}

/**
 * Builds the current version's module. The output is reproducible.
 *
 * @param name The name of the module's files, without their extensions.
 */
export async function makeClientModule(name: string = version): Promise<ClientModule> {
  const entry = "server/ports/http/module/client.ts";
  const [bundle, types] = await Promise.all([bundleModule(entry), bundleTypes()]);
  const head = `// @ts-self-types="./${name}.d.ts"\n// The client of FlowMQ ${version}\n`;
  return { code: head + bundle, types, isReleased: false };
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

/**
 * Saves the current version's module as released, and replaces an earlier copy. Users' lock files
 * contain the checksum of a tagged version's module, so that module is never replaced.
 *
 * @param isCheck Fails instead of changing a file.
 */
async function saveReleased(isCheck: boolean): Promise<void> {
  if (version.includes("-")) fail(`${version} is a development version, whose client is not kept.`);
  const { code, types } = await makeClientModule();
  const files = Object.entries({ [`${version}.js`]: code, [`${version}.d.ts`]: types });
  const isKept = files.every(([name, text]) =>
    exists(`${releasedFolder}/${name}`) &&
    Deno.readTextFileSync(`${releasedFolder}/${name}`) === text
  );
  if (isKept) return;
  if (await runProgram("git", ["tag", "--list", `v${version}`]) !== "") {
    fail(
      `The client differs from the one kept for the tag v${version}. Start the next version: ` +
        'see "Releasing" in CONTRIBUTING.md.',
    );
  }
  if (isCheck) {
    fail(`The kept client of ${version} is missing or stale. Run: deno task release --keep-client`);
  }
  for (const [name, text] of files) await Deno.writeTextFile(`${releasedFolder}/${name}`, text);
  const others = (await Deno.readTextFile(`${releasedFolder}/SHA256SUMS`)).split(/^/m)
    .filter((line) => !files.some(([name]) => line.endsWith(` ${name}\n`)));
  const sums = await runProgram("sha256sum", files.map(([name]) => name), releasedFolder);
  await Deno.writeTextFile(`${releasedFolder}/SHA256SUMS`, others.join("") + sums);
}

function fail(message: string): never {
  console.error(message);
  Deno.exit(1);
}

if (import.meta.main && Deno.args[0] === "--keep") await saveReleased(Deno.args[1] === "--check");
else if (import.meta.main) console.log(JSON.stringify(await clientModules()));
