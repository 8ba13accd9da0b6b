import { assert, assertEquals, assertMatch } from "@std/assert";
import { TestCluster } from "../../tests/cluster/test_cluster.ts";
import { OutageMonitor } from "./outage_monitor.ts";
import { freePort } from "../local_cluster/ports.ts";
import { fastTerminal, flowmq } from "../_testing.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { MemoryTerminal } from "../terminal/_memory_terminal.ts";
import { SteppedClock } from "../terminal/_stepped_clock.ts";
import { sleep } from "../terminal/waiting.ts";
import { until } from "../../tests/waiting.ts";
import { ManualClock } from "../../lib/runtime/_testing.ts";

Deno.test("flowmq sub --timeout exits when an outage lasts that long", async () => {
  await using cluster = await TestCluster.start(1);
  const server = cluster.server();
  await flowmq(["pub", "q", "x", "-s", server]);
  const terminal = fastTerminal();
  const consuming = flowmq(["sub", "q", "--timeout", "4s", "-s", server], terminal);
  await until("the message is printed", () => terminal.stdout.all !== "");
  await cluster.stopNode(1);
  const { code, stdout, stderr } = await consuming;
  assertEquals([code, stdout], [ExitCode.unreachable, "x\n"]);
  assertMatch(
    stderr.join("\n"),
    /^flowmq: no node is reachable for 4\.00 s: omit --timeout .*may be redelivered$/m,
  );
});

Deno.test("a response that is delayed by other traffic is not an outage", async () => {
  const terminal = new MemoryTerminal();
  const clock = new ManualClock();
  const metadata = async () => {
    await sleep(50, undefined, clock);
    throw new Error("No response in time");
  };
  using watch = new OutageMonitor({ metadata }, terminal.stderr, 200, clock);
  for (let ms = 0; ms < 1_000; ms += 10) {
    await clock.advance(10);
    watch.recordTraffic();
  }
  assertEquals([watch.hasTimedOut, watch.problem], [false, ""]);
  await clock.advance(500);
  await watch.timedOut;
  assertEquals([watch.hasTimedOut, watch.problem], [true, "no node is reachable"]);
});

function reported({ stderr }: MemoryTerminal, text: string): Promise<void> {
  return until(`the command reports "${text}"`, () => stderr.all.includes(text));
}

/** Starts a node that keeps its address across restarts. */
function startNode(): Promise<TestCluster> {
  const port = freePort();
  return TestCluster.start(1, {}, (hostname) => Promise.resolve({ listen: { hostname, port } }));
}

Deno.test("flowmq sub resumes after an outage", async () => {
  await using cluster = await startNode();
  const server = cluster.server();
  await flowmq(["pub", "q", "x", "-s", server]);
  const terminal = fastTerminal();
  const consuming = flowmq(["sub", "q", "--count", "2", "-s", server], terminal);
  const isAcked = async () =>
    JSON.parse((await flowmq(["queue", "info", "q", "--json", "-s", server])).stdout).acked === 1;
  await until("the message is acked", isAcked);
  await cluster.stopNode(1);
  await reported(terminal, "no node is reachable: retrying");
  await cluster.startNode(1);
  await reported(terminal, "the cluster is back after");
  await flowmq(["pub", "q", "y", "-s", server]);
  const { code, stdout } = await consuming;
  assertEquals([code, stdout], [ExitCode.ok, "x\ny\n"]);
});

Deno.test("flowmq sub exits promptly if interrupted during an outage, and warns of redeliveries", async () => {
  await using cluster = await startNode();
  const server = cluster.server();
  await flowmq(["pub", "q", "x", "-s", server]);
  const clock = new SteppedClock("fast");
  const terminal = new MemoryTerminal({ clock });
  const { stdout, stderr } = terminal;
  const write = stdout.write.bind(stdout);
  // The node stops before the message is written, and therefore before it is acked.
  stdout.write = async (bytes) => {
    await cluster.stopNode(1);
    await write(bytes);
  };
  const consuming = flowmq(["sub", "q", "-s", server], terminal);
  await reported(terminal, "retrying");
  const startMs = clock.monotonic();
  terminal.interrupt();
  assertEquals((await consuming).code, ExitCode.ok);
  assert(clock.monotonic() - startMs < 1_900, "it waited for a node");
  assertEquals(stdout.all, "x\n");
  assertMatch(
    stderr.lines.at(-1)!,
    /: 1 message printed but not confirmed .*: they may be redelivered$/,
  );
});

Deno.test("flowmq pub --timeout keeps publishing a pipe through an outage, and reports the outage", async () => {
  await using cluster = await startNode();
  const server = cluster.server();
  const pipe = new TransformStream<Uint8Array, Uint8Array>();
  const writer = pipe.writable.getWriter();
  const terminal = fastTerminal({ stdin: pipe.readable });
  const publishing = flowmq(["pub", "q", "--timeout", "1h", "--json", "-s", server], terminal);
  await writer.write(new TextEncoder().encode("one\n"));
  await until("the first line is confirmed", () => terminal.stdout.lines.length > 0);
  await cluster.stopNode(1);
  await writer.write(new TextEncoder().encode("two\n"));
  await reported(terminal, "no node is reachable: retrying");
  await cluster.startNode(1);
  await writer.close();
  const { code, stdout } = await publishing;
  assertEquals([code, stdout.trim().split("\n").length], [ExitCode.ok, 2]);
});

Deno.test("FLOWMQ_TIMEOUT ends flowmq sub in an outage", async () => {
  await using cluster = await startNode();
  const server = cluster.server();
  await flowmq(["pub", "q", "x", "-s", server]);
  const terminal = fastTerminal({ variables: { FLOWMQ_TIMEOUT: "4s" } });
  const consuming = flowmq(["sub", "q", "-s", server], terminal);
  await until("the message is printed", () => terminal.stdout.all !== "");
  await cluster.stopNode(1);
  assertEquals((await consuming).code, ExitCode.unreachable);
});
