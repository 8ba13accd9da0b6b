/** Quarantined partitions and paused commands, and the use of a cluster beside a halted shard. */

import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { flowmq, withDirectory } from "../../../cli/_testing.ts";
import { LoggedMessages } from "../../../cli/node/logged_messages.ts";
import { coreOf } from "../../../client/internal.ts";
import { Overviews } from "../../ports/http/common/overview.ts";
import { type Client, FlowMQError } from "../../../mod.ts";
import {
  plantCommandBug,
  plantDeadlineBug,
  plantMiscount,
  purges,
} from "../../../tests/cluster/planted_bug.ts";
import { TestCluster } from "../../../tests/cluster/test_cluster.ts";
import { ErrorCode, isReadOnly } from "../../../lib/wire/mod.ts";
import { partitionOf } from "../clients/moved_partitions.ts";
import { requestsOf } from "../requests/_testing.ts";
import { Stage } from "../../../tests/cluster/halted_stage.ts";
import { recoverNode } from "./recover_node.ts";
import { planRecovery } from "./recovery_plan.ts";
import { inspectSurvivor, RecoveryError } from "./survivor.ts";

function run({ cluster }: Stage, ...words: string[]) {
  return flowmq([...words, "-s", cluster.server()]);
}

async function exported(stage: Stage, queue: string): Promise<string[]> {
  const { stdout, stderr, code } = await run(stage, "export", queue);
  assertEquals(code, 0, stderr.join());
  return stdout.split("\n").filter(Boolean).map((line) => JSON.parse(line).body);
}

async function conditions(client: Client): Promise<Record<string, string>> {
  const { queues } = await new Overviews(client).get();
  return Object.fromEntries(queues.values().map(({ name, condition }) => [name, condition]));
}

async function assertQuarantined(operation: Promise<unknown>): Promise<void> {
  const error = await assertRejects(() => operation, FlowMQError);
  assertEquals(error.code, ErrorCode.shardHalted);
  assertStringIncludes(error.message, "is quarantined");
}

Deno.test("a rejected purge of a quarantined queue keeps the messages in transit to it", async () => {
  await using stage = await Stage.start(1);
  const { cluster, client, bad } = stage;
  await client.topics.create("news");
  await client.topic("news").subscribe(bad.name);
  {
    using _ = plantCommandBug(purges(bad.name));
    await stage.purge();
    await stage.halted();
    await stage.quarantine();
    await using other = await cluster.connect();
    await other.topic("news").publish("copy");
    await assertQuarantined(other.queue(bad.name).purge());
  }
  await run(stage, "quarantine", "lift", "--shard=1");
  await stage.serving();
  await cluster.advance(10_000);
  assert((await exported(stage, bad.name)).includes("copy"));
});

Deno.test("a quarantined partition keeps its data, rejects changes, and resumes under a fixed version", async () => {
  await using stage = await Stage.start(3);
  const { cluster, client, bad } = stage;
  await client.editQueue(bad.name, { historyMs: 60_000, resultTtlMs: 60_000 });
  await bad.publish("keyed", { key: "k", unique: "u" });
  await bad.schedules.add({ id: "yearly", cron: "0 0 1 1 *", body: "due" });
  await bad.consume({ prefetch: 1 })[Symbol.asyncIterator]().next();
  {
    using _ = plantCommandBug(purges(bad.name));
    await stage.purge();
    const { partitionId } = await stage.halted();
    assertStringIncludes(stage.problems()[0]!.message, `--quarantine ${partitionId} --dry-run`);
    const { quarantined } = await stage.quarantine();
    assertEquals(quarantined, [{ partitionId: partitionId!, queue: bad.name }]);
    assertEquals(stage.findings(), ["critical quarantined"]);

    await using other = await cluster.connect();
    const queue = other.queue(bad.name);
    await assertQuarantined(queue.publish("x"));
    await assertQuarantined(queue.purge());
    await assertQuarantined(queue.receive());
    await assertQuarantined(other.deleteQueue(bad.name));
    const dump = new LoggedMessages(cluster.disk(1), "/data/shard-1", 1).read(bad.name);
    assertEquals(Array.from(dump, ({ fate }) => fate), ["ready", "ready"]);
    await assertQuarantined(other.editQueue(bad.name, { maxDeliveries: 3 }));
    assertEquals((await queue.schedules.list()).length, 1);
    assertStringIncludes((await run(stage, "definitions", "export")).stdout, "yearly");
    assertStringIncludes((await run(stage, "explain", bad.name)).stdout, "is quarantined");
    const wrongShard = await run(stage, "quarantine", "lift", "--shard=0");
    assertStringIncludes(wrongShard.stdout, "no quarantine");
    assertEquals(await exported(stage, bad.name), ["secret body", "keyed"]);
    assertMatch((await run(stage, "queue", "ls")).stdout, RegExp(`${bad.name} +quarantined`));
    assertEquals(await conditions(other), {
      [bad.name]: "quarantined",
      [stage.good.name]: "noConsumer",
    });
    const status = await run(stage, "cluster", "status");
    assertEquals(status.code, 0, "a rolling upgrade must be able to continue");
    assertStringIncludes(status.stdout, "quarantine in effect");
    await cluster.recreateNode(2);
    await stage.serving();
  }
  assertEquals((await run(stage, "quarantine", "lift", "--shard=1")).code, 0);
  await using again = await cluster.connect();
  assertEquals((await again.queue(bad.name).publish("keyed", { unique: "u" })).offset, 1);
  assertEquals((await again.queue(bad.name).schedules.list()).length, 1);
  assertEquals((await stage.recovered()).ready, 3);
  for (const { machine } of stage.replicas.values()) machine.checkInvariants();
});

Deno.test("a replica whose snapshot of a repair is lost is rebuilt, and does not replay the entry", async () => {
  await using stage = await Stage.start(3);
  const { cluster, bad } = stage;
  {
    using _ = plantCommandBug(purges(bad.name));
    await stage.purge();
    await stage.quarantine();
  }
  await run(stage, "quarantine", "lift", "--shard=1");
  await cluster.stopNode(1);
  const disk = cluster.disk(1);
  for (const { name } of disk.list("/data/shard-1")) {
    if (name.includes(".snap")) disk.remove(`/data/shard-1/${name}`);
  }
  assertEquals(inspectSurvivor(disk, "/data").shards.map(({ shard }) => shard), [0]);
  await cluster.startNode(1);
  assertEquals((await stage.recovered()).ready, 2);
});

Deno.test("a recovery counts the messages of a quarantined partition, and reuses none of its ids", async () => {
  await using stage = await Stage.start(3);
  const { cluster, bad } = stage;
  using _ = plantCommandBug(purges(bad.name));
  await stage.purge();
  await stage.quarantine();
  await stage.client.close();
  for (const node of [1, 2, 3]) await cluster.stopNode(node);
  const files = cluster.disk(1);
  const survivor = inspectSurvivor(files, "/data");
  assertEquals(survivor.shards[1]!.messages, 1);
  const runtime = { files, random: Math.random, processId: 1, clock: cluster };
  await recoverNode(runtime, "/data", survivor, planRecovery([survivor]));
  await cluster.startNode(1);
  await using client = await cluster.connect(1);
  const lift = flowmq(["quarantine", "lift", "--shard=1", "-s", cluster.server(1)]);
  assertEquals((await lift).code, 0);
  assert((await client.queue(bad.name).publish("new")).offset > 1_000_000);
  assertEquals((await client.queue(bad.name).info()).ready, 2);
});

Deno.test("a publisher whose batch halted the shard continues after the quarantine", async () => {
  await using stage = await Stage.start(1);
  const { bad } = stage;
  {
    using _ = plantCommandBug((command) => command.kind === "publish" && command.count === 2);
    const published = Promise.allSettled([bad.publish("a"), bad.publish("b")]);
    await stage.quarantine();
    await published;
    await assertQuarantined(bad.publish("rejected"));
  }
  await run(stage, "quarantine", "lift", "--shard=1");
  await bad.publish("c");
  assertEquals(await exported(stage, bad.name), ["secret body", "c"]);
});

Deno.test("an entry that only ran another partition's deadline is kept", async () => {
  await using stage = await Stage.start(1);
  using _ = plantDeadlineBug(stage.bad.name);
  await stage.bad.publish("later", { delayMs: 200 });
  const { isApplied, isPaused } = await stage.quarantine();
  assertEquals([isApplied, isPaused], [true, undefined]);
  await stage.cluster.advance(2_000);
  assertEquals(stage.findings(), ["critical quarantined"]);
});

Deno.test("a skipped copy of a topic waits without filling the log, and arrives once", async () => {
  await using stage = await Stage.start(1, 0);
  const { cluster, client, bad } = stage;
  await client.topics.ensure("events");
  await client.topic("events").subscribe(bad.name);
  {
    using _ = plantCommandBug((command) => command.kind === "transfer" && command.count > 0);
    await client.topic("events").publish("poison");
    assert((await stage.repair(1, await stage.halted())).isPaused);
    await stage.serving();
    await bad.publish("direct");
    const { lastIndex } = stage.status(1);
    await cluster.advance(30_000);
    assert(stage.status(1).lastIndex < lastIndex + 10);
    assertEquals(stage.status(1).pausedCommands, ["transfer"]);
    // Another partition of the queue would get the message again.
    await assertQuarantined(client.deleteQueue(bad.name));
    await withDirectory(async (directory) => {
      const file = `${directory}/backup`;
      assertEquals((await run(stage, "backup", file, "--queue", bad.name)).code, 0);
      const { stderr } = await run(stage, "restore", file, "--replace");
      assertStringIncludes(stderr.join(" "), "has a paused command");
    });
  }
  await run(stage, "quarantine", "lift", "--shard=0");
  await cluster.advanceUntil("it arrives", async () => (await bad.info()).ready === 3, 500);
  assertEquals(await exported(stage, bad.name), ["secret body", "direct", "poison"]);
});

Deno.test("a damaged partition is quarantined even from a snapshot, and can only be dropped", async () => {
  await using stage = await Stage.start(1, 1, { limits: { snapshotBytes: 1 } });
  const { cluster, bad } = stage;
  const { partitionId } = (await bad.info()).partitions[0]!;
  const { id } = await bad.publish("removed");
  using _ = plantMiscount(partitionId, ({ kind }) => kind === "removeMessage");
  await stage.client.removeMessage(id);
  const { appliedIndex } = stage.status(1);
  const replica = stage.replicas.get(1)!;
  await cluster.advanceUntil("a snapshot has the damage", () => {
    replica.proposeOwn({ kind: "tick" });
    return (replica.store.storedSnapshot?.index ?? 0) >= appliedIndex;
  });
  await assertRejects(() => bad.publish("detects"), FlowMQError);
  await cluster.stopNode(1);
  await cluster.startNode(1);
  assertEquals((await stage.repair(1, await stage.halted())).quarantined?.length, 1);
  await stage.serving();

  await run(stage, "quarantine", "lift", "--shard=1");
  assertEquals(stage.status(1).quarantined, [{ partitionId, isDamaged: true, queue: bad.name }]);
  assertEquals(await exported(stage, bad.name), ["secret body"]);
  await withDirectory(async (directory) => {
    const full = await run(stage, "backup", `${directory}/all`);
    assertStringIncludes(full.stderr.join(" "), "quarantined partition");
    assertEquals(
      (await run(stage, "backup", `${directory}/good`, "--queue", stage.good.name)).code,
      0,
    );
  });
  const drop = ["quarantine", "drop", "--shard=1", `--partition-id=${partitionId}`];
  assertEquals((await run(stage, ...drop)).code, 0);
  assertEquals((await stage.recovered()).ready, 1);
  assertStringIncludes((await run(stage, ...drop)).stderr.join(" "), "is not quarantined");
  stage.replicas.get(1)!.machine.checkInvariants();
});

Deno.test("below feature level 5, a damaged partition must be dropped", async () => {
  await using stage = await Stage.start(1, 1, { holdsUpgrade: true, heldLevel: 4 });
  const { bad } = stage;
  const { partitionId } = (await bad.info()).partitions[0]!;
  using _ = plantMiscount(partitionId, ({ kind }) => kind === "purgePartition");
  await bad.purge();
  await assertRejects(() => bad.publish("detects"), FlowMQError);
  const request = await stage.halted();
  assert(!stage.problems()[0]!.message.includes("--quarantine"));
  await assertRejects(() => stage.repair(1, request), RecoveryError, "--drop-partition");
  await stage.skip(1, { ...request, dropPartition: partitionId });
  await stage.cluster.startNode(1);
  assertEquals((await stage.recovered()).ready, 1);
});

Deno.test("halfway through a repair, the status still reports the shard as unavailable", async () => {
  for (const first of [1, 2, 3]) {
    await using stage = await Stage.start(3);
    using _ = plantCommandBug(purges(stage.bad.name));
    await stage.repair(first, await stage.purge());
    await stage.cluster.advance(3_000);
    for (const { message, kind } of stage.problems()) {
      assert(!message.includes("serve"), message);
      if (kind === "halted") assertStringIncludes(message, "flowmq log skip DIR");
    }
    assert(stage.findings().includes("critical halted"));
  }
});

Deno.test("beside a halted shard, other queues are listed, created and backed up", async () => {
  await using stage = await Stage.start(1);
  const { client, bad, good } = stage;
  using _ = plantCommandBug(purges(bad.name));
  await stage.purge();

  const list = await run(stage, "queue", "ls");
  assertEquals([list.code, list.stdout.includes(good.name)], [3, true]);
  assertStringIncludes(list.stderr.join(" "), `in a halted shard: "${bad.name}"`);
  assertEquals(await conditions(client), { [bad.name]: "halted", [good.name]: "noConsumer" });
  await client.createQueue("new", { partitions: 2 });
  await client.editQueue("new", { partitions: 4 });
  await stage.cluster.advanceUntil("it has grown", async () => {
    return (await client.queue("new").info()).partitions.length === 4;
  });
  for (const name of ["odd", "even"]) {
    await client.queue(name).publish("dead");
    await using consumer = client.queue(name).consume();
    await (await consumer.next()).value!.reject("a test");
    await stage.cluster.advanceUntil("it is dead-lettered", async () => {
      return (await client.queue(name).deadLetters()).length === 1;
    });
  }

  await withDirectory(async (directory) => {
    const file = `${directory}/backup`;
    assertStringIncludes((await run(stage, "backup", file)).stderr.join(" "), "shard 1 is halted");
    const saved = await run(stage, "backup", file, "--queue", good.name);
    assertEquals(saved.code, 0, saved.stderr.join());
    for (const name of ["first", "second"]) {
      const copy = await run(stage, "restore", file, "--queue", good.name, "--as", name);
      assertEquals(copy.code, 0, copy.stderr.join());
    }
    await using empty = await TestCluster.start(1);
    const restored = await flowmq(["restore", file, "-s", empty.server()]);
    assertEquals(restored.code, 0, restored.stderr.join());
    await using reader = await empty.connect();
    assertEquals((await reader.queue(good.name).info()).ready, 1);
  });
});

Deno.test("waitForJob() waits through a halt and a quarantine", async () => {
  await using stage = await Stage.start(1);
  const { cluster, client, bad } = stage;
  await client.editQueue(bad.name, { resultTtlMs: 60_000 });
  const waiting = client.waitForJob((await bad.publish("job")).id);
  {
    using _ = plantCommandBug(purges(bad.name));
    await stage.purge();
    await cluster.advance(3_000);
    await stage.quarantine();
  }
  await run(stage, "quarantine", "lift", "--shard=1");
  await using consumer = bad.consume();
  for (const result of ["other", "done"]) {
    await (await consumer.next()).value!.ack({ answer: result });
  }
  assertEquals(await waiting, "done");
});

Deno.test("every request for a quarantined partition is rejected, or reads what it read before", async () => {
  await using stage = await Stage.start(1);
  const { cluster, client, bad } = stage;
  await client.editQueue(bad.name, { historyMs: 600_000, resultTtlMs: 600_000 });
  await bad.publish("job", { unique: "a", uniqueForMs: 600_000, jobId: "a" });
  await bad.schedules.add({ id: "daily", cron: "0 0 1 1 *", body: "due" });
  await client.batches.create({ completion: { queue: bad.name, body: "completion" } });
  const { partitionId } = (await bad.info()).partitions[0]!;
  const requests = Object.values(requestsOf(0, bad.name, partitionId))
    .filter((one) => partitionOf(one) === partitionId || "partitionIds" in one);
  const isRead = (one: typeof requests[number]) => !("command" in one) && isReadOnly(one.kind);
  /** Without what changes with time or the log, or says that there is a quarantine. */
  const send = async (request: typeof requests[number]) => {
    await using other = await cluster.connect();
    const sent = coreOf(other).shards.request("test", request as never, {}, 1);
    const response = await sent.catch(({ message }) => message);
    return JSON.stringify(
      response,
      (name, value) => /^(nowMs|isQuarantined|bytes|segmentBytes)$/.test(name) ? undefined : value,
    );
  };
  const before = new Map<string, string>();
  for (const request of requests.filter(isRead)) before.set(request.kind, await send(request));
  using _ = plantCommandBug(purges(bad.name));
  await stage.purge();
  await stage.quarantine();

  const served = [];
  for (const request of requests) {
    const response = await send(request);
    if (response.includes("is quarantined")) continue;
    assertEquals(response, before.get(request.kind), request.kind);
    served.push(request.kind);
  }
  assert(served.includes("peek") && requests.length > served.length + 20, served.join());
});
