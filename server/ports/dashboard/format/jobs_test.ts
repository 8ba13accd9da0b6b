import { assertEquals } from "@std/assert";
import { parseLossless } from "../../../../lib/text/lossless_json.ts";
import { batchRoleOf, percentOf, resultOf, visibleHeaders } from "./jobs.ts";

Deno.test("falsy results are results", () => {
  const bodies = [null, 0, false, "", undefined].map((result) => resultOf({ result })?.body);
  assertEquals(bodies, ["null", "0", "false", "", undefined]);
  assertEquals(resultOf({ resultBase64: "" }), { bodyBase64: "" });
});

Deno.test("only a percentage gets a progress bar", () => {
  assertEquals([0, 100, { percent: 12.5 }].map(percentOf), [0, 100, 12.5]);
  assertEquals(["50.0", '{"percent":5.50}'].map(parseLossless).map(percentOf), [50, 5.5]);
  for (const other of [null, -1, 101, "50", [50], { percent: "50" }]) {
    assertEquals(percentOf(other), undefined);
  }
});

Deno.test("batch headers become a batch id, and the ticket is hidden", () => {
  const roleOf = (headers: Record<string, string>) => batchRoleOf({ id: "a/0/9", headers });
  const member = { "flowmq-batch-member": `2:${"f".repeat(32)}:b/1/7`, from: "shop" };
  assertEquals(roleOf(member), { batchId: "b/1/7", role: "member" });
  assertEquals(visibleHeaders(member), [["from", "shop"]]);
  assertEquals(roleOf({ "flowmq-batch-completion": "" })?.batchId, "a/0/9");
  assertEquals(roleOf({ "flowmq-batch-completion": "a/0/1" })?.batchId, "a/0/1");
  assertEquals(roleOf({ "flowmq-batch-member": "junk" }), undefined);
});
