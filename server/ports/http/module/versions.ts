/**
 * The client modules that this node serves: its own version and all earlier releases, so a cluster
 * upgrade does not affect programs that import one of them.
 *
 * @module
 */

import { EmbeddedArtifact } from "../common/embedded_artifact.ts";
import type { ClientModules } from "../../../../format/release/embedded_files.ts";
import type { Logger } from "../../../broker/mod.ts";

const packed = new EmbeddedArtifact<ClientModules>("$ClientModules$", "client_module.ts");

/**
 * Returns the bundled client modules.
 *
 * @throws {Error} If they cannot be built.
 */
export function clientModules(log: Logger): Promise<ClientModules> {
  return packed.get(log);
}
