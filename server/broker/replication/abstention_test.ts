import { assertEquals } from "@std/assert";
import { Abstention } from "./abstention.ts";

Deno.test("a node accepts entries again when the others commit nothing without it", () => {
  const abstention = new Abstention();
  assertEquals(abstention.mayAbstain(5, false, 0), true);
  assertEquals(abstention.mayAbstain(6, true, 4_999), true);
  assertEquals(abstention.mayAbstain(6, false, 10_000), true);
  assertEquals(abstention.mayAbstain(6, false, 14_999), true);
  assertEquals(abstention.mayAbstain(6, false, 15_000), false);
  // Entries are now committed with this node's help, which does not prove that it can abstain.
  assertEquals(abstention.mayAbstain(7, false, 34_999), false);
  // After 20 s, the node tries abstaining again.
  assertEquals(abstention.mayAbstain(7, false, 35_000), true);
  assertEquals(abstention.mayAbstain(7, false, 40_000), false);
  // The others committed without it.
  assertEquals(abstention.mayAbstain(9, true, 40_010), true);
  assertEquals(abstention.mayAbstain(9, false, 40_020), true);
});
