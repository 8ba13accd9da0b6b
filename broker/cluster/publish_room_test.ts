import { assertEquals } from "@std/assert";
import { bootstrapConfiguration } from "../../raft/mod.ts";
import { PublishRoom } from "./publish_room.ts";

const configuration = bootstrapConfiguration([1, 2, 3]);

Deno.test("publishes are allowed while a majority has disk space", () => {
  const room = new PublishRoom();
  assertEquals(room.missing(configuration), []);
  room.note(2, true);
  assertEquals([room.missing(configuration), room.hasRoom(2), room.hasRoom(3)], [[], false, true]);
  room.note(1, true);
  assertEquals(room.missing(configuration), [1, 2]);
  room.note(2, false);
  assertEquals(room.missing(configuration), []);
});

Deno.test("the disk space of an unreachable node does not count", () => {
  const there = new Set([1, 2, 3]);
  const room = new PublishRoom((node) => there.has(node));
  there.delete(2);
  assertEquals(room.missing(configuration), []);
  room.note(3, true);
  assertEquals(room.missing(configuration), [3]);
  there.add(2);
  assertEquals(room.missing(configuration), []);
});

Deno.test("the disk of a non-voter does not count", () => {
  const room = new PublishRoom();
  room.note(2, true);
  room.note(4, true);
  assertEquals(room.missing({ ...configuration, learners: [4] }), []);
});

Deno.test("during a joint configuration, both majorities need disk space", () => {
  const room = new PublishRoom();
  const joint = { ...configuration, voters: [1, 2, 3 + 4_096], votersOutgoing: [1, 2, 4] };
  room.note(3, true);
  assertEquals(room.missing(joint), []);
  room.note(4, true);
  assertEquals(room.missing(joint), []);
  room.note(2, true);
  assertEquals(room.missing(joint), [2, 3, 4]);
});

Deno.test("a node may abstain while a reachable majority without it has disk space", () => {
  const there = new Set([1, 2, 3]);
  const room = new PublishRoom((node) => there.has(node));
  const isSpared = (isBehind = false) => room.canDoWithout(configuration, 3, isBehind);
  room.note(3, true);
  assertEquals(isSpared(), true);
  there.delete(2);
  assertEquals([isSpared(), isSpared(true)], [false, false]);
  there.add(2);
  room.note(2, true);
  // The other two have the entries that it lacks, so they can continue.
  assertEquals([isSpared(), isSpared(true)], [false, true]);
});
