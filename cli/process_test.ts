/** Runs commands as real processes, to test signals, pipes and kills. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { connect } from "../mod.ts";
import { flowmq, withDirectory } from "./_testing.ts";
import { waitForLeader } from "./messages/cluster_view.ts";
import { runDemo } from "./demo/demo_run.ts";
import { ExitCode } from "./terminal/exit_codes.ts";
import { CommandError } from "./terminal/failures.ts";
import { LocalCluster } from "./local_cluster/local_cluster.ts";
import { parseReadyLine } from "./node/ready_line.ts";
import { selfCommand } from "./local_cluster/self_command.ts";
import { waitSeconds } from "../tests/waiting.ts";

const anyPorts = ["--listen=127.0.0.1:0", "--peer=127.0.0.1:0"];

function command(args: readonly string[], stdin: "null" | "piped" = "null"): Deno.Command {
  const program = selfCommand();
  return new Deno.Command(program.path, {
    args: [...program.args, ...args],
    stdin,
    stdout: "piped",
    stderr: "piped",
  });
}

/** Reads the first line of a stream, and leaves the rest unread. */
async function firstLine(reader: ReadableStreamDefaultReader<Uint8Array>): Promise<string> {
  let text = "";
  while (!text.includes("\n")) {
    const { value, done } = await reader.read();
    if (done) break;
    text += new TextDecoder().decode(value);
  }
  return text;
}

Deno.test("flowmq serve prints one line and stops cleanly on SIGTERM and SIGINT", async () => {
  await withDirectory(async (directory) => {
    for (const signal of ["SIGTERM", "SIGINT"] as const) {
      const child = command(["serve", ...anyPorts, `--data=${directory}`, "--log-format=json"])
        .spawn();
      const stdout = child.stdout.getReader();
      const line = await firstLine(stdout);
      const ready = parseReadyLine(line.trimEnd());
      assertEquals([ready?.nodeId, ready?.dataDirectory], [1, directory]);
      assert(!ready!.clientAddress.endsWith(":0"));
      child.kill(signal);
      const [status, rest, log] = await Promise.all([
        child.status,
        stdout.read(),
        new Response(child.stderr).text(),
      ]);
      assertEquals([status.code, status.signal, rest.done], [ExitCode.ok, null, true]);
      const events = log.trim().split("\n").map((event) => JSON.parse(event));
      assertEquals(events.at(-1).message, "stopped");
    }
  });
});

Deno.test("a command without Deno's network permission fails immediately", async () => {
  const main = new URL("../main.ts", import.meta.url).href;
  const rights = ["--no-prompt", "--allow-read", "--allow-env"];
  const { code, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", ...rights, main, "queue", "ls", "--timeout=1h"],
    stdout: "null",
    stderr: "piped",
  }).output();
  assertEquals(code, ExitCode.failed);
  assertMatch(
    new TextDecoder().decode(stderr),
    /^flowmq: no Deno permission .*: use deno run --allow-net/,
  );
});

Deno.test("flowmq serve reports a startup failure in one line, with its exit code", async () => {
  await withDirectory(async (directory) => {
    const data = `--data=${directory}/data`;
    const child = command(["serve", ...anyPorts, data]).spawn();
    const stdout = child.stdout.getReader();
    const { clientAddress } = parseReadyLine((await firstLine(stdout)).trimEnd())!;
    await Deno.writeTextFile(`${directory}/file`, "");
    const cases = [
      [["serve", ...anyPorts, data], ExitCode.dataDirectory, `is in use by process ${child.pid}`],
      [
        ["serve", `--listen=${clientAddress}`, "--peer=127.0.0.1:0", `--data=${directory}/other`],
        ExitCode.addressInUse,
        `cannot listen on ${clientAddress} because it is in use`,
      ],
      [["serve", ...anyPorts, `--data=${directory}/file`], ExitCode.dataDirectory, "/file"],
    ] as const;
    for (const [args, code, text] of cases) {
      const output = await command(args).output();
      const lines = new TextDecoder().decode(output.stderr).trimEnd().split("\n");
      assertEquals(lines.length, 1, lines.join("\n"));
      assert(lines[0]!.includes(text), lines[0]);
      assertEquals(output.code, code);
      assertEquals(output.stdout.length, 0);
    }
    child.kill("SIGTERM");
    await Promise.all([child.status, stdout.cancel(), child.stderr.cancel()]);
    const others = "--cluster=8=127.0.0.1:1,9=127.0.0.1:2";
    const moved = await command(["serve", ...anyPorts, data, "--node=8", others]).output();
    assertMatch(
      new TextDecoder().decode(moved.stderr),
      /--cluster lists no member of this data directory's cluster/,
    );
    assertEquals(moved.code, ExitCode.usage);
  });
});

Deno.test({
  name: "flowmq log exits immediately on Ctrl-C, even in a blocking read",
  ignore: Deno.build.os === "windows",
  async fn() {
    await withDirectory(async (directory) => {
      // Opening a FIFO for reading blocks until there is a writer. The test opens only the first
      // one, so the command blocks on the second.
      const pipes = [`${directory}/1`, `${directory}/2`];
      await new Deno.Command("mkfifo", { args: pipes }).output();
      for (const name of ["verify", "inspect", "dump"]) {
        const child = command(["log", name, directory]).spawn();
        using _first = await Deno.open(pipes[0]!, { write: true });
        child.kill("SIGINT");
        const timer = setTimeout(() => child.kill("SIGKILL"), waitSeconds * 1_000);
        const { signal } = await child.output();
        clearTimeout(timer);
        assertEquals(signal, "SIGINT", name);
      }
    });
  },
});

Deno.test("flowmq serve --stop-with-stdin stops when its parent is gone", async () => {
  await withDirectory(async (directory) => {
    const args = ["serve", ...anyPorts, `--data=${directory}`, "--stop-with-stdin"];
    const child = command(args, "piped").spawn();
    const stdout = child.stdout.getReader();
    await firstLine(stdout);
    await child.stdin.close();
    const [status] = await Promise.all([child.status, stdout.cancel(), child.stderr.cancel()]);
    assertEquals(status.code, ExitCode.ok);
  });
});

Deno.test("LocalCluster kills, pauses and restarts real nodes", async () => {
  await using cluster = await LocalCluster.start();
  {
    await using client = await connect(cluster.servers);
    const { signal } = new AbortController();
    const queue = client.queue("test");
    await queue.publish("before");

    const first = await waitForLeader(client, cluster.servers, 0, signal);
    const node = cluster.node(first.nodeId);
    const survivors = cluster.servers.filter((server) => server !== node.clientAddress);
    await node.kill();
    assertEquals([node.running, await node.ended()], [false, "SIGKILL"]);
    await queue.publish("during");
    const second = await waitForLeader(client, survivors, 0, signal);
    assert(second.shard.term > first.shard.term);

    await node.start();
    cluster.node(second.nodeId).pause();
    await queue.publish("while the second leader is paused");
    cluster.node(second.nodeId).resume();

    const bodies: string[] = [];
    for await (const delivery of queue.consume({ drain: true })) {
      bodies.push(delivery.text());
      await delivery.ack();
    }
    assertEquals(bodies, ["before", "during", "while the second leader is paused"]);
  }
  await cluster.stop();
  assertEquals(cluster.nodes.map((node) => node.running), [false, false, false]);
});

Deno.test("LocalCluster removes its directory unless keep() was called", async () => {
  for (const isKept of [false, true]) {
    const cluster = await LocalCluster.start({ nodes: 1 });
    if (isKept) assertEquals(cluster.keep(), cluster.directory);
    await cluster.stop();
    const names = await Array.fromAsync(Deno.readDir(cluster.directory), ({ name }) => name)
      .catch(() => []);
    assertEquals(names.sort(), isKept ? ["node-1", "node-1.log"] : []);
    if (isKept) await Deno.remove(cluster.directory, { recursive: true });
  }
});

Deno.test("LocalCluster reports the node that fails to start, although the others wait for it", async () => {
  await withDirectory(async (directory) => {
    await Deno.writeTextFile(`${directory}/node-2`, "no directory");
    const error = await assertRejects(() => LocalCluster.start({ directory }), CommandError);
    assertMatch(error.message, /^node 2 did not start \(exit code 6\): cannot open .*\/node-2/);
    assertEquals(error.exitCode, ExitCode.dataDirectory);
  });
});

Deno.test({
  name: "a LocalCluster node keeps running when the disk for its log is full",
  ignore: Deno.build.os !== "linux",
  async fn() {
    await withDirectory(async (directory) => {
      await Deno.symlink("/dev/full", `${directory}/node-1.log`);
      await using cluster = await LocalCluster.start({ nodes: 1, directory });
      await using client = await connect(cluster.servers);
      await client.queue("test").publish("after the first lines of the log");
    });
  },
});

Deno.test("flowmq sub exits with 1 when its output pipe closes, and requeues the rest", async () => {
  await using cluster = await LocalCluster.start({ nodes: 1 });
  await using client = await connect(cluster.servers);
  const queue = client.queue("pipe");
  await queue.publish("one");
  const child = command(["sub", "pipe", "--ack", `--server=${cluster.servers[0]}`]).spawn();
  const stdout = child.stdout.getReader();
  assertEquals(await firstLine(stdout), "one\n");
  await stdout.cancel();
  await queue.publish("two");
  const { code, stderr } = await child.output().catch(async () => ({
    code: (await child.status).code,
    stderr: await new Response(child.stderr).bytes(),
  }));
  assertEquals(
    [code, new TextDecoder().decode(stderr)],
    [
      ExitCode.failed,
      "flowmq: the reader closed the pipe: the unwritten messages stay in the queue\n",
    ],
  );
  const { ready, acked } = await queue.info();
  assertEquals([ready, acked], [1, 1]);
});

Deno.test("flowmq dev --data keeps its ports for the next start", async () => {
  await withDirectory(async (directory) => {
    const addresses: string[][] = [];
    for (let start = 0; start < 2; start++) {
      const args = ["dev", "--nodes=1", "--json", `--data=${directory}/dev`, "--base-port=27400"];
      const child = command(args).spawn();
      const stdout = child.stdout.getReader();
      const { clientAddress, peerAddress } = JSON.parse(await firstLine(stdout));
      addresses.push([clientAddress, peerAddress]);
      child.kill("SIGINT");
      const [status] = await Promise.all([child.status, stdout.cancel(), child.stderr.cancel()]);
      assertEquals(status.code, ExitCode.ok);
    }
    assertEquals(addresses[0], addresses[1]);
    const other = await command(["dev", "--nodes=3", `--data=${directory}/dev`]).output();
    assertEquals(other.code, ExitCode.usage);
    assertMatch(new TextDecoder().decode(other.stderr), /holds 1 node, not 3/);
  });
});

Deno.test("flowmq dev --config applies the file's settings, but assigns its own addresses", async () => {
  await withDirectory(async (directory) => {
    const path = `${directory}/flowmq.toml`;
    await Deno.writeTextFile(
      path,
      'data = "/nowhere"\nlisten = "192.0.2.1:7400"\nshards = 2\nno-auto-create = true\n',
    );
    const args = ["dev", "--nodes=1", "--json", `--config=${path}`, "--base-port=27500"];
    const child = command(args).spawn();
    const stdout = child.stdout.getReader();
    const { clientAddress, dataDirectory } = JSON.parse(await firstLine(stdout));
    assert(dataDirectory !== "/nowhere");
    const { code, stderr } = await flowmq(["pub", "mail", "hello", "-s", clientAddress]);
    assertEquals(code, ExitCode.notFound, stderr.join());
    const status = await flowmq(["cluster", "status", "--json", "-s", clientAddress]);
    assertEquals(JSON.parse(status.stdout).shards.length, 2);
    child.kill("SIGINT");
    await Promise.all([child.status, stdout.cancel(), child.stderr.cancel()]);
  });
});

Deno.test("the demo kills a leader and finds no lost or duplicated messages", async () => {
  const bodies = Array.from({ length: 3_000 }, (_, i) => new TextEncoder().encode(`line ${i}`));
  const events: string[] = [];
  const { signal } = new AbortController();
  const result = await runDemo(
    { bodies, nodes: 3, ratePerSecond: 3_000, signal },
    {
      started: () => events.push("started"),
      leading: () => events.push("leading"),
      progress: () => {},
      killed: () => events.push("killed"),
      elected: () => events.push("elected"),
      paused: () => events.push("paused"),
      restarted: () => events.push("restarted"),
      caughtUp: () => events.push("caughtUp"),
    },
  );
  assertEquals(result.failure, undefined);
  assertEquals(result.verdict, {
    published: 3_000,
    confirmed: 3_000,
    delivered: 3_000,
    redelivered: result.verdict.redelivered,
    acked: 3_000,
    lost: 0,
    duplicated: 0,
    corrupted: 0,
    ok: true,
  });
  assert(result.leaderAfter !== result.killedNode);
  assert(result.pauseMs > 0);
  assertEquals(result.consumers.length, 2);
  assert(result.consumers.every((count) => count > 1_000), result.consumers.join());
  assertEquals(events, [
    "started",
    "leading",
    "killed",
    "elected",
    "paused",
    "restarted",
    "caughtUp",
  ]);
});

Deno.test("the demo holds back messages for the new leader at any publish rate", async () => {
  const bodies = Array.from({ length: 400 }, (_, i) => new TextEncoder().encode(`line ${i}`));
  let confirmedBefore = 0;
  const { signal } = new AbortController();
  const result = await runDemo(
    { bodies, nodes: 3, ratePerSecond: 1_000_000, signal },
    { killed: (_nodeId, { confirmed }) => confirmedBefore = confirmed },
  );
  assertEquals(
    [result.failure, result.verdict.confirmed, result.verdict.ok],
    [undefined, 400, true],
  );
  assert(confirmedBefore <= 300, String(confirmedBefore));
});

Deno.test("flowmq bench measures a temporary cluster and the bare pipeline in one run", async () => {
  const loads = [
    ["--workload=publish", "--messages=3200", "--clients=2", "--batch=8"],
    ["--workload=publish-consume", "--messages=2048", "--consumers=2"],
    ["--workload=latency", "--messages=100"],
  ];
  for (const load of loads) {
    const args = ["bench", "--nodes=1", "--limit", "--json", ...load];
    const { code, stdout, stderr } = await command(args).output();
    assertEquals([code, new TextDecoder().decode(stderr)], [ExitCode.ok, ""]);
    const report = JSON.parse(new TextDecoder().decode(stdout));
    assert(report.messagesPerSecond > 0);
    assert(report.limitRatio > 0);
    assert(report.p50Ms > 0 && report.p50Ms <= report.p99Ms && report.p99Ms <= report.maxMs);
    assertEquals(report.messages, Number(load[1]!.replace("--messages=", "")));
  }
});
