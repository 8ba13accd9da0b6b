/**
 * The owners that admission refuses, and the quotas that do not fit, for findings and metrics.
 *
 * @module
 */

import type { QuotaUse, Verdict } from "../../format/resources.ts";
import { withLargestQueues } from "../text/memory_use.ts";
import { formatBytes } from "../text/sizes.ts";
import type { NodeStatus } from "../wire/mod.ts";

/** One verdict for each owner and resource, although several shards and nodes may report it. */
export function blockedOwners(statuses: readonly NodeStatus[]): Verdict[] {
  const all = statuses.flatMap((node) => [node, ...node.shards]).flatMap(({ blocked = [] }) =>
    blocked
  );
  const groups = Map.groupBy(
    all,
    ({ resource, owner }) => `${resource} ${owner.kind} ${owner.name}`,
  );
  return Array.from(groups.values(), ([first]) => withLargestOfTenant(first!, statuses));
}

/** A leader ranks only its own shard, so the tenant's largest queue may be unknown to it. */
function withLargestOfTenant(verdict: Verdict, statuses: readonly NodeStatus[]): Verdict {
  if (verdict.owner.kind !== "tenant" || verdict.resource !== "memory") return verdict;
  const parts = statuses[0]!.shards.flatMap(({ largestQueues = [] }) => largestQueues)
    .filter(({ tenant }) => tenant?.policy === verdict.owner.name);
  const whole = { totalBytes: verdict.used, isComplete: true };
  return { ...verdict, fix: withLargestQueues(verdict.fix, parts, whole) };
}

export function describeBlocked({ owner: { kind, name }, problem, fix }: Verdict): string {
  // A cluster without users has one nameless user.
  if (name === "") return `Blocked: ${problem}. ${fix}.`;
  return `Blocked ${kind} ${kind === "node" ? name : JSON.stringify(name)}: ${problem}. ${fix}.`;
}

/** One warning for each resource whose stated quotas were scaled down. */
export function scaledQuotaProblems(quotas: readonly QuotaUse[]): string[] {
  const scaled = quotas.filter(({ statedQuota }) => statedQuota !== undefined);
  return Array.from(Map.groupBy(scaled, ({ resource }) => resource), ([resource, [first]]) => {
    const { policy, quota, statedQuota } = first!;
    return `The ${resource} quotas do not fit, so the largest are scaled down: policy "${policy}" gets ` +
      `${formatBytes(quota)} instead of ${
        formatBytes(statedQuota!)
      }. Lower --${resource}-quota, or ` +
      (resource === "memory" ? "raise --memory-limit." : "enlarge the disks.");
  });
}

/** Formats a tenant's use against its quota, if it has one. */
export function formatQuotaUse({ used, quota }: QuotaUse): string {
  return formatBytes(used) + (quota > 0 ? ` of ${formatBytes(quota)}` : "");
}
