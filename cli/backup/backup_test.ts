import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { BackupReader } from "../../server/broker/backup/backup_reader.ts";
import { backupOf, beginMove, sampleShards } from "../../server/broker/backup/_testing.ts";
import { connect } from "../../mod.ts";
import { TestCluster } from "../../tests/cluster/test_cluster.ts";
import { Connection } from "../../client/cluster/connection.ts";
import { until } from "../../tests/waiting.ts";
import { Shards } from "../../client/cluster/shards.ts";
import { sleep } from "../terminal/waiting.ts";
import { fastTerminal, flowmq, SMALL_FILES, withDirectory, withNode } from "../_testing.ts";
import { MemoryTerminal } from "../terminal/_memory_terminal.ts";
import { coreOf } from "../../client/client.ts";
import { ClusterCapture } from "./cluster_capture.ts";
import { before, bodiesIn } from "./_testing.ts";
import { ExitCode } from "../terminal/exit_codes.ts";

Deno.test("flowmq backup captures a running cluster, and backup check summarizes it", () =>
  withNode(async (call, server) =>
    await withDirectory(async (directory) => {
      await using client = await connect(server);
      await client.createQueue("orders", { partitions: 3 });
      const orders = client.queue("orders");
      await Promise.all(Array.from({ length: 50 }, (_, i) => orders.publish(`${i}`)));
      await orders.publish("later", { delayMs: 3_600_000 });
      await client.queue("mails").publish("hello");
      const consumer = orders.consume({ prefetch: 2 });
      await consumer.next();

      const path = `${directory}/all.backup`;
      const { stdout, stderr, code } = await call(["backup", path, "--json"]);
      assertEquals([code, stderr], [ExitCode.ok, []]);
      const { bytes, takenAt, ms, heldMs, ...written } = JSON.parse(stdout);
      assertEquals(written, { file: path, shards: 4, queues: 2, messages: 52 });
      assert(bytes > 0 && ms >= heldMs && Math.abs(Date.parse(takenAt) - Date.now()) < 60_000);
      if (Deno.build.os !== "windows") assertEquals(Deno.statSync(path).mode! & 0o777, 0o600);
      assertMatch((await call(["backup", path])).stderr[0]!, /all\.backup already exists: /);

      const check = await flowmq(["backup", "check", path]);
      assertEquals(check.stderr, []);
      assertMatch(check.stdout, /all\.backup is intact: taken at .* by flowmq /);
      assertMatch(check.stdout, /orders +3 +\d+ +\d+ +1 +0\n/);
      assertEquals((await bodiesIn(Deno.readFileSync(path))).length, 52);
      const some = `${directory}/some.backup`;
      await call(["backup", some, "--queue", "mail*"]);
      const backup = await BackupReader.open([Deno.readFileSync(some)], some);
      assertEquals(backup.machines[0]!.catalog!.list().map(({ name }) => name), ["mails"]);
      assertEquals(await bodiesIn(Deno.readFileSync(some)), ["hello"]);
    }), { shards: 4, threads: 2, storage: SMALL_FILES }));

Deno.test("flowmq backup warns if its file looks like a subcommand", () =>
  withNode((call) =>
    withDirectory(async (directory) => {
      using cleanup = new DisposableStack();
      cleanup.adopt(Deno.cwd(), Deno.chdir);
      Deno.chdir(directory);
      const { code, stderr } = await call("backup restore");
      assertEquals(code, ExitCode.ok);
      assertMatch(stderr.join(), /wrote a backup to the file \.\/restore/);
      assertEquals((await call("backup restore.backup")).stderr, []);
    })
  ));

Deno.test("flowmq backup - writes to stdout, and prints its summary on stderr", () =>
  withNode(async (call) => {
    await call("pub jobs", "one\ntwo\n");
    const terminal = new MemoryTerminal();
    const { code, stderr } = await call("backup - --json", terminal);
    assertEquals([code, stderr.length], [ExitCode.ok, 1]);
    const { file, bytes, messages } = JSON.parse(stderr[0]!);
    assertEquals([file, bytes, messages], [null, terminal.stdout.bytes.length, 2]);
    assertEquals(await bodiesIn(terminal.stdout.bytes), ["one", "two"]);
    const check = await flowmq(
      ["backup", "check", "-", "--json"],
      new MemoryTerminal({ stdin: terminal.stdout.bytes }),
    );
    assertEquals(JSON.parse(check.stdout).queues[0].ready, 2);
    const seen = await call("backup -", new MemoryTerminal({ isTerminal: true }));
    assertMatch(
      seen.stderr[0]!,
      /cannot write a backup to a terminal: name a file, or redirect stdout/,
    );
  }));

Deno.test("a message in transfer between queues is in each backup exactly once", async () => {
  let moved = 0;
  // Delay each shard's hold by a random number of transfers, so that the shards are captured at
  // different times. The delay has a limit, because a hold on another shard can block transfers.
  using _ = before(Shards.prototype, "request", async (kind) => {
    if (kind !== "holdShard") return;
    const goal = moved + Math.random() * 40;
    for (let ms = 0; ms < 100 && moved < goal; ms += 2) await sleep(2);
  });
  await using cluster = await TestCluster.start(3, {
    shards: 3,
    limits: { snapshotBytes: 50_000 },
    storage: SMALL_FILES,
  });
  await using client = await cluster.connect();
  const names = ["a", "b", "c"];
  for (const name of names) await client.createQueue(name, { partitions: 2 });
  const all = Array.from({ length: 200 }, (_, i) => `${i}`);
  await Promise.all(all.map((text) => client.queue("a").publish(text)));
  const goRound = async (name: string, next: string) => {
    for await (const delivery of client.queue(name).consume({ prefetch: 20 })) {
      await delivery.ack({ publish: [{ queue: next, body: delivery.text() }] });
      moved++;
    }
  };
  const rounds = names.map((name, i) => goRound(name, names[(i + 1) % names.length]!));
  await withDirectory(async (directory) => {
    for (let i = 0; i < 12; i++) {
      const before = moved;
      const path = `${directory}/${i}.backup`;
      const outcome = await flowmq(["backup", path, "--server", cluster.server(1 + i % 3)]);
      assertEquals(outcome.stderr, []);
      assertEquals((await bodiesIn(Deno.readFileSync(path))).sort(), all.toSorted());
      assert(moved > before, "the messages go on meanwhile");
    }
  });
  await client.close();
  await Promise.allSettled(rounds);
});

Deno.test("log entries that a backup needs are retained until they are read, and no longer", async () => {
  await using cluster = await TestCluster.start(1, {
    limits: { snapshotBytes: 50_000 },
    storage: { segmentBytesMax: 20_000 },
  });
  await using client = await cluster.connect();
  const queue = client.queue("jobs");
  const all = Array.from({ length: 100 }, (_, i) => `${i}`.padEnd(500));
  const churn = async () => {
    await Promise.all(all.map((text) => queue.publish(text)));
    for await (const delivery of queue.consume({ drain: true })) await delivery.ack();
  };
  const logBytes = async () => (await client.cluster.nodeStatus()).shards[0]!.logBytes;
  await Promise.all(all.map((text) => queue.publish(text)));
  const useUp = async () => {
    for (let i = 0; i < 8; i++) await churn();
    assert(await logBytes() > 8 * 50_000, "the log is kept");
  };
  let used: Promise<void> | undefined;
  using _ = before(Connection.prototype, "request", (kind) => {
    return kind === "readCapture" ? used ??= useUp() : undefined;
  });
  await withDirectory(async (directory) => {
    const path = `${directory}/x.backup`;
    const { stderr } = await flowmq(["backup", path, "--server", cluster.server()]);
    assertEquals(stderr, []);
    assertEquals((await bodiesIn(Deno.readFileSync(path))).sort(), all.toSorted());
  });
  await until("the log is given back", async () => await logBytes() < 4 * 50_000);
});

Deno.test("flowmq backup restarts when its source node dies, and leaves no file if it cannot", async () => {
  await using cluster = await TestCluster.start(3, { shards: 2, storage: SMALL_FILES });
  await using client = await cluster.connect(3);
  await client.queue("jobs").publish("one");
  const servers = cluster.server(1);
  let dying: number | undefined = 1;
  using _ = before(Connection.prototype, "request", (kind) => {
    if (kind !== "readCapture" || dying === undefined) return undefined;
    const node = dying;
    dying = undefined;
    return cluster.stopNode(node);
  });
  await withDirectory(async (directory) => {
    const path = `${directory}/x.backup`;
    const again = await flowmq(["backup", path, "--server", servers]);
    assertMatch(again.stderr.join(), /^restarting the backup: /);
    assertEquals([again.code, await bodiesIn(Deno.readFileSync(path))], [ExitCode.ok, ["one"]]);
    Deno.removeSync(path);

    dying = 2;
    const failed = await flowmq(
      ["backup", path, "--server", cluster.server(2), "--timeout", "5s"],
      fastTerminal(),
    );
    assert(failed.code !== ExitCode.ok);
    assertEquals([...Deno.readDirSync(directory)], []);
  });
});

Deno.test("flowmq backup leaves no file after Ctrl-C", () =>
  withNode(async (call) =>
    await withDirectory(async (directory) => {
      await call("pub jobs one");
      const path = `${directory}/x.backup`;
      const terminal = new MemoryTerminal();
      using _ = before(Connection.prototype, "request", (kind) => {
        if (kind === "readCapture") terminal.interrupt();
        return undefined;
      });
      assertEquals((await call(["backup", path], terminal)).code, ExitCode.interrupted);
      assertEquals([...Deno.readDirSync(directory)], []);
    })
  ));

Deno.test("flowmq backup waits for a queue that is switching shards, and reports it on timeout", () =>
  withNode(async (call) =>
    await withDirectory(async (directory) => {
      await call("pub jobs one");
      const path = `${directory}/x.backup`;
      let left = Infinity;
      const change = (kind: string, reply: unknown) => {
        return kind === "captureState" && left-- > 0
          ? { ...reply as object, unsettled: "jobs" }
          : reply;
      };
      using _ = before(Connection.prototype, "request", () => undefined, change);
      const { stderr, code } = await call(["backup", path, "--timeout", "500ms"]);
      assertEquals(code, ExitCode.refused, stderr.join());
      assertMatch(stderr[0]!, /cannot start a backup: queue "jobs" is moving to/);
      left = 2;
      assertEquals((await call(["backup", path])).code, ExitCode.ok);
    })
  ));

Deno.test("flowmq backup fails if its node answers pings, but not the backup's requests", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const options = { queues: [], timeoutMs: 1_000, signal: new AbortController().signal };
  for (const ignored of ["captureState", "readCapture"]) {
    using _ = before(
      Connection.prototype,
      "request",
      (kind) => kind === ignored ? new Promise(() => {}) : undefined,
    );
    const backUp = async () =>
      await ClusterCapture.take(coreOf(client), options).then((capture) =>
        capture.read(0, "state").next()
      );
    await assertRejects(
      () => backUp(),
      Error,
      "did not respond within",
    );
  }
});

Deno.test("flowmq backup includes a queue that is adding partitions", () =>
  withNode(async (call, server) =>
    await withDirectory(async (directory) => {
      await using client = await connect(server);
      await client.createQueue("jobs", { partitions: 1 });
      // While this keyed message is unacked, the queue cannot finish adding partitions.
      await client.queue("jobs").publish("one", { key: "k" });
      await client.editQueue("jobs", { partitions: 2 });
      const path = `${directory}/x.backup`;
      assertEquals((await call(["backup", path])).stderr, []);
      assertEquals(await bodiesIn(Deno.readFileSync(path)), ["one"]);
    })
  ));

Deno.test("a queue that was about to move is restored completely", () =>
  withNode(async (call) =>
    await withDirectory(async (directory) => {
      const shards = sampleShards();
      for (const shard of shards) shard.apply({ kind: "raiseLevel", level: 2 });
      beginMove(shards, "jobs", 1);
      const path = `${directory}/x.backup`;
      Deno.writeFileSync(path, await backupOf(shards));
      assertEquals((await call(["restore", path])).stderr, []);
      const { stdout } = await call("sub jobs --no-wait");
      assertEquals(stdout.trim().split("\n").sort(), ["four", "one", "three", "two"]);
    })
  ));

Deno.test("a closed pipe fails a backup, which is not recorded, and an export", () =>
  withNode(async (call) => {
    await call("pub jobs one");
    const closed = (): MemoryTerminal => {
      const terminal = new MemoryTerminal();
      terminal.stdout.isClosed = true;
      return terminal;
    };
    const kinds: string[] = [];
    using _ = before(Connection.prototype, "request", (kind) => void kinds.push(kind));
    const backup = await call("backup -", closed());
    assertEquals([backup.code, kinds.includes("recordBackup")], [ExitCode.failed, false]);
    assertMatch(backup.stderr.join(), /the backup is incomplete/);
    const unrecorded = await call("backup - --no-record");
    assertEquals([unrecorded.code, kinds.includes("recordBackup")], [ExitCode.ok, false]);
    const record = await call("backup record-success");
    assertEquals([record.code, kinds.includes("recordBackup")], [ExitCode.ok, true]);
    const exported = await call("export jobs", closed());
    assertEquals(exported.code, ExitCode.failed);
    assertMatch(exported.stderr.join(), /^flowmq: the export is incomplete/);
  }));
