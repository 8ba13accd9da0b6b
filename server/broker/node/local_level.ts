/**
 * Tracks the feature level that this node announces, and detects peers that are too old for its
 * logs.
 *
 * @module
 */

import { FEATURE_LEVEL, LEVEL_VERSIONS } from "../../queue/mod.ts";
import type { NodeId } from "../../../raft/mod.ts";
import {
  type AnnouncedLevel,
  announcedLevel,
  supportedLevelOf,
} from "../cluster/feature_levels.ts";

export class LocalLevel {
  readonly #holds: boolean;
  readonly #levels: () => Iterable<number>;
  readonly #heldLevel: number | undefined;
  #announced: AnnouncedLevel;

  /**
   * @param holds Whether this node defers finalization of an upgrade.
   * @param levels The applied feature levels of its shards.
   * @param heldLevel The level to stay at, if not the previous one.
   */
  constructor(holds: boolean, levels: () => Iterable<number>, heldLevel?: number) {
    this.#holds = holds;
    this.#heldLevel = heldLevel;
    this.#levels = levels;
    this.#announced = announcedLevel(holds, [], heldLevel);
  }

  /** The announced level. */
  get announced(): AnnouncedLevel {
    return this.#announced;
  }

  /**
   * Checks whether a shard has reached the deferred level. Returns whether the announced level
   * changed.
   */
  check(): boolean {
    if (this.#announced.level === FEATURE_LEVEL) return false;
    this.#announced = announcedLevel(this.#holds, this.#levels(), this.#heldLevel);
    return this.#announced.level === FEATURE_LEVEL;
  }

  /** The reason to reject a peer; `undefined` if it supports the level of this node's logs. */
  whyTooOld(node: NodeId, announced: AnnouncedLevel): string | undefined {
    const level = Math.max(0, ...this.#levels());
    if (supportedLevelOf(announced) >= level) return undefined;
    return `Node ${node} runs a version that is too old for the cluster's data: upgrade it to ` +
      `FlowMQ ${LEVEL_VERSIONS[level]} or later`;
  }
}
