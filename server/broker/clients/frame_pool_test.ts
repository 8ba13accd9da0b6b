import { assertEquals, assertNotStrictEquals, assertStrictEquals } from "@std/assert";
import { FramePool } from "./frame_pool.ts";

Deno.test("FramePool reuses a buffer only after it was returned", () => {
  const pool = new FramePool(2, 100);
  const [first, second] = [pool.acquire()!, pool.acquire()!];
  assertEquals([first.length, second.length], [100, 100]);
  assertNotStrictEquals(first.buffer, second.buffer);
  assertEquals(pool.acquire(), undefined);
  pool.release(first);
  assertStrictEquals(pool.acquire(), first);
  assertEquals(pool.acquire(), undefined);
});
