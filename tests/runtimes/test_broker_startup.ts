/**
 * Measures the test broker's import and start times with the npm package, in fresh processes:
 *
 * ```sh
 * deno run -A --no-lock packaging/npm/build.ts
 * deno run -A tests/runtimes/test_broker_startup.ts [PROGRAM...]
 * ```
 *
 * The programs default to `deno`, `node` and `bun` on the PATH.
 *
 * @module
 */

import { repositoryRoot } from "../paths.ts";

const PROCESSES = 15;

const STEPS = ["import the client", "import ./testing", "first start", "later starts"];

/** Prints the milliseconds of each step. */
const program = `
const times = [];
async function timed(step) {
  const startMs = performance.now();
  const result = await step();
  times.push(performance.now() - startMs);
  return result;
}
await timed(() => import("@flowmq/flowmq"));
const { startTestBroker } = await timed(() => import("@flowmq/flowmq/testing"));
for (let i = 0; i < 6; i++) await (await timed(startTestBroker)).close();
console.log(JSON.stringify([...times.slice(0, 3), times.slice(3).sort((a, b) => a - b)[2]]));
`;

async function run(command: string, args: string[], cwd: string): Promise<string> {
  const { success, stdout } = await new Deno.Command(command, { args, cwd, stderr: "inherit" })
    .output();
  if (!success) throw new Error(`${command} ${args.join(" ")} failed`);
  return new TextDecoder().decode(stdout);
}

const project = await Deno.makeTempDir({ prefix: "flowmq-startup-" });
try {
  await Deno.mkdir(`${project}/node_modules/@flowmq`, { recursive: true });
  await run("cp", ["-R", `${repositoryRoot}dist/npm`, "node_modules/@flowmq/flowmq"], project);
  await Deno.writeTextFile(`${project}/package.json`, '{"dependencies":{"@flowmq/flowmq":"*"}}');
  await Deno.writeTextFile(`${project}/start.mjs`, program);
  const table: Record<string, Record<string, number>> = {};
  for (const command of Deno.args.length > 0 ? Deno.args : ["deno", "node", "bun"]) {
    const [version] = /\d+\.\d+\.\d+/.exec(await run(command, ["--version"], project))!;
    const runs: number[][] = [];
    for (let i = 0; i < PROCESSES; i++) {
      runs.push(JSON.parse(await run(command, ["start.mjs"], project)));
    }
    const median = (step: number) =>
      Math.round(runs.map((times) => times[step]!).sort((a, b) => a - b)[PROCESSES >> 1]!);
    table[`${command.split("/").at(-1)} ${version}`] = Object.fromEntries(
      STEPS.map((name, step) => [name, median(step)]),
    );
  }
  console.table(table);
} finally {
  await Deno.remove(project, { recursive: true });
}
