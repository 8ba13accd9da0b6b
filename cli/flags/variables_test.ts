import { assertEquals } from "@std/assert";
import { variableOf } from "./variables.ts";

Deno.test("a new flag gets a variable only if no released flag has its name", () => {
  assertEquals(variableOf("pub", "delay"), "FLOWMQ_DELAY");
  assertEquals(variableOf("pub", "someNewFlag"), "FLOWMQ_SOME_NEW_FLAG");
  assertEquals(variableOf("pub", "rate"), undefined);
  assertEquals(variableOf("some new command", "delay"), undefined);
  assertEquals(variableOf("some new command", "server"), "FLOWMQ_SERVER");
  assertEquals(variableOf("log verify", "server"), undefined);
});
