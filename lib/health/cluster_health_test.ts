import { assertEquals, assertMatch } from "@std/assert";
import type { NodeStatus, ShardStatus } from "../wire/mod.ts";
import { type ClusterHealth, healthOf, type NodeView } from "./cluster_health.ts";
import { firstToExpire, overdueAtMs } from "./expiry.ts";
import { findingsOf, findingsOfMap } from "./findings.ts";
import { localFaultTolerance } from "./quorum.ts";

/** The status that one node reports. */
interface Word {
  /** The leader that the node reports for each shard. */
  readonly leaders?: readonly number[];
  /** Its followers' states in the shards that it leads. */
  readonly followers?: Readonly<Record<number, string>>;
  /** The nodes that this node has no connection to. */
  readonly apart?: readonly number[];
  /** The number of committed entries that the node has yet to apply. */
  readonly lag?: number;
  readonly role?: string;
  /** The id of a follower that this node reports as a non-voter in the shards that it leads. */
  readonly voteless?: number;
  readonly voterSets?: readonly (readonly number[])[];
  readonly status?: Partial<NodeStatus>;
}

const all = { 1: "current", 2: "current", 3: "current" };

function statusOf(nodeId: number, word: Word): NodeStatus {
  const {
    leaders = [1],
    followers = all,
    apart = [],
    lag = 0,
    role = "follower",
    voteless,
    voterSets = [
      [...new Set([1, 2, 3, ...Object.keys(followers).map(Number)])].filter((id) =>
        id !== voteless
      ),
    ],
  } = word;
  const shards = leaders.map((leader, id): ShardStatus => ({
    id,
    role: leader === nodeId ? "leader" : role,
    leader,
    term: 1,
    commitIndex: 10_000,
    appliedIndex: 10_000 - lag,
    lastIndex: 10_000,
    durableIndex: 10_000,
    logBytes: 0,
    sessions: 0,
    voterSets,
    ...(leader === nodeId && {
      followers: Object.entries(followers).map(([node, state]) => ({
        nodeId: Number(node),
        state,
        hasVote: Number(node) !== voteless,
        durableIndex: 0,
      })),
    }),
  }));
  const peers = [1, 2, 3].filter((id) => id !== nodeId).map((id) => ({
    nodeId: id,
    address: null,
    isConnected: !apart.includes(id),
    ...(apart.includes(id) && { obstacle: `${nodeId} does not reach ${id}` }),
  }));
  return {
    nodeId,
    version: "1",
    address: "",
    peerAddress: "",
    uptimeMs: 0,
    memoryBytes: 0,
    diskFreeBytes: 0,
    isDiskLow: false,
    clockAheadMs: 0,
    isExposed: false,
    failedLogins: 0,
    limitedLogins: 0,
    takesPart: true,
    featureLevelMax: 6,
    shards,
    peers,
    ...word.status,
  };
}

/**
 * Assesses a cluster from one report per node. `undefined` stands for a node that is unreachable.
 */
function assess(...words: (Word | undefined)[]): ClusterHealth {
  const views = words.map((word, i): NodeView => ({
    id: i + 1,
    address: null,
    isReachable: true,
    refusal: undefined,
    status: word && statusOf(i + 1, word),
  }));
  return healthOf(views);
}

function judge(...words: (Word | undefined)[]) {
  const { nodes, isHealthy, faultTolerance, leaderless: { length: leaderless } } = assess(...words);
  return [nodes.map(({ state }) => state).join(", "), { isHealthy, faultTolerance, leaderless }];
}

const troubled = { isHealthy: false, faultTolerance: 0, leaderless: 0 };

Deno.test("healthOf() uses the leader's report, not which nodes respond", () => {
  assertEquals(judge({}, {}, {}), ["up, up, up", {
    isHealthy: true,
    faultTolerance: 1,
    leaderless: 0,
  }]);
  const says = (state: string) => ({ followers: { ...all, 3: state } });
  assertEquals(judge(says("silent"), {}, {}), ["up, up, cut off", troubled]);
  assertEquals(judge(says("behind"), {}, {}), ["up, up, catching up", troubled]);
  assertEquals(judge(says("learner"), {}, {}), ["up, up, catching up", troubled]);
  assertEquals(judge(says("silent"), {}, undefined), ["up, up, down", troubled]);
  assertEquals(judge({}, {}, undefined), ["up, up, no answer", troubled]);
});

Deno.test("healthOf() counts a node that is missing in one shard only", () => {
  const leaders = [1, 2];
  const second = { leaders, followers: { ...all, 3: "silent" } };
  assertEquals(judge({ leaders }, second, { leaders }), ["up, up, cut off", troubled]);
  const third = { leaders, followers: { ...all, 1: "behind" } };
  assertEquals(judge({ leaders }, third, { leaders }), ["catching up, up, up", troubled]);
});

Deno.test("healthOf() counts voters, not nodes", () => {
  const says = { voteless: 3 };
  const none = { isHealthy: true, faultTolerance: 0, leaderless: 0 };
  assertEquals(judge(says, {}, {}), ["up, up, up", none]);
});

Deno.test("healthOf() excludes a node with a large apply backlog", () => {
  assertEquals(judge({}, { lag: 5_000 }, {}), ["up, catching up, up", troubled]);
  assertEquals(judge({}, { lag: 50 }, {})[0], "up, up, up");
});

Deno.test("healthOf() detects two followers that could not elect a new leader", () => {
  assertEquals(judge({}, { apart: [3] }, {}), ["up, up, up", troubled]);
});

Deno.test("healthOf() reports a missing leader without blaming a node", () => {
  const alone = { leaders: [0], apart: [1, 2, 3] };
  const nobody = { isHealthy: false, faultTolerance: 0, leaderless: 1 };
  assertEquals(judge(undefined, undefined, alone), ["no answer, no answer, no leader", nobody]);
  assertEquals(judge(alone, alone, alone), ["no leader, no leader, no leader", nobody]);
});

const NOW_MS = Date.parse("2026-12-24T18:00:00Z");

function findings(...words: (Word | undefined)[]): string[] {
  return findingsOf(assess(...words), NOW_MS).map(({ severity, kind }) => `${severity} ${kind}`);
}

Deno.test("the quorum counts voters, also while there is no leader", () => {
  const electing = { leaders: [0], voterSets: [[1, 2, 3]] };
  const twoVoters = [electing, electing, undefined, undefined];
  assertEquals(assess(...twoVoters).electorate, { voters: [1, 2, 3], available: 2, needed: 2 });
  assertEquals(findings(...twoVoters).includes("critical noQuorum"), false);
  const oneVoter = [electing, undefined, undefined, electing];
  assertEquals(assess(...oneVoter).electorate.available, 1);
  assertEquals(assess(...oneVoter).nodes.map(({ hasVote }) => hasVote), [true, true, true, false]);
  assertEquals(findings(...oneVoter).includes("critical noQuorum"), true);
});

Deno.test("a lost voter and a lost non-voter out of four nodes are only warnings", () => {
  const word = { voterSets: [[1, 2, 3]], followers: { 2: "current", 3: "silent", 4: "silent" } };
  assertEquals(findings(word, word, undefined, undefined), Array(2).fill("warning unreachable"));
});

Deno.test("two clusters after a recovery are unhealthy", () => {
  const split = { status: { split: { nodes: [4], isRecovered: false } } };
  assertEquals(findings({}, {}, {}), []);
  assertEquals(assess(split, {}, {}).isHealthy, false);
  assertEquals(findings(split, {}, {}), ["critical split"]);
});

Deno.test("full disks, wrong clocks and expiring certificates are reported, worst first", () => {
  const health = assess(
    { status: { clockAheadMs: -90_200, certificateEndsAtMs: NOW_MS + 15 * 86_400_000 } },
    { status: { clockAheadMs: 20, certificateEndsAtMs: NOW_MS + 3 * 86_400_000 } },
    { status: { isDiskLow: true, certificateEndsAtMs: NOW_MS - 1 } },
  );
  assertEquals(findingsOf(health, NOW_MS).map(({ message }) => message.split(". ")[0]), [
    "The disk of node 3 is nearly full",
    "The certificate of node 3 has expired",
    "The clock of node 1 is 90s behind the cluster's",
    "The certificate of node 2 expires in 3 days",
  ]);
});

Deno.test("a renewal is overdue in the last week, or in the last eighth of a short validity", () => {
  const dayMs = 86_400_000;
  assertEquals([365, 8].map((days) => overdueAtMs(0, days * dayMs) / dayMs), [358, 7]);
  const status = { certificateEndsAtMs: NOW_MS + dayMs, certificateOverdueAtMs: NOW_MS };
  const severityAt = (nowMs: number) => findingsOf(assess({ status }, {}, {}), nowMs)[0]!.severity;
  assertEquals([severityAt(NOW_MS - 1), severityAt(NOW_MS)], ["warning", "critical"]);
});

Deno.test("a CA that a node depends on counts as its expiry, and a renewal is not advised", () => {
  const cert = (subject: string, issuer: string, endsAtMs: number) => ({
    subject,
    issuer,
    startsAtMs: 0,
    endsAtMs,
  });
  const leaf = cert("node", "middle", 50);
  const first = (middle: number, root: number, ...clients: number[]) =>
    firstToExpire(leaf, [1, middle].map((endsAtMs) => cert("middle", "root", endsAtMs)), [
      cert("root", "root", root),
      cert("unrelated", "unrelated", 1),
    ], clients.map((endsAtMs) => cert("clients", "clients", endsAtMs))).subject;
  assertEquals(
    [first(60, 70), first(40, 70), first(60, 50), first(60, 70, 1, 40), first(60, 70, 1, 60)],
    ["node", "middle", "root", "clients", "node"],
  );
  const crossSigned = [cert("middle", "root", 60), cert("root", "old root", 1)];
  assertEquals(firstToExpire(leaf, crossSigned, [], []), leaf, "Clients may trust the root itself");
  assertEquals(firstToExpire(leaf, [cert("middle", "root", 40)], [], []).subject, "middle");
  const own = cert("node", "node", 50);
  assertEquals(firstToExpire(own, [], [cert("node", "node", 1)], []), own, "It is self-signed");
  const status = { certificateEndsAtMs: NOW_MS + 1, isCaExpiry: true };
  assertMatch(findingsOf(assess({ status }, {}, {}), NOW_MS)[0]!.message, /^A CA .* secure init/);
});

Deno.test("the cluster map alone shows unreachable nodes and shards without a leader", () => {
  const nodes = [1, 2, 3].map((id) => ({ id, address: null, connected: id !== 2 }));
  const severities = (leaderless: number[]) =>
    findingsOfMap(nodes, leaderless).map(({ severity, kind }) => `${severity} ${kind}`);
  assertEquals(severities([]), ["warning unreachable"]);
  assertEquals(severities([0]), ["critical noLeader", "critical unreachable"]);
});

Deno.test("fault tolerance excludes non-voters and lagging replicas, and covers both halves of a joint configuration", () => {
  const tolerance = (voterSets: number[][], down: number[], behind: number[] = []) => {
    const others = [2, 3, 4, 5];
    const followers = Object.fromEntries(others.map((id) => {
      return [id, down.includes(id) ? "silent" : behind.includes(id) ? "behind" : "current"];
    }));
    const peers = others.map((nodeId) => {
      return { nodeId, address: null, isConnected: !down.includes(nodeId) };
    });
    const leader = { voterSets, followers, status: { peers } };
    const rest = others.map((id) => down.includes(id) ? undefined : { voterSets });
    const local = localFaultTolerance(statusOf(1, leader));
    assertEquals(assess(leader, ...rest).faultTolerance, local, "status and metrics agree");
    return local;
  };
  assertEquals(tolerance([[1, 2, 3]], [4]), 1);
  assertEquals(tolerance([[1, 2, 3]], [], [2]), 0);
  assertEquals(tolerance([[1, 2, 3, 4, 5]], [2]), 1);
  assertEquals(tolerance([[1, 2, 3, 4, 5], [1, 2, 3]], [2]), 0);
});
