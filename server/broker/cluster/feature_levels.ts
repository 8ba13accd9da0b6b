/**
 * Computes the feature level that all nodes accept (`format/feature_level.ts`).
 *
 * A node's level is valid only while it is connected, because it may return with an older version.
 * A disconnected node that is joining or leaving is not waited for, nor is any for a level that a
 * shard has already reached: if it returns too old, its peers reject it.
 *
 * A node with `--hold-upgrade` supports the newest level but announces the previous one. That holds
 * back all peers, even versions that do not know the flag. Once any log has the newest level, a
 * rollback is impossible, and the node announces that level.
 *
 * @module
 */

import { FEATURE_LEVEL, LEVEL_VERSIONS } from "../../queue/mod.ts";
import type { NodeId } from "../../../raft/mod.ts";
import type { PeerState } from "../../../lib/wire/mod.ts";
import type { KnownMembers } from "./members.ts";

/** The level that a node announces. */
export type AnnouncedLevel = Pick<PeerState, "level" | "understands">;

/**
 * The level that a node advertises, given whether it defers the upgrade and the levels of its
 * shards.
 */
export function announcedLevel(
  holds: boolean,
  levels: Iterable<number>,
  heldLevel: number = FEATURE_LEVEL - 1,
): AnnouncedLevel {
  if (!holds || Math.max(0, ...levels) >= FEATURE_LEVEL) return { level: FEATURE_LEVEL };
  return { level: heldLevel, understands: FEATURE_LEVEL };
}

/** The feature levels of all nodes. */
export class FeatureLevels {
  readonly #members: KnownMembers;
  readonly #own: () => number;
  readonly #peerLevels = new Map<NodeId, AnnouncedLevel>();

  /** @param own The level that this node announces. */
  constructor(members: KnownMembers, own: () => number) {
    this.#members = members;
    this.#own = own;
  }

  /** Records the highest level that a peer accepts. */
  record(node: NodeId, announced: AnnouncedLevel): void {
    this.#peerLevels.set(node, announced);
  }

  lost(node: NodeId): void {
    this.#peerLevels.delete(node);
  }

  /** The highest level that a peer supports; `undefined` until it has announced one. */
  of(node: NodeId): number | undefined {
    const announced = this.#peerLevels.get(node);
    return announced && supportedLevelOf(announced);
  }

  /**
   * The highest level that all nodes accept; 0 while a member is disconnected, unless it is joining
   * or leaving.
   */
  get common(): number {
    return this.commonAfter(0);
  }

  /**
   * Like `common`, given a level that a shard has `reached`, which disconnected nodes must support.
   */
  commonAfter(reached: number): number {
    const levels = this.#counted.map((node) => this.#peerLevels.get(node)?.level ?? reached);
    return Math.min(this.#own(), ...levels);
  }

  /** The other nodes whose level counts. */
  get #counted(): readonly NodeId[] {
    const { others, list } = this.#members;
    return others.filter((node) =>
      this.#peerLevels.has(node) || list?.nodes.find(({ id }) => id === node)?.change === undefined
    );
  }

  /**
   * The reason why some node may not support the newest level; `undefined` if all do.
   *
   * @param lost Nodes that are ignored unless they are connected.
   */
  blocker(lost: readonly NodeId[] = []): string | undefined {
    const others = this.#counted.filter((node) =>
      this.#peerLevels.has(node) || !lost.includes(node)
    );
    const unreachableNode = others.find((node) => !this.#peerLevels.has(node));
    if (unreachableNode !== undefined) {
      return `Node ${unreachableNode} is unreachable: all nodes must be up`;
    }
    const old = others.find((node) => this.of(node)! < FEATURE_LEVEL);
    if (old === undefined) return undefined;
    const needed = LEVEL_VERSIONS[FEATURE_LEVEL];
    return `Node ${old} runs a version older than FlowMQ ${needed}: upgrade it first`;
  }
}

/** The highest level that a node supports, even if it defers finalization. */
export function supportedLevelOf({ level, understands = level }: AnnouncedLevel): number {
  return understands;
}
