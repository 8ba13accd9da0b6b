/**
 * Computes the feature level that all nodes accept (`format/feature_level.ts`), and decides which
 * peers are too old.
 *
 * A node's level is valid only while it is connected, because it may return with an older version.
 * A disconnected node that is joining or leaving is not waited for, nor is any for a level that a
 * shard has already reached: if it returns too old, its peers reject it.
 *
 * A node with `--hold-upgrade` supports the newest level but announces the previous one, which
 * holds back all peers. Once any log has the newest level, a rollback is impossible, and the node
 * announces that level.
 *
 * @module
 */

import { FEATURE_LEVEL, LEVEL_VERSIONS } from "../../queue/mod.ts";
import type { NodeId } from "../../../raft/mod.ts";
import type { PeerState } from "../../../lib/wire/mod.ts";
import { baseLevelOf, type NodeConfig } from "../common/config.ts";
import type { KnownMembers } from "./members.ts";

/** The level that a node announces. */
export type AnnouncedLevel = Pick<PeerState, "level" | "understands">;

/** The level that a node announces, given the highest level that its shards have `reached`. */
export function announcedLevel(
  config: Pick<NodeConfig, "holdsUpgrade" | "heldLevel">,
  reached: number,
): AnnouncedLevel {
  const { holdsUpgrade, heldLevel = FEATURE_LEVEL - 1 } = config;
  const level = Math.max(heldLevel, baseLevelOf(config), reached);
  if (!holdsUpgrade || level >= FEATURE_LEVEL) return { level: FEATURE_LEVEL };
  return { level, understands: FEATURE_LEVEL };
}

/**
 * The reason to reject a peer; `undefined` if it is compatible.
 *
 * A peer that defers the base level still allows a rollback, which this node would end by raising
 * the level. Once a shard has `reached` that level, such a peer has only not replayed its log yet.
 */
export function whyTooOld(
  node: NodeId,
  announced: AnnouncedLevel,
  baseLevel: number,
  reached: number,
): string | undefined {
  const supported = supportedLevelOf(announced);
  if (supported < baseLevel) {
    return `Node ${node} runs a version older than FlowMQ ${LEVEL_VERSIONS[baseLevel]}, which ` +
      "has no rolling upgrade to this version: stop all nodes, upgrade them, and start them, " +
      "or start the upgraded node with its previous version";
  }
  if (supported < reached) {
    return `Node ${node} runs a version that is too old for the cluster's data: upgrade it to ` +
      `FlowMQ ${LEVEL_VERSIONS[reached]} or later`;
  }
  if (Math.max(announced.level, reached) >= baseLevel) return undefined;
  return `Node ${node} defers the upgrade to FlowMQ ${LEVEL_VERSIONS[baseLevel]} ` +
    "(--hold-upgrade). Finalize it before the next upgrade, with: flowmq cluster upgrade finish";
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

  /** Whether every member is connected, unless it is joining or leaving. */
  get areAllConnected(): boolean {
    return this.#counted.every((node) => this.#peerLevels.has(node));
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
function supportedLevelOf({ level, understands = level }: AnnouncedLevel): number {
  return understands;
}
