/**
 * Selects the released or the current version at each start of a node.
 *
 * @module
 */

import type { LocalNodeSettings } from "../../cli/local_cluster/local_node.ts";
import type { SelfCommand } from "../../cli/local_cluster/self_command.ts";
import { program } from "../process/program.ts";
import { latestRelease } from "./released_version.ts";

/** The version of each node. The default is the released one. */
export class Versions {
  readonly #today = new Set<number>();
  readonly #holdsUpgrade: boolean;

  /** @param options With `holdsUpgrade`, the nodes of the current version defer finalization. */
  constructor({ holdsUpgrade = false }: { readonly holdsUpgrade?: boolean } = {}) {
    this.#holdsUpgrade = holdsUpgrade;
  }

  /** For `LocalCluster`, which calls it at each start of a node. */
  readonly adapt = (settings: LocalNodeSettings): LocalNodeSettings => {
    const programOf = (): SelfCommand =>
      this.#today.has(settings.id) ? program : latestRelease.program;
    const holds = (): boolean => this.#holdsUpgrade && this.#today.has(settings.id);
    return {
      ...settings,
      get serveArguments() {
        return [...settings.serveArguments, ...holds() ? ["--hold-upgrade"] : []];
      },
      get program() {
        return programOf();
      },
    };
  };

  /** Sets the version that a node runs from its next start. */
  set(node: number, version: "released" | "today"): void {
    if (version === "today") this.#today.add(node);
    else this.#today.delete(node);
  }
}
