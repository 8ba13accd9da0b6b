import { assert, assertEquals } from "@std/assert";
import { DEDUPLICATION } from "../features/deduplication.ts";
import { HISTORY } from "../features/history_feature.ts";
import { JOBS } from "../features/jobs.ts";
import { PARKING } from "../features/parked_messages.ts";
import { queueSettings } from "../../../format/settings.ts";
import { LOG_DATA } from "./features.ts";
import { Partition } from "./partition.ts";
import { NO_SHARD } from "../_model/test_shard.ts";

const IDENTITY = { id: 1, queueId: 1, queueName: "jobs", number: 0, paused: false, revision: 0 };
const ONE = { count: 1, bytes: 1, entryIndex: 1, term: 1, publisher: 0 };

const featuresOf = ({ features }: Partition): unknown[] =>
  features.active.map((one) => one.feature);

Deno.test("a partition has a feature only while its settings enable it", () => {
  const partition = new Partition({ ...IDENTITY, settings: queueSettings() }, NO_SHARD);
  partition.publish(ONE, 0);
  assertEquals(featuresOf(partition), []);
  const change = (settings: object) =>
    partition.update({ paused: false, revision: 1, settings: queueSettings(settings) }, 0);
  change({ resultTtlMs: 1_000 });
  assertEquals(featuresOf(partition), [JOBS]);
  change({ resultTtlMs: 1_000, historyMs: 1_000 });
  assertEquals(featuresOf(partition), [HISTORY, JOBS]);
  change({});
  assertEquals(featuresOf(partition), []);
});

Deno.test("a feature that was created on demand is discarded with its last message", () => {
  const partition = new Partition({ ...IDENTITY, settings: queueSettings() }, NO_SHARD);
  partition.publish({ ...ONE, details: { hasOptions: true, at: () => ({ unique: "a" }) } }, 0);
  assertEquals(featuresOf(partition), [DEDUPLICATION]);
  assert(partition.lifecycle.remove(0));
  assertEquals(featuresOf(partition), []);
  assert(partition.idlePart !== undefined);
});

Deno.test("each kind of log data belongs to one feature, because its copier reads only that one", () => {
  assertEquals(LOG_DATA, [...new Set(LOG_DATA)]);
});

// The type check fails if these become valid.
type Parking = typeof PARKING;
const { purging: _, ...withoutHook } = PARKING;
// @ts-expect-error A hook is missing.
withoutHook satisfies Parking;
const { logEntries: __, ...withoutLogEntries } = PARKING;
// @ts-expect-error It does not declare its log entries.
withoutLogEntries satisfies Parking;
// @ts-expect-error A kind of part has no rules.
({ ...PARKING, parts: {} }) satisfies Parking;
// @ts-expect-error It has parts, but captures none.
({ ...PARKING, capture: null }) satisfies Parking;
