import { assertEquals, assertMatch } from "@std/assert";
import { withNode } from "../../_testing.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";

Deno.test("flowmq msg promote runs delayed messages now, in key order", async () => {
  await withNode(async (call) => {
    await call("queue add mail --order key --delay 1h");
    await call("pub mail first --key ada");
    await call("pub mail second --key ada");
    const blocked = await call("msg promote mail/0/1");
    assertEquals(blocked.code, ExitCode.refused);
    assertMatch(blocked.stderr[0]!, /Promote or remove mail\/0\/0 first$/);
    const both = await call("msg promote mail/0/0 mail/0/1");
    assertEquals(both.stdout, "promoted mail/0/0\npromoted mail/0/1\n");
    const again = await call("msg promote mail/0/0 --json");
    assertEquals(JSON.parse(again.stdout), { id: "mail/0/0", promotion: "ready" });
    const ready = await call("msg promote mail/0/0");
    assertMatch(ready.stdout, /it is ready\. .* run: flowmq explain mail\/0\/0\n$/);
    assertEquals((await call("sub mail --count 2")).stdout, "first\nsecond\n");
    assertMatch((await call("msg promote mail/0/0")).stdout, /is no longer in the queue/);
    assertEquals((await call("msg promote mail/0/7")).code, ExitCode.notFound);
  });
});
