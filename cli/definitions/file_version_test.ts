import { assertEquals } from "@std/assert";
import { NEW_QUEUE_SETTINGS } from "../../format/rules/new_queue_defaults.ts";
import { type QueueSettings, queueSettings } from "../../format/settings.ts";
import { decodeText } from "../../lib/text/decode_text.ts";
import { safeLine } from "../terminal/safe_text.ts";
import { EMPTY } from "./_testing.ts";
import type { ClusterState } from "./cluster_state.ts";
import { parseText, writeText } from "./document.ts";
import { exportDefinitions } from "./export.ts";
import { FILE_VERSION } from "./file_version.ts";
import { makePlan } from "./plan.ts";
import type { Planner } from "./planner.ts";
import { readDefinitions } from "./read_file.ts";

const WRITTEN = "queues:\n  - name: jobs\n";
const SECTIONS = { queues: [{ name: "jobs" }], topics: [], subscriptions: [], schedules: [] };
const UNVERSIONED_EXPORT = writeText(SECTIONS, "yaml");

function stateWith(settings: QueueSettings): ClusterState {
  const info = { id: 1, name: "jobs", paused: false, revision: 0, partitions: [] };
  return { ...EMPTY, entries: new Map([["jobs", { ...info, settings, state: "ready" }]]) };
}

/** The settings of the queue after a file is applied. */
function applied(text: string, state = EMPTY): QueueSettings {
  const { value, impliedVersion } = parseText(text);
  const { definitions, problems } = readDefinitions(value, () => "", impliedVersion);
  const plan = makePlan(state, definitions) as Planner;
  assertEquals([...problems, ...plan.problems], []);
  return plan.catalog.find("jobs")!.settings;
}

Deno.test("a hand-written file gives a new queue the new defaults", () => {
  assertEquals(applied(WRITTEN), NEW_QUEUE_SETTINGS);
  assertEquals(applied(`# Our queues\n${UNVERSIONED_EXPORT}`), NEW_QUEUE_SETTINGS);
  const fair = { ...NEW_QUEUE_SETTINGS, fairKeys: true, order: "fifo" } as const;
  assertEquals(applied(`${WRITTEN}    fairKeys: true\n`), fair);
});

Deno.test("a file without a version changes no queue that has the baseline", () => {
  for (const text of [WRITTEN, UNVERSIONED_EXPORT]) {
    assertEquals(applied(text, stateWith(queueSettings())), queueSettings());
  }
  assertEquals(applied(WRITTEN, stateWith(NEW_QUEUE_SETTINGS)), NEW_QUEUE_SETTINGS);
});

Deno.test("a setting that is removed from a file is reset to the default of a new queue", () => {
  const state = stateWith(queueSettings({ maxDeliveries: 3, resultTtlMs: 60_000 }));
  const { maxDeliveries, resultTtlMs, maxResults } = NEW_QUEUE_SETTINGS;
  assertEquals(applied(WRITTEN, state), queueSettings({ maxDeliveries, resultTtlMs, maxResults }));
});

Deno.test("an export without a version creates queues with the baseline", () => {
  const windows = UNVERSIONED_EXPORT.replaceAll("\n", "\r\n");
  for (const text of [UNVERSIONED_EXPORT, windows, writeText(SECTIONS, "json")]) {
    assertEquals(applied(text), queueSettings());
  }
});

Deno.test("an export without a version is recognized however it was quoted, printed or saved", () => {
  // Exports of version 1 have such a value without quotes.
  const queues = [{ name: "jobs", tags: { note: '\u200ea"b\u00a0' } }];
  const content = { policies: [], ...SECTIONS, queues, users: [] };
  const yaml = writeText(content, "yaml").replace(/note: .*/, `note: ${queues[0]!.tags.note}`);
  for (const text of [yaml, writeText(content, "json"), safeLine(JSON.stringify(content))]) {
    for (const lineEnd of ["\n", "\r\n", "\r"]) {
      const saved = new TextEncoder().encode(`\ufeff${text.replaceAll("\n", lineEnd)}`);
      assertEquals(
        applied(decodeText(saved, "the file")),
        queueSettings({ tags: queues[0]!.tags }),
      );
    }
  }
});

Deno.test("an export without a version is recognized with the escapes of JSON", () => {
  const text = String.raw`queues:
  - name: jobs
    tags:
      "a\nkey": "a\u0001\n${"\u2028"}b"
topics: []
subscriptions: []
schedules: []
...
`;
  assertEquals(parseText(text).impliedVersion, 1);
});

Deno.test("a tidy or generated file with every section is not taken for an export", () => {
  const { queues, ...others } = SECTIONS;
  const contents = [
    { ...others, queues },
    { ...SECTIONS, users: [] },
    { ...SECTIONS, queues: [{ name: "mail" }, ...queues] },
  ];
  for (const content of contents) {
    for (const format of ["yaml", "json"] as const) {
      assertEquals(applied(writeText(content, format)), NEW_QUEUE_SETTINGS);
    }
  }
});

Deno.test("a stated version decides what an omitted setting means", () => {
  assertEquals(applied(`version: 1\n${WRITTEN}`), queueSettings());
  assertEquals(applied(`version: 2\n${WRITTEN}`, stateWith(queueSettings())), NEW_QUEUE_SETTINGS);
});

Deno.test("an export recreates a queue exactly", () => {
  const changes: Partial<QueueSettings>[] = [
    {},
    { fairKeys: true },
    { keyRatePerSecond: 5 },
    { resultTtlMs: 60_000 },
    { resultTtlMs: 60_000, maxResults: 0 },
    { forDeadLetters: true },
    { amqpDeclaration: { durable: "true" } },
  ];
  for (const base of [queueSettings(), NEW_QUEUE_SETTINGS]) {
    for (const change of changes) {
      const state = stateWith({ ...base, ...change });
      const text = writeText({ version: FILE_VERSION, ...exportDefinitions(state) }, "yaml");
      for (const before of [EMPTY, state]) {
        assertEquals(applied(text, before), { ...base, ...change }, text);
      }
    }
  }
});
