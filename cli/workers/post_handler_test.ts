import { assertEquals, assertRejects } from "@std/assert";
import { loseLeases, startConsumer } from "../../client/consume/_consumer_testing.ts";
import { LeaseExpiredError } from "../../mod.ts";
import { until } from "../../tests/waiting.ts";
import { PostHandler } from "./post_handler.ts";

Deno.test("a request is sent only if the lease is still running after the wait for it", async () => {
  const bodies: string[] = [];
  await using endpoint = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    async (request) => {
      bodies.push(await request.text());
      return new Response(null, { status: 204 });
    },
  );
  const { network: { clock }, server, client, consumer, ids } = await startConsumer(1, {
    leaseMs: 1_000,
    extendForMs: 0,
  });
  const url = new URL(`http://127.0.0.1:${endpoint.addr.port}/`);
  using handler = new PostHandler(
    client,
    { url, headers: new Map(), signingKeys: [], caCerts: [] },
    60_000,
    { stderr: { line() {} } as never, clock },
  );
  server.deliver(ids[0]!, 100, [{ offset: 1, body: "lost" }, { offset: 2, body: "kept" }]);
  const jobs = [(await consumer.next()).value!, (await consumer.next()).value!];
  await clock.advance(2_000);
  loseLeases(server, [1]);
  const { signal } = new AbortController();
  const [lost, kept] = jobs.map((job) =>
    handler.run({ job, signal, stopping: signal, output: undefined, print: async () => {} })
  );
  let isDone = false;
  const done = Promise.all([assertRejects(() => lost!, LeaseExpiredError), kept]);
  done.catch(() => {}).then(() => isDone = true);
  await until("both runs end", async () => {
    if (bodies.length === 0) await clock.advance(20);
    return isDone;
  });
  await Promise.all([client.close({ timeoutMs: 1 }), clock.advance(100)]);
  await done;
  assertEquals(bodies, ["kept"]);
});
