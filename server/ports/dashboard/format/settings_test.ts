import { assertEquals, assertThrows } from "@std/assert";
import { queueSettings } from "../../../../format/settings.ts";
import {
  dataLossWarnings,
  defaultOf,
  formatSetting,
  parseSetting,
  type SettingName,
  SETTINGS,
} from "./settings.ts";

Deno.test("every setting round-trips through its form field", () => {
  for (const name of Object.keys(SETTINGS) as SettingName[]) {
    assertEquals(parseSetting(name, formatSetting(name, defaultOf(name))), defaultOf(name), name);
  }
  assertEquals(formatSetting("leaseMs", 90_000), "90s");
  assertEquals(parseSetting("ratePerSecond", "30/m"), 0.5);
  assertEquals(parseSetting("tags", "team=mail"), { team: "mail" });
  assertEquals(parseSetting("feeds", "mails?key=eu-*"), [{ queue: "mails", key: "eu-*" }]);
});

Deno.test("an invalid setting is rejected with the expected format", () => {
  assertThrows(() => parseSetting("leaseMs", "30"), SyntaxError, "it needs a unit");
  assertThrows(
    () => parseSetting("leaseMs", "3 days"),
    SyntaxError,
    "leaseMs must be an integer from 100",
  );
  assertThrows(() => parseSetting("maxDeliveries", "many"), SyntaxError, "expected a number");
});

Deno.test("destructive setting changes describe the data loss", () => {
  const now = queueSettings({ historyMs: 60_000, resultTtlMs: 60_000 });
  assertEquals(dataLossWarnings(now, { resultTtlMs: 1_000 }, 10).length, 1);
  assertEquals(dataLossWarnings(now, { resultTtlMs: 90_000 }, 10), []);
  assertEquals(dataLossWarnings(now, { leaseMs: 60_000 }, 10), []);
  assertEquals(dataLossWarnings(now, { maxMessages: 5 }, 10), [], "publishers wait");
  assertEquals(dataLossWarnings(now, { maxMessages: 50, overflow: "dropOldest" }, 10), []);
  assertEquals(dataLossWarnings(now, { maxMessages: 5, overflow: "dropOldest" }, 10).length, 1);
  assertEquals(dataLossWarnings(now, { historyMs: 0 }, 10).length, 1);
  assertEquals(dataLossWarnings(now, { ttlMs: 1_000, deadLetterExpired: true }, 10), []);
});
