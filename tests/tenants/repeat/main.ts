/**
 * One tenant repeats every native request, AMQP method, HTTP route and SQS action, with fresh names
 * and without cleanup, until it is refused or reaches a bound. It then does the same beside a full
 * backlog. `trial.ts` has the checks.
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { positiveInteger, selectPart, toolFlags } from "../../tool_flags.ts";
import { CalmTenant } from "../calm_tenant.ts";
import { AMQP_SAMPLES } from "./amqp_samples.ts";
import { Application } from "./application.ts";
import { HTTP_SAMPLES } from "./http_samples.ts";
import { MemoryMeter } from "./memory_meter.ts";
import { NATIVE_SAMPLES } from "./native_samples.ts";
import { SQS_SAMPLES } from "./sqs_samples.ts";
import { despiteElections, inMiB, LIMIT_MIB, type Stage, Trial } from "./trial.ts";

const USAGE = `Usage: deno task gate run repeat [FLAGS]
  --only REGEXP         the operations, such as "^amqp" or "native publish"
  --part I/N            every Nth of them
  --backlog empty|full  only this pass
  --count N             the bound for each operation; 100000 by default
  --seconds N           the same in time; 8 by default
  --nodes N             3 by default
  --threads N           per node, and as many shards; 1 by default`;

const PORTS = { native: NATIVE_SAMPLES, amqp: AMQP_SAMPLES, http: HTTP_SAMPLES, sqs: SQS_SAMPLES };

const options = toolFlags((args) => {
  const flags = parseArgs([...args], {
    string: ["only", "part", "backlog", "count", "seconds", "nodes", "threads"],
    unknown(): never {
      throw new Error(USAGE);
    },
  });
  const all = Object.entries(PORTS)
    .flatMap(([port, samples]) =>
      Object.entries(samples).map(([name, sample]) => ({ name: `${port} ${name}`, sample }))
    )
    .map((operation, index) => ({ ...operation, index }));
  const operations = selectPart(all.filter(({ name }) => name.match(flags.only ?? "")), flags.part);
  const backlogs = ["empty", "full"].filter((one) => one === (flags.backlog ?? one));
  if (operations.length * backlogs.length === 0) throw new Error(`Nothing selected. ${USAGE}`);
  return {
    operations,
    backlogs,
    nodes: positiveInteger("--nodes", flags.nodes) ?? 3,
    threads: positiveInteger("--threads", flags.threads) ?? 1,
    bound: {
      count: positiveInteger("--count", flags.count) ?? 100_000,
      ms: (positiveInteger("--seconds", flags.seconds) ?? 8) * 1_000,
    },
  };
});

// The import builds the program, so it follows the validation of the flags.
const { SharedCluster } = await import("../shared_cluster.ts");

/** The first few hundred queues add some MiB once, which later ones do not. */
const WARM_UP_QUEUES = 400;

async function createAndDeleteQueues(app: Application, count: number): Promise<void> {
  await Promise.all(Array.from({ length: 8 }, async () => {
    while (count-- > 0) {
      await despiteElections(async () => {
        const { name } = await app.createQueue();
        await app.request({ kind: "deleteQueue", name });
      });
    }
  }));
}

async function startStage(stack: AsyncDisposableStack): Promise<Stage> {
  const meter = stack.use(new MemoryMeter());
  const cluster = stack.use(
    await SharedCluster.start(`${LIMIT_MIB}MiB`, {
      ...options,
      program: await meter.program(),
    }),
  );
  for (const name of ["noisy", "calm"]) {
    await cluster.admin.policies.set(name, { pattern: `${name}*` });
  }
  const [noisy, calm] = await Promise.all([cluster.addTenant("noisy"), cluster.addTenant("calm")]);
  const calmLoad = stack.adopt(await CalmTenant.start(calm, 500), (load) => load.stop());
  // A node loads its handlers on first use, which must not count as growth.
  await Promise.all(cluster.local.nodes.map(async (_, node) => {
    await using app = new Application(calm, node);
    for (const path of ["/v1/whoami", "/client.js", "/dashboard/main.js"]) {
      await app.http(`GET ${path}`);
    }
    await app.sqs("ListQueues", {});
    await app.connectAmqp();
    await createAndDeleteQueues(app, Math.ceil(WARM_UP_QUEUES / options.nodes));
  }));
  return { cluster, meter, noisy, calm, calmLoad, bound: options.bound };
}

function printRow(cells: readonly unknown[], name: string): void {
  console.log(`${cells.map((cell) => String(cell).padStart(10)).join("")}  ${name}`);
}

async function run(): Promise<string[]> {
  const failed: string[] = [];
  const pending = options.backlogs.flatMap((backlog) =>
    options.operations.map((operation) => ({ ...operation, backlog }))
  );
  printRow(["backlog", "count", "end", "live MiB", "charged", "peak RSS", "seconds"], "operation");
  while (pending.length > 0) {
    await using stack = new AsyncDisposableStack();
    const stage = await startStage(stack);
    for (let isClean = true, isNew = true; isClean && pending.length > 0; isNew = false) {
      const { name, sample, index, backlog } = pending.shift()!;
      const startMs = performance.now();
      // Leaders and followers use memory differently, so the node varies.
      const trial = new Trial(stage, index % options.nodes);
      await trial.run(sample, backlog === "full");
      const { count, end, growth: { live, charged }, peakMiB, refusal, failures } = trial;
      const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
      printRow([backlog, count, end, inMiB(live), inMiB(charged), peakMiB, seconds], name);
      // Memory that an earlier trial frees late makes the growth look smaller than the charge, and
      // a charge that it ends late makes the difference negative.
      const isDistorted = !isNew && !trial.isChargeAccurate && (charged > live || charged < 0);
      if (isDistorted && failures.length === 1) {
        console.log(
          "    An earlier trial may have distorted the charge, so a new cluster repeats it",
        );
        pending.unshift({ name, sample, index, backlog });
        break;
      }
      if (failures.length > 0 && refusal !== undefined) console.log(`    Refusal: ${refusal}`);
      for (const failure of failures) console.log(`    FAILED ${failure}`);
      if (failures.length > 0) failed.push(`${name} (${backlog} backlog)`);
      isClean = trial.isClean;
      if (!isClean) console.log("    The memory is not free yet, so a new cluster starts");
    }
  }
  return failed;
}

const failed = await run();
console.log(failed.length === 0 ? "All operations passed" : `FAILED: ${failed.join(", ")}`);
Deno.exit(failed.length === 0 ? 0 : 1);
