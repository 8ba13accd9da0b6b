/**
 * A worker that stalls for longer than its leases starts none of the jobs that waited for it, is
 * notified about the job that it was running, and gets no new jobs meanwhile.
 *
 * A slow machine may make the worker lose further leases, so nothing here assumes that it keeps
 * one.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import type { Client } from "../../mod.ts";
import { runProgram } from "../../packaging/run_program.ts";
import { until } from "../waiting.ts";
import { type ProcessTest, processTest } from "./process_test_case.ts";
import type { ShellCommand } from "./shell.ts";

const RUNTIMES = { "Deno": `'${Deno.execPath()}' run --quiet -A`, "Node.js": "node" };
const APIS = ["work", "consume", "batches"] as const;

interface Variant {
  readonly runtime: keyof typeof RUNTIMES;
  readonly transport: "TCP" | "WebSocket";
  readonly stall: "SIGSTOP" | "a blocked event loop";
}

/** The queues of one variant, each named after the part of the worker that consumes it. */
class Queues {
  readonly #client: Client;
  readonly #prefix: string;
  readonly #published = new Map<string, number>();

  constructor(client: Client, prefix: string) {
    this.#client = client;
    this.#prefix = prefix;
  }

  async create(names: readonly string[]): Promise<void> {
    const settings = { maxDeliveries: 0, backoffFirstMs: 0 };
    for (const name of names) await this.#client.createQueue(`${this.#prefix}-${name}`, settings);
  }

  /** The messages of one call reach a consumer in one frame. */
  async publish(name: string, ...bodies: string[]): Promise<void> {
    this.#published.set(name, (this.#published.get(name) ?? 0) + bodies.length);
    await this.#queue(name).publishBatch(bodies.map((body) => ({ body })));
  }

  async untilAcked(name: string): Promise<void> {
    await until(
      `all jobs of ${this.#prefix}-${name} are acked`,
      async () => (await this.#queue(name).info()).acked === this.#published.get(name),
    );
  }

  /**
   * Runs a second worker until it has finished the stalled worker's jobs, and then some new ones.
   *
   * @returns The delivery counts of the new jobs.
   */
  async takeOver(name: string): Promise<number[]> {
    const stop = new AbortController();
    const counts: number[] = [];
    const working = this.#queue(name).work((job) => {
      if (job.text() === "new") counts.push(job.deliveryCount);
    }, { concurrency: 4, leaseMs: 300_000, signal: stop.signal });
    try {
      await this.untilAcked(name);
      await this.publish(name, "new", "new", "new");
      await this.untilAcked(name);
    } finally {
      stop.abort();
      await working;
    }
    return counts;
  }

  #queue(name: string): ReturnType<Client["queue"]> {
    return this.#client.queue(`${this.#prefix}-${name}`);
  }
}

async function stopProcess(test: ProcessTest, worker: ShellCommand): Promise<void> {
  worker.signal("SIGSTOP");
  if (Deno.build.os !== "linux") return;
  await test.shell.until("the worker has stopped", `grep -q stopped /proc/${worker.pid}/status`);
}

async function stallWorker(
  test: ProcessTest,
  client: Client,
  prefix: string,
  { runtime, transport, stall }: Variant,
): Promise<void> {
  const queues = new Queues(client, prefix);
  const names = [...APIS, "endless"];
  await queues.create(names);
  const [address] = test.cluster.servers;
  const server = transport === "TCP" ? address : `http://${address!.replace(/\d+$/, "7401")}`;
  const resumeFile = `${test.directory}/${prefix}.resume`;
  await using worker = test.shell.start(
    `exec ${RUNTIMES[runtime]} worker.mjs ${server} ${prefix} '${resumeFile}'`,
  );
  // Once these jobs are acked, the worker is attached and receives the next ones at once.
  for (const api of APIS) await queues.publish(api, "first");
  for (const api of APIS) await queues.untilAcked(api);
  await queues.publish("endless", "endless");
  await worker.printed(/work endless/);

  if (stall === "SIGSTOP") {
    await stopProcess(test, worker);
    await queues.publish("work", "stale");
  } else {
    // The client reads both jobs while their leases are fresh, and the first delays the second.
    await queues.publish("work", "block", "stale");
    await worker.printed(/work block/);
  }
  await queues.publish("consume", "stale");
  await queues.publish("batches", "stale");
  const counts = await Promise.all(names.map((name) => queues.takeOver(name)));
  assertEquals(counts, names.map(() => [1, 1, 1]), "the stalled worker received no new job");

  await Deno.writeTextFile(resumeFile, "");
  if (stall === "SIGSTOP") worker.signal("SIGCONT");
  // These jobs follow the stale ones in the socket.
  for (const api of APIS) await queues.publish(api, "fresh");
  for (const api of APIS) await queues.untilAcked(api);
  const count = (text: string): number => worker.stdout.split(text).length - 1;
  assertEquals(
    [...new Set(worker.stdout.match(/(?<=^after the stall: ).*/gm))]
      .filter((job) => !job.endsWith(" fresh")),
    [],
    "no handler started for a job that another worker had finished",
  );
  await until(
    "the signal of the running job aborts",
    () => count("aborted: LeaseExpiredError") === count("work endless"),
  );

  await queues.publish("endless", "last");
  const { code, stdout, stderr } = await worker.result();
  assertEquals(code, 0, stderr);
  assert(/^lost: [1-9]/m.test(stdout), stdout);
  assert(!/^after the stall: .* (stale|new|endless)$/m.test(stdout), stdout);
}

processTest(
  "a stalled worker never acts on a lease that it has lost",
  { nodes: 1 },
  async (test, context) => {
    const output = `--output=${test.directory}/worker.mjs`;
    const source = "tests/process/stalled_worker.ts";
    await runProgram(Deno.execPath(), ["bundle", "--quiet", output, source]);
    const client = await test.connect("publisher and second worker");
    let variants = 0;
    for (const runtime of ["Deno", "Node.js"] as const) {
      for (const transport of ["TCP", "WebSocket"] as const) {
        const hasPassed = await context.step(`on ${runtime}, over ${transport}`, async () => {
          // The two variants mostly wait for leases to expire, so they run at the same time.
          const results = await Promise.allSettled(
            (["SIGSTOP", "a blocked event loop"] as const).map((stall) =>
              stallWorker(test, client, `case-${++variants}`, { runtime, transport, stall })
                .catch((cause) => Promise.reject(new Error(`Failed with ${stall}`, { cause })))
            ),
          );
          for (const result of results) if (result.status === "rejected") throw result.reason;
        });
        // Throwing keeps the logs.
        assert(hasPassed, `Failed on ${runtime}, over ${transport}`);
      }
    }
  },
);
