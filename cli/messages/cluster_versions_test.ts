import { assertEquals, assertMatch } from "@std/assert";
import type { NodeStatus, ShardStatus } from "../../mod.ts";
import { healthOf, type NodeView } from "../../lib/health/cluster_health.ts";
import { describeUpgradeBlockers, describeVersions, versionsOf } from "./cluster_versions.ts";
import { memoryWarnings, upgradeProblems } from "./upgrade_check.ts";

/** The status fields that a node reports. */
type Word = Partial<NodeStatus> & { readonly level?: number };

const at5: Word = { version: "0.7.0", featureLevelMax: 6, level: 5 };
const at6: Word = { ...at5, level: 6 };
const old: Word = { version: "0.6.0", featureLevelMax: 5, level: 5 };

/** Builds healthy nodes, with `undefined` for an unreachable one. The first node is the leader. */
function viewsOf(words: readonly (Word | undefined)[]): NodeView[] {
  const followers = words.map((word, i) => ({
    nodeId: i + 1,
    state: word === undefined ? "silent" : "current",
    hasVote: true,
    durableIndex: 1,
  })).slice(1);
  return words.map((word, i) => {
    const { level, ...told } = word ?? {};
    const shard = {
      id: 0,
      role: i === 0 ? "leader" : "follower",
      leader: 1,
      term: 1,
      commitIndex: 1,
      appliedIndex: 1,
      ...(level === undefined ? {} : { featureLevel: level }),
      ...(i === 0 && { followers }),
    } as unknown as ShardStatus;
    return {
      id: i + 1,
      address: null,
      status: word &&
        { nodeId: i + 1, peers: [], shards: [shard], ...told } as unknown as NodeStatus,
      isConnected: true,
      isReachable: true,
      refusal: undefined,
    };
  });
}

Deno.test("the status reports the upgrade progress and the nodes that block the next feature level", () => {
  const cases: [words: (Word | undefined)[], versions: string, delays: string[]][] = [
    [[at6, at6, at6], "version 0.7.0, feature level 6", []],
    [[at6, at6, undefined], "version 0.7.0, feature level 6", []],
    [[old, old, old], "version 0.6.0, feature level 5", []],
    [[at5, at5, at5], "version 0.7.0, feature level 5", []],
    [[at5, old, at5], "versions 0.6.0 (node 2), 0.7.0 (nodes 1 and 3), feature level 5", [
      "Feature level 6 is blocked by node 2, until it runs FlowMQ 0.7.0 or later.",
    ]],
    [
      [at5, { version: "0.10.0", featureLevelMax: 6 }, undefined],
      "versions 0.7.0 (node 1), 0.10.0 (node 2), feature level 5",
      [
        "Feature level 6 is blocked by unreachable node 3.",
      ],
    ],
    [[at5, { ...at5, holdsUpgrade: true }, at5], "version 0.7.0, feature level 5", [
      "Feature level 6 is deferred by node 2 (--hold-upgrade), so a rollback is still possible. " +
      "To finalize the upgrade, run: flowmq cluster upgrade finish",
    ]],
  ];
  for (const [words, versions, delays] of cases) {
    const found = versionsOf(viewsOf(words));
    assertEquals([describeVersions(found), describeUpgradeBlockers(found)], [versions, delays]);
  }
});

function problemsOf(...words: (Word | undefined)[]): string[] {
  const views = viewsOf(words);
  return upgradeProblems("0.8.0", healthOf(views), versionsOf(views));
}

Deno.test("the upgrade check fails unless the cluster is finalized at the base level", () => {
  assertEquals(problemsOf(at6, at6, { ...at6, version: "0.8.0" }), []);
  assertEquals(problemsOf(at6, at6, { ...at6, holdsUpgrade: true }), []);
  assertEquals(problemsOf(at5, at5, at5), [
    "the upgrade to 0.7.0 is not finalized (feature level 5): run flowmq cluster upgrade finish",
  ]);
  assertEquals(problemsOf(old, at5, { version: "0.1.0" }), [
    "nodes 1 and 3 cannot be upgraded to 0.8.0 one at a time, which needs 0.7.0 or later",
  ]);
});

Deno.test("every problem that blocks an upgrade is reported", () => {
  assertEquals(problemsOf(at6), []);
  assertEquals(problemsOf(at6, at6, undefined), [
    "node 3 is down: start it first",
    "restarting another node would lose the quorum and make the cluster unavailable",
  ]);
  assertEquals(problemsOf(at6, at6, at6, at6, undefined), ["node 5 is down: start it first"]);
  assertEquals(problemsOf(at6, { ...at6, isDiskLow: true }, at6), [
    "the disk of node 2 is nearly full: free up space",
  ]);
  assertEquals(problemsOf({ version: "9.0.0", featureLevelMax: 90, level: 90 }, at6, at6), [
    "node 1 with version 9.0.0 would be downgraded: this flowmq is 0.8.0, so run the check with " +
    "a newer one",
    "version 0.8.0 is too old for the cluster's data (feature level 90)",
  ]);
});

Deno.test("the upgrade check warns of queues that are above their memory budget", () => {
  const warningOf = (word: Word): string => memoryWarnings(healthOf(viewsOf([word]))).join();
  assertEquals(warningOf({ stateBytes: 5, stateBytesMax: 5 }), "");
  assertMatch(warningOf({ stateBytes: 6, stateBytesMax: 5 }), /^Queues use 6 /);
});
