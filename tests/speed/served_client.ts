/**
 * The client module that a node serves, so that a row measures each executable with its own client.
 *
 * @module
 */

import type { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";

/** Saves the client module in the cluster's directory, and returns its URL. */
export async function saveServedClient(cluster: LocalCluster): Promise<string> {
  // By default, the HTTP port follows the client port.
  const address = cluster.servers[0]!.replace(/\d+$/, (port) => `${Number(port) + 1}`);
  const response = await fetch(`http://${address}/client.js`);
  if (!response.ok) throw new Error(`Cannot fetch the client module: status ${response.status}`);
  const path = `${cluster.directory}/client.mjs`;
  await Deno.writeFile(path, await response.bytes());
  return `file://${path}`;
}
