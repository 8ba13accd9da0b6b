import { assert, assertEquals } from "@std/assert";
import { FLOOR_MAX, FLOORS_MAX, OffsetFloors, offsetOutOfReach } from "./offset_floors.ts";

Deno.test("a forgotten queue name still starts above its old offsets", () => {
  const floors = new OffsetFloors();
  floors.raise("first", 70, 5);
  floors.raise("first", 7, 5);
  assertEquals([floors.of("first"), floors.of("other")], [70, 0]);
  for (let at = 0; at < FLOORS_MAX; at++) floors.raise(`queue-${at}`, 100 + at, 5);
  const restored = new OffsetFloors();
  restored.restore(floors.capture());
  assertEquals(restored.capture().offsetFloors!.length, 2 * FLOORS_MAX);
  assertEquals([restored.of("first"), restored.of("queue-5")], [70, 105]);
});

Deno.test("a skip outruns a million messages per second, whatever the clock reports", () => {
  assertEquals(offsetOutOfReach(17, -5), 1e9 + 17);
  assert(offsetOutOfReach(17, 86_400_000) > 17 + 86_400 * 1e6);
  assert(offsetOutOfReach(0, Infinity) < FLOOR_MAX / 5);
  assertEquals(offsetOutOfReach(FLOOR_MAX, 1), FLOOR_MAX);
});

Deno.test("a second restore of a backup starts above the offsets of the first", () => {
  for (const gapMs of [1, 2_000, 600_000]) {
    const [first, second] = [offsetOutOfReach(17, 5_000), offsetOutOfReach(17, 5_000 + gapMs)];
    assertEquals(second - first, 1_000 * gapMs);
  }
});

Deno.test("from level 5, deleted queues do not spread the floor of a restored name", () => {
  for (const [level, other] of [[4, 3e9], [5, 1]] as const) {
    const floors = new OffsetFloors();
    floors.raise("restored", 3e9, level);
    for (let at = 0; at < FLOORS_MAX; at++) floors.raise(`queue-${at}`, 1, level);
    assertEquals([floors.of("restored"), floors.of("other")], [3e9, other]);
  }
});
