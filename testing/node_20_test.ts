/** The test broker runs on Node.js 20, with only the polyfills of `packaging/npm/testing.ts`. */

import { assert, assertEquals } from "@std/assert";

/** Built-ins that Deno has, but that neither Node.js 20 nor those polyfills provide. */
const MISSING = [
  /\.getOrInsert(Computed)?\(/,
  /[bB]uffer\.transfer\(|\.transferToFixedLength\(/,
  /\.(to|from|setFrom)(Base64|Hex)\(/,
  /\b(Array\.fromAsync|Error\.isError|Math\.sumPrecise|Object\.groupBy)\(/,
  /\b(Promise\.try|RegExp\.escape)\(/,
  /\bnew ((Async)?DisposableStack|Float16Array)\b|\bTemporal\./,
];

/** The code of a module and of all modules that it imports, without comments, by URL. */
function readModules(url: URL, modules = new Map<string, string>()): Map<string, string> {
  if (modules.has(url.href)) return modules;
  const code = Deno.readTextFileSync(url).replace(/^\s*(\/\*[\s\S]*?\*\/|\/\/.*$)/gm, "");
  modules.set(url.href, code);
  for (const [, path] of code.matchAll(/^(?:import|export) (?!type\b)[^;]*?from "(\.[^"]+)"/gm)) {
    readModules(new URL(path!, url), modules);
  }
  return modules;
}

Deno.test("the test broker uses no built-in that Node.js 20 lacks", () => {
  const modules = [...readModules(new URL("mod.ts", import.meta.url))];
  assert(modules.some(([url]) => url.endsWith("/server/queue/machine/machine.ts")));
  const found = modules.flatMap(([url, code]) =>
    MISSING.flatMap((pattern) => code.match(pattern)?.[0] ?? []).map((use) => `${url}: ${use}`)
  );
  assertEquals(found, []);
});
