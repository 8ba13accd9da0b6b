/** Halted shards and their repair, with exceptions that the tests plant. */

import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { allChecksPass, readiness } from "../../ports/http/health/readiness.ts";
import { FlowMQError } from "../../../mod.ts";
import type { FileSystem } from "../../../lib/runtime/file_system.ts";
import { plantCommandBug, plantDeadlineBug, purges } from "../../../tests/cluster/planted_bug.ts";
import { encodeCommand, ErrorCode } from "../../../lib/wire/mod.ts";
import type { Shard } from "../shard/shard.ts";
import { Stage } from "../../../tests/cluster/halted_stage.ts";
import { previewSkip, type SkipResult } from "./skip_entry.ts";
import type { SkipRequest } from "./skip_plan.ts";
import { RecoveryError } from "./survivor.ts";

Deno.test("an exception halts one shard on all nodes, also after a restart, and the other keeps working", async () => {
  await using stage = await Stage.start(3);
  const { cluster, bad, good } = stage;
  using _ = plantCommandBug(purges(bad.name));
  const { index } = await stage.purge();

  const { stack, ...logged } = stage.errors[0]!;
  assertEquals(
    [logged.shard, logged.index, logged.command, logged.queue, logged.error],
    [1, index, "purgePartition", bad.name, "planted bug"],
  );
  assertStringIncludes(String(stack), "planted_bug.ts");
  assert(!JSON.stringify(stage.errors).includes("secret body"));

  for (const node of [1, 2, 3]) {
    await cluster.stopNode(node);
    await (await cluster.startNode(node)).whenServing();
    await stage.halted();
  }
  for (const node of [1, 2, 3]) {
    await using client = await cluster.connect(node);
    await client.queue(good.name).publish("more");
    const error = await assertRejects(() => client.queue(bad.name).publish("x"), FlowMQError);
    assertEquals(error.code, ErrorCode.shardHalted);
    assertStringIncludes(error.message, "Shard 1 is halted");
    assert(allChecksPass(readiness(cluster.nodes.get(node)!.status())));
  }
  assertEquals(stage.findings(), ["critical halted"]);
});

Deno.test("a halted shard 0 keeps authentication on, and known queues of other shards working", async () => {
  await using stage = await Stage.start(1, 0);
  const { cluster, client, good } = stage;
  const { token } = await client.users.add("admin", ["admin"]);
  await using admin = await cluster.connect(1, "admin", { token: token! });
  const queue = admin.queue(good.name);
  await queue.publish("before");
  using _ = plantCommandBug((command) => command.kind === "setUser" && command.name === "half");
  await assertRejects(() => admin.users.add("half", ["admin"]), FlowMQError);
  await stage.halted();

  assertEquals(stage.replicas.get(1)!.machine.access.list().map(({ name }) => name), ["admin"]);
  assertEquals(cluster.nodes.get(1)!.isOpen, false);
  await queue.publish("after");
  const error = await assertRejects(() => admin.queues(), FlowMQError);
  assertEquals(error.code, ErrorCode.shardHalted);
});

Deno.test("an exception on the leader alone causes only a failover, and a restart clears it", async () => {
  await using stage = await Stage.start(3);
  const { cluster, bad } = stage;
  const { leader } = stage.status(1);
  const { machine: faulty } = stage.replicas.get(leader)!;
  using _ = plantCommandBug((command, machine) => command.kind === "publish" && machine === faulty);
  await bad.publish("second");
  assertEquals(stage.status(leader).failedEntry?.command, "publish");
  assertEquals(stage.findings(), ["warning halted"]);
  await cluster.advanceUntil("it knows the leader", () => stage.status(leader).leader !== 0);
  assert(allChecksPass(readiness(cluster.nodes.get(leader)!.status())));

  await cluster.stopNode(leader);
  await cluster.startNode(leader);
  assertEquals((await stage.recovered()).ready, 3);
});

Deno.test("a rolling repair skips the entry on all nodes, also below the newest feature level", async () => {
  await using stage = await Stage.start(3, 1, { holdsUpgrade: true, heldLevel: 3 });
  using _ = plantCommandBug(purges(stage.bad.name));
  const request = await stage.purge();

  const first = await stage.repair(1, request);
  assertEquals(first.skipped, { command: "purgePartition", queue: stage.bad.name, messages: 0 });
  await stage.cluster.advance(1_000);
  assertEquals(stage.status(1).leader, 0, "one repaired node is no majority");
  for (const { repairId } of await stage.repairTogether([2, 3], request)) {
    assertEquals(repairId, first.repairId);
  }
  assertEquals((await stage.recovered()).ready, 2);
  assertEquals(stage.status(1).featureLevel, 3);

  assertEquals((await stage.repair(1, request)).wasDone, true);
  await stage.cluster.recreateNode(2);
  assertEquals((await stage.recovered()).ready, 3);
});

Deno.test("a node that was down cannot skip the entry, and copies the repaired shard", async () => {
  await using stage = await Stage.start(3);
  const { cluster } = stage;
  await cluster.stopNode(3);
  await stage.bad.publish("second");
  using _ = plantCommandBug(purges(stage.bad.name));
  const request = await stage.purge();
  for (const node of [1, 2]) await stage.repair(node, request);
  await assertRejects(() => stage.skip(3, request), RecoveryError, "this node was behind");

  const { failed } = await cluster.startNode(3);
  assertStringIncludes((await failed).message, "flowmq log skip");
  await cluster.stopNode(3);
  await cluster.startNode(3);
  assertEquals((await stage.recovered()).ready, 3);
});

Deno.test("a forgotten node that applied the entry without an exception does not diverge", async () => {
  await using stage = await Stage.start(3);
  const { cluster } = stage;
  const lucky = stage.status(1).leader;
  const { machine: healthy } = stage.replicas.get(lucky)!;
  const others = [1, 2, 3].filter((node) => node !== lucky);
  const isPurge = purges(stage.bad.name);
  let request: SkipRequest;
  {
    using _ = plantCommandBug((command, one) => isPurge(command, one) && one !== healthy);
    assertEquals(await stage.bad.purge(), 1);
    request = await stage.halted();
  }
  const { failed } = cluster.nodes.get(lucky)!;
  await cluster.stopNode(others[0]!);
  await assertRejects(() => stage.skip(others[0]!, request), RecoveryError, "without an error");
  await cluster.stopNode(others[1]!);
  for (const node of others) await stage.skip(node, { ...request, force: true });
  for (const node of others) await cluster.startNode(node);

  assertEquals((await failed).name, "ReplicaLostError");
  await cluster.stopNode(lucky);
  await cluster.startNode(lucky);
  assertEquals((await stage.recovered()).ready, 2);
});

Deno.test("a node that alone was forced to skip an entry reports its isolation, and can rejoin", async () => {
  await using stage = await Stage.start(3);
  const { cluster } = stage;
  const { index, term } = await stage.bad.publish("confirmed");
  await cluster.advanceUntil("node 1 has it", () => stage.status(1).appliedIndex >= index);
  const { isForced } = await stage.repair(1, { shard: 1, index, term, force: true });
  assert(isForced);
  await cluster.advanceUntil("it is reported", () => {
    return stage.findings().includes("critical partialRepair") && stage.status(2).leader > 1;
  });
  assert(stage.errors.some(({ shard, peer }) => shard === 1 && peer !== undefined));

  await cluster.stopNode(1);
  cluster.disk(1).rename("/data/shard-1", "/data/moved");
  await cluster.startNode(1);
  assertEquals((await stage.recovered()).ready, 3);
});

Deno.test("nodes that were repaired with different flags do not form a quorum", async () => {
  await using stage = await Stage.start(3);
  using _ = plantCommandBug(purges(stage.bad.name));
  await stage.purge();
  const { partitionId, ...request } = await stage.halted();
  await stage.cluster.stopNode(3);
  await stage.repair(1, request);
  await stage.repair(2, { ...request, dropPartition: partitionId });
  await stage.cluster.advance(3_000);
  assertEquals([stage.status(1).leader, stage.status(2).leader], [0, 0]);
  assert(stage.findings().includes("critical partialRepair"));
  await assertRejects(() => stage.repair(2, request), RecoveryError, "the same flags");
});

Deno.test("an exception in a deadline names its partition, and dropping that ends it", async () => {
  await using stage = await Stage.start(1);
  const { cluster, bad, client } = stage;
  await client.editQueue(bad.name, { historyMs: 60_000, resultTtlMs: 60_000, maxBytes: 1 << 20 });
  await bad.publish("keyed", { key: "k", unique: "u" });
  const consumer = bad.consume({ prefetch: 1 });
  await consumer[Symbol.asyncIterator]().next();
  const { partitionId } = (await bad.info()).partitions[0]!;
  using _ = plantDeadlineBug(bad.name);
  await bad.publish("later", { delayMs: 200 });
  const request = await stage.halted();
  assertEquals(request.partitionId, partitionId);
  await client.close({ timeoutMs: 0 });

  await stage.repair(1, request);
  const next = await stage.halted();
  assert(next.index > request.index, "skipping only moves the exception to the next entry");
  const result = await stage.repair(1, { ...next, dropPartition: partitionId });
  const counts = { ready: 1, delayed: 1, leased: 1 };
  assertEquals(result.dropped, { partitionId, queue: bad.name, partition: 0, ...counts });
  assertEquals(stage.copy(1, result, "partition.jsonl"), "secret body\nkeyed\nlater\n");
  assertEquals(await stage.recovered(), { ready: 1, delayed: 0, nextOffset: 4 });
  stage.replicas.get(1)!.machine.checkInvariants();
  await using again = await cluster.connect();
  for await (const delivery of again.queue(bad.name).consume({ drain: true })) {
    assertEquals(delivery.text(), "after");
    await delivery.ack();
  }
});

Deno.test("a repair that is interrupted at any step can be rerun, and saves the skipped messages", async () => {
  await using stage = await Stage.start(1);
  const { cluster, bad, client } = stage;
  using _ = plantCommandBug((command) => command.kind === "publish" && command.count === 2);
  const published = Promise.allSettled([bad.publish("a"), bad.publish("b")]);
  const request = await stage.halted();
  await client.close({ timeoutMs: 0 });
  await published;
  await cluster.stopNode(1);
  const disk = cluster.disk(1);
  const preview = previewSkip(disk, "/data", request);
  assertEquals([preview.skipped.messages, preview.wasDone], [2, false]);

  let result: SkipResult | undefined;
  let runs = 0;
  while (result === undefined) {
    let left = runs++;
    const files = new Proxy(disk, {
      get(target, name: keyof FileSystem) {
        const isStep = name === "rename" || name === "syncDirectory" || name === "remove";
        if (isStep && left-- <= 0) throw new Error("interrupted");
        const member = target[name];
        return typeof member === "function" ? member.bind(target) : member;
      },
    });
    result = await stage.skip(1, request, files).catch((error) => {
      assert(!(error instanceof RecoveryError) && runs < 100, error);
      return undefined;
    });
  }
  assert(runs > 5);
  assertEquals(result.repairId, preview.repairId);
  assertEquals(stage.copy(1, result, "entry.jsonl"), "a\nb\n");
  await cluster.startNode(1);
  assertEquals((await stage.recovered()).ready, 2);
});

Deno.test("dropping a topic's partition saves and counts the copies that wait in it", async () => {
  await using stage = await Stage.start(1, 0);
  const { cluster, client, bad } = stage;
  await client.topics.ensure("events");
  await client.createQueue("slow", { maxMessages: 1 });
  await client.queue("slow").publish("first");
  await client.topic("events").subscribe("slow");
  const bodies = Array.from({ length: 3_000 }, (_, i) => `${i}`);
  await client.topic("events").publishBatch(bodies.map((body) => ({ body })));
  const { source, count } = stage.replicas.get(1)!.machine.pendingCopies()[0]!;
  using _ = plantCommandBug(purges(bad.name));
  const request = await stage.purge();
  await client.close({ timeoutMs: 0 });

  const result = await stage.repair(1, { ...request, dropPartition: source.id });
  assertEquals(result.dropped!.copies, [{ queue: "slow", count }]);
  assertEquals(stage.copy(1, result, "copies.jsonl"), `${bodies.slice(-count).join("\n")}\n`);
  await stage.recovered();
  await using again = await cluster.connect();
  await again.editQueue("slow", { maxMessages: 0 });
  await again.topic("events").publish("after");
  await cluster.advanceUntil("the other copies arrive", async () => {
    return (await again.queue("slow").info()).ready === 2 + bodies.length - count;
  });
});

Deno.test("dropping a partition frees its stored results and deduplication windows", async () => {
  await using stage = await Stage.start(1);
  const { cluster, client, bad } = stage;
  await client.editQueue(bad.name, { resultTtlMs: 60_000 });
  const unique = { unique: "u", uniqueForMs: 60_000 };
  await bad.publish("once", unique);
  await bad.work(() => "r".repeat(2_000), { drain: true });
  const { partitionId } = (await bad.info()).partitions[0]!;
  assert(stage.replicas.get(1)!.machine.partition(partitionId)!.results!.storedBytes > 0);
  using _ = plantCommandBug(purges(bad.name));
  const request = await stage.purge();
  await client.close({ timeoutMs: 0 });

  await stage.repair(1, { ...request, dropPartition: partitionId });
  const { machine } = stage.replicas.get(1)!;
  machine.checkInvariants();
  assertEquals(machine.partition(partitionId)!.firstEntryIndex, undefined);
  await using again = await cluster.connect();
  const queue = again.queue(bad.name);
  const { id, offset } = await queue.publish("again", unique);
  assertEquals(offset, 2);
  await queue.work(() => "new", { drain: true });
  assertEquals(await queue.waitForJob(id), "new");
});

/** Publishes 0 to 9 in batches of two, and acks 0 to 6. Returns the entry with 2 and 3. */
async function publishAndAck({ bad, shard }: Stage): Promise<SkipRequest> {
  await bad.purge();
  const receipts = [];
  for (let i = 0; i < 10; i += 2) {
    receipts.push(...await bad.publishBatch([{ body: `${i}` }, { body: `${i + 1}` }]));
  }
  await bad.work(() => {}, { maxJobs: 7 });
  return { shard, index: receipts[2]!.index, term: receipts[2]!.term };
}

async function bodiesIn({ cluster, bad }: Stage): Promise<string[]> {
  await using client = await cluster.connect();
  const messages = await Array.fromAsync(client.queue(bad.name).peek());
  return messages.map(({ body }) => new TextDecoder().decode(body));
}

Deno.test("a publish that applies is skipped only by force, and later acks hit no other messages", async () => {
  await using stage = await Stage.start(1);
  const request = await publishAndAck(stage);
  await stage.client.close();
  await assertRejects(() => stage.repair(1, request), RecoveryError, "applies without an error");
  const result = await stage.skip(1, { ...request, force: true });
  assertEquals(stage.copy(1, result, "entry.jsonl"), "2\n3\n");
  assertEquals([result.isForced, result.laterMessages], [true, undefined]);
  await stage.cluster.startNode(1);
  assertEquals(await bodiesIn(stage), ["7", "8", "9"]);
  assertEquals((await stage.recovered()).nextOffset, 12);
});

Deno.test("a forced skip is refused if it would lose later messages", async () => {
  await using stage = await Stage.start(1, 1, { holdsUpgrade: true, heldLevel: 3 });
  const request = { ...await publishAndAck(stage), force: true };
  await stage.client.close();
  await assertRejects(() => stage.repair(1, request), RecoveryError, "3 other messages would be");
});

Deno.test("a publish that fails only in a replay needs force, and the later messages are saved", async () => {
  await using stage = await Stage.start(1);
  const request = await publishAndAck(stage);
  await stage.client.close();
  using _ = plantCommandBug((_, { shard, appliedIndex }) => {
    return shard === request.shard && appliedIndex === request.index;
  });
  await assertRejects(() => stage.repair(1, request), RecoveryError, "a replica has applied it");
  const result = await stage.skip(1, { ...request, force: true });
  assertEquals([result.wasApplied, result.laterMessages], [true, 6]);
  assertEquals(stage.copy(1, result, "later.jsonl"), "4\n5\n6\n7\n8\n9\n");
  await stage.cluster.startNode(1);
  assertEquals(await bodiesIn(stage), ["7", "8", "9"]);
});

Deno.test("a retry of a skipped publish is rejected, and its publisher continues", async () => {
  await using stage = await Stage.start(3);
  const { bad } = stage;
  const { machine } = stage.replicas.get(1)!;
  const index = machine.appliedIndex;
  using _ = plantCommandBug((command, { appliedIndex }) => {
    return command.kind === "publish" && command.count === 2 && appliedIndex <= index + 1;
  });
  const published = Promise.allSettled([bad.publish("a"), bad.publish("b")]);
  const request = await stage.halted();
  await stage.repair(1, request);
  await stage.repairTogether([2, 3], request);
  const outcomes = await published;
  assertEquals(outcomes.map(({ status }) => status), ["rejected", "rejected"]);
  assertEquals((await bad.publish("c")).offset, 3);
  assertEquals(await bodiesIn(stage), ["secret body", "c"]);
});

Deno.test("after a skipped publish to a topic, its subscribers still get every other copy", async () => {
  await using stage = await Stage.start(1, 0);
  const { cluster, client, good } = stage;
  await client.topics.ensure("events");
  await client.topic("events").subscribe(good.name);
  const { index, term } = await client.topic("events").publish("skipped");
  await cluster.advanceUntil("it arrives", async () => (await good.info()).ready === 2);
  await client.close();
  await stage.repair(1, { shard: 0, index, term, force: true });
  await using again = await cluster.connect();
  await again.topic("events").publish("after");
  await cluster.advanceUntil("the next arrives", async () => {
    return (await again.queue(good.name).info()).ready === 3;
  });
});

Deno.test("an entry that cannot be decoded halts only its shard, and can be skipped", async () => {
  await using stage = await Stage.start(3);
  const leader = stage.replicas.get(stage.status(1).leader) as Shard;
  leader.propose(encodeCommand({ kind: "purgePartition", partitionId: 1 }).fill(0xff, 16));
  const request = await stage.halted();
  await stage.good.publish("more");
  for (const { skipped } of await stage.repairTogether([1, 2, 3], request)) {
    assertEquals(skipped.command, "undecodable");
  }
  assertEquals((await stage.recovered()).ready, 2);
});

Deno.test("an entry of a newer feature level asks for an upgrade, and cannot be skipped", async () => {
  await using stage = await Stage.start(1);
  const { cluster } = stage;
  await stage.client.close();
  const { failed } = cluster.nodes.get(1)!;
  const leader = stage.replicas.get(1) as Shard;
  const request = { shard: 1, index: leader.store.lastIndex() + 1, term: leader.term, force: true };
  leader.propose(encodeCommand({ kind: "raiseLevel", level: 99 }));
  assertStringIncludes((await failed).message, "too old for its cluster");
  await cluster.stopNode(1);
  assertThrows(() => previewSkip(cluster.disk(1), "/data", request), Error, "too old for its");
});

Deno.test("skipping a publish below feature level 4 reports that ids can be reused", async () => {
  await using stage = await Stage.start(1, 1, { holdsUpgrade: true, heldLevel: 3 });
  const { index, term } = await stage.bad.publish("confirmed");
  await stage.client.close();
  const { mayReuseIds } = await stage.repair(1, { shard: 1, index, term, force: true });
  assertEquals([mayReuseIds, (await stage.recovered()).nextOffset], [true, 2]);
});
