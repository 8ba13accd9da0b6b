import { assertEquals, assertMatch } from "@std/assert";
import { EMPTY } from "./_testing.ts";
import { makePlan } from "./plan.ts";
import type { Planner } from "./planner.ts";

Deno.test("a file may repeat a stored schedule that is ambiguous, but not create one", () => {
  const queues = [{ name: "reports", settings: {} }];
  const { catalog } = makePlan(EMPTY, { queues }) as Planner;
  const state = { ...EMPTY, entries: new Map(catalog.list().map((one) => [one.name, one])) };
  const schedule = { queue: "reports", id: "a", message: { headers: {}, body: new Uint8Array() } };
  const stored = { ...schedule, timing: { cron: "0 9 */1 * 1", timeZone: "BST" } };
  for (const timing of [stored.timing, { cron: "CRON_TZ=BST 0 9 */1 * monday", timeZone: "UTC" }]) {
    const file = { schedules: [{ ...schedule, timing }] };
    const { phases, problems } = makePlan({ ...state, schedules: [stored] }, file);
    assertEquals([phases, problems], [[], []]);
    assertMatch(JSON.stringify(makePlan(state, file).problems), /both day fields/);
  }
});
