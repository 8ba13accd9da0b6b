import { assertEquals, assertMatch } from "@std/assert";
import { withNode } from "../../_testing.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";

Deno.test("flowmq job cancel reports what it found for each id", async () => {
  await withNode(async (call) => {
    for (const body of ["first", "second"]) await call(`pub videos ${body}`);
    await call("sub videos --count 1");
    const { code, stdout } = await call("job cancel videos/0/0 videos/0/7 videos/0/1");
    assertEquals(
      [code, stdout],
      [
        ExitCode.notFound,
        "videos/0/0 was not canceled: it has already finished\ncanceled videos/0/1, which was waiting\n",
      ],
    );
    const again = await call("job cancel videos/0/1 --json");
    assertEquals(JSON.parse(again.stdout), { id: "videos/0/1", cancellation: "alreadyCanceled" });
  });
});

Deno.test("flowmq job cancel names the replacement of a debounced job", async () => {
  await withNode(async (call) => {
    await call("queue add docs --result-ttl 1h");
    for (const body of ["first", "second"]) await call(`pub docs ${body} --unique u --debounce 1h`);
    assertMatch((await call("job cancel docs/0/0")).stdout, /not canceled: .* by docs\/0\/1/);
    assertEquals(JSON.parse((await call("job cancel docs/0/0 --json")).stdout), {
      id: "docs/0/0",
      cancellation: "finished",
      replacedBy: "docs/0/1",
    });
  });
});
