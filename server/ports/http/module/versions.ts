/**
 * The client modules that this node serves: its own version and all earlier releases, so a cluster
 * upgrade does not affect programs that import one of them.
 *
 * @module
 */

import { EmbeddedArtifact } from "../common/embedded_artifact.ts";
import type { Logger } from "../../../broker/mod.ts";

/** The client of one version, in one file. */
export interface ClientModule {
  readonly code: string;
  readonly types: string;
  /**
   * Whether the version is released. Its code then never changes, so clients may cache it
   * indefinitely.
   */
  readonly isReleased: boolean;
}

export interface ClientModules {
  /** The version of this node. */
  readonly newest: string;
  readonly versions: Readonly<Record<string, ClientModule>>;
}

const packed = new EmbeddedArtifact<ClientModules>("$ClientModules$", "client_module.ts");

/**
 * Returns the bundled client modules.
 *
 * @throws {Error} If they cannot be built.
 */
export function clientModules(log: Logger): Promise<ClientModules> {
  return packed.get(log);
}
