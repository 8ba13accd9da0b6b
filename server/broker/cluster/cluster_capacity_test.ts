import { assertEquals } from "@std/assert";
import { bootstrapConfiguration } from "../../../raft/mod.ts";
import { ClusterCapacity } from "./cluster_capacity.ts";

const configuration = bootstrapConfiguration([1, 2, 3]);

Deno.test("publishes are allowed while a majority has disk space", () => {
  const capacity = new ClusterCapacity();
  assertEquals(capacity.blockingNodes(configuration), []);
  capacity.record(2, true);
  assertEquals(
    [capacity.blockingNodes(configuration), capacity.hasSpace(2), capacity.hasSpace(3)],
    [[], false, true],
  );
  capacity.record(1, true);
  assertEquals(capacity.blockingNodes(configuration), [1, 2]);
  capacity.record(2, false);
  assertEquals(capacity.blockingNodes(configuration), []);
});

Deno.test("the disk space of an unreachable node does not count", () => {
  const reachable = new Set([1, 2, 3]);
  const capacity = new ClusterCapacity((node) => reachable.has(node));
  reachable.delete(2);
  assertEquals(capacity.blockingNodes(configuration), []);
  capacity.record(3, true);
  assertEquals(capacity.blockingNodes(configuration), [3]);
  reachable.add(2);
  assertEquals(capacity.blockingNodes(configuration), []);
});

Deno.test("the disk of a non-voter does not count", () => {
  const capacity = new ClusterCapacity();
  capacity.record(2, true);
  capacity.record(4, true);
  assertEquals(capacity.blockingNodes({ ...configuration, learners: [4] }), []);
});

Deno.test("during a joint configuration, both majorities need disk space", () => {
  const capacity = new ClusterCapacity();
  const joint = { ...configuration, voters: [1, 2, 3 + 4_096], votersOutgoing: [1, 2, 4] };
  capacity.record(3, true);
  assertEquals(capacity.blockingNodes(joint), []);
  capacity.record(4, true);
  assertEquals(capacity.blockingNodes(joint), []);
  capacity.record(2, true);
  assertEquals(capacity.blockingNodes(joint), [2, 3, 4]);
});

Deno.test("a node may abstain while a reachable majority without it has disk space", () => {
  const reachable = new Set([1, 2, 3]);
  const capacity = new ClusterCapacity((node) => reachable.has(node));
  const isSpared = (isBehind = false) => capacity.canCommitWithout(configuration, 3, isBehind);
  capacity.record(3, true);
  assertEquals(isSpared(), true);
  reachable.delete(2);
  assertEquals([isSpared(), isSpared(true)], [false, false]);
  reachable.add(2);
  capacity.record(2, true);
  // The other two have the entries that it lacks, so they can continue.
  assertEquals([isSpared(), isSpared(true)], [false, true]);
});

Deno.test("the room for shares is that of the fullest disk that a majority needs", () => {
  let down = 0;
  const capacity = new ClusterCapacity((node) => node !== down);
  capacity.record(2, false, 500);
  capacity.record(3, false, 10);
  assertEquals(capacity.majorityRoom(configuration, 1, 900), 500);
  assertEquals(capacity.majorityRoom(configuration, 1, 100), 100);
  down = 2;
  assertEquals(capacity.majorityRoom(configuration, 1, 900), 10);
});
