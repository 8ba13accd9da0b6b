/**
 * Measures what a stream of 16 MiB messages does to three nodes, and to the small messages of another
 * queue in the same shard.
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { processUsage } from "../../cli/local_cluster/local_processes.ts";
import { parseAddress } from "../../runtime/address.ts";
import { TestClient } from "../cluster/test_cluster.ts";
import { program } from "../process/program.ts";
import { startFlowMq } from "./brokers.ts";
import { QUEUE, runLoad } from "./load.ts";
import { AmqpPrograms } from "./programs.ts";

const usage = `Usage: deno task bench:large [options]

  --seconds N           The duration of each measurement. Default: 20.
  --memory-limit SIZE   The memory limit of each node. Default: 2GiB.`;

const flags = parseArgs(Deno.args, {
  string: ["seconds", "memory-limit"],
  boolean: ["help"],
  default: { seconds: "20", "memory-limit": "2GiB" },
});
if (flags.help) {
  console.log(usage);
  Deno.exit();
}

/** Pings a node until `signal` aborts. A node that answers none also sends no Raft heartbeat. */
async function longestPingMs(server: string, signal: AbortSignal): Promise<number> {
  await using client = await TestClient.connect(parseAddress(server));
  let longestMs = 0;
  while (!signal.aborted) {
    const startMs = performance.now();
    await client.request({ kind: "ping" });
    longestMs = Math.max(longestMs, performance.now() - startMs);
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
  return longestMs;
}

async function termOf(server: string): Promise<number> {
  await using client = await TestClient.connect(parseAddress(server));
  const reply = await client.request({ kind: "nodeStatus" });
  if (!("shards" in reply)) throw new Error(`No status: ${Deno.inspect(reply)}`);
  return (reply.shards as readonly { term: number }[])[0]!.term;
}

/** @param perSecond The rate of large messages; `undefined` for as many as possible. */
async function measure(perSecond: number | undefined): Promise<Record<string, number>> {
  const serveArguments = ["--message-bytes-max=17MiB", `--memory-limit=${flags["memory-limit"]}`];
  await using broker = await startFlowMq(program, serveArguments);
  const { urls, servers, pids } = broker;
  await programs.shell(urls).output(`node declare.mjs ${QUEUE}`);
  const leader = await broker.leaderOf(QUEUE);
  const firstTerm = await termOf(servers[leader]!);
  const seconds = Number(flags.seconds);
  // Through followers, each large message also crosses two relays.
  const [publishUrl, consumeUrl] = [urls[(leader + 1) % 3], urls[(leader + 2) % 3]];
  const options = JSON.stringify({ urls, publishUrl, consumeUrl, perSecond, seconds: seconds + 3 });
  await using stream = programs.shell(urls).start(`exec node large.mjs '${options}'`);
  await stream.printed(/streaming/);
  const ended = new AbortController();
  const pings = Promise.all(servers.map((server) => longestPingMs(server, ended.signal)));
  const small = await runLoad(programs, broker, leader, seconds, { perSecond: 200 })
    .finally(() => ended.abort());
  const { code, stdout, stderr } = await stream.result();
  if (code !== 0) throw new Error(`The stream failed: ${stderr}`);
  const large = JSON.parse(stdout.trim().split("\n").at(-1)!);
  const peakBytes = Math.max(...pids.map((pid) => processUsage([pid])!.memoryPeakBytes));
  return {
    "16 MiB messages/s": large.perSecond,
    "small messages: median, ms": small.medianMs,
    "small messages: p99, ms": small.p99Ms,
    "longest block of a node, ms": Math.max(...await pings),
    "new Raft terms": Math.max(...await Promise.all(servers.map(termOf))) - firstTerm,
    "longest gap of 1 s AMQP heartbeats, ms": large.heartbeatGapMs,
    "CPU of all nodes, s": small.brokerCpuSeconds,
    "peak memory of a node, MB": peakBytes / 1e6,
  };
}

using programs = await AmqpPrograms.install();
const table: Record<string, Record<string, number>> = {};
const rates = { "none": 0, "one per second": 1, "as many as possible": undefined };
for (const [name, perSecond] of Object.entries(rates)) {
  for (const [row, value] of Object.entries(await measure(perSecond))) {
    (table[row] ??= {})[name] = Number(value.toPrecision(3));
  }
}
console.table(table);
