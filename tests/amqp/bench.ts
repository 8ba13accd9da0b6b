/**
 * Runs one amqplib program against FlowMQ and against RabbitMQ's quorum queues, three nodes each.
 * The program has up to 1,000 unconfirmed messages.
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { median } from "../../cli/bench/figures.ts";
import { processUsage } from "../../cli/local_cluster/local_processes.ts";
import { program } from "../process/program.ts";
import { type Broker, startFlowMq, startRabbitMq } from "./brokers.ts";
import { type Load, type LoadFigures, QUEUE, runLoad } from "./load.ts";
import { AmqpPrograms } from "./programs.ts";

const usage = `Usage: deno task bench amqp [options]

  --rabbitmq DIR   The directory with rabbitmq-server and Erlang. Default: install from conda-forge.
  --only NAME      FlowMQ or RabbitMQ.
  --rounds N       Measurements per throughput figure; the median is shown. Default: 3.
  --seconds N      The duration of each measurement. Default: 5.`;

const flags = parseArgs(Deno.args, {
  string: ["rabbitmq", "only", "rounds", "seconds"],
  boolean: ["help"],
  default: { rounds: "3", seconds: "5" },
});
if (flags.help) {
  console.log(usage);
  Deno.exit();
}

/** Measures a broker, and returns its column of the table. */
async function columnOf(broker: Broker): Promise<Record<string, number>> {
  await programs.shell(broker.urls).output(`node declare.mjs ${QUEUE}`);
  const leader = await broker.leaderOf(QUEUE);
  const measure = (load: Load) => runLoad(programs, broker, leader, Number(flags.seconds), load);
  const memory = () => processUsage(broker.pids)!;
  const column: Record<string, number> = { "idle memory, MB": memory().memoryBytes / 1e6 };
  const loads: Record<string, Load> = {
    "at the leader": {},
    "via followers": { viaFollowers: true },
    "topic exchange": { exchange: "amq.topic" },
    "ids and headers": { hasOwnProperties: true },
  };
  for (const [name, load] of Object.entries(loads)) {
    const runs: LoadFigures[] = [];
    for (let round = 0; round < Number(flags.rounds); round++) {
      runs.push(await measure(load));
    }
    const medianOf = (figure: (run: LoadFigures) => number) => median(runs.map(figure));
    column[`${name}: messages/s`] = medianOf((run) => run.perSecond);
    column[`${name}: broker CPU, µs`] = medianOf((run) =>
      1e6 * run.brokerCpuSeconds / run.messages
    );
    column[`${name}: client CPU, µs`] = medianOf((run) =>
      1e6 * run.clientCpuSeconds / run.messages
    );
  }
  const { medianMs, p99Ms } = await measure({ perSecond: 1_000 });
  column["latency at 1,000/s: median, ms"] = medianMs;
  column["latency at 1,000/s: p99, ms"] = p99Ms;
  column["peak memory, MB"] = memory().memoryPeakBytes / 1e6;
  const failover = { perSecond: 1_000, viaFollowers: true, killsLeader: true };
  column["failover pause, ms"] = (await measure(failover)).pauseMs;
  return column;
}

const installsRabbitMq = flags.rabbitmq === undefined && flags.only !== "FlowMQ";
using programs = await AmqpPrograms.install({ conda: installsRabbitMq ? ["rabbitmq-server"] : [] });
const starters = {
  FlowMQ: () => startFlowMq(program),
  RabbitMQ: () => startRabbitMq(flags.rabbitmq ?? `${programs.directory}/conda/bin`),
};
const table: Record<string, Record<string, number>> = {};
for (const [name, start] of Object.entries(starters)) {
  if ((flags.only ?? name) !== name) continue;
  await using broker = await start();
  for (const [row, value] of Object.entries(await columnOf(broker))) {
    (table[row] ??= {})[name] = Number(value.toPrecision(3));
  }
}
console.table(table);
