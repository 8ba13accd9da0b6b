import { assert, assertAlmostEquals, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { headroom, limitOf, Quotas, quotasOf, type Stated } from "./shares.ts";

const CAPACITY = 1_000_000;
const size = fc.integer({ min: 1, max: CAPACITY });

Deno.test("an owner can fill its quota, whatever the others use", async () => {
  await fc.assert(fc.property(size, size, size, size, (quota, used, others, reserved) => {
    const owner = { used, quota, max: Infinity };
    const usage = { capacity: CAPACITY, used: used + 2 * others, reserved, owner, own: used };
    assert(used >= quota || headroom(usage) >= quota - used);
  }));
});

Deno.test("in any order, greedy owners get their quotas and stay below their maximums", async () => {
  const stated = fc.tuple(fc.option(size, { nil: undefined }), fc.option(size, { nil: undefined }));
  const turns = fc.array(fc.nat(), { maxLength: 20 });
  await fc.assert(
    fc.property(fc.array(stated, { minLength: 1, maxLength: 6 }), turns, (all: Stated[], order) => {
      const used = all.map(() => 0);
      const total = () => used.reduce((sum, bytes) => sum + bytes);
      const usage = (at: number) =>
        new Quotas(CAPACITY, [...all.keys()], (one) => all[one]!, (one) => used[one]!).usage(
          total(),
          at,
          0,
        );
      for (const at of [...order.map((one) => one % all.length), ...all.keys()]) {
        while (headroom(usage(at)) >= 100) used[at]! += headroom(usage(at));
      }
      for (const at of all.keys()) {
        const { quota, max } = usage(at).owner!;
        assert(used[at]! >= Math.min(quota, 0.9 * max) - 100 && used[at]! <= max);
      }
      assert(total() <= 1.05 * CAPACITY, `${total()}`);
    }),
  );
});

Deno.test("default quotas give each tenant its fair share", () => {
  const limitAmong = (count: number) => {
    const quotas = new Quotas(1, [...Array(count).keys()], () => [undefined, undefined], () => 0);
    return [limitOf(quotas.usage(0, 0, 0)), limitOf(quotas.usage(0, undefined, 0))] as const;
  };
  assertAlmostEquals(limitAmong(1)[0], 0.915, 0.001);
  assertAlmostEquals(limitAmong(2)[0], 0.677, 0.001);
  assertAlmostEquals(limitAmong(2)[1], 0.915, 0.001);
});

Deno.test("stated quotas that do not fit are scaled down, and leave some for the others", () => {
  assertEquals(quotasOf([100, undefined, undefined], 1_000), [100, 225, 225]);
  assertEquals(quotasOf([1e9, 200, 900, undefined], 1_000), [300, 200, 300, 100]);
});
