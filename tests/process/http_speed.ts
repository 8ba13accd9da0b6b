/**
 * Measures the overhead of the HTTP API. Publishing is compared with a bare handler on the same
 * server (`http_bare.ts`); receiving and acking in batches of ten is compared with the native
 * client. The runs of a pair alternate, because machine speed varies.
 *
 * `deno run -A tests/process/http_speed.ts --seconds 5 --rounds 3` (needs `wrk`)
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import type { SelfCommand } from "../../cli/local_cluster/self_command.ts";
import { v8Flags } from "../../lib/runtime/platforms/v8_flags.ts";
import { connect, type Queue } from "../../mod.ts";
import { allocateAddresses } from "../loopback.ts";
import { repositoryRoot } from "../paths.ts";
import { BODY, fill, httpUrlOf, runWrk, type WrkRun } from "./wrk.ts";

/** Unmeasured load, during which V8 optimizes the server's code. */
const WARM_UP_SECONDS = 5;

const publishing = `wrk.method = "POST"; wrk.body = "${BODY}"`;

/** A `wrk` script that alternately receives ten messages and acks ten earlier ones. */
const consuming = `
local received = {}
function request()
  local settles = table.remove(received)
  if settles == nil then return wrk.format("POST", wrk.path .. ":receive?max=10") end
  return wrk.format("POST", wrk.path .. ":settle", nil, settles)
end
function response(status, headers, body)
  local acks = {}
  for lease in body:gmatch('"id":"[^"]+","leaseId":"([^"]+)"') do
    acks[#acks + 1] = '{"operation":"ack","leaseId":"' .. lease .. '"}'
  end
  if #acks > 0 then received[#received + 1] = "[" .. table.concat(acks, ",") .. "]" end
end`;

async function publish(url: string, pid: number, seconds: number): Promise<WrkRun> {
  await runWrk(url, publishing, WARM_UP_SECONDS);
  return await runWrk(url, publishing, seconds, [pid]);
}

function startNode(program: SelfCommand): Promise<LocalCluster> {
  return LocalCluster.start({ nodes: 1, ...allocateAddresses(1), program });
}

/** Publishes one message per request to a new node. */
export async function publishToNode(program: SelfCommand, seconds: number): Promise<WrkRun> {
  await using cluster = await startNode(program);
  const { clientAddress, pid } = cluster.node(1);
  return await publish(`${httpUrlOf(clientAddress)}/v1/queues/published/messages`, pid!, seconds);
}

/** Sends the same requests to a bare handler. */
export async function publishToBareHandler(seconds: number): Promise<WrkRun> {
  await using server = new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", v8Flags, `${repositoryRoot}tests/process/http_bare.ts`],
    stdout: "piped",
  }).spawn();
  const { value } = await server.stdout.getReader().read();
  return await publish(new TextDecoder().decode(value).trim(), server.pid, seconds);
}

/** A queue's acks per second while `run` runs. */
async function acksDuring(queue: Queue, run: () => Promise<unknown>): Promise<number> {
  const before = (await queue.info()).acked;
  const startedMs = performance.now();
  await run();
  const seconds = (performance.now() - startedMs) / 1_000;
  return ((await queue.info()).acked - before) / seconds;
}

async function consume(queue: Queue, seconds: number): Promise<void> {
  const signal = AbortSignal.timeout(seconds * 1_000);
  const consumer = queue.consume({ prefetch: 1_000 });
  signal.addEventListener("abort", () => consumer.stop());
  for await (const delivery of consumer) void delivery.ack();
}

function tell(what: string, rate: number, other: string, otherRate: number): void {
  const [one, two] = [rate, otherRate].map((value) => Math.round(value).toLocaleString("en"));
  const percent = Math.round(100 * rate / otherRate);
  console.log(`${what}: ${one} a second; ${other}: ${two}; that is ${percent}%`);
}

if (import.meta.main) {
  const { program } = await import("./program.ts");
  const { seconds, rounds } = parseArgs(Deno.args, { default: { seconds: 5, rounds: 3 } });
  for (let i = 0; i < rounds; i++) {
    const node = await publishToNode(program, seconds);
    const bare = await publishToBareHandler(seconds);
    tell("publishing", node.requestsPerSecond, "a bare handler", bare.requestsPerSecond);
    await using cluster = await startNode(program);
    await using client = await connect(cluster.servers);
    const queue = client.queue("consumed");
    await fill(queue, 100_000 * seconds);
    const url = `${httpUrlOf(cluster.servers[0]!)}/v1/queues/consumed/messages`;
    const overHttp = await acksDuring(queue, () => runWrk(url, consuming, seconds));
    const native = await acksDuring(queue, () => consume(queue, seconds));
    tell("receiving and acking in tens", overHttp, "the client", native);
  }
}
