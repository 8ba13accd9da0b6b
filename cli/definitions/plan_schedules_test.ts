import { assertEquals, assertMatch } from "@std/assert";
import type { ScheduleTiming } from "../../format/schedule.ts";
import { TYPE_HEADER } from "../../lib/wire/mod.ts";
import { readTiming } from "../../server/broker/time/schedule_dialects.ts";
import { ScheduleTimes } from "../../server/broker/time/schedule_times.ts";
import { EMPTY } from "./_testing.ts";
import type { ClusterState, StoredSchedule } from "./cluster_state.ts";
import { parseText, writeText } from "./document.ts";
import { exportDefinitions } from "./export.ts";
import { FILE_VERSION } from "./file_version.ts";
import { makePlan } from "./plan.ts";
import type { Planner } from "./planner.ts";
import { readDefinitions } from "./read_file.ts";

const SCHEDULE = { queue: "reports", id: "a", message: { headers: {}, body: new Uint8Array() } };

function stateWith(...schedules: StoredSchedule[]): ClusterState {
  const { catalog } = makePlan(EMPTY, { queues: [{ name: "reports", settings: {} }] }) as Planner;
  return { ...EMPTY, entries: new Map(catalog.list().map((one) => [one.name, one])), schedules };
}

/** The requests for schedules with which a file is applied. */
function requestsFor(content: object, state: ClusterState) {
  const { value, impliedVersion } = parseText(writeText(content, "yaml"));
  const { definitions, problems } = readDefinitions(value, () => "", impliedVersion);
  const plan = makePlan(state, definitions);
  assertEquals([...problems, ...plan.problems], []);
  return plan.phases.flat().map(({ request }) => request)
    .filter((request) => request.kind === "ensureSchedule");
}

function dueTimes(timing: ScheduleTiming): number[] {
  const times = new ScheduleTimes(timing);
  let ms = Date.UTC(2027, 2, 10);
  return Array.from({ length: 20 }, () => ms = times.after(ms));
}

Deno.test("an exported schedule that is ambiguous has the same due times in an empty cluster", () => {
  const timings = [
    ...["BST", "EST", "cet", "Etc/GMT+5", "etc/gmt-14"].map((timeZone) => ({
      cron: "0 9 * * *",
      timeZone,
    })),
    ...["0 9 */2 * MON", "0 9 5 * */2", "0 0 9 */3 * *,1", "0 0 9 * * 1-2,7 2027-2199"]
      .map((cron) => ({ cron, timeZone: "UTC" })),
  ];
  for (const timing of timings) {
    const state = stateWith({ ...SCHEDULE, timing });
    const sections = exportDefinitions(state);
    const unversioned = { ...sections, schedules: [{ queue: "reports", id: "a", ...timing }] };
    for (const content of [unversioned, { version: FILE_VERSION, ...sections }]) {
      const sent = requestsFor(content, EMPTY)[0]!.timing;
      // The leader reads the timing again, and rejects an ambiguous one.
      const created = readTiming(sent);
      assertEquals(dueTimes(created), dueTimes(timing), JSON.stringify(timing));
      assertEquals(requestsFor(content, state), []);
      assertEquals(requestsFor(content, stateWith({ ...SCHEDULE, timing: created })), []);
    }
  }
});

Deno.test("a file of version 1 may have a time zone with an interval", () => {
  const schedules = [{ queue: "reports", id: "a", cron: "@every 1h", timeZone: "Europe/London" }];
  const [request] = requestsFor({ version: 1, schedules }, stateWith());
  assertEquals(request!.timing, { everyMs: 3_600_000 });
});

Deno.test("a file neither shows nor removes the type mark that a client has added", () => {
  const message = { headers: { [TYPE_HEADER]: "text 2" }, body: new TextEncoder().encode("42") };
  const state = stateWith({ ...SCHEDULE, timing: { everyMs: 60_000 }, message });
  const headersAfter = (change: object) => {
    const schedules = [{ queue: "reports", id: "a", everyMs: 60_000, body: "42", ...change }];
    return requestsFor({ schedules }, state).map(({ message }) => message.headers);
  };
  assertEquals(headersAfter({}), []);
  assertEquals(headersAfter({ key: "k" }), [message.headers]);
  assertEquals(headersAfter({ body: "43" }), [{}]);
});

Deno.test("a file may repeat a stored schedule that is ambiguous, but not create one", () => {
  const state = stateWith();
  const stored = { ...SCHEDULE, timing: { cron: "0 9 */1 * 1", timeZone: "BST" } };
  for (const timing of [stored.timing, { cron: "CRON_TZ=BST 0 9 */1 * monday", timeZone: "UTC" }]) {
    const file = { schedules: [{ ...SCHEDULE, timing }] };
    const { phases, problems } = makePlan({ ...state, schedules: [stored] }, file);
    assertEquals([phases, problems], [[], []]);
    assertMatch(JSON.stringify(makePlan(state, file).problems), /both day fields/);
  }
});
