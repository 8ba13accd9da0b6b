/**
 * The client runtime for Node and Node-compatible platforms.
 *
 * @module
 */

import { quietRuntime } from "./deno_client_runtime.ts";
import { nodeDialers } from "./node_dialers.ts";
import type { ClientRuntime } from "../runtime.ts";

/** The default runtime of clients. */
export async function nodeQuietRuntime(): Promise<ClientRuntime> {
  // In Electron windows and jsdom, a timer is a number and does not keep the process alive.
  return quietRuntime(await nodeDialers(), (timer) => (timer as { unref?(): void }).unref?.());
}
