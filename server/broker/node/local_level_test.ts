import { assertEquals, assertMatch } from "@std/assert";
import { FEATURE_LEVEL, LEVEL_VERSIONS } from "../../queue/mod.ts";
import { LocalLevel } from "./local_level.ts";

Deno.test("a node defers the newest level until one of its logs has it", () => {
  let levels = [FEATURE_LEVEL - 1, 0];
  const own = new LocalLevel(true, () => levels);
  assertEquals([own.check(), own.announced.level], [false, FEATURE_LEVEL - 1]);
  levels = [FEATURE_LEVEL - 1, FEATURE_LEVEL];
  assertEquals([own.check(), own.announced], [true, { level: FEATURE_LEVEL }]);
  assertEquals(own.check(), false);
});

Deno.test("a peer is too old if it does not support the level of the logs", () => {
  const own = new LocalLevel(false, () => [FEATURE_LEVEL]);
  assertEquals(own.announced, { level: FEATURE_LEVEL });
  assertEquals(own.whyTooOld(2, { level: FEATURE_LEVEL }), undefined);
  assertEquals(
    own.whyTooOld(2, { level: FEATURE_LEVEL - 1, understands: FEATURE_LEVEL }),
    undefined,
  );
  assertMatch(
    own.whyTooOld(2, { level: FEATURE_LEVEL - 1 })!,
    new RegExp(`^Node 2 .* upgrade it to FlowMQ ${LEVEL_VERSIONS[FEATURE_LEVEL]} or later$`),
  );
  assertEquals(new LocalLevel(false, () => []).whyTooOld(2, { level: 0 }), undefined);
});
