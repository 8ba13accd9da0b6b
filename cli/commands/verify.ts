/**
 * `flowmq verify`.
 *
 * @module
 */

import type { ReplicaHash } from "../../mod.ts";
import { clusterCommand } from "../messages/cluster_command.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { alignRight, formatMany, formatRows } from "../terminal/format.ts";
import type { Paint } from "../terminal/terminal.ts";

/**
 * - `same`: matches the majority of replicas;
 * - `differs`: differs from the majority;
 * - `disputed`: the replicas differ, and no state has a majority;
 * - `unknown`: the node reported no hash.
 */
type Verdict = "same" | "differs" | "disputed" | "unknown";

/**
 * Compares the state hashes of all replicas of a shard, and returns a verdict for each.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const replica = (nodeId: number, hash: string | undefined) =>
 *   ({ nodeId, hash, address: null, index: 7, problem: undefined });
 * assertEquals(verdictsOf([replica(1, "a"), replica(2, "b"), replica(3, "a")]), [
 *   "same", "differs", "same",
 * ]);
 * assertEquals(verdictsOf([replica(1, "a"), replica(2, "b"), replica(3, undefined)]), [
 *   "disputed", "disputed", "unknown",
 * ]);
 * ```
 */
export function verdictsOf(replicas: readonly ReplicaHash[]): Verdict[] {
  const byState = Map.groupBy(replicas.filter(({ hash }) => hash !== undefined), stateOf);
  const isMajority = (state: string): boolean =>
    byState.size === 1 || byState.get(state)!.length * 2 > replicas.length;
  const hasMajority = byState.keys().some(isMajority);
  return replicas.map((replica) => {
    if (replica.hash === undefined) return "unknown";
    if (!hasMajority) return "disputed";
    return isMajority(stateOf(replica)) ? "same" : "differs";
  });
}

/**
 * The value to compare: two hashes are comparable only if they were taken at the same log index.
 */
function stateOf({ hash, index }: ReplicaHash): string {
  return `${index} ${hash}`;
}

function paintVerdict(verdict: Verdict, problem: string | undefined, paint: Paint): string {
  switch (verdict) {
    case "same":
      return paint.green("same");
    case "differs":
      return paint.red("DIFFERS from the majority");
    case "disputed":
      return paint.red("DIFFERS, with no majority");
    case "unknown":
      return paint.yellow(`unknown: ${problem}`);
  }
}

function summary(verdicts: readonly Verdict[], shards: number, paint: Paint): string {
  const count = (...kinds: Verdict[]): number =>
    verdicts.filter((verdict) => kinds.includes(verdict)).length;
  const differing = count("differs", "disputed");
  const unknown = count("unknown");
  const parts = [
    ...(differing > 0 ? [paint.red(`${formatMany(differing, "replica")} differing`)] : []),
    ...(unknown > 0 ? [paint.yellow(`${formatMany(unknown, "replica")} not reporting`)] : []),
    ...(differing + unknown === 0 ? [paint.green("all identical")] : []),
  ];
  return `${formatMany(shards, "shard")}, ${formatMany(verdicts.length, "replica")}: ` +
    parts.join(", ");
}

interface JudgedReplica extends ReplicaHash {
  readonly shard: number;
  readonly verdict: Verdict;
}

function jsonOf({ shard, nodeId: node, address, verdict, ...replica }: JudgedReplica): object {
  const { index = null, hash = null, problem = null } = replica;
  return { shard, node, address, index, hash, verdict, problem };
}

function tableLines(replicas: readonly JudgedReplica[], paint: Paint): string[] {
  const rows = replicas.map(({ shard, nodeId, address, index, hash, verdict, problem }) => ({
    shard: alignRight(shard),
    node: alignRight(nodeId),
    address: address ?? "unknown",
    index: index ?? alignRight("-"),
    hash: hash ?? "-",
    verdict: paintVerdict(verdict, problem, paint),
  }));
  return formatRows(rows, paint);
}

export const verify = clusterCommand({
  name: "verify",
  summary: "Check that all replicas have the same state",
  synonyms: ["compare", "cluster verify", "cluster check"],
  description: [
    "Appends a marker to each shard's log, and every node hashes its replica's state at that " +
    "marker. Replicas apply the same log, so their hashes must match. It is safe to run at " +
    "any time, and costs about as much as a snapshot.",
    "The exit code is 0 if all replicas of all shards match, and 1 if one differs or does " +
    "not respond. Nodes of different versions may differ without any fault. Otherwise a " +
    "difference indicates a bug or faulty memory: stop the node, move its data directory " +
    "aside and restart it, and it recovers its state from the others. Keep that directory: " +
    "if a disk was restored from a snapshot, it may hold the only copy of confirmed " +
    "messages.",
  ],
  examples: {
    "flowmq verify": "Compare all replicas.",
    "flowmq verify --json | jq 'select(.verdict != \"same\")'": "Show only the problems.",
  },

  async run(_, client, { interrupted: signal, stdout: { paint } }) {
    const comparisons = await client.cluster.compareReplicas({ signal });
    const judged = comparisons.flatMap(({ shard, replicas }) =>
      verdictsOf(replicas).map((verdict, i) => ({ ...replicas[i]!, shard, verdict }))
    );
    const verdicts = judged.map(({ verdict }) => verdict);
    const allMatch = verdicts.every((verdict) => verdict === "same");
    return {
      json: judged.map(jsonOf),
      text: [summary(verdicts, comparisons.length, paint), "", ...tableLines(judged, paint)],
      exitCode: allMatch ? ExitCode.ok : ExitCode.failed,
    };
  },
});
