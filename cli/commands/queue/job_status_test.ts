import { assertEquals, assertMatch } from "@std/assert";
import { withNode } from "../../_testing.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";

Deno.test("flowmq job get and job wait report results and failures by exit code", async () => {
  await withNode(async (call) => {
    await call("queue add mail --result-ttl 1h --max-result-bytes 100");
    await call("pub mail first");
    await call("pub mail second");
    assertMatch((await call("job get mail/0/0")).stdout, /state +waiting\nattempts +0\n$/);
    assertEquals((await call("job wait mail/0/0 --max-wait 20ms")).code, ExitCode.nothingCame);
    await call("job cancel mail/0/1");
    await call("sub mail --count 1 --exec cat");
    assertEquals((await call("job wait mail/0/0")).stdout, "first\n");
    const canceled = await call("job wait mail/0/1 --json");
    assertEquals([canceled.code, JSON.parse(canceled.stdout).state], [ExitCode.failed, "canceled"]);
    assertEquals((await call("job get mail/0/2")).code, ExitCode.notFound);
  });
});
