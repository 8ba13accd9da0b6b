import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { Machines } from "../../server/broker/recovery/_testing.ts";
import type { Shard } from "../../server/broker/shard/shard.ts";
import { Overviews } from "../../server/ports/http/common/overview.ts";
import { plantCommandBug, plantDeadlineBug, purges } from "../../tests/cluster/planted_bug.ts";
import { TestCluster } from "../../tests/cluster/test_cluster.ts";
import { until } from "../../tests/waiting.ts";
import { encodeCommand } from "../../lib/wire/mod.ts";
import { flowmq, withDirectory } from "../_testing.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { MemoryTerminal } from "../terminal/_memory_terminal.ts";

Deno.test("cluster status and the dashboard report a halted shard 0", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1 });
  await using client = await cluster.connect();
  await client.queue("bad").publish("one");
  using _ = plantCommandBug(purges("bad"));
  await assertRejects(() => client.queue("bad").purge(), Error, "Shard 0 is halted");

  const { code, stdout, stderr } = await flowmq(["cluster", "status", "-s", cluster.server()]);
  const all = [stdout, ...stderr].join(" ").replaceAll(/\s+/g, " ");
  assertEquals(code, ExitCode.failed);
  assertStringIncludes(all, "a shard is halted on node 1");
  assertStringIncludes(all, "flowmq log skip DIR --shard 0");
  const overviews = new Overviews(client);
  await until("the dashboard has the finding", async () => {
    const { findings } = await overviews.cluster();
    return findings?.map(({ kind }) => kind).join() === "halted";
  });
  await client.close({ timeoutMs: 0 });
});

Deno.test("log dump lists unapplied messages, and log skip warns of the next exception", async () => {
  await withDirectory(async (directory) => {
    {
      await using cluster = await TestCluster.start(1, { shards: 1, dataDirectory: directory });
      await using client = await cluster.connect();
      const queue = client.queue("bad");
      await queue.publish("delayed", { delayMs: 1 });
      await until("it is due", async () => (await queue.info()).ready === 1);
      await queue.publish("later");
    }
    // The bug appears only now, so the log continues after the entry that fails.
    using _ = plantDeadlineBug("bad");
    const dumped = await flowmq(["log", "dump", directory, "--json"]);
    const states = dumped.stdout.trim().split("\n").map((line) => JSON.parse(line).state);
    assertEquals([dumped.code, states], [ExitCode.ok, ["delayed", "unapplied"]]);

    const { failure } = JSON.parse((await flowmq(["log", "inspect", directory, "--json"])).stdout);
    assertEquals([failure.queue, failure.error], ["bad", "planted bug"]);
    const skip = (...more: string[]) => {
      const entry = ["--shard=0", `--index=${failure.index}`, `--term=${failure.term}`];
      return flowmq(["log", "skip", directory, ...entry, ...more]);
    };
    const drop = `--drop-partition=${failure.partitionId}`;
    const preview = await skip("--dry-run");
    assertStringIncludes(preview.stdout, "the shard would halt again");
    assertStringIncludes(preview.stdout, `--drop-partition ${failure.partitionId}`);
    assertStringIncludes((await skip("--drop-partition=99")).stderr.join(), "no active partition");
    assertEquals((await flowmq(["log", "verify", directory])).code, ExitCode.failed);

    assertStringIncludes((await skip(drop)).stdout, "0 ready, 1 delayed and 0 leased");
    assertStringIncludes((await skip(drop)).stdout, "was already made");
    assertEquals((await flowmq(["log", "verify", directory])).code, ExitCode.ok);
    await using cluster = await TestCluster.start(1, { shards: 1, dataDirectory: directory });
    await using client = await cluster.connect();
    assertEquals((await client.queue("bad").info()).ready, 1);
  });
});

Deno.test("log skip warns of --force, reads no destructive variable, and lists the shards", async () => {
  await withDirectory(async (directory) => {
    let entry: string[];
    {
      await using cluster = await TestCluster.start(1, { shards: 1, dataDirectory: directory });
      await using client = await cluster.connect();
      const { index, term } = await client.queue("good").publish("one");
      entry = ["log", "skip", directory, `--index=${index}`, `--term=${term}`];
    }
    const skip = (flags: string[], variables = {}) =>
      flowmq([...entry, ...flags], new MemoryTerminal({ variables }));
    assertStringIncludes((await skip(["--shard=7"])).stderr.join(), "has shard 0. Check --shard");
    const unforced = await skip(["--shard=0"]);
    assertStringIncludes(unforced.stderr.join(), "applies without an error");
    const dropping = await skip(["--shard=0", "--force"], { FLOWMQ_DROP_PARTITION: "1" });
    assertStringIncludes(dropping.stderr.join(), "unset FLOWMQ_DROP_PARTITION");
    assertStringIncludes((await skip(["--shard=0", "--force"])).stdout, "is isolated in shard 0");
  });
});

Deno.test("cluster recover discards the entries from a failing one on, and reports them", async () => {
  await using machines = await Machines.start(3);
  {
    await using client = await machines.cluster.connect();
    await client.queue("bad").publish("purged");
    await machines.has(1, 1);
    await client.queue("bad").purge();
    await machines.has(1, 0);
  }
  await machines.stop(1, 2, 3);
  using _ = plantCommandBug(purges("bad"));
  const { code, stdout } = await flowmq(["cluster", "recover", machines.path(1), "--lost", "2,3"]);
  assertEquals(code, ExitCode.ok);
  assertStringIncludes(stdout, "The recovery discarded entries");
  await machines.cluster.startNode(1);
  await using client = await machines.cluster.connect();
  assertEquals((await client.queue("bad").info()).ready, 1);
});

Deno.test("log skip saves each queue's later messages in its own file, and prints the imports", async () => {
  await withDirectory(async (directory) => {
    let entry: { index: number; term: number };
    {
      await using cluster = await TestCluster.start(1, { shards: 1, dataDirectory: directory });
      await using client = await cluster.connect();
      entry = await client.queue("a").publish("skipped");
      await client.queue("a").work(() => {}, { maxJobs: 1 });
      for (const name of ["a", "../b c", "-d", "a"]) await client.queue(name).publish(`to ${name}`);
    }
    const { index, term } = entry;
    using _ = plantCommandBug((_, { appliedIndex }) => appliedIndex === index);
    const flags = ["--shard=0", `--index=${index}`, `--term=${term}`, "--force"];
    const { stdout } = await flowmq(["log", "skip", directory, ...flags]);
    const imports = Array.from(
      stdout.matchAll(/flowmq import (.+) (\S+) {2}#/g),
      ([, to, path]) => {
        const lines = Deno.readTextFileSync(path!).trim().split("\n");
        return [to, path!.split("/").at(-1), ...lines.map((line) => JSON.parse(line).body)];
      },
    );
    assertEquals(imports, [
      ["a", "later-1.jsonl", "to a", "to a"],
      ["'../b c'", "later-2.jsonl", "to ../b c"],
      ["-- -d", "later-3.jsonl", "to -d"],
      ["a", "entry.jsonl", "skipped"],
    ]);
    assertEquals(/only under a fixed version.*\n.*entry\.jsonl/.test(stdout), true);
    assertEquals(stdout.includes("can be reused"), false);
  });
});

Deno.test("log skip warns that an undecodable entry has an unknown count, and that ids can be reused", async () => {
  await withDirectory(async (directory) => {
    let flags: string[];
    {
      let shard!: Shard;
      const ignore = () => {};
      const opened = (one: unknown) => void (shard = one as Shard);
      await using cluster = await TestCluster.start(1, {
        shards: 1,
        dataDirectory: directory,
        observer: { opened, ready: ignore, durable: ignore, applied: ignore },
      });
      {
        await using client = await cluster.connect();
        await client.queue("jobs").publish("one");
      }
      shard.propose(encodeCommand({ kind: "purgePartition", partitionId: 1 }).fill(0xff, 16));
      await until("it halts", () => shard.failedEntry !== undefined);
      const { index, term } = cluster.nodes.get(1)!.status().shards[0]!.failedEntry!;
      flags = ["--shard=0", `--index=${index}`, `--term=${term}`];
    }
    for (const more of [["--dry-run"], []]) {
      const { stdout } = await flowmq(["log", "skip", directory, ...flags, ...more]);
      assertStringIncludes(stdout, "undecodable, with an unknown number of messages");
      assertStringIncludes(stdout, "ids that clients hold can be reused");
    }
  });
});
