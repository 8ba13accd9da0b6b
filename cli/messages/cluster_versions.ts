/**
 * The progress of a rolling upgrade: node versions, the current feature level and what blocks the
 * next one.
 *
 * @module
 */

import type { NodeStatus } from "../../mod.ts";
import { LEVEL_VERSIONS } from "../../format/feature_level.ts";
import type { NodeView } from "../../lib/health/cluster_health.ts";
import { formatNodeIds } from "../../lib/text/counts.ts";

/** A node that blocks or defers the next feature level. */
export interface UpgradeBlocker {
  readonly node: number;
  readonly why: "away" | "too old" | "holds it off" | "over budget";
}

export interface ClusterVersions {
  /** The nodes that run each version, oldest version first. */
  readonly nodesOf: ReadonlyMap<string, readonly number[]>;
  /** The feature level that all shards have reached, or `undefined` if no node reports one. */
  readonly level: number | undefined;
  /**
   * The highest level that any node supports, or `undefined` if the cluster has already reached it.
   */
  readonly next: number | undefined;
  /** The nodes that block the next level. */
  readonly delays: readonly UpgradeBlocker[];
}

/** Orders versions from oldest to newest. */
export function compareVersions(a: string, b: string): number {
  return a.localeCompare(b, "en", { numeric: true });
}

export function isOverBudget({ stateBytes = 0, stateBytesMax = Infinity }: NodeStatus): boolean {
  return stateBytes > stateBytesMax;
}

/** Derives the upgrade progress from the node statuses. */
export function versionsOf(views: readonly NodeView[]): ClusterVersions {
  const statuses = views.flatMap(({ status }) => status ?? [])
    .sort((a, b) => compareVersions(a.version, b.version));
  const byVersion = Map.groupBy(statuses, ({ version }) => version);
  const level = levelOf(statuses);
  const newest = Math.max(0, ...statuses.map(({ featureLevelMax }) => featureLevelMax));
  const next = level !== undefined && level < newest ? newest : undefined;
  return {
    nodesOf: new Map(Array.from(byVersion, ([version, nodes]) => [
      version,
      nodes.map(({ nodeId }) => nodeId).sort((a, b) => a - b),
    ])),
    level,
    next,
    delays: next === undefined ? [] : views.flatMap(({ id: node, status }): UpgradeBlocker[] => {
      if (status === undefined) return [{ node, why: "away" }];
      if (status.featureLevelMax < next) return [{ node, why: "too old" }];
      if (status.holdsUpgrade) return [{ node, why: "holds it off" }];
      return isOverBudget(status) ? [{ node, why: "over budget" }] : [];
    }),
  };
}

/**
 * Returns the lowest level of any shard. Replicas may lag, so a shard's level is that of its most
 * advanced replica.
 */
function levelOf(statuses: readonly NodeStatus[]): number | undefined {
  const levels = new Map<number, number>();
  for (const { id, featureLevel } of statuses.flatMap(({ shards }) => shards)) {
    if (featureLevel !== undefined) levels.set(id, Math.max(featureLevel, levels.get(id) ?? 0));
  }
  return levels.size === 0 ? undefined : Math.min(...levels.values());
}

/** Returns a summary such as `version VERSION, feature level 6`. */
export function describeVersions({ nodesOf, level }: ClusterVersions): string {
  if (nodesOf.size === 0) return "no node reports its version";
  const versions = nodesOf.size === 1
    ? `version ${[...nodesOf.keys()][0]}`
    : `versions ${
      Array.from(nodesOf, ([version, nodes]) => `${version} (${formatNodeIds(nodes)})`).join(", ")
    }`;
  return level === undefined ? versions : `${versions}, feature level ${level}`;
}

/** Explains what blocks the next feature level, and how to proceed. */
export function describeUpgradeBlockers({ next, delays }: ClusterVersions): string[] {
  if (next === undefined) return [];
  const nodes = (why: UpgradeBlocker["why"]) => {
    return delays.filter((delay) => delay.why === why).map(({ node }) => node);
  };
  const [old, unreachableIds, deferring] = [nodes("too old"), nodes("away"), nodes("holds it off")];
  const blockedBy = `Feature level ${next} is blocked by`;
  const lines: string[] = [];
  if (old.length > 0) {
    const since = LEVEL_VERSIONS[next];
    const needed = since === undefined
      ? "the same version as the other nodes"
      : `FlowMQ ${since} or later`;
    lines.push(
      `${blockedBy} ${formatNodeIds(old)}, until ${
        old.length === 1 ? "it runs" : "they run"
      } ${needed}.`,
    );
  }
  if (unreachableIds.length > 0) {
    lines.push(`${blockedBy} unreachable ${formatNodeIds(unreachableIds)}.`);
  }
  if (deferring.length > 0) {
    lines.push(
      `Feature level ${next} is deferred by ${
        formatNodeIds(deferring)
      } (--hold-upgrade), so a rollback ` +
        "is still possible. To finalize the upgrade, run: flowmq cluster upgrade finish",
    );
  }
  if (nodes("over budget").length > 0) {
    lines.push(
      `Feature level ${next} is deferred while queues exceed their memory budget, so a rollback is ` +
        "still possible. Drain them or raise --memory-limit, or run: flowmq cluster upgrade finish",
    );
  }
  return lines;
}

/**
 * How to get past unreachable nodes that block the next feature level; `undefined` if there are
 * none.
 */
export function lostNodeAdvice({ delays }: ClusterVersions): string | undefined {
  const unreachableIds = delays.filter(({ why }) => why === "away").map(({ node }) => node);
  if (unreachableIds.length === 0) return undefined;
  const finish = `flowmq cluster upgrade finish --lost ${unreachableIds.join(",")}`;
  return `To continue without ${formatNodeIds(unreachableIds)}, run flowmq cluster ` +
    `replace or remove first, or ${finish}.`;
}
