/**
 * The test broker that this node serves. It has a file of its own, so that the build puts it in a
 * chunk that only a request for it loads.
 *
 * @module
 */

import { EmbeddedArtifact } from "../common/embedded_artifact.ts";
import type { ServedModule } from "../../../../format/release/embedded_files.ts";

export const testBroker: EmbeddedArtifact<ServedModule> = new EmbeddedArtifact(
  "$TestBroker$",
  "testing_module.ts",
);
