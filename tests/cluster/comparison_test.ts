import { assert, assertEquals, assertMatch } from "@std/assert";
import { formatAddress } from "../../lib/runtime/address.ts";
import type { Shard } from "../../server/broker/shard/shard.ts";
import type { ShardObserver } from "../../server/broker/common/observer.ts";
import { flowmq } from "../../cli/_testing.ts";
import { ExitCode } from "../../cli/terminal/exit_codes.ts";
import { TestClient, TestCluster } from "./test_cluster.ts";

/** Captures the shards of every node of an in-process cluster. */
class Insider implements ShardObserver {
  readonly shards: Shard[] = [];
  opened(shard: Shard): void {
    this.shards.push(shard);
  }
  ready(): void {}
  durable(): void {}
  applied(): void {}

  of(replica: number, id: number): Shard {
    return this.shards.find((shard) => shard.replica === replica && shard.id === id)!;
  }
}

function verify({ nodes }: TestCluster, ...words: string[]) {
  const servers = [...nodes.values()].map((node) => formatAddress(node.clientAddress));
  return flowmq(["verify", "--server", servers.join(","), ...words]);
}

Deno.test("flowmq verify finds all replicas identical under load", async () => {
  await using cluster = await TestCluster.start(3, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("busy", { partitions: 4 });
  const queue = client.queue("busy");
  const consumer = queue.consume({ prefetch: 50 });
  const consuming = (async () => {
    for await (const delivery of consumer) void delivery.ack().catch(() => {});
  })();
  let isOver = false;
  let published = 0;
  const publishing = (async () => {
    while (!isOver) {
      await Promise.all(
        Array.from({ length: 20 }, () => queue.publish("x", { key: `${published++ % 17}` })),
      );
    }
  })();
  try {
    for (let round = 0; round < 3; round++) {
      const { code, stdout, stderr } = await verify(cluster, "--json");
      assertEquals(stderr, []);
      const lines = stdout.trim().split("\n").map((line) => JSON.parse(line));
      assertEquals(lines.map(({ shard, node, verdict }) => [shard, node, verdict]), [
        [0, 1, "same"],
        [0, 2, "same"],
        [0, 3, "same"],
        [1, 1, "same"],
        [1, 2, "same"],
        [1, 3, "same"],
      ]);
      assertEquals(code, ExitCode.ok);
    }
  } finally {
    isOver = true;
    await publishing;
    await consumer.close();
    await consuming;
  }
  assert(published > 100);
});

Deno.test("flowmq verify reports a diverged replica and an unresponsive one", async () => {
  const insider = new Insider();
  await using cluster = await TestCluster.start(3, { shards: 2, observer: insider });
  await cluster.leader();
  assertMatch((await verify(cluster)).stdout, /^2 shards, 6 replicas: all identical$/m);
  // Make one replica diverge by applying a command that is not in any log.
  const { machine } = insider.of(2, 1);
  machine.apply(
    { index: machine.appliedIndex + 0.5, term: 1, timestampMs: 1 },
    { kind: "openSession", timeoutMs: 86_400_000, clientName: "a ghost" },
  );
  const astray = await verify(cluster);
  assertEquals(astray.code, ExitCode.failed);
  assertMatch(astray.stdout, /^2 shards, 6 replicas: 1 replica differing$/m);
  assertMatch(
    astray.stdout,
    /^ +1 +2 +127\S+ +\d+ +[0-9a-f]{8}-[0-9a-f]+ +DIFFERS from the majority$/m,
  );
  assertEquals(astray.stdout.match(/ same$/gm)?.length, 5);

  await cluster.stopNode(3);
  const { code, stdout } = await verify(cluster);
  assertEquals(code, ExitCode.failed);
  assertMatch(
    stdout,
    /^2 shards, 6 replicas: 2 replicas differing, 2 replicas not reporting$/m,
  );
  assertMatch(stdout, /^ +1 +1 .* DIFFERS, with no majority$/m);
  assertMatch(stdout, /^ +0 +3 .* unknown: /m);
});

Deno.test("the background comparison reports a diverged replica in cluster status", async () => {
  const insider = new Insider();
  await using cluster = await TestCluster.start(3, { observer: insider, limits: { compareMs: 1 } });
  await cluster.leader();
  const { machine } = insider.shards.find((shard) => !shard.leading)!;
  machine.apply(
    { index: machine.appliedIndex + 0.5, term: 1, timestampMs: 1 },
    { kind: "openSession", timeoutMs: 86_400_000, clientName: "a ghost" },
  );
  await using client = await cluster.connect();
  await client.createQueue("queue");
  await cluster.advanceUntil(
    "an incident",
    () => insider.shards.some(({ incidents }) => incidents.list().length > 0),
  );
  const servers = [...cluster.nodes.values()].map((node) => formatAddress(node.clientAddress));
  const { code, stdout, stderr } = await flowmq([
    "cluster",
    "status",
    "--server",
    servers.join(","),
  ]);
  assertMatch([stdout, ...stderr].join("\n"), /The replicas of shard 0 on nodes \d and \d differ/);
  assertEquals(code, ExitCode.failed);
});

Deno.test("false claims of lost data cause one warning, and affect no other client", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.queue("queue").publish("before");
  using liar = await TestClient.connect(cluster.address(1));
  for (const confirmed of [{ term: 1, index: 2 ** 50 }, { term: 99, index: 1 }]) {
    const reply = await liar.request({ kind: "attachSession", sessionId: 1, confirmed });
    assertEquals(reply.kind === "error" && reply.name, "partitionNotFound");
  }
  await client.queue("queue").publish("after");
  const [shard] = cluster.nodes.get(1)!.status().shards;
  assertEquals(shard!.incidents!.map(({ kind }) => kind), ["clientClaim"]);
  const { code, stdout, stderr } = await flowmq([
    "cluster",
    "status",
    "--server",
    cluster.server(),
  ]);
  assertMatch([stdout, ...stderr].join("\n"), /a client reported that shard 0 has lost/);
  assertEquals(code, ExitCode.ok);
});
