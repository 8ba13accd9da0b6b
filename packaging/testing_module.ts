/**
 * Builds the test broker that nodes serve (`server/ports/http/module/test_broker.ts`), and prints
 * it as JSON. With a folder as its argument, it writes the test broker and its client there
 * instead.
 *
 * Run it without a lock file, like `client_module.ts`.
 *
 * @module
 */

import type { ServedModule } from "../format/release/embedded_files.ts";
import { version } from "../format/release/version.ts";
import { bundleModule, bundleTypes, makeClientModule } from "./client_module.ts";

/** How `testing/` imports the client. */
export const CLIENT = "../mod.ts";

/** Makes the test broker's code or types import the client from `specifier`. */
export function linkClient(text: string, specifier: string): string {
  const linked = text.replaceAll(/["'](\.\.?\/)+mod\.ts["']/g, `"${specifier}"`);
  if (linked === text) throw new Error(`The test broker does not import ${CLIENT}`);
  return linked;
}

/** Tree shaking leaves imports of unused built-in modules, which take time to load. */
export function withoutUnusedImports(code: string): string {
  return code.replace(/\bimport"node:\w+";/g, "");
}

/**
 * The module imports `./client.js`, and not the versioned URL. It then gets the same module as an
 * application does, even if Deno has cached an earlier redirect, and can check its version.
 */
async function makeTestingModule(): Promise<ServedModule> {
  const [bundle, types] = await Promise.all([
    bundleModule("testing/served.ts", `--external=${CLIENT}`),
    bundleTypes("testing/mod.ts", [CLIENT]),
  ]);
  const head = `// @ts-self-types="./testing.d.ts"\n// The test broker of FlowMQ ${version}\n`;
  const code = head + linkClient(withoutUnusedImports(bundle), "./client.js");
  return { code, types: linkClient(types, "./client.js") };
}

async function writeModules(folder: string): Promise<void> {
  const modules = { client: await makeClientModule(), testing: await makeTestingModule() };
  for (const [name, { code, types }] of Object.entries(modules)) {
    await Deno.writeTextFile(`${folder}/${name}.js`, code);
    await Deno.writeTextFile(`${folder}/${name}.d.ts`, types);
  }
}

if (import.meta.main && Deno.args[0] !== undefined) await writeModules(Deno.args[0]);
else if (import.meta.main) console.log(JSON.stringify(await makeTestingModule()));
