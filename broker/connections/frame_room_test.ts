import { assert, assertEquals } from "@std/assert";
import { FrameRoom } from "./frame_room.ts";

Deno.test("large frames wait in order when the memory budget is exhausted", async () => {
  const room = new FrameRoom(100);
  const [a, b, c, d] = [{}, {}, {}, {}];
  assertEquals(room.want(a, 60), undefined);
  assertEquals(room.want(a, 60), undefined);
  const turns: string[] = [];
  const forB = room.want(b, 50)!.then(() => turns.push("b"));
  // This frame would fit, but admitting it could starve a larger one.
  const forC = room.want(c, 10)!.then(() => turns.push("c"));
  assert(room.isWanted && room.isHeldBy(a) && room.isAwaitedBy(b));
  assertEquals(room.want(a, 0), undefined);
  await Promise.all([forB, forC]);
  assertEquals(turns, ["b", "c"]);
  assertEquals(room.want(d, 40), undefined);
  assert(!room.isWanted);
});

Deno.test("a closed connection releases its reservation or its place in the queue", async () => {
  const room = new FrameRoom(100);
  const [a, b, c] = [{}, {}, {}];
  room.want(a, 100);
  const forB = room.want(b, 100);
  const forC = room.want(c, 70);
  room.release(b);
  await forB;
  room.release(a);
  await forC;
  assert(room.isHeldBy(c) && !room.isHeldBy(b));
  assertEquals(room.want(a, 30), undefined);
});
