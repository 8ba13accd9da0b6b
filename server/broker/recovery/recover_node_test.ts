/** Recovery tests with real nodes and files. */

import { assert, assertEquals, assertInstanceOf, assertRejects } from "@std/assert";
import { sleep } from "../../../cli/terminal/waiting.ts";
import { formatAddress } from "../../../lib/runtime/address.ts";
import { denoClientRuntime } from "../../../lib/runtime/platforms/deno_client_runtime.ts";
import type { Dialer } from "../../../lib/runtime/runtime.ts";
import { DataDirectoryLockedError, RemovedNodeError } from "../../../storage/files/errors.ts";
import { until } from "../../../tests/waiting.ts";
import { each, Machines, publish, take } from "./_testing.ts";

Deno.test("one of three nodes recovers with all of its data, and old members learn that they were left out", async () => {
  await using machines = await Machines.start(3);
  const { cluster } = machines;
  {
    await using client = await cluster.connect();
    await publish(client, "first");
    await publish(client, "second");
  }
  await machines.has(1, 12);
  await machines.stop(3, 2);
  const running = machines.inspect(1);
  await assertRejects(
    () => machines.recover(machines.plan(running), running),
    DataDirectoryLockedError,
  );
  await machines.stop(1);
  const survivor = machines.inspect(1);
  assertEquals(survivor.shards.map(({ shard }) => shard), [0, 1, 2]);
  const names = Array.from(Deno.readDirSync(`${machines.path(1)}/shard-1`), ({ name }) => name);
  assert(names.some((name) => name.endsWith(".snap")), "there are older snapshots");
  const plan = machines.plan(survivor);
  await machines.recover(plan, survivor);
  // An operator who is unsure whether the recovery finished can run it again.
  await machines.recover(machines.plan(machines.inspect(1)), survivor);

  await cluster.startNode(1);
  await using client = await cluster.connect();
  await publish(client, "third");
  assertEquals(await take(client), each("first", "second", "third"));

  // The two lost nodes would form a majority of the old cluster, but first learn that they were
  // left out.
  const lost = await Promise.all([cluster.startNode(2), cluster.startNode(3)]);
  for (const { failed } of lost) assertInstanceOf(await failed, RemovedNodeError);
  await machines.stop(2, 3);
  await assertRejects(() => cluster.startNode(2), RemovedNodeError);
  await publish(client, "fourth");
  await client.queue("new").publish("hello");
  assertEquals(await take(client), each("fourth"));
});

Deno.test("a working majority keeps running when a survivor was recovered by mistake", async () => {
  await using machines = await Machines.start(3);
  const { cluster } = machines;
  // Clients discover every node, so the manual says to block their traffic to a recovered one.
  const runtime = denoClientRuntime();
  const blocked = new Set<string>();
  const connect: Dialer["connect"] = (address, signal) =>
    blocked.has(formatAddress(address))
      ? Promise.reject(new Error("Connection refused"))
      : runtime.dialer.connect(address, signal);
  await using client = await cluster.connect(2, "test", {
    runtime: { ...runtime, dialer: { connect } },
  });
  await publish(client, "first");
  await machines.has(1, 6);
  blocked.add(cluster.server(1));
  await machines.stop(1);
  const survivor = machines.inspect(1);
  await machines.recover(machines.plan(survivor), survivor);
  await sleep(5_000);
  await cluster.startNode(1);
  await publish(client, "second");
  await sleep(1_000);
  assertEquals(await take(client), each("first", "second"));
  await using other = await cluster.connect(1);
  assertEquals(await take(other), each("first"));
});

Deno.test("of two survivors of five, the more current one is the source, and the other after a second loss", async () => {
  await using machines = await Machines.start(5);
  const { cluster } = machines;
  {
    await using client = await cluster.connect(2);
    await publish(client, "first");
    await machines.stop(1);
    await publish(client, "second");
    await machines.has(2, 12);
  }
  await machines.stop(3, 4, 5, 2);
  const survivors = [machines.inspect(1), machines.inspect(2)];
  const plan = machines.plan(...survivors);
  assertEquals(plan.sources, [2, 2, 2]);
  await machines.recover(plan, ...survivors);
  await Promise.all([cluster.startNode(1), cluster.startNode(2)]);
  {
    await using client = await cluster.connect();
    await publish(client, "third");
  }
  await machines.has(1, 18);

  await machines.stop(1, 2);
  const last = machines.inspect(1);
  await machines.recover(machines.plan(last), last);
  await cluster.startNode(1);
  await using client = await cluster.connect();
  await publish(client, "fourth");
  assertEquals(await take(client), each("first", "second", "third", "fourth"));
});

Deno.test("survivors rebuild their discarded shards from each other", async () => {
  await using machines = await Machines.start(3);
  const { cluster } = machines;
  {
    await using client = await cluster.connect();
    await publish(client, "first");
    await machines.has(1, 6);
    await machines.has(2, 6);
  }
  await machines.stop(1, 2, 3);
  const survivors = [machines.inspect(1), machines.inspect(2)];
  const plan = { ...machines.plan(...survivors), sources: [2, 1, 2] };
  await machines.recover(plan, ...survivors);
  await Promise.all([cluster.startNode(1), cluster.startNode(2)]);
  await using client = await cluster.connect();
  await publish(client, "second");
  await machines.has(1, 12);
  await machines.has(2, 12);
  assertEquals(await take(client), each("first", "second"));
});

Deno.test("a running client resumes after the recovery of a survivor that missed elections", async () => {
  await using machines = await Machines.start(3);
  const { cluster } = machines;
  await using client = await cluster.connect();
  await publish(client, "first");
  await machines.has(1, 6);
  await machines.stop(1);
  for (const text of ["lost", "lost too", "also lost"]) {
    await machines.stop(2, 3);
    await Promise.all([cluster.startNode(2), cluster.startNode(3)]);
    await publish(client, text);
  }
  await machines.stop(2, 3);
  const survivor = machines.inspect(1);
  await machines.recover(machines.plan(survivor), survivor);
  await cluster.startNode(1);
  // The first publishes may report the loss.
  await until("publishes succeed", () => publish(client, "new").then(() => true, () => false));
  assertEquals([...new Set(await take(client))], each("first", "new"));
});
