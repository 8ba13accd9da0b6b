import { assertEquals, assertLessOrEqual } from "@std/assert";
import { TableTurns, Turns } from "./turns.ts";

Deno.test("Turns alternates between tenants, and between the queues of each", () => {
  const turns = new Turns<string>();
  for (const task of ["a1", "a2", "a3", "b1", "b2"]) turns.add(0, task[0]!, task);
  for (const task of ["c1", "c2"]) turns.add(1, "c", task);
  const order: string[] = [];
  while (!turns.isEmpty) order.push(turns.shift());
  assertEquals(order, ["a1", "c1", "b1", "c2", "a2", "b2", "a3"]);
});

/** A table of numbers. The negative ones belong to a second tenant. */
function tableOf(size: number) {
  const tasks = new Set(Array.from({ length: size }, (_, at) => at));
  const counts = { reads: 0 };
  const turns = new TableTurns<number>({
    scan: () => tasks.values().map((task) => (counts.reads++, task)),
    keyOf: (task) => task,
    queueOf: (task) => tasks.has(task) ? `${task < 0}` : undefined,
    tenantOf: (queue) => Number(queue === "true"),
  });
  return { tasks, counts, turns };
}

Deno.test("TableTurns reaches the end of a table whose head stays pending, in small steps", () => {
  const { tasks, counts, turns } = tableOf(6_400);
  tasks.add(-1);
  const taken: number[] = [];
  for (let pass = 0; pass < 102; pass++) {
    counts.reads = 0;
    taken.push(...turns.take().take(1));
    assertLessOrEqual(counts.reads, 64);
  }
  assertEquals([taken.includes(-1), new Set(taken).size], [true, 102]);
});

Deno.test("TableTurns finds a task that became pending behind its scan", () => {
  const pending = new Set(Array.from({ length: 200 }, (_, at) => at + 1));
  const turns = new TableTurns<number>({
    scan: () => Array(201).keys().filter((task) => pending.has(task)),
    keyOf: (task) => task,
    queueOf: (task) => pending.has(task) ? "jobs" : undefined,
    tenantOf: () => undefined,
  });
  assertEquals([...turns.take().take(1)], [1]);
  pending.clear();
  pending.add(0);
  assertEquals([...turns.take()], [0]);
});
