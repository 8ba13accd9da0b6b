import { assertEquals, assertMatch } from "@std/assert";
import { FEATURE_LEVEL } from "../../queue/mod.ts";
import { membersOf } from "./_testing.ts";
import { announcedLevel, FeatureLevels } from "./feature_levels.ts";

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
  const held = announcedLevel(true, [0, FEATURE_LEVEL - 1]);
  assertEquals(held, { level: FEATURE_LEVEL - 1, understands: FEATURE_LEVEL });
  assertEquals(announcedLevel(true, []), held);
  assertEquals(announcedLevel(true, [FEATURE_LEVEL - 1, FEATURE_LEVEL]), newest);
  assertEquals(announcedLevel(false, [0]), newest);

  const others = new FeatureLevels(membersOf(1, 2), () => FEATURE_LEVEL);
  others.record(2, held);
  assertEquals([others.common, others.of(2)], [FEATURE_LEVEL - 1, FEATURE_LEVEL]);
  assertEquals(others.blocker(), undefined);
  const own = new FeatureLevels(membersOf(1, 2), () => held.level);
  own.record(2, newest);
  assertEquals(own.common, FEATURE_LEVEL - 1);
});
