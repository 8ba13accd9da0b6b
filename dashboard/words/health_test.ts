import { assertEquals } from "@std/assert";
import type { Node, WatchedNode } from "../api/json_forms.ts";
import { allIsWell, findings } from "./health.ts";

const NOW_MS = Date.parse("2026-12-24T18:00:00Z");

function node(id: number, more: Partial<WatchedNode> = {}): WatchedNode {
  return { id, address: `10.0.0.${id}:7400`, connected: true, leads: 0, ...more };
}

function sentences(nodes: readonly WatchedNode[], leaderless: number[] = [], details: Node[] = []) {
  return findings(nodes, { count: 4, leaderless }, details, NOW_MS)
    .map(({ mood, sentence }) => `${mood}: ${sentence}`);
}

Deno.test("a cluster that is well says so, and one node is told what it lacks", () => {
  const nodes = [node(1), node(2), node(3)];
  assertEquals(sentences(nodes), []);
  assertEquals(
    allIsWell(nodes, { count: 4, leaderless: [] }),
    "The cluster is well. 3 nodes work together, and all 4 shards have their leaders",
  );
  assertEquals(
    allIsWell([node(1)], { count: 1, leaderless: [] }),
    "The cluster is well. It has one node, and messages are on one disk: three keep them when one fails",
  );
});

Deno.test("one lost node of three is a warning, two are trouble", () => {
  assertEquals(sentences([node(1), node(2, { state: "down" }), node(3)]), [
    "warn: Node 2 (10.0.0.2:7400) does not answer: the others go on, and nothing is lost",
  ]);
  const lost = { connected: false };
  assertEquals(sentences([node(1), node(2, lost), node(3, lost)], [0, 2]), [
    "bad: Shards 0, 2 have no leader: the queues there wait until a majority of the nodes elects one",
    "bad: Node 2 (10.0.0.2:7400) does not answer: too few are left, start it again",
    "bad: Node 3 (10.0.0.3:7400) does not answer: too few are left, start it again",
  ]);
});

Deno.test("full disks, wrong clocks and old certificates are found before they hurt", () => {
  const full = { isDiskLow: true, diskFreeBytes: 90_000_000 };
  const certificateEndsAt = new Date(NOW_MS + 3 * 86_400_000).toISOString();
  const details = [
    { nodeId: 1, address: null, clockAheadMs: -90_000 },
    { nodeId: 2, address: null, clockAheadMs: 20, certificateEndsAt },
  ];
  assertEquals(sentences([node(1, full), node(2)], [], details), [
    "bad: The disk of node 1 is nearly full (90 MB free): it takes no new messages until there is room",
    "warn: The clock of node 1 is 1 min behind the others: set it by NTP",
    "warn: The certificate of node 2 ends in 3 d: renew it",
  ]);
});
