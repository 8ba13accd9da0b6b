/**
 * The AMQP port, with amqplib, against RabbitMQ's quorum queues. `RABBITMQ_BIN` names a directory
 * with `rabbitmq-server` and Erlang; without it, the reference is installed from conda-forge.
 *
 * @module
 */

import { processUsage } from "../../../cli/local_cluster/local_processes.ts";
import { type Broker, startFlowMq, startRabbitMq } from "../../amqp/brokers.ts";
import { QUEUE, runLoad } from "../../amqp/load.ts";
import type { AmqpPrograms } from "../../amqp/programs.ts";
import { installUntilExit, sharedAmqplib } from "../amqplib.ts";
import type { Figures, Row } from "../row.ts";

type Workload = (programs: AmqpPrograms, broker: Broker, leader: number) => Promise<Figures>;

let rabbitMq: Promise<AmqpPrograms> | undefined;

async function rabbitMqBin(): Promise<string> {
  return Deno.env.get("RABBITMQ_BIN") ??
    `${(await (rabbitMq ??= installUntilExit(["rabbitmq-server"]))).directory}/conda/bin`;
}

function row(name: string, workload: Workload): Row {
  async function measure(start: () => Promise<Broker>): Promise<Figures> {
    const programs = await sharedAmqplib();
    await using broker = await start();
    await programs.shell(broker.urls).output(`node declare.mjs ${QUEUE}`);
    return await workload(programs, broker, await broker.leaderOf(QUEUE));
  }
  return {
    name,
    async measure(path) {
      const help = await new Deno.Command(path, { args: ["serve", "--help"] }).output();
      const hasPort = new TextDecoder().decode(help.stdout).includes("--amqp");
      return hasPort ? await measure(() => startFlowMq({ path, args: [] })) : {};
    },
    reference: {
      name: "RabbitMQ",
      measure: () => measure(async () => await startRabbitMq(await rabbitMqBin())),
    },
  };
}

export const rows: readonly Row[] = [
  row("amqp-attach", async (programs, { urls }, leader) => {
    const output = await programs.shell(urls, leader).output(`node attach.mjs ${QUEUE} 2000`, 120);
    const { oneChannel, channelEach } = JSON.parse(output);
    return {
      "2,000 consumers on one channel, ms": oneChannel,
      "2,000 consumers on a channel each, ms": channelEach,
    };
  }),
  row("amqp-headers", async (programs, broker, leader) => {
    const run = await runLoad(programs, broker, leader, 4, { hasOwnProperties: true });
    return {
      "messages per second": run.perSecond,
      "broker CPU per message, µs": 1e6 * run.brokerCpuSeconds / run.messages,
      "client CPU per message, µs": 1e6 * run.clientCpuSeconds / run.messages,
      "peak memory of three nodes, MB": processUsage(broker.pids)!.memoryPeakBytes / 1e6,
    };
  }),
];
