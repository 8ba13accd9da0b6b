/**
 * Runs a worker through leader kills, a kill of all nodes, and a period without a quorum. No job
 * may be lost or run twice.
 *
 * `FLOWMQ_WORKER_KILLS=20 FLOWMQ_WORKER_OUTAGE=600` kills more leaders, and leaves the cluster
 * without a quorum for ten minutes.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../cli/terminal/waiting.ts";
import type { Queue, WorkReport } from "../../mod.ts";
import { repositoryRoot } from "../paths.ts";
import { until } from "../waiting.ts";
import { processTest } from "./process_test_case.ts";

const kills = Number(Deno.env.get("FLOWMQ_WORKER_KILLS") ?? 2);
const outageSeconds = Number(Deno.env.get("FLOWMQ_WORKER_OUTAGE") ?? 5);
const concurrency = 50;

/** The output lines that start with `word`, with that prefix removed. */
function linesWith(word: string, output: string): string[] {
  return output.split("\n").filter((line) => line.startsWith(`${word} `))
    .map((line) => line.slice(word.length + 1));
}

/** Publishes jobs sequentially until `end` is aborted. @returns The stored jobs. */
async function publish(queue: Queue, name: string, end: AbortSignal): Promise<string[]> {
  const stored: string[] = [];
  while (!end.aborted) {
    const text = `${name}-${stored.length}`;
    await queue.publish(text, { timeoutMs: 3_600_000 });
    stored.push(text);
  }
  return stored;
}

processTest(
  "a worker runs each job once despite node failures",
  { extraSeconds: 20 * kills + 2 * outageSeconds },
  async (test) => {
    const nemesis = await test.nemesis();
    const client = await test.connect("maker");
    // A full queue applies backpressure to the publishers.
    await client.createQueue("jobs", { partitions: 3, maxMessages: 600 });
    const queue = client.queue("jobs");
    const end = new AbortController();
    const publishers = Array.from({ length: 20 }, (_, i) => publish(queue, `${i}`, end.signal));
    const program = `${repositoryRoot}tests/process/worker_process.ts`;
    await using worker = test.shell.start(
      `exec '${Deno.execPath()}' run --quiet -A --v8-flags=--expose-gc '${program}' ` +
        `${test.cluster.servers.join(",")} jobs ${concurrency} 200`,
    );
    const progress = async () => {
      const { acked } = await queue.info();
      await until("the worker goes on", async () => {
        await sleep(100);
        return (await queue.info()).acked > acked + 500;
      });
    };
    await progress();
    for (let kill = 0; kill < kills; kill++) {
      await nemesis.killAndRestart(await nemesis.leadingNode(), progress);
    }
    await nemesis.killAllAndRestart();
    await progress();
    const others = nemesis.othersThan(await nemesis.leadingNode());
    await Promise.all(others.map((node) => node.kill()));
    await sleep(1_000 * outageSeconds);
    await Promise.all(others.map((node) => nemesis.restart(node)));
    await progress();

    end.abort();
    const stored = (await Promise.all(publishers)).flat();
    await until("no job is left", async () => (await queue.info()).acked === stored.length);
    worker.signal("SIGTERM");
    const { stdout } = await worker.result();
    const memory = linesWith("memory", stdout).map(Number);
    const { redelivered } = await queue.info();
    const [first, most, last] = [memory[0]!, Math.max(...memory), memory.at(-1)!]
      .map((bytes) => (bytes / 2 ** 20).toFixed(1));
    console.log(
      `${kills} leaders killed, ${outageSeconds} s without a quorum: ${stored.length} jobs, ${redelivered} given ` +
        `back unseen; the heap had ${first} MiB at first, ${most} at most, ${last} in the end`,
    );
    assertEquals(linesWith("unhandled", stdout), []);
    const done = linesWith("done", stdout);
    assertEquals(new Set(stored).symmetricDifference(new Set(done)).size, 0);
    assertEquals(done.length, stored.length, "a job was done twice");
    const [report] = linesWith("report", stdout).map((text) => JSON.parse(text) as WorkReport);
    assertEquals(report, {
      acked: stored.length,
      nacked: 0,
      rejected: 0,
      returned: 0,
      lost: 0,
      canceled: 0,
    });
    assert(memory.at(-1)! < memory[0]! + 8 * 2 ** 20, `the heap grew: ${memory}`);
  },
);
