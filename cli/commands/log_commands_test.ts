import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Queue } from "../../mod.ts";
import { TestCluster } from "../../tests/cluster/test_cluster.ts";
import { until } from "../../tests/waiting.ts";
import { replyQueueOf } from "../../lib/wire/mod.ts";
import { flowmq, withDirectory } from "../_testing.ts";
import { ExitCode } from "../terminal/exit_codes.ts";

async function jsonOf(...words: string[]) {
  const { code, stdout, stderr } = await flowmq([...words, "--json"]);
  assertEquals(stderr, []);
  return { code, objects: stdout.split("\n").filter(Boolean).map((line) => JSON.parse(line)) };
}

/** Acks `count` messages, and leaves the next one unleased. */
async function ackSome(queue: Queue, count: number): Promise<void> {
  let acked = 0;
  for await (const delivery of queue.consume({ prefetch: 1 })) {
    await delivery.ack();
    if (++acked === count) break;
  }
}

/** Runs `work` against a node, then runs a test on the node's data directory. */
async function withData(
  work: (cluster: TestCluster, directory: string) => Promise<void>,
  test: (directory: string) => Promise<void>,
  shards = 1,
): Promise<void> {
  await withDirectory(async (directory) => {
    {
      await using cluster = await TestCluster.start(1, {
        dataDirectory: directory,
        shards,
        storage: { segmentBytesMax: 4_096 },
        limits: { snapshotBytes: 16_384 },
      });
      await work(cluster, directory);
    }
    await test(directory);
  });
}

/**
 * Creates two queues, several segments and a snapshot. `mail` has 60 messages, 10 of them acked.
 */
async function fill(cluster: TestCluster): Promise<void> {
  await using client = await cluster.connect();
  const mail = client.queue("mail");
  for (let i = 0; i < 60; i++) {
    await mail.publish(`letter ${i} ${"x".repeat(400)}`, { key: `k${i % 3}` });
  }
  await ackSome(mail, 10);
  await client.queue("files").publish(Uint8Array.of(0, 255), { headers: { type: "bin" } });
}

/** The bytes of all files in a directory, by name. */
function contentOf(directory: string): Map<string, Uint8Array> {
  const content = new Map<string, Uint8Array>();
  for (const { name, isDirectory } of Deno.readDirSync(directory)) {
    const path = `${directory}/${name}`;
    if (!isDirectory) content.set(path, Deno.readFileSync(path));
    else for (const [inner, bytes] of contentOf(path)) content.set(inner, bytes);
  }
  return content;
}

Deno.test("flowmq log inspect shows segments, snapshot, term and vote", async () => {
  await withData(fill, async (directory) => {
    const { code, objects: [shard] } = await jsonOf("log", "inspect", directory);
    assertEquals(code, ExitCode.ok);
    assertEquals([shard.node, shard.shard, shard.inUseBy], [1, 0, null]);
    assertEquals([shard.hardState.term, shard.hardState.vote], [1, 1]);
    assertEquals([shard.ready, shard.leased], [51, 0]);
    assert(shard.snapshot.index > 0);
    assert(shard.segments.length > 3);
    assert(shard.segments.some(({ sparse }: { sparse: boolean }) => sparse));
    for (const segment of shard.segments) {
      const range = segment.lastIndex - segment.firstIndex + 1;
      assert(segment.sparse ? segment.records < range : segment.records === range);
      assertEquals(segment.liveBytes + segment.deadBytes, segment.bytes);
    }
    const live = shard.segments.reduce((sum: number, { liveBytes }: { liveBytes: number }) => {
      return sum + liveBytes;
    }, 0);
    // Each message has its own record of about 470 bytes.
    assert(live > 51 * 440 && live < 51 * 520, `${live} bytes are live`);

    const { stdout } = await flowmq(["log", "inspect", `${directory}/`]);
    assertMatch(stdout, /: node 1 of cluster [0-9a-f]+: 1 shard, \d+ files, /);
    assertMatch(
      stdout,
      /^shard 0: term 1, vote for node 1, commit index at least \d+; initial configuration: voters node 1$/m,
    );
    assertMatch(stdout, /^ {2}messages: 51 ready, 0 leased$/m);
    assertMatch(
      stdout,
      /^ {2}snapshot: at entry \d+ \(term 1\), .* needs the log from entry \d+$/m,
    );
    assertMatch(stdout, /^ {2}0{17}\d{3}\.seg +\d+ +\d+ +\d+ +1 /m);
  });
});

Deno.test("flowmq log dump prints a queue's messages with their states", async () => {
  await withData(fill, async (directory) => {
    const { code, objects } = await jsonOf("log", "dump", directory, "--queue", "mail");
    assertEquals(code, ExitCode.ok);
    const known = objects.filter(({ state }) => state !== "gone");
    // Check only the ready messages: some acked ones were removed from the log or the snapshot.
    assertEquals(
      known.filter(({ state }) => state === "ready").map(({ offset }) => offset),
      [
        ...Array(50).keys(),
      ].map((i) => i + 10),
    );
    for (const { offset, key, body, queue, partition, index, term, file, byte } of known) {
      assert(body.startsWith(`letter ${offset} x`));
      assertEquals([key, queue, partition, term], [`k${offset % 3}`, "mail", 0, 1]);
      assert(index > 0 && byte >= 64 && Deno.statSync(file).size > byte);
    }
    const { objects: [file] } = await jsonOf("log", "dump", directory, "--queue", "files");
    assertEquals(Object.keys(file), [
      "queue",
      "partition",
      "offset",
      "state",
      "key",
      "headers",
      "options",
      "bodyBase64",
      "publishedAt",
      "shard",
      "partitionId",
      "index",
      "term",
      "file",
      "byte",
    ]);
    assertEquals([file.offset, file.bodyBase64, file.headers], [0, "AP8=", { type: "bin" }]);
    const all = await jsonOf("log", "dump", directory);
    assertEquals(all.objects.length, objects.length + 1);

    const { stdout } = await flowmq(["log", "dump", directory]);
    assertMatch(stdout, /^ +offset +state +index +queue\/partition +key +body$/m);
    assertMatch(stdout, /^ +59 {2}ready +\d+ {2}mail\/0 +k2 +letter 59 x+$/m);
    assertMatch(stdout, /^ +0 {2}ready +\d+ {2}files\/0 +- +\(2 bytes\)$/m);
  });
});

Deno.test("flowmq log dump prints each reply once, before and after a snapshot", async () => {
  const queue = replyQueueOf("0".repeat(32));
  const sent: [body: string, index: number][] = [];
  const work = async (cluster: TestCluster, directory: string) => {
    await using client = await cluster.connect();
    const hasSnapshot = () =>
      [...Deno.readDirSync(`${directory}/shard-0`)].some(({ name }) => name.endsWith(".snap"));
    await client.createQueue(queue);
    const jobs = client.queue("jobs");
    await jobs.publishBatch(Array.from({ length: 20 }, () => ({ body: "job" })));
    for await (const delivery of jobs.consume({ prefetch: 1 })) {
      const bodies = ["a", "b"].map((name) => `${name}${delivery.offset}`.padEnd(500));
      const { index } = await delivery.ack({ publish: bodies.map((body) => ({ queue, body })) });
      for (const body of bodies) sent.push([body, index]);
      // Without this wait, a late snapshot could cover every reply.
      if (sent.length === 36) await until("a snapshot is stored", hasSnapshot);
      if (sent.length === 40) break;
    }
    // A reply with a key goes through the outbox.
    await jobs.publish("job");
    for await (const delivery of jobs.consume()) {
      await delivery.ack({ publish: [{ queue, body: "last", key: "k" }] });
      break;
    }
    const count = async () => (await Array.fromAsync(client.queue(queue).peek())).length;
    await until("it is stored", async () => await count() === 41);
  };
  await withData(work, async (directory) => {
    const { objects: [{ snapshot }] } = await jsonOf("log", "inspect", directory);
    assert(snapshot.index > sent[0]![1] && snapshot.index < sent.at(-1)![1]);
    const { objects } = await jsonOf("log", "dump", directory, "--queue", queue);
    assertEquals(objects.map(({ offset }) => offset), [...Array(41).keys()]);
    assertEquals(objects.slice(0, 40).map(({ body, index }) => [body, index]), sent);
    assert(objects.every(({ state }) => state === "ready"));
  });
});

Deno.test("flowmq log dump names a queue that is not found", async () => {
  await withData(fill, async (directory) => {
    const { code, stderr } = await flowmq(["log", "dump", directory, "--queue", "male"]);
    assertEquals(code, ExitCode.notFound);
    assertMatch(stderr.join(), /^flowmq: queue "male" not found in /);
  });
});

Deno.test("flowmq log dump prints the shards that precede a damaged one", async () => {
  await withData(async (cluster) => {
    await using client = await cluster.connect();
    await client.createQueue("mail", { partitions: 2 });
    for (let i = 0; i < 8; i++) await client.queue("mail").publish("letter", { key: `${i}` });
  }, async (directory) => {
    const whole = await jsonOf("log", "dump", directory);
    assertEquals(new Set(whole.objects.map(({ shard }) => shard)), new Set([0, 1]));
    for (const [path, bytes] of contentOf(`${directory}/shard-1`)) {
      Deno.writeFileSync(path, bytes.map((byte) => byte ^ 16));
    }
    const { code, stdout } = await flowmq(["log", "dump", directory, "--json"]);
    assertEquals(code, ExitCode.dataDirectory);
    assertEquals(
      stdout.trim().split("\n").map((line) => JSON.parse(line)),
      whole.objects.filter(({ shard }) => shard === 0),
    );
  }, 2);
});

Deno.test("flowmq log verify passes after a graceful stop, and detects every modified byte", async () => {
  await withData(fill, async (directory) => {
    const sound = await jsonOf("log", "verify", directory);
    assertEquals(sound.code, ExitCode.ok);
    assertEquals([sound.objects[0].damaged, sound.objects[0].findings], [0, []]);
    for (const [path, bytes] of contentOf(directory)) {
      if (path.endsWith("/lock")) continue;
      const at = Math.floor(bytes.length / 3);
      using file = Deno.openSync(path, { read: true, write: true });
      file.seekSync(at, Deno.SeekMode.Start);
      file.writeSync(Uint8Array.of(bytes[at]! ^ 16));
      const { code, objects: [report] } = await jsonOf("log", "verify", directory);
      assertEquals(report.findings[0].path, path);
      if (path.endsWith(".idx")) {
        // An index file is only a cache.
        assertEquals([code, report.findings[0].kind], [ExitCode.ok, "remark"], path);
      } else {
        assertEquals([code, report.damaged], [ExitCode.failed, 1], path);
        const { stdout } = await flowmq(["log", "verify", directory]);
        assertMatch(stdout, /: 1 damaged place\ndamage {2}\//);
      }
      file.seekSync(at, Deno.SeekMode.Start);
      file.writeSync(Uint8Array.of(bytes[at]!));
    }
    assertMatch((await flowmq(["log", "verify", directory])).stdout, /: no damage$/m);
  });
});

Deno.test("flowmq log commands never modify the directory", async () => {
  await withData(fill, async (directory) => {
    const before = contentOf(directory);
    for (const command of ["inspect", "verify", "dump"]) {
      assertEquals((await flowmq(["log", command, directory])).code, ExitCode.ok);
    }
    assertEquals(contentOf(directory), before);
  });
});

Deno.test("flowmq log reports the process that uses the directory", async () => {
  await withData(async (_cluster, directory) => {
    const { objects: [report] } = await jsonOf("log", "verify", directory);
    assertEquals(report.inUseBy, Deno.build.os === "linux" ? Deno.pid : null);
  }, async (directory) => {
    const { objects: [report] } = await jsonOf("log", "verify", directory);
    assertEquals(report.inUseBy, null);
  });
});

Deno.test("flowmq log reports an unusable directory", async () => {
  const directory = await Deno.makeTempDir();
  try {
    for (
      const [path, message] of [
        [`${directory}/none`, "/none not found"],
        [directory, "is not a node's data directory: it has no meta file"],
        [new URL(import.meta.url).pathname, "is not a directory"],
        [`${new URL(import.meta.url).pathname}/none`, "cannot read "],
      ] as const
    ) {
      for (const command of ["inspect", "verify", "dump"]) {
        const { code, stderr } = await flowmq(["log", command, path]);
        assertEquals(code, ExitCode.dataDirectory);
        assert(stderr.length === 1 && stderr[0]!.includes(message), stderr.join());
      }
    }
  } finally {
    await Deno.remove(directory);
  }
});
