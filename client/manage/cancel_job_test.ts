import { assertEquals } from "@std/assert";
import { outcomeOf } from "../../lib/runtime/_testing.ts";
import { startClient } from "../_testing.ts";

Deno.test("cancelJob() repeats its token after a lost response, and is unsure only without a record", async () => {
  const { network, server, client } = await startClient();
  const cancel = async (lost: number, reply: { outcome: string; isUncertain?: boolean }) => {
    server.behavior.other = ({ request, connection }) => {
      if (request.kind !== "cancelJob") return undefined;
      if (lost-- === 0) return { kind: "cancellation", ...reply };
      connection.close();
      return "silence";
    };
    const outcome = outcomeOf(client.cancelJob("orders/0/7"));
    await network.clock.advance(1_000);
    return outcome.value;
  };
  assertEquals(await cancel(1, { outcome: "running" }), "canceledRunning");
  assertEquals(await cancel(0, { outcome: "finished", isUncertain: true }), "finished");
  const [first, retry, other] = server.requestsOf("cancelJob").map(({ token }) => token);
  assertEquals([retry === first, other === first], [true, false]);
  assertEquals(await cancel(1, { outcome: "finished" }), "finished");
  assertEquals(await cancel(1, { outcome: "finished", isUncertain: true }), "unknown");
  await client.close();
});

Deno.test("cancelJob() looks its queue up once for many jobs", async () => {
  const { network, server, client } = await startClient();
  server.behavior.other = ({ request }) =>
    request.kind === "cancelJob" ? { kind: "cancellation", outcome: "waiting" } : undefined;
  for (const offset of [1, 2, 3]) {
    const outcome = outcomeOf(client.cancelJob(`orders/0/${offset}`));
    await network.clock.advance(1_000);
    assertEquals(outcome.value, "canceledWaiting");
  }
  assertEquals(server.requestsOf("findQueue").length, 1);
  await client.close();
});
