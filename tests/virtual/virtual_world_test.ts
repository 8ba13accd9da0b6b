import { assert, assertEquals, assertRejects } from "@std/assert";
import { sleep } from "../../cli/terminal/waiting.ts";
import { realMs, realSleep } from "../../testing/real_time.ts";
import { TestCluster } from "../cluster/test_cluster.ts";
import { VirtualWorld } from "./virtual_world.ts";

Deno.test("virtual time jumps over a wait, and stands still while code runs", async () => {
  await using _ = VirtualWorld.enter();
  const [startMs, startWallMs] = [performance.now(), Date.now()];
  for (const endMs = realMs() + 20; realMs() < endMs;);
  await new Promise(setImmediate);
  assertEquals(performance.now(), startMs);
  await sleep(1_800_000);
  assertEquals(Math.round(performance.now() - startMs), 1_800_000);
  assertEquals(Date.now() - startWallMs, 1_800_000);
});

Deno.test("virtual time does not outrun a real operation", async () => {
  await using _ = VirtualWorld.enter();
  const operations: (() => Promise<unknown>)[] = [
    () => realSleep(20),
    () => Deno.readFile(import.meta.filename!),
    () => crypto.subtle.digest("SHA-256", new Uint8Array(1 << 20)),
    () => new Deno.Command(Deno.execPath(), { args: ["--version"] }).output(),
    () => import(`data:text/typescript,export const a: number = ${Math.random()}`),
  ];
  for (const operation of operations) {
    let isLate = false;
    const timer = setTimeout(() => isLate = true, 600_000);
    await operation();
    clearTimeout(timer);
    assert(!isLate, `${operation}`);
  }
});

Deno.test("a timer outlives virtual time, and the monotonic clock does not go back", async () => {
  const visit = VirtualWorld.enter();
  await sleep(60_000);
  const endMs = performance.now();
  let cleared: ReturnType<typeof setTimeout>;
  const fired = new Promise((resolve) => {
    cleared = setTimeout(() => resolve("cleared"), 20);
    setTimeout(() => resolve("kept"), 30);
  });
  await visit[Symbol.asyncDispose]();
  clearTimeout(cleared!);
  assertEquals(await fired, "kept");
  assert(performance.now() >= endMs);
});

Deno.test("an idle cluster has delivered what was published", async () => {
  await using cluster = await TestCluster.start(3);
  await using client = await cluster.connect(2);
  const queue = client.queue("jobs");
  await queue.publish("first");
  const seen: string[] = [];
  const worked = queue.work((job) => void seen.push(job.text()), { maxJobs: 2 });
  const published = queue.publish("second");
  await cluster.idle();
  assertEquals(seen, ["first", "second"]);
  await Promise.all([published, worked]);
});

Deno.test("a test takes the same course every time", async () => {
  const run = async () => {
    await using cluster = await TestCluster.start(3);
    const startMs = performance.now();
    const first = await cluster.leader();
    await cluster.stopNode(first);
    await cluster.advance(2_000);
    return [first, await cluster.leader(), Math.round(performance.now() - startMs)];
  };
  assertEquals(await run(), await run());
});

Deno.test("a stopped node refuses connections", async () => {
  await using cluster = await TestCluster.start(1);
  const address = cluster.address(1);
  await cluster.stopNode(1);
  await assertRejects(() => Deno.connect({ ...address }), Deno.errors.ConnectionRefused);
});
