import { assertEquals } from "@std/assert";
import { Draws, Loans } from "./disk_allowance.ts";

Deno.test("the checkpoints of an owner's partitions draw from one allowance, and return to it", () => {
  const draws = new Draws();
  assertEquals([draws.update(1, 0, 500), draws.update(2, 0, 0)], [0, 0]);
  assertEquals([draws.update(1, 0, 800), draws.update(2, 0, 100)], [300, 400]);
  assertEquals(draws.update(3, "other", 900), 0);
  assertEquals([draws.update(1, 0, 200), draws.update(1, 0, 250)], [100, 150]);
  draws.delete(2);
  assertEquals(draws.update(1, 0, 250), 50);
});

Deno.test("a tenant has eight loans, and gets one back when its place is empty again", () => {
  const full = new Set<number>();
  const loans = new Loans<number>((place) => !full.has(place));
  const take = (tenant: number, place: number) => loans.take(tenant, place) && !!full.add(place);
  assertEquals([take(0, 1), take(0, 1)], [true, false]);
  assertEquals([2, 3, 4, 5, 6, 7, 8, 9].filter((place) => !take(0, place)), [9]);
  assertEquals(take(1, 10), true);
  full.delete(3);
  assertEquals([take(0, 9), take(0, 3)], [true, false]);
});
