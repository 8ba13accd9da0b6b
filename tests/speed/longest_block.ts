/**
 * Measures the longest block of a node's event loop from outside, as the slowest of continuous
 * pings. This works with every release, but only for a node's first thread.
 *
 * @module
 */

/**
 * Runs an operation, and returns the longest time that any of the nodes took to answer a ping
 * meanwhile, in milliseconds. The nodes must not require TLS or a login.
 *
 * @param servers The client addresses of the nodes.
 */
export async function longestBlockMs(
  servers: readonly string[],
  operation: () => Promise<unknown>,
): Promise<number> {
  // On its own thread, so that a busy caller does not count as a blocked node.
  const pinger = new Worker(import.meta.resolve("./ping_worker.ts"), { type: "module" });
  const request = (message: readonly string[] | "stop") =>
    new Promise<number>((resolve, reject) => {
      pinger.onmessage = ({ data }) => typeof data === "number" ? resolve(data) : reject(data);
      pinger.postMessage(message);
    });
  try {
    await request(servers);
    await operation();
    return await request("stop");
  } finally {
    pinger.terminate();
  }
}
