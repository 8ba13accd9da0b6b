/**
 * The feature level that this node tells others, and whether they are too old for what its logs have.
 *
 * @module
 */

import { FEATURE_LEVEL, LEVEL_VERSIONS } from "../../queue/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import { type ToldLevel, toldLevel, understoodBy } from "../cluster/feature_levels.ts";

/** See the module comment. */
export class OwnLevel {
  readonly #holds: boolean;
  readonly #levels: () => Iterable<number>;
  readonly #heldLevel: number | undefined;
  #told: ToldLevel;

  /**
   * @param holds Whether this node holds an upgrade off.
   * @param levels Those of its shards, as far as it has applied their logs.
   * @param heldLevel The level that it holds, if not that of the previous release.
   */
  constructor(holds: boolean, levels: () => Iterable<number>, heldLevel?: number) {
    this.#holds = holds;
    this.#heldLevel = heldLevel;
    this.#levels = levels;
    this.#told = toldLevel(holds, [], heldLevel);
  }

  /** What others are told. */
  get told(): ToldLevel {
    return this.#told;
  }

  /** Looks whether a log has by now what this node holds off. Returns whether there is something else to tell. */
  check(): boolean {
    if (this.#told.level === FEATURE_LEVEL) return false;
    this.#told = toldLevel(this.#holds, this.#levels(), this.#heldLevel);
    return this.#told.level === FEATURE_LEVEL;
  }

  /** Why another node cannot take part; `undefined` if it understands what the logs of this one have. */
  whyTooOld(node: NodeId, told: ToldLevel): string | undefined {
    const level = Math.max(0, ...this.#levels());
    if (understoodBy(told) >= level) return undefined;
    return `Node ${node} has a version that is too old for what the cluster has stored: start it with FlowMQ ` +
      `${LEVEL_VERSIONS[level]} or later`;
  }
}
