/**
 * `deno task compile`: builds the standalone executable `dist/flowmq`.
 *
 * The modules are bundled first. Otherwise the executable would contain whole packages for the sake
 * of one function, and would resolve and load each module at every start.
 *
 * `compile_command.ts` selects the command that adds the runtime.
 *
 * @module
 */

import { brotliCompressSync } from "node:zlib";
import { findCommit } from "../cli/terminal/commit.ts";
import { DENO_VERSION } from "../lib/runtime/platforms/deno_version.ts";
import { v8Flags } from "../lib/runtime/platforms/v8_flags.ts";
import { exists } from "../cli/terminal/paths.ts";
import { repositoryRoot } from "../tests/paths.ts";
import {
  type CompileCommand,
  compileCommand,
  CompileError,
  exitOnCompileError,
  runCompileCommand,
} from "./compile_command.ts";
import { runProgram } from "./run_program.ts";

/**
 * Worker entry modules, keyed by their file names next to the program. No import refers to them, so
 * they must be listed.
 */
export const WORKERS: Readonly<Record<string, string>> = {
  "shard_worker.ts": "server/broker/threads/shard_worker.ts",
  "seed_worker.ts": "tests/simulation/seed_worker.ts",
};

/**
 * Bundles the program and its workers into a new directory, with one file per separately loaded
 * chunk.
 */
export async function bundle(): Promise<string> {
  const folder = await Deno.makeTempDir({ prefix: "flowmq-bundle-" });
  const entries = ["main.ts", ...Object.values(WORKERS)];
  const split = ["--code-splitting", `--outdir=${folder}`];
  const [parts] = await Promise.all([
    packParts(),
    runProgram(Deno.execPath(), ["bundle", "--quiet", "--platform=deno", ...split, ...entries]),
  ]);
  for (const [name, path] of Object.entries(WORKERS)) {
    await Deno.writeTextFile(`${folder}/${name}`, `import "./${path.replace(/ts$/, "js")}";\n`);
  }
  await finish(folder, parts);
  // Every process keeps a copy of the whole bundle in memory.
  const chunks = [...Deno.readDirSync(folder)].filter(({ name }) => name.endsWith(".js"));
  await runScript("packaging/minify.ts", ...chunks.map(({ name }) => `${folder}/${name}`));
  return folder;
}

/** Runs a build script without the lock file, and returns its stdout. */
export function runScript(path: string, ...args: string[]): Promise<string> {
  return runProgram(Deno.execPath(), ["run", "--quiet", "--allow-all", "--no-lock", path, ...args]);
}

/**
 * The scripts that generate the embedded artifacts, keyed by the placeholder that each artifact
 * replaces. See `server/ports/http/common/embedded_artifact.ts`.
 */
const PARTS: Readonly<Record<string, string>> = {
  $Client$: "packaging/client_module.ts",
  $Dashboard$: "packaging/dashboard.ts",
  $TestBroker$: "packaging/testing_module.ts",
};

/** Builds and compresses the embedded artifacts. */
export async function packParts(): Promise<Readonly<Record<string, string>>> {
  const parts: Record<string, string> = {};
  for (const [name, script] of Object.entries(PARTS)) {
    parts[name] = brotliCompressSync(await runScript(script)).toString("base64");
  }
  return parts;
}

/**
 * Post-processes a bundle. Embeds the artifacts and the commit (`cli/terminal/commit.ts`), strips
 * local paths from package names, and escapes non-ASCII characters. A single non-ASCII character in
 * a file makes V8 keep a copy of the whole source, possibly at two bytes per character.
 *
 * @param parts The result of `packParts()`.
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
      .replaceAll(/\$(?:Client|Dashboard|TestBroker)\$/g, (name) => parts[name]!)
      .replaceAll(/(?:\.\.\/)+[^\s"]*\/npm\/[^\/\s"]+\//g, "npm:");
    await Deno.writeTextFile(`${folder}/${name}`, named.replaceAll(/[^\0-\x7f]/g, escapeOf));
  }
}

function escapeOf(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
}

/** Deno's flags in the executable. Tests pass the same ones to `deno run`. */
export const RUNTIME_FLAGS: readonly string[] = [
  "--quiet",
  "--no-config",
  "--no-check",
  "--allow-all",
  v8Flags,
  // The code cache would be in the temp directory, which other users can write to: see
  // `docs/internals/design/process.md`.
  "--no-code-cache",
];

/**
 * Compiles a bundle to an executable, and runs it if it is for this machine.
 *
 * @param target The Deno target, such as `aarch64-apple-darwin`. Defaults to this machine's.
 */
export async function compile(
  command: CompileCommand,
  folder: string,
  output: string,
  target?: string,
): Promise<void> {
  const args = [
    ...RUNTIME_FLAGS,
    ...(target === undefined ? [] : [`--target=${target}`]),
    ...Object.keys(WORKERS).map((name) => `--include=${folder}/${name}`),
    `--output=${output}`,
    `${folder}/main.js`,
  ];
  const previousMs = modifiedMs(output);
  const warnings = await runCompileCommand(command, args);
  if (warnings !== "") console.error(warnings);
  if (modifiedMs(output) === previousMs) {
    throw new CompileError(
      `${command.path} succeeded, but did not write ${output}. It must honor --output.`,
    );
  }
  if ((target ?? Deno.build.target) === Deno.build.target) await checkExecutable(command, output);
}

/**
 * `deno compile` also succeeds with a runtime that ignores the program, or that is too old for it.
 * Such an executable is deleted, so that it never counts as up to date.
 */
async function checkExecutable(command: CompileCommand, path: string): Promise<void> {
  const run = new Deno.Command(path, { args: ["version"], env: { NO_COLOR: "1" } });
  const { success, stdout, stderr } = await run.output();
  const output = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
  if (success && /^flowmq \d/.test(output)) return;
  await Deno.remove(path);
  throw new CompileError(
    `The executable from ${command.description} does not run FlowMQ, and was deleted. ` +
      `Build it with the runtime (denort) of Deno ${DENO_VERSION} or later. ` +
      `Its "version" command printed:\n\n${output.trimEnd().replaceAll(/^(?=.)/gm, "  ")}`,
  );
}

function modifiedMs(path: string): number | undefined {
  return exists(path) ? Deno.statSync(path).mtime?.getTime() : undefined;
}

async function main(): Promise<void> {
  const command = compileCommand();
  console.error(`Compiling with ${command.description}`);
  const output = `${repositoryRoot}dist/flowmq`;
  const folder = await bundle();
  try {
    await compile(command, folder, output);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
  const { size } = await Deno.stat(output);
  console.log(`dist/flowmq is ready: ${(size / 2 ** 20).toFixed(0)} MiB`);
}

if (import.meta.main) await main().catch(exitOnCompileError);
