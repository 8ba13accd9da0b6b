/**
 * The client runtime for Node and Node-compatible platforms.
 *
 * @module
 */

import { systemClock, unrefRuntime } from "./deno_client_runtime.ts";
import { nodeDialers } from "./node_dialers.ts";
import type { ClientRuntime } from "../runtime.ts";

// In Electron windows and jsdom, a timer is a number and does not keep the process alive.
const clock = systemClock((timer) => (timer as { unref?(): void }).unref?.());

/**
 * The default runtime of clients on Node. It keeps the process alive only while operations are
 * pending.
 */
export async function nodeUnrefRuntime(): Promise<ClientRuntime> {
  return unrefRuntime(await nodeDialers(), clock);
}
