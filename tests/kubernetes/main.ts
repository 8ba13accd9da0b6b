/**
 * `deno task gate run kubernetes [SCENARIO…]`: runs the chart and the manifest with real pods.
 *
 * Builds the images, and then runs itself again in `sandbox.sh`, which has no network access.
 *
 * @module
 */

import { exists } from "../../cli/terminal/paths.ts";
import { compile } from "../../packaging/compile.ts";
import { compileCommand } from "../../packaging/compile_command.ts";
import { runProgram } from "../../packaging/run_program.ts";
import { isUpToDate } from "../../packaging/up_to_date.ts";
import { fromFileUrl, repositoryRoot } from "../paths.ts";
import { succeeds } from "../process/client_programs.ts";
import { latestRelease } from "../released/released_version.ts";
import { toolFlags } from "../tool_flags.ts";
import { KubernetesCluster, PROGRAMS } from "./cluster.ts";
import { buildImages } from "./images.ts";
import { scenarios } from "./scenarios.ts";

/** Set inside the sandbox. */
const DIRECTORY_VARIABLE = "KUBERNETES_TEST_DIRECTORY";

function selectScenarios(args: readonly string[]): readonly string[] {
  const all = Object.keys(scenarios);
  const unknown = args.find((name) => !all.includes(name));
  if (unknown !== undefined) {
    throw new RangeError(`Unknown scenario "${unknown}". Name none, or some of: ${all.join(" ")}`);
  }
  const missing = [...PROGRAMS, "debootstrap", "rclone"]
    .filter((name) => !succeeds(`command -v ${name}`));
  if (missing.length > 0) {
    throw new Error(
      `Programs not found: ${missing.join(" ")}. See docs/internals/testing.md#kubernetes`,
    );
  }
  return args.length === 0 ? all : args;
}

/** Returns the executable of the last release, which is cached across runs. */
async function releasedExecutable(): Promise<string> {
  const path = `${latestRelease.root}flowmq`;
  if (exists(path)) return path;
  // Both versions are compiled by the same command, so that they have the same runtime.
  const build: { bundle(): Promise<string> } = await import(
    `file://${latestRelease.root}packaging/compile.ts`
  );
  const folder = await build.bundle();
  await compile(compileCommand(), folder, path);
  await Deno.remove(folder, { recursive: true });
  return path;
}

async function buildAndEnterSandbox(names: readonly string[]): Promise<number> {
  const current = `${repositoryRoot}dist/flowmq`;
  if (!isUpToDate(current)) await runProgram(Deno.execPath(), ["task", "--quiet", "compile"]);
  const released = await releasedExecutable();
  const directory = await Deno.makeTempDir({ prefix: "flowmq-kubernetes-" });
  await buildImages(`${directory}/images.tar`, { released, current, next: current });
  const self = [Deno.execPath(), "run", "-A", fromFileUrl(new URL(import.meta.url)), ...names];
  const { code } = await new Deno.Command(`${repositoryRoot}tests/kubernetes/sandbox.sh`, {
    args: [directory, ...self],
    env: { [DIRECTORY_VARIABLE]: directory },
  }).spawn().status;
  if (code === 0) await Deno.remove(directory, { recursive: true });
  else console.error(`The logs are in ${directory}, and those of the pods in its var/log/pods.`);
  return code;
}

async function runScenarios(names: readonly string[], directory: string): Promise<number> {
  const cluster = await KubernetesCluster.start(directory, `${directory}/images.tar`);
  for (const name of names) {
    console.log(name);
    try {
      await scenarios[name]!(cluster);
    } catch (error) {
      console.error(error);
      console.error(await cluster.run("kubectl get pods,events --all-namespaces | tail -n 60"));
      return 1;
    }
  }
  console.log("ok");
  return 0;
}

const names = toolFlags(selectScenarios);
const directory = Deno.env.get(DIRECTORY_VARIABLE);
Deno.exit(
  directory === undefined
    ? await buildAndEnterSandbox(names)
    : await runScenarios(names, directory),
);
