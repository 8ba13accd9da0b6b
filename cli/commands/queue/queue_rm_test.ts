import { assertEquals, assertMatch } from "@std/assert";
import { withNode } from "../../_testing.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";

Deno.test("flowmq queue rm reports the messages, subscriptions and fallbacks that it affects", () =>
  withNode(async (call) => {
    await call("pub rest", "a\nb\n");
    await call("topic add orders --fallback rest");
    await call("topic add mails");
    await call("topic subscribe mails rest");
    const { stdout, stderr } = await call("queue rm rest");
    assertEquals(stdout, "removed queue rest and its 2 messages\n");
    assertEquals(stderr[0], 'also removed its 1 subscription to topic "mails"');
    assertMatch(stderr[1]!, /fallback of topic "orders": unmatched messages are dropped/);
    for (const command of ["topic info orders", "explain topic:orders"]) {
      assertMatch((await call(command)).stderr.join(), /fallback "rest" not found/, command);
    }
  }));

Deno.test("flowmq queue rm reports that deleting dead letters frees their keys", () =>
  withNode(async (call) => {
    await call("pub jobs.dead x");
    assertMatch((await call("queue rm jobs.dead")).stderr.join(), /keys that waited/);
  }));

Deno.test("a missing topic:NAME is reported as a topic, not as a queue", () =>
  withNode(async (call) => {
    for (const command of ["explain", "queue info", "export"]) {
      const { code, stderr } = await call(`${command} topic:missing`);
      assertEquals(code, ExitCode.notFound);
      assertMatch(stderr.join(), /topic "missing" not found: .* flowmq topic add/, command);
    }
  }));
