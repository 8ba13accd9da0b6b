/**
 * The systems that the job benchmark compares.
 *
 * @module
 */

import type { SelfCommand } from "../../cli/local_cluster/self_command.ts";
import type { Shell } from "../process/shell.ts";
import { type ClientName, clientSettings, resultSettings } from "./clients.ts";
import type { SystemResult } from "./results.ts";
import {
  postgresSettings,
  redisSettings,
  type Servers,
  startFlowMq,
  startPostgres,
  startRedis,
  withPostgresPath,
} from "./servers.ts";
import { packages } from "./tools.ts";

export interface System extends Omit<SystemResult, "loads"> {
  readonly client: ClientName;
  start(): Promise<Servers>;
}

/**
 * Lists the systems with their installed versions. Fails if a server is not installed. Only FlowMQ
 * and BullMQ are compared with results kept.
 */
export async function describeSystems(
  program: SelfCommand,
  shell: Shell,
  keepsResults: boolean,
): Promise<System[]> {
  const settings = { ...clientSettings, ...(keepsResults && resultSettings) };
  const flowmq = [program.path, ...program.args].map((word) => `'${word}'`).join(" ");
  const flowmqVersion = (await shell.output(`${flowmq} --version`)).trim().replace(/^flowmq /, "");
  const versionOf = async (line: string): Promise<string> =>
    /\d+(\.\d+)+/.exec(await shell.output(line))![0];
  const systems: System[] = [
    ...[1, 3].map((nodes): System => ({
      name: "FlowMQ",
      setup: nodes === 1 ? "1 node" : `${nodes} nodes`,
      versions: { flowmq: flowmqVersion },
      settings: { server: "defaults", client: settings.flowmq },
      client: "flowmq",
      start: () => startFlowMq(program, nodes),
    })),
    {
      name: "BullMQ",
      setup: "1 Redis",
      versions: {
        bullmq: packages.bullmq,
        ioredis: packages.ioredis,
        redis: await versionOf("redis-server --version"),
      },
      settings: { server: redisSettings, client: settings.bullmq },
      client: "bullmq",
      start: startRedis,
    },
  ];
  if (keepsResults) return systems;
  return [
    ...systems,
    {
      name: "pg-boss",
      setup: "1 PostgreSQL",
      versions: {
        "pg-boss": packages["pg-boss"],
        "postgresql": await versionOf(`${withPostgresPath} postgres --version`),
      },
      settings: { server: postgresSettings, client: settings["pg-boss"] },
      client: "pg-boss",
      start: startPostgres,
    },
  ];
}
