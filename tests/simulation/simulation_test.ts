import { assert, assertEquals } from "@std/assert";
import { sampledTests } from "../search_size.ts";
import { runSeeds } from "./seed_pool.ts";
import { planOf, runSeed } from "./simulation.ts";
import { Counters } from "./world/counters.ts";

/** Long enough for elections, restarts and redeliveries, and short enough for routine test runs. */
const faultsMs = 8_000;

Deno.test("a seed produces the same run every time", async () => {
  const first = await runSeed(4, { faultsMs });
  const second = await runSeed(4, { faultsMs });
  assertEquals(first.violation, undefined);
  assertEquals([second.hash, second.events], [first.hash, first.events]);
});

Deno.test("a run does not depend on the stack traces of failed jobs", async () => {
  const [seed, options] = [155, { faultsMs: 3_000 }];
  const { jobs, nackChance } = planOf(seed, options).workload;
  assert(jobs.areUsed && jobs.workers > 0 && nackChance > 0, "Choose a seed whose jobs fail");
  const { hash } = await runSeed(seed, options);
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 1;
  try {
    assertEquals((await runSeed(seed, options)).hash, hash);
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
});

Deno.test("tracing does not change a run", async () => {
  const lines: string[] = [];
  const traced = await runSeed(5, { faultsMs, trace: (line) => lines.push(line) });
  const plain = await runSeed(5, { faultsMs });
  assertEquals(traced.hash, plain.hash);
  assert(lines.length > 100);
});

/** CI also runs fresh seeds, so it needs only a sample of these fixed ones. */
const sampledTest = sampledTests(6);

sampledTest("simulated clusters keep their invariants under random faults", async (t) => {
  let [acks, pagedReads] = [0, 0];
  for (const seed of [11, 12, 13, 14, 15, 16, 17, 18]) {
    await t.step(`seed ${seed}`, async () => {
      const { violation, counters } = await runSeed(seed, { faultsMs });
      assertEquals(violation, undefined);
      acks += counters.get("client: acks confirmed");
      pagedReads += counters.get("paged reads by the broker: all");
    });
  }
  // A single seed may be so harsh that nothing gets through during its faults, but not all seeds.
  assert(acks > 1_000, `${acks} acks were confirmed`);
  assert(pagedReads > 0, "no message was read in pages");
});

sampledTest("simulated clusters keep their invariants during membership changes", async (t) => {
  let gone = 0;
  for (const seed of [1, 2, 3, 4]) {
    await t.step(`seed ${seed}`, async () => {
      const { violation, counters } = await runSeed(seed, { faultsMs, hasOperator: true });
      assertEquals(violation, undefined);
      gone += counters.get("members: nodes gone");
    });
  }
  assert(gone > 3, `${gone} nodes have gone`);
});

sampledTest("the original cluster loses nothing when nodes are recovered by mistake", async () => {
  const { violation, counters } = await runSeed(12, { faultsMs, hasMistakenRecovery: true });
  assertEquals(violation, undefined);
  assert(counters.get("fault: mistaken recoveries") > 0);
  assert(counters.get("client: acks confirmed") > 0);
});

sampledTest("confirmed messages of a topic reach each subscriber once, in key order", async () => {
  const { violation, counters } = await runSeed(3, { faultsMs: 4_000, usesTopics: true });
  assertEquals(violation, undefined);
  assert(counters.get("topics: copies checked") > 100);
});

sampledTest("frozen clients never act on leases that they have lost", async () => {
  const total = new Counters();
  for (const seed of [2, 3]) {
    const { violation, counters } = await runSeed(seed, { faultsMs, freezesClients: true });
    assertEquals(violation, undefined);
    total.addAll(counters.entries());
  }
  for (const when of ["before their handler started", "in a handler"]) {
    assert(total.get(`leases: expired in a freeze, ${when}`) > 0, `no lease expired ${when}`);
  }
});

sampledTest("blocked keys keep their order through redrives and deletions", async () => {
  const unseen = new Set([
    "queue: keys freed by a redrive",
    "client: dead letters purged",
    "queue: keys freed because their dead letter is gone",
  ]);
  for (let seed = 1; seed <= 10 && unseen.size > 0; seed++) {
    const { violation, counters } = await runSeed(seed, { faultsMs, blocksKeys: true });
    assertEquals(violation, undefined);
    for (const name of unseen) if (counters.get(name) > 0) unseen.delete(name);
  }
  assertEquals([...unseen], []);
});

sampledTest("worker threads produce the same runs, in seed order", async () => {
  const seeds = [21, 22, 23];
  const threaded: string[] = [];
  for await (const { seed, hash } of runSeeds(seeds, 2)) threaded.push(`${seed} ${hash}`);
  const here: string[] = [];
  for (const seed of seeds) here.push(`${seed} ${(await runSeed(seed)).hash}`);
  assertEquals(threaded, here);
});
