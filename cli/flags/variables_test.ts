import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { flowmq, withDirectory, withNode } from "../_testing.ts";
import { MemoryTerminal } from "../terminal/memory_terminal.ts";
import { variableOf } from "./variables.ts";

Deno.test("a new flag gets a variable only if no released flag has its name", () => {
  assertEquals(variableOf("pub", "delay"), "FLOWMQ_DELAY");
  assertEquals(variableOf("pub", "someNewFlag"), "FLOWMQ_SOME_NEW_FLAG");
  assertEquals(variableOf("pub", "rate"), undefined);
  assertEquals(variableOf("some new command", "delay"), undefined);
  assertEquals(variableOf("some new command", "server"), "FLOWMQ_SERVER");
  assertEquals(variableOf("log verify", "server"), undefined);
});

Deno.test("--dry-run has no variable, which would seem to protect commands that lack the flag", async () => {
  assertEquals(variableOf("restore", "dryRun"), undefined);
  const terminal = new MemoryTerminal({ variables: { FLOWMQ_DRY_RUN: "true" } });
  const { stderr } = await flowmq(["restore", "missing.backup"], terminal);
  assertMatch(stderr[0]!, /FLOWMQ_DRY_RUN is ignored: .* Pass --dry-run/);
});

Deno.test("FLOWMQ_DELAY and FLOWMQ_RATE do not configure a queue, and cause a warning", () =>
  withNode(async (call) => {
    const terminal = () =>
      new MemoryTerminal({ variables: { FLOWMQ_DELAY: "10m", FLOWMQ_RATE: "5" } });
    const { code, stderr } = await call("queue add jobs", terminal());
    assertEquals(code, 0);
    assertMatch(stderr[0]!, /FLOWMQ_DELAY is ignored: .* flowmq queue add\. Pass --delay/);
    assertMatch(stderr[1]!, /FLOWMQ_RATE is ignored/);
    await call("pub jobs urgent");
    assertEquals((await call("sub jobs --no-wait")).stdout, "urgent\n");
    const explicit = await call("queue add slow --delay 1s --rate 1", terminal());
    assertEquals(explicit.stderr.filter((line) => line.includes("FLOWMQ_")), []);
  }));

Deno.test("FLOWMQ_QUEUE limits neither a backup nor a restore", () =>
  withDirectory(async (directory) => {
    const terminal = () => new MemoryTerminal({ variables: { FLOWMQ_QUEUE: "orders" } });
    const path = `${directory}/all.backup`;
    await withNode(async (call) => {
      for (const queue of ["orders", "bills"]) await call(`pub ${queue} ${queue}`);
      assertStringIncludes((await call(["backup", path], terminal())).stderr[0]!, "FLOWMQ_QUEUE");
    });
    await withNode(async (call) => {
      assertEquals((await call(["restore", path], terminal())).code, 0);
      assertEquals((await call("sub bills --no-wait")).stdout, "bills\n");
    });
  }));
