import { assertEquals, assertThrows } from "@std/assert";
import { defaultOf, formatSetting, parseSetting, type SettingName, SETTINGS } from "./settings.ts";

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
