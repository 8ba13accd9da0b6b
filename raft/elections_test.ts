import { assert, assertEquals } from "@std/assert";
import { append, bytes, makeRaft, only, storageOf, TestGroup, TestNode } from "./_test_group.ts";
import type { Message, Raft } from "./mod.ts";

Deno.test("A partitioned node uses pre-vote and does not disrupt the leader when it returns", () => {
  const group = new TestGroup([1, 2, 3], { checkQuorum: false });
  group.elect(1);
  group.isolate(3);
  for (let i = 0; i < 5; i++) group.tick(20, 3);
  assertEquals([group.raft(3).role, group.raft(3).term], ["preCandidate", 1]);
  group.propose(1, "meanwhile");
  group.isolate();
  group.tick(1, 1);
  group.tick(1, 1);
  const states = [...group.nodes.values()].map(({ raft }) => [raft.role, raft.term, raft.leader]);
  assertEquals(states, [["leader", 1, 1], ["follower", 1, 1], ["follower", 1, 1]]);
  assertEquals(group.node(3).texts, ["", "meanwhile"]);
});

Deno.test("Voters with a live leader ignore campaigns", () => {
  const group = new TestGroup([1, 2, 3], { preVote: false });
  group.elect(1);
  group.raft(3).campaign();
  group.run();
  assertEquals(
    [group.raft(1).role, group.raft(1).term, group.raft(3).role],
    ["leader", 1, "candidate"],
  );
});

Deno.test("A candidate with a later term rejoins although it rejects the leader's messages", () => {
  const group = new TestGroup([1, 2, 3], { preVote: false });
  group.elect(1);
  group.raft(3).campaign();
  group.run();
  group.propose(1, "x");
  // The heartbeat response deposes the leader of term 1, and a new election reunites the group.
  for (let i = 0; i < 4; i++) group.tick(12);
  const leaders = new Set([...group.nodes.values()].map(({ raft }) => raft.leader));
  assertEquals(leaders.size, 1);
  assert(!leaders.has(0));
  for (const { texts } of group.nodes.values()) assert(texts.includes("x"));
});

Deno.test("A node that cannot campaign still makes a stale leader step down", () => {
  const raft = makeRaft({ id: 4, preVote: false, checkQuorum: false });
  raft.step(append({ from: 2, to: 4, term: 6 }, [0, 0]));
  raft.ready();
  raft.step({ kind: "heartbeat", from: 3, to: 4, term: 5, commit: 0, round: 1 });
  assertEquals(only(raft.ready().messagesAfterPersist, "appendResponse").term, 6);
});

Deno.test("A leader without a quorum steps down within two election timeouts", () => {
  const group = new TestGroup([1, 2, 3], { electionTicks: 10 });
  group.elect(1);
  group.isolate(1);
  group.tick(20, 1);
  assertEquals([group.raft(1).role, group.raft(1).term, group.raft(1).leader], ["follower", 1, 0]);
});

Deno.test("A leader with a quorum stays leader, and learners do not count toward it", () => {
  const group = new TestGroup([1, 2, 3], { electionTicks: 10 });
  group.elect(1);
  group.isolate(3);
  group.tick(100);
  assertEquals(group.raft(1).role, "leader");
  group.raft(1).proposeConfigChange({
    steps: [{ kind: "addLearner", node: 4 }],
    transition: "auto",
  });
  group.add(4, { voters: [1, 2, 3] });
  group.run();
  group.isolate(2, 3);
  group.tick(20);
  assertEquals(group.raft(1).role, "follower");
});

Deno.test("A vote response is not sent before the vote is durable", () => {
  const raft = makeRaft();
  raft.step({
    kind: "voteRequest",
    from: 2,
    to: 1,
    term: 5,
    lastIndex: 0,
    lastTerm: 0,
    leaderTransfer: false,
  });
  const ready = raft.ready();
  assertEquals(ready.hardState, { term: 5, vote: 2, commit: 0 });
  assertEquals(ready.messages, []);
  assertEquals(ready.messagesAfterPersist.map(({ kind }) => kind), ["voteResponse"]);
});

Deno.test("A candidate that has a majority without itself waits for its own vote to be durable", () => {
  const node = new TestNode({ id: 1, voters: [1, 2, 3, 4, 5], preVote: false });
  node.holdWrites = true;
  node.raft.campaign();
  node.work();
  for (const from of [2, 3, 4, 5]) {
    node.raft.step({ kind: "voteResponse", from, to: 1, term: 1, granted: true });
  }
  assertEquals(node.raft.role, "candidate");
  node.finishWrites();
  assertEquals(node.raft.role, "leader");
});

Deno.test("A late grant of an earlier pre-vote does not count", () => {
  const raft = makeRaft({ storage: storageOf([1, 2, 3], [1], 1) });
  raft.campaign();
  raft.step(append({ from: 2, to: 1, term: 2 }, [1, 1]));
  raft.campaign();
  assertEquals([raft.role, raft.term], ["preCandidate", 2]);
  raft.step({ kind: "preVoteResponse", from: 3, to: 1, term: 2, granted: true });
  assertEquals(raft.role, "preCandidate");
  raft.step({ kind: "preVoteResponse", from: 3, to: 1, term: 3, granted: true });
  assertEquals(raft.role, "candidate");
});

Deno.test("A pre-vote changes neither term nor vote of the voter", () => {
  const raft = makeRaft();
  const request: Message = {
    kind: "preVoteRequest",
    from: 2,
    to: 1,
    term: 7,
    lastIndex: 0,
    lastTerm: 0,
  };
  raft.step(request);
  const ready = raft.ready();
  assertEquals([ready.hardState, raft.term], [undefined, 0]);
  assertEquals(ready.messagesAfterPersist.map((message) => message.term), [7]);
});

for (const preVote of [true, false]) {
  Deno.test(`Other traffic from a former leader does not block its election (preVote: ${preVote})`, () => {
    const group = new TestGroup([1, 2, 3], { preVote });
    const pass = (ticks: number) => {
      for (let i = 0; i < ticks; i++) {
        group.raft(2).reportReceiving(1);
        group.tick(1, 1, 2);
      }
    };
    group.elect(1);
    group.loses = () => true;
    pass(25);
    assertEquals([1, 2].map((id) => group.raft(id).leader), [0, 1]);
    group.isolate(3);
    pass(50);
    assertEquals([1, 2].map((id) => group.raft(id).leader), [1, 1]);
  });
}

Deno.test("forgetLeader() lets a follower vote at once", () => {
  const group = new TestGroup([1, 2, 3]);
  group.elect(1);
  group.isolate(1);
  for (const id of [2, 3]) group.raft(id).forgetLeader();
  group.raft(2).campaign();
  group.run();
  assertEquals([group.raft(2).role, group.raft(3).leader], ["leader", 2]);
});

Deno.test("A candidate learns the commit index from a rejection if it has that entry", () => {
  const storage = storageOf([1, 2, 3], [1, 1, 1]);
  const raft = makeRaft({ storage, preVote: false });
  raft.campaign();
  function refuse(from: number, commit: number, commitTerm: number): void {
    raft.step({
      kind: "voteResponse",
      from,
      to: 1,
      term: raft.term,
      granted: false,
      commit,
      commitTerm,
    });
  }
  refuse(2, 3, 2);
  assertEquals(raft.commitIndex, 0);
  refuse(3, 2, 1);
  assertEquals(raft.commitIndex, 2);
});

Deno.test("A node that is not a voter does not campaign", () => {
  const learner = makeRaft({ id: 4 });
  learner.campaign();
  for (let i = 0; i < 50; i++) learner.tick();
  assertEquals(learner.role, "follower");
});

Deno.test("A node with a membership change to apply does not campaign", () => {
  const node = new TestNode({ id: 1, voters: [1, 2, 3] });
  const group = new TestGroup([2, 3], { voters: [1, 2, 3] });
  group.nodes.set(1, node);
  const leader = group.elect(2);
  leader.proposeConfigChange({ steps: [{ kind: "addLearner", node: 4 }], transition: "auto" });
  group.run();
  leader.proposeConfigChange({ steps: [{ kind: "addLearner", node: 5 }], transition: "auto" });
  group.run();
  // After the restart, the node has both changes in its log but has applied neither.
  node.restart();
  node.raft.campaign();
  assertEquals([node.raft.role, node.raft.commitIndex], ["follower", 3]);
  while (node.raft.hasReady()) node.work();
  node.raft.campaign();
  assertEquals(node.raft.role, "preCandidate");
});

Deno.test("A node keeps its vote across a restart", () => {
  const group = new TestGroup([1, 2, 3], { preVote: false, checkQuorum: false });
  group.elect(1);
  group.node(2).restart();
  group.raft(2).step({
    kind: "voteRequest",
    from: 3,
    to: 2,
    term: 1,
    lastIndex: 9,
    lastTerm: 9,
    leaderTransfer: false,
  });
  const answer = only(group.raft(2).ready().messagesAfterPersist, "voteResponse");
  assertEquals(answer.granted, false);
  assertEquals(group.raft(2).propose([bytes("x")]).kind, "refused");
});

Deno.test("A vote for a log whose tail is lost in a crash does not count", () => {
  const voters = [1, 2, 3];
  const voter = makeRaft({ id: 2, storage: storageOf(voters, [1, 1]) });
  const start = () => makeRaft({ id: 3, preVote: false, storage: storageOf(voters, [1]) });
  const campaign = (raft: Raft) => {
    raft.campaign();
    const ready = raft.ready();
    for (const message of ready.messages) if (message.to === 2) voter.step(message);
    return ready;
  };
  const before = start();
  before.step(append({ from: 1, to: 3, term: 1 }, [1, 1], [[2, 1]]));
  campaign(before);
  // Nothing was durable yet, so the node campaigns in the same term again.
  const raft = start();
  raft.persisted(campaign(raft));
  for (const answer of voter.ready().messagesAfterPersist) raft.step(answer);
  assertEquals([raft.role, raft.term], ["candidate", 2]);
});

Deno.test("A leader is elected even if disk writes take longer than an election timeout", () => {
  let drawn = 0;
  const random = () => (drawn = (drawn + 0.618) % 1);
  const group = new TestGroup([1, 2, 3], { electionTicks: 10, random });
  const nodes = [group.node(1), group.node(2)];
  group.isolate(3);
  /** The last tick at which each node had no write in progress. */
  const begun = new Map(nodes.map((node) => [node, 0]));
  for (const node of nodes) node.holdWrites = true;
  for (let tick = 1; tick < 1_000 && nodes.every(({ raft }) => raft.role !== "leader"); tick++) {
    group.tick(1, 1, 2);
    for (const node of nodes) {
      if (!node.writing.some(({ mustPersist }) => mustPersist)) begun.set(node, tick);
      else if (tick - begun.get(node)! < 25) continue;
      group.inFlight.push(...node.finishWrites());
    }
    group.run();
  }
  // No node has started a later campaign, which would depose the leader.
  assertEquals(nodes.map(({ raft }) => [raft.role, raft.term]), [["follower", 1], ["leader", 1]]);
});

Deno.test("A leader stays leader while heartbeats are queued behind a large message", () => {
  const group = new TestGroup([1, 2, 3], { electionTicks: 10 });
  group.elect(1);
  group.isolate(1);
  for (let i = 0; i < 30; i++) {
    group.raft(2).reportReceiving(1);
    group.raft(3).reportReceiving(2);
    group.raft(1).reportFollowerReceiving(2);
    group.tick(1);
  }
  assertEquals([1, 2].map((id) => group.raft(id).leader), [1, 1]);
  assertEquals(
    group.raft(3).role,
    "preCandidate",
    "traffic from a non-leader does not reset the timer",
  );
  // The other direction: the follower's responses are delayed.
  for (let i = 0; i < 30; i++) {
    group.raft(1).reportReceiving(2);
    group.tick(1, 1);
  }
  assertEquals(group.raft(1).role, "leader");
});
