/**
 * The client module that a node serves, so that a row measures each executable with its own client.
 *
 * @module
 */

/** Saves the client module in the cluster's directory, and returns its URL. */
export async function saveServedClient(
  cluster: { readonly servers: readonly string[]; readonly directory: string },
): Promise<string> {
  // By default, the HTTP port follows the client port.
  const address = cluster.servers[0]!.replace(/\d+$/, (port) => `${Number(port) + 1}`);
  const response = await fetch(`http://${address}/client.js`);
  if (!response.ok) throw new Error(`Cannot fetch the client module: status ${response.status}`);
  const path = `${cluster.directory}/client.mjs`;
  await Deno.writeFile(path, await response.bytes());
  return `file://${path}`;
}
