import { assertEquals } from "@std/assert";
import { withNode } from "../../_testing.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";

Deno.test("flowmq job cancel reports what it found for each id", async () => {
  await withNode(async (call) => {
    for (const body of ["first", "second"]) await call(`pub videos ${body}`);
    await call("sub videos --count 1");
    const { code, stdout } = await call("job cancel videos/0/0 videos/0/7 videos/0/1");
    assertEquals([code, stdout], [
      ExitCode.notFound,
      "videos/0/0 was not canceled: it has already finished\ncanceled videos/0/1, which was waiting\n",
    ]);
    const again = await call("job cancel videos/0/1 --json");
    assertEquals(JSON.parse(again.stdout), { id: "videos/0/1", cancellation: "alreadyCanceled" });
  });
});
