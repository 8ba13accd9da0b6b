import { assertEquals, assertMatch } from "@std/assert";
import { withNode } from "../_testing.ts";
import { ExitCode } from "../terminal/exit_codes.ts";

for (
  const flags of ["--order key", "--order key --partitions 3 --rate 1000", "--key-concurrency 1"]
) {
  Deno.test(`sub --no-ack --no-wait ends when its own leases block the keys (${flags})`, () =>
    withNode(async (call) => {
      await call(`queue add jobs ${flags}`);
      await call("pub jobs --key a", "a1\na2\na3\n");
      await call("pub jobs --key b", "b1\nb2\n");
      const { code, stdout, stderr } = await call("sub jobs --no-ack --no-wait");
      assertEquals([code, stdout.trim().split("\n").sort()], [ExitCode.failed, ["a1", "b1"]]);
      assertMatch(stderr.at(-1)!, /stopped after 2 messages, the most that can be leased/);
      assertEquals(JSON.parse((await call("queue info jobs --json")).stdout).ready, 5);
    }));
}

Deno.test("sub --no-ack --no-wait still waits for messages that a rate limit holds back", () =>
  withNode(async (call) => {
    await call("queue add jobs --rate 3");
    await call("pub jobs", "a\nb\n");
    assertEquals((await call("sub jobs --no-ack --no-wait")).stdout, "a\nb\n");
  }));
