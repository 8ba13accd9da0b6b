import { assertEquals, assertMatch } from "@std/assert";
import {
  backupOf,
  createQueue,
  sampleShards,
  ShardOfOne,
} from "../../server/broker/backup/_testing.ts";
import { coreOf } from "../../client/client.ts";
import { Connection } from "../../client/cluster/connection.ts";
import { before } from "./_testing.ts";
import { Restoration } from "../../client/manage/restoration.ts";
import { type Client, connect, FlowMQError } from "../../mod.ts";
import { FEATURE_LEVEL, queueSettings } from "../../server/queue/mod.ts";
import { ErrorCode, hashToken } from "../../lib/wire/mod.ts";
import { type Call, fastTerminal, flowmq, withDirectory, withNode } from "../_testing.ts";
import { until } from "../../tests/waiting.ts";
import { exportedLine } from "../messages/exported_message.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { MemoryTerminal } from "../terminal/_memory_terminal.ts";
import type { TestCluster } from "../../tests/cluster/test_cluster.ts";

const texts = ["four", "one", "three", "two"];
const adminToken = "fmq_of_ann";

/** A backup with two users and the queue `jobs`, which contains {@linkcode texts}. */
async function sample(): Promise<Uint8Array> {
  const shards = sampleShards();
  const [first] = shards;
  first!.apply({ kind: "raiseLevel", level: FEATURE_LEVEL });
  for (const [name, verb, token] of [["ann", "admin", adminToken], ["shop", "publish", "s"]]) {
    const addToken = { hash: hashToken(token!), createdAtMs: 0 };
    first!.apply({ kind: "setUser", name: name!, create: true, allow: [verb!], addToken });
  }
  return await backupOf(shards);
}

/** Runs a test with a node, a client and a backup file. */
function withBackup(
  test: (
    call: Call,
    client: Client,
    path: string,
    bytes: Uint8Array,
    cluster: TestCluster,
  ) => Promise<void>,
): Promise<void> {
  return withNode((call, server, cluster) =>
    withDirectory(async (directory) => {
      const path = `${directory}/all.backup`;
      const bytes = await sample();
      Deno.writeFileSync(path, bytes);
      await using client = await connect(server);
      await test(call, client, path, bytes, cluster);
    })
  );
}

async function textsIn(client: Client, queue: string): Promise<string[]> {
  return (await Array.fromAsync(client.queue(queue).peek(), (one) => one.text())).sort();
}

Deno.test("flowmq restore restores queues, and users only into an empty cluster", () =>
  withBackup(async (call, open, path) => {
    const { code, stdout, stderr } = await call(["restore", path, "--json"]);
    assertEquals([code, stderr], [ExitCode.ok, []]);
    const { ms: _, ...done } = JSON.parse(stdout);
    assertEquals(done, { queues: ["jobs"], messages: 4, users: 2 });
    // The restore created users, so the cluster now requires authentication.
    const [server] = (await open.cluster.metadata()).nodes.map(({ address }) => address!);
    await using client = await connect(server, { token: adminToken });
    assertEquals(await textsIn(client, "jobs"), texts);
    await client.users.remove("shop");
    const again = ["restore", path, "--replace", `FLOWMQ_TOKEN=${adminToken}`];
    assertMatch((await call(again)).stdout, /^restored 4 messages in 1 queue: /);
    assertEquals((await client.users.list()).length, 1);
    assertMatch((await call([...again, "--users"])).stdout, / in 1 queue, and 1 user: /);
    assertEquals((await client.users.list()).length, 2);
  }));

Deno.test("flowmq restore leaves existing queues alone unless --replace is given", () =>
  withBackup(async (call, client, path, bytes) => {
    await client.queue("jobs").publish("of today");
    const refused = await call(["restore", path]);
    assertEquals(refused.code, ExitCode.refused);
    assertMatch(
      refused.stderr[0]!,
      /queue "jobs" already exists, so nothing was restored\. Use --as /,
    );
    const copied = await call(["restore", path, "--queue", "jobs", "--as", "copy", "--paused"]);
    assertEquals(copied.stderr.slice(1), [
      "queues and schedules are paused: run flowmq queue resume and flowmq queue schedule resume",
    ]);
    assertEquals((await client.queue("copy").info()).paused, true);
    assertEquals(await textsIn(client, "copy"), texts);

    // A damaged backup must not affect the existing queue.
    const broken = `${path}.broken`;
    const cutOff = bytes.subarray(0, -10);
    Deno.writeFileSync(broken, cutOff);
    const damaged = await call(["restore", broken, "--replace"]);
    assertMatch(damaged.stderr[0]!, /^flowmq: cannot read .*\.broken: the file is truncated/);
    const piped = await call("restore - --as new", cutOff);
    assertMatch(
      piped.stderr[0]!,
      /^flowmq: cannot read the backup on stdin: the file is truncated/,
    );
    await until("the staged queue is deleted", async () => (await client.queues()).length === 2);
    assertEquals((await client.queues()).map(({ name }) => name), ["copy", "jobs"]);
    await call("queue edit jobs --deletion-protection");
    for (const command of [["restore", path, "--replace"], ["queue", "rm", "jobs"]]) {
      const { code, stderr } = await call(command);
      assertMatch(`${code} ${stderr}`, RegExp(`^${ExitCode.refused} .*has deletion protection`));
    }
    assertEquals(await textsIn(client, "jobs"), ["of today"]);

    await call("queue edit jobs --no-deletion-protection");
    assertEquals((await call(["restore", path, "--replace"])).code, ExitCode.ok);
    assertEquals(await textsIn(client, "jobs"), texts);
    assertEquals((await call("restore - --replace", bytes)).code, ExitCode.ok);
    assertMatch(
      (await call(["restore", path, "--queue", "bills"])).stderr[0]!,
      /^flowmq: there is no queue "bills" in the backup: it has "jobs"$/,
    );
  }));

Deno.test("a restore keeps the timing of a schedule that could not be added, as it is ambiguous", () =>
  withNode(async (call, server) => {
    const shard = new ShardOfOne(0);
    shard.apply({ kind: "raiseLevel", level: 6 });
    const partitionId = createQueue([shard], "reports")[0]!.id;
    const timing = { cron: "0 9 */2 * MON", timeZone: "BST" };
    const message = { headers: {}, body: new Uint8Array() };
    const nextMs = Date.UTC(2099, 0, 1, 3);
    shard.apply({ kind: "addSchedule", partitionId, id: "a", timing, message, nextMs });
    assertEquals((await call("restore -", await backupOf([shard]))).code, ExitCode.ok);
    await using client = await connect(server);
    const [restored] = await client.queue("reports").schedules.list();
    assertEquals(restored!.timing, timing);
    // BST is Bangladesh, which is six hours ahead.
    assertEquals(new Date(restored!.nextMs).getUTCHours(), 3);
  }));

Deno.test("flowmq restore --users fails for a backup without users, and restores nothing", () =>
  withNode(async (call) => {
    const { code, stderr } = await call("restore - --users", await backupOf(sampleShards()));
    assertEquals(code, ExitCode.failed);
    assertMatch(stderr[0]!, /has no users: .*Omit --users$/);
    assertEquals((await call("queue info jobs")).code, ExitCode.notFound);
  }));

Deno.test("a restore cleans up the leftovers of an interrupted one", () =>
  withBackup(async (call, client, path) => {
    const queue = { name: "jobs", settings: queueSettings(), paused: false };
    await new Restoration(coreOf(client)).stageQueue({
      ...queue,
      restoration: "r1",
      replace: false,
    });
    assertEquals((await call(["restore", path, "--queue", "jobs"])).code, ExitCode.ok);
    assertEquals(await textsIn(client, "jobs"), texts);
  }));

Deno.test("Ctrl-C rolls back a restore", () =>
  withBackup(async (call, client, path) => {
    const shard = new ShardOfOne(0);
    const [partition] = createQueue([shard], "jobs");
    const sessionId = shard.openSession();
    const bodies = Array.from({ length: 1_000 }, () => "much text ".repeat(50));
    for (let at = 0; at < 10; at++) shard.publish(sessionId, partition!.id, ...bodies);
    Deno.writeFileSync(path, await backupOf([shard]));
    const terminal = new MemoryTerminal();
    const { restorePartition } = Restoration.prototype;
    using _ = { [Symbol.dispose]: () => Restoration.prototype.restorePartition = restorePartition };
    let stagedCount = 0;
    Restoration.prototype.restorePartition = async function (...args) {
      const reply = await restorePartition.apply(this, args);
      stagedCount ||= (await client.queues()).length;
      terminal.interrupt();
      return reply;
    };
    const { code } = await call(["restore", path], terminal);
    assertEquals([code, stagedCount], [ExitCode.interrupted, 1]);
    await until("the staged queue is deleted", async () => (await client.queues()).length === 0);
  }));

Deno.test("restore --dry-run changes nothing, and skipped users can be restored later", () =>
  withBackup(async (call, client, path) => {
    await client.queue("jobs").publish("today");
    const { stdout, stderr } = await call(["restore", path, "--replace", "--dry-run"]);
    assertMatch(stdout, /^would restore 4 messages in 1 queue; .*\n {2}replace jobs/);
    assertMatch(stderr[0]!, /^skipped 2 users .* --users-only/);
    assertEquals(await textsIn(client, "jobs"), ["today"]);
    assertMatch(
      (await call(["restore", path.replace(/[^/]+$/, "")])).stderr[0]!,
      /is a directory: pass a file/,
    );
    assertMatch((await call(["restore", path, "--users-only"])).stdout, /^restored 2 users/);
  }));

Deno.test("a second restore does not abort a running one", () =>
  withBackup(async (call, client, path, _bytes, cluster) => {
    const first = new Restoration(coreOf(client));
    const queue = { name: "jobs", settings: queueSettings(), paused: false, replace: false };
    await first.stageQueue({ ...queue, restoration: "r1" });
    assertMatch((await call("queue ls")).stdout, /jobs +restoring/);
    // The first restore renews its lease between the polls of the second.
    const { list } = Restoration.prototype;
    using _ = { [Symbol.dispose]: () => Restoration.prototype.list = list };
    let polls = 0;
    Restoration.prototype.list = async function (...args) {
      await (polls++ % 2 === 0 ? cluster.advance(700) : first.renew("r1"));
      return await list.apply(this, args);
    };
    const { code } = await call(["restore", path, "--replace"], fastTerminal());
    assertEquals([code, (await first.list()).restorations.length], [ExitCode.refused, 1]);
  }));

Deno.test("backup --queue rejects a pattern without a match, or one that misses a dead-letter queue", () =>
  withBackup(async (call, client, path) => {
    await client.createQueue("jobs", { deadLetterQueue: "failed" });
    const backup = ["backup", `${path}.2`, "--queue", "jobs"];
    assertEquals((await call([...backup, "--queue", "jbos"])).code, ExitCode.notFound);
    const { code, stderr } = await call(backup);
    assertEquals(code, ExitCode.usage);
    assertMatch(stderr.join(), /dead letters to queue "failed", .* Add it with --queue/);
    assertMatch((await call([...backup, "--queue", "failed"])).stdout, / of 2 queues /);
    const { stdout } = await call([
      "restore",
      `${path}.2`,
      "--queue",
      "jobs",
      "--as",
      "copy",
      "--json",
    ]);
    assertEquals(JSON.parse(stdout).queues, ["copy", "copy.dead"]);
  }));

Deno.test("backup --queue rejects a QUEUE.dead that another queue uses, unless it is selected", () =>
  withBackup(async (call, client, path) => {
    await client.createQueue("ours");
    await client.createQueue("ours.dead");
    await client.createQueue("theirs", { deadLetterQueue: "ours.dead" });
    const backup = ["backup", `${path}.2`, "--queue", "ours"];
    assertMatch((await call(backup)).stderr.join(), /dead letters to queue "ours.dead"/);
    assertEquals((await call([...backup, "--queue", "ours.dead"])).code, ExitCode.ok);
  }));

Deno.test("backup --queue rejects the dead letters that a deleted queue has left in QUEUE.dead", () =>
  withBackup(async (call, client, path) => {
    await client.createQueue("ours");
    await client.createQueue("theirs", { deadLetterQueue: "ours.dead" });
    const theirs = client.queue("theirs");
    await theirs.publish("secret");
    await theirs.settle([{ leaseId: (await theirs.receive())[0]!.leaseId, operation: "reject" }]);
    await until("it is dead-lettered", async () => (await theirs.deadLetters()).length === 1);
    await client.deleteQueue("theirs");
    const assertRejected = async () => {
      for (const pattern of ["ours", "ours*"]) {
        const { stderr } = await call(["backup", `${path}.2`, "--queue", pattern]);
        assertMatch(stderr.join(), /"ours.dead" has dead letters of queue "theirs"/);
      }
    };
    await assertRejected();
    const named = ["backup", `${path}.3`, "--queue", "ours", "--queue", "ours.dead"];
    assertEquals((await call(named)).code, ExitCode.ok);
    // A restore stores the dead letter in another kind of entry.
    assertEquals((await call(["restore", `${path}.3`, "--replace"])).code, ExitCode.ok);
    await assertRejected();
    await client.queue("ours.dead").purge();
    assertEquals((await call(["backup", `${path}.2`, "--queue", "ours"])).code, ExitCode.ok);
  }));

Deno.test("import --producer does not skip the lines of another file", () =>
  withNode(async (call) => {
    for (const body of ["a", "b", "b"]) {
      await call("import jobs --producer july", `{"body":"${body}"}\n`);
    }
    assertEquals((await call("sub jobs --no-wait")).stdout, "a\nb\n");
  }));

Deno.test("export after a restore writes the remaining TTL in the restored queue", () =>
  withBackup(async (call, client, path) => {
    await client.queue("offers").publish("one", { ttlMs: 3_600_000 });
    await call(["backup", `${path}.2`]);
    await call(["restore", `${path}.2`, "--as", "copy"]);
    const [original] = await Array.fromAsync(client.queue("offers").peek());
    const [copy] = await Array.fromAsync(client.queue("copy").peek());
    const line = exportedLine(copy!, original!.expiresAtMs!);
    assertEquals(JSON.parse(line!).options.ttlMs, copy!.expiresAtMs! - original!.expiresAtMs!);
  }));

Deno.test("Ctrl-C on a stalled pipe reports that nothing was restored", () =>
  withBackup(async (call, client, _path, bytes) => {
    const stdin = new ReadableStream<Uint8Array>({
      start: (controller) => controller.enqueue(bytes.subarray(0, -1)),
    });
    const terminal = new MemoryTerminal({ stdin });
    const restoring = call("restore - --replace", terminal);
    await until("a queue is staged", async () => (await client.queues()).length > 0);
    terminal.interrupt();
    const { code, stderr } = await restoring;
    assertEquals(code, ExitCode.interrupted);
    assertMatch(stderr.join(), /interrupted\. Nothing was restored/);
  }));

Deno.test("a timeout before the commit is not reported as possibly applied", () =>
  withBackup(async (call, _client, path) => {
    const { restorePartition } = Restoration.prototype;
    using _ = { [Symbol.dispose]: () => Restoration.prototype.restorePartition = restorePartition };
    const options = { code: ErrorCode.requestTimeout, maybeApplied: true };
    Restoration.prototype.restorePartition = () => Promise.reject(new FlowMQError("Late", options));
    const { stderr } = await call(["restore", path]);
    assertMatch(stderr.join(), /^flowmq: late \(check the nodes .*\)\. Nothing was restored/);
  }));

Deno.test("restoring one queue leaves a dead-letter queue alone that other queues use", () =>
  withDirectory((directory) =>
    withNode(async (call, server) => {
      await call("queue add failed --for-dead-letters");
      for (const name of ["orders", "mails"]) {
        await call(`queue add ${name} --dead-letter-queue failed`);
      }
      await call(`backup ${directory}/b`);
      await call("pub mails later");
      assertEquals((await call("sub mails --count 1 --reject why")).code, ExitCode.ok);
      await using client = await connect(server);
      const count = async () => (await textsIn(client, "failed")).length;
      await until("the message is dead-lettered", async () => await count() === 1);
      const restore = `restore ${directory}/b --queue orders`;
      const replaced = await call(`${restore} --replace`);
      assertMatch(replaced.stderr.join(), /skipped dead-letter queue "failed"/);
      assertMatch(replaced.stderr.join(), /replaced 1 existing queue/);
      await call("queue edit mails --dead-letter-queue elsewhere");
      await call("queue rm orders");
      assertEquals((await call(restore)).code, ExitCode.ok);
      assertEquals(await count(), 1);
      await call(`${restore} --queue failed --replace`);
      assertEquals(await count(), 0);
    })
  ));

Deno.test("neither --as nor a wildcard replaces the dead letters of other queues", () =>
  withDirectory((directory) =>
    withNode(async (call, server) => {
      for (const name of ["x", "x.dead", "orders", "orders.dead"]) await call(`queue add ${name}`);
      await call("queue add mails --dead-letter-queue orders.dead");
      await call(`backup ${directory}/b`);
      await call("pub mails later");
      await call("sub mails --count 1 --reject why");
      await using client = await connect(server);
      const count = async () => (await textsIn(client, "orders.dead")).length;
      await until("the message is dead-lettered", async () => await count() === 1);
      for (const choice of ["--queue x --as orders", "--queue orders*"]) {
        const { code, stderr } = await call(`restore ${directory}/b ${choice} --replace`);
        assertMatch(stderr.join(), /skipped dead-letter queue "orders.dead"/);
        assertEquals([code, await count()], [ExitCode.ok, 1]);
      }
    })
  ));

Deno.test("a paused restore warns of a queue that is deleted when unused", () =>
  withDirectory((directory) =>
    withNode(async (call) => {
      await call("queue add brief --remove-unused 1h");
      await call(`backup ${directory}/b`);
      const { stderr } = await call(`restore ${directory}/b --queue brief --as look --paused`);
      assertMatch(stderr.join(), /queue "look" is deleted when unused/);
      assertEquals((await call("queue edit look --remove-unused 0")).code, ExitCode.ok);
    })
  ));

Deno.test("replacing a queue warns of pending fan-out copies", () =>
  withDirectory((directory) =>
    withNode(async (call) => {
      await call("queue add sink --max-messages 1");
      await call("queue add hub --feeds sink --feeds-only");
      for (const body of ["a", "b", "c"]) await call(`pub hub ${body}`);
      await call(`backup ${directory}/b`);
      const { stderr } = await call(`restore ${directory}/b --queue sink --replace --dry-run`);
      assertMatch(stderr.join(), /queue "sink" also gets [23] pending messages/);
    })
  ));

Deno.test("replacing a dead-letter queue warns of dead letters in transit", () =>
  withDirectory((directory) =>
    withNode(async (call, server) => {
      await using client = await connect(server);
      await client.createQueue("jobs.dead", { maxMessages: 1 });
      const queue = client.queue("jobs");
      for (const body of ["a", "b", "c"]) await queue.publish(body);
      for await (const delivery of queue.consume({ drain: true })) {
        await delivery.reject();
        while ((await Array.fromAsync(client.queue("jobs.dead").peek())).length === 0);
      }
      await call(`backup ${directory}/b`);
      const { stderr } = await call(`restore ${directory}/b --queue jobs --replace --dry-run`);
      assertMatch(stderr.join(), /queue "jobs.dead" also gets 2 pending messages/);
    })
  ));

Deno.test("the error for a remaining dead-letter queue shows how to keep newer dead letters", () =>
  withDirectory((directory) =>
    withNode(async (call, server) => {
      await using client = await connect(server);
      await client.createQueue("jobs.dead");
      const queue = client.queue("jobs");
      await queue.publish("newer");
      await call(`backup ${directory}/b`);
      for await (const delivery of queue.consume({ drain: true })) await delivery.reject();
      const deadLetters = () => Array.fromAsync(client.queue("jobs.dead").peek());
      await until("the dead letter has arrived", async () => (await deadLetters()).length === 1);
      const [saved] = await deadLetters();
      await client.deleteQueue("jobs");

      const restore = `restore ${directory}/b --queue jobs`;
      assertMatch((await call(restore)).stderr[0]!, /deletes the dead letters .* flowmq export/);
      const file = `jobs.dead ${directory}/dead.jsonl`;
      for (const command of [`export ${file}`, `${restore} --replace`, `import ${file}`]) {
        const { code, stderr } = await call(command);
        assertEquals(code, ExitCode.ok, stderr.join());
      }
      assertEquals((await deadLetters()).map(({ headers }) => headers), [saved!.headers]);
    })
  ));

Deno.test("a restore below feature level 7 warns of tokens that the backup lacks", () =>
  withDirectory((directory) =>
    withNode(async (call, server) => {
      await using open = await connect(server);
      const { token } = await open.users.add("boss", ["admin"]);
      const asBoss = (words: string) => call(`${words} FLOWMQ_TOKEN=${token}`);
      await asBoss(`backup ${directory}/b`);
      const lower = (kind: string, reply: unknown) =>
        kind === "listRestorations" ? { ...reply as object, level: 6 } : reply;
      using _ = before(Connection.prototype, "request", () => undefined, lower);
      const restore = async () =>
        (await asBoss(`restore ${directory}/b --users-only`)).stderr.join();
      assertEquals((await restore()).includes("keeps tokens"), false);
      await asBoss("token add boss");
      assertMatch(await restore(), /user "boss" keeps tokens that the backup lacks: \w{12}\./);
    })
  ));

Deno.test("a cluster at a lower level rejects a backup before it changes anything", () =>
  withBackup(async (call, client, path) => {
    await client.queue("jobs").publish("of today");
    const lower = (kind: string, reply: unknown) =>
      kind === "listRestorations" ? { ...reply as object, level: FEATURE_LEVEL - 1 } : reply;
    using _ = before(Connection.prototype, "request", () => undefined, lower);
    for (const flags of [[], ["--dry-run"]]) {
      const refused = await call(["restore", path, "--replace", ...flags]);
      assertEquals(refused.code, ExitCode.refused);
      assertMatch(refused.stderr.join(), /nothing was changed.*flowmq cluster upgrade finish/);
    }
    assertEquals(await textsIn(client, "jobs"), ["of today"]);
  }));

Deno.test("a restore reports the temporary queues that it skips, and restored auto-delete queues", () =>
  withBackup(async (call, client, path) => {
    await client.createQueue("temporary", { temporary: true });
    await client.createQueue("auto", { autoDelete: true });
    await call(["backup", `${path}.2`]);
    const restore = ["restore", `${path}.2`, "--replace", "--dry-run"];
    const { stderr } = await call(restore);
    assertEquals(stderr.length, 2, stderr.join("\n"));
    assertMatch(stderr[0]!, /^skipped temporary and reply queues.*: "temporary"$/);
    assertMatch(stderr[1]!, /^auto-delete queues .*: "auto"$/);
    assertEquals((await call([...restore, "--queue", "auto"])).stderr, [stderr[1]]);
  }));

Deno.test("backup check and a dry run fail on an intact file that a cluster rejects", () =>
  withBackup(async (call, _client, path) => {
    const shard = new ShardOfOne(0);
    const { id: partitionId } = createQueue([shard], "jobs")[0]!;
    shard.publish(shard.openSession(), partitionId, "one");
    // The partition tracks sizes, although its queue has no byte limit.
    const settings = queueSettings({ maxBytes: 1_000 });
    shard.apply({ kind: "updatePartition", partitionId, revision: 1, settings, paused: false });
    Deno.writeFileSync(path, await backupOf([shard]));
    for (
      const result of [
        await flowmq(["backup", "check", path]),
        await call(["restore", path, "--dry-run"]),
        await call(["restore", path]),
      ]
    ) {
      assertMatch(
        result.stderr.join(),
        /cannot restore .*Sizes are tracked only with a byte limit/,
      );
      assertEquals(result.code === ExitCode.ok, false);
    }
  }));

Deno.test("a restore warns of batches that it separates from their members", () =>
  withBackup(async (call, client, path) => {
    const batch = await client.batches.create({ completion: { queue: "done" } });
    for (const body of ["a", "b"]) await batch.add("members", body);
    await call(["backup", `${path}.2`]);
    const warnings = async (flags: string) =>
      (await call(`restore ${path}.2 --dry-run ${flags}`)).stderr.join("\n");
    assertEquals(await warnings("--replace"), "");
    assertMatch(
      await warnings("--replace --queue members"),
      /--replace discards 2 unfinished batch members of queue "members", so their batches in queue "done" cannot/,
    );
    assertMatch(
      await warnings("--replace --queue done"),
      /lacks 2 unfinished batch members of queue "members"/,
    );
    assertMatch(
      await warnings("--queue members --as copy"),
      /^warning: the restore has 2 [^\n]* ordinary jobs$/,
    );
  }));

Deno.test("a restore warns of a fallback that is neither restored nor in the cluster", () =>
  withBackup(async (call, client, path) => {
    await client.createQueue("rest");
    await client.topics.create("events", { fallback: "rest" });
    await call(["backup", `${path}.2`]);
    const warnings = async (flags: string) =>
      (await call(`restore ${path}.2 --dry-run --replace${flags}`)).stderr.join();
    assertEquals(await warnings(" --queue topic:events"), "");
    await client.deleteQueue("rest");
    assertEquals(await warnings(""), "");
    assertMatch(
      await warnings(" --queue topic:events"),
      /fallback of "topic:events" is neither .*: "rest"/,
    );
  }));

Deno.test("a restored queue keeps its edits against an unchanged declaration", () =>
  withDirectory((directory) =>
    withNode(async (call, server) => {
      await using client = await connect(server);
      await client.ensureQueue("jobs", { leaseMs: 1_000 });
      await call("queue edit jobs --lease 9s");
      await call(`backup ${directory}/b`);
      assertEquals((await call(`restore ${directory}/b --replace`)).code, ExitCode.ok);
      assertEquals((await client.ensureQueue("jobs", { leaseMs: 1_000 })).settings.leaseMs, 9_000);
    })
  ));
