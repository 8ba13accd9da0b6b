/**
 * The directory in which the load runs. It holds the npm packages of the other queues, and the
 * bundled load with this checkout's client.
 *
 * @module
 */

import { exists } from "../../cli/terminal/paths.ts";
import { repositoryRoot } from "../paths.ts";
import { Shell } from "../process/shell.ts";
import type { Plan } from "./load.ts";
import type { Run } from "./results.ts";

export const defaultTools = `${repositoryRoot}dist/peers`;

export const packages = { "bullmq": "6.9.14", "ioredis": "6.2.0", "pg-boss": "12.45.0" };

const installSeconds = 600;

/**
 * Installs what the directory lacks. A complete directory needs no network.
 *
 * @returns A shell in the directory.
 */
export async function prepareTools(directory: string): Promise<Shell> {
  await Deno.mkdir(directory, { recursive: true });
  const path = await Deno.realPath(directory);
  const shell = Shell.withoutProgram(path, {});
  if (Object.entries(packages).some(([name, version]) => installed(path, name) !== version)) {
    console.log(`Installing ${Object.keys(packages).join(", ")} from npm`);
    const manifest = { private: true, dependencies: packages };
    await Deno.writeTextFile(`${path}/package.json`, JSON.stringify(manifest));
    await shell.output("npm install --no-audit --no-fund", installSeconds);
  }
  await shell.output(
    `cd '${repositoryRoot}' && '${Deno.execPath()}' bundle --quiet --platform=deno ` +
      `'--output=${path}/load.mjs' tests/peers/load.ts`,
    installSeconds,
  );
  return shell;
}

/** Runs the load in a shell of {@linkcode prepareTools}. Returns one run for each load. */
export async function runLoad(
  shell: Shell,
  plan: Plan,
  interrupted: Promise<never> = new Promise(() => {}),
): Promise<Run[]> {
  await using load = shell.start(`exec node load.mjs '${JSON.stringify(plan)}'`);
  const { code, stdout, stderr } = await Promise.race([
    load.result(120 + 20 * plan.seconds),
    interrupted,
  ]);
  if (code !== 0) throw new Error(`The load failed on ${plan.client}: ${stderr}`);
  return JSON.parse(stdout) as Run[];
}

/** The installed version of a package. */
function installed(directory: string, name: string): string | undefined {
  const path = `${directory}/node_modules/${name}/package.json`;
  return exists(path) ? JSON.parse(Deno.readTextFileSync(path)).version : undefined;
}
