/**
 * `deno task bench`: runs a benchmark by its name, or else `flowmq bench` from the sources.
 *
 * @module
 */

import { describeTools, runTool, script, type Tool } from "./tools.ts";

export const BENCHMARKS: Readonly<Record<string, Tool>> = {
  compare: script("This version against older executables (--help)", "tests/speed/main.ts"),
  jobs: script("Jobs against BullMQ and pg-boss; updates docs/ (--help)", "tests/peers/main.ts"),
  chart: script("Regenerates docs/guide/jobs.svg from jobs.json", "tests/peers/chart.ts"),
  amqp: script("AMQP against RabbitMQ (--help)", "tests/amqp/bench.ts"),
  restart: script(
    "A restart with a backlog (--gigabytes N, --keyed N)",
    "tests/faults/restart_time.ts",
  ),
  outbox: script("The outbox relay with PostgreSQL and SQLite", "tests/outbox/bench.ts"),
  definitions: script("Applying a definitions file (--queues N)", "tests/definitions/bench.ts"),
  parsers: script("Each parser at and above its limit", "tests/speed/parsers/main.ts"),
};

const USAGE = `Usage: deno task bench [NAME] [flags]

${describeTools(BENCHMARKS)}
`;

async function main([name = "--", ...flags]: readonly string[]): Promise<number> {
  if (Object.hasOwn(BENCHMARKS, name)) return await runTool(BENCHMARKS[name]!, flags);
  if (!name.startsWith("-")) {
    console.error(`Unknown benchmark "${name}".\n\n${USAGE}`);
    return 2;
  }
  if (name === "--help" || name === "-h") console.log(`${USAGE}\nWithout a name:\n`);
  return await runTool(script("flowmq bench", "main.ts", "bench"), Deno.args);
}

if (import.meta.main) Deno.exit(await main(Deno.args));
