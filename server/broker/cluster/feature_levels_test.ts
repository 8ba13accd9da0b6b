import { assertEquals, assertMatch } from "@std/assert";
import { BASE_LEVEL, FEATURE_LEVEL } from "../../queue/mod.ts";
import { membersOf } from "./_testing.ts";
import { announcedLevel, FeatureLevels, whyTooOld } from "./feature_levels.ts";

const newest = { level: FEATURE_LEVEL };

Deno.test("a cluster has the level of its oldest node, and 0 while a node is disconnected", () => {
  const levels = new FeatureLevels(membersOf(1, 2, 3), () => FEATURE_LEVEL);
  assertEquals(levels.common, 0);
  levels.record(2, newest);
  assertEquals(levels.common, 0);
  assertMatch(levels.blocker()!, /^Node 3 is unreachable/);
  levels.record(3, { level: FEATURE_LEVEL + 1 });
  assertEquals([levels.common, levels.blocker()], [FEATURE_LEVEL, undefined]);
  levels.lost(2);
  assertEquals(levels.common, 0);
  levels.record(2, { level: 0 });
  assertEquals(levels.common, 0);
  assertMatch(levels.blocker()!, /^Node 2 runs a version older/);
});

Deno.test("only a connected node can hold back a level that a shard has reached", () => {
  const levels = new FeatureLevels(membersOf(1, 2, 3), () => FEATURE_LEVEL);
  levels.record(2, newest);
  assertEquals([levels.commonAfter(2), levels.commonAfter(FEATURE_LEVEL)], [2, FEATURE_LEVEL]);
  levels.record(2, { level: 2 });
  assertEquals(levels.commonAfter(FEATURE_LEVEL), 2);
});

Deno.test("a single node has its own level", () => {
  assertEquals(new FeatureLevels(membersOf(1), () => FEATURE_LEVEL).common, FEATURE_LEVEL);
});

Deno.test("any node can defer the newest level, until a log has it", () => {
  const holding = { holdsUpgrade: true, heldLevel: FEATURE_LEVEL - 1 };
  const held = announcedLevel(holding, 0);
  assertEquals(held, { level: FEATURE_LEVEL - 1, understands: FEATURE_LEVEL });
  assertEquals(announcedLevel(holding, FEATURE_LEVEL - 1), held);
  assertEquals(announcedLevel(holding, FEATURE_LEVEL), newest);
  assertEquals(announcedLevel({ ...holding, holdsUpgrade: false }, 0), newest);

  const others = new FeatureLevels(membersOf(1, 2), () => FEATURE_LEVEL);
  others.record(2, held);
  assertEquals([others.common, others.of(2)], [FEATURE_LEVEL - 1, FEATURE_LEVEL]);
  assertEquals(others.blocker(), undefined);
  const own = new FeatureLevels(membersOf(1, 2), () => held.level);
  own.record(2, newest);
  assertEquals(own.common, FEATURE_LEVEL - 1);
});

Deno.test("--hold-upgrade never announces less than the base level", () => {
  assertEquals(announcedLevel({ holdsUpgrade: true }, 0).level, BASE_LEVEL);
});

Deno.test("a peer that does not support the base level is too old, whatever the data", () => {
  for (const reached of [0, BASE_LEVEL]) {
    for (const announced of [{ level: 0 }, { level: 5 }, { level: 4, understands: 5 }]) {
      assertMatch(whyTooOld(2, announced, BASE_LEVEL, reached)!, /^Node 2 .* stop all nodes/);
    }
    assertEquals(whyTooOld(2, { level: BASE_LEVEL }, BASE_LEVEL, reached), undefined);
  }
});

Deno.test("a peer that defers the base level is accepted only once a shard has that level", () => {
  const held = { level: BASE_LEVEL - 1, understands: BASE_LEVEL };
  assertMatch(whyTooOld(2, held, BASE_LEVEL, BASE_LEVEL - 1)!, /flowmq cluster upgrade finish$/);
  assertEquals(whyTooOld(2, held, BASE_LEVEL, BASE_LEVEL), undefined);
});

Deno.test("a peer is too old if it does not support the level that a shard has reached", () => {
  assertMatch(whyTooOld(2, { level: 5 }, 5, 6)!, /upgrade it to FlowMQ 0\.7\.0 or later$/);
  assertEquals(whyTooOld(2, { level: 5 }, 5, 5), undefined);
});
