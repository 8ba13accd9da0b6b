/**
 * One job in flight, beside BullMQ, and the cancellation of jobs. Each executable is measured with
 * the client that it serves. `FLOWMQ_PEER_TOOLS` replaces the directory `dist/peers`.
 *
 * @module
 */

import { LocalCluster } from "../../../cli/local_cluster/local_cluster.ts";
import { allocateAddresses } from "../../loopback.ts";
import type { Plan } from "../../peers/load.ts";
import { medianRate } from "../../peers/results.ts";
import { startRedis } from "../../peers/servers.ts";
import { defaultTools, prepareTools, runLoad } from "../../peers/tools.ts";
import type { Shell } from "../../process/shell.ts";
import type { Figures, Row } from "../row.ts";
import { saveServedClient } from "../served_client.ts";

const CANCELLATIONS = 40_000;

let tools: Promise<Shell> | undefined;

async function oneInFlight(target: Pick<Plan, "client" | "servers" | "module">): Promise<Figures> {
  tools ??= prepareTools(Deno.env.get("FLOWMQ_PEER_TOOLS") ?? defaultTools);
  const plan = { ...target, inFlight: [1], seconds: 3, keepsResults: false };
  return { "jobs per second": medianRate(await runLoad(await tools, plan)) };
}

function oneJobRow(name: string, nodes: number): Row {
  return {
    name,
    async measure(path) {
      const program = { path, args: [] };
      await using cluster = await LocalCluster.start({
        nodes,
        program,
        ...allocateAddresses(nodes),
      });
      const module = await saveServedClient(cluster);
      return await oneInFlight({ client: "flowmq", servers: cluster.servers, module });
    },
    reference: {
      name: "BullMQ",
      async measure() {
        await using redis = await startRedis();
        return await oneInFlight({ client: "bullmq", servers: redis.servers });
      },
    },
  };
}

export const rows: readonly Row[] = [
  oneJobRow("one-job", 1),
  oneJobRow("one-job-replicated", 3),
  {
    name: "cancel",
    async measure(path): Promise<Figures> {
      const { measureCase } = await import("../../process/scaling.ts");
      const figures = await measureCase("cancel", CANCELLATIONS, { path, args: [] });
      return {
        "cancellations per second": figures["items/s"],
        "node CPU per cancellation, µs": figures["CPU µs/item"],
      };
    },
  },
];
