import { assert, assertEquals } from "@std/assert";
import { BufferPool } from "../listeners/buffer_pool.ts";
import { FrameBudget } from "./frame_budget.ts";

Deno.test("large frames wait in order when the memory budget is exhausted", async () => {
  const budget = new FrameBudget(100);
  const [a, b, c, d] = [{}, {}, {}, {}];
  assertEquals(budget.reserve(a, 60), undefined);
  assertEquals(budget.reserve(a, 60), undefined);
  const turns: string[] = [];
  const forB = budget.reserve(b, 50)!.then(() => turns.push("b"));
  // This frame would fit, but admitting it could starve a larger one.
  const forC = budget.reserve(c, 10)!.then(() => turns.push("c"));
  assert(budget.hasWaiters && budget.isReservedBy(a) && budget.isAwaitedBy(b));
  assertEquals(budget.reserve(a, 0), undefined);
  await Promise.all([forB, forC]);
  assertEquals(turns, ["b", "c"]);
  assertEquals(budget.reserve(d, 40), undefined);
  assert(!budget.hasWaiters);
});

Deno.test("a closed connection releases its reservation or its place in the queue", async () => {
  const budget = new FrameBudget(100);
  const [a, b, c] = [{}, {}, {}];
  budget.reserve(a, 100);
  const forB = budget.reserve(b, 100);
  const forC = budget.reserve(c, 70);
  budget.release(b);
  await forB;
  budget.release(a);
  await forC;
  assert(budget.isReservedBy(c) && !budget.isReservedBy(b));
  assertEquals(budget.reserve(a, 30), undefined);
});

Deno.test("a user's further frames wait while it exceeds its share, and others pass them", () => {
  const buffers = new BufferPool(1_000);
  const budget = new FrameBudget(100, buffers);
  const [first, second, other] = [{}, {}, {}];
  budget.reserve(first, 50, "shop");
  budget.reserve(second, 50, "shop");
  budget.reserve(other, 40, "mail");
  assertEquals([first, second, other].map((one) => budget.isReservedBy(one)), [true, false, true]);
  assertEquals(buffers.bytes, 90);
  budget.release(first);
  assertEquals(budget.isReservedBy(second), true);
});

Deno.test("a frame within its user's quota does not wait for those of others", () => {
  const budget = new FrameBudget(100, Object.assign(new BufferPool(1_000), { userCount: 2 }));
  budget.reserve({}, 100, "shop");
  assert(budget.reserve({}, 50, "mail") !== undefined);
  assertEquals(budget.reserve({}, 10, "bank"), undefined);
});
