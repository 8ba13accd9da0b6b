import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { cpSync } from "node:fs";
import { each, Machines, publish, take } from "../../../server/broker/recovery/_testing.ts";
import type { Client } from "../../../mod.ts";
import { formatAddress } from "../../../lib/runtime/address.ts";
import { denoNodeRuntime } from "../../../lib/runtime/platforms/deno_node_runtime.ts";
import { DataDirectory } from "../../../storage/mod.ts";
import { until } from "../../../tests/waiting.ts";
import { flowmq } from "../../_testing.ts";
import { ExitCode } from "../../terminal/exit_codes.ts";

/** The action, target and outcome of each line in the audit log of a data directory. */
function auditOf(directory: string): string[] {
  return Deno.readTextFileSync(`${directory}/audit.log`).trimEnd().split("\n").map((line) => {
    const { action, target, outcome } = JSON.parse(line);
    return `${action} ${target} ${outcome}`;
  });
}

Deno.test("cluster fork appends to the audit log of the directory, which stays valid", async () => {
  await using machines = await Machines.start(3);
  {
    await using client = await machines.cluster.connect();
    await publish(client, "first");
    await machines.has(1, 6);
  }
  await machines.stop(1, 2, 3);
  const path = machines.path(1);
  const meta = Deno.readTextFileSync(`${path}/meta`);
  const dry = await flowmq(["cluster", "fork", path, "--name", "a", "--dry-run"]);
  assertMatch(dry.stdout, /would belong to cluster fork-/);
  assertEquals(Deno.readTextFileSync(`${path}/meta`), meta);
  const forked = await flowmq(["cluster", "fork", path, "--name", "a\nb"]);
  assertEquals([forked.code, forked.stderr], [ExitCode.ok, []]);
  assertEquals(auditOf(path), ["clusterFork node:1 success"]);
  const { code, stdout } = await flowmq(["log", "verify", path]);
  assertEquals([code, stdout.includes("audit.log")], [ExitCode.ok, false]);
});

Deno.test("a fork of one disk is recovered while the original's nodes run", async () => {
  await using machines = await Machines.start(3);
  {
    await using client = await machines.cluster.connect();
    await publish(client, "first");
    await machines.has(1, 6);
  }
  await machines.stop(1);
  const path = machines.path(1);
  await flowmq(["cluster", "fork", path, "--name", "staging"]);
  const recover = ["cluster", "recover", path, "--lost", "2,3"];
  assertMatch((await flowmq(recover)).stderr.join(), /original cluster: leave them running/);
  assertEquals((await flowmq([...recover, "--cluster", "1=127.0.0.1:1"])).code, ExitCode.ok);
});

Deno.test("status and recover explain a majority that restarted with empty directories", async () => {
  await using machines = await Machines.start(3);
  {
    await using client = await machines.cluster.connect();
    await publish(client, "first");
    await machines.has(3, 6);
  }
  await machines.stop(1, 2);
  await machines.lostQuorum(3);
  for (const id of [1, 2]) Deno.removeSync(machines.path(id), { recursive: true });
  await Promise.all([1, 2].map((id) => machines.cluster.startNode(id)));
  const server = machines.cluster.server(3);
  const status = await flowmq(["cluster", "status", "-s", server, "--timeout", "1s"]);
  assertMatch(status.stdout, /The data of nodes 1 and 2 is lost[^]*cluster recover DIR[^]*--join/);
  const proposal = await flowmq(["cluster", "recover", machines.path(3)]);
  assertMatch(proposal.stdout, /empty data directory cannot vote[^]*--join/);
  const refused = await flowmq(["cluster", "recover", machines.path(3), "--lost", "1,2"]);
  assertMatch(refused.stderr.join(), /empty data directory, stop it/);
});

Deno.test("two survivors of five are recovered by following the printed steps", async () => {
  await using machines = await Machines.start(5);
  const { cluster } = machines;
  const members = machines.members.map(({ id, peerAddress }) =>
    `${id}=${formatAddress(peerAddress)}`
  );
  const recover = (...words: string[]) =>
    flowmq(["cluster", "recover", ...words, "--cluster", members.join(",")]);
  const textOf = async (id: number) =>
    JSON.parse((await recover(machines.path(id), "--json")).stdout).survivors[0].text;
  let outdated;
  {
    await using client = await cluster.connect(2);
    await publish(client, "first");
    await machines.has(2, 6);
    outdated = await textOf(2);
    await machines.stop(1);
    await publish(client, "second");
    await machines.has(2, 12);
  }
  await machines.stop(3, 4, 5);
  // A leader may still append entries, which would outdate the text that node 2 prints below.
  await machines.lostQuorum(2);

  // The first run omits node 2, which is still running.
  const premature = await recover(machines.path(1));
  assertMatch(premature.stdout, /without nodes 2, 3, 4 and 5[^]*Warning: node 2 is reachable/);
  assertEquals(premature.stdout.includes("--lost"), false);
  const refused = await recover(machines.path(1), "--lost", "2,3,4,5");
  assertEquals(refused.code, ExitCode.refused);
  assertMatch(refused.stderr.join(), /node 2 is reachable, .* nothing was changed/);

  const look = await recover(machines.path(2), "--json");
  const { text } = JSON.parse(look.stdout).survivors[0];
  const proposal = await recover(machines.path(1), "--survivor", text);
  assertMatch(proposal.stdout, /0 +2 +\S+ \S+ +\d+ +[\d,]+ +\d+ +chosen/);
  const commands = [...proposal.stdout.matchAll(/^ +flowmq (cluster recover .*)$/gm)]
    .map(([, words]) => words!.split(" "));
  assertEquals(commands.length, 2);

  const running = await flowmq(commands[1]!);
  assertEquals(running.code, ExitCode.dataDirectory);
  assertMatch(running.stderr.join(), /the node of .* is running.*: stop it first/);
  await machines.stop(2);
  const texts = `${await textOf(1)},${outdated}`;
  const stale = await recover(machines.path(2), "--survivor", texts, "--lost", "3,4,5");
  assertMatch(stale.stderr.join(), /node 2 changed after the --survivor text was printed/);
  const plans = new Set();
  for (const words of commands) {
    const { code, stdout, stderr } = await flowmq(words);
    assertEquals([code, stderr], [ExitCode.ok, []]);
    assertEquals(plans.add(/Plan (\w{8})/.exec(stdout)![1]).size, 1);
    assertMatch(stdout, /never accepts nodes 3, 4 and 5 again/);
  }
  assertMatch((await flowmq(commands[0]!)).stdout, /Node 1 was already recovered/);
  assertEquals(auditOf(machines.path(1)), ["clusterRecover node:1 success"]);
  await Promise.all([cluster.startNode(1), cluster.startNode(2)]);
  await using client = await cluster.connect();
  await publish(client, "third");
  assertEquals(await take(client), each("first", "second", "third"));
});

Deno.test("--lost must name every lost node and no survivor", async () => {
  await using machines = await Machines.start(3);
  {
    await using client = await machines.cluster.connect();
    await publish(client, "first");
    for (const id of [1, 2, 3]) await machines.has(id, 6);
  }
  await machines.stop(1, 2, 3);
  const members = machines.members.map(({ id, peerAddress }) =>
    `${id}=${formatAddress(peerAddress)}`
  );
  const recover = (...words: string[]) =>
    flowmq(["cluster", "recover", machines.path(1), ...words, "--cluster", members.join(",")]);
  const wrong = async (words: string[], code: ExitCode, reason: RegExp) => {
    const outcome = await recover(...words);
    assertEquals(outcome.code, code);
    assertMatch(outcome.stderr.join(), reason);
  };
  await wrong(["--lost", "2"], ExitCode.usage, /--lost does not name node 3: /);
  await wrong(["--lost", "1,2,3"], ExitCode.usage, /node 1 cannot be both lost and a survivor/);
  await wrong(["--lost", "2,3,9"], ExitCode.usage, /node 9, which this cluster never had/);
  await wrong(["--undo"], ExitCode.dataDirectory, /was not excluded by a recovery/);
  const before = machines.inspect(1);
  const dryRun = await recover("--lost", "2,3", "--dry-run");
  assertMatch(
    dryRun.stdout,
    /nothing was changed\. This would recover node 1 without nodes 2 and 3/,
  );
  assertEquals(machines.inspect(1), before);
  await wrong(["--survivor", "hello"], ExitCode.dataDirectory, /"hello" is not what flowmq/);
  assertMatch(
    (await recover(machines.path(2))).stdout,
    /Warning: these nodes are a majority\. Start them/,
  );
  assertMatch((await recover(machines.path(2), machines.path(3))).stdout, /nothing to recover/);
});

Deno.test("--undo revives a majority whose directories are marked as removed, and status reports two clusters", async () => {
  await using machines = await Machines.start(3);
  const { cluster } = machines;
  await using client = await cluster.connect(2);
  await publish(client, "first");
  await machines.has(1, 6);
  await machines.stop(1);
  const survivor = machines.inspect(1);
  await machines.recover(machines.plan(survivor), survivor);
  await publish(client, "second");
  await machines.stop(2, 3);
  const { files, random } = denoNodeRuntime();
  for (const nodeId of [2, 3]) {
    const directory = await DataDirectory.open(files, machines.path(nodeId), { nodeId, random });
    await directory.setLifecycleState("removed");
    directory.close();
  }
  const recover = (...words: string[]) =>
    flowmq(["cluster", "recover", machines.path(2), machines.path(3), ...words]);
  assertMatch((await recover("--undo", "--dry-run")).stdout, /Node 2 would return .* 12 messages/);
  assertMatch((await recover()).stderr.join(), /--undo/);
  assertEquals((await recover("--undo")).code, ExitCode.ok);
  assertEquals(auditOf(machines.path(2)), ["clusterRecoverUndo node:2 success"]);

  await cluster.startNode(1);
  await Promise.all([cluster.startNode(2), cluster.startNode(3)]);
  const status = async (...ids: number[]) =>
    (await flowmq(["cluster", "status", "-s", ids.map((id) => cluster.server(id)).join()])).stdout;
  await until("both sides report the split", async () => {
    return /There are two clusters: node 1 was recovered/.test(await status(2)) &&
      /There are two clusters: .* nodes 2 and 3/.test(await status(1));
  });
  await using majority = await cluster.connect(2);
  assertEquals(await take(majority), each("first", "second"));
});

Deno.test("a single node with a corrupt record dumps the later messages, and recovers only with consent", async () => {
  await using machines = await Machines.start(1);
  {
    await using client = await machines.cluster.connect();
    for (const text of ["before", "corrupt", "after"]) await client.queue("jobs").publish(text);
  }
  await machines.stop(1);
  const path = machines.path(1);
  const { stdout: intact } = await flowmq(["log", "dump", path, "--json"]);
  const { file, index } = JSON.parse(intact.split("\n")[1]!);
  const bytes = Deno.readFileSync(file);
  bytes[new TextDecoder("latin1").decode(bytes).indexOf("corrupt")]! ^= 1;
  Deno.writeFileSync(file, bytes);

  const dump = await flowmq(["log", "dump", path, "--json"]);
  const lines = dump.stdout.trim().split("\n").map((line) => JSON.parse(line));
  assertEquals(lines.map(({ body, state }) => `${body} ${state}`), [
    "before ready",
    "after unapplied",
  ]);
  assertEquals(dump.code, ExitCode.dataDirectory);
  assertMatch(dump.stderr.join(), /run flowmq cluster recover/);

  const { stdout } = await flowmq(["cluster", "recover", path]);
  assertMatch(stdout, new RegExp(`discards entries ${index} to [^]* --discard-corrupt`));
  assertEquals(Deno.readFileSync(file), bytes);
  const done = await flowmq(["cluster", "recover", path, "--discard-corrupt"]);
  assertMatch(done.stdout, new RegExp(`discarded entries ${index} to`));
  // The operator may see only a repeated run, if the first was interrupted at its end.
  const again = await flowmq(["cluster", "recover", path, "--discard-corrupt"]);
  assertMatch(
    again.stdout,
    new RegExp(`discarded entries ${index} to[^]*"jobs": 1 m[^]*nothing to recover`),
  );
  assertEquals((await flowmq(["log", "verify", path])).stdout.includes("losses.txt"), false);
});

Deno.test("a single node gives up its messages although both copies of a file are corrupt", async () => {
  await using machines = await Machines.start(1);
  {
    await using client = await machines.cluster.connect();
    await client.queue("jobs").publish("kept");
  }
  await machines.stop(1);
  const path = machines.path(1);
  const corruptBoth = (name: string) => {
    for (const file of [name, `${name}.copy`]) Deno.writeTextFileSync(`${path}/${file}`, "corrupt");
  };
  const bodies = async () => (await dumpOf(path)).map(({ body, state }) => `${body} ${state}`);
  corruptBoth("shard-0/configuration");
  assertEquals(await bodies(), ["kept ready"]);
  assertEquals((await flowmq(["cluster", "recover", path, "--discard-corrupt"])).code, ExitCode.ok);
  assertEquals((await flowmq(["log", "verify", path])).code, ExitCode.ok);
  corruptBoth("meta");
  assertEquals(await bodies(), ["kept ready"]);
  assertMatch((await flowmq(["cluster", "recover", path])).stderr.join(), /flowmq log dump/);
});

Deno.test("log verify and log dump report a single node's missing shard", async () => {
  await using machines = await Machines.start(1);
  {
    await using client = await machines.cluster.connect();
    await client.queue("jobs").publish("kept");
  }
  await machines.stop(1);
  const path = machines.path(1);
  Deno.removeSync(`${path}/shard-1`, { recursive: true });
  const [verified, dumped] = [
    await flowmq(["log", "verify", path]),
    await flowmq(["log", "dump", path]),
  ];
  assertEquals([verified.code, dumped.code], [ExitCode.failed, ExitCode.dataDirectory]);
  assertMatch(
    verified.stdout + dumped.stderr.join(),
    /shard-1: it is missing[^]*shard-1: it is missing/,
  );
});

async function dumpOf(
  path: string,
): Promise<{ queue: string; body: string; state: string; file: string }[]> {
  const { stdout } = await flowmq(["log", "dump", path, "--json"]);
  return stdout.trim().split("\n").map((line) => JSON.parse(line));
}

/** Flips a bit in the record of the message "corrupt". */
async function corruptRecord(path: string): Promise<void> {
  const { file } = (await dumpOf(path)).find(({ body }) => body === "corrupt")!;
  const bytes = Deno.readFileSync(file);
  bytes[new TextDecoder("latin1").decode(bytes).indexOf("corrupt")]! ^= 1;
  Deno.writeFileSync(file, bytes);
}

Deno.test("discarding the end of shard 0 names the newer queues of other shards, and the dump has their messages", async () => {
  await using machines = await Machines.start(1);
  let newer: string;
  {
    await using client = await machines.cluster.connect();
    const create = async (prefix: string, isInShard0: boolean) => {
      for (let i = 0;; i++) {
        await client.createQueue(`${prefix}${i}`);
        const queue = client.queue(`${prefix}${i}`);
        if (((await queue.info()).partitions[0]!.shard === 0) === isInShard0) return queue;
      }
    };
    const [first, older] = [await create("first", true), await create("older", false)];
    await first.publish("corrupt");
    await older.publish("kept");
    const queue = await create("newer", false);
    for (const text of ["done", "one", "two"]) await queue.publish(text);
    await queue.work(() => {}, { maxJobs: 1 });
    newer = queue.name;
  }
  await machines.stop(1);
  const path = machines.path(1);
  await corruptRecord(path);

  assertEquals((await dumpOf(path)).map(({ body, state }) => `${body} ${state}`).sort(), [
    "done acked",
    "kept ready",
    "one unapplied",
    "two unapplied",
  ]);
  for (const flags of [[], ["--discard-corrupt"]]) {
    const { stdout, code } = await flowmq(["cluster", "recover", path, ...flags]);
    assertEquals(code, ExitCode.ok);
    assertStringIncludes(stdout, `"${newer}": 2 messages`);
    assertStringIncludes(stdout, "a revoked token becomes valid again");
    assert(!stdout.includes('"older'));
  }
});

async function moveTo(client: Client, name: string, shard: number): Promise<void> {
  await client.queue(name).move({ shards: [shard] });
  await until(
    "it has moved",
    async () =>
      (await client.queue(name).info()).partitions.every((one) =>
        one.shard === shard && !one.moving
      ),
  );
}

for (const change of ["moved to shard 0", "moved from shard 0", "created again"]) {
  Deno.test(`a queue that was ${change} after a corrupt entry is usable, and its losses can be imported`, async () => {
    await using machines = await Machines.start(1);
    const damagedShard = change === "moved from shard 0" ? 1 : 0;
    {
      await using client = await machines.cluster.connect();
      for (const [name, shard] of [["marker", damagedShard], ["jobs", 1 - damagedShard]] as const) {
        await client.createQueue(name);
        await moveTo(client, name, shard);
      }
      if (change !== "created again") await client.queue("jobs").publish("earlier");
      await client.queue("marker").publish("corrupt");
      if (change !== "created again") await moveTo(client, "jobs", damagedShard);
      else await client.deleteQueue("jobs");
      await client.queue("jobs").publish("later");
    }
    await machines.stop(1);
    const path = machines.path(1);
    await corruptRecord(path);
    const lost = change === "created again" ? ["later"] : ["earlier", "later"];
    const unapplied = (await dumpOf(path)).filter(({ state }) => state === "unapplied");
    assertEquals(
      unapplied.map(({ queue, body }) => `${queue} ${body}`),
      lost.map((one) => `jobs ${one}`),
    );
    const { stdout } = await flowmq(["cluster", "recover", path, "--discard-corrupt"]);
    assertStringIncludes(stdout, `"jobs": ${lost.length} message`);
    assertStringIncludes(stdout, 'queue "jobs" has lost a partition');
    await machines.cluster.startNode(1);
    await using client = await machines.cluster.connect();
    await client.queue("jobs").publish("new");
    assertEquals((await client.queue("jobs").info()).ready, 1);
  });
}

Deno.test("a corrupt majority is not told to start, and learns which queue may lack a partition", async () => {
  await using machines = await Machines.start(3);
  {
    await using client = await machines.cluster.connect(2);
    for (const [name, shard] of [["marker", 0], ["jobs", 1], ["other", 1]] as const) {
      await client.createQueue(name);
      await moveTo(client, name, shard);
    }
    await machines.stop(3);
    await client.queue("marker").publish("corrupt");
    await client.deleteQueue("jobs");
    await client.queue("other").publish("on nodes 1 and 2");
    await machines.stop(1);
    await machines.cluster.startNode(3);
    await client.queue("other").publish("makes node 2 the source of shard 1");
  }
  await machines.stop(2, 3);
  const paths = [machines.path(1), machines.path(2)];
  for (const path of paths) await corruptRecord(path);
  const { stdout } = await flowmq(["cluster", "recover", ...paths]);
  assertStringIncludes(stdout, 'queue "jobs" lacks a partition on node 1');
  assert(!stdout.includes("nothing is lost"), stdout);
});

Deno.test("a survivor whose shard 0 lags reports the messages of a newer queue", async () => {
  await using machines = await Machines.start(3);
  const [first, older] = [`${machines.path(1)}/shard-0`, `${machines.path(1)}.older`];
  {
    await using client = await machines.cluster.connect(2);
    await publish(client, "first");
    await machines.has(1, 6);
    await machines.stop(1);
    cpSync(first, older, { recursive: true });
    await machines.cluster.startNode(1);
    await machines.stop(3);
    await client.createQueue("newer");
    await moveTo(client, "newer", 1);
    await client.queue("newer").publish("stranded");
    await machines.stop(1, 2);
  }
  Deno.removeSync(first, { recursive: true });
  Deno.renameSync(older, first);
  const { stdout } = await flowmq(["cluster", "recover", machines.path(1), "--lost", "2,3"]);
  assertMatch(stdout, /are now undeliverable:\n +"newer": 1 message/);
  assert((await dumpOf(machines.path(1))).some(({ body }) => body === "stranded"));
});

const LOST_CHANGES: Record<string, (client: Client) => Promise<unknown>> = {
  growth: (client) => client.editQueue("jobs", { partitions: 3 }),
  limit: (client) => client.editQueue("jobs", { maxMessages: 1 }),
  pause: (client) => client.queue("jobs").pause(),
  move: (client) => moveTo(client, "jobs", 2),
};

for (const [name, change] of Object.entries(LOST_CHANGES)) {
  for (const damagedShard of [0, 1]) {
    Deno.test(`a queue follows the catalog after shard ${damagedShard} has lost its ${name}`, async () => {
      await using machines = await Machines.start(1);
      {
        await using client = await machines.cluster.connect();
        for (const [queue, shard] of [["marker", damagedShard], ["jobs", 1]] as const) {
          await client.createQueue(queue);
          await moveTo(client, queue, shard);
        }
        await client.queue("marker").publish("corrupt");
        await change(client);
      }
      await machines.stop(1);
      await corruptRecord(machines.path(1));
      await flowmq(["cluster", "recover", machines.path(1), "--discard-corrupt"]);
      await machines.cluster.startNode(1);
      await using client = await machines.cluster.connect();
      const jobs = client.queue("jobs");
      const { paused, settings } = await jobs.info();
      assertEquals(
        [paused, settings.maxMessages > 0],
        ["pause", "limit"].map((one) => one === name && damagedShard === 1),
      );
      // This changes nothing, and returns once the partitions have the catalog's revision.
      await (paused ? jobs.pause() : jobs.resume());
      await jobs.publish("new", { key: "k" });
      const second = await jobs.publish("next", { failWhenFull: true }).then(
        () => "stored",
        () => "full",
      );
      assertEquals(second, settings.maxMessages > 0 ? "full" : "stored");
      const received = await jobs.receive({ waitMs: paused ? 0 : 30_000 });
      assertEquals(received.length > 0, !paused);
      await client.editQueue("jobs", { leaseMs: 44_000 });
      await client.deleteQueue("jobs");
    });
  }
}

Deno.test("status and recover prefer a corrupt replica's longer log to an intact one that lags", async () => {
  await using machines = await Machines.start(3);
  {
    await using client = await machines.cluster.connect(1);
    await client.queue("jobs").publish("first");
    await machines.has(3, 1);
    await machines.stop(3);
    for (const text of ["second", "corrupt", "last"]) await client.queue("jobs").publish(text);
  }
  await machines.stop(1, 2);
  for (const id of [1, 2]) await corruptRecord(machines.path(id));
  await Promise.all([1, 2, 3].map((id) => machines.cluster.startNode(id)));
  const server = machines.cluster.server(3);
  const status = await flowmq(["cluster", "status", "-s", server, "--timeout", "1s"]);
  const findings = status.stdout.replaceAll(/\s+/g, " ");
  assertMatch(findings, /nodes 1 and 2 are set aside.*files are still there.*"Corrupt log files"/);
  assert(!/is lost|on a surviving node/.test(findings));
  await machines.stop(1, 2, 3);

  const recover = (...words: string[]) => flowmq(["cluster", "recover", ...words]);
  assertMatch((await recover(machines.path(3))).stdout, /corrupt files[^]*may have a longer log/);
  const { stdout } = await recover(machines.path(3), machines.path(1), machines.path(2));
  assertMatch(stdout, /^0 +1 .* chosen$/m);
  // Another shard may have its newest entry, that of an election, on another node.
  assertMatch(stdout, /run this command for nodes? 1\b.* alone/);
});

Deno.test("--discard-corrupt without --lost fails in a cluster, because it only prints the preview", async () => {
  await using machines = await Machines.start(3);
  {
    await using client = await machines.cluster.connect(1);
    for (const text of ["corrupt", "last"]) await client.queue("jobs").publish(text);
    await machines.has(1, 2);
  }
  await machines.stop(1, 2, 3);
  await corruptRecord(machines.path(1));
  const words = ["cluster", "recover", machines.path(1), "--discard-corrupt"];
  const { code, stdout, stderr } = await flowmq(words);
  assertEquals(code, ExitCode.usage, stderr.join());
  assertStringIncludes(stdout, "--lost 2,3 --discard-corrupt");
  assertStringIncludes(stderr.join(), "needs --lost");
  assertEquals((await flowmq([...words, "--dry-run"])).code, ExitCode.ok);
});
