import { assertEquals } from "@std/assert";
import { Tombstones } from "./tombstones.ts";

Deno.test("Tombstones evicts the oldest id at its limit", () => {
  const tombstones = new Tombstones(2);
  for (const id of [5, 3, 5, 9]) tombstones.add(id);
  assertEquals([5, 3, 9].map((id) => tombstones.has(id)), [false, true, true]);
  assertEquals([...tombstones.capture().tombstones], [3, 9]);
  tombstones.add(1);
  assertEquals([...tombstones.capture().tombstones], [9, 1]);
});
