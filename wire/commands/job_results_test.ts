import { assertEquals } from "@std/assert";
import { encodeResultList, readResultList } from "./job_results.ts";

Deno.test("each ack of a group keeps its own result", () => {
  const results = [Uint8Array.of(1, 65), new Uint8Array(0), Uint8Array.of(3, 1, 2, 3)];
  assertEquals(readResultList(encodeResultList(results), results.length), results);
});
