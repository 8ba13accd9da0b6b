import { assertEquals } from "@std/assert";
import { bytes, type TestConfig, TestGroup, type TestNode, text } from "./_test_group.ts";
import type { Message } from "./mod.ts";
import { READS_MAX } from "./reads.ts";

function reads(node: TestNode): (readonly [string, number])[] {
  return node.reads.map(({ context, index }) => [text(context), index]);
}

function group(config: TestConfig = {}): TestGroup {
  const group = new TestGroup([1, 2, 3], config);
  group.elect(1);
  group.propose(1, "x");
  return group;
}

Deno.test("readIndex() on a leader completes after a heartbeat round", () => {
  const cluster = group();
  cluster.raft(1).readIndex(bytes("r"));
  assertEquals(cluster.raft(1).ready().messages.map(({ kind }) => kind), [
    "heartbeat",
    "heartbeat",
  ]);
});

Deno.test("Reads requested between two readies share a round", () => {
  const cluster = group();
  for (const name of ["a", "b", "c"]) cluster.raft(1).readIndex(bytes(name));
  cluster.run();
  assertEquals(reads(cluster.node(1)), [["a", 2], ["b", 2], ["c", 2]]);
  assertEquals(cluster.delivered.filter(({ kind }) => kind === "heartbeat").length, 2);
});

Deno.test("readIndex() on a follower is rejected with the leader's id, if known", () => {
  const cluster = new TestGroup([1, 2, 3]);
  const refused = { kind: "refused", reason: "notLeader" } as const;
  assertEquals(cluster.raft(3).readIndex(bytes("r")), { ...refused, leader: 0 });
  cluster.elect(1);
  assertEquals(cluster.raft(3).readIndex(bytes("r")), { ...refused, leader: 1 });
});

Deno.test("A single voter serves reads at once", () => {
  const cluster = new TestGroup([1]);
  cluster.elect(1);
  cluster.raft(1).readIndex(bytes("r"));
  assertEquals(cluster.raft(1).ready().readStates.map(({ index }) => index), [1]);
});

Deno.test("A read is served when the leader becomes the only voter before its round", () => {
  const cluster = new TestGroup([1, 2]);
  const raft = cluster.elect(1);
  raft.proposeConfigChange({ steps: [{ kind: "remove", node: 2 }], transition: "auto" });
  const answers: Message[] = [];
  cluster.loses = (message) => message.kind === "appendResponse" && answers.push(message) > 0;
  cluster.run();
  for (const message of answers) raft.step(message);
  const ready = raft.ready();
  assertEquals(ready.committedEntries.map(({ index }) => index), [2]);
  raft.readIndex(bytes("r"));
  raft.applied(2);
  assertEquals(raft.configuration.voters, [1]);
  assertEquals(raft.ready().readStates.map(({ index }) => index), [2]);
});

Deno.test("A deposed leader does not serve reads", () => {
  const cluster = group({ checkQuorum: false });
  cluster.isolate(1);
  cluster.elect(2);
  cluster.propose(2, "y");
  cluster.raft(1).readIndex(bytes("r"));
  cluster.tick(3, 1);
  assertEquals(reads(cluster.node(1)), []);
});

Deno.test("A response to an earlier heartbeat round does not confirm a read", () => {
  const cluster = group({ checkQuorum: false });
  const raft = cluster.raft(1);
  // Delay node 2's response to the first round.
  const late: Message[] = [];
  cluster.loses = (message) => message.kind === "heartbeatResponse" && late.push(message) > 0;
  cluster.tick(1, 1);
  cluster.isolate(1);
  cluster.elect(2);
  cluster.propose(2, "y");
  raft.readIndex(bytes("r"));
  cluster.run();
  for (const message of late) raft.step(message);
  cluster.run();
  assertEquals(reads(cluster.node(1)), []);
});

Deno.test("A new leader defers reads until it has committed an entry of its own term", () => {
  const cluster = group();
  cluster.loses = ({ kind, to }) => kind === "appendResponse" && to === 2;
  cluster.raft(1).transferLeadership(2);
  cluster.run();
  const raft = cluster.raft(2);
  assertEquals(raft.role, "leader");
  raft.readIndex(bytes("r"));
  cluster.tick(1, 2);
  assertEquals(reads(cluster.node(2)), []);
  cluster.loses = () => false;
  cluster.tick(2, 2);
  assertEquals(reads(cluster.node(2)), [["r", 3]]);
});

Deno.test("The number of pending reads is bounded", () => {
  const raft = group().raft(1);
  for (let i = 1; i < READS_MAX; i++) raft.readIndex(bytes("r"));
  const kinds = ["a", "b"].map((name) => raft.readIndex(bytes(name)).kind);
  assertEquals(kinds, ["accepted", "refused"]);
});
