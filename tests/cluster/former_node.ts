/**
 * A node that has left, for tests that need a removal which succeeds and changes nothing.
 *
 * @module
 */

import { freePorts } from "../../cli/local_cluster/ports.ts";
import { type Client, coreOf } from "../../client/client.ts";
import { until } from "../waiting.ts";

/** Assigns the next node ID to a node that never starts, and removes that node. */
export async function addFormerNode(admin: Client): Promise<void> {
  await until("there is a list", async () => (await admin.cluster.nodes()).length > 0);
  const peerAddress = `127.0.0.1:${freePorts(1)[0]!.peer}`;
  const request = { kind: "joinCluster", peerAddress, incarnation: "former" } as const;
  const { node } = await coreOf(admin).shards.request("join", request, {});
  await admin.cluster.removeNode(node);
  await until(
    "it has left",
    async () => (await admin.cluster.nodes()).every(({ nodeId }) => nodeId !== node),
  );
}
