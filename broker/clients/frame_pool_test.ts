import { assertEquals, assertNotStrictEquals, assertStrictEquals } from "@std/assert";
import { FramePool } from "./frame_pool.ts";

Deno.test("FramePool reuses a buffer only after it was returned", () => {
  const pool = new FramePool(2, 100);
  const [first, second] = [pool.take()!, pool.take()!];
  assertEquals([first.length, second.length], [100, 100]);
  assertNotStrictEquals(first.buffer, second.buffer);
  assertEquals(pool.take(), undefined);
  pool.giveBack(first);
  assertStrictEquals(pool.take(), first);
  assertEquals(pool.take(), undefined);
});
